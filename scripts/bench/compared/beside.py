"""Prints the table of the README: any running server of Pyroscope's API beside Flamelake, which the scenario starts as one process. One after the
other, they get the pushes of the scenario last-hour. The other server must run on this machine, and have no profiles of the last 75 minutes.
It must accept profiles of that age, without a rate limit. The pushed profiles stay in it, under the tenant `load`."""
import argparse
import pathlib
import sys
import time

import measuring

from . import last_hour
from .setups import Answers, Figures, Installation, installed


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--url", required=True, help="of the other server, such as http://127.0.0.1:4100")
    parser.add_argument("--pid", required=True, type=int, nargs="+", help="of each process of the other server")
    parser.add_argument("--settle", type=float, default=150, help="seconds in which each server may merge before the queries; their CPU time counts for the pushes")
    last_hour.add_load_flags(parser)


def check_other_server(other: measuring.Server, end: int) -> None:
    for pid in other.pids:
        if not pathlib.Path(f"/proc/{pid}").exists():
            sys.exit(f"there is no process {pid} on this machine")
    try:
        total = last_hour.read_total(other, end)
    except (OSError, ValueError) as error:
        sys.exit(f"cannot query {other.url}: {error}")
    if total:
        sys.exit(f"{other.url} already has profiles of the last 75 minutes: start it with an empty folder")


def measure(arguments: argparse.Namespace) -> list[Figures]:
    if arguments.runs > 1:
        sys.exit("this scenario runs only once, because the other server keeps the profiles")
    end, answers = int(time.time()) // 60 * 60, Answers()
    address = arguments.url.rstrip("/")
    other = measuring.Server(0, arguments.pid, address=address if "://" in address else f"http://{address}")
    check_other_server(other, end)

    def measure_server(installation: Installation) -> Figures:
        server = installation.querier
        figures = last_hour.fill(installation, end, arguments, arguments.settle)
        figures |= last_hour.refresh(server, last_hour.SERVICE_GRAPH, end)
        figures["peak memory, MB"] = measuring.peak_megabytes(server)
        answers.require_same("the total of all profiles", last_hour.read_total(server, end), f"{server.url} beside {other.url}")
        return figures

    # The other server decides itself when it flushes.
    columns = [measure_server(Installation(other, other, []))]
    for program in arguments.programs:
        with installed(program, "one-process", ["--findings.enabled=false"]) as installation:
            columns.append(measure_server(installation))
    return columns
