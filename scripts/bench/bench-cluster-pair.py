#!/usr/bin/env python3
"""Compares two builds, each as a cluster with three ingesters and three store-gateways: the CPU time of all its Flamelake processes, and the bytes
between them for each query. The load of docs/benchmarks.md arrives in three parts with a flush after each, so every service has three sources.
Requires `ss` (iproute2), and etcd and versitygw from `scripts/lib/install-tools.sh test` and `s3`. FLAMELAKE_LOADGEN names the load generator."""
import argparse
import contextlib
import pathlib
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

import measuring

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Cluster

INGESTERS, GATEWAYS = ([f"{role}-{number}" for number in range(3)] for role in ("ingester", "store-gateway"))
ROLES = {"front": "distributor,querier"} | dict.fromkeys(INGESTERS, "ingester") | dict.fromkeys(GATEWAYS, "store-gateway")
QUERIES = [measuring.SERVICE, measuring.POD, measuring.EVERYTHING, measuring.DIFF, measuring.EXPORT]
PARTS, PART_PROFILES, PART_SECONDS = 3, 1500, 300
RUNS = 5
# With these keys at 0, each service stays on one ingester and the tenant uses all three, however fast the load arrives.
FIXED_PLACEMENT = ["--distributor.service-rate-per-shard=0", "--distributor.tenant-rate-per-shard=0"]


def start(program: pathlib.Path, data: pathlib.Path) -> Cluster:
    # An older build refuses keys that it does not know.
    placement = [flag for flag in FIXED_PLACEMENT if subprocess.run([program, flag, "--config.show"], capture_output=True).returncode == 0]
    return Cluster(data, ROLES, [*measuring.NO_LIMITS, *placement], binary=str(program))


def as_server(cluster: Cluster) -> measuring.Server:
    return measuring.Server(cluster.port("front"), [cluster.processes[name].pid for name in ROLES])


def flush(clusters: list[Cluster]) -> None:
    for cluster in clusters:
        for name in INGESTERS:
            status, text = exercised.ask(cluster.url(name) + "/ingester/flush", "POST")
            if status != 204:
                sys.exit(f"flush of {name}: {status} {text}")


def internal_bytes(cluster: Cluster) -> int:
    """What the kernel has counted, in both directions, on the open connections to the ingesters and store-gateways."""
    ports = " or ".join(f"sport = :{cluster.port(name + '/grpc')}" for name in INGESTERS + GATEWAYS)
    sockets = subprocess.run(["ss", "-tinH", "state", "established", f"( {ports} )"], capture_output=True, text=True, check=True).stdout
    return sum(map(int, re.findall(r"\bbytes_(?:acked|received):(\d+)", sockets)))


def push(clusters: list[Cluster], end: float) -> list[float]:
    """Leaves the last part in the ingesters, and returns the profiles per CPU second of each cluster."""
    reports = []
    for left in reversed(range(PARTS)):
        flags = [f"--profiles={PART_PROFILES}", f"--seed={left}", measuring.age_flag(end - left * PART_SECONDS), "--push-only"]
        reports.append(measuring.loadgen([as_server(cluster) for cluster in clusters], *flags))
        if left:
            flush(clusters)
    return [statistics.harmonic_mean([report.figures[build][measuring.PUSHES]["value"] for report in reports]) for build in (0, 1)]


def query(clusters: list[Cluster], end: float) -> Iterator[list[str | float]]:
    servers, now = [as_server(cluster) for cluster in clusters], f"--now={int(end * 1e9)}"
    # Opens the blocks and the connections.
    measuring.loadgen(servers, now, "--runs=1", *measuring.only([measuring.EVERYTHING]))
    for name in QUERIES:
        counted = [internal_bytes(cluster) for cluster in clusters]
        report = measuring.loadgen(servers, now, f"--runs={RUNS}", *measuring.only([name]))
        measuring.require_same_answers(report)
        kilobytes = [(internal_bytes(cluster) - before) / (RUNS + 1) / 1000 for cluster, before in zip(clusters, counted, strict=True)]
        cpu = [figures[name]["cpu_ms"] for figures in report.figures]
        yield [name, *kilobytes, kilobytes[0] / kilobytes[1], *cpu, cpu[0] / cpu[1]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("before", type=pathlib.Path)
    parser.add_argument("after", type=pathlib.Path)
    arguments = parser.parse_args()
    head = ["kB between processes: before", "after", "times better", "CPU ms: before", "after", "times better"]
    with measuring.folder() as data, contextlib.ExitStack() as running:
        clusters = [running.enter_context(start(getattr(arguments, build).resolve(), data / build)) for build in ("before", "after")]
        end = time.time()
        before, after = push(clusters, end)
        measuring.print_table(["pushes", "before", "after", "times better"], [[measuring.PUSHES, before, after, after / before]])
        measuring.print_table(["a third of the load in ingesters", *head], query(clusters, end))
        flush(clusters)
        measuring.print_table(["all of the load in blocks", *head], query(clusters, end))


if __name__ == "__main__":
    main()
