#!/usr/bin/env python3
"""Tests a rolling upgrade. It builds the previous release, upgrades a cluster one process at a time, rolls it back, and upgrades it
again. Meanwhile tenants push, and every query result is checked against the pushes. Finally the tenants move to the newest format, and processes of
the old release try to join.

FLAMELAKE_BIN: the server binary.
FLAMELAKE_PREVIOUS: an older binary to use instead of building the release, which requires the git history."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Callable, Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster.cluster import ROLES, Cluster
from releases import build_release

# The commit of 0.8.0.
PREVIOUS_RELEASE = "b702b021"
NEWEST_FORMAT = 4
ORDER = ["store-gateway-0", "store-gateway-1", "compactor-0", "compactor-1", "ingester-0", "ingester-1", "ingester-2", "front-0", "front-1"]
LATE = {"late-gateway": "store-gateway", "late-ingester": "ingester", "late-compactor": "compactor"}
FLAGS = ["--auth.multitenancy-enabled=true", "--validation.reject-older-than=0", "--querier.max-query-length=0", "--ring.lease-ttl=8s",
         "--ingester.flush-interval=6s", "--compactor.compaction-interval=1s", "--compactor.cleanup-interval=5s",
         "--compactor.blocks-per-merge-max=3", "--catalog.checkpoint-every=8", "--catalog.delete-delay=40s"]
TENANTS = ["t0", "t1", "t2", "t3"]
DAY = 86400
# The CPU time of one sample that is pushed to /ingest, in nanoseconds.
SAMPLE = 10_000_000


class Ledger(threading.Thread):
    """Keeps pushing profiles, each with a unique function name, and checks a query after each push. Every second profile has the time of an earlier
    day."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.cluster, self.fronts, self.in_use = cluster, ["front-0", "front-1"], threading.Lock()
        self.pushed: dict[str, set[str]] = {tenant: set() for tenant in TENANTS}
        self.count, self.is_done = 0, False

    def run(self) -> None:
        while not self.is_done:
            with self.in_use:
                turn, tenant = self.count // len(TENANTS), TENANTS[self.count % len(TENANTS)]
                at, name = int(time.time()) - turn % 2 * 2 * DAY, f"p{self.count}"
                self.ask(turn, tenant, f"/ingest?name=s{turn % 3}.cpu&from={at - 10}&until={at}&sampleRate=100", f"main;{name} 1\n".encode())
                self.pushed[tenant].add(name)
                self.check(turn + 1, tenant)
                self.count += 1
            time.sleep(0.02)

    def ask(self, turn: int, tenant: str, path: str, body: bytes | None = None) -> str:
        headers = {"x-scope-orgid": tenant, "content-type": "application/json"}
        status, text = exercised.ask(self.cluster.url(self.fronts[turn % len(self.fronts)]) + path, "POST" if body else "GET", body, headers)
        assert status == 200, f"{tenant} {path}: {status} {text}"
        return text

    def check(self, turn: int, tenant: str) -> None:
        now, expected = int(time.time()), self.pushed[tenant]
        query = {"profileTypeID": exercised.TYPE, "labelSelector": "{}", "start": (now - 3 * DAY) * 1000, "end": (now + 60) * 1000}
        service = "/querier.v1.QuerierService/"
        graph = json.loads(self.ask(turn, tenant, service + "SelectMergeStacktraces", json.dumps(query | {"maxNodes": 8000}).encode()))["flamegraph"]
        series = json.loads(self.ask(turn, tenant, service + "SelectSeries", json.dumps(query | {"step": 600}).encode()))["series"]
        totals = {int(graph["total"]), sum(point.get("value", 0) for one in series for point in one["points"])}
        assert set(graph["names"]) - {"total", "main"} == expected and totals == {len(expected) * SAMPLE}, f"{tenant}: {totals} for {len(expected)} profiles"
        self.check_table(turn, tenant, now)
        self.check_comparison(turn, tenant, now)

    def check_table(self, turn: int, tenant: str, now: int) -> None:
        query = {"query": "cpu{}", "from": now - 3 * DAY, "until": now + 60, "include": "functions", "limit": 4000, "stacks": "hide=^main$"}
        rows = json.loads(self.ask(turn, tenant, "/api/v1/readings?" + urllib.parse.urlencode(query)))["functions"]
        found = {row["function"]: (int(row["self"]["sum"]), row["services"]) for row in rows}
        assert found == dict.fromkeys(self.pushed[tenant], (SAMPLE, 1)), f"{tenant}: {found}"

    def check_comparison(self, turn: int, tenant: str, now: int) -> None:
        expected = self.pushed[tenant]
        # The second profile is the first of the earlier day.
        if len(expected) < 2:
            return
        before, after = ({"query": "{}", "from": str(start), "until": str(end)} for start, end in [(now - 3 * DAY, now - DAY), (now - DAY, now + 60)])
        request = {"profile_type": "cpu", "baseline": before, "candidate": after, "all_functions": True, "limit": 1000}
        found = json.loads(self.ask(turn, tenant, "/api/v1/compare", json.dumps(request).encode()))
        names = {row["function"] for row in found["functions"]} - {"main"}
        assert names == expected and found["baseline"]["profiles"] + found["candidate"]["profiles"] == len(expected), f"{tenant}: {names ^ expected}"

    def until(self, what: str, holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 180
        while not holds():
            assert self.is_alive() and time.monotonic() < deadline, f"failed while waiting for: {what}"
            time.sleep(0.1)

    def go_on(self, what: str) -> None:
        goal = self.count + 2 * len(TENANTS)
        self.until(what, lambda: self.count >= goal)


def roll(cluster: Cluster, ledger: Ledger, names: Sequence[str], binary: str, *flags: str) -> None:
    for name in names:
        fronts = ledger.fronts
        with ledger.in_use:
            ledger.fronts = [front for front in fronts if front != name]
        cluster.stop(name)
        cluster.role(name, *flags, binary=binary)
        cluster.ready(name)
        ledger.fronts = fronts
        ledger.go_on(f"answers after {name} became {binary}")


def formats(cluster: Cluster) -> set[int]:
    catalogs = (cluster.folder / "objects/profiles/tenants" / tenant / "catalog" for tenant in TENANTS)
    return {json.loads(max(catalog.glob("*.json")).read_text())["format"] for catalog in catalogs}


def upgrade(old: str, new: str) -> None:
    with tempfile.TemporaryDirectory() as folder, Cluster(folder, ROLES, FLAGS, binary=old) as cluster:
        ledger = Ledger(cluster)
        ledger.start()
        ledger.go_on("answers of the last release")
        for names, binary in ((ORDER, new), (ORDER[::-1], old), (ORDER, new)):
            roll(cluster, ledger, names, binary)
        before = max(formats(cluster))
        roll(cluster, ledger, ["compactor-0", "compactor-1"], new, "--catalog.upgrade-delay=2s")
        ledger.until("the newest format", lambda: min(formats(cluster)) == NEWEST_FORMAT)
        cluster.roles |= LATE
        for name in LATE:
            cluster.role(name, binary=old)
            # A process of the old release may refuse to start, but it must not cause a wrong query result.
            exercised.is_ready(cluster.url(name), cluster.processes[name])
            ledger.go_on(f"answers beside {name}")
        ledger.is_done = True
        ledger.join()
        print(f"upgrade: {ledger.count} pushes, each with right answers; formats {before} to {formats(cluster)}")


def main() -> None:
    for step in ("etcd_server", "s3"):
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", step], check=True)
    upgrade(os.environ.get("FLAMELAKE_PREVIOUS") or build_release(PREVIOUS_RELEASE), exercised.binary())


if __name__ == "__main__":
    main()
