#!/usr/bin/env python3
"""Measures a cluster whose nodes all run the chart's profiler. After an hour of history, each node reports every 15 seconds in real time, with findings
on. After a quarter of that time, one node gets a fault. The benchmark fails if a report is refused, if the check for incidents skips a minute, or if the
fault is not a finding within five minutes."""
import argparse
import collections
import concurrent.futures
import http.client
import json
import pathlib
import resource
import statistics
import sys
import threading
import time

import measuring
from compared.setups import SETUPS, Installation, installed
from node_reports import NODES_PER_SERVICE, NodeReports

import exercised

REPORT_SECONDS, FLUSH_SECONDS, DAY_SECONDS = 15, 900, 86_400
MEMORY = {"all": "4GiB", "distributor": "1GiB", "ingester": "2GiB", "store-gateway": "2GiB", "querier": "4GiB"}
START_PAGE = ["readings?query=cpu%7B%7D&groupBy=service_name&include=series&from=now-1h", "overview/marks?from=now-1h", "findings"]
FAULTY_NODE = 7
# A cluster answers a push only after the next write of its log, so few senders would mostly wait.
HISTORY_SENDERS = 250
POLL_SECONDS, FOUND_SECONDS_MAX = 5, 300


class Nodes:
    """Each node keeps a connection of its own."""

    def __init__(self, count: int, server: measuring.Server) -> None:
        self.reports = NodeReports()
        self.connections = [http.client.HTTPConnection("127.0.0.1", server.port, timeout=120) for _ in range(count)]
        self.fault_from = float("inf")

    def send(self, node: int, step: int) -> str:
        """Sends the report that ends in the 15 seconds after the Unix time `step`. Returns why it was refused, or an empty text."""
        at = self.find_due_time(node, step) - REPORT_SECONDS
        body = self.reports.make(node, at, node == FAULTY_NODE and at >= self.fault_from)
        for is_last_try in (False, True):
            try:
                self.connections[node].request("POST", self.reports.path, body, self.reports.headers | measuring.HEADERS)
                answer = self.connections[node].getresponse()
                text = answer.read()
                # The answer has a content only if it is a partial success.
                return "" if (answer.status, text) == (200, b"") else f"{answer.status} {text[:120]!r}"
            except (OSError, http.client.HTTPException) as error:
                # The server closes a connection when it is old, and a client then opens a new one.
                self.connections[node].close()
                if is_last_try:
                    return repr(error)
        raise AssertionError("the last try returns")

    def find_due_time(self, node: int, step: int) -> float:
        return step + REPORT_SECONDS * node / len(self.connections)

    def send_history(self, installation: Installation, start: int) -> int:
        """Sends as fast as the server accepts, until it has caught up with the clock. Returns the next step."""
        def insist(node: int) -> None:
            for _ in range(120):
                if not (refusal := self.send(node, step)):
                    return
                time.sleep(0.5)
            sys.exit(f"the history was refused: {refusal}")

        step = start
        with concurrent.futures.ThreadPoolExecutor(HISTORY_SENDERS) as pool:
            while step < time.time():
                list(pool.map(insist, range(len(self.connections))))
                step += REPORT_SECONDS
                if (step - start) % FLUSH_SECONDS == 0:
                    installation.flush()
        return step

    def run(self, start: int, end: int) -> collections.Counter[str]:
        """Sends in real time, and counts the answers."""
        def run_node(node: int) -> list[str]:
            answers = []
            for step in range(start, end, REPORT_SECONDS):
                time.sleep(max(0, self.find_due_time(node, step) - time.time()))
                answers.append(self.send(node, step))
            return answers

        with concurrent.futures.ThreadPoolExecutor(len(self.connections)) as pool:
            return collections.Counter(answer for answers in pool.map(run_node, range(len(self.connections))) for answer in answers)


def ask(server: measuring.Server, route: str) -> str:
    status, text = exercised.ask(f"{server.url}/api/v1/{route}", headers=measuring.HEADERS, timeout_seconds=measuring.TIMEOUT_SECONDS)
    assert status == 200, f"{route}: {status} {text[:300]}"
    return text


class Checks(threading.Thread):
    """Notes which minutes the querier has checked, and when it first lists an incident in a faulty service."""

    def __init__(self, querier: measuring.Server, services: list[str], fault_from: float, until: float) -> None:
        super().__init__(daemon=True)
        self.querier, self.services, self.fault_from, self.until = querier, services, fault_from, until
        # The end of each checked minute, and the time at which its check was seen to be complete.
        self.minutes: dict[int, float] = {}
        # The minutes pass without any check while the tenant's findings are off.
        self.last_empty_minute = 0
        self.listed_at = float("inf")

    def run(self) -> None:
        while time.time() < self.until:
            self.note_minute()
            if self.fault_from < time.time() < self.listed_at and self.is_fault_listed():
                self.listed_at = time.time()
            time.sleep(POLL_SECONDS)

    def note_minute(self) -> None:
        lines = exercised.ask(f"{self.querier.url}/metrics", timeout_seconds=measuring.TIMEOUT_SECONDS)[1].splitlines()
        values = dict(line.rsplit(" ", 1) for line in lines if line.startswith("flamelake_findings_incident"))
        minute = int(values["flamelake_findings_incidents_checked_timestamp_seconds"])
        if float(values['flamelake_findings_incident_checks_total{outcome="ok"}']) == 0:
            self.last_empty_minute = minute
        if minute > self.last_empty_minute:
            self.minutes.setdefault(minute, time.time())

    def is_fault_listed(self) -> bool:
        lists = (json.loads(ask(self.querier, f"findings?service={service}"))["findings"] for service in self.services)
        return any(finding["kind"] in ("incident", "restarts") for findings in lists for finding in findings)

    def list_steady_minutes(self) -> list[int]:
        """The first check has read the history."""
        return sorted(self.minutes)[1:]

    def count_skipped(self) -> int:
        steady = self.list_steady_minutes()
        return (steady[-1] - steady[0]) // 60 + 1 - len(steady)


