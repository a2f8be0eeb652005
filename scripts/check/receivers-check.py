#!/usr/bin/env python3
"""Follows docs/alerts.md with a real Alertmanager, once for one process and once for the chart. Slack and PagerDuty are mocks.

Each run has a network namespace, in which the ports and host names of the page work as written. For the chart, `kubectl` and `helm` only render their
objects, and the server starts with the arguments, ConfigMaps and Secrets of its rendered pod.

Requires root, and the steps `chart` and `alertmanager` of scripts/lib/install-tools.sh. FLAMELAKE_BIN names the server."""
import base64
import contextlib
import http.server
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import namespaces
import skips
from cluster import TOOLS

PAGE = (exercised.ROOT / "docs/alerts.md").read_text()
SERVER, ALERTMANAGER = "http://127.0.0.1:4040", "http://127.0.0.1:9093"
MOCK_PORT = 8000
SLACK_PATH = "/slack/password"
# Without a cluster, these two write what they would have sent to it.
RENDER_ONLY = """
kubectl() { command kubectl "$@" --dry-run=client --output=json >secret.json; }
helm() {
  [[ $* = 'upgrade flamelake helm/flamelake '*' --values -' ]]
  cat >values.yaml
  command helm template flamelake helm/flamelake --values values.yaml >single.yaml
  command helm template flamelake helm/flamelake --values helm/flamelake/values-microservices.yaml --values values.yaml >cluster.yaml
}
"""
Bodies = dict[str, list[Any]]


def read_block(heading: str, kind: str = "sh") -> str:
    """Returns the first block of this kind below the heading."""
    return PAGE.split(f"# {heading}\n")[1].split(f"```{kind}\n")[1].split("```")[0]


def run(commands: str) -> str:
    return subprocess.check_output(["bash", "-euo", "pipefail", "-c", commands], text=True, timeout=exercised.PATIENCE_SECONDS)


def expect(what: str, holds: Callable[[], object]) -> None:
    for _ in exercised.attempts():
        with contextlib.suppress(OSError):
            if holds():
                print("ok ", what, flush=True)
                return
    sys.exit(f"NOT {what}")


@contextlib.contextmanager
def start(*command: str | pathlib.Path) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def receive_notifications() -> Iterator[Bodies]:
    """Stands in for Slack, PagerDuty and the team's own receiver. Yields the bodies by their path."""
    bodies: Bodies = {SLACK_PATH: [], "/pagerduty": [], "/team": []}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies[self.path].append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Keeps the output clean."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", MOCK_PORT), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield bodies
        server.shutdown()


def write_routes() -> None:
    """Joins the page's two parts of alertmanager.yml, in the order that it gives."""
    harm = yaml.safe_load(read_block("Route to PagerDuty and Teams", "yaml,alertmanager"))
    own = yaml.safe_load(read_block("Explain your own alerts", "yaml,own-alerts"))
    first, last = own["route"]["routes"]
    receivers = {receiver["name"]: receiver for receiver in harm["receivers"] + own["receivers"]}
    receivers["team"]["webhook_configs"] = [{"url": f"http://127.0.0.1:{MOCK_PORT}/team"}]
    pathlib.Path("alertmanager.yml").write_text(json.dumps({
        "global": {"pagerduty_url": f"http://127.0.0.1:{MOCK_PORT}/pagerduty"},
        "route": harm["route"] | {"routes": [first, *harm["route"]["routes"], last]},
        "receivers": list(receivers.values())}))


def start_one_process() -> contextlib.AbstractContextManager[None]:
    pathlib.Path("flamelake.yaml").write_text(read_block("One process", "yaml,receivers") + "log: {level: error}\nserver: {allowed-hosts: [flamelake]}\n")
    return start("bash", "-ec", read_block("One process"))


def read_objects(path: str) -> list[Any]:
    return [each for each in yaml.safe_load_all(pathlib.Path(path).read_text()) if each]


def find_pod(objects: list[Any], target: str) -> Any:
    pods = [each["spec"]["template"]["spec"] for each in objects if each["kind"] in ("Deployment", "StatefulSet")]
    return next(pod for pod in pods if f"--target={target}" in pod["containers"][0].get("args", []))


def find_mount_path(pod: Any, secret: Any) -> str:
    [volume] = [each["name"] for each in pod["volumes"] if each.get("secret", {}).get("secretName") == secret["metadata"]["name"]]
    return next(each["mountPath"] for each in pod["containers"][0]["volumeMounts"] if each["name"] == volume)


