#!/usr/bin/env python3
"""Tests how the check for incidents reads, in simulated time. FLAMELAKE_BIN names the server.

alone    counts the queries, the requests to the bucket and the cached bytes of a calm tenant over two hours, and sends late profiles.
shared   lets three queriers share a tenant, kills one during an incident, and starts it again."""
import argparse
import dataclasses
import json
import pathlib
import random
import re
import signal
import sys
import tempfile
import threading
from collections.abc import Collection, Iterable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from chat import receive_messages
from cluster.simulated import SimulatedCluster
from fake_clock import FakeClock
from incidents import END
from incidents.made_up import KINDS, PROFILE_SECONDS, SERVE, Activity, encode_part, encode_profile

HISTORY_MINUTES = 15
QUERIERS = ["front-0", "front-1", "front-2"]
# The rounds run on a timer that a test cannot set. The tests of the crate count their requests.
FLAGS = ["--findings.interval=24h", "--log.flush-interval=1ms", "--compactor.compaction-interval=1h"]
QUERIES = 'flamelake_querier_query_seconds_count{method="Findings"'
# Other jobs list the bucket on timers that run in real time, so their number would depend on the machine. Each load has one of these.
REQUESTS = tuple(f'flamelake_object_storage_request_seconds_count{{operation="{name}' for name in ("get", "head", "put", "list_folders"))
CHECKS = 'flamelake_findings_incident_checks_total{outcome="ok"}'
# The start of the lines to add up, or several such starts.
Series = str | tuple[str, ...]


@dataclasses.dataclass
class Fleet:
    """Services that send CPU and heap profiles. One whose name begins with `node` has only the CPU profiles of a machine's profiler."""
    clock: FakeClock
    urls: list[str]
    services: list[str]
    pods: int
    now: int = END
    chance: random.Random = dataclasses.field(default_factory=lambda: random.Random(1))

    def push(self, services: Iterable[str], start: int, end: int, faulty: Collection[str] = ()) -> None:
        body = b"".join(self.encode_pod(service, pod, range(start, end, PROFILE_SECONDS), service in faulty)
                        for service in services for pod in range(self.pods))
        status, text = exercised.ask(self.urls[0] + "/push.v1.PusherService/Push", "POST", body, {"content-type": "application/proto"}, 300)
        assert status == 200, text

    def encode_pod(self, service: str, pod: int, seconds: range, is_faulty: bool) -> bytes:
        activity = Activity(0.3).add(SERVE + "main.checkout;main.retryLoop", float(is_faulty))
        if service.startswith("node"):
            activity.labels["pyroscope_spy"] = "ebpf"
        else:
            activity.add("main.loadCatalog", 1e8, "memory")
        series = []
        for second in seconds:
            for kind, values in activity.draw_profiles(self.chance).items():
                labels = {"__name__": KINDS[kind][0], "__delta__": "false", "service_name": service, "pod": f"pod-{pod}"} | activity.labels
                pairs = [encode_part(1, encode_part(1, name.encode()), encode_part(2, value.encode())) for name, value in labels.items()]
                series.append(encode_part(1, *pairs, encode_part(2, encode_part(1, encode_profile(kind, second, values)))))
        return b"".join(series)

    def add(self, services: list[str], minutes: int = HISTORY_MINUTES) -> None:
        self.services += services
        self.push(services, self.now - 60 * minutes, self.now)

    def push_minute(self, faulty: Collection[str] = ()) -> None:
        self.now += 60
        self.clock.set(self.now)
        self.push(self.services, self.now - 60, self.now, faulty)

    def run(self, minutes: int, faulty: Collection[str] = ()) -> None:
        for _ in range(minutes):
            self.push_minute(faulty)
            self.clock.judge_minute(self.now, self.urls)

    def count_minute(self, *series: Series, faulty: Collection[str] = ()) -> list[list[float]]:
        """Runs a minute, and returns by how much its check has raised each series in each server."""
        self.push_minute(faulty)
        before = [read_metrics(url, *series) for url in self.urls]
        self.clock.judge_minute(self.now, self.urls)
        return [[new - old for new, old in zip(read_metrics(url, *series), own)] for url, own in zip(self.urls, before)]

    def list_findings(self) -> dict[str, list[dict[str, str]]]:
        return dict(json.loads(exercised.ask(self.urls[0] + "/api/v1/findings?limit=1000")[1]))

    def list_troubled(self) -> list[str]:
        return sorted(it["service"] for it in self.list_findings()["findings"] if it["kind"] == "incident" and it["state"] == "open")


