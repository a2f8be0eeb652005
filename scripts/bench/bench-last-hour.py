#!/usr/bin/env python3
"""Measures the last hour of a running system, for one build or for several side by side: as one process, and as a cluster of seven.
Four services of the load of docs/benchmarks.md send for 70 minutes with a flush every 15, so the hour is in four blocks and the head.
The cluster requires etcd and versitygw from `scripts/lib/install-tools.sh test` and `s3`. The figures are CPU ms of all Flamelake processes."""
import argparse
import contextlib
import pathlib
import statistics
import sys
import time
from typing import Any

import measuring

import exercised
from cluster import Cluster

INGESTERS = [f"ingester-{number}" for number in range(3)]
ROLES = {"distributor": "distributor", "querier": "querier", "gateway-0": "store-gateway", "gateway-1": "store-gateway"} | dict.fromkeys(INGESTERS, "ingester")
FLAGS = ["--findings.enabled=false", measuring.NO_MERGING]
SERVICES, PODS, INTERVAL, RUNS = 4, 5, 15, 7
PART_MINUTES = [15, 15, 15, 15, 10]
SERVICE, POD = '{service_name="checkout"}', '{pod="checkout-pod-2"}'


def list_requests(start: int, end: int) -> dict[str, tuple[str, dict[str, Any]]]:
    def grafana(selector: str) -> tuple[str, dict[str, Any]]:
        request = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": start * 1000, "end": end * 1000}
        return "/querier.v1.QuerierService/SelectMergeStacktraces", request

    reading, middle = {"query": f"cpu{SERVICE}", "from": start, "until": end}, (start + end) // 2
    before, after = ({"query": SERVICE, "from": str(first), "until": str(last)} for first, last in [(start, middle), (middle, end)])
    return {"Grafana: flame graph of a service": grafana(SERVICE), "Grafana: of one pod": grafana(POD), "Grafana: of all services": grafana("{}"),
            "web UI: flame graph and table": ("/api/v1/readings", {**reading, "include": "tree,functions", "maxNodes": 8192}),
            "web UI: own code": ("/api/v1/readings", {**reading, "include": "functions", "stacks": "own"}),
            "web UI: comparison": ("/api/v1/compare", {"profile_type": "cpu", "baseline": before, "candidate": after})}


def fill(front: measuring.Server, ingesters: list[str], end: int, recordings: list[str]) -> float:
    """Returns the CPU time of pushes and flushes per profile."""
    began, pushed = measuring.cpu_ms(front), 0
    for part, minutes in enumerate(PART_MINUTES):
        # Each fifth profile is one of the heap.
        profiles, later = SERVICES * PODS * minutes * 60 // INTERVAL * 5 // 4, sum(PART_MINUTES[part + 1:])
        shape = [f"--services={SERVICES}", f"--pods={PODS}", f"--profiles={profiles}", f"--seed={part}", *recordings]
        measuring.loadgen([front], *shape, measuring.age_flag(end - later * 60), "--push-only")
        pushed += profiles
        for url in ingesters if later else []:
            status, text = exercised.ask(url + "/ingester/flush", "POST", timeout_seconds=measuring.TIMEOUT_SECONDS)
            assert status == 204, text
    return (measuring.cpu_ms(front) - began) / pushed


def measure(program: pathlib.Path, is_cluster: bool, end: int, recordings: list[str]) -> dict[str, str]:
    with measuring.folder() as data, contextlib.ExitStack() as running:
        if is_cluster:
            cluster = running.enter_context(Cluster(data, ROLES, [*measuring.NO_LIMITS, *FLAGS], binary=str(program.resolve())))
            pids, ingesters = [cluster.processes[name].pid for name in ROLES], [cluster.url(name) for name in INGESTERS]
            front, querier = (measuring.Server(cluster.port(name), pids) for name in ("distributor", "querier"))
        else:
            front = querier = running.enter_context(measuring.started(data, *FLAGS, program=program))
            ingesters = [front.url]
        figures = {"push and flush, per profile": measuring.number(fill(front, ingesters, end, recordings))}
        for name in list_requests(0, 1):
            # The range moves, as that of a page that refreshes.
            ends = range(end - RUNS * INTERVAL, end + 1, INTERVAL)
            first, *repeated = (measuring.request_ms(querier, *list_requests(at - 3600, at)[name])[0] for at in ends)
            figures[name] = f"{measuring.number(statistics.median(repeated))} ({measuring.number(first)})"
        print(f"measured {program}", file=sys.stderr)
        return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cpu-recording", help="a pprof file whose stacks all services have, in place of the Go compiler's")
    parser.add_argument("programs", nargs="*", type=pathlib.Path, default=[measuring.SERVER])
    arguments, end = parser.parse_args(), int(time.time()) // 60 * 60
    recordings = [f"--cpu-recording={arguments.cpu_recording}", "--stacks=0"] if arguments.cpu_recording else []
    columns = {f"{program.name}, {'cluster' if is_cluster else 'one process'}": measure(program, is_cluster, end, recordings)
               for is_cluster in (False, True) for program in arguments.programs}
    names = next(iter(columns.values()))
    measuring.print_table(["CPU ms: repeated (first)", *columns], ([name, *(column[name] for column in columns.values())] for name in names))


if __name__ == "__main__":
    main()
