#!/usr/bin/env python3
"""Measures a fleet as it runs, in real time, for docs/design/sizing.md: one process that checks for findings, beside one that does not.
Both first get a day of history with a deploy. Then each pod pushes every 15 seconds, in a request of its own, and all services are deployed again.
Nobody sends a query. The figures cover only the part in real time."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import gzip
import pathlib
import re
import time
from collections.abc import Callable, Sequence

import generated_program
import measuring
from measuring import encode

DAY, HOUR, PUSH_SECONDS = 86_400, 3600, 15
# To keep the run short, a profile of the history stands for this many seconds.
HISTORY_SECONDS = 600
PROFILES, SAMPLES = 211, 370
PUSH = "/push.v1.PusherService/Push"
# Returns a profile without its time and duration, from a running number, the service, its version and a factor for the values.
Profiler = Callable[[int, str, int, int], bytes]


@dataclasses.dataclass
class Fleet:
    services: int
    pods: int
    profiler: Profiler
    last_deploy: int = 0

    def encode_push(self, pod: int, at: int, seconds: int) -> bytes:
        service, version = f"{pod // self.pods:04}", 2 + (at - self.last_deploy) // DAY
        labels = {"__name__": "process_cpu", "pod": f"pod-{version}-{pod}", "service_name": f"s{service}", "version": f"v{version}"}
        content = self.profiler(pod * 7 + at // seconds, service, version, seconds // PUSH_SECONDS)
        profile = gzip.compress(content + encode((9, at * 10**9), (10, seconds * 10**9)), 1)
        pairs = [(1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()]
        return encode((1, encode(*pairs, (2, encode((1, profile))))))

    def send_history(self, servers: Sequence[measuring.Server], start: int, end: int) -> None:
        for at in range(start, end, HISTORY_SECONDS):
            body = b"".join(self.encode_push(pod, at, HISTORY_SECONDS) for pod in range(self.services * self.pods))
            for server in servers:
                measuring.post(server, PUSH, body, "proto")
                if (end - at - HISTORY_SECONDS) % (2 * HOUR) == 0:
                    measuring.post(server, "/ingester/flush", b"", "json")

    def run(self, servers: Sequence[measuring.Server], start: int, end: int) -> None:
        with concurrent.futures.ThreadPoolExecutor(64) as agents:
            pushes = []
            for second in range(start, end):
                time.sleep(max(0, second - time.time()))
                for pod in range(second % PUSH_SECONDS, self.services * self.pods, PUSH_SECONDS):
                    body = self.encode_push(pod, second - PUSH_SECONDS, PUSH_SECONDS)
                    pushes += [agents.submit(measuring.post, server, PUSH, body, "proto") for server in servers]
            for push in pushes:
                push.result()


def generate_profiler(stacks: int) -> Profiler:
    samples = generated_program.draw_samples(stacks, SAMPLES, PROFILES)
    encoded: dict[tuple[int, int, int], bytes] = {}

    def profile(number: int, service: str, version: int, scale: int) -> bytes:
        key = number % PROFILES, version, scale
        if key not in encoded:
            encoded[key] = generated_program.encode_profile(samples[number % PROFILES], version, scale)
        return encoded[key].replace(b"/shop", f"/{service}".encode())

    return profile


def read_peak_mb(server: measuring.Server) -> float:
    return int(re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{server.pids[0]}/status").read_text())[0]) * 1024 / 1e6


def measure(program: pathlib.Path, fleet: Fleet, minutes: int, memory: str) -> None:
    flags = {"with findings": "--findings.enabled=true", "without": "--findings.enabled=false"}
    with measuring.folder() as data, contextlib.ExitStack() as running:
        servers = [running.enter_context(measuring.started(data / str(number), flag, f"--memory.limit={memory}", program=program))
                   for number, flag in enumerate(flags.values())]
        now = int(time.time())
        fleet.last_deploy = now + 10 * 60
        fleet.send_history(servers, now - DAY - 2 * HOUR, now)
        # Merges and the background check catch up with the history in this time, which a running system does not have to do.
        start = int(time.time())
        fleet.run(servers, start, start + 7 * 60)
        for server in servers:
            # This resets the peak of the resident memory.
            pathlib.Path(f"/proc/{server.pids[0]}/clear_refs").write_text("5")
        start, before = int(time.time()), [measuring.cpu_ms(server) for server in servers]
        fleet.run(servers, start, start + minutes * 60)
        rows: list[list[str | float]] = []
        for name, server, cpu_ms in zip(flags, servers, before):
            millicores = (measuring.cpu_ms(server) - cpu_ms) / (minutes * 60)
            head_mb = measuring.metric(server, r"flamelake_ingester_head_bytes\b") / 1e6
            rows.append([name, millicores, read_peak_mb(server), head_mb])
        measuring.print_table(["process", "millicores", "peak memory, MB", "head, MB"], rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=pathlib.Path, default=measuring.SERVER)
    parser.add_argument("--services", type=int, default=20)
    parser.add_argument("--pods", type=int, default=5, help="pods of each service")
    parser.add_argument("--stacks", type=int, default=20_000, help="different stacks of each service")
    parser.add_argument("--minutes", type=int, default=30, help="how long to measure")
    parser.add_argument("--memory", default="4GiB", help="memory.limit of each process")
    options = parser.parse_args()
    measure(options.program, Fleet(options.services, options.pods, generate_profiler(options.stacks)), options.minutes, options.memory)


if __name__ == "__main__":
    main()
