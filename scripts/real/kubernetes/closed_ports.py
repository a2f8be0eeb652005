"""What other pods can do on a network that ignores policies: as installed, after an upgrade, and with the further protections of the manual."""
import json
import os
import pathlib
import re
import time

from controllers import enforced_policies, issued_certificates
from helm_release import CHART, COMMON, Object, Release, is_ready, require, run, wait_until
from manual_reader import Reader
from push_ledger import Ledger
from surroundings import STORAGE_AND_ETCD, create_bucket

import exercised

POLICY_TEST = "flamelake-test-network-policy-is-enforced"
# The roles of values-trial.yaml, with their numbers of pods.
TRIAL_PODS = {"distributor": 1, "ingester": 2, "store-gateway": 1, "querier": 1, "compactor": 1}
# Sends an empty gRPC message with the header of a member, and prints the response's headers or the error.
CALL = (r"printf '\0\0\0\0\0' | curl -sS -m 60 --insecure --http2-prior-knowledge -D - -o /dev/null --data-binary @- "
        "-H 'content-type: application/grpc' -H 'flamelake-protocol: 1' $0/flamelake.ingester.v1.IngesterService/Flush 2>&1 || true")
# These codes of curl mean that the server has ended a connection. An unreachable server has others.
CONNECTION_ENDED = re.compile(r"curl: \((1|16|35|52|55|56)\)")
DELETE_ALL = json.dumps({"selector": '{service_name=~".+"}'})
# Members refuse the old secret this long after a rotation. They read the secret every 10 seconds.
ROTATION_SECONDS = 60 + 15


def strangers(release: Release) -> None:
    """Installs the default values, and then the trial cluster, with neither tokens nor a network policy. A foreign pod can push and query, but not operate."""
    start_foreign_pod(release)
    release.install("values.yaml", {})
    with Ledger(release.url("flamelake"), release.url("flamelake")) as ledger:
        require_no_operator(release, "all")
        release.say(f"a foreign pod can neither delete nor stop a single process: {ledger.check()}")
    release.uninstall()

    release.install("values-trial.yaml", {"trial": {"etcd": {"replicaCount": 3}}})
    with Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier")) as ledger:
        for role in TRIAL_PODS:
            require_no_operator(release, role)
        require(is_refused_by_ingesters(release), f"a foreign pod was not refused: {call_ingesters(release, 'http')} {call_ingesters(release, 'https')}")
        for scheme in ("http", "https"):
            answer = curl(release, "--insecure", "--data", '{"key": "AA==", "range_end": "AA=="}', f"{scheme}://flamelake-etcd-0.flamelake-etcd:2379/v3/kv/range")
            require(CONNECTION_ENDED.match(answer) or answer.endswith("400"), f"etcd has not refused a foreign pod: {answer}")
        release.say(f"a foreign pod can neither delete, nor call the internal port or etcd: {ledger.check()}")

        repeated = ledger.repeated
        reader = Reader(release)
        reader.functions = "flamelake() { kubectl exec flamelake-ingester-0 -- flamelake \"$@\"; }\n"
        reader.follow("runbooks/processes.md", "Replace the secret of the members", STORE="--config.file=/etc/flamelake/config/flamelake.yaml")
        time.sleep(ROTATION_SECONDS)
        release.say(f"replaced the secret of the members: {ledger.check()}")
        require(ledger.repeated == repeated, f"{ledger.repeated - repeated} pushes failed during the rotation")
    release.uninstall()


def rollback(release: Release) -> None:
    """Upgrades all roles of the last release's trial cluster at once, and rolls them back. No push may fail, because most SDKs do not repeat one."""
    previous_tag = os.environ["PREVIOUS_TAG"]
    previous_chart = pathlib.Path(os.environ["PREVIOUS_CHECKOUT"], CHART.relative_to(exercised.ROOT))
    release.helm("install", str(previous_chart), "--wait", f"--values={previous_chart / 'values-trial.yaml'}",
                 *release.values(COMMON, {"flamelake": {"image": {"tag": previous_tag}}}))
    revision = release.revision()
    start_foreign_pod(release)
    answers = call_ingesters(release, "http")
    require(all("grpc-status: 0" in answer for answer in answers), f"0.8.0 accepts every caller, so the call of this test is wrong: {answers}")

    with Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier")) as ledger:
        repeated = ledger.repeated
        release.upgrade({"flamelake": {"image": {"tag": "new"}}})
        await_image(release, "new")
        wait_until(lambda: is_refused_by_ingesters(release), "the ingesters refuse a foreign pod")
        require_no_operator(release, "compactor")
        release.say(f"upgraded from {previous_tag}, and a foreign pod is now refused: {ledger.check()}")
        release.helm("rollback", revision, "--wait")
        await_image(release, previous_tag)
        release.say(f"rolled back: {ledger.check()}")
        require(ledger.repeated == repeated, f"{ledger.repeated - repeated} pushes failed during the upgrade and the rollback")
    release.uninstall()


