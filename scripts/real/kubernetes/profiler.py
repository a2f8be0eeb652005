"""One `helm install` with the profiler, a tenant, a token and TLS. A pod that knows nothing of Flamelake must get its flame graph.

The Collector reads the chart's whole configuration, asks Kubernetes for the pod's labels, and pushes. Only the sampling is not real: it needs
rights that a container lacks, and would see the whole machine. The profiler's own reporter sends stacks in its place.
"""
import json
import os
import ssl
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Callable

from helm_release import Object, Release, require, run, wait_until

import exercised

LABELS = ["service_name", "service.version", "k8s.namespace.name", "k8s.pod.name", "k8s.container.name"]


def create_secrets(release: Release) -> tuple[str, ssl.SSLContext]:
    """Returns the token, and a context that trusts the server."""
    token, line = run(exercised.binary(), "token", "--for=team-a", "--right=push,query").splitlines()
    release.kubectl("create", "secret", "generic", "tokens", f"--from-literal=tokens={line}", f"--from-literal=token={token}")
    certificate, key = release.folder / "tls.crt", release.folder / "tls.key"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=flamelake", "-addext", "subjectAltName=DNS:flamelake",
        "-out", str(certificate), "-keyout", str(key))
    release.kubectl("create", "secret", "generic", "public", f"--from-file=ca.crt={certificate}", f"--from-file={certificate}", f"--from-file={key}")
    context = ssl.create_default_context(cafile=certificate)
    # The test connects to the service's IP address, which the certificate does not list.
    context.check_hostname = False
    return token, context


def install_profiler(release: Release) -> Callable[[str], Object]:
    """Returns a function that reads a path of the API."""
    run("kubectl", "label", "--overwrite", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=privileged")
    token, context = create_secrets(release)
    release.install("values.yaml", {
        "flamelake": {"multitenancyEnabled": True}, "tokens": {"existingSecret": {"name": "tokens"}}, "tls": {"public": {"existingSecret": "public"}},
        "tests": {"enabled": False}, "networkPolicy": {"enabled": True},
        "profiler": {"enabled": True, "tenant": "team-a", "token": {"existingSecret": {"name": "tokens"}},
                     "config": {"receivers": {"otlp": {"protocols": {"grpc": {"endpoint": "0.0.0.0:4317"}}}},
                                "service": {"pipelines": {"profiles": {"receivers": ["otlp"]}}}}}})
    release.kubectl("rollout", "status", "daemonset/flamelake-profiler", "--timeout=120s")

    def get(path: str) -> Object:
        url = release.url("flamelake").replace("http", "https") + path
        with urllib.request.urlopen(urllib.request.Request(url, headers={"authorization": f"Bearer {token}"}), context=context, timeout=60) as answer:
            return json.load(answer)
    return get


def start_reporter(release: Release, pod: Object) -> subprocess.Popen[bytes]:
    """Reports samples of the pod's present container."""
    agent = release.get("pods", "--selector=app.kubernetes.io/component=profiler")["items"][0]["status"]["podIP"]
    container = pod["status"]["containerStatuses"][0]["containerID"].split("://")[1]
    return subprocess.Popen([os.environ["REPORT"], f"{agent}:4317", container])


def profiler(release: Release) -> None:
    get = install_profiler(release)
    release.kubectl("create", "deployment", "shop", f"--image={os.environ['REGISTRY']}/acme/shop:1.4.2")
    release.kubectl("patch", "deployment", "shop", '--patch={"spec": {"template": {"spec": {"tolerations": [{"operator": "Exists"}]}}}}')
    release.kubectl("rollout", "status", "deployment/shop", "--timeout=120s")
    pods = release.get("pods", "--selector=app=shop", "--field-selector=status.phase=Running")["items"]
    pod = max(pods, key=lambda pod: "deletionTimestamp" not in pod["metadata"])

    def read(query: str, group_by: list[str]) -> Object:
        parameters = urllib.parse.urlencode({"query": query, "groupBy": group_by, "include": "functions", "limit": 1000}, doseq=True)
        return get(f"/api/v1/readings?{parameters}")

    shop = 'cpu{service_name="shop"}'
    with start_reporter(release, pod) as reporter:
        try:
            wait_until(lambda: read(shop, [])["total"]["profiles"] >= 8, "the pod has eight profiles")
        finally:
            reporter.kill()
    report = read(shop, LABELS)
    expected = dict(zip(LABELS, ["shop", "1.4.2", release.namespace, pod["metadata"]["name"], "shop"], strict=True))
    require([group["labels"] for group in report["groups"]] == [expected], f"expected {expected}, found {report['groups']}")
    require(report["functions"][0]["function"] == "main.computePrices", f"the costliest function is not main.computePrices: {report['functions'][:3]}")
    require(0.15 < report["total"]["value"] < 0.35, f"expected a total of about 0.25 cores, found: {report['total']}")
    services = sorted(group["labels"]["service_name"] for group in read("cpu{}", ["service_name"])["groups"])
    release.say(f"shop 1.4.2 uses {report['total']['text']}, most of it in main.computePrices; all services: {', '.join(services)}")
    release.uninstall()
