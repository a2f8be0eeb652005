#!/usr/bin/env python3
"""Timed failure drills. Each drill runs a cluster of processes with production defaults, keeps pushing and querying, and injects one failure. It
reports which errors the clients saw, for how long, and how much data was lost (docs/component-benchmarks.md#drills).

Usage: scripts/drill/drills.py [DRILL…]
PUSHED_BEFORE: seconds of pushes before the failure (default: 60).
BUCKET_OUTAGE: seconds for which the bucket is unavailable in that drill (default: 600).
FLAMELAKE_BIN: the server binary.
FLAMELAKE_PREVIOUS: an older server binary, to upgrade from and to roll back to."""
import base64
import collections
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from typing import Any, Self

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Cluster

TYPE = "process_cpu:cpu:nanoseconds:cpu:nanoseconds"
# The total CPU time in the test profile that ships with the chart.
VALUE_NS = 420_000_000
PAUSE = 0.1


class Users:
    """Two simulated clients: one pushes and retries until each push is accepted, and one queries. Both record the times of their failures."""

    def __init__(self, cluster: Cluster) -> None:
        self.fronts = [cluster.url("front-0"), cluster.url("front-1")]
        self.run, self.acknowledged, self.since = f"drill-{uuid.uuid4().hex[:8]}", 0, int(time.time() * 1000)
        self.push_failures: list[float] = []
        self.query_failures: list[float] = []
        self.slowest_push = 0.0
        self.errors: set[str] = set()
        # The name of the ingester that receives the most pushes. Set only by the drills that need it.
        self.busiest = ""
        self.over, self.held = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=self.push), threading.Thread(target=self.ask)]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: str) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()

    def post(self, n: int, path: str, body: dict[str, Any], timeout: float = 10) -> dict[str, Any] | None:
        """Sends a request as a load balancer would: if a front-end process is unreachable, the next one is tried at once."""
        for front in (self.fronts * 2)[n % len(self.fronts):][:len(self.fronts)]:
            request = urllib.request.Request(front + path, data=json.dumps(body).encode(), headers={"content-type": "application/json"})
            try:
                with urllib.request.urlopen(request, timeout=timeout) as response:
                    return json.loads(response.read())
            except urllib.error.HTTPError as error:
                self.errors.add(f"{error.code} {json.loads(error.read()).get('code')}")
                return None
            except OSError as error:
                self.errors.add(type(getattr(error, "reason", error)).__name__)
        return None

    def push(self) -> None:
        raw = base64.b64encode(exercised.PROFILE.read_bytes()).decode()
        labels = [{"name": "__name__", "value": "process_cpu"}, {"name": "service_name", "value": self.run}]
        n = 0
        while not self.over.is_set():
            if self.held.is_set():
                time.sleep(PAUSE)
                continue
            body = {"series": [{"labels": labels, "samples": [{"rawProfile": stamped(raw), "ID": str(uuid.uuid4())}]}]}
            began = time.time()
            while self.post(n, "/push.v1.PusherService/Push", body) is None:
                self.push_failures.append(time.time())
                n += 1
                time.sleep(PAUSE)
            self.acknowledged += 1
            self.slowest_push = max(self.slowest_push, time.time() - began)
            n += 1
            time.sleep(PAUSE)

    def total(self, n: int = 0, timeout: float = 10) -> int | None:
        now = int(time.time() * 1000)
        body = {"profileTypeID": TYPE, "labelSelector": f'{{service_name="{self.run}"}}', "start": self.since - 60_000, "end": now + 60_000}
        answer = self.post(n, "/querier.v1.QuerierService/SelectMergeStacktraces", body, timeout)
        return None if answer is None else int(answer.get("flamegraph", {}).get("total", 0))

    def ask(self) -> None:
        n = 0
        while not self.over.is_set():
            if self.total(n) is None:
                self.query_failures.append(time.time())
            n += 1
            time.sleep(PAUSE)


