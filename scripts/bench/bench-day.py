#!/usr/bin/env python3
"""Counts the GETs of one day of one process on an S3 server, for docs/design/sizing.md#cost-of-the-object-store. The day is played quickly, one kind of work after the other.
It takes about an hour, which includes watching the idle server for one whole cleanup interval.
Usage: scripts/bench/bench-day.py. FLAMELAKE_BIN and FLAMELAKE_LOADGEN name the programs."""
import collections
import contextlib
import importlib
import pathlib
import tempfile
import time
from collections.abc import Iterator

import measuring

cold = importlib.import_module("bench-cold")
drilldown = importlib.import_module("bench-drilldown")
HOUR_MS = 3_600_000
QUARTERS = 96
QUARTER_SECONDS = 900
DAY_SECONDS = QUARTERS * QUARTER_SECONDS
QUARTER_LOAD = ["--services=100", "--profiles=2800", "--flush", "--push-only"]
NO_COMPACTOR = [measuring.NO_MERGING, "--compactor.cleanup-interval=1h"]


class Day:
    """GETs by their cause."""

    def __init__(self, data: pathlib.Path, store: list[str]) -> None:
        self.data, self.store = data, store
        self.running: measuring.Server
        self.counted = 0
        self.gets = collections.Counter[str]()

    @contextlib.contextmanager
    def server(self, *flags: str) -> Iterator[None]:
        with measuring.started(self.data, *self.store, *flags) as self.running:
            self.counted = 0
            yield

    def count(self, cause: str, times: int = 1) -> None:
        """Adds the GETs since the last call."""
        before, self.counted = self.counted, drilldown.gets(self.running)
        self.gets[cause] += times * (self.counted - before)

    def visit(self, end: int, hours: int) -> None:
        """Sends every request of Profiles Drilldown."""
        grafana, start = drilldown.Grafana(self.running.port), end - hours * HOUR_MS
        for _, _, path, body in drilldown.requests(start, end, drilldown.Adhoc(grafana, start, end, cold.SERVICE)):
            grafana.ask(path, body)

    def play(self) -> None:
        # The day ends just before a midnight (UTC), so it fills one window of the compactor.
        last = (time.time() // DAY_SECONDS - 1) * DAY_SECONDS - 360
        with self.server(*NO_COMPACTOR, "--log.flush-interval=10ms"):
            for left in reversed(range(QUARTERS)):
                age = measuring.age_flag(last - left * QUARTER_SECONDS)
                end = measuring.loadgen([self.running], *QUARTER_LOAD, age, f"--seed={left}").now_ns // 1_000_000
                self.count("pushes and flushes")
                self.visit(end, 1)
                self.count("a visit to the last hour after each flush")
        with self.server("--compactor.compaction-interval=10s"):
            measuring.wait_until_merged(self.running, quiet_seconds=25)
            self.count("merging")
        with self.server():
            self.visit(end, 24)
            self.count("a restart, and the first visit to the whole day")
            self.visit(end, 24)
            self.count("the same visit again")
            time.sleep(QUARTER_SECONDS)
            self.count("periodic checks", times=QUARTERS)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        data = pathlib.Path(folder)
        (data / "state").mkdir()
        with cold.s3(data) as store:
            day = Day(data, store)
            day.play()
    print("| cause | GETs |\n|---|---|")
    for cause, gets in [*day.gets.items(), ("total", day.gets.total())]:
        print(f"| {cause} | {gets:,} |")


if __name__ == "__main__":
    main()
