"""The files in integration-tests/testdata/agents, each of which holds what one real agent sent (scripts/real/agents/README.md).

A file is compressed with xz. It has one line of JSON, followed by the bodies of the requests."""
import dataclasses
import json
import lzma
import pathlib
import re
from typing import Any

import exercised

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "integration-tests/testdata/agents"
# The recordings keep their times, and arrive all at once.
SERVER_FLAGS = ["--validation.reject-older-than=0", "--retention-period=0", "--findings.enabled=false",
                "--distributor.ingestion-rate-limit-mb=1000", "--distributor.ingestion-burst-size-mb=2000", "--log.flush-interval=1ms"]


@dataclasses.dataclass
class Request:
    path: str
    headers: dict[str, str]
    body: bytes


@dataclasses.dataclass
class Fault:
    function: str
    first_line: int
    line: int


@dataclasses.dataclass
class Run:
    """One service, which was healthy at first. A shop then ran as the faulty version 1.1, and an order service or a worker had an incident."""
    service: str
    release_ms: int
    """When version 1.1 or the incident began."""
    end_ms: int
    trace: str
    """The id of the request to /checkout, as the tracer gave it."""
    span: str
    """The id of its first span, if the profiler does not send that of the trace."""
    cores: float
    """The CPU use since `release_ms`, as the kernel counted it."""


@dataclasses.dataclass
class Recording:
    runs: list[Run]
    """For a shop: with default settings, and then with our advice, if we give any. For an order service or a worker: one per incident."""
    faults: dict[str, Fault]
    settings: str
    """The source of the service, and the variables that the run with our advice has set."""
    requests: list[Request]


def find_faults(source: str) -> dict[str, Fault]:
    """Finds the lines that a comment `fault:` marks, by the kind of their fault."""
    faults = {}
    function, first_line = "", 0
    for number, line in enumerate(source.splitlines(), 1):
        if start := re.match(r"\s*(?:func|function|def|fn|static void) (\w+)", line):
            function, first_line = start[1], number
        if fault := re.search(r"fault: (\w+)", line):
            faults[fault[1]] = Fault(function, first_line, number)
    return faults


def write_file(path: pathlib.Path, head: dict[str, Any], requests: list[Request]) -> None:
    described = [dataclasses.asdict(request) | {"body": len(request.body)} for request in requests]
    content = b"".join([json.dumps(head | {"requests": described}).encode(), b"\n", *(request.body for request in requests)])
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(lzma.compress(content))


def read_file(path: pathlib.Path) -> tuple[dict[str, Any], list[Request]]:
    with lzma.open(path) as file:
        head = json.loads(file.readline())
        return head, [Request(request["path"], request["headers"], file.read(request["body"])) for request in head["requests"]]


def write(name: str, recording: Recording) -> None:
    write_file(FOLDER / f"{name}.xz", dataclasses.asdict(recording), recording.requests)


def read(name: str) -> Recording:
    head, requests = read_file(FOLDER / f"{name}.xz")
    faults = {kind: Fault(**fault) for kind, fault in head["faults"].items()}
    return Recording([Run(**run) for run in head["runs"]], faults, head["settings"], requests)


def replay(url: str, recording: Recording) -> list[Run]:
    for request in recording.requests:
        status, text = exercised.ask(url + request.path, "POST", request.body, request.headers)
        assert status < 300, text
    return recording.runs
