#!/usr/bin/env python3
"""Measures what a small tenant costs in a cluster of processes, and checks that this does not rise with the number of tenants.

Usage: scripts/bench/bench-tenants.py [TENANTS…] (default: 1000 10000). FLAMELAKE_BIN names the server.

Each tenant has three services. It pushes twice and is flushed, with a query before and after the flush. Then a compactor starts and visits it.
The bucket is a folder in which every request takes 30 ms longer. The run fails if a push is refused, an answer is wrong, or a cost per tenant rises.
"""
import base64
import http.client
import json
import os
import pathlib
import re
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Cluster

INGESTERS = ["ingester-0", "ingester-1", "ingester-2"]
ROLES = {**dict.fromkeys(INGESTERS, "ingester"), "front": "distributor,querier", "store-gateway": "store-gateway"}
# The machine is saturated, so leases get more time. Periodic work is left out, because it depends on how long the run takes.
FLAGS = ["--auth.multitenancy-enabled=true", "--log.url=bucket", "--memory.limit=2GiB", "--testing.storage-faults=any * delay:30ms",
         "--ring.lease-ttl=30s", "--compactor.compaction-interval=1000h", "--compactor.cleanup-interval=1000h", "--log.level=warn"]
SERVICES, ROUNDS, CLIENTS = 3, 2, 64
INGESTER_CALLS = r"request_duration_seconds_count{[^}]*IngesterService"
# The total of the test profile.
VALUE_NS = 420_000_000
# A process lists a catalog again after a minute. Only a long run would pay for that, so every run waits this long before its flush.
LISTING_DUE_SECONDS = 61
# By how much a cost per tenant may exceed that of the smallest run. CPU time and memory are noisy.
TOLERANCE = {"kB of memory": 1.25, "ms of CPU time": 1.25, "PUT": 1.05, "GET": 1.05, "LIST": 1.05, "calls of a query to ingesters": 1.05}


class FolderCluster(Cluster):
    """Uses a folder as the bucket, because an S3 server on the same cores would take most of the time."""

    def s3(self) -> None:
        pass

    def store(self) -> list[str]:
        return [f"--storage.filesystem.dir={self.folder / 'objects'}"]


class Load:
    """Sends the requests of all tenants, and counts those that fail."""

    def __init__(self, cluster: Cluster, tenants: int) -> None:
        self.port, self.tenants = cluster.port("front"), [f"tenant-{n:05}" for n in range(tenants)]
        self.profile, self.local = exercised.PROFILE.read_bytes(), threading.local()
        self.failures: list[str] = []

    def post(self, tenant: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        self.local.connection.request("POST", path, json.dumps(body).encode(), {"content-type": "application/json", "x-scope-orgid": tenant})
        response = self.local.connection.getresponse()
        answer: dict[str, Any] = json.loads(response.read())
        if response.status != 200:
            self.failures.append(f"{path} of {tenant}: {response.status} {answer}")
        return answer

    def push(self, tenant: str) -> None:
        # Field 9 of pprof is the time, and its last value counts.
        raw = base64.b64encode(self.profile + bytes([9 << 3]) + exercised.varint(time.time_ns())).decode()
        series = [{"labels": [{"name": "__name__", "value": "process_cpu"}, {"name": "service_name", "value": f"service-{n}"}], "samples": [{"rawProfile": raw}]}
                  for n in range(SERVICES)]
        self.post(tenant, "/push.v1.PusherService/Push", {"series": series})

    def query(self, tenant: str) -> None:
        now_ms = int(time.time() * 1000)
        body = {"profileTypeID": exercised.TYPE, "labelSelector": "{}", "start": now_ms - 7_200_000, "end": now_ms + 60_000}
        total = int(self.post(tenant, "/querier.v1.QuerierService/SelectMergeStacktraces", body).get("flamegraph", {}).get("total", 0))
        if total != ROUNDS * SERVICES * VALUE_NS:
            self.failures.append(f"{tenant} has the total {total}")

    def for_each(self, send: Callable[[str], None]) -> None:
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(send, self.tenants))


def metric(cluster: Cluster, names: list[str], pattern: str) -> float:
    """Sums the series that match the pattern over these processes."""
    return sum(float(value) for name in names for value in re.findall(rf"^flamelake_{pattern}\S* (\S+)$", exercised.scrape(cluster.url(name)), re.M))


