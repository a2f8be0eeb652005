"""The CPU time of the web UI's requests over an hour, a day and all days. All builds get the same pushes at the same time.
Each pod sends a small profile per interval, and is replaced once a day. Servers have 512 MiB. At the end, each request for all days is sent to
a server that has just started, with 30 ms per request to the bucket."""
import argparse
import itertools
import pathlib
import random
import statistics
import time

import measuring
from measuring import encode, post

import exercised

from .setups import Figures

DAY, INTERVAL, FUNCTIONS, STACKS = 86_400, 15, 600, 1000
FLAGS = ["--memory.limit=512MiB", "--findings.enabled=false"]
REQUESTS = "flamelake_object_storage_request_seconds_count"
ONE = '{service_name="service-1"}'
READINGS = {
    "start page": {"query": "cpu{}", "groupBy": "service_name", "include": "series"},
    "flame graph and table": {"query": f"cpu{ONE}", "include": "tree,functions", "maxNodes": "8192"},
    "functions of the fleet": {"query": "cpu{}", "include": "functions"},
    "functions over time": {"query": f"cpu{ONE}", "include": "series,functions,function_series", "limit": "8"},
}
NAMES = [*READINGS, "comparison"]


def draw_profile(draw: random.Random, stacks: list[list[int]]) -> bytes:
    own = draw.choices(stacks, [1 / (rank + 3) for rank in range(len(stacks))], k=8)
    functions, kind = sorted({function for stack in own for function in stack}), encode((1, 1), (2, 2))
    return encode((1, kind), (11, kind), (12, 10**7), (6, b""), (6, b"cpu"), (6, b"nanoseconds"), *((6, b"main.f%d" % it) for it in functions),
                  *((2, encode((1, b"".join(map(exercised.varint, stack))), (2, 10**7))) for stack in own),
                  *((4, encode((1, it), (4, encode((1, it))))) for it in functions), *((5, encode((1, it), (2, 3 + at))) for at, it in enumerate(functions)))


def fill(servers: list[measuring.Server], end: int, shape: argparse.Namespace) -> None:
    draw, stacks = random.Random(1), [[1]]
    while len(stacks) < STACKS:
        stacks.append([draw.randint(1, FUNCTIONS), *draw.choice(stacks)])
    pool = [draw_profile(draw, stacks) for _ in range(400)]
    for start in range(end - shape.days * DAY, end, DAY // 8):
        for service, pod in itertools.product(range(shape.services), range(shape.pods)):
            labels = {"__name__": "process_cpu", "pod": f"{start // DAY}-{pod}", "service_name": f"service-{service}", "version": str(start // DAY)}
            times = (at * 10**9 + draw.randrange(10**8) for at in range(start + pod % shape.interval, start + DAY // 8, shape.interval))
            series = encode(*((1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()),
                            *((2, encode((1, draw.choice(pool) + encode((9, at), (10, shape.interval * 10**9 - draw.randrange(10**8)))))) for at in times))
            for server in servers:
                post(server, "/push.v1.PusherService/Push", encode((1, series)), "proto")
        for server in servers if (start + DAY // 8) % (DAY // 2) == 0 else []:
            post(server, "/ingester/flush", b"", "json")


def request_ms(server: measuring.Server, name: str, start: int, end: int) -> float:
    if name in READINGS:
        cpu_ms, answer = measuring.request_ms(server, "/api/v1/readings", {**READINGS[name], "from": start, "until": end})
        assert answer["total"]["profiles"] > 0, answer
        return cpu_ms
    baseline, candidate = ({"query": ONE, "from": str(first), "until": str(last)} for first, last in itertools.pairwise([start, (start + end) // 2, end]))
    return measuring.request_ms(server, "/api/v1/compare", {"profile_type": "cpu", "baseline": baseline, "candidate": candidate})[0]


def measure_warm(server: measuring.Server, end: int, days: int) -> Figures:
    measuring.wait_until_merged(server, 20)
    # The range moves, as that of a page that refreshes.
    ends = range(end - 7 * INTERVAL, end, INTERVAL)
    lengths = {"an hour": 3600, "a day": DAY, "all days": days * DAY - 3600}
    figures = {f"{name}: {span}, CPU ms": statistics.median(request_ms(server, name, at - length, at) for at in ends)
               for name in NAMES for span, length in lengths.items()}
    return figures | {"peak memory, MB": measuring.peak_megabytes(server)}


def measure_cold(program: pathlib.Path, data: pathlib.Path, name: str, start: int, end: int) -> Figures:
    with measuring.started(data, *FLAGS, measuring.NO_MERGING, "--testing.storage-faults=any * delay:30ms", program=program) as server:
        began, before = time.monotonic(), measuring.metric(server, REQUESTS)
        request_ms(server, name, start, end)
        return {f"{name}: after a start, seconds": time.monotonic() - began,
                f"{name}: after a start, requests to the bucket": measuring.metric(server, REQUESTS) - before}


def add_flags(parser: argparse.ArgumentParser) -> None:
    for name, default in [("days", 14), ("services", 4), ("pods", 25), ("interval", INTERVAL)]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"default: {default}")


def measure(arguments: argparse.Namespace) -> list[Figures]:
    end = int(time.time() - 3600) // DAY * DAY
    with measuring.folder() as data:
        with measuring.side_by_side(arguments.programs, data, *FLAGS, "--compactor.compaction-interval=1s") as servers:
            fill(servers, end, arguments)
            columns = [measure_warm(server, end, arguments.days) for server in servers]
        for number, (program, column) in enumerate(zip(arguments.programs, columns)):
            for name in NAMES:
                column |= measure_cold(program, data / str(number), name, end - arguments.days * DAY + 3600, end)
    return columns