def stamped(raw: str) -> str:
    """Returns the profile with its time set to now. It appends pprof field 9, because the last value of a protobuf field wins."""
    value, bytes_ = time.time_ns(), bytearray(base64.b64decode(raw) + bytes([9 << 3]))
    while value > 127:
        bytes_.append(value & 127 | 128)
        value >>= 7
    return base64.b64encode(bytes_ + bytes([value])).decode()


def span(times: list[float]) -> str:
    return f"{len(times)} in {times[-1] - times[0]:.1f} s" if times else "none"


def metric(cluster: Cluster, name: str, which: str) -> float:
    return sum(float(value) for value in re.findall(rf"^{which}(?:\{{.*\}})? (\S+)$", exercised.scrape(cluster.url(name)), re.M))


def busiest(cluster: Cluster) -> str:
    """Returns the ingester that now receives the most profiles, so that its failure puts data at risk. A total would mislead after a restart."""
    def count() -> collections.Counter[str]:
        ingesters = [name for name in cluster.roles if name.startswith("ingester")]
        return collections.Counter({name: int(metric(cluster, name, "flamelake_ingester_profiles_total")) for name in ingesters})
    before = count()
    for _ in exercised.attempts(pause_seconds=2):
        received = count() - before
        if received.total() >= 5:
            return received.most_common(1)[0][0]
    sys.exit("no ingester receives profiles")


def pause(cluster: Cluster, name: str, seconds: float) -> None:
    cluster.processes[name].send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    cluster.processes[name].send_signal(signal.SIGCONT)


def node_loss(cluster: Cluster) -> None:
    """An ingester is killed for good (SIGKILL)"""
    cluster.stop(busiest(cluster), signal.SIGKILL)
    time.sleep(40)


def node_pause(cluster: Cluster) -> None:
    """An ingester is paused for 20 s (SIGSTOP)"""
    pause(cluster, busiest(cluster), 20)
    time.sleep(40)


def zone_loss(cluster: Cluster) -> None:
    """A front, an ingester, a store-gateway and a compactor are killed for good"""
    for name in ("front-1", "ingester-2", "store-gateway-1", "compactor-1"):
        cluster.stop(name, signal.SIGKILL)
    time.sleep(40)


def etcd_restore(cluster: Cluster) -> None:
    """Etcd is killed, away for a minute, and comes back empty"""
    cluster.stop("etcd", signal.SIGKILL)
    time.sleep(60)
    shutil.rmtree(cluster.folder / "etcd")
    cluster.etcd()
    time.sleep(40)


def bucket_outage(cluster: Cluster) -> None:
    """The bucket is away for {outage} s"""
    cluster.stop("s3", signal.SIGKILL)
    time.sleep(int(os.environ.get("BUCKET_OUTAGE", "600")))
    cluster.s3()
    time.sleep(60)


def rolling_restart(cluster: Cluster) -> None:
    """Every process is stopped (SIGTERM) and started again, in the order of an upgrade, the binary being the same"""
    order = ["store-gateway-0", "store-gateway-1", "compactor-0", "compactor-1", "ingester-0", "ingester-1", "ingester-2", "front-0", "front-1"]
    for name in order:
        cluster.stop(name)
        cluster.role(name)
        cluster.ready(name)
        time.sleep(3)
    time.sleep(20)


ORDER_OF_AN_UPGRADE = ["store-gateway-0", "store-gateway-1", "front-0", "front-1", "compactor-0", "compactor-1", "ingester-0", "ingester-1", "ingester-2"]


def roll(cluster: Cluster, names: list[str], binary: str) -> None:
    for name in names:
        cluster.stop(name)
        cluster.role(name, binary=binary)
        cluster.ready(name)
        time.sleep(3)


def upgrade(cluster: Cluster) -> None:
    """Every process is upgraded from {previous} to {version}, in the order of an upgrade"""
    roll(cluster, ORDER_OF_AN_UPGRADE, exercised.binary())
    time.sleep(20)


