#!/usr/bin/env python3
"""Plays a real recording in simulated time against a cluster with two queriers, with the default settings of findings.

After a day of healthy profiles with deploys, which must send nothing, an incident begins. A real Alertmanager must have it within five minutes,
and later its end. Slack must get each once, although both queriers are killed meanwhile.
FLAMELAKE_BIN is the path of the server binary."""
import argparse
import contextlib
import dataclasses
import json
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import agent_recordings
import exercised
from chat import receive_messages
from cluster import TOOLS
from cluster.simulated import SimulatedCluster
from fake_clock import FakeClock
from incidents.made_up import encode_number, encode_part

ALERTMANAGER = TOOLS / "prometheus-alertmanager"
SERVICE, CAUSE = "orders-django-reload", "load_template"
QUERIERS = ["front-0", "front-1"]
ROLES = dict.fromkeys(QUERIERS, "distributor,querier") | {"back": "ingester,store-gateway,compactor"}
# The first two have asked for incidents.
TENANTS = ["alerts", "chat", "asleep"]
PODS, PUSH_SECONDS, DEPLOY_SECONDS = 2, 10, 4 * 3600
# A querier begins to check three minutes after its start.
START_MINUTES = 3
# Alertmanager runs in real time. So the incident begins this long ago: it then ends in the past, but an open alert still lasts its hour.
INCIDENT_AGE_SECONDS = 40 * 60


def read_fields(message: bytes) -> Iterator[tuple[int, bytes | int]]:
    """Yields the fields of a protobuf message that has only numbers and parts."""
    at = 0

    def read_varint() -> int:
        nonlocal at
        length = next(count for count, byte in enumerate(message[at:at + 10], 1) if byte < 128)
        at += length
        return sum((byte & 127) << 7 * place for place, byte in enumerate(message[at - length:at]))
    while at < len(message):
        key, value = read_varint(), read_varint()
        if key & 7 == 2:
            at += value
        yield key >> 3, message[at - value:at] if key & 7 == 2 else value


def list_parts(message: bytes, field: int) -> list[bytes]:
    return [value for number, value in read_fields(message) if number == field and isinstance(value, bytes)]


@dataclasses.dataclass
class Profiles:
    """The profiles that the real agent has sent, without those of its start and of the change."""
    labels: dict[str, str]
    healthy: list[bytes]
    faulty: list[bytes]


def read_profiles() -> Profiles:
    recording = agent_recordings.read("orders-django")
    onset_ms = next(run.release_ms for run in recording.runs if run.service == SERVICE)
    found = Profiles({}, [], [])
    for series in (series for request in recording.requests for series in list_parts(request.body, 1)):
        labels = {list_parts(pair, 1)[0].decode(): list_parts(pair, 2)[0].decode() for pair in list_parts(series, 1)}
        if labels["service_name"] == SERVICE:
            found.labels = labels
            profile = list_parts(list_parts(series, 2)[0], 1)[0]
            age_ms = int(dict(read_fields(profile))[9]) // 10**6 - onset_ms
            if abs(age_ms) > 2000 * PUSH_SECONDS:
                (found.faulty if age_ms > 0 else found.healthy).append(profile)
    found.healthy = found.healthy[6:]
    return found


@dataclasses.dataclass
class Service:
    """Two pods that run in every tenant, and are deployed again every four hours."""
    cluster: SimulatedCluster
    profiles: Profiles
    now: int
    chance: random.Random

    def run(self, minutes: int, is_faulty: bool = False, is_checked: bool = True) -> None:
        for _ in range(minutes):
            self.now += 60
            self.cluster.clock.set(self.now + 1)
            body = b"".join(self.encode_minute(pod, is_faulty) for pod in range(PODS))
            for tenant in TENANTS:
                headers = {"content-type": "application/proto", "X-Scope-OrgID": tenant}
                status, text = exercised.ask(self.cluster.url(QUERIERS[0]) + "/push.v1.PusherService/Push", "POST", body, headers)
                assert status == 200, text
            if is_checked:
                self.cluster.clock.judge_minute(self.now, [self.cluster.url(name) for name in QUERIERS])

    def encode_minute(self, pod: int, is_faulty: bool) -> bytes:
        # The pods are replaced two minutes apart.
        version = (self.now - 120 * pod) // DEPLOY_SECONDS
        labels = self.profiles.labels | {"pod": f"shop-{version}-{pod}", "version": str(version), "team": "orders"}
        pairs = [encode_part(1, encode_part(1, name.encode()), encode_part(2, value.encode())) for name, value in labels.items()]
        recorded = self.profiles.faulty if is_faulty else self.profiles.healthy
        moved = [self.chance.choice(recorded) + encode_number(9, second * 10**9) for second in range(self.now - 60, self.now, PUSH_SECONDS)]
        return encode_part(1, *pairs, *(encode_part(2, encode_part(1, profile)) for profile in moved))

    def list_states(self, tenant: str) -> list[str]:
        text = exercised.ask(self.cluster.url(QUERIERS[1]) + "/api/v1/findings?state=all", headers={"X-Scope-OrgID": tenant})[1]
        return [finding["state"] for finding in json.loads(text)["findings"] if finding["kind"] != "advice"]


