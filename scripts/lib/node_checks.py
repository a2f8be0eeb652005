"""Holds what Flamelake shows of a recorded node (node_recording.py) against the counts of its kernel and the sources of its programs."""
import csv
import json
import math
import re
import subprocess
from collections.abc import Iterator

import exercised
import node_recording
from node_recording import NodeRecording, Period

SAMPLES_PER_SECOND = 20
# The profiler drops the samples of a process until it has read its executable, so it misses much of these services.
OF_SHORT_COMMANDS = {"report", "node/other"}
# For each service, a pattern for all of its own functions, and one of the two that cost most.
OWN_CODE = {
    "checkout": (r"<module>( \(checkout\.py\))?|Handler\.do_GET|rank_items|render_receipt", "rank_items"),
    "web": (r"handleRequest|hashSession|renderPage", "renderPage"),
    "orders": (r".*com.example.orders.Orders\.\w+.*", "computeTax"),
}
# The services that block a thread for each request, and the function in which they wait.
WAITING_FUNCTIONS = {"checkout": "reserve_stock", "orders": "reserveStock"}
# How long the requests of load.go wait there, in seconds per second. About 70 samples estimate that.
BLOCKED_SECONDS = 1.2
MINUTE_MS, HOUR_MS = 60_000, 3_600_000


def run_top(url: str, period: Period, *arguments: str) -> list[dict[str, str]]:
    command = [exercised.binary(), "top", *arguments, f"--from={period.from_ms // 1000}", f"--until={period.until_ms // 1000}", "--output=csv", f"--url={url}"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return list(csv.DictReader(done.stdout.splitlines()))


def list_values(url: str, period: Period, label: str, *arguments: str) -> set[str]:
    return {row["name"] for row in run_top(url, period, "--by", label, *arguments)}


def is_near_count(service: str, cores: float, period: Period) -> bool:
    counted, cores_per_sample = period.count_cores(service), 1 / (SAMPLES_PER_SECOND * period.seconds)
    # Samples are random, so their number varies by its square root.
    chance = 4 * math.sqrt(counted / cores_per_sample + 1) * cores_per_sample
    # The profiler sees too little of a program that mostly wakes up and sleeps again.
    share_min = 0 if service in OF_SHORT_COMMANDS else 0.8
    return share_min * counted - chance <= cores <= 1.05 * counted + chance


def check_cores(url: str, period: Period) -> Iterator[str]:
    rows = {row["name"]: row for row in run_top(url, period, "--by", "service_name")}
    if strangers := set(rows) - set(period.last.cpu_us):
        yield f"no program has the names {strangers}"
    for service in sorted(period.last.cpu_us):
        row = rows.get(service, {"reading": "0", "value": "0"})
        cores, sampled = float(row["reading"]), float(row["value"]) / 1e9 / period.seconds
        text = f"{cores:.4f} cores are shown, {sampled:.4f} were sampled, and the kernel has counted {period.count_cores(service):.4f}"
        print(f"  {service}: {text}")
        if not is_near_count(service, cores, period) or not math.isclose(cores, sampled, rel_tol=0.05):
            yield f"{service}: {text}"


def check_labels(url: str, period: Period) -> Iterator[str]:
    if (nodes := list_values(url, period, "k8s.node.name")) != {"node-1"}:
        yield f"some processes lack their node: {nodes}"
    if (versions := list_values(url, period, "service.version", "checkout")) != {"1.0", "1.1"}:
        yield f"checkout does not have the versions of its pods: {versions}"
    threads = list_values(url, period, "thread.name", "pricing")
    if not any(name.startswith("价格-计算") for name in threads):
        yield f"pricing lacks the thread whose name the kernel has cut: {threads}"


def check_own_code(url: str, period: Period) -> Iterator[str]:
    for service, (own, expected) in OWN_CODE.items():
        shown = [row["function"] for row in run_top(url, period, service, "--own")]
        if foreign := [function for function in shown if not re.fullmatch(own, function)]:
            yield f"{len(foreign)} functions are not the own code of {service}, such as {foreign[:5]}"
        if not any(expected in function for function in shown[:2]):
            yield f"the own code of {service} does not begin with {expected}: {shown[:5]}"


def check_start_page(url: str, recording: NodeRecording) -> Iterator[str]:
    """Reads the start page once per minute. Only a slower release may be red."""
    period, release_ms = recording.find_period("healthy", "released"), recording.find_period("released").from_ms
    for until_ms in range(period.until_ms, period.from_ms, -MINUTE_MS):
        status, text = exercised.ask(f"{url}/api/v1/overview/marks?from={until_ms - HOUR_MS}&until={until_ms}", timeout_seconds=exercised.PATIENCE_SECONDS)
        assert status == 200, text
        for mark in json.loads(text)["marks"]:
            if mark["is_fault"] and not (mark["service"] in recording.faults and until_ms > release_ms):
                yield f"{mark['service']} is red without a fault, after {(until_ms - period.from_ms) // MINUTE_MS} minutes: {mark['text']}"


def check_waits(url: str, period: Period) -> Iterator[str]:
    def read_waits(service: str, function: str) -> float:
        return sum(float(row["self_reading"]) for row in run_top(url, period, service, "--type=off_cpu", "--own") if function in row["function"])
    for service, function in WAITING_FUNCTIONS.items():
        seconds = read_waits(service, function)
        print(f"  {service} waits for {seconds:.2f} s per second in {function}, and its requests wait for {BLOCKED_SECONDS}")
        if not 0.5 < seconds / BLOCKED_SECONDS < 1.5:
            yield f"{service} is shown to wait for {seconds:.3f} s per second in {function}, but its requests wait for {BLOCKED_SECONDS}"
    if read_waits("shop", "reserveStock") > 0.5 * BLOCKED_SECONDS:
        yield "the waits of goroutines now show: correct docs/collectors.md"


def replay_and_check_cpu(url: str, recording: NodeRecording) -> list[str]:
    """Replays the reports of the chart's default configuration, and returns what is wrong."""
    node_recording.replay(url, recording.list_reports("start", "healthy", "released"))
    healthy, steady = recording.find_period("healthy"), recording.find_period("healthy", "released")
    return [*check_cores(url, steady), *check_labels(url, steady), *check_own_code(url, healthy), *check_start_page(url, recording)]


def replay_and_check_waits(url: str, recording: NodeRecording) -> list[str]:
    """Replays the reports with `profiler.offCpu`, and returns what is wrong."""
    node_recording.replay(url, recording.list_reports("restart", "off-cpu"))
    return list(check_waits(url, recording.find_period("off-cpu")))
