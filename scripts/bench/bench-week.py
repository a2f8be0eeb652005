#!/usr/bin/env python3
"""What the main kinds of request cost over an hour, a day and a week of 30 services, from the bucket. Each row has a new server, and sends its request three
times, each with a later range. With two builds, each writes its own store from the same pushes, and a last table compares their costs.
Fails if the last build refuses a request, or returns a total that differs from what was pushed."""
import argparse
import contextlib
import pathlib
import re
import statistics
import sys
import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import measuring
from week import company
from week.bucket import Bucket, can_run
from week.company import DAY, HOUR, Truth
from week.requests import REQUESTS, Client, Work, WrongAnswer

# The length of each range, and the step of its charts, in seconds.
RANGES = {"1h": (HOUR, 15), "24h": (DAY, 120), "7d": (7 * DAY, 900)}
COLUMNS = ["first, CPU ms", "repeated, CPU ms", "growth of peak memory, MB", "bucket requests", "MB read", "round trips"]
# For a ratio, smaller costs count as these, because they are noise.
FLOORS = [1, 1, 1, 1, 0.01, 1]
# A range that is less than a minute later might select the same profiles.
REFRESH_SECONDS_MIN = 60

# The figures of COLUMNS.
Costs = list[float]


class Build(NamedTuple):
    program: pathlib.Path
    bucket: Bucket


def wait_until_idle(server: measuring.Server) -> None:
    """A new server opens catalogs and warms up in the background."""
    while True:
        before = measuring.cpu_ms(server)
        time.sleep(0.1)
        if measuring.cpu_ms(server) - before < 2 and not can_run(server.pids[0]):
            return


def measure(build: Build, truth: Truth, work: Work, length: int, step: int, memory: str) -> Costs:
    """The bucket's figures are those of the first request, and the memory is that of all three."""
    build.bucket.forget_writes()
    flags = [*build.bucket.flags(), "--findings.enabled=false", f"--memory.limit={memory}", "--compactor.compaction-interval=24h",
             "--compactor.cleanup-interval=24h", company.merge_as_at(truth.end)]
    with measuring.folder() as data, measuring.started(data, *flags, program=build.program) as server:
        wait_until_idle(server)
        peak_before, runs = measuring.peak_megabytes(server), []
        for refresh in range(3):
            end = truth.end - 2 * REFRESH_SECONDS_MIN + refresh * max(REFRESH_SECONDS_MIN, step)
            with build.bucket.counting(server.pids[0]) as traffic:
                before = measuring.cpu_ms(server)
                work(Client(server, truth, end - length, end, step))
                runs.append((measuring.cpu_ms(server) - before, traffic))
        (first_ms, traffic), _, (repeated_ms, _) = runs
        return [first_ms, repeated_ms, measuring.peak_megabytes(server) - peak_before, traffic.requests, traffic.read_bytes / 1e6, traffic.round_trips]


def print_ratios(builds: Sequence[Build], pairs: Sequence[Sequence[Costs]], least_ms: float) -> None:
    def row(title: str, selected: Sequence[Sequence[Costs]]) -> list[str | float]:
        ratios = [[max(before, floor) / max(after, floor) for before, after, floor in zip(*pair, FLOORS, strict=True)] for pair in selected]
        return [f"{title} ({len(selected)})", *(statistics.geometric_mean(column) for column in zip(*ratios))]

    groups = {"all rows": pairs, f"rows that first took {least_ms:g} ms or more": [pair for pair in pairs if pair[0][0] >= least_ms]}
    head = [f"geometric mean of {builds[0].program.name} divided by {builds[1].program.name}", *COLUMNS]
    measuring.print_table(head, (row(title, selected) for title, selected in groups.items() if selected))


def measure_all(builds: Sequence[Build], truth: Truth, options: argparse.Namespace) -> bool:
    """Prints the tables, and returns whether the last build has answered all requests correctly."""
    pairs: list[list[Costs]] = []
    failed: list[Build] = []

    def list_rows() -> Iterator[list[str | float]]:
        for name in filter(re.compile(options.requests).search, REQUESTS):
            for title in options.ranges:
                costs = []
                for build in builds:
                    try:
                        costs.append(measure(build, truth, REQUESTS[name], *RANGES[title], options.memory))
                        yield [name, title, build.program.name, *costs[-1][:3], f"{costs[-1][3]:.0f}", costs[-1][4], f"{costs[-1][5]:.0f}"]
                    except WrongAnswer as error:
                        failed.append(build)
                        yield [name, title, build.program.name, str(error)]
                if len(costs) == 2:
                    pairs.append(costs)

    measuring.print_table(["request", "range", "build", *COLUMNS], list_rows())
    if pairs:
        print_ratios(builds, pairs, options.least_ms)
    return builds[-1] not in failed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", type=pathlib.Path, default=[measuring.SERVER], help="one build of the server, or two: BEFORE AFTER")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the services, pods, stacks and profiles; 0.02 is enough to try the script")
    parser.add_argument("--requests", default="", help="a regular expression that selects requests by their names")
    parser.add_argument("--ranges", nargs="+", choices=RANGES, default=list(RANGES))
    parser.add_argument("--memory", default="4GiB", help="memory.limit of the server that answers")
    parser.add_argument("--least-ms", type=float, default=50, help="the second mean covers the rows whose first request took BEFORE at least this long")
    parser.add_argument("--keep", type=pathlib.Path, help="a folder in which the stores are kept, for further runs with the same builds and scale")
    options = parser.parse_args()
    if len(options.programs) > 2:
        parser.error("at most two builds can be measured side by side")
    with contextlib.nullcontext(options.keep.resolve()) if options.keep else measuring.folder() as data:
        data.mkdir(parents=True, exist_ok=True)
        truth = company.build_stores(options.programs, data, options.scale)
        states = [data / str(number) / "state" for number in range(len(options.programs))]
        if not states[-1].exists():
            parser.error(f"{data} has the store of only one build")
        sizes = [sum(file.stat().st_size for file in state.glob("tenants/*/blocks/*/*")) / 1e6 for state in states]
        blocks = [str(len(list(state.glob("tenants/*/blocks/*/block.json")))) for state in states]
        measuring.print_table(["build", "blocks", "MB at rest"], ([program.name, *figures] for program, *figures in zip(options.programs, blocks, sizes, strict=True)))
        if not measure_all([Build(program, Bucket(state)) for program, state in zip(options.programs, states, strict=True)], truth, options):
            sys.exit("a request was refused, or its total is wrong")


if __name__ == "__main__":
    main()
