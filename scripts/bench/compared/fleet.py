"""The last hour of a fleet with the chart's memory, as one process and as a cluster of seven. All services run one generated program, each with code of
its own. They send for 70 minutes with a flush every 15, and go on between the requests. The figures are the CPU time of all Flamelake processes."""
import argparse
import collections
import dataclasses
import pathlib
import time
from collections.abc import Iterator

import generated_program
import measuring
from measuring import encode

from .setups import Answers, Figures, Installation, Request, add_setup_flag, first_and_repeated, installed, measure_setups, request_flame_graph

MEMORY = {"all": "4GiB", "distributor": "2GiB", "ingester": "4GiB", "store-gateway": "4GiB", "querier": "4GiB"}
# The hour is sent within seconds, which must not spread a service over more ingesters.
FLAGS = ["--findings.enabled=false", measuring.NO_MERGING, "--distributor.tenant-rate-per-shard=0", "--distributor.service-rate-per-shard=0"]
SENT_SECONDS, FLUSH_SECONDS, REFRESH_SECONDS, REFRESHES = 70 * 60, 15 * 60, 15, 4
# Different sets of samples, which the pods send in turn.
PROFILES = 31
REQUEST_BYTES = 4 << 20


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
        return request_flame_graph(selector, end - 3600, end)

    reading = {"query": "cpu{}", "from": end - 3600, "until": end}
    counts = sorted({1, *(max(1, services >> halvings) for halvings in range(4))})
    return {**{f"flame graph of {count}": flame_graph(count) for count in counts},
            f"table of functions of {services}": ("/api/v1/readings", {**reading, "include": "functions", "limit": 200}),
            "start page": ("/api/v1/readings", {**reading, "include": "series", "groupBy": "service_name"})}


def fill(installation: Installation, fleet: Fleet, start: int) -> Figures:
    now, head_bytes = start + SENT_SECONDS, 0.0
    for first in range(start, now, FLUSH_SECONDS):
        fleet.send(installation.distributor, first, min(now, first + FLUSH_SECONDS))
        if first == start:
            # The gauge is updated once a second.
            time.sleep(2)
            head_bytes = sum(measuring.metric(ingester, r"flamelake_ingester_head_bytes\b") for ingester in installation.ingesters)
        if first + FLUSH_SECONDS < now:
            installation.flush()
    return {"the heads after 15 minutes, MB": head_bytes / 1e6}


def refresh(installation: Installation, fleet: Fleet, now: int, answers: Answers, program: pathlib.Path) -> Figures:
    costs = collections.defaultdict(list)
    for end in range(now + REFRESH_SECONDS, now + REFRESHES * REFRESH_SECONDS + 1, REFRESH_SECONDS):
        fleet.send(installation.distributor, end - REFRESH_SECONDS, end)
        for name, request in list_requests(fleet.services, end).items():
            cpu_ms, answer = measuring.request_ms(installation.querier, *request)
            costs[name].append(cpu_ms)
            if "flamegraph" in answer:
                answers.require_same((name, end), answer, program)
    return {figure: value for name, cpu_ms in costs.items() for figure, value in first_and_repeated(name, cpu_ms).items()}


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--services", type=int, default=64, help="at most 10,000")
    parser.add_argument("--pods", type=int, default=1, help="of each service")
    parser.add_argument("--interval", type=int, default=60, help="seconds between two profiles of a pod")
    parser.add_argument("--stacks", type=int, default=20_000, help="of each service")
    parser.add_argument("--samples", type=int, default=2000, help="of each profile")
    parser.add_argument("--memory", default=MEMORY["all"], help="the memory limit of the single process")
    add_setup_flag(parser)


def measure(arguments: argparse.Namespace) -> list[Figures]:
    profiles = [generated_program.encode_profile(counts, 0) for counts in generated_program.draw_samples(arguments.stacks, arguments.samples, PROFILES)]
    fleet = Fleet(arguments.services, arguments.pods, arguments.interval, profiles)
    start = int(time.time()) // 60 * 60 - SENT_SECONDS - REFRESHES * REFRESH_SECONDS
    answers = Answers()

    def measure_build(program: pathlib.Path, setup: str) -> Figures:
        with installed(program, setup, FLAGS, MEMORY | {"all": arguments.memory}) as installation:
            return fill(installation, fleet, start) | refresh(installation, fleet, start + SENT_SECONDS, answers, program)

    return measure_setups(arguments, measure_build)
