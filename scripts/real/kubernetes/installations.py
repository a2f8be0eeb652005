"""Tests several installations of the chart on a real node, and checks in each that no acknowledged push is lost. ../kubernetes-test.sh runs this
file."""
import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable

from autoscaling import autoscaling
from chart_runbooks import RULES, environment, manual_block, run_runbooks
from closed_ports import mtls, policy, rollback, strangers
from controllers import enforced_policies
from deaths import deaths
from helm_release import CHART, POOL, Release, prepare_node, require, run, wait_until
from manual_stories import manual, upgrade
from profiler import profiler
from push_ledger import Ledger
from surroundings import ETCD, STORAGE_AND_ETCD, create_bucket, create_etcd_certificate
from teams import teams

import exercised

SMALL = {"replicaCount": 1, "preStopSleepSeconds": 1, "autoscaling": {"enabled": False},
         "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}}}
ROLES = ("distributor", "ingester", "store-gateway", "querier", "compactor")
ZONES = [{"name": name, "topologyZone": "here"} for name in "abc"]


def single(release: Release) -> None:
    """Tests a single process with a persistent volume."""
    release.install("values.yaml", RULES | {"canary": {"enabled": True}})
    release.test()
    with Ledger(release.url("flamelake"), release.url("flamelake")) as ledger:
        release.kubectl("delete", "pod", "flamelake-0")
        release.await_pods("all", 1)
        release.say(f"deleted the pod: {ledger.check()}")
    messages = [json.loads(line)["message"] for line in release.kubectl("logs", "flamelake-0").splitlines()]
    require("ready" in messages and not any("chmod" in message for message in messages), f"the startup log lacks 'ready' or mentions chmod: {messages}")
    told = run(exercised.binary(), "ring", f"--url={release.url('flamelake')}", succeeds=False)
    require("admin port" in told, f"`flamelake ring` on the public port does not name the cause: {told}")
    release.say(run_runbooks(release, is_single=True))

    release.helm("upgrade", str(CHART), "--reuse-values", "--set=flamelake.extraArgs.storage\\.filesystem\\.dir=/read-only")
    wait_until(lambda: "Read-only file system" in release.kubectl("describe", "pods"), "kubectl describe shows why the server crashed")
    release.say("kubectl describe shows why the server crashed")
    release.uninstall()


def trial(release: Release) -> None:
    """Tests the trial installation, which includes its own etcd and S3 server."""
    release.install("values-trial.yaml", RULES)
    release.test()
    with Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier")) as ledger:
        release.kubectl("delete", "pod", "flamelake-ingester-0", "--grace-period=0", "--force")
        release.await_pods("ingester", 2)
        release.say(f"deleted an ingester by force: {ledger.check()}")
        for count in (3, 1):
            release.upgrade({"flamelake": {"components": {"ingester": {"replicaCount": count}}}})
            release.await_pods("ingester", count)
            release.say(f"scaled the ingesters to {count}: {ledger.check()}")
    release.say(run_runbooks(release, is_single=False))
    # Push once more, so that the ingester holds rows that it cannot flush during the uninstallation.
    run(exercised.binary(), "push", "--now", "--label=service_name=last", f"--url={release.url('flamelake-distributor')}", str(exercised.PROFILE))
    seconds = release.uninstall()
    require(seconds < 75, f"pods were still running {seconds:.0f} s after the uninstallation")
    release.say(f"uninstalled in {seconds:.0f} s")


def cluster(release: Release) -> None:
    """Tests separate processes per role with an external bucket and the chart's etcd, and then adds zones."""
    create_bucket(release)
    create_etcd_certificate(release)
    release.install("values-microservices.yaml", STORAGE_AND_ETCD | {"flamelake": {"components": dict.fromkeys(ROLES, SMALL)}})
    release.test()
    with Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier")) as ledger:
        add_zones(release)
        release.say(f"added zones: {ledger.check()}")
        update_zones(release, ledger)
        lose_etcd_volumes(release, ledger)
    release.test()
    release.require_image("ingester", 3, "old")
    require(all(POOL.items() <= pod["spec"]["nodeSelector"].items() and pod["spec"]["imagePullSecrets"] for pod in release.pods()),
            "a pod lacks the node selector or the pull secret")
    release.say(f"uninstalled in {release.uninstall():.0f} s")


def add_zones(release: Release) -> None:
    """Enables zones, starting from the state that earlier charts left behind: their upgrade job owns the `partition` field of each StatefulSet."""
    metadata, rbac = {"name": "flamelake-zones"}, "rbac.authorization.k8s.io"
    rights = [{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata},
              {"apiVersion": f"{rbac}/v1", "kind": "Role", "metadata": metadata,
               "rules": [{"apiGroups": ["apps"], "resources": ["statefulsets"], "verbs": ["get", "list", "watch", "patch"]}]},
              {"apiVersion": f"{rbac}/v1", "kind": "RoleBinding", "metadata": metadata, "roleRef": {"apiGroup": rbac, "kind": "Role"} | metadata,
               "subjects": [{"kind": "ServiceAccount", "namespace": release.namespace} | metadata]}]
    release.upgrade({"architecture": {"zones": ZONES, "zoneRollout": {"enabled": False}}, "extraObjects": rights})
    release.kubectl("patch", "statefulset", *(f"flamelake-ingester-zone-{zone['name']}" for zone in ZONES),
                    '--patch={"spec": {"updateStrategy": {"rollingUpdate": {"partition": 0}}}}')
    release.upgrade({"architecture": {"zoneRollout": {"enabled": True}}, "extraObjects": []})
    release.await_pods("ingester", 3)


def update_zones(release: Release, ledger: Ledger) -> None:
    revision = release.revision()
    release.upgrade({"flamelake": {"image": {"tag": "new"}}})
    release.require_image("ingester", 3, "new")
    pods = release.pods("ingester")
    for earlier, later in zip(pods, pods[1:]):
        ready_since = next(each["lastTransitionTime"] for each in earlier["status"]["conditions"] if each["type"] == "Ready")
        require(ready_since <= later["metadata"]["creationTimestamp"], f"{later['metadata']['name']} was replaced before the previous zone was ready")
    release.say(f"upgraded the image: {ledger.check()}")

    identities = [pod["metadata"]["uid"] for pod in pods]
    missing = {"flamelake": {"components": {"ingester": {"image": {"tag": "missing", "pullPolicy": "Never"}}}}}
    told = release.upgrade(missing, "--timeout=45s", succeeds=False)
    require("post-upgrade" in told, f"the upgrade failed for another reason: {told}")
    wait_until(lambda: "missing" in release.pods("ingester")[0]["spec"]["containers"][0]["image"], "the first zone has the missing image")
    require([pod["metadata"]["uid"] for pod in release.pods("ingester")[1:]] == identities[1:], "a broken image reached more than the first zone")
    told = release.helm("test", succeeds=False)
    require("zone-b-is-updated" in told, f"helm test does not name the outdated zone: {told}")
    release.say(f"a missing image failed the upgrade and helm test, and reached only the first zone: {ledger.check()}")

    release.helm("rollback", revision, "--wait")
    release.require_image("ingester", 3, "old")
    for each in release.get("statefulsets", "--show-managed-fields", "--selector=app.kubernetes.io/instance=flamelake")["items"]:
        writers = {entry["manager"] for entry in each["metadata"]["managedFields"] if entry.get("subresource") != "status"}
        require(writers == {"helm"}, f"{each['metadata']['name']} was written by {writers}")
    release.say(f"rolled back: {ledger.check()}")


def lose_etcd_volumes(release: Release, ledger: Ledger) -> None:
    def members() -> set[int]:
        listed = release.kubectl("exec", f"{ETCD}-0", "--", "etcdctl", f"--endpoints=https://{ETCD}-0.{ETCD}:2379", "member", "list", "--write-out=json")
        return {member["ID"] for member in json.loads(listed)["members"]}

    before = members()
    release.kubectl("delete", f"pvc/data-{ETCD}-1", f"pod/{ETCD}-1")
    release.await_pods("ring-etcd", 3)
    after = members()
    require(len(after) == 3 and len(after - before) == 1, f"one member of etcd should have been replaced: {before}, {after}")
    wait_until(lambda: release.get("poddisruptionbudget", ETCD)["status"]["disruptionsAllowed"] == 1, "the budget of etcd allows an eviction")
    release.say(f"a member of etcd came back without its volume: {ledger.check()}")

    subprocess.run(["bash", "-ec", manual_block("members.md", "Etcd is lost")], env=environment(release), check=True, stdout=subprocess.DEVNULL)
    release.await_pods("ring-etcd", 3)
    # Restart the queriers as a check. A process starts only if etcd works, and serves only if the other members have registered again.
    release.kubectl("delete", "pods", "--selector=app.kubernetes.io/component=querier")
    release.await_pods("querier", 1)
    release.say(f"etcd came back without any volume: {ledger.check()}")


def main() -> int:
    known = (manual, upgrade, rollback, single, trial, cluster, profiler, deaths, teams, strangers, policy, mtls, autoscaling)
    scenarios: dict[str, Callable[[Release], None]] = {scenario.__name__: scenario for scenario in known}
    names = sys.argv[1:] or list(scenarios)
    if unknown := set(names) - set(scenarios):
        sys.exit(f"unknown scenarios {sorted(unknown)}: use {', '.join(scenarios)}")
    prepare_node()
    failed = False
    for name in names:
        with tempfile.TemporaryDirectory() as folder:
            release = Release(name, pathlib.Path(folder))
            try:
                # These scenarios run `helm test` with a network policy.
                with enforced_policies(release) if scenarios[name] in (manual, upgrade, cluster) else contextlib.nullcontext():
                    scenarios[name](release)
                release.say("passed")
            except Exception:
                failed = True
                release.say(f"FAILED\n{traceback.format_exc()}{release.describe()}")
            run("kubectl", "delete", "namespace", name, "--wait=false")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
