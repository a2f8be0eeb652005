#!/usr/bin/env python3
"""Measures the CPU time of flame graphs with filters of stacks, under the load of docs/benchmarks.md."""
import json
import pathlib
import urllib.parse

import measuring

import exercised

FILTERS = ["", "own", "focus=malloc", "hide=runtime", "granularity=package", "granularity=line"]
REPEAT = 30


def cpu_ms(server: measuring.Server) -> int:
    return 10 * sum(map(int, pathlib.Path(f"/proc/{server.pids[0]}/stat").read_text().rsplit(")", 1)[1].split()[11:13]))


def measure(server: measuring.Server, selector: str, filters: list[str]) -> float:
    began = cpu_ms(server)
    for stacks in filters:
        query = {"query": f"cpu{selector}", "from": "now-1d", "include": "tree", "maxNodes": 8192, "stacks": stacks}
        status, text = exercised.ask(f"{server.url}/api/v1/readings?{urllib.parse.urlencode(query)}")
        assert status == 200 and json.loads(text)["total"]["profiles"] > 0, text[:500]
    return (cpu_ms(server) - began) / len(filters)


def row(server: measuring.Server, selector: str, stacks: str) -> list[str | float]:
    """A rule that matches nothing makes a filter new to the server's cache."""
    new = measure(server, selector, [stacks and f"{stacks} ignore=name:none{number}" for number in range(REPEAT)])
    return [selector, stacks or "none", new, measure(server, selector, [stacks] * REPEAT)]


def main() -> None:
    with measuring.folder() as data, measuring.started(data) as server:
        measuring.loadgen([server], *measuring.FLUSH)
        service = json.loads(exercised.ask(f"{server.url}/pyroscope/label-values?label=service_name&from=now-1d")[1])[0]
        rows = (row(server, selector, stacks) for selector in [f'{{service_name="{service}"}}', "{}"] for stacks in FILTERS)
        measuring.print_table(["selector", "filter", "CPU ms, new filter", "CPU ms, repeated"], rows)


if __name__ == "__main__":
    main()
