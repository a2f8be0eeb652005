#!/usr/bin/env python3
"""What a request with 100 profiles costs if a label splits it among 100 tenants, and if all its profiles are for one tenant.
Target: at most twice the CPU time. Usage: scripts/bench/bench-split.py [REQUESTS of each kind, default 40]"""
import gzip
import statistics
import sys
import time
import uuid

import generated_program
import measuring
from measuring import encode

PROFILES = 100
REQUESTS = int(sys.argv[1]) if len(sys.argv) > 1 else 40
# The first requests create the tenants and their symbols.
WARM_UP = 5
# An agent's requests find the log idle.
PAUSE_SECONDS = 0.3


def build_request(profile: bytes, tenants: int) -> bytes:
    """Each profile has its own service in both cases, so that only the number of tenants differs."""
    def series(number: int) -> bytes:
        labels = {"__name__": "process_cpu", "service_name": f"service-{number}", "namespace": f"team-{number % tenants}"}
        pairs = [(1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()]
        return encode(*pairs, (2, encode((1, profile), (2, str(uuid.uuid4()).encode()))))
    return encode(*((1, series(number)) for number in range(PROFILES)))


def measure(profile: bytes, tenants: int, log_flags: list[str]) -> tuple[float, float]:
    """Returns the median CPU time and response time of a request, in milliseconds."""
    flags = ["--distributor.tenant-from-label=namespace", "--findings.enabled=false", measuring.NO_MERGING, *log_flags]
    cpu_times, response_times = [], []
    with measuring.folder() as data, measuring.started(data, *flags) as server:
        for _ in range(WARM_UP + REQUESTS):
            request = build_request(profile, tenants)
            time.sleep(PAUSE_SECONDS)
            cpu_before, began = measuring.cpu_ms(server), time.monotonic()
            measuring.post(server, "/push.v1.PusherService/Push", request, "proto")
            response_times.append((time.monotonic() - began) * 1000)
            cpu_times.append(measuring.cpu_ms(server) - cpu_before)
    return statistics.median(cpu_times[WARM_UP:]), statistics.median(response_times[WARM_UP:])


def main() -> None:
    rows: list[list[str | float]] = []
    for samples, log, log_flags in [(5, "disk", []), (300, "disk", []), (300, "bucket", ["--log.url=bucket"])]:
        [counts] = generated_program.draw_samples(1000, samples, 1)
        profile = gzip.compress(generated_program.encode_profile(counts, 0))
        (cpu_of_one, wait_of_one), (cpu_of_many, wait_of_many) = (measure(profile, tenants, log_flags) for tenants in (1, PROFILES))
        rows.append([str(samples), log, cpu_of_one, cpu_of_many, cpu_of_many / cpu_of_one, wait_of_one, wait_of_many])
    head = ["Samples per profile", "Log", "CPU ms, 1 tenant", "CPU ms, 100 tenants", "Ratio", "Response ms, 1 tenant", "Response ms, 100 tenants"]
    measuring.print_table(head, rows)


if __name__ == "__main__":
    main()
