"""Kubernetes' autoscaler takes the ingesters from 2 to 5 and back, while a ledger checks that each acknowledged profile is stored once.

The load and the CPU use are real. The metrics server is a stand-in (resource_metrics.py), and the autoscaler waits seconds instead of minutes.
It needs idle cores: beside other work, pods get CPU in proportion to their small requests, and stay below the target.
"""
import concurrent.futures
import contextlib
import random
import re
import threading
from collections.abc import Iterator

from helm_release import Object, Release, is_ready, require, wait_until
from push_ledger import Ledger
from resource_metrics import served_resource_metrics

import exercised

FEWEST, MOST = 2, 5
# The target is 60 % of this. Two ingesters must stay below it with the ledger alone, also on slow cores, and five must exceed it under heavy load.
RESOURCES = {"requests": {"cpu": "60m"}}
AUTOSCALING = {"enabled": True, "minReplicas": FEWEST, "maxReplicas": MOST, "behavior": {
    "scaleUp": {"stabilizationWindowSeconds": 0, "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}]},
    "scaleDown": {"stabilizationWindowSeconds": 45, "policies": [{"type": "Pods", "value": 1, "periodSeconds": 20}]}}}
# Each push waits for a write to the log, so the load depends on the number of agents more than on the speed of the machine.
AGENTS = 32


def large_profile(seed: int) -> bytes:
    """Returns folded stacks that have little in common, so that an ingester has to look up each frame."""
    choose = random.Random(seed).randrange
    return "".join(";".join(f"f{choose(500)}" for _ in range(20)) + " 1\n" for _ in range(2000)).encode()


@contextlib.contextmanager
def heavy_load(url: str) -> Iterator[None]:
    """Lets several agents push large profiles without a pause."""
    over = threading.Event()

    def push(agent: int) -> None:
        profile = large_profile(agent)
        while not over.is_set():
            status, text = exercised.ask(f"{url}/ingest?name=load-{agent}.cpu&format=folded", "POST", profile, {})
            require(status == 200, f"a push failed while ingesters were added: {status} {text}")

    with concurrent.futures.ThreadPoolExecutor(AGENTS) as pool:
        agents = [pool.submit(push, agent) for agent in range(AGENTS)]
        try:
            yield
        finally:
            over.set()
            for agent in agents:
                agent.result()


def follow(release: Release, count: int) -> list[int]:
    """Waits until exactly `count` ingesters run and are ready. Returns the numbers of replicas on the way there."""
    steps: list[int] = []

    def has_arrived() -> bool:
        replicas = release.get("statefulset", "flamelake-ingester")["spec"]["replicas"]
        if steps[-1:] != [replicas]:
            steps.append(replicas)
        return replicas == count and [is_ready(pod) for pod in release.pods("ingester")] == [True] * count

    wait_until(has_arrived, f"the autoscaler has set {count} ingesters")
    return steps


def upgrade_in_place(release: Release, values: Object) -> None:
    """Upgrades the release, and checks that Helm has neither stopped an ingester nor changed their number."""
    before = {pod["metadata"]["uid"] for pod in release.pods("ingester")}
    release.upgrade(values)
    after = {pod["metadata"]["uid"] for pod in release.pods("ingester") if is_ready(pod)}
    require(after == before, f"only {len(after & before)} of {len(before)} ingesters still run after the upgrade")


def autoscaling(release: Release) -> None:
    # The one tenant uses all ingesters from the start, as a large one does.
    release.install("values-trial.yaml", {"flamelake": {"structuredConfig": {"distributor": {"tenant-rate-per-shard": 0}},
                                                        "components": {"ingester": {"replicaCount": FEWEST, "resources": RESOURCES}}}})
    distributor = release.url("flamelake-distributor")
    with served_resource_metrics(release), Ledger(distributor, release.url("flamelake-querier")) as ledger:
        upgrade_in_place(release, {"flamelake": {"components": {"ingester": {"autoscaling": AUTOSCALING}}}})
        release.say(f"turned autoscaling on: {ledger.check()}")

        with heavy_load(distributor):
            steps = follow(release, MOST)
            require(steps[0] == FEWEST and steps == sorted(steps), f"the ingesters did not grow steadily: {steps}")
            upgrade_in_place(release, {"tests": {"tenant": "another"}})
            release.say(f"under heavy load, the ingesters went through {steps}: {ledger.check()}")

        steps = follow(release, FEWEST)
        require(steps == list(range(MOST, FEWEST - 1, -1)), f"the ingesters did not leave one by one: {steps}")
        release.say(f"under light load, they went through {steps}: {ledger.check()}")
    logs = release.kubectl("exec", "flamelake-ingester-0", "--", "flamelake", "admin", "log", "list", "--config.file=/etc/flamelake/config/flamelake.yaml")
    owners = set(re.findall(r"flamelake-ingester-(\d+)", logs))
    require(owners == {"0", "1"}, f"only the remaining ingesters should have logs: {logs}")
    release.uninstall()
