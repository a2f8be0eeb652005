#!/usr/bin/env python3
"""Measures how queries are affected when one of two processes that share a bucket is lost: how many queries fail, how long the slowest takes, and
whether every result is complete.

Usage: scripts/drill/lost-ingester.py kill|pause|stop [SECONDS_OF_PUSHES] [SECONDS_WATCHED] [FLAG...]

It runs etcd, an S3 server and two `--target=all` processes on loopback, and adds 25 ms to each bucket request. Requires `scripts/lib/install-tools.sh
test` and a server binary (FLAMELAKE_BIN).
TENANTS: the number of tenants that push and query in turn (default: one)."""
import http.client
import json
import os
import pathlib
import signal
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster import Cluster

CPU = "process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds%7B%7D"
CLIENTS = 12
TENANTS = int(os.environ.get("TENANTS", "0"))


def request(at: int, method: str, path: str, tenant: str, body: bytes | None = None, timeout: float = 150) -> tuple[int, bytes]:
    connection = http.client.HTTPConnection("127.0.0.1", at, timeout=timeout)
    try:
        connection.request(method, path, body, {"X-Scope-OrgID": tenant})
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


class Pushes:
    """Clients that push profiles alternately to both processes, and count the acknowledged pushes per tenant."""

    def __init__(self, ports: dict[str, int]) -> None:
        self.ports, self.lock, self.stopped, self.begun = ports, threading.Lock(), threading.Event(), int(time.time())
        self.acknowledged: dict[str, set[str]] = {}
        for client in range(CLIENTS):
            threading.Thread(target=self.push, args=(client,), daemon=True).start()

    def push(self, client: int) -> None:
        number = 0
        while not self.stopped.is_set():
            number += 1
            tenant = f"tenant-{(number * CLIENTS + client) % max(TENANTS, 1)}"
            name, path = f"c{client}_{number}", f"/ingest?name=svc{client % 7}&format=folded&from={self.begun}&until={self.begun + 10}"
            try:
                status, _ = request(self.ports["ab"[(client + number) % 2]], "POST", path, tenant, f"main;{name} 1\n".encode(), 10)
            except OSError:
                status = 0
            if status == 200:
                with self.lock:
                    self.acknowledged.setdefault(tenant, set()).add(name)
            else:
                time.sleep(0.05)

    def so_far(self, tenant: str) -> set[str]:
        with self.lock:
            return set(self.acknowledged.get(tenant, ()))

    def count(self) -> int:
        with self.lock:
            return sum(len(names) for names in self.acknowledged.values())


def own_values(body: bytes) -> dict[str, int]:
    """Returns the self value of each function in a flame graph response."""
    bars = json.loads(body)["flamebearer"]
    values: dict[str, int] = {}
    for level in bars["levels"]:
        for at in range(0, len(level), 4):
            if level[at + 2]:
                name = bars["names"][level[at + 3]]
                values[name] = values.get(name, 0) + level[at + 2]
    return values


def watch(cluster: Cluster, pushes: Pushes, seconds: float) -> tuple[int, int, float, int, float]:
    """Queries process `b` repeatedly. Returns the number of queries, the number of failures, the time of the last failure, the number of incomplete
    results, and the longest duration."""
    asked, failed, last, wrong, slowest, begun = 0, 0, 0.0, 0, 0.0, time.time()
    path = f"/pyroscope/render?query={CPU}&from={(pushes.begun - 3600) * 1000}&until={(pushes.begun + 3600) * 1000}&max-nodes=1000000&format=json"
    while time.time() < begun + seconds:
        tenant = f"tenant-{asked % max(TENANTS, 1)}"
        must, one = pushes.so_far(tenant), time.time()
        status, body = request(cluster.ports["b"], "GET", path, tenant)
        asked, slowest = asked + 1, max(slowest, time.time() - one)
        if status == 200:
            values = own_values(body)
            wrong += bool(must - set(values)) or len(set(values.values())) > 1
        else:
            failed, last = failed + 1, time.time() - begun
        time.sleep(0.05)
    return asked, failed, last, wrong, slowest


def main() -> int:
    if len(sys.argv) < 2 or sys.argv[1] not in ("kill", "pause", "stop"):
        sys.exit(__doc__)
    how, seconds, watched = sys.argv[1], float((sys.argv[2:] or ["60"])[0]), float((sys.argv[3:] or ["40"])[0])
    # Both processes must hold rows, whichever one is lost.
    flags = ["--testing.storage-faults=any * delay:25ms", "--distributor.tenant-rate-per-shard=0", f"--auth.multitenancy-enabled={str(TENANTS > 0).lower()}",
             *sys.argv[4:]]
    with tempfile.TemporaryDirectory(prefix="flamelake-lost-") as folder, Cluster(folder, {"a": "all", "b": "all"}, flags) as cluster:
        pushes = Pushes(cluster.ports)
        time.sleep(seconds)
        before = pushes.count()
        cluster.processes["a"].send_signal({"kill": signal.SIGKILL, "pause": signal.SIGSTOP, "stop": signal.SIGTERM}[how])
        asked, failed, last, wrong, slowest = watch(cluster, pushes, watched)
        pushes.stopped.set()
        print(f"{how} after {seconds:.0f} s and {before} profiles of {max(TENANTS, 1)} tenants: {asked} queries, {failed} failed (the last after {last:.1f} s), {wrong} incomplete, the slowest took {slowest:.2f} s")
        return failed or wrong


if __name__ == "__main__":
    sys.exit(1 if main() else 0)
