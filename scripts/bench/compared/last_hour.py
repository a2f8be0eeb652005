"""The last hour of a running system, as one process and as a cluster of seven. Four services of the load of docs/benchmarks.md send for 70 minutes
with a flush every 15, so the hour is in four blocks and the head. The figures are the CPU time of all Flamelake processes."""
import argparse
import pathlib
import time

import measuring

from .setups import Answers, Figures, Installation, Request, add_setup_flag, first_and_repeated, installed, measure_setups, request_flame_graph

FLAGS = ["--findings.enabled=false", measuring.NO_MERGING]
INTERVAL, REFRESHES = 15, 7
PART_MINUTES = [15, 15, 15, 15, 10]
SERVICE, POD = '{service_name="checkout"}', '{pod="checkout-pod-2"}'
SERVICE_GRAPH = "Grafana: flame graph of a service"


def add_load_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--services", type=int, default=4)
    parser.add_argument("--pods", type=int, default=5, help="of each service")
    parser.add_argument("--cpu-recording", help="a pprof file whose stacks all services have, in place of the Go compiler's")


def add_flags(parser: argparse.ArgumentParser) -> None:
    add_load_flags(parser)
    add_setup_flag(parser)


def list_requests(start: int, end: int) -> dict[str, Request]:
    reading, middle = {"query": f"cpu{SERVICE}", "from": start, "until": end}, (start + end) // 2
    before, after = ({"query": SERVICE, "from": str(first), "until": str(last)} for first, last in [(start, middle), (middle, end)])
    return {SERVICE_GRAPH: request_flame_graph(SERVICE, start, end),
            "Grafana: of one pod": request_flame_graph(POD, start, end),
            "Grafana: of all services": request_flame_graph("{}", start, end),
            "web UI: flame graph and table": ("/api/v1/readings", {**reading, "include": "tree,functions", "maxNodes": 8192}),
            "web UI: own code": ("/api/v1/readings", {**reading, "include": "functions", "stacks": "own"}),
            "web UI: comparison": ("/api/v1/compare", {"profile_type": "cpu", "baseline": before, "candidate": after})}


def fill(installation: Installation, end: int, load: argparse.Namespace, settle_seconds: float = 0) -> Figures:
    """Returns the CPU time per profile, from the first push until `settle_seconds` after the last."""
    recordings = [f"--cpu-recording={load.cpu_recording}", "--stacks=0"] if load.cpu_recording else []
    began, pushed = measuring.cpu_ms(installation.distributor), 0
    for part, minutes in enumerate(PART_MINUTES):
        # Each fifth profile is one of the heap.
        profiles = load.services * load.pods * minutes * 60 // INTERVAL * 5 // 4
        later_minutes = sum(PART_MINUTES[part + 1:])
        shape = [f"--services={load.services}", f"--pods={load.pods}", f"--profiles={profiles}", f"--seed={part}", *recordings]
        measuring.loadgen([installation.distributor], *shape, measuring.age_flag(end - later_minutes * 60), "--push-only")
        pushed += profiles
        if later_minutes:
            installation.flush()
    time.sleep(settle_seconds)
    return {"a push, with flushes, CPU ms": (measuring.cpu_ms(installation.distributor) - began) / pushed}


def refresh(querier: measuring.Server, name: str, end: int) -> Figures:
    """Repeats a request with a range that moves, as a page that refreshes does."""
    ends = range(end - REFRESHES * INTERVAL, end + 1, INTERVAL)
    return first_and_repeated(name, [measuring.request_ms(querier, *list_requests(at - 3600, at)[name])[0] for at in ends])


def read_total(querier: measuring.Server, end: int) -> int:
    """The CPU time in all profiles of the load. The range has a margin, because each server's timestamps differ a little."""
    _, answer = measuring.request_ms(querier, *request_flame_graph("{}", end - (sum(PART_MINUTES) + 5) * 60, end + 5 * 60))
    return int(answer.get("flamegraph", {}).get("total", 0))


def measure(arguments: argparse.Namespace) -> list[Figures]:
    end, answers = int(time.time()) // 60 * 60, Answers()

    def measure_build(program: pathlib.Path, setup: str) -> Figures:
        with installed(program, setup, FLAGS) as installation:
            figures = fill(installation, end, arguments)
            for name in list_requests(0, 1):
                figures |= refresh(installation.querier, name, end)
            answers.require_same("the total of all profiles", read_total(installation.querier, end), program)
        return figures

    return measure_setups(arguments, measure_build)
