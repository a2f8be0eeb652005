#!/usr/bin/env python3
"""Checks that findings arrive in real Alertmanagers, which have the route of docs/alerts.md and the inhibition rules of kube-prometheus.

Of two replicas, one restarts and later hangs. A third Alertmanager belongs to one tenant, and requires a client certificate.
Requires openssl. FLAMELAKE_BIN is the path of the server binary."""
import contextlib
import dataclasses
import http.server
import json
import pathlib
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import TOOLS
from fake_clock import FakeClock

PROGRAM = TOOLS / "prometheus-alertmanager"
# The server's clock must not be ahead of the Alertmanagers', or they would take an end for a time in the future.
NOW = int(time.time()) // 600 * 600 - 600
INHIBITIONS = [
    {"source_matchers": ["severity = critical"], "target_matchers": ["severity =~ warning|info"], "equal": ["namespace", "alertname"]},
    {"source_matchers": ["severity = warning"], "target_matchers": ["severity = info"], "equal": ["namespace", "alertname"]},
    {"source_matchers": ["alertname = InfoInhibitor"], "target_matchers": ["severity = info"], "equal": ["namespace"]},
]
Notifications = dict[str, list[Any]]


@dataclasses.dataclass
class Alertmanager:
    folder: pathlib.Path
    tls: ssl.SSLContext | None = None
    port: int = dataclasses.field(default_factory=exercised.free_port)

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}/api/v2/alerts"

    @contextlib.contextmanager
    def run(self) -> Iterator[subprocess.Popen[bytes]]:
        flags = ["--config.file=alertmanager.yml", f"--storage.path={self.port}", f"--web.listen-address=127.0.0.1:{self.port}"]
        flags += ["--web.config.file=tls.yml"] if self.tls else []
        with subprocess.Popen([PROGRAM, *flags, "--cluster.listen-address=", "--log.level=error"], cwd=self.folder) as process:
            try:
                yield process
            finally:
                process.kill()

    def list_alerts(self) -> list[str]:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls))
        with opener.open(self.url, timeout=30) as response:
            alerts = [{"namespace": "-", "team": "-"} | alert["labels"] | alert["status"] for alert in json.load(response)]
        return sorted("{tenant} {namespace} {team} {kind} {state}".format(**alert) for alert in alerts)


@contextlib.contextmanager
def receive_notifications() -> Iterator[tuple[str, Notifications]]:
    """Stands in for PagerDuty and the team's own receiver. Yields its address, and the bodies by their path."""
    bodies: Notifications = {"/pagerduty": [], "/team": []}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies[self.path].append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Keeps the output clean."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", bodies
        server.shutdown()


def write_route(folder: pathlib.Path, mock: str) -> None:
    route = (exercised.ROOT / "docs/alerts.md").read_text().split("```yaml,alertmanager\n")[1].split("```")[0]
    route = route.replace("- name: team\n", f"- name: team\n    webhook_configs: [{{url: '{mock}/team'}}]\n")
    route = route.replace("route:\n", "route:\n  group_by: [finding]\n  group_wait: 0s\n  group_interval: 1s\n")
    (folder / "alertmanager.yml").write_text(f"{route}global: {{pagerduty_url: '{mock}/pagerduty'}}\ninhibit_rules: {json.dumps(INHIBITIONS)}\n")


def write_certificate(folder: pathlib.Path, clock: FakeClock) -> ssl.SSLContext:
    """Makes one self-signed certificate for both sides, and returns a client that has it."""
    request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*clock.to_wrapper(), "openssl", *request, "-keyout", "key", "-out", "cert"], cwd=folder, check=True, capture_output=True)
    (folder / "tls.yml").write_text("tls_server_config: {cert_file: cert, key_file: key, client_ca_file: cert, client_auth_type: RequireAndVerifyClientCert}")
    client = ssl.create_default_context(cafile=folder / "cert")
    client.load_cert_chain(folder / "cert", folder / "key")
    return client


def expect(what: str, read: Callable[[], object], wanted: object) -> None:
    seen = None
    for _ in exercised.attempts():
        with contextlib.suppress(OSError):
            if (seen := read()) == wanted:
                print("ok ", what, flush=True)
                return
    sys.exit(f"NOT {what}: {seen}")


