#!/usr/bin/env python3
"""A team's own alert must lead to its cause, with a real Prometheus, a real Alertmanager and a real program whose lock gets slow.

The route and the link are those of docs/alerts.md. It runs in real time, for about twelve minutes. Then it posts a storm of alerts.
Requires Go. FLAMELAKE_BIN is the path of the server binary."""
import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from chat import receive_messages
from cluster import TOOLS

ALERTMANAGER = TOOLS / "prometheus-alertmanager"
PROMETHEUS = TOOLS / "prometheus"
# The detector compares with at least this much calm time.
HEALTHY_SECONDS = 360
STORM = 1000


@contextlib.contextmanager
def run(folder: str, *command: str | pathlib.Path) -> Iterator[None]:
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def read_example(name: str) -> str:
    return (exercised.ROOT / "docs/alerts.md").read_text().split(f"```yaml,{name}\n")[1].split("```")[0]


def write_configuration(folder: str, flamelake: str, shop: str, alertmanager: str) -> None:
    pathlib.Path(folder, "alertmanager.yml").write_text(read_example("own-alerts").replace("http://flamelake:4040", flamelake))
    link = read_example("own-alerts-link").split("profiles: ")[1].strip()
    rule = {"alert": "SlowOrders", "expr": "rate(order_seconds_sum[20s]) / rate(order_seconds_count[20s]) > 0.5", "annotations": {"profiles": link}}
    pathlib.Path(folder, "rules.yml").write_text(json.dumps({"groups": [{"name": "shop", "rules": [rule]}]}))
    target = {"targets": [shop], "labels": {"namespace": "shop", "pod": "orders-5c8b-k4"}}
    pathlib.Path(folder, "prometheus.yml").write_text(json.dumps({
        "global": {"scrape_interval": "5s", "evaluation_interval": "5s"}, "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "pods", "static_configs": [target]}],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]}}))


def wait_for(what: str, read: Callable[[], Any]) -> Any:
    start = time.monotonic()
    for _ in exercised.attempts(0.5):
        with contextlib.suppress(OSError):
            if seen := read():
                print(f"ok  {what} after {time.monotonic() - start:.0f} s: {seen}", flush=True)
                return seen
    sys.exit(f"NOT {what}")


def check_answer(flamelake: str, shop: str, alertmanager: str, texts: list[str]) -> None:
    def list_lines() -> list[str]:
        return [line for text in texts for line in text.splitlines() if "SlowOrders" in line]
    time.sleep(HEALTHY_SECONDS)
    assert not texts, f"a healthy shop caused messages: {texts}"
    exercised.ask(f"http://{shop}/slow")
    alerts = wait_for("the rule fires", lambda: json.loads(exercised.ask(f"http://{alertmanager}/api/v2/alerts")[1]))
    wait_for("the chat gets an answer", list_lines)
    wait_for("it gets the function", lambda: [line for line in list_lines() if "main.reserveStock" in line])
    assert len(list_lines()) <= 2, list_lines()

    link = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(alerts[0]["annotations"]["profiles"]).query))
    query = urllib.parse.urlencode({"labels": link["alert"], "since": link["since"]})
    answer = json.loads(exercised.ask(f"{flamelake}/api/v1/findings/explanation?{query}")[1])
    assert "main.reserveStock" in answer["text"], answer
    print("ok  the rule's link gives the same answer", flush=True)


def check_storm(alertmanager: str, texts: list[str]) -> None:
    """Each tenth alert has another name, so that not all of them share one answer."""
    before = len(texts)
    storm = [{"labels": {"alertname": f"Storm{number // 10}", "service": "orders", "instance": str(number)}} for number in range(STORM)]
    status, text = exercised.ask(f"http://{alertmanager}/api/v2/alerts", "POST", json.dumps(storm).encode(), {"content-type": "application/json"})
    assert status == 200, text
    wait_for("a storm is answered", lambda: sum(text.count("Storm") for text in texts))
    time.sleep(130)
    answers = sum(text.count("Storm") for text in texts)
    # A chat gets one message a minute, and up to four early ones.
    assert answers <= 100 and len(texts) - before <= 3 + 4, texts[before:]
    print(f"ok  {STORM} alerts gave {answers} lines in {len(texts) - before} messages")


def main() -> None:
    for step in ("alertmanager", "prometheus"):
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", step], check=True)
    shop, alertmanager, prometheus = (f"127.0.0.1:{exercised.free_port()}" for _ in range(3))
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        subprocess.run(["go", "build", "-o", "shop", exercised.ROOT / "scripts/real/own-alerts/shop.go"], cwd=folder, check=True)
        chat, texts = stack.enter_context(receive_messages())
        flamelake = stack.enter_context(exercised.server(f"--findings.webhook-url={chat}"))
        write_configuration(folder, flamelake, shop, alertmanager)
        stack.enter_context(run(folder, "./shop", shop))
        stack.enter_context(run(folder, "./shop", shop, "customers"))
        wait_for("the shop runs", lambda: exercised.ask(f"http://{shop}/metrics")[0])
        labels = ["--label=service_name=orders", "--label=namespace=shop", "--label=pod=orders-5c8b-k4"]
        stack.enter_context(run(folder, exercised.binary(), "scrape", f"http://{shop}", f"--url={flamelake}", *labels))
        stack.enter_context(run(folder, ALERTMANAGER, "--config.file=alertmanager.yml", "--storage.path=alerts", f"--web.listen-address={alertmanager}",
                                "--cluster.listen-address=", "--log.level=error"))
        stack.enter_context(run(folder, PROMETHEUS, "--config.file=prometheus.yml", "--storage.tsdb.path=metrics", f"--web.listen-address={prometheus}",
                                "--log.level=error"))
        check_answer(flamelake, shop, alertmanager, texts)
        check_storm(alertmanager, texts)


if __name__ == "__main__":
    main()