def rollback(cluster: Cluster) -> None:
    """Every process is rolled back from {version} to {previous}, in the opposite order"""
    roll(cluster, ORDER_OF_AN_UPGRADE[::-1], os.environ["FLAMELAKE_PREVIOUS"])
    time.sleep(20)


def disk_loss(cluster: Cluster) -> None:
    """An ingester with its log on a disk is killed and the disk is lost (blocks every 30 s); after 20 s it begins anew with an empty one"""
    victim = busiest(cluster)
    cluster.stop(victim, signal.SIGKILL)
    shutil.rmtree(cluster.folder / f"disk-{victim}")
    time.sleep(20)
    cluster.role(victim, *log_on_disk(cluster, victim))
    cluster.ready(victim)
    time.sleep(40)


def log_on_disk(cluster: Cluster, name: str) -> list[str]:
    return [f"--log.url=file://{cluster.folder}/disk-{name}/log", "--ingester.flush-interval=30s"] if name.startswith("ingester") else []


# The tables below list the drills that differ from the defaults in their flags, expected data loss or starting binary.
Drill = Callable[[Cluster], None]
FLAGS_OF: dict[Drill, Callable[[Cluster, str], list[str]]] = {disk_loss: log_on_disk}
LOSES: set[Drill] = {disk_loss}
BINARIES: dict[Drill, Callable[[], str]] = {upgrade: lambda: os.environ["FLAMELAKE_PREVIOUS"], rollback: exercised.binary}


def version_of(binary: str) -> str:
    return subprocess.run([binary, "--version"], capture_output=True, text=True).stdout.strip().removeprefix("flamelake ")


def drill(disaster: Drill) -> bool:
    binary = BINARIES.get(disaster, exercised.binary)()
    with tempfile.TemporaryDirectory() as folder, Cluster(folder, binary=binary, flags_of=FLAGS_OF.get(disaster, lambda _, _name: [])) as cluster:
        with Users(cluster) as users:
            time.sleep(int(os.environ.get("PUSHED_BEFORE", "60")))
            before, began = len(users.push_failures) + len(users.query_failures), time.time()
            disaster(cluster)
        # Every acknowledged push must be stored. A retried push may be stored twice until the next merge.
        stored = users.total(timeout=60) or 0
    title = (disaster.__doc__ or "").format(outage=os.environ.get("BUCKET_OUTAGE", "600"), version=version_of(exercised.binary()),
                                    previous=version_of(os.environ.get("FLAMELAKE_PREVIOUS") or exercised.binary()))
    last = max([*users.push_failures, *users.query_failures, began]) - began
    print(f"| {title} | {users.acknowledged} | {span(users.push_failures)}; slowest {users.slowest_push:.1f} s | {span(users.query_failures)} | "
          f"{last:.1f} s | {users.acknowledged - stored // VALUE_NS} |", flush=True)
    print(f"  {disaster.__name__}: before it {before} failures; {', '.join(sorted(users.errors)) or 'no errors'}", file=sys.stderr, flush=True)
    return stored // VALUE_NS <= users.acknowledged + len(users.push_failures) and (
        users.acknowledged <= stored // VALUE_NS or disaster in LOSES)


def main() -> None:
    drills = {each.__name__: each for each in (node_loss, node_pause, zone_loss, disk_loss, etcd_restore, rolling_restart, upgrade, rollback, bucket_outage)}
    if not os.environ.get("FLAMELAKE_PREVIOUS"):
        print("drills: FLAMELAKE_PREVIOUS is not set to an older binary, so the upgrade drills are skipped", file=sys.stderr)
        del drills["upgrade"], drills["rollback"]
    good = [drill(drills[name]) for name in sys.argv[1:] or drills]
    sys.exit(not all(good))


if __name__ == "__main__":
    main()
