#!/usr/bin/env python3
"""Measures the last hour of a fleet with the chart's memory, for one build or for several: as one process, and as a cluster of seven.
All services run one generated program, each with own code of its own. They send for 70 minutes with a flush every 15, and go on between the requests.
The cluster requires etcd and versitygw from `scripts/lib/install-tools.sh test` and `s3`. The figures are CPU ms of all Flamelake processes.
The script fails if two flame graphs of the same profiles differ."""
import argparse
import collections
import contextlib
import dataclasses
import pathlib
import statistics
import sys
import time
from collections.abc import Iterator
from typing import Any

import generated_program
import measuring
from measuring import encode

import exercised
from cluster import Cluster

INGESTERS = [f"ingester-{number}" for number in range(3)]
ROLES = {"distributor": "distributor", "querier": "querier", "gateway-0": "store-gateway", "gateway-1": "store-gateway"} | dict.fromkeys(INGESTERS, "ingester")
MEMORY = {"all": "4GiB", "distributor": "2GiB", "ingester": "8GiB", "store-gateway": "4GiB", "querier": "4GiB"}
# The hour is sent within seconds, which must not spread a service over more ingesters.
FLAGS = ["--findings.enabled=false", measuring.NO_MERGING, "--distributor.tenant-rate-per-shard=0", "--distributor.service-rate-per-shard=0"]
SENT_SECONDS, FLUSH_SECONDS, REFRESH_SECONDS, REFRESHES = 70 * 60, 15 * 60, 15, 4
# Different sets of samples, which the pods send in turn.
PROFILES = 31
REQUEST_BYTES = 4 << 20
Request = tuple[str, dict[str, Any]]


@dataclasses.dataclass
class Fleet:
    services: int
    pods: int
    interval: int
    profiles: list[bytes]

    def list_series(self, start: int, end: int) -> Iterator[bytes]:
        """The pods take turns within an interval, so that some of them send between any two refreshes."""
        for number in range(self.services * self.pods):
            service = f"{number // self.pods:04}"
            labels = {"__name__": "process_cpu", "pod": f"pod-{number}", "service_name": f"s{service}"}
            encoded = encode(*((1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()))
            for at in range(start + (number * 7 - start) % self.interval, end, self.interval):
                content = self.profiles[(number + at // self.interval) % PROFILES].replace(b"/shop", f"/{service}".encode())
                yield encoded + encode((2, encode((1, content + encode((9, at * 10**9), (10, self.interval * 10**9))))))

    def send(self, front: measuring.Server, start: int, end: int) -> None:
        body = bytearray()
        for series in self.list_series(start, end):
            body += encode((1, series))
            if len(body) >= REQUEST_BYTES:
                measuring.post(front, "/push.v1.PusherService/Push", bytes(body), "proto")
                body.clear()
        if body:
            measuring.post(front, "/push.v1.PusherService/Push", bytes(body), "proto")


def list_requests(services: int, end: int) -> dict[str, Request]:
    def flame_graph(count: int) -> Request:
        names = "|".join(f"s{number:04}" for number in range(count))
        selector = "{}" if count == services else f'{{service_name=~"{names}"}}'
        request = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": (end - 3600) * 1000, "end": end * 1000}
        return "/querier.v1.QuerierService/SelectMergeStacktraces", request

    reading = {"query": "cpu{}", "from": end - 3600, "until": end}
    counts = sorted({1, *(max(1, services >> halvings) for halvings in range(4))})
    return {**{f"flame graph of {count}": flame_graph(count) for count in counts},
            f"table of functions of {services}": ("/api/v1/readings", {**reading, "include": "functions", "limit": 200}),
            "start page": ("/api/v1/readings", {**reading, "include": "series", "groupBy": "service_name"})}


def measure(program: pathlib.Path, is_cluster: bool, fleet: Fleet, start: int, graphs: dict[tuple[str, int], Any]) -> dict[str, str]:
    """`graphs` has the flame graphs of the earlier measurements, by request and time."""
    with measuring.folder() as data, contextlib.ExitStack() as running:
        if is_cluster:
            cluster = Cluster(data, ROLES, [*measuring.NO_LIMITS, *FLAGS], binary=str(program.resolve()), flags_of=lambda _, name: [f"--memory.limit={MEMORY[ROLES[name]]}"])
            running.enter_context(cluster)
            pids = [cluster.processes[name].pid for name in ROLES]
            front, querier, *ingesters = (measuring.Server(cluster.port(name), pids) for name in ("distributor", "querier", *INGESTERS))
        else:
            front = querier = running.enter_context(measuring.started(data, *FLAGS, f"--memory.limit={MEMORY['all']}", program=program))
            ingesters = [front]
        now, head_bytes = start + SENT_SECONDS, 0.0
        for first in range(start, now, FLUSH_SECONDS):
            fleet.send(front, first, min(now, first + FLUSH_SECONDS))
            if first == start:
                # The gauge is updated once a second.
                time.sleep(2)
                head_bytes = sum(measuring.metric(ingester, r"flamelake_ingester_head_bytes\b") for ingester in ingesters)
            for ingester in ingesters if first + FLUSH_SECONDS < now else []:
                measuring.post(ingester, "/ingester/flush", b"", "json")
        runs = collections.defaultdict(list)
        for end in range(now + REFRESH_SECONDS, now + REFRESHES * REFRESH_SECONDS + 1, REFRESH_SECONDS):
            fleet.send(front, end - REFRESH_SECONDS, end)
            for name, request in list_requests(fleet.services, end).items():
                cpu_ms, answer = measuring.request_ms(querier, *request)
                runs[name].append(cpu_ms)
                if "flamegraph" in answer and graphs.setdefault((name, end), answer) != answer:
                    sys.exit(f"{program}: the {name} differs from that of an earlier measurement")
        print(f"measured {program}", file=sys.stderr)
    figures = {name: f"{measuring.number(statistics.median(repeated))} ({measuring.number(first)})" for name, (first, *repeated) in runs.items()}
    return {**figures, "MB in the heads after 15 minutes": measuring.number(head_bytes / 1e6)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", type=int, default=64, help="at most 10,000")
    parser.add_argument("--pods", type=int, default=1, help="of each service")
    parser.add_argument("--interval", type=int, default=60, help="seconds between two profiles of a pod")
    parser.add_argument("--stacks", type=int, default=20_000, help="of each service")
    parser.add_argument("--samples", type=int, default=2000, help="of each profile")
    parser.add_argument("--memory", default=MEMORY["all"], help="the memory limit of the single process")
    parser.add_argument("--only", choices=["one-process", "cluster"])
    parser.add_argument("programs", nargs="*", type=pathlib.Path, default=[measuring.SERVER])
    arguments = parser.parse_args()
    MEMORY["all"] = arguments.memory
    profiles = [generated_program.encode_profile(counts, 0) for counts in generated_program.draw_samples(arguments.stacks, arguments.samples, PROFILES)]
    fleet = Fleet(arguments.services, arguments.pods, arguments.interval, profiles)
    start = int(time.time()) // 60 * 60 - SENT_SECONDS - REFRESHES * REFRESH_SECONDS
    graphs: dict[tuple[str, int], Any] = {}
    columns = {f"{program.name}, {setup}": measure(program, setup == "cluster", fleet, start, graphs)
               for setup in ("one-process", "cluster") if arguments.only in (None, setup) for program in arguments.programs}
    names = next(iter(columns.values()))
    measuring.print_table(["CPU ms: repeated (first)", *columns], ([name, *(column[name] for column in columns.values())] for name in names))


if __name__ == "__main__":
    main()
