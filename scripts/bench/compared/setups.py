"""What the scenarios share: a build as one process or as a cluster of seven, the names of figures, and the check that answers are equal."""
import argparse
import contextlib
import pathlib
import statistics
import sys
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import measuring
from measuring import Server

import exercised
from cluster import TOOLS, Cluster

# The costs of one server, by names that include their units.
Figures = dict[str, float]
# The path and the fields of a query.
Request = tuple[str, dict[str, Any]]

SETUPS = ["one-process", "cluster"]
INGESTERS = [f"ingester-{number}" for number in range(3)]
ROLES = {"distributor": "distributor", "querier": "querier", "gateway-0": "store-gateway", "gateway-1": "store-gateway"} | dict.fromkeys(INGESTERS, "ingester")
CLUSTER_TOOLS = "a cluster requires etcd and an S3 server from `scripts/lib/install-tools.sh test`"
S3_SERVER = "versitygw" if (TOOLS / "versitygw").exists() else "minio"


class Installation(NamedTuple):
    """Where pushes, queries and flushes go. Each of these servers has the process ids of the whole installation."""
    distributor: Server
    querier: Server
    ingesters: Sequence[Server]

    def flush(self) -> None:
        for ingester in self.ingesters:
            measuring.post(ingester, "/ingester/flush", b"", "json")


class Answers:
    """A faster server counts only if it returns the same."""

    def __init__(self) -> None:
        self.first: dict[Hashable, Any] = {}

    def require_same(self, request: Hashable, answer: Any, server: object) -> None:
        if self.first.setdefault(request, answer) != answer:
            sys.exit(f"{server}: the answer differs from that of an earlier server: {request}")


@contextlib.contextmanager
def installed(program: pathlib.Path, setup: str, flags: Sequence[str], memory_by_role: Mapping[str, str] | None = None) -> Iterator[Installation]:
    def limit_memory(role: str) -> list[str]:
        return [f"--memory.limit={memory_by_role[role]}"] if memory_by_role else []

    with measuring.folder() as data:
        if setup == "cluster":
            with Cluster(data, ROLES, [*measuring.NO_LIMITS, *flags], binary=str(program.resolve()), s3_server=S3_SERVER,
                         flags_of=lambda _, name: limit_memory(ROLES[name])) as cluster:
                pids = [cluster.processes[name].pid for name in ROLES]
                distributor, querier, *ingesters = (Server(cluster.port(name), pids) for name in ("distributor", "querier", *INGESTERS))
                yield Installation(distributor, querier, ingesters)
        else:
            with measuring.started(data, *flags, *limit_memory("all"), program=program) as server:
                yield Installation(server, server, [server])


def add_setup_flag(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", choices=SETUPS, help=f"the default is both; {CLUSTER_TOOLS}")


def measure_setups(arguments: argparse.Namespace, measure: Callable[[pathlib.Path, str], Figures]) -> list[Figures]:
    """Measures each build in each selected setup, one after the other."""
    columns: list[Figures] = [{} for _ in arguments.programs]
    for setup in [arguments.only] if arguments.only else SETUPS:
        for program, column in zip(arguments.programs, columns):
            column |= {f"{setup}: {name}": value for name, value in measure(program, setup).items()}
            print(f"measured {program} as {setup}", file=sys.stderr)
    return columns


def require_two_at_most(programs: Sequence[pathlib.Path]) -> None:
    if len(programs) > 2:
        sys.exit("this scenario loads its builds at the same time, and takes at most two")


def request_flame_graph(selector: str, start: int, end: int) -> Request:
    """As Grafana sends it. Times are Unix seconds."""
    request = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": start * 1000, "end": end * 1000}
    return "/querier.v1.QuerierService/SelectMergeStacktraces", request


def first_and_repeated(name: str, cpu_ms: Sequence[float]) -> Figures:
    return {f"{name}: first, CPU ms": cpu_ms[0], f"{name}: repeated, CPU ms": statistics.median(cpu_ms[1:])}
