#!/usr/bin/env python3
"""Runs `flamelake scrape` with its defaults on two real Go programs, through a crash of the programs and one of the server. Takes 90 seconds.

Cores and allocated bytes must be right within 5 %. The true CPU time is what the kernel accounts to the program, so a busy machine does not
matter. FLAMELAKE_BIN names the server."""
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Processes

MODES = ["busy", "steady"]
TOLERANCE = 0.05
TYPES = {
    "process_cpu:cpu:nanoseconds:cpu:nanoseconds", "memory:alloc_space:bytes:space:bytes", "memory:inuse_space:bytes:space:bytes",
    "goroutine:goroutine:count:goroutine:count",
}


def start_server(processes: Processes) -> None:
    processes.start("server", exercised.binary(), "--server.http-listen-address=127.0.0.1", f"--server.http-listen-port={processes.port('server')}",
                    "--server.grpc-listen-port=0", f"--storage.filesystem.dir={processes.folder / 'data'}")
    processes.ready("server")


def start_programs(processes: Processes) -> None:
    for mode in MODES:
        processes.start(mode, processes.folder / mode, mode, f"127.0.0.1:{processes.port(mode)}")


def kill_programs(processes: Processes) -> list[float]:
    """Kills the scraped programs, and returns the busy program's last reported age and CPU time in seconds."""
    processes.stop_together(MODES, signal.SIGKILL)
    return [float(number) for number in (processes.logs / "busy.log").read_text().splitlines()[-1].split()]


def query(processes: Processes, *words: str) -> Any:
    command = [exercised.binary(), *words, "--url", processes.url("server"), "--output", "json"]
    return json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def run(processes: Processes) -> bool:
    for mode in MODES:
        subprocess.run(["go", "build", "-o", processes.folder / mode, pathlib.Path(__file__).parent / "scrape/shop.go"], check=True)
    start_server(processes)
    processes.start("scrape", exercised.binary(), "scrape", *map(processes.url, MODES), "--url", processes.url("server"), "--duration", "85s")
    start_programs(processes)
    time.sleep(25)
    lives = [kill_programs(processes)]
    time.sleep(4)
    start_programs(processes)
    time.sleep(12)
    processes.stop("server", signal.SIGKILL)
    time.sleep(25)
    start_server(processes)
    code = processes.processes["scrape"].wait(60)
    lives.append(kill_programs(processes))
    print((processes.logs / "scrape.log").read_text())

    def total(service: str, kind: str) -> Any:
        return query(processes, "top", service, "-t", kind, "--by", "service_name")[0]

    figures = [
        ("cores", total("busy", "cpu")["reading"], sum(cpu for _, cpu in lives) / sum(age for age, _ in lives)),
        ("allocated bytes", total("busy", "alloc")["value"], 2 * (2 << 30)),
        ("allocated bytes per second", total("steady", "alloc")["reading"], 64 << 20),
    ]
    for name, seen, true in figures:
        print(f"{name}: {seen:,.3f}, true {true:,.3f} ({seen / true - 1:+.1%})")
    missing = TYPES - {value for row in query(processes, "query", "types", "busy") for value in row.values()}
    print(f"exit code {code}, missing types: {sorted(missing)}")
    return code == 0 and not missing and all(abs(seen / true - 1) <= TOLERANCE for _, seen, true in figures)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        processes = Processes(folder)
        try:
            sys.exit(not run(processes))
        finally:
            processes.end()


if __name__ == "__main__":
    main()
