"""One or two builds under the load of docs/benchmarks.md. Both get the same pushes at the same time and the same queries in turn, so a machine whose
speed changes affects both alike. Other flags go to the load generator, such as --scale, --stacks or --cpu-recording."""
import argparse

import measuring
from measuring import Figure

from .setups import Figures, require_two_at_most


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(runs=3, loadgen_flags=[])


def list_costs(report: dict[str, Figure]) -> Figures:
    pushes = {"a push, CPU ms": 1000 / report[measuring.PUSHES]["value"], "a push until it is stored, CPU ms": 1000 / report[measuring.STORED]["value"]}
    sizes = {f"{name}, {report[name]['unit']}": report[name]["value"] for name in (measuring.AT_REST, measuring.PEAK, measuring.PEAK_WITH_QUERIES)}
    queries = {f"{name}, CPU ms": figure["cpu_ms"] for name, figure in report.items() if figure["answer"]}
    return pushes | sizes | queries


def measure(arguments: argparse.Namespace) -> list[Figures]:
    require_two_at_most(arguments.programs)
    with measuring.folder() as data, measuring.side_by_side(arguments.programs, data) as servers:
        report = measuring.loadgen(servers, *measuring.FLUSH, *arguments.loadgen_flags)
    measuring.require_same_answers(report)
    return [list_costs(figures) for figures in report.figures]
