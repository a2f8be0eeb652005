#!/usr/bin/env python3
"""Compares two builds of the server. Both get the load of docs/benchmarks.md at the same time, so a machine whose speed changes affects both alike.
Only the ratios count: the servers share the cores. Queries are those of scripts/bench/bench-drilldown.py, sent to the servers in turn.
Usage: scripts/bench/bench-pair.py BEFORE AFTER [--runs 5] [--scale 2]. FLAMELAKE_LOADGEN names the load generator."""
import argparse
import collections
import concurrent.futures
import contextlib
import importlib
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

drilldown = importlib.import_module("bench-drilldown")
PUSH_FIGURES = ["profiles per CPU second", "acknowledgement p50", "acknowledgement p99", "resident memory: peak while pushing"]
QUERY_RUNS = 15


class Server(NamedTuple):
    port: int
    pid: int
    data: pathlib.Path


@contextlib.contextmanager
def started(program: pathlib.Path) -> Iterator[Server]:
    with tempfile.TemporaryDirectory() as folder:
        data, port = pathlib.Path(folder), exercised.free_port()
        process = drilldown.start_server(data, port, program=program)
        try:
            yield Server(port, process.pid, data)
        finally:
            process.terminate()
            process.wait()


def push(server: Server, scale: int) -> dict[str, float]:
    """The figures of the load generator, by name."""
    report = server.data / "report.json"
    flags = [f"--url=http://127.0.0.1:{server.port}", f"--tenant={drilldown.TENANT}", f"--pid={server.pid}", f"--scale={scale}", f"--json={report}"]
    subprocess.run([drilldown.LOADGEN, *flags, "--flush", "--runs=1"], check=True, capture_output=True)
    return {figure["name"]: figure["value"] for figure in json.loads(report.read_text())["figures"]}


def query(servers: list[Server], scale: int) -> Iterator[tuple[str, float]]:
    """For each request, its median time on the second server divided by that on the first."""
    end = int(time.time() * 1000)
    start = end - 2 * drilldown.ROUNDS * scale * drilldown.INTERVAL_MS
    clients = [drilldown.Grafana(server.port) for server in servers]
    requests = [drilldown.requests(start, end, drilldown.Adhoc(client, start, end)) for client in clients]
    for both in zip(*requests, strict=True):
        times = [[client.ask(path, body)[0] for client, (_, _, path, body, _) in zip(clients, both, strict=True)] for _ in range(QUERY_RUNS)]
        before, after = map(statistics.median, zip(*times, strict=True))
        yield both[0][1], after / before


def ratios(before: pathlib.Path, after: pathlib.Path, scale: int) -> dict[str, float]:
    with started(before) as first, started(after) as second, concurrent.futures.ThreadPoolExecutor(2) as threads:
        old, new = threads.map(lambda server: push(server, scale), [first, second])
        return {name: new[name] / old[name] for name in PUSH_FIGURES} | dict(query([first, second], scale))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("before", type=pathlib.Path)
    parser.add_argument("after", type=pathlib.Path)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--scale", type=int, default=2)
    arguments = parser.parse_args()
    found = collections.defaultdict[str, list[float]](list)
    for _ in range(arguments.runs):
        for name, ratio in ratios(arguments.before.resolve(), arguments.after.resolve(), arguments.scale).items():
            found[name].append(ratio)
    print("| figure, after / before | median | lowest | highest |\n|---|---|---|---|")
    for name, values in found.items():
        print(f"| {name} | {statistics.median(values):.2f} | {min(values):.2f} | {max(values):.2f} |")


if __name__ == "__main__":
    main()
