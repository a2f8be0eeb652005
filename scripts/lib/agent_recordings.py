"""The files in integration-tests/testdata/agents, each of which holds what one real agent sent (scripts/real/agents/README.md).

A file is compressed with xz. It has one line of JSON, followed by the bodies of the requests."""
import dataclasses
import json
import lzma
import pathlib

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "integration-tests/testdata/agents"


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
    """One service, which was healthy at first. A shop then ran as the faulty version 1.1, and an order service had an incident."""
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
    """For a shop: with default settings, and then with our advice, if we give any. For an order service: one per incident."""
    faults: dict[str, Fault]
    settings: str
    """The source of the service, and the variables that the run with our advice has set."""
    requests: list[Request]


def write(name: str, recording: Recording) -> None:
    head = dataclasses.asdict(recording)
    for request in head["requests"]:
        request["body"] = len(request["body"])
    content = b"".join([json.dumps(head).encode(), b"\n", *(request.body for request in recording.requests)])
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{name}.xz").write_bytes(lzma.compress(content))


def read(name: str) -> Recording:
    with lzma.open(FOLDER / f"{name}.xz") as file:
        head = json.loads(file.readline())
        requests = [Request(request["path"], request["headers"], file.read(request["body"])) for request in head["requests"]]
    faults = {kind: Fault(**fault) for kind, fault in head["faults"].items()}
    return Recording([Run(**run) for run in head["runs"]], faults, head["settings"], requests)
