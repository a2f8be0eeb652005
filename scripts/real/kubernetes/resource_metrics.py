"""A stand-in for metrics-server, of which neither Debian nor conda-forge has a build. Like the original, it turns the kubelet's counters of CPU
time into the API metrics.k8s.io. So an autoscaler sees what the containers really use."""
import contextlib
import datetime
import http.server
import json
import re
import ssl
import threading
import urllib.parse
from collections.abc import Iterator
from typing import NamedTuple

from controllers import repeating
from helm_release import Object, Release, run

import exercised

GROUP, VERSION = "metrics.k8s.io", "v1beta1"
API_PATH = f"/apis/{GROUP}/{VERSION}"
DISCOVERY = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{GROUP}/{VERSION}",
             "resources": [{"name": "pods", "singularName": "", "namespaced": True, "kind": "PodMetrics", "verbs": ["list"]}]}
COUNTER = re.compile(r'^container_cpu_usage_seconds_total\{container="(.+)",namespace="(.+)",pod="(.+)"\} (\S+) (\d+)$', re.M)


class Reading(NamedTuple):
    container: str
    cpu_seconds: float
    time: float


class Usage:
    """The CPU use of a release's pods, each of which has one container."""

    def __init__(self, release: Release) -> None:
        self.release = release
        self.readings: dict[str, Reading] = {}
        self.pod_metrics: dict[str, Object] = {}

    def scrape(self) -> None:
        text = run("kubectl", "get", "--raw=/api/v1/nodes/node/proxy/metrics/resource")
        for container, namespace, pod, cpu_seconds, time_ms in COUNTER.findall(text):
            if namespace == self.release.namespace:
                self.record(pod, Reading(container, float(cpu_seconds), int(time_ms) / 1000))

    def record(self, pod: str, now: Reading) -> None:
        before = self.readings.setdefault(pod, now)
        window = now.time - before.time
        if window < 10:
            return
        self.readings[pod] = now
        # A counter falls if the container has restarted.
        if now.cpu_seconds >= before.cpu_seconds:
            nanocores = int((now.cpu_seconds - before.cpu_seconds) / window * 1e9)
            self.pod_metrics[pod] = {
                "metadata": {"name": pod, "namespace": self.release.namespace}, "window": f"{window:.3f}s",
                "timestamp": datetime.datetime.fromtimestamp(now.time, datetime.UTC).isoformat(timespec="seconds"),
                "containers": [{"name": now.container, "usage": {"cpu": f"{nanocores}n"}}]}

    def answer(self, url: urllib.parse.SplitResult) -> Object | None:
        if url.path == API_PATH:
            return DISCOVERY
        if url.path != f"{API_PATH}/namespaces/{self.release.namespace}/pods":
            return None
        selector = dict(urllib.parse.parse_qsl(url.query)).get("labelSelector", "")
        names = [pod["metadata"]["name"] for pod in self.release.get("pods", f"--selector={selector}")["items"]]
        return {"kind": "PodMetricsList", "apiVersion": f"{GROUP}/{VERSION}", "items": [self.pod_metrics[name] for name in names if name in self.pod_metrics]}


def create_server(usage: Usage, address: str) -> http.server.HTTPServer:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            answer = usage.answer(urllib.parse.urlsplit(self.path))
            self.send_response(200 if answer else 404)
            self.send_header("content-type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answer or {}).encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer((address, 0), Handler)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*exercised.certificate(usage.release.folder, "metrics"))
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    return server


@contextlib.contextmanager
def served_resource_metrics(release: Release) -> Iterator[None]:
    """Serves the API on the node's address, and registers it with the API server."""
    usage = Usage(release)
    address = next(each["address"] for each in release.get("node", "node")["status"]["addresses"] if each["type"] == "InternalIP")
    server = create_server(usage, address)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    release.kubectl("create", "service", "externalname", "resource-metrics", f"--external-name={address}")
    registration = json.dumps({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": f"{VERSION}.{GROUP}"},
        "spec": {"group": GROUP, "version": VERSION, "groupPriorityMinimum": 100, "versionPriority": 100, "insecureSkipTLSVerify": True,
                 "service": {"name": "resource-metrics", "namespace": release.namespace, "port": server.server_port}}})
    run("kubectl", "create", "--filename=-", stdin=registration)
    try:
        run("kubectl", "wait", "--for=condition=Available", "--timeout=120s", f"apiservice/{VERSION}.{GROUP}")
        with repeating(usage.scrape):
            yield
    finally:
        run("kubectl", "delete", "--filename=-", stdin=registration)
        server.shutdown()
