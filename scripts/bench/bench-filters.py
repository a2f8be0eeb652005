#!/usr/bin/env python3
"""Measures the CPU time of one service's flame graph with filters of stacks, under the load of docs/benchmarks.md."""
import json
import pathlib
import urllib.parse

import measuring

import exercised

FILTERS = ["", "own", "focus=malloc", "hide=runtime", "granularity=package", "granularity=line"]
# How often each route is requested.
REPEATS = {"/pyroscope/render": 30, "/api/v1/readings": 3}
HEADERS = {"X-Scope-OrgID": measuring.TENANT}


def cpu_ms(server: measuring.Server) -> int:
    return 10 * sum(map(int, pathlib.Path(f"/proc/{server.pids[0]}/stat").read_text().rsplit(")", 1)[1].split()[11:13]))


def measure(server: measuring.Server, route: str, selector: str, filters: list[str]) -> float:
    began = cpu_ms(server)
    for stacks in filters:
        query = {"query": exercised.TYPE + selector, "from": "now-1d", "include": "tree", "maxNodes": 8192, "stacks": stacks}
        status, text = exercised.ask(f"{server.url}{route}?{urllib.parse.urlencode(query)}", headers=HEADERS)
        assert status == 200 and '"levels"' in text, text[:500]
    return (cpu_ms(server) - began) / len(filters)


def row(server: measuring.Server, route: str, selector: str, stacks: str) -> list[str | float]:
    """A rule that matches nothing makes a filter new to the server's cache."""
    new = measure(server, route, selector, [stacks and f"{stacks} ignore=name:none{number}" for number in range(REPEATS[route])])
    return [route, stacks or "none", new, measure(server, route, selector, [stacks] * REPEATS[route])]


def main() -> None:
    with measuring.folder() as data, measuring.started(data) as server:
        measuring.loadgen([server], *measuring.FLUSH)
        service = json.loads(exercised.ask(f"{server.url}/api/v1/costs", headers=HEADERS)[1])["services"][0]["service_name"]
        rows = (row(server, route, f'{{service_name="{service}"}}', stacks) for route in REPEATS for stacks in FILTERS)
        measuring.print_table(["route", "filter", "CPU ms, new filter", "CPU ms, repeated"], rows)


if __name__ == "__main__":
    main()
