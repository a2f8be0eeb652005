"""What the benchmark scripts share: servers without limits, the load generator and its report, and tables.
FLAMELAKE_BIN and FLAMELAKE_LOADGEN name the programs."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

BUILT = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", pathlib.Path.home() / ".cache/flamelake/target")) / "release"
SERVER = pathlib.Path(os.environ.get("FLAMELAKE_BIN", BUILT / "flamelake"))
LOADGEN = pathlib.Path(os.environ.get("FLAMELAKE_LOADGEN", BUILT / "flamelake-loadgen"))
TENANT = "load"
HEADERS = {"X-Scope-OrgID": TENANT}
# A flush or a first query of a thousand services can take minutes on a busy machine.
TIMEOUT_SECONDS = 600
# The load has its own timestamps, and arrives much faster than in real time.
NO_LIMITS = ["--auth.multitenancy-enabled=true", "--validation.reject-older-than=0", "--validation.reject-newer-than=0", "--querier.max-query-lookback=0",
             "--querier.max-query-length=0", "--retention-period=0", "--distributor.ingestion-rate-limit-mb=1000", "--distributor.ingestion-burst-size-mb=2000"]
NO_MERGING = "--compactor.compaction-interval=1h"
# The wait lets the server delete its log, which would count as bytes at rest.
FLUSH = ["--flush", "--settle=2"]

# Names in the report of the load generator.
SERVICE, POD, EVERYTHING = "flame graph, one service", "flame graph, one pod", "flame graph, all services, CPU type"
EXPORT, DIFF = "SelectMergeProfile, one service", "Diff of two versions"
PUSHES, STORED, AT_REST = "profiles per CPU second", "profiles per CPU second, until stored", "bytes at rest per profile"
PEAK, PEAK_WITH_QUERIES = "resident memory: peak until stored", "resident memory: peak with queries"

# A figure of the load generator's JSON.
Figure = dict[str, Any]


class Server(NamedTuple):
    """One process or a cluster, as the load generator sees it."""
    port: int
    pids: Sequence[int]
    state: pathlib.Path | None = None
    # The URL of a server that the user has started. It replaces the port.
    address: str = ""

    @property
    def url(self) -> str:
        return self.address or f"http://127.0.0.1:{self.port}"

    def flags(self, prefix: str) -> list[str]:
        return [f"{prefix}url={self.url}", *(f"{prefix}pid={pid}" for pid in self.pids), *([f"{prefix}data={self.state}"] if self.state else [])]


class Report(NamedTuple):
    # The figures of each server by name, in the order of the servers.
    figures: list[dict[str, Figure]]
    now_ns: int
    table: str


@contextlib.contextmanager
def folder() -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory() as name:
        yield pathlib.Path(name)


@contextlib.contextmanager
def started(data: pathlib.Path, *more: str, program: pathlib.Path = SERVER, ready_port: int | None = None) -> Iterator[Server]:
    """A single process that keeps its state and its server logs in the folder `data`. If its public port has TLS, `ready_port` names one without."""
    port = exercised.free_port()
    # Profiles Drilldown lists recording rules. They require a URL for their samples, but the benchmarks create no rules.
    flags = ["--target=all", "--server.http-listen-address=127.0.0.1", f"--server.http-listen-port={port}", "--server.grpc-listen-address=127.0.0.1",
             "--server.grpc-listen-port=0", f"--storage.filesystem.dir={data}/state", "--tenant-settings.recording-rules.enabled=true",
             f"--recording-rules.remote-write-url=http://127.0.0.1:{port}/unused", *NO_LIMITS, *more]
    data.mkdir(exist_ok=True)
    with open(data / "server.log", "wb") as log:
        process = subprocess.Popen([program.resolve(), *flags], stdout=log, stderr=log)
    try:
        server = Server(port, [process.pid], data / "state")
        if not exercised.is_ready(f"http://127.0.0.1:{ready_port or port}", process):
            sys.exit(f"{program} is not ready: {(data / 'server.log').read_text()}")
        yield server
    finally:
        process.terminate()
        process.wait()


@contextlib.contextmanager
def side_by_side(programs: Sequence[pathlib.Path], data: pathlib.Path, *more: str) -> Iterator[list[Server]]:
    """One process for each program, each with its own folder in `data`."""
    with contextlib.ExitStack() as running:
        yield [running.enter_context(started(data / str(number), *more, program=program)) for number, program in enumerate(programs)]


def loadgen(servers: Sequence[Server], *more: str) -> Report:
    """Runs the load generator against one server, or against two at once. Exits if a server refused or lost a profile."""
    addresses = [flag for server, prefix in zip(servers, ["--", "--reference-"]) for flag in server.flags(prefix)]
    with folder() as scratch:
        done = subprocess.run([LOADGEN, *addresses, f"--tenant={TENANT}", f"--json={scratch}/report.json", *more], capture_output=True, text=True)
        if done.returncode:
            sys.exit(done.stderr)
        report = json.loads((scratch / "report.json").read_text())
    figures = [{figure["name"]: figure for figure in report[key]} for key in ["figures", "reference_figures"][:len(servers)]]
    for found in figures:
        for name, expected in [("pushes refused", 0), ("acknowledged CPU time in that flame graph", 100)]:
            if name in found and found[name]["value"] != expected:
                sys.exit(f"{name}: {found[name]['value']} instead of {expected}\n{done.stderr}")
    return Report(figures, report["now"], done.stdout)


def only(queries: Iterable[str]) -> list[str]:
    """The flags that select these queries."""
    return [f"--query={name}" for name in queries]


def age_flag(end_seconds: float) -> str:
    """The flag that makes a load end at this Unix time."""
    return f"--age={(time.time() - end_seconds) / 3600}"


def require_same_answers(report: Report) -> None:
    """A faster build counts only if it returns the same."""
    for name, figure in report.figures[0].items():
        answers = [figures[name]["answer"] for figures in report.figures]
        if any(answer != figure["answer"] for answer in answers):
            sys.exit(f"{name}: the answers differ: {answers}")


def encode(*fields: tuple[int, int | bytes]) -> bytes:
    """A protobuf message from pairs of a field's number and value."""
    return b"".join(bytes([at << 3]) + exercised.varint(it) if isinstance(it, int) else bytes([at << 3 | 2]) + exercised.varint(len(it)) + it for at, it in fields)