def check_kube_prometheus(objects: list[Any], target: str) -> None:
    """The page's policy must admit the pods that send findings, at the port of the page's replicas."""
    templates = [each["spec"]["template"] for each in objects if each["kind"] in ("Deployment", "StatefulSet")]
    labels = next(each["metadata"]["labels"] for each in templates if each["spec"] == find_pod(objects, target))
    [rule] = yaml.safe_load(read_block("kube-prometheus", "yaml,policy"))["spec"]["ingress"]
    assert rule["from"][0]["podSelector"]["matchLabels"].items() <= labels.items(), labels
    [pager] = yaml.safe_load(read_block("kube-prometheus", "yaml,replicas"))
    assert [urllib.parse.urlsplit(url).port for url in pager["url"].split()] == [rule["ports"][0]["port"]] * 3, pager
    pathlib.Path("replicas.yaml").write_text(json.dumps({"limits": {"findings_receivers": [pager]}}))
    report = run("flamelake --config.check --config.file=replicas.yaml 2>&1")
    assert "pager" not in report, report


def start_chart() -> contextlib.AbstractContextManager[None]:
    pathlib.Path("helm").symlink_to(exercised.ROOT / "helm")
    run(RENDER_ONLY + read_block("The Helm chart"))
    secret = json.loads(pathlib.Path("secret.json").read_text())
    objects = read_objects("single.yaml")
    pod = find_pod(objects, "all")
    mount_path = find_mount_path(pod, secret)
    check_kube_prometheus(objects, "all")
    # In a cluster, the queriers send the findings.
    check_kube_prometheus(read_objects("cluster.yaml"), "querier")
    assert find_mount_path(find_pod(read_objects("cluster.yaml"), "querier"), secret) == mount_path

    def localise(text: str) -> str:
        """Lets the current folder stand for all volumes."""
        return re.sub(rf"(/etc/flamelake/\w+|{mount_path})/", "./", text).replace("dir: /data", "dir: data")
    for config_map in (each for each in objects if each["kind"] == "ConfigMap"):
        for name, text in config_map["data"].items():
            pathlib.Path(name).write_text(localise(text))
    for name, value in secret["data"].items():
        pathlib.Path(name).write_bytes(base64.b64decode(value))
    return start(exercised.binary(), *map(localise, pod["containers"][0]["args"]), "--log.level=error")


def check_notifications(got: Bodies) -> None:
    def is_in_chat(words: str) -> bool:
        return any(words in message["text"] for message in got[SLACK_PATH])
    expect("the server and Alertmanager run", lambda: exercised.ask(f"{SERVER}/ready")[0] == exercised.ask(f"{ALERTMANAGER}/-/ready")[0] == 200)
    run(f"flamelake push --now --label service_name=shop {exercised.PROFILE}")
    assert "pagerduty" in run(read_block("Route to PagerDuty and Teams"))
    print(run(read_block("Send a test message") + read_block("Explain your own alerts")), end="")
    expect("the chat gets the test message", lambda: is_in_chat("This is a test"))
    expect("so does the pager", lambda: any("This is a test" in page["payload"]["summary"] for page in got["/pagerduty"]))
    expect("the chat gets an answer to the team's alert", lambda: is_in_chat("SlowCheckout"))
    expect("the team still gets its alert", lambda: got["/team"])
    assert len(got["/pagerduty"]) == 1, got["/pagerduty"]
    assert {alert["labels"]["alertname"] for group in got["/team"] for alert in group["alerts"]} == {"SlowCheckout"}, got["/team"]


INSTALLATIONS = {"one-process": start_one_process, "chart": start_chart}


def follow_page(installation: str) -> None:
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), receive_notifications() as got:
        pathlib.Path("flamelake").symlink_to(exercised.binary())
        os.environ.update(PATH=f"{folder}:{TOOLS}:{os.environ['PATH']}", SLACK_URL=f"http://127.0.0.1:{MOCK_PORT}{SLACK_PATH}")
        write_routes()
        flags = ["--config.file=alertmanager.yml", "--storage.path=alerts", "--cluster.listen-address=", "--log.level=error"]
        with start(TOOLS / "prometheus-alertmanager", *flags), INSTALLATIONS[installation]():
            check_notifications(got)


def main() -> None:
    if sys.argv[1:]:
        follow_page(sys.argv[1])
    elif not namespaces.is_available():
        skips.report("machine", "docs/alerts.md", "a network namespace requires root, unshare and ip")
    else:
        for installation in INSTALLATIONS:
            print(f"receivers: {installation}", flush=True)
            with namespaces.isolate("flamelake", "alertmanager", "alertmanager.monitoring") as prefix:
                subprocess.run([*prefix, sys.executable, __file__, installation], check=True)


if __name__ == "__main__":
    main()
