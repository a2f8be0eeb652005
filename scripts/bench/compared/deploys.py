"""The web UI's page of a service over weeks of daily deploys, with 512 MiB. All builds read the same blocks.
The first build writes and merges them. Each day, a rolling deploy replaces all pods, renames a few functions and moves lines. Each pod sends a profile
a minute. To keep the run short, these have one sample, except one a day with 8,000 of the program's 25,000 stacks. So a day has the stacks of a real day."""
import argparse
import functools
import itertools
import pathlib
import sys
import time
from typing import Any

import measuring
from generated_program import DRAW, FUNCTIONS, LINES, draw_stacks, encode_sample, encode_symbols
from measuring import encode

from .setups import Figures

DAY, STACKS = 86_400, 25_000
FLAGS = ["--memory.limit=512MiB", "--findings.enabled=false", "--log.flush-interval=1ms", "--catalog.upgrade-delay=0s"]
# The seconds by which the range of each page has moved, and its filter of stacks.
PAGES = {"first load": (0, ""), "first refresh": (15, ""), "second refresh": (30, ""), "new filter": (30, "hide=runtime")}


def find_version(pod: int, pods: int, at: int) -> int:
    """The deploy begins at 10:00, and takes ten minutes."""
    return (at - 10 * 3600 - pod * 600 // pods) // DAY % 1000


def fill(server: measuring.Server, start: int, end: int, pods: int) -> int:
    """Returns the number of profiles."""
    stacks, everything = draw_stacks(STACKS), tuple(range(FUNCTIONS * LINES))
    chosen = ([*range(3000), *DRAW.sample(range(3000, STACKS), 5000)] for _ in range(16))
    large = [b"".join(encode_sample(stacks[rank], 1 + int(DRAW.random() * 3e6 / (rank + 30))) for rank in ranks) for ranks in chosen]
    small, durations = [encode_sample(stack, 1) for stack in stacks[:12]], [encode((10, 60 * 10**9 - DRAW.randrange(2 * 10**8))) for _ in range(97)]
    for first, pod in itertools.product(range(start, end, DAY // 4), range(pods)):
        for version, times in itertools.groupby(range(first + pod % 60, first + DAY // 4, 60), functools.partial(find_version, pod, pods)):
            profiles = []
            for at in times:
                is_large, rank = at % DAY // 60 == pod * 1440 // pods + 7, 1 + at // 60 % 11
                content = encode_symbols(version, everything) + large[(pod + version) % 16] if is_large else encode_symbols(version, stacks[rank]) + small[rank]
                profiles.append((2, encode((1, content + encode((9, at * 10**9 + at * 7919 % 10**8)) + durations[(at + pod) % 97]))))
            labels = {"__name__": "process_cpu", "pod": f"shop-{version}-{pod}", "region": f"r{pod % 3}", "service_name": "shop", "version": f"v{version}"}
            series = encode(*((1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()), *profiles)
            measuring.post(server, "/push.v1.PusherService/Push", encode((1, series)), "proto")
        if pod == pods - 1 and (first + DAY // 4) % DAY == 0:
            measuring.post(server, "/ingester/flush", b"", "json")
    return (end - start) // 60 * pods


def list_readings(start: int, end: int, stacks: str) -> list[dict[str, Any]]:
    """What the web UI sends when it opens a service."""
    plain = {"query": 'cpu{service_name="shop"}', "from": start, "until": end}
    step = next(step for step in (60, 600, 1800, 3600, 7200, 21_600, 43_200, DAY, 2 * DAY) if step * 240 >= end - start)
    shown = [{"include": "series", "step": step, "limit": 20}, {"include": "tree,functions", "limit": 4000, "maxNodes": 16_384}, {"include": "places", "limit": 4000}]
    own = [] if stacks else [{**plain, "stacks": "own", "include": part, "limit": 4000} for part in ("functions", "places")]
    return [*({**plain, **part, "stacks": stacks} for part in shown), *own, {**plain, "groupBy": ["service_name", "version"], "limit": 2000}]


def open_pages(program: pathlib.Path, data: pathlib.Path, start: int, end: int) -> Figures:
    figures = {}
    with measuring.started(data, *FLAGS, measuring.NO_MERGING, program=program) as server:
        measuring.wait_until_merged(server)
        for name, (shift, stacks) in PAGES.items():
            readings = list_readings(start + 3600 + shift, end - 3600 + shift, stacks)
            figures[f"{name}, CPU ms"] = sum(measuring.request_ms(server, "/api/v1/readings", reading)[0] for reading in readings)
    return figures


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--days", type=int, default=28)
    parser.add_argument("--pods", type=int, default=100)


def measure(arguments: argparse.Namespace) -> list[Figures]:
    end = int(time.time()) // DAY * DAY - DAY
    start = end - arguments.days * DAY
    with measuring.folder() as data:
        with measuring.started(data, *FLAGS, "--compactor.compaction-interval=1s", program=arguments.programs[0]) as server:
            profiles = fill(server, start, end, arguments.pods)
            measuring.wait_until_merged(server, 20)
            print(f"CPU ms per profile, for its push, its flush and its merges: {measuring.cpu_ms(server) / profiles:.3f}", file=sys.stderr)
        return [open_pages(program, data, start, end) for program in arguments.programs]
