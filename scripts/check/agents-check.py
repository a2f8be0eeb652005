#!/usr/bin/env python3
"""Replays what real agents sent (scripts/real/agents/README.md), and does what a user does.

The outcome for the shops must be the table in docs/agents.md.
The recorded node (scripts/real/node/README.md) must pass the checks of node_checks.py. FLAMELAKE_BIN names the server."""
import argparse
import json
import pathlib
import re
import sys
import urllib.parse
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import agent_recordings
import exercised
import node_checks
import node_recording
from agent_recordings import SERVER_FLAGS, Fault, Run, replay

ROWS = {
    "Go SDK": "pyroscope-go", "Java agent": "pyroscope-java", "Node.js SDK": "pyroscope-node", "Python SDK": "pyroscope-python", "Rust SDK": "pyroscope-rust",
    "Datadog for Go": "datadog-go", "Datadog for Java": "datadog-java", "Datadog for Node.js": "datadog-node", "Datadog for Python": "datadog-python",
}
# The rows for the services of the recorded node.
NODE_ROWS = {"eBPF profiler for Go": "shop", "eBPF profiler for Python": "checkout"}
# Stands for a fault that a service does not have, because its agent cannot record that kind. No function has this name.
NO_FAULT = Fault("no fault", 0, 0)
ORDER_SERVICES = ["orders-spring", "orders-express", "orders-go"]
MINUTE_MS, HOUR_MS, RESTART_MS = 60_000, 3_600_000, 120_000
Json = dict[str, Any]


class Service:
    """One recorded run, as the server shows it in the last hour of the run."""

    def __init__(self, url: str, run: Run) -> None:
        self.url, self.run = url, run
        self.overview = self.ask("overview")

    def ask(self, route: str, kind: str = "", **parameters: object) -> Json:
        selector = f'{kind}{{service_name="{self.run.service}"}}'
        query = urllib.parse.urlencode({"query": selector, "from": self.run.end_ms - HOUR_MS, "until": self.run.end_ms} | parameters)
        status, text = exercised.ask(f"{self.url}/api/v1/{route}?{query}", timeout_seconds=300)
        assert status == 200, text
        return json.loads(text)

    def find_missing(self, topic: str) -> str:
        return "".join(hint["text"] for hint in self.overview["missing"] if hint["topic"] == topic)


def list_holes(run: Run, times_ms: list[int], series: list[float | None]) -> list[int]:
    """Lists the times without a value. No agent runs between the two versions, and one that sends once a minute loses that minute."""
    known = [at for at, value in enumerate(series) if value is not None]
    holes = [times_ms[at] for at in range(known[0], known[-1]) if series[at] is None]
    return [at_ms for at_ms in holes if abs(at_ms - run.release_ms) > RESTART_MS]


def judge_charts(service: Service) -> str:
    has_cpu = any(kind["topic"] == "cpu" for kind in service.overview["kinds"])
    # The start page asks in this way. For a service without CPU time, it takes the wall clock in own code.
    report = service.ask("readings", "cpu" if has_cpu else "wall", include="series", groupBy="service_name", step=90, stacks="" if has_cpu else "own")
    [row] = report["groups"]
    assert row["measure"] == "rate" and row["value"] > 0 and not list_holes(service.run, report["timestamps"], row["series"]), row
    for kind in service.overview["kinds"]:
        assert not list_holes(service.run, kind["timestamps"], kind["series"]), f"{kind['title']} has holes: {kind['series']}"
    return "yes" if has_cpu else "wall clock"


def judge_place(place: Json | None, fault: Fault) -> str:
    if place is None:
        return "no line"
    assert fault.first_line <= place["line"] <= fault.line, f"{place} is not the place of {fault}"
    return {fault.first_line: "first line", fault.line: "yes"}.get(place["line"], "line of the loop")


