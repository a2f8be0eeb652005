#!/usr/bin/env python3
"""How the cost of one service grows with ten times the profiles, with ten times the distinct stacks, and from an hour to a day.
With two builds, both are measured side by side. FLAMELAKE_BIN and FLAMELAKE_LOADGEN name the programs."""
import argparse
import json
import pathlib
import sys
import time
from collections.abc import Callable, Iterator

import measuring
from measuring import Figure

PROFILES, STACKS = 1000, 5000
DAY_SECONDS = 86_400
# One pod sends five profiles per minute. Rollups are sums of one series, so more pods would only multiply the result.
DAY_PROFILES = 7200
DAY = ["--services=1", "--pods=1", f"--profiles={DAY_PROFILES}"]
RUNS = 7
ONLY_HOURLY_SUMS = ["--retention-period=1d", "--hourly-retention-period=30d", "--compactor.retention-grace=0s", "--compactor.cleanup-interval=1s",
                    "--catalog.upgrade-delay=0s"]

# Reads a cost from the figures of a load, given its number of profiles.
Cost = Callable[[dict[str, Figure], int], float]
COSTS: dict[str, Cost] = {
    "distinct stacks in the export": lambda figures, _: int(figures[measuring.EXPORT]["answer"].split()[-2]),
    "pushes until stored, CPU s": lambda figures, profiles: profiles / figures[measuring.STORED]["value"],
    "bytes at rest, MB": lambda figures, _: figures["bytes at rest"]["value"],
    "peak memory with queries, MB": lambda figures, _: figures[measuring.PEAK_WITH_QUERIES]["value"],
    "flame graph, CPU ms": lambda figures, _: figures[measuring.SERVICE]["cpu_ms"],
    "pprof export, CPU ms": lambda figures, _: figures[measuring.EXPORT]["cpu_ms"],
}


def costs(programs: list[pathlib.Path], profiles: int, stacks: int) -> list[dict[str, float]]:
    load = ["--services=1", "--pods=5", f"--profiles={profiles}", f"--stacks={stacks}"]
    with measuring.folder() as data, measuring.side_by_side(programs, data, measuring.NO_MERGING) as servers:
        report = measuring.loadgen(servers, *load, *measuring.FLUSH, *measuring.only([measuring.SERVICE, measuring.EXPORT]))
    measuring.require_same_answers(report)
    return [{name: cost(figures, profiles) for name, cost in COSTS.items()} for figures in report.figures]


def print_growth(programs: list[pathlib.Path]) -> None:
    loads = [costs(programs, profiles, stacks) for profiles, stacks in [(PROFILES, STACKS), (10 * PROFILES, STACKS), (PROFILES, 10 * STACKS)]]
    for program, base, longer, wider in zip(programs, *loads, strict=True):
        head = [program.name, f"{PROFILES:,} profiles, {STACKS:,} stacks", "10 times the profiles", "factor", "10 times the stacks", "factor"]
        measuring.print_table(head, ([name, base[name], longer[name], longer[name] / base[name], wider[name], wider[name] / base[name]] for name in COSTS))


def block_sizes(server: measuring.Server) -> tuple[float, float]:
    """The bytes per profile of the day's block, and its rollups as a percentage of its samples."""
    assert server.state
    # Only merged blocks have this file, and the last one is that of the whole day. The others are kept for a while.
    rollups = max(server.state.rglob("rollup_samples.parquet"), key=lambda file: file.stat().st_mtime_ns, default=None)
    if rollups is None:
        sys.exit("the compactor has not merged the day")
    sizes = {file.name: file.stat().st_size for file in rollups.parent.iterdir()}
    return sum(sizes.values()) / DAY_PROFILES, 100 * sizes[rollups.name] / sizes["samples.parquet"]


def measure_hourly_sums(server: measuring.Server) -> float:
    """The bytes of the day's hourly sums for each profile that they replace."""
    assert server.state
    measuring.wait_until_merged(server)
    newest = max(server.state.rglob("block.json"), key=lambda file: file.stat().st_mtime_ns)
    if not json.loads(newest.read_text()).get("is_hourly"):
        sys.exit("the compactor has not replaced the day with hourly sums")
    return sum(file.stat().st_size for file in newest.parent.iterdir()) / DAY_PROFILES


def day_rows(programs: list[pathlib.Path], stacks: int) -> Iterator[list[str | float]]:
    # The day ends just before a midnight (UTC) and is old enough, so that the compactor merges it into one block.
    end = (time.time() // DAY_SECONDS - 1) * DAY_SECONDS - 1
    with measuring.folder() as data:
        # A real day has many blocks. A single one would not be merged, and only a merge writes rollups.
        with measuring.side_by_side(programs, data, measuring.NO_MERGING, "--ingester.flush-bytes=4MiB") as servers:
            now_ns = measuring.loadgen(servers, *DAY, f"--stacks={stacks}", measuring.age_flag(end), "--flush", "--push-only").now_ns
            stored_ms = [measuring.cpu_ms(server) for server in servers]
        with measuring.side_by_side(programs, data, "--compactor.compaction-interval=1s") as servers:
            for server in servers:
                measuring.wait_until_merged(server)
            # The whole life of a profile: its push and flush in the first process, and its merges in this one.
            cells = [[(before + measuring.cpu_ms(server)) / DAY_PROFILES] for server, before in zip(servers, stored_ms, strict=True)]
            for hours in (1, 24):
                counted = [measuring.metric(server, "flamelake_querier_samples_total") for server in servers]
                report = measuring.loadgen(servers, *DAY, f"--now={now_ns}", f"--last={hours}", f"--runs={RUNS}", *measuring.only([measuring.SERVICE]))
                measuring.require_same_answers(report)
                for row, server, before, figures in zip(cells, servers, counted, report.figures, strict=True):
                    row += [figures[measuring.SERVICE]["cpu_ms"], (measuring.metric(server, "flamelake_querier_samples_total") - before) / (RUNS + 1)]
            for row, server in zip(cells, servers, strict=True):
                row += block_sizes(server)
        with measuring.side_by_side(programs, data, "--compactor.compaction-interval=1s", *ONLY_HOURLY_SUMS) as servers:
            for program, server, (life_ms, hour_ms, hour_read, day_ms, day_read, *sizes) in zip(programs, servers, cells, strict=True):
                yield [program.name, stacks, hour_ms, day_ms, day_ms / hour_ms, hour_read, day_read, life_ms, *sizes, measure_hourly_sums(server)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=pathlib.Path, nargs="*", default=[measuring.SERVER], help="one or two builds of the server")
    parser.add_argument("--only", choices=["growth", "day"])
    parser.add_argument("--day-stacks", type=int, nargs="+", default=[STACKS, 10 * STACKS], help="one day is measured for each number of distinct stacks")
    arguments = parser.parse_args()
    if len(arguments.program) > 2:
        parser.error("at most two builds can be measured side by side")
    if arguments.only != "day":
        print_growth(arguments.program)
    if arguments.only != "growth":
        head = ["flame graph of one pod", "stacks", "CPU ms: hour", "day", "factor", "samples read: hour", "day"]
        head += ["CPU ms to store a profile", "bytes per profile", "rollups, % of samples", "bytes per profile as hourly sums"]
        measuring.print_table(head, (row for stacks in arguments.day_stacks for row in day_rows(arguments.program, stacks)))


if __name__ == "__main__":
    main()