def policy(release: Release) -> None:
    """Installs one process with a bucket, as the page for EKS does. `helm test` must pass only while the network policy is enforced."""
    create_bucket(release)
    release.await_pods("trial-s3", 1)
    release.install("values.yaml", {"storage": STORAGE_AND_ETCD["storage"], "flamelake": {"persistence": {"enabled": False}},
                                    "networkPolicy": {"enabled": True, "clients": [{"podSelector": {"matchLabels": {"app": "grafana"}}}]}})
    told = release.helm("test", "--logs", succeeds=False)
    for expected in ("pushed a profile and found it", POLICY_TEST, f"{release.pods('all')[0]['status']['podIP']}:4041", "enableNetworkPolicy"):
        require(expected in told, f"the output of helm test lacks {expected!r}: {told}")
    release.say("without enforcement, helm test fails and says what to turn on")
    release.helm("test", f"--filter=!name={POLICY_TEST}")
    deny_all = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {"podSelector": {}, "policyTypes": ["Egress"]}}
    release.kubectl("create", "--filename=-", stdin=json.dumps(deny_all))
    with enforced_policies(release):
        told = release.helm("test", "--logs")
    require("closed on every server (1 checked)" in told, f"helm test has not checked the ports: {told}")
    release.say("with enforcement, helm test passes")
    release.uninstall()


def mtls(release: Release) -> None:
    """Moves a running cluster with tokens to its own certificates, by the commands of the manual. No push may fail, because most SDKs do not repeat one."""
    token, line = run(exercised.binary(), "token", "--for=*", "--right=push,query").splitlines()
    release.kubectl("create", "secret", "generic", "tokens", f"--from-literal=tokens={line}", f"--from-literal=token={token}")
    secret = {"existingSecret": {"name": "tokens"}}
    release.install("values-trial.yaml", {"tokens": secret, "tests": {"token": secret}, "networkPolicy": {"enabled": True}})
    start_foreign_pod(release)

    with issued_certificates(release), Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier"), token, token) as ledger:
        repeated = ledger.repeated
        Reader(release).follow("operations/kubernetes.md", "Use your own certificates")
        wait_until(lambda: all(map(is_ready, release.pods())), "the old pods are gone")
        release.say(f"moved to its own certificates: {ledger.check()}")
        require(ledger.repeated == repeated, f"{ledger.repeated - repeated} pushes failed during the switch")

    require(is_refused_by_ingesters(release), "a foreign pod was not refused")
    with enforced_policies(release):
        told = release.helm("test", "--logs")
    require("closed on every server (6 checked)" in told, f"helm test has not checked all servers: {told}")
    release.uninstall()


def await_image(release: Release, tag: str) -> None:
    for role, count in TRIAL_PODS.items():
        release.await_pods(role, count)
        release.require_image(role, count, tag)


def require_no_operator(release: Release, role: str) -> None:
    """Checks that a pod of this role gives the foreign pod its probes and metrics, and obeys only an operator inside it."""
    pod = release.pods(role)[0]
    public, admin = (f"http://{pod['status']['podIP']}:{port}" for port in (4040, 4041))
    for path in ("/ready", "/healthz", "/metrics"):
        answer = curl(release, admin + path)
        require(answer.endswith("200"), f"{role} does not serve {path}: {answer[-300:]}")
    requests: list[tuple[str, list[str]]] = [("/config", [])]
    if role in ("all", "compactor"):
        requests.append(("/api/v1/delete", ["--json", DELETE_ALL]))
    if role in ("all", "ingester"):
        requests.append(("/ingester/shutdown", ["--request", "POST"]))
    for path, flags in requests:
        # The public port does not have these routes at all.
        for url, statuses in ((admin, ("403",)), (public, ("403", "404"))):
            answer = curl(release, "--header", "Host: localhost", *flags, url + path)
            require(answer.endswith(statuses), f"{role} has not refused {url}{path}: {answer[-300:]}")
    release.kubectl("exec", pod["metadata"]["name"], "--", "flamelake", "ring", "--url=http://127.0.0.1:4041")


def start_foreign_pod(release: Release) -> None:
    security = {"runAsNonRoot": True, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
    pod: Object = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "foreign", "labels": {"app.kubernetes.io/component": "foreign"}},
                   "spec": {"tolerations": COMMON["flamelake"]["tolerations"], "terminationGracePeriodSeconds": 1,
                            "containers": [{"name": "curl", "image": f"{os.environ['REGISTRY']}/acme/curl:1", "securityContext": security}]}}
    release.kubectl("create", "--filename=-", stdin=json.dumps(pod))
    release.await_pods("foreign", 1)


def curl(release: Release, *words: str) -> str:
    """Sends a request from the foreign pod. Returns the body or curl's error, followed by the status."""
    return release.kubectl("exec", "foreign", "--", "sh", "-c", 'curl -sS -m 60 -w "%{http_code}" "$@" 2>&1 || true', "sh", *words)


def is_refused_by_ingesters(release: Release) -> bool:
    return all(map(CONNECTION_ENDED.match, call_ingesters(release, "http") + call_ingesters(release, "https")))


def call_ingesters(release: Release, scheme: str) -> list[str]:
    release.await_pods("ingester", 2)
    return [release.kubectl("exec", "foreign", "--", "sh", "-c", CALL, f"{scheme}://{pod['status']['podIP']}:9095") for pod in release.pods("ingester")]