def usage(cluster: Cluster) -> dict[str, float]:
    """Returns what all servers have used so far. The segments of logs are left out, because they are written by time and not by tenant."""
    names = [name for name in cluster.roles if name in cluster.processes]
    folders = [pathlib.Path(f"/proc/{cluster.processes[name].pid}") for name in names]
    ticks = sum(int(field) for folder in folders for field in (folder / "stat").read_text().rsplit(")", 1)[1].split()[11:13])
    memory = sum(int(line.split()[1]) for folder in folders for line in (folder / "status").read_text().splitlines() if line.startswith("RssAnon"))

    def requests(operations: str) -> float:
        return metric(cluster, names, rf'object_storage_request_seconds_count{{[^}}]*operation="(?:{operations})')
    return {"kB of memory": memory, "ms of CPU time": ticks * 1000 / os.sysconf("SC_CLK_TCK"),
            "PUT": requests("put") - metric(cluster, INGESTERS, "journal_segments_total"), "GET": requests("get|head"), "LIST": requests("list")}


def flush(cluster: Cluster, name: str) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", cluster.port(name), timeout=1800)
    connection.request("POST", "/ingester/flush")
    if (status := connection.getresponse().status) != 204:
        sys.exit(f"{name} answers a flush with {status}")


def compact(cluster: Cluster) -> None:
    """Starts a compactor, and waits for its first rounds."""
    cluster.roles["compactor"] = "compactor"
    cluster.role("compactor")
    cluster.ready("compactor")
    while not all(json.loads(exercised.ask(cluster.url("compactor") + "/compactor/status")[1])[key] for key in ("last_merge_round_ms", "last_cleanup_round_ms")):
        time.sleep(0.5)


def measure_list(cluster: Cluster, load: Load) -> None:
    """Prints what the first list of all tenants costs."""
    pattern = "object_storage_request_seconds_count"
    before, began = metric(cluster, ["front"], pattern), time.monotonic()
    status, text = exercised.ask(cluster.url("front") + "/api/v1/admin/tenants")
    seconds, requests = time.monotonic() - began, metric(cluster, ["front"], pattern) - before
    print(f"The list of {len(load.tenants):,} tenants takes {seconds:.2f} s and {requests:.0f} requests to the bucket.")
    if status != 200 or len(json.loads(text)["tenants"]) != len(load.tenants):
        load.failures.append(f"the list of tenants is not complete: {status} {text[:200]}")


def measure(tenants: int) -> tuple[dict[str, float], list[str]]:
    """Returns the costs per tenant, and the requests that failed."""
    with tempfile.TemporaryDirectory() as folder, FolderCluster(folder, ROLES, FLAGS) as cluster:
        load, before = Load(cluster, tenants), usage(cluster)
        for _ in range(ROUNDS):
            load.for_each(load.push)
        calls = -metric(cluster, INGESTERS, INGESTER_CALLS)
        load.for_each(load.query)
        calls += metric(cluster, INGESTERS, INGESTER_CALLS)
        if calls < tenants:
            load.failures.append(f"only {calls:.0f} calls to ingesters were counted")
        time.sleep(LISTING_DUE_SECONDS)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: flush(cluster, name), INGESTERS))
        load.for_each(load.query)
        compact(cluster)
        costs = {name: (used - before[name]) / tenants for name, used in usage(cluster).items()}
        measure_list(cluster, load)
        return {**costs, "calls of a query to ingesters": calls / tenants}, load.failures


def main() -> int:
    sizes = sorted(int(size) for size in sys.argv[1:]) or [1000, 10000]
    runs = [measure(size) for size in sizes]
    print("| per tenant | " + " | ".join(f"{size:,} tenants" for size in sizes) + " |\n|---|" + "---|" * len(sizes))
    for name in TOLERANCE:
        print(f"| {name} | " + " | ".join(f"{costs[name]:.1f}" for costs, _ in runs) + " |")
    print("| refused pushes and wrong answers, in all | " + " | ".join(str(len(failures)) for _, failures in runs) + " |")
    problems = [failure for _, failures in runs for failure in failures[:5]]
    problems += [f"{name} per tenant rises" for name, factor in TOLERANCE.items() if any(costs[name] > factor * runs[0][0][name] for costs, _ in runs)]
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
