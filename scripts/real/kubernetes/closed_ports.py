"""What other pods can reach on a network that ignores policies, and the two remedies of the manual."""
import json
import os
import re

from controllers import enforced_policies, issued_certificates
from helm_release import COMMON, Object, Release, is_ready, require, run, wait_until
from manual_reader import Reader
from push_ledger import Ledger
from surroundings import STORAGE_AND_ETCD, create_bucket

import exercised

POLICY_TEST = "flamelake-test-network-policy-is-enforced"
# Sends an empty gRPC message with the header of a member, and prints the response's headers or the error.
CALL = (r"printf '\0\0\0\0\0' | curl -sS -m 60 --insecure --http2-prior-knowledge -D - -o /dev/null --data-binary @- "
        "-H 'content-type: application/grpc' -H 'flamelake-protocol: 1' $0/flamelake.ingester.v1.IngesterService/Flush 2>&1 || true")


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
    """Turns on mutual TLS in a running cluster with tokens, by the commands of the manual. No push may fail, because most SDKs do not repeat one."""
    token, line = run(exercised.binary(), "token", "--for=*", "--right=push,query").splitlines()
    release.kubectl("create", "secret", "generic", "tokens", f"--from-literal=tokens={line}", f"--from-literal=token={token}")
    secret = {"existingSecret": {"name": "tokens"}}
    release.install("values-trial.yaml", {"tokens": secret, "tests": {"token": secret}, "networkPolicy": {"enabled": True}})
    start_foreign_pod(release)
    answers = call_ingesters(release, "http")
    require(all("grpc-status: 0" in answer for answer in answers), f"without TLS, the calls should succeed: {answers}")
    release.say("without TLS, a foreign pod calls the ingesters without a token")

    with issued_certificates(release), Ledger(release.url("flamelake-distributor"), release.url("flamelake-querier"), token, token) as ledger:
        repeated = ledger.repeated
        Reader(release).follow("operations/kubernetes.md", "Turn on mutual TLS")
        wait_until(lambda: all(map(is_ready, release.pods())), "the old pods are gone")
        release.say(f"turned on mutual TLS: {ledger.check()}")
        require(ledger.repeated == repeated, f"{ledger.repeated - repeated} pushes failed during the switch")

    # These codes of curl mean that the server has ended a connection. An unreachable server has others.
    answers = call_ingesters(release, "http") + call_ingesters(release, "https")
    require(all(re.match(r"curl: \((1|16|35|52|55|56)\)", answer) for answer in answers), f"a foreign pod was not refused: {answers}")
    release.say(f"a foreign pod is refused: {sorted(set(answers))}")
    with enforced_policies(release):
        told = release.helm("test", "--logs")
    require("closed on every server (6 checked)" in told, f"helm test has not checked all servers: {told}")
    release.uninstall()


def start_foreign_pod(release: Release) -> None:
    security = {"runAsNonRoot": True, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
    pod: Object = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "foreign", "labels": {"app.kubernetes.io/component": "foreign"}},
                   "spec": {"tolerations": COMMON["flamelake"]["tolerations"], "terminationGracePeriodSeconds": 1,
                            "containers": [{"name": "curl", "image": f"{os.environ['REGISTRY']}/acme/curl:1", "securityContext": security}]}}
    release.kubectl("create", "--filename=-", stdin=json.dumps(pod))
    release.await_pods("foreign", 1)


def call_ingesters(release: Release, scheme: str) -> list[str]:
    release.await_pods("ingester", 2)
    return [release.kubectl("exec", "foreign", "--", "sh", "-c", CALL, f"{scheme}://{pod['status']['podIP']}:9095") for pod in release.pods("ingester")]