@dataclasses.dataclass
class Tenant:
    url: str
    name: str

    def run(self, *words: str) -> Any:
        command = [exercised.binary(), "findings", *words, f"--url={self.url}", f"--tenant={self.name}", "--output=json"]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def push(self, service: str, namespace: str, pod: int, start: int, seconds: int, factor: int, container: int = 0) -> None:
        labels = f"pod=p{pod},k8s_namespace_name={namespace},team=cart,container_id=c{container}"
        query = {"name": f"{service}.cpu{{{labels}}}", "from": start, "until": start + seconds}
        body = f"shop.load {15 * seconds}\nshop.save {15 * seconds}\nshop.spin {5 * seconds * factor}".encode()
        status, text = exercised.ask(f"{self.url}/ingest?{urllib.parse.urlencode(query)}", "POST", body, {"X-Scope-OrgID": self.name, "content-type": "text/plain"})
        assert status == 200, text

    def push_outlier(self, service: str, namespace: str, cells: range, factor: int) -> str:
        """One of three pods spends `factor` times as much in one function. Returns the id of the resulting finding."""
        for cell in cells:
            for pod, cost in enumerate([factor, 1, 1]):
                self.push(service, namespace, pod, NOW + 600 * cell, 600, cost)
        return str(self.run(service, "--refresh=1d", "--all", "--kind=outlier")["findings"][0]["id"])

    def push_incident(self, service: str, namespace: str) -> None:
        for start in range(NOW - 1800, NOW + 540, 30):
            self.push(service, namespace, 0, start, 30, 20 if start >= NOW - 300 else 1)

    def push_restarts(self, service: str, namespace: str) -> None:
        """The pod gets a new container every two minutes."""
        for start in range(NOW - 1800, NOW + 540, 30):
            self.push(service, namespace, 0, start, 30, 1, max(0, start - NOW + 300) // 120)

    def list_notes(self) -> list[str]:
        return [note["text"].split(":")[0] for note in self.run().get("notes", [])]


def check_replicas(red: Tenant, one: Alertmanager, replica: Alertmanager) -> None:
    with replica.run():
        red.push_outlier("shop", "prod", range(-14, -4), 9)
        expect("a finding fires", one.list_alerts, ["red prod cart outlier active"])
        expect("in every replica", replica.list_alerts, ["red prod cart outlier active"])
    with replica.run() as process:
        expect("it fires again after a restart", replica.list_alerts, ["red prod cart outlier active"])
        expect("no receiver is failing", red.list_notes, [])
        process.send_signal(signal.SIGSTOP)
        red.push_outlier("shop", "prod", range(-4, 0), 1)
        red.push_outlier("billing", "money", range(-10, 0), 9)
        expect("while one replica hangs, the other gets an end and a new alert", one.list_alerts, ["red money cart outlier active"])
        expect("the hanging one is reported", red.list_notes, ['Findings do not reach the receiver "webhook 1"'])
        process.send_signal(signal.SIGCONT)
        expect("it catches up", replica.list_alerts, ["red money cart outlier active"])
        expect("and is no longer reported", red.list_notes, [])


def check_own_receiver(blue: Tenant, own: Alertmanager) -> None:
    finding = blue.push_outlier("shop", "prod", range(-10, 0), 9)
    expect("a tenant has its own receiver, with a client certificate", own.list_alerts, ["blue prod cart outlier active"])
    blue.run("--dismiss", finding)
    expect("a dismissed finding ends", own.list_alerts, [])


def check_route(red: Tenant, green: Tenant, one: Alertmanager, clock: FakeClock, got: Notifications) -> None:
    def list_pages() -> list[str]:
        return [f"{page['event_action']} {page['payload']['summary'][:16]}" for page in got["/pagerduty"]]
    red.push_outlier("search", "prod", range(-10, 0), 9)
    green.push_restarts("cart", "prod")
    green.push_incident("export", "batch")
    clock.judge_minute(NOW + 300, [green.url])
    expect("an incident inhibits only the alerts of its namespace", one.list_alerts,
           ["green batch cart incident active", "green prod cart restarts active", "red money cart outlier active", "red prod cart outlier suppressed"])
    expect("harm pages", list_pages, ["trigger cart · harm: pro"])
    expect("and only the rest goes to the team", lambda: {body["commonLabels"]["kind"] for body in got["/team"]}, {"outlier", "incident"})
    green.run("--dismiss-service=cart", "--for=1h")
    expect("the dismissal of its service ends the page", lambda: list_pages()[1:], ["resolve cart · harm: pro"])
    clock.set(time.time())
    expect("a test message shows the answer", lambda: [it["answer"] for it in green.run("--test-receivers")["receivers"]], ["200 OK"])
    expect("and takes the same route", lambda: list_pages()[2:], ["trigger This is a test m"])


def check(folder: pathlib.Path, got: Notifications) -> None:
    clock = FakeClock(folder, NOW)
    one = Alertmanager(folder)
    replica = Alertmanager(folder)
    own = Alertmanager(folder, write_certificate(folder, clock))
    secure = {"name": "own", "url": own.url, "ca_file": f"{folder}/cert", "cert_file": f"{folder}/cert", "key_file": f"{folder}/key"}
    overrides = {"blue": {"findings_receivers": [secure]}, "green": {"findings_webhook_url": one.url, "findings_notify_incidents": True}}
    (folder / "limits.yml").write_text(json.dumps({"overrides": overrides}))
    flags = ["--auth.multitenancy-enabled=true", "--validation.reject-older-than=0", "--findings.interval=500ms", "--log.flush-interval=5ms",
             f"--findings.webhook-url={replica.url} {one.url}", f"--runtime-config.file={folder}/limits.yml"]
    with exercised.server(*flags, before=clock.to_wrapper()) as url, one.run(), own.run():
        check_replicas(Tenant(url, "red"), one, replica)
        check_own_receiver(Tenant(url, "blue"), own)
        check_route(Tenant(url, "red"), Tenant(url, "green"), one, clock, got)


def main() -> None:
    subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "alertmanager"], check=True)
    with tempfile.TemporaryDirectory() as name, receive_notifications() as (mock, got):
        write_route(pathlib.Path(name), mock)
        check(pathlib.Path(name), got)


if __name__ == "__main__":
    main()
