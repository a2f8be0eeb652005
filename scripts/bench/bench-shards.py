#!/usr/bin/env python3
"""Measures how one large tenant spreads over compactors and store-gateways, and what its history costs a query.

Usage: scripts/bench/bench-shards.py [merging] [history] (default: both). FLAMELAKE_BIN names the server.

merging: 18 ingesters write a day of 2,160 services in 12 flushes each. One compactor merges it, and then three merge a copy. Three store-gateways
answer a query over all services.
history: 30 days of 100 and of 10,000 services are merged. A new store-gateway answers the flame graph of one service.

The bucket is a folder. The run fails if an answer is wrong or a figure misses its limit.
"""
import base64
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import Cluster

DAY = 86_400
TODAY = int(time.time()) // DAY * DAY
FLAGS = ["--log.url=bucket", "--log.flush-interval=5ms", "--memory.limit=4GiB", "--ring.lease-ttl=30s", "--log.level=warn", "--retention-period=0",
         "--validation.reject-older-than=0", "--distributor.ingestion-rate-limit-mb=0", "--distributor.tenant-rate-per-shard=0",
         "--ingester.retain-after-commit=1s", "--compactor.compaction-interval=1s"]
PROFILE = exercised.PROFILE.read_bytes()
# The total of the test profile.
VALUE_NS = 420_000_000
problems: list[str] = []


