"""The cases that real agents have recorded (scripts/real/agents/README.md), and those of the folder of shared data."""
import csv
import functools
import gzip
import json
import os
import pathlib
import runpy
import statistics
from collections.abc import Iterator
from typing import Any

import agent_recordings
import node_recording
from agent_recordings import Run

from . import END, HEALTHY_MINUTES, Case, Look, Truth, look_every_minute
from .made_up import Activity, Moment, Story

MORE_WORK = Truth(kind="work")


def name_cause(pattern: str, function: str = "") -> Truth:
    return Truth(is_red=True, names=(pattern,), function=function)


# The truth at the end of each run, by its recording and the end of its service's name. sonic-boom is pino's writer.
# An export holds its connections outside the pool's code, so those rows are known to begin with the queue.
TRUTHS = {
    "orders-spring": {"-export": name_cause("com/zaxxer/hikari/", "exportOrders|getTransaction"),
                      "-debug": name_cause("ch/qos/logback/|org/jboss/logging/"), "-traffic": MORE_WORK},
    "orders-express": {"-export": name_cause("findOrders"), "-debug": Truth(True, names=("node_modules/(pino|sonic-boom)/", r"orders\.js")), "-traffic": MORE_WORK},
    "orders-go": {"-export": name_cause(r"database/sql\.\(\*DB\)", "findOrders"), "-debug": name_cause("log/slog"), "-traffic": MORE_WORK},
    "orders-django": {"-reload": name_cause("load_template"), "-invoices": Truth()},
    "orders-koa": {"-recompile": name_cause("checkRequest|ajv"), "-surge": Truth()},
    "orders-echo": {"-detach": name_cause("renewLease"), "-lull": Truth()},
    "orders-javalin": {"-expire": name_cause("findExchangeRate"), "-surge": Truth()},
    "restarts-go": {"-oom": Truth(True, "restarts", ("keepReceipt", "last heap")), "-crash": Truth(True, "restarts", ("restarted", "^(?!.*heap)")),
                    "-deploy": Truth(), "-job": Truth()},
    "restarts-datadog-node": {"-oom": Truth(True, "restarts", ("keepReceipt", "memory ran out"))},
    "restarts-python": {"-crash": Truth(True, names=("restart", "^(?!.*heap)"))},
}
for shop in ["pyroscope-go", "pyroscope-java", "pyroscope-node", "pyroscope-python", "datadog-go", "datadog-java", "datadog-node", "datadog-python"]:
    TRUTHS[shop] = {"": name_cause("(?i)rank_?items|reserve_?stock|remember_?order")}
# The start page is read once per minute, from this long before a run's change.
HEALTHY_SECONDS = 300


def list_looks(run: Run, truth: Truth) -> list[Look]:
    """A fault has until the end of its run to be named. A service without one must never be red."""
    last_healthy = (run.release_ms if truth.is_red else run.end_ms) // 1000
    healthy = look_every_minute(run.service, run.release_ms // 1000 - HEALTHY_SECONDS, last_healthy)
    return [*healthy, Look(run.service, run.end_ms // 1000, truth)]


@functools.cache
def push_recording(name: str, url: str) -> None:
    agent_recordings.replay(url, agent_recordings.read(name))


def list_own_cases() -> Iterator[Case]:
    for name, truths in TRUTHS.items():
        runs = {run.service: run for run in agent_recordings.read(name).runs}
        for ending, truth in truths.items():
            yield Case(name + ending, functools.partial(push_recording, name), list_looks(runs[name + ending], truth))
    node = node_recording.read()
    healthy = node.find_period("healthy")
    looks = [Look("", until, Truth()) for until in range(healthy.from_ms // 1000 + 60, healthy.until_ms // 1000, 60)]
    yield Case("ebpf-node", lambda url: node_recording.replay(url, node.list_reports("start", "healthy")), looks)


def push_on_call(folder: pathlib.Path, service: str, case: dict[str, Any], url: str) -> None:
    os.environ.update(END=str(END), BASE_PORT=url.rpartition(":")[2])
    runpy.run_path(str(folder / "replay.py"))["push_all"]({service: case})


def follow_curve(cores: list[float], at: Moment) -> Activity:
    return Activity(cores[int(2000 + at.chance * (len(cores) - 2001) + at.minute - 1440 * at.day)])


def list_shared_cases(fleet: pathlib.Path, draw: int) -> Iterator[Case]:
    """Lists the incidents of `oncall`, and a healthy service for each real curve of requests per minute."""
    folder = fleet / "oncall"
    for name, case in json.loads(pathlib.Path(os.environ.get("CASES", folder), "cases.json").read_text()).items():
        service = f"oncall-{name}-{draw}"
        looks = [Look(service, END + 60 * minute, Truth(case["red"], names=tuple(case.get("names", ())))) for minute in case["look"]]
        if not case["red"]:
            looks = look_every_minute(service, min(looks[0].until, END - 60 * HEALTHY_MINUTES), END)
        yield Case(f"oncall-{name}", functools.partial(push_on_call, folder, service, case), looks)
    for path in sorted(fleet.glob("traffic/*.csv.gz")):
        _, *rows = csv.reader(gzip.decompress(path.read_bytes()).decode().splitlines())
        rates = [float(row[1]) for row in rows]
        mean = statistics.fmean(rates)
        act = functools.partial(follow_curve, [0.5 * rate / mean for rate in rates])
        yield Story("traffic-" + path.name.removesuffix(".csv.gz"), act, pods=1, earlier_days=1).to_case(draw)
