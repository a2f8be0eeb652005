#!/usr/bin/env python3
"""Replays what real agents sent (scripts/real/agents/README.md), does what a user does, and compares the outcome with the table in docs/agents.md.

FLAMELAKE_BIN names the server."""
import json
import pathlib
import re
import sys
import urllib.parse
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import agent_recordings
import ebpf_reports
import exercised
from agent_recordings import Fault, Recording, Run

ROWS = {
    "Go SDK": "pyroscope-go", "Java agent": "pyroscope-java", "Node.js SDK": "pyroscope-node", "Python SDK": "pyroscope-python", "Rust SDK": "pyroscope-rust",
    "Datadog for Go": "datadog-go", "Datadog for Java": "datadog-java", "Datadog for Node.js": "datadog-node", "Datadog for Python": "datadog-python",
    "eBPF profiler": "ebpf",
}
# The recordings keep their times, and arrive all at once.
FLAGS = ["--validation.reject-older-than=0", "--retention-period=0", "--findings.enabled=false",
         "--distributor.ingestion-rate-limit-mb=1000", "--distributor.ingestion-burst-size-mb=2000", "--log.flush-interval=1ms"]
HOUR_MS, RESTART_MS = 3_600_000, 120_000
Json = dict[str, Any]


class Service:
    """One recorded run, as the server shows it in the last hour of the run."""

    def __init__(self, url: str, run: Run) -> None:
        self.url, self.run = url, run
        self.overview = self.ask("overview")

    def ask(self, route: str, kind: str = "", matchers: str = "", **parameters: object) -> Json:
        selector = f'{kind}{{service_name="{self.run.service}"{matchers}}}'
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
    assert place["line"] in (fault.line, fault.first_line), f"{place} is not the place of {fault}"
    return "yes" if place["line"] == fault.line else "first line"


def judge_fault(services: list[Service], fault: Fault, topic: str) -> str:
    """Says whether the overview leads to a fault, with default settings or else after our advice."""
    for service, prefix in zip(services, ["", "after advice: "]):
        # Without CPU time, the wall clock shows a slower function.
        if service.find_missing(topic) and topic != "cpu":
            continue
        kinds = [kind for kind in service.overview["kinds"] if kind["topic"] == topic or service.find_missing(topic) and kind["topic"] == "waiting"]
        for lead in service.overview["leads"]:
            if fault.function in lead["text"] and any(kind["to"]["kind"] == lead["to"]["kind"] for kind in kinds):
                return prefix + judge_place(lead["place"], fault)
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
            cores = service.ask("readings", "cpu", ',version="1.1"')["total"]["value"]
            # A profiler does not see all of its own threads, so it can show less than the kernel has counted.
            assert 0.5 < cores / service.run.cores < 1.25, f"{cores} cores are shown of {service.run}"
    return "ends" if code else "not needed"


def judge(url: str, recording: Recording) -> list[str]:
    for request in recording.requests:
        status, text = exercised.ask(url + request.path, "POST", request.body, request.headers)
        assert status < 300, text
    services = [Service(url, run) for run in recording.runs]
    faults = recording.faults
    return [
        judge_charts(services[0]),
        judge_fault(services, faults["slower"], "cpu"),
        judge_fault(services, faults["wait"], "waiting"),
        judge_fault(services, faults["leak"], "memory"),
        judge_trace(services[0], faults["request"]),
        judge_advice(services, recording.settings),
    ]


def main() -> None:
    manual = (exercised.ROOT / "docs/agents.md").read_text()
    wrong = []
    with exercised.server(*FLAGS) as url:
        for title, name in ROWS.items():
            print(f"agents: {name}", flush=True)
            recording = ebpf_reports.make_recording() if name == "ebpf" else agent_recordings.read(name)
            row = f"| {' | '.join([title, *judge(url, recording)])} |"
            wrong += [row] if row not in manual else []
    if wrong:
        sys.exit("\n".join(["docs/agents.md lacks these rows:", *wrong]))


if __name__ == "__main__":
    main()