def read_metrics(url: str, *series: Series) -> list[float]:
    lines = exercised.poll_metrics(url).splitlines()
    return [sum(float(line.split()[-1]) for line in lines if line.startswith(start)) for start in series]


def expect(what: str, holds: object, seen: object) -> None:
    if not holds:
        sys.exit(f"NOT {what}: {seen}")
    print(f"ok  {what}: {seen}", flush=True)


def count_calm_hours(fleet: Fleet) -> None:
    [url] = fleet.urls
    fleet.add(["cart", "mail", "node-search"])
    fleet.run(2)
    counts = []
    for minute in range(1, 121):
        counts += fleet.count_minute(QUERIES, REQUESTS)
        if minute % 15 == 0:
            exercised.ask(url + "/ingester/flush", "POST", b"")
            print(f"    after {minute} minutes: {read_metrics(url, 'process_resident_memory_bytes')[0] / 1e6:.0f} MB")
    queries, requests = (sum(column) / len(counts) for column in zip(*counts))
    expect("a minute of 12 pods takes few queries", queries < 12, queries)
    expect("and almost no request to the bucket", requests < 0.5, requests)
    cached = read_metrics(url, "flamelake_ingester_result_cache_bytes", "flamelake_store_gateway_result_cache_bytes")
    expect("the caches of results stay empty", cached == [0, 0], cached)

    fleet.add([f"{kind}-{number}" for kind in ("shop", "node") for number in range(10)])
    fleet.run(3)
    more = min(fleet.count_minute(QUERIES)[0][0] for _ in range(3))
    expect("20 more services take no more queries", more <= queries, more)
    expect("all are calm", not fleet.list_troubled(), fleet.list_troubled())


def send_late_profiles(fleet: Fleet) -> None:
    """Two services are costly from their start. That is an incident only once their healthy past has arrived."""
    late, start = ["late", "node-late"], fleet.now
    fleet.services = ["cart", *late]
    fleet.run(12, late)
    expect("a service without a past has no incident", not set(late) & set(fleet.list_troubled()), fleet.now - start)
    fleet.push(late, start - 30 * 60, start)
    fleet.run(1, late)
    expect("profiles that are up to 42 minutes late are read in the next minute", set(late) <= set(fleet.list_troubled()), late)


def test_alone(folder: pathlib.Path) -> None:
    clock = FakeClock(folder, END - 3600)
    with exercised.server(*FLAGS, "--tenant-settings.recording-rules.enabled=false", before=clock.to_wrapper()) as url:
        clock.set(END)
        fleet = Fleet(clock, [url], [], pods=4)
        count_calm_hours(fleet)
        send_late_profiles(fleet)


def await_queriers(cluster: SimulatedCluster, fleet: Fleet, names: list[str]) -> None:
    """Waits until the ring of each of these queriers has them, and no others."""
    def list_queriers(url: str) -> list[str]:
        members = json.loads(exercised.ask(url + "/ring", headers={"accept": "application/json"})[1])["members"]
        return sorted(it["id"] for it in members if "querier" in it["roles"] and it["healthy"] and it["state"] == "ACTIVE")
    fleet.urls = [cluster.url(name) for name in names]
    if not any(all(list_queriers(url) == names for url in fleet.urls) for _ in exercised.attempts()):
        sys.exit(f"the ring does not have the queriers {names}")


@dataclasses.dataclass
class Chat:
    """What the chat has accepted, and which querier may be posting to it (docs/design/life.md#sending)."""
    documents: pathlib.Path
    messages: list[str]
    outage: threading.Event
    # Nobody gives up the claim of a killed querier.
    dead_claims: dict[str, int] = dataclasses.field(default_factory=dict)

    def read_claims(self) -> dict[str, int]:
        versions = sorted(self.documents.glob("*.json"))
        return dict(json.loads(versions[-1].read_text()).get("claims", {}))

    def await_receipts(self) -> None:
        """Waits until no querier is posting. A kill, or a jump of the clock beyond its claim, would rightly repeat its message."""
        if not any(self.read_claims() in ({}, self.dead_claims) for _ in exercised.attempts()):
            sys.exit(f"a querier keeps its claim on the chat: {self.read_claims()}")

    def count_lines(self, services: list[str]) -> list[int]:
        return [len(re.findall(rf"\b{service}\b.*retryLoop", "\n".join(self.messages))) for service in services]


