#!/usr/bin/env python3
"""Measures one scenario, for one build or for several, and prints one table. Each figure is a cost, so less is better.
`SCENARIO --help` describes a scenario and lists its flags. FLAMELAKE_BIN and FLAMELAKE_LOADGEN name the programs."""
import argparse
import pathlib
import statistics

import measuring
from compared import beside, cluster_pair, deploys, fleet, last_hour, pair, weeks
from compared.setups import Figures

# Each module has `add_flags(parser)`, and `measure(arguments)`, which returns the figures of each server.
SCENARIOS = {"pair": pair, "cluster-pair": cluster_pair, "last-hour": last_hour, "fleet": fleet, "deploys": deploys, "weeks": weeks, "beside": beside}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    scenarios = parser.add_subparsers(dest="scenario", required=True)
    for name, module in SCENARIOS.items():
        own = scenarios.add_parser(name, description=module.__doc__, allow_abbrev=False)
        own.add_argument("programs", nargs="*", type=pathlib.Path, default=[measuring.SERVER], help="the builds, such as BEFORE AFTER")
        own.add_argument("--runs", type=int, default=1, help="each run starts new servers; the table has the medians")
        module.add_flags(own)
    arguments, unknown = parser.parse_known_args()
    if unknown and "loadgen_flags" not in arguments:
        parser.error(f"unrecognised arguments: {' '.join(unknown)}")
    arguments.loadgen_flags = unknown
    if arguments.runs < 1:
        parser.error("--runs must be at least 1")
    for program in arguments.programs:
        if not program.is_file():
            parser.error(f"the program {program} does not exist")
    return arguments


def describe_ratio(runs: list[list[Figures]], name: str) -> str:
    """How many times less the last server costs than the first. Several runs also give the lowest and the highest ratio."""
    if any(servers[-1][name] == 0 for servers in runs):
        return "-"
    ratios = [servers[0][name] / servers[-1][name] for servers in runs]
    spread = f" ({measuring.number(min(ratios))} to {measuring.number(max(ratios))})" if len(runs) > 1 else ""
    return measuring.number(statistics.median(ratios)) + spread


def print_figures(titles: list[str], runs: list[list[Figures]]) -> None:
    is_comparison = len(titles) > 1
    rows: list[list[str | float]] = []
    for name in runs[0][0]:
        medians = [statistics.median(servers[column][name] for servers in runs) for column in range(len(titles))]
        rows.append([name, *medians, *([describe_ratio(runs, name)] if is_comparison else [])])
    measuring.print_table(["Figure", *titles, *(["Times better"] if is_comparison else [])], rows)


def main() -> None:
    arguments = parse_arguments()
    runs = [SCENARIOS[arguments.scenario].measure(arguments) for _ in range(arguments.runs)]
    other_server = [arguments.url] if "url" in arguments else []
    print_figures([*other_server, *map(str, arguments.programs)], runs)


if __name__ == "__main__":
    main()
