#!/usr/bin/env python3
"""Shows that an ingester with the memory that docs/operations/sizing.md plans stays within its limit. Two ingesters get services until the fuller one holds
a third of its limit. Then they answer queries, one replays its log, and finally it takes over all pushes and the log of the other, which doubles its load.
Fails if an ingester exceeds its limit, if the planned load makes it flush early, or if a total is wrong.
Requires etcd and an S3 server from `scripts/lib/install-tools.sh test`. `--cgroup` also requires root."""
import argparse
import collections
import concurrent.futures
import contextlib
import json
import pathlib
import signal
import sys
import time
from collections.abc import Iterator
from typing import Any

import generated_program
import measuring
from compared.setups import S3_SERVER
from measuring import encode

import exercised
from cgroup import Container
from cluster import Cluster

SURVIVOR, LOST = INGESTERS = ["ingester-0", "ingester-1"]
ROLES = {"front": "distributor,querier", "gateway": "store-gateway"} | dict.fromkeys(INGESTERS, "ingester")
# The load arrives within a minute, which must not spread a service. A replay has time to finish before the other ingester takes its log.
FLAGS = [*measuring.NO_LIMITS, "--findings.enabled=false", "--distributor.tenant-rate-per-shard=0", "--distributor.service-rate-per-shard=0",
         "--distributor.push.timeout=1m", "--ring.forget-after=30s"]
PLANNED_FACTOR = 3
STACKS, QUERIED_SERVICES, CONNECTIONS = 20_000, 32, 8
# The kernel gets this part of a container (docs/operations/memory.md).
KERNEL_SHARE = 1 / 16


class Fleet:
    """Services that run one program, each with names of its own. Every profile has all stacks once."""

    def __init__(self, front: measuring.Server) -> None:
        self.front = front
        self.profile = generated_program.encode_profile(collections.Counter(generated_program.draw_stacks(STACKS)), 0)
        self.start = int(time.time()) - 3600
        # The number of profiles that each service has pushed.
        self.pushed: list[int] = []

    def request(self, path: str, body: bytes, kind: str) -> str:
        """Repeats a request that is refused, as agents and dashboards do."""
        for _ in exercised.attempts(1):
            status, text = exercised.ask(self.front.url + path, "POST", body, {**measuring.HEADERS, "Content-Type": f"application/{kind}"}, measuring.TIMEOUT_SECONDS)
            if status not in (429, 503):
                break
        assert status == 200, text[:500]
        return text

    def push(self, services: range, profiles: int) -> None:
        def push_one(service: int) -> None:
            labels = [(1, encode((1, name.encode()), (2, value.encode()))) for name, value in [("__name__", "process_cpu"), ("service_name", f"s{service}")]]
            content = self.profile.replace(b"/shop", f"/{service:04}".encode())
            for _ in range(profiles):
                self.pushed[service] += 1
                timed = content + encode((9, (self.start + self.pushed[service]) * 10**9), (10, 10**9))
                self.request("/push.v1.PusherService/Push", encode((1, encode(*labels, (2, encode((1, timed)))))), "proto")

        self.pushed += [0] * (services.stop - len(self.pushed))
        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as agents:
            list(agents.map(push_one, services))

    def query(self, method: str, selector: str, **more: Any) -> Any:
        request = {"profileTypeID": exercised.TYPE, "labelSelector": selector, "start": self.start * 1000, "end": (self.start + 3600) * 1000, **more}
        return json.loads(self.request(f"/querier.v1.QuerierService/{method}", json.dumps(request).encode(), "json"))

    def query_flame_graph(self) -> int:
        names = "|".join(f"s{service}" for service in range(QUERIED_SERVICES))
        return int(self.query("SelectMergeStacktraces", f'{{service_name=~"{names}"}}')["flamegraph"]["total"])

    def check_totals(self) -> None:
        chart = sum(point["value"] for point in self.query("SelectSeries", "{}", step=60)["series"][0]["points"])
        found, pushed = [round(chart), self.query_flame_graph()], [sum(part) * STACKS * 10**7 for part in (self.pushed, self.pushed[:QUERIED_SERVICES])]
        if found != pushed:
            sys.exit(f"the totals are {found}, but {pushed} were pushed")


