#!/usr/bin/env python3
"""What the chart's Collector sent from a real Linux, with that kernel's own counts of CPU time (scripts/real/node/README.md).

The file has the format of agent_recordings.py. As a command, this replays it into a server that accepts old profiles, and prints a link to each part."""
import argparse
import dataclasses
import pathlib
from collections.abc import Iterable

import agent_recordings
import exercised
from agent_recordings import Fault, Request

COMMITTED = agent_recordings.FOLDER / "ebpf-node.xz"
# A report covers the time since the one before, give or take its slowest samples and its way. Reports are at least 12 seconds apart.
MARGIN_MS = 6000


@dataclasses.dataclass
class Report:
    """One request of the Collector: the samples of all processes, as OTLP in protobuf."""
    part: str
    """The part of the story: `start`, `healthy`, `released`, `restart` or `off-cpu`."""
    at_ms: int
    """When the Collector sent it."""
    cpu_us: dict[str, int]
    """The CPU time of each service from the boot until then, as the kernel counted it."""
    request: Request


@dataclasses.dataclass
class Period:
    """The time between two reports."""
    before: Report
    last: Report

    @property
    def from_ms(self) -> int:
        """A query selects profiles by their start, so its range is earlier than the period."""
        return self.before.at_ms - MARGIN_MS

    @property
    def until_ms(self) -> int:
        return self.last.at_ms - MARGIN_MS

    @property
    def seconds(self) -> float:
        return (self.last.at_ms - self.before.at_ms) / 1000

    def count_cores(self, service: str) -> float:
        return (self.last.cpu_us[service] - self.before.cpu_us[service]) / 1e6 / self.seconds


@dataclasses.dataclass
class NodeRecording:
    reports: list[Report]
    trace: str
    """The id of the shop's request to /checkout."""
    faults: dict[str, dict[str, Fault]]
    """For each service with a slower release, the marked lines of its source."""

    def list_reports(self, *parts: str) -> list[Report]:
        return [report for report in self.reports if report.part in parts]

    def find_period(self, *parts: str) -> Period:
        """Returns the time that the reports of these neighbouring parts cover. The very first report has no known start, and is left out."""
        reports = self.list_reports(*parts)
        return Period(self.reports[max(0, self.reports.index(reports[0]) - 1)], reports[-1])


def write(path: pathlib.Path, recording: NodeRecording) -> None:
    head = dataclasses.asdict(recording)
    for report in head["reports"]:
        del report["request"]
    agent_recordings.write_file(path, head, [report.request for report in recording.reports])


def read(path: pathlib.Path = COMMITTED) -> NodeRecording:
    head, requests = agent_recordings.read_file(path)
    reports = [Report(**report, request=request) for report, request in zip(head["reports"], requests, strict=True)]
    faults = {service: {kind: Fault(**fault) for kind, fault in own.items()} for service, own in head["faults"].items()}
    return NodeRecording(reports, head["trace"], faults)


def replay(url: str, reports: Iterable[Report]) -> None:
    """Fails unless the server stores all of each report."""
    for report in reports:
        status, text = exercised.ask(url + report.request.path, "POST", report.request.body, report.request.headers, exercised.PATIENCE_SECONDS)
        # The answer has a content only if it is a partial success.
        assert (status, text) == (200, ""), f"the server has refused all or some of the report at {report.at_ms}: {status} {text}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("url", help="the server")
    parser.add_argument("file", nargs="?", type=pathlib.Path, default=COMMITTED, help="the recording (default: the one in the repository)")
    arguments = parser.parse_args()
    recording = read(arguments.file)
    replay(arguments.url, recording.reports)
    for parts in (["healthy"], ["healthy", "released"], ["off-cpu"]):
        period = recording.find_period(*parts)
        print(f"{' and '.join(parts)}: {arguments.url}/?from={period.from_ms}&until={period.until_ms}")


if __name__ == "__main__":
    main()