@contextlib.contextmanager
def run_alertmanager(folder: pathlib.Path) -> Iterator[str]:
    port = exercised.free_port()
    (folder / "alertmanager.yml").write_text("route: {receiver: none}\nreceivers: [{name: none}]\n")
    flags = [f"--config.file={folder}/alertmanager.yml", f"--storage.path={folder}/alerts", f"--web.listen-address=127.0.0.1:{port}"]
    with subprocess.Popen([ALERTMANAGER, *flags, "--cluster.listen-address=", "--log.level=error"]) as process:
        try:
            yield f"http://127.0.0.1:{port}/api/v2/alerts"
        finally:
            process.kill()


def eventually(holds: Callable[[], object]) -> bool:
    """Receivers get the news a moment after the check."""
    return any(holds() for _ in exercised.attempts())


def expect(what: str, holds: bool, seen: object) -> None:
    if not holds:
        sys.exit(f"NOT {what}: {seen}")
    print("ok ", what, flush=True)


def play(service: Service, alertmanager: str, messages: list[str]) -> None:
    def list_alerts() -> list[dict[str, Any]]:
        return list(json.loads(exercised.ask(alertmanager)[1]))
    service.run(START_MINUTES, is_checked=False)
    start = service.now
    while service.now < time.time() - INCIDENT_AGE_SECONDS:
        service.run(1)
    states = [service.list_states(tenant) for tenant in TENANTS]
    expect(f"{(service.now - start) // 60} healthy minutes send nothing", not any([*states, list_alerts(), messages]), (states, messages))

    service.run(4, is_faulty=True)
    eventually(lambda: list_alerts() and messages)
    alerts = list_alerts()
    expect("Alertmanager has the incident within five minutes", len(alerts) == 1 and CAUSE in alerts[0]["annotations"]["summary"], alerts)
    print("   ", alerts[0]["annotations"]["summary"])
    expect("with its team and a link", alerts[0]["labels"]["team"] == "orders" and "finding=" in alerts[0]["generatorURL"], alerts)
    expect("a tenant that has not asked only lists it", service.list_states("asleep") == ["open"] and len(messages) == 1, messages)

    for name in QUERIERS:
        service.cluster.stop(name, signal.SIGKILL)
        service.cluster.role(name)
        service.cluster.ready(name)
        service.run(START_MINUTES, is_faulty=True, is_checked=False)
        service.run(2, is_faulty=True)
    expect("restarts keep the alert", [it["fingerprint"] for it in list_alerts()] == [alerts[0]["fingerprint"]], list_alerts())

    service.run(2)
    states = [service.list_states(tenant) for tenant in TENANTS]
    expect("the finding is resolved when the incident ends", states == [["resolved"]] * len(TENANTS), states)
    service.run(10)
    expect("Alertmanager gets the end", eventually(lambda: not list_alerts()), list_alerts())
    expect("Slack has got it once, and its end", eventually(lambda: len(messages) == 2) and CAUSE in messages[0] and "Resolved" in messages[1], messages)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=24 * 60, help="for how long the service is healthy at least. Each minute takes about a second")
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "alertmanager"], check=True)
    print("seed", arguments.seed)
    start = (int(time.time()) - INCIDENT_AGE_SECONDS) // 60 * 60 - 60 * (START_MINUTES + arguments.minutes)
    with tempfile.TemporaryDirectory() as name, run_alertmanager(folder := pathlib.Path(name)) as alertmanager, receive_messages() as (slack, messages):
        wanted = {"findings.notify-incidents": True}
        overrides = {"alerts": wanted | {"findings.tenant-webhook-url": alertmanager}, "chat": wanted}
        (folder / "limits.yml").write_text(json.dumps({"overrides": overrides}))
        flags = ["--auth.multitenancy-enabled=true", f"--findings.webhook-url={slack}", "--findings.link-url=https://profiles.example.org",
                 f"--runtime-config.file={folder}/limits.yml"]
        cluster = SimulatedCluster(folder, ROLES, flags)
        cluster.clock = FakeClock(folder, start)
        with cluster:
            play(Service(cluster, read_profiles(), start, random.Random(arguments.seed)), alertmanager, messages)


if __name__ == "__main__":
    main()
