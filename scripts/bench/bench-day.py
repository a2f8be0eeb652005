#!/usr/bin/env python3
"""Counts the GETs of one day of one process on an S3 server, for docs/operations/sizing.md#cost-of-the-object-store. The day is played quickly, one kind of work after the other.
It takes about 25 minutes, because the idle server is watched for one whole cleanup interval.
Usage: scripts/bench/bench-day.py. FLAMELAKE_BIN and FLAMELAKE_LOADGEN name the programs."""
import collections
import contextlib
import importlib
import pathlib
import re
import sys
import tempfile
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

cold = importlib.import_module("bench-cold")
drilldown = importlib.import_module("bench-drilldown")
HOUR_MS = 3_600_000
QUARTERS = 96
QUARTER_SECONDS = 900
NO_COMPACTOR = ["--compactor.compaction-interval=1h", "--compactor.cleanup-interval=1h"]


class Day:
    """GETs by their cause."""

    def __init__(self, data: pathlib.Path, store: list[str]) -> None:
        self.data, self.store = data, store
        self.port = self.counted = 0
        self.gets = collections.Counter[str]()

    @contextlib.contextmanager
    def server(self, *flags: str) -> Iterator[None]:
        self.port, self.counted = exercised.free_port(), 0
        process = drilldown.start_server(self.data, self.port, *self.store, *flags)
        try:
            yield
        finally:
            process.terminate()
            process.wait()

    def count(self, cause: str, times: int = 1) -> None:
        """Adds the GETs since the last call."""
        before, self.counted = self.counted, drilldown.gets(self.port)
        self.gets[cause] += times * (self.counted - before)

    def visit(self, end: int, hours: int) -> None:
        """Sends every request of Profiles Drilldown."""
        grafana, start = drilldown.Grafana(self.port), end - hours * HOUR_MS
        for _, _, path, body, _ in drilldown.requests(start, end, drilldown.Adhoc(grafana, start, end, cold.SERVICE)):
            grafana.ask(path, body)

    def wait_until_merged(self) -> None:
        """Until all blocks have level 2."""
        for _ in range(QUARTER_SECONDS):
            metrics = exercised.scrape(f"http://127.0.0.1:{self.port}")
            if re.findall(r'^flamelake_compactor_blocks\{level="(\d)"\} [1-9]', metrics, re.M) == ["2"]:
                return
            time.sleep(1)
        sys.exit("The compactor has not merged the day within 15 minutes.")

    def play(self) -> None:
        # The day ends just before a midnight (UTC), so it fills one window of the compactor.
        last_age = time.time() / 3600 % 24 + 24.1
        began = time.monotonic()
        with self.server(*NO_COMPACTOR, "--log.flush-interval=10ms"):
            for left in reversed(range(QUARTERS)):
                age = last_age + left / 4 + (time.monotonic() - began) / 3600
                end = drilldown.push(1, self.port, "--services=100", f"--age={age}")
                self.count("pushes and flushes")
                self.visit(end, 1)
                self.count("a visit to the last hour after each flush")
        with self.server("--compactor.compaction-interval=10s"):
            self.wait_until_merged()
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