def expect_told_once(what: str, fleet: Fleet, chat: Chat, services: list[str]) -> None:
    """Lets the faults last for five more minutes, which is longer than a claim and the pause between two messages."""
    for _ in range(5):
        chat.await_receipts()
        fleet.run(1, services)
    any(all(chat.count_lines(services)) for _ in exercised.attempts())
    chat.await_receipts()
    counts = chat.count_lines(services)
    expect(what, set(counts) == {1} and fleet.list_troubled() == services, f"{len(services)} services in {len(chat.messages)} messages, {counts}")
    summaries = [it["summary"] for it in fleet.list_findings()["findings"] if it["kind"] == "incident"]
    expect("their sentences are written from stored figures", all("minutes so far" in it for it in summaries), summaries[0])


def share_and_kill(cluster: SimulatedCluster, chat: Chat) -> None:
    services = [f"shop-{number:02}" for number in range(60)]
    first, second = services[:12], services[:24]
    fleet = Fleet(cluster.clock, [], [], pods=1)
    await_queriers(cluster, fleet, QUERIERS)
    fleet.add(services)
    fleet.run(1)
    shares = [checks for checks, in fleet.count_minute(CHECKS)]
    expect("each querier checks about a third of 60 services", sum(shares) == 60 and min(shares) >= 12, shares)
    checked = json.loads(exercised.ask(fleet.urls[1] + "/api/v1/findings")[1])["checked"]
    expect("any of them says that all are checked", checked["services_for_incidents"] == 60, checked["services_for_incidents"])

    fleet.run(2, first)
    expect_told_once("the chat hears once of the incidents of three queriers", fleet, chat, first)

    chat.outage.set()
    fleet.run(3, second)
    expect("further incidents are stored while the chat is down", fleet.list_troubled() == second, len(fleet.list_troubled()))
    cluster.stop(QUERIERS[2], signal.SIGKILL)
    await_queriers(cluster, fleet, QUERIERS[:2])
    shares = [checks for checks, in fleet.count_minute(CHECKS, faulty=second)]
    expect("two queriers take over in the next minute", sum(shares) == 60, shares)
    chat.dead_claims = chat.read_claims()
    chat.outage.clear()
    expect_told_once("the chat hears once of each incident, before and after the kill", fleet, chat, second)

    cluster.role(QUERIERS[2])
    cluster.ready(QUERIERS[2])
    await_queriers(cluster, fleet, QUERIERS)
    fleet.run(1, second)
    shares = [checks for checks, in fleet.count_minute(CHECKS, faulty=second)]
    expect("a querier that joins checks its services at once", sum(shares) == 60 and min(shares) >= 12, shares)
    expect_told_once("and tells nothing again", fleet, chat, second)
    expect("its start is no gap of the server", not fleet.list_findings().get("notes"), fleet.list_findings().get("notes"))
    fleet.run(3)
    expect("all incidents end", not fleet.list_troubled(), fleet.list_troubled())


def test_shared(folder: pathlib.Path) -> None:
    roles = dict.fromkeys(QUERIERS, "distributor,querier") | {"back": "ingester,store-gateway,compactor"}
    outage = threading.Event()
    with receive_messages(outage) as (url, messages):
        cluster = SimulatedCluster(folder, roles, [*FLAGS, f"--findings.webhook-url={url}", "--findings.notify-incidents=true"])
        cluster.clock = FakeClock(folder, END - 3600)
        with cluster:
            cluster.clock.set(END)
            share_and_kill(cluster, Chat(folder / "bucket/tenants/anonymous/findings", messages, outage))


def main() -> None:
    tests = {"alone": test_alone, "shared": test_shared}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("test", choices=tests)
    with tempfile.TemporaryDirectory() as folder:
        tests[parser.parse_args().test](pathlib.Path(folder))


if __name__ == "__main__":
    main()