class FolderCluster(Cluster):
    """Uses the folder `objects` beside its own as the bucket, so that several clusters can work on it in turn."""

    def __init__(self, parent: pathlib.Path, roles: dict[str, str]) -> None:
        super().__init__(tempfile.mkdtemp(dir=parent), roles, FLAGS)

    def s3(self) -> None:
        pass

    def store(self) -> list[str]:
        return [f"--storage.filesystem.dir={self.folder.parent / 'objects'}"]

    def post(self, name: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        status, text = exercised.ask(self.url(name) + path, "POST", json.dumps(body).encode(), {"content-type": "application/json"})
        if status not in (200, 204):
            sys.exit(f"{path}: {status} {text}")
        answer: dict[str, Any] = json.loads(text or "{}")
        return answer

    def metric(self, name: str, pattern: str) -> float:
        return sum(map(float, re.findall(rf"^flamelake_{pattern}\S* (\S+)$", exercised.scrape(self.url(name)), re.M)))

    def cpu_seconds(self, name: str) -> float:
        fields = pathlib.Path(f"/proc/{self.processes[name].pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def expect_total(self, selector: str, days: int, profiles: int) -> None:
        body = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": (TODAY - (days + 1) * DAY) * 1000, "end": TODAY * 1000}
        total = int(self.post("front", "/querier.v1.QuerierService/SelectMergeStacktraces", body).get("flamegraph", {}).get("total", 0))
        expect(total == profiles * VALUE_NS, f"{selector} has the total {total}")


def expect(holds: bool, problem: str) -> None:
    if not holds:
        problems.append(problem)


def named(role: str, count: int) -> dict[str, str]:
    return {f"{role}-{n}": role for n in range(count)}


def write(folder: pathlib.Path, ingesters: int, services: int, times: list[int]) -> None:
    """Pushes one profile of each service at each of the times, and flushes after each time."""
    with FolderCluster(folder, {**named("ingester", ingesters), "front": "distributor"}) as cluster:
        for at in times:
            # Field 9 of pprof is the time, and its last value counts.
            samples = [{"rawProfile": base64.b64encode(PROFILE + bytes([9 << 3]) + exercised.varint(at * 10**9)).decode()}]
            for first in range(0, services, 500):
                labels = ([{"name": "__name__", "value": "process_cpu"}, {"name": "service_name", "value": f"service-{n}"}]
                          for n in range(first, min(first + 500, services)))
                cluster.post("front", "/push.v1.PusherService/Push", {"series": [{"labels": own, "samples": samples} for own in labels]})
            for name in named("ingester", ingesters):
                cluster.post(name, "/ingester/flush", {})


def live_blocks(folder: pathlib.Path) -> list[dict[str, Any]]:
    path = folder / "objects/tenants/anonymous/live/blocks.json"
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def merge(folder: pathlib.Path, compactors: int) -> list[tuple[float, float]]:
    """Merges until no compactor has anything to do. Returns the profiles that each has read, and its CPU seconds."""
    names = named("compactor", compactors)
    with FolderCluster(folder, names) as cluster:
        def progress() -> list[tuple[int, float]]:
            rounds = (json.loads(exercised.ask(cluster.url(name) + "/compactor/status")[1])["last_merge_round_ms"] for name in names)
            return [(at, cluster.metric(name, "compactor_merges_total")) for at, name in zip(rounds, names, strict=True)]
        calm, before = 0, progress()
        while calm < 3:
            time.sleep(0.5)
            now = progress()
            if all(old[0] != new[0] for old, new in zip(before, now, strict=True)):
                calm, before = calm + 1 if [old[1] for old in before] == [new[1] for new in now] else 0, now
        return [(cluster.metric(name, 'compactor_merged_rows_total{kind="profile"'), cluster.cpu_seconds(name)) for name in names]


def merging(folder: pathlib.Path) -> None:
    services, flushes = 2160, 12
    write(folder, 18, services, [TODAY - 2 * DAY + n * DAY // flushes for n in range(flushes)])
    shutil.copytree(folder / "objects", folder / "unmerged")
    print("| compactors | blocks | partitions per service | share of the merged profiles | CPU seconds |\n|---|---|---|---|---|")
    for compactors in (1, 3):
        shutil.rmtree(folder / "objects")
        shutil.copytree(folder / "unmerged", folder / "objects")
        work, blocks = merge(folder, compactors), live_blocks(folder)
        metas = (json.loads((folder / f"objects/tenants/anonymous/blocks/{line['block']}/block.json").read_text()) for line in blocks)
        partitions = sum(len(meta["partitions"]) for meta in metas) / services
        shares = [profiles / sum(each for each, _ in work) for profiles, _ in work]
        print(f"| {compactors} | {len(blocks)} | {partitions:.2f} | {', '.join(f'{share:.0%}' for share in shares)} | {', '.join(f'{cpu:.1f}' for _, cpu in work)} |")
        expect(1 <= partitions <= 1.2 and min(shares) >= 0.2, f"{compactors} compactors leave too many partitions, or one does too little")
    gateways = named("store-gateway", 3)
    with FolderCluster(folder, {**gateways, "ingester": "ingester", "front": "querier"}) as cluster:
        cluster.expect_total("{}", 2, services * flushes)
        read = [int(cluster.metric(name, "store_gateway_blocks_read_total")) for name in gateways]
    print(f"\nBlocks that each store-gateway reads for a query over all services: {read}\n")
    expect(min(read) > 0, "a store-gateway reads nothing")


def history(folder: pathlib.Path) -> None:
    print("| services | blocks | GET requests of the store-gateway | of the querier |\n|---|---|---|---|")
    counts = []
    for services in (100, 10_000):
        shutil.rmtree(folder / "objects", ignore_errors=True)
        write(folder, 1, services, [TODAY - day * DAY for day in range(31, 1, -1)])
        merge(folder, 1)
        # With so small a cache, the store-gateway reads nothing in advance.
        roles = {"store-gateway": "store-gateway", "ingester": "ingester", "front": "querier"}
        cluster = FolderCluster(folder, roles)
        cluster.flags.append("--store-gateway.cache-bytes-max=64KiB")
        with cluster:
            time.sleep(3)
            names, pattern = ("store-gateway", "front"), r'object_storage_request_seconds_count{[^}]*operation="get'
            before = [cluster.metric(name, pattern) for name in names]
            cluster.expect_total('{service_name="service-7"}', 31, 30)
            counts.append([int(cluster.metric(name, pattern) - old) for name, old in zip(names, before, strict=True)])
        print(f"| {services:,} | {len(live_blocks(folder)):,} | {counts[-1][0]} | {counts[-1][1]} |")
    # The querier reads only the catalog: its checkpoint, and up to 64 commits whatever the number of services.
    expect(counts[1][0] <= counts[0][0], "more services need more requests")


def main() -> int:
    for name in sys.argv[1:] or ["merging", "history"]:
        with tempfile.TemporaryDirectory() as folder:
            {"merging": merging, "history": history}[name](pathlib.Path(folder))
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
