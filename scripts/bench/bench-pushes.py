#!/usr/bin/env python3
"""The CPU time of a push in a cluster of one distributor and three ingesters, at several rates. Each push has one CPU profile in a request of its own, and
the pushes arrive evenly, in real time. The ingesters already know the symbols, and write no blocks. With several builds, they are measured one after the other.
Requires etcd and an S3 server from `scripts/lib/install-tools.sh test`."""
import argparse
import concurrent.futures
import importlib
import pathlib
import statistics
import time
from collections.abc import Iterator, Sequence

import measuring
from compared.setups import INGESTERS, S3_SERVER

from cluster import Cluster

running = importlib.import_module("bench-running")
ROLES = {"distributor": "distributor"} | dict.fromkeys(INGESTERS, "ingester")
# The tenant uses all ingesters at each rate, and the burst before the measurement does not spread a service.
FLAGS = [*measuring.NO_LIMITS, "--distributor.tenant-rate-per-shard=0", "--distributor.service-rate-per-shard=0", "--distributor.push.timeout=1m"]
SERVICES, STACKS = 12, 20_000
# Each service repeats this many different profiles.
PROFILES = 31
PUSHES_PER_BURST = 50


def encode_pushes(counts: Sequence[int]) -> list[list[bytes]]:
    """Returns a list of pushes for each count. No two pushes have the same pod and time."""
    profiler = running.generate_profiler(STACKS)
    pods, now = 25, int(time.time())
    fleet = running.Fleet(SERVICES, pods, lambda number, *rest: profiler(number % PROFILES, *rest), last_deploy=now + 1)

    def encode(number: int) -> bytes:
        turn, service = divmod(number, SERVICES)
        return fleet.encode_push(service * pods + turn % pods, now - turn // pods * running.PUSH_SECONDS, running.PUSH_SECONDS)

    numbers = iter(range(sum(counts)))
    return [[encode(next(numbers)) for _ in range(count)] for count in counts]


def send_evenly(front: measuring.Server, bodies: Sequence[bytes], rate: int) -> list[float]:
    """Returns the milliseconds until each push was acknowledged."""
    def send(body: bytes) -> float:
        began = time.monotonic()
        measuring.post(front, running.PUSH, body, "proto")
        return 1000 * (time.monotonic() - began)

    with concurrent.futures.ThreadPoolExecutor(rate) as agents:
        start, pushes = time.monotonic(), []
        for number, body in enumerate(bodies):
            time.sleep(max(0, start + number / rate - time.monotonic()))
            pushes.append(agents.submit(send, body))
        return [push.result() for push in pushes]


def measure(program: pathlib.Path, first: Sequence[bytes], loads: dict[int, list[bytes]]) -> Iterator[list[str | float]]:
    with measuring.folder() as data, Cluster(data, ROLES, FLAGS, binary=str(program.resolve()), s3_server=S3_SERVER) as cluster:
        front, *ingesters = (measuring.Server(cluster.port(name), [cluster.processes[name].pid]) for name in ROLES)

        def read_counters() -> list[float]:
            calls = sum(measuring.metric(ingester, r"flamelake_request_duration_seconds_count\{[^}]*IngesterService") for ingester in ingesters)
            return [measuring.cpu_ms(front), sum(map(measuring.cpu_ms, ingesters)), calls]

        for at in range(0, len(first), PUSHES_PER_BURST):
            measuring.post(front, running.PUSH, b"".join(first[at:at + PUSHES_PER_BURST]), "proto")
        for rate, bodies in loads.items():
            before = read_counters()
            waits_ms = send_evenly(front, bodies, rate)
            distributor_ms, ingester_ms, calls = ((now - then) / len(bodies) for now, then in zip(read_counters(), before, strict=True))
            yield [program.name, str(rate), distributor_ms + ingester_ms, distributor_ms, ingester_ms, 1 / calls, statistics.median(waits_ms)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", type=pathlib.Path, default=[measuring.SERVER])
    parser.add_argument("--rates", type=int, nargs="+", default=[8, 70, 210], help="pushes per second")
    parser.add_argument("--seconds", type=int, default=30, help="how long each rate is measured")
    options = parser.parse_args()
    first, *bodies = encode_pushes([3 * SERVICES * PROFILES, *(rate * options.seconds for rate in options.rates)])
    print(f"A push has {statistics.fmean(map(len, first)) / 1000:.0f} kB.\n")
    loads = dict(zip(options.rates, bodies, strict=True))
    head = ["build", "pushes per second", "CPU ms per push", "in the distributor", "in the ingesters", "pushes per call", "ms until acknowledged, median"]
    measuring.print_table(head, (row for program in options.programs for row in measure(program, first, loads)))


if __name__ == "__main__":
    main()