def measure_request_ms(server: measuring.Server, route: str) -> float:
    began = measuring.cpu_ms(server)
    ask(server, route)
    return measuring.cpu_ms(server) - began


def count_live_bytes(state: pathlib.Path) -> int:
    """The sources of a merge stay in the folder for a while."""
    blocks = [json.loads(file.read_text()) for file in state.glob("tenants/*/blocks/*/block.json")]
    merged = {source for block in blocks for source in block["sources"]}
    return sum(block["bytes"] for block in blocks if block["ulid"] not in merged)


def measure(installation: Installation, options: argparse.Namespace, overrides: pathlib.Path) -> None:
    querier, nodes = installation.querier, Nodes(options.nodes, installation.distributor)
    start = nodes.send_history(installation, int(time.time()) - 60 * options.history)
    # While the history arrived, every service would have seemed silent.
    overrides.write_text("overrides: {}\n")
    seconds = 60 * options.minutes
    nodes.fault_from = start + seconds / 4
    time.sleep(max(0, start - time.time()))
    faulty = {f"{service}-{FAULTY_NODE // NODES_PER_SERVICE:04}": function for service, function in nodes.reports.faults.items()}
    checks = Checks(querier, list(faulty), nodes.fault_from, start + seconds)
    checks.start()
    began = measuring.cpu_ms(querier)
    answers = nodes.run(start, start + seconds)
    millicores = (measuring.cpu_ms(querier) - began) / (time.time() - start)
    peak_mb = measuring.peak_megabytes(querier)

    findings = json.loads(ask(querier, "findings?limit=1000"))["findings"]
    incidents = [finding for finding in findings if finding["kind"] in ("incident", "restarts")]
    # A finding gives the function with its package.
    found = [it for it in incidents if it["service"] in faulty and it["function"].endswith(faulty[it["service"]])]
    rows: list[tuple[str, str | float]] = [
        ("reports in real time, and refused", f"{answers.total()}, {answers.total() - answers['']}"), ("millicores", millicores), ("peak memory, MB", peak_mb),
        ("incidents that name the fault, and others", f"{len(found)}, {len(incidents) - len(found)}"),
        ("seconds from the fault until it was listed", checks.listed_at - nodes.fault_from),
        ("seconds until the history was read", min(checks.minutes.values()) - start),
        ("later minutes: checked, and skipped", f"{len(checks.list_steady_minutes())}, {checks.count_skipped()}"),
        ("seconds from the end of a minute to that of its check: median", statistics.median(checks.minutes[end] - end for end in checks.list_steady_minutes())),
        *((f"start page, CPU ms: {route.partition('?')[0]}", statistics.median(measure_request_ms(querier, route) for _ in range(3))) for route in START_PAGE),
        ("peak memory with the start page, MB", measuring.peak_megabytes(querier))]
    if querier.state:
        installation.flush()
        stored = count_live_bytes(querier.state)
        rows.append(("MB of blocks per node and day", stored / options.nodes / (time.time() - start + 60 * options.history) * DAY_SECONDS / 1e6))
    measuring.print_table([f"{options.nodes} nodes", options.only], rows)
    for other in [finding for finding in incidents if finding not in found][:5]:
        print(f"another incident, in {other['service']}: {other['summary']}")
    if refusals := [answer for answer in answers if answer]:
        sys.exit(f"reports were refused: {refusals[:3]}")
    if not found:
        metrics = exercised.ask(f"{querier.url}/metrics")[1].splitlines()
        progress = "\n".join(line for line in metrics if line.startswith("flamelake_") and "incident" in line)
        sys.exit(f"the fault at {nodes.fault_from:.0f} has no finding. The checks have come this far:\n{progress}")
    if checks.count_skipped() or checks.listed_at - nodes.fault_from > FOUND_SECONDS_MAX:
        sys.exit("the check for incidents has fallen behind")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=pathlib.Path, default=measuring.SERVER)
    parser.add_argument("--nodes", type=int, default=1000, help=f"at least {FAULTY_NODE + 3}")
    parser.add_argument("--history", type=int, default=60, help="in minutes")
    parser.add_argument("--minutes", type=int, default=20, help="in real time")
    parser.add_argument("--only", choices=SETUPS, default=SETUPS[0])
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with measuring.folder() as scratch:
        overrides = scratch / "overrides.yaml"
        overrides.write_text(f"overrides: {{{measuring.TENANT}: {{findings_enabled: false}}}}\n")
        with installed(options.program, options.only, [f"--runtime-config.file={overrides}"], MEMORY) as installation:
            measure(installation, options, overrides)


if __name__ == "__main__":
    main()