def judge_fault(services: list[Service], fault: Fault, topic: str) -> str:
    """Says whether the overview leads to a fault, with default settings or else after our advice."""
    for service, prefix in zip(services, ["", "after advice: "]):
        # Without CPU time, the wall clock shows a slower function.
        if service.find_missing(topic) and topic != "cpu":
            continue
        kinds = [kind for kind in service.overview["kinds"] if kind["topic"] == topic or service.find_missing(topic) and kind["topic"] == "waiting"]
        for lead in service.overview["leads"]:
            if fault.function in lead["text"] and any(kind["to"]["kind"] == lead["to"]["kind"] for kind in kinds):
                return prefix + ("not proven" if lead["kind"] == "work" else judge_place(lead["place"], fault))
        listed = [function for kind in kinds for function in kind["functions"][:3] if fault.function in function["function"]]
        assert listed, f"the overview does not name {fault.function}: {service.overview['leads']}, {kinds}"
        return prefix + f"listed, {judge_place(listed[0]['place'], fault)}".removesuffix(", yes")
    return "not sent"


def judge_trace(service: Service, fault: Fault) -> str:
    report = service.ask("traces", id=service.run.trace)
    outcome = "yes"
    if not report["parts"]:
        notes = {note["kind"] for note in report["notes"]}
        if "no_request_ids" in notes:
            return "not sent"
        assert "no_trace_ids" in notes, report
        report, outcome = service.ask("traces", id=service.run.span), "span id"
    part = report["parts"][0]
    assert fault.function in part["functions"][0]["function"] and part["endpoint"] == "GET /checkout", part
    return outcome


def judge_advice(services: list[Service], settings: str) -> str:
    default, last = services[0], services[-1]
    code = [words for hint in default.overview["missing"] for words in re.findall("`([^`]+)`", hint["text"])]
    assert bool(code) == (last is not default), "exactly the agents for which we give advice need a second run"
    assert all(words in settings for words in code), f"the recording did not follow all of {code}"
    assert not any("`" in hint["text"] for hint in last.overview["missing"]), f"the advice goes on: {last.overview['missing']}"
    for service in services:
        if not service.find_missing("cpu"):
            cores = service.ask("readings", "cpu", **{"from": service.run.release_ms})["total"]["value"]
            # A profiler does not see all of its own threads, so it can show less than the kernel has counted.
            assert 0.5 < cores / service.run.cores < 1.25, f"{cores} cores are shown of {service.run}"
    return "ends" if code else "not needed"


def judge(url: str, runs: list[Run], faults: dict[str, Fault], settings: str = "") -> list[str]:
    services = [Service(url, run) for run in runs]
    return [
        judge_charts(services[0]),
        judge_fault(services, faults["slower"], "cpu"),
        judge_fault(services, faults["wait"], "waiting"),
        judge_fault(services, faults.get("leak", NO_FAULT), "memory"),
        judge_trace(services[0], faults.get("request", NO_FAULT)),
        judge_advice(services, settings),
    ]


def check_row(title: str, cells: list[str]) -> list[str]:
    row = f"| {' | '.join([title, *cells])} |"
    return [] if row in (exercised.ROOT / "docs/agents.md").read_text() else [f"docs/agents.md lacks this row: {row}"]


def check_shops(url: str) -> list[str]:
    wrong = []
    for title, name in ROWS.items():
        print(f"agents: {name}", flush=True)
        recording = agent_recordings.read(name)
        wrong += check_row(title, judge(url, replay(url, recording), recording.faults, recording.settings))
    return wrong


def check_node(url: str) -> list[str]:
    print("agents: the node", flush=True)
    recording = node_recording.read()
    wrong = node_checks.replay_and_check_cpu(url, recording)
    released = recording.find_period("released")
    for title, service in NODE_ROWS.items():
        run = Run(service, released.from_ms, released.until_ms, recording.trace, "", released.count_cores(service))
        wrong += check_row(title, judge(url, [run], recording.faults[service]))
    return wrong + node_checks.replay_and_check_waits(url, recording)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--show", metavar="URL", help="only replay the order services into this server, and print the link to their start page")
    arguments = parser.parse_args()
    if arguments.show:
        end_ms = min(run.end_ms for name in ORDER_SERVICES for run in replay(arguments.show, agent_recordings.read(name)))
        print(f"{arguments.show}/?from={end_ms - 15 * MINUTE_MS}&until={end_ms}")
        return
    wrong = []
    # Each group has its own server, so that the start page does not show the shops.
    for check in (check_shops, check_node):
        with exercised.server(*SERVER_FLAGS) as url:
            wrong += check(url)
    if wrong:
        sys.exit("\n".join(wrong))


if __name__ == "__main__":
    main()
