#!/usr/bin/env python3
"""Measures the CPU time of the check for incidents, and of the requests with which the start page reads its results.

Ten services of a fleet are in trouble. The server's clock steps from minute to minute. FLAMELAKE_BIN names the server."""
import argparse
import functools
import json
import pathlib
import re
import sys
import tempfile
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from agent_recordings import SERVER_FLAGS
from fake_clock import FakeClock
from incidents import END
from incidents.made_up import SERVE, Activity, Moment, Story

IN_TROUBLE, ROUNDS, REQUESTS = 10, 4, 50


def loop(at: Moment) -> Activity:
    return Activity(0.3).add(SERVE + "main.checkout;main.retryLoop", float(at.is_in_last(ROUNDS + 4)))


def measure_cpu_ms(url: str, work: Callable[[], object]) -> float:
    def read() -> float:
        return 1000 * float(re.findall(r"^process_cpu_seconds_total (\S+)", exercised.ask(url + "/metrics")[1], re.MULTILINE)[0])
    before = read()
    work()
    return read() - before


def open_start_page(url: str) -> None:
    findings, marks = (json.loads(exercised.ask(f"{url}/api/v1/{route}")[1]) for route in ("findings", "overview/marks"))
    faults = [mark for mark in marks["marks"] if mark["is_fault"]]
    assert findings["total"] == len(faults) == IN_TROUBLE and "findings" not in marks, (findings["total"], marks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=1)
    parser.add_argument("--minutes", type=int, default=20, help="the length of the history")
    options = parser.parse_args()
    healthy, faulty = (Story("", act, pods=options.pods, minutes=options.minutes) for act in (lambda _: Activity(0.3), loop))
    with tempfile.TemporaryDirectory() as scratch:
        with exercised.server(*SERVER_FLAGS, data=scratch + "/data") as url:
            def push() -> None:
                for number in range(options.services):
                    (faulty if number < IN_TROUBLE else healthy).push(f"service-{number}", url)
            print(f"pushes, per minute of profiles: {measure_cpu_ms(url, push) / options.minutes:.0f} CPU ms")
        clock = FakeClock(scratch, END - 3600)
        flags = [flag for flag in SERVER_FLAGS if not flag.startswith("--findings.")] + ["--findings.interval=24h"]
        with exercised.server(*flags, data=scratch + "/data", before=clock.to_wrapper()) as url:
            for number, end in enumerate(range(END - 60 * (ROUNDS - 1), END + 1, 60), 1):
                print(f"check {number} of all services: {measure_cpu_ms(url, functools.partial(clock.judge_minute, end, [url])):.0f} CPU ms")

            def open_often() -> None:
                for _ in range(REQUESTS):
                    clock.set(END + 30)
                    open_start_page(url)
            print(f"findings and marks of the start page: {measure_cpu_ms(url, open_often) / REQUESTS:.1f} CPU ms")


if __name__ == "__main__":
    main()