class Drill:
    def __init__(self, cluster: Cluster, limit: int, containers: dict[str, Container]) -> None:
        self.cluster, self.limit, self.containers = cluster, limit, containers

    def server(self, name: str) -> measuring.Server:
        return measuring.Server(self.cluster.port(name), [self.cluster.processes[name].pid])

    def restart(self, name: str, how: signal.Signals) -> None:
        """In a cgroup, the ingester finds its limit itself."""
        self.cluster.stop(name, how)
        if name in self.containers:
            self.cluster.role(name, before=self.containers[name].wrapper())
        else:
            self.cluster.role(name, f"--memory.limit={self.limit >> 20}MiB")
        self.cluster.ready(name, exercised.PATIENCE_SECONDS)

    def read_largest(self, metric: str) -> float:
        return max(measuring.metric(self.server(name), rf"flamelake_ingester_{metric}\b") for name in INGESTERS if name in self.cluster.processes)

    def report(self, step: str) -> list[str | float]:
        """Returns the row of a step, and resets the peaks of the resident memory."""
        servers = [self.server(name) for name in INGESTERS if name in self.cluster.processes]
        peak = max(map(measuring.peak_megabytes, servers)) * 1e6
        if peak > self.limit:
            sys.exit(f"{step}: an ingester has used {peak / 1e6:.0f} MB, which is above its limit")
        for server in servers:
            pathlib.Path(f"/proc/{server.pids[0]}/clear_refs").write_text("5")
        return [step, self.read_largest("head_bytes") / 1e6, peak / 1e6, 100 * peak / self.limit]

    def fill(self, fleet: Fleet, profiles: int) -> None:
        planned, count = self.limit / PLANNED_FACTOR, 2 * CONNECTIONS
        while count:
            fleet.push(range(len(fleet.pushed), len(fleet.pushed) + count), profiles)
            # The gauge is updated once a second.
            time.sleep(1.5)
            held = self.read_largest("head_bytes")
            if self.read_largest("flushes_total"):
                sys.exit(f"an ingester has flushed early, with {len(fleet.pushed)} services")
            # Go half of the remaining way, because the services are not spread evenly.
            count = 0 if held >= planned else max(1, int(len(fleet.pushed) * (planned / held - 1) / 2))

    def run(self, profiles: int) -> Iterator[list[str | float]]:
        for name in INGESTERS:
            self.restart(name, signal.SIGTERM)
        fleet = Fleet(self.server("front"))
        self.fill(fleet, profiles)
        yield self.report(f"pushes of {len(fleet.pushed)} services")
        fleet.check_totals()
        yield self.report("queries")
        self.restart(SURVIVOR, signal.SIGKILL)
        fleet.check_totals()
        yield self.report("replay of its own log, and queries")
        self.cluster.stop(LOST, signal.SIGKILL)
        with concurrent.futures.ThreadPoolExecutor() as user:
            query = user.submit(fleet.query_flame_graph)
            # These pushes last until the recovery has ended, so that both need memory at the same time.
            for _ in exercised.attempts(10):
                fleet.push(range(len(fleet.pushed)), 1)
                if self.read_largest("peers_recovered_total"):
                    break
            query.result()
        yield self.report("recovery of the other log, with all pushes and a query")
        measuring.post(self.server(SURVIVOR), "/ingester/flush", b"", "json")
        fleet.check_totals()
        yield self.report("flush and queries")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=pathlib.Path, default=measuring.SERVER)
    parser.add_argument("--mebibytes", type=int, default=4096, help="memory.limit of each ingester")
    parser.add_argument("--profiles", type=int, default=4, help="of each service, before the first query")
    parser.add_argument("--cgroup", action="store_true", help="run each ingester in a cgroup, so that the kernel enforces the limit")
    options = parser.parse_args()
    limit = options.mebibytes << 20
    with contextlib.ExitStack() as until:
        containers = {name: Container(name, int(limit / (1 - KERNEL_SHARE))) for name in INGESTERS if options.cgroup}
        for container in containers.values():
            until.callback(container.remove)
        cluster = until.enter_context(Cluster(until.enter_context(measuring.folder()), ROLES, FLAGS, binary=str(options.program.resolve()), s3_server=S3_SERVER))
        head = ["step, in the fuller ingester", "rows and symbols afterwards, MB", "peak memory, MB", "% of memory.limit"]
        measuring.print_table(head, Drill(cluster, limit, containers).run(options.profiles))


if __name__ == "__main__":
    main()