def post(server: Server, path: str, body: bytes, kind: str) -> None:
    """A server that is short of memory answers 503. Like an agent, this then sends again, for up to a minute."""
    for _ in range(120):
        status, text = exercised.ask(server.url + path, "POST", body, {**HEADERS, "Content-Type": f"application/{kind}"}, TIMEOUT_SECONDS)
        if status != 503:
            break
        time.sleep(0.5)
    assert status < 300, text


def cpu_ms(server: Server) -> float:
    """Adds up the clocks of the whole processes, whose ids Linux derives from the pids."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in server.pids) * 1000


def peak_megabytes(server: Server) -> float:
    """Adds up the largest resident memory that each process has had."""
    statuses = (pathlib.Path(f"/proc/{pid}/status").read_text() for pid in server.pids)
    return sum(int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) for status in statuses) * 1024 / 1e6


def request_ms(server: Server, path: str, request: dict[str, Any]) -> tuple[float, Any]:
    """The CPU time of a query, and its answer. Readings get the request as parameters, and other routes as JSON."""
    began = cpu_ms(server)
    if path == "/api/v1/readings":
        status, text = exercised.ask(f"{server.url}{path}?{urllib.parse.urlencode(request, doseq=True)}", headers=HEADERS, timeout_seconds=TIMEOUT_SECONDS)
    else:
        status, text = exercised.ask(server.url + path, "POST", json.dumps(request).encode(), {**HEADERS, "Content-Type": "application/json"}, TIMEOUT_SECONDS)
    assert status == 200, text[:500]
    return cpu_ms(server) - began, json.loads(text)


def metric(server: Server, series: str) -> float:
    """The sum of all series whose name and labels begin with a match of this regular expression."""
    return sum(map(float, re.findall(rf"^{series}\S* (\S+)$", exercised.scrape(server.url), re.M)))


def wait_until_merged(server: Server, quiet_seconds: float = 4) -> None:
    """Until the server has been nearly idle and without a new commit for longer than its compaction interval."""
    def state() -> tuple[float, set[pathlib.Path]]:
        times = pathlib.Path(f"/proc/{server.pids[0]}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
        return sum(map(int, times)) / os.sysconf("SC_CLK_TCK"), set(server.state.glob("tenants/*/catalog/*") if server.state else [])

    while True:
        cpu_before, commits_before = state()
        time.sleep(quiet_seconds)
        cpu, commits = state()
        if commits == commits_before and cpu - cpu_before < 0.02 * quiet_seconds:
            return


def number(value: float) -> str:
    """With about three significant digits."""
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def print_table(head: Sequence[str], rows: Iterable[Sequence[str | float]]) -> None:
    print(f"| {' | '.join(head)} |\n|{'---|' * len(head)}", flush=True)
    for row in rows:
        print(f"| {' | '.join(cell if isinstance(cell, str) else number(cell) for cell in row)} |", flush=True)
    print()
