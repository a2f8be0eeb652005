"""One or two builds at the same time, each as a cluster with three ingesters and three store-gateways: the CPU time of all its Flamelake processes, and
the bytes between them for each query. The load of docs/benchmarks.md arrives in three parts with a flush after each, so every service has three sources.
Requires `ss` (iproute2), and etcd and versitygw from `scripts/lib/install-tools.sh test` and `s3`."""
import argparse
import contextlib
import pathlib
import re
import statistics
import subprocess
import time

import measuring

from cluster import Cluster

from .setups import Figures, require_two_at_most

INGESTERS, GATEWAYS = ([f"{role}-{number}" for number in range(3)] for role in ("ingester", "store-gateway"))
ROLES = {"front": "distributor,querier"} | dict.fromkeys(INGESTERS, "ingester") | dict.fromkeys(GATEWAYS, "store-gateway")
QUERIES = [measuring.SERVICE, measuring.POD, measuring.EVERYTHING, measuring.DIFF, measuring.EXPORT]
PARTS, PART_SECONDS = 3, 300
RUNS = 5
# With these keys at 0, each service stays on one ingester and the tenant uses all three, however fast the load arrives.
FIXED_PLACEMENT = ["--distributor.service-rate-per-shard=0", "--distributor.tenant-rate-per-shard=0"]


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--profiles", type=int, default=4500, help="of all three parts")


def start(program: pathlib.Path, data: pathlib.Path) -> Cluster:
    # An older build refuses keys that it does not know.
    placement = [flag for flag in FIXED_PLACEMENT if subprocess.run([program, flag, "--config.show"], capture_output=True).returncode == 0]
    return Cluster(data, ROLES, [*measuring.NO_LIMITS, *placement], binary=str(program))


def as_server(cluster: Cluster) -> measuring.Server:
    return measuring.Server(cluster.port("front"), [cluster.processes[name].pid for name in ROLES])


def flush(clusters: list[Cluster]) -> None:
    for cluster in clusters:
        for name in INGESTERS:
            measuring.post(measuring.Server(cluster.port(name), []), "/ingester/flush", b"", "json")


def internal_bytes(cluster: Cluster) -> int:
    """What the kernel has counted, in both directions, on the open connections to the ingesters and store-gateways."""
    ports = " or ".join(f"sport = :{cluster.port(name + '/grpc')}" for name in INGESTERS + GATEWAYS)
    sockets = subprocess.run(["ss", "-tinH", "state", "established", f"( {ports} )"], capture_output=True, text=True, check=True).stdout
    return sum(map(int, re.findall(r"\bbytes_(?:acked|received):(\d+)", sockets)))


def push(clusters: list[Cluster], end: float, profiles: int) -> list[Figures]:
    """Leaves the last part in the ingesters."""
    reports = []
    for left in reversed(range(PARTS)):
        flags = [f"--profiles={profiles // PARTS}", f"--seed={left}", measuring.age_flag(end - left * PART_SECONDS), "--push-only"]
        reports.append(measuring.loadgen([as_server(cluster) for cluster in clusters], *flags))
        if left:
            flush(clusters)
    builds = zip(*(report.figures for report in reports), strict=True)
    return [{"a push, CPU ms": statistics.fmean(1000 / part[measuring.PUSHES]["value"] for part in parts)} for parts in builds]


def query(clusters: list[Cluster], end: float, layout: str, columns: list[Figures]) -> None:
    """Adds the costs of each cluster to its column. `layout` says where the profiles are."""
    servers, now = [as_server(cluster) for cluster in clusters], f"--now={int(end * 1e9)}"
    # Opens the blocks and the connections.
    measuring.loadgen(servers, now, "--runs=1", *measuring.only([measuring.EVERYTHING]))
    for name in QUERIES:
        counted = [internal_bytes(cluster) for cluster in clusters]
        report = measuring.loadgen(servers, now, f"--runs={RUNS}", *measuring.only([name]))
        measuring.require_same_answers(report)
        for cluster, before, figures, column in zip(clusters, counted, report.figures, columns, strict=True):
            column[f"{layout}: {name}, kB between processes"] = (internal_bytes(cluster) - before) / (RUNS + 1) / 1000
            column[f"{layout}: {name}, CPU ms"] = figures[name]["cpu_ms"]


def measure(arguments: argparse.Namespace) -> list[Figures]:
    require_two_at_most(arguments.programs)
    with measuring.folder() as data, contextlib.ExitStack() as running:
        clusters = [running.enter_context(start(program.resolve(), data / str(number))) for number, program in enumerate(arguments.programs)]
        end = time.time()
        columns = push(clusters, end, arguments.profiles)
        query(clusters, end, "a third in ingesters", columns)
        flush(clusters)
        query(clusters, end, "all in blocks", columns)
    return columns
