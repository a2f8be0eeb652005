"""Checks the chart's names for the kinds of process that the guest lacks. The real Collector gets them over OTLP, and does not start its profiler."""
import json
import os
import subprocess
import tempfile
import time
import urllib.parse

import exercised
from cluster import TOOLS

from . import guest

EXECUTABLE, CONTAINER = "process.executable.name", {"container.id": "c0" * 32}
# The attributes of a process, and the service and the version that it must get.
CASES: list[tuple[dict[str, str], str, str | None]] = [
    ({}, "node/kernel", None),
    ({EXECUTABLE: "kubelet"}, "node/kubelet", None),
    ({EXECUTABLE: "kubelet (deleted)"}, "node/kubelet", None),
    ({EXECUTABLE: "containerd"}, "node/container-runtime", None),
    ({EXECUTABLE: "containerd-shim-runc-v2"}, "node/container-runtime", None),
    ({EXECUTABLE: "runc"} | CONTAINER, "node/container-runtime", None),
    ({EXECUTABLE: "crunch"}, "node/other", None),
    ({EXECUTABLE: "sshd"}, "node/other", None),
    ({EXECUTABLE: "pause"} | CONTAINER, "node/other-containers", None),
    (CONTAINER, "node/other-containers", None),
    ({EXECUTABLE: "python3.11", "service.name": "backup", "service.version": "3"}, "backup", "3"),
    ({EXECUTABLE: "containerd", "service.name": "builder"}, "builder", None),
]


def encode_request() -> bytes:
    profile = {"sampleType": {"typeStrindex": 1, "unitStrindex": 2}, "timeUnixNano": str(time.time_ns()), "samples": [{"stackIndex": 1, "values": ["1"]}]}
    resources = [{
        "resource": {"attributes": [{"key": key, "value": {"stringValue": value}} for key, value in (attributes | {"case": str(at)}).items()]},
        "scopeProfiles": [{"profiles": [profile]}],
    } for at, (attributes, _, _) in enumerate(CASES)]
    dictionary = {"stringTable": ["", "cpu", "nanoseconds", "work"], "mappingTable": [{}], "linkTable": [{}], "attributeTable": [{}],
                  "functionTable": [{}, {"nameStrindex": 3}], "locationTable": [{}, {"lines": [{"functionIndex": 1}]}], "stackTable": [{}, {"locationIndices": [1]}]}
    return json.dumps({"resourceProfiles": resources, "dictionary": dictionary}).encode()


def configure_collector(port: int, server: str) -> str:
    """Keeps only the chart's processors that need neither a kernel nor Kubernetes."""
    [config] = guest.parse_yaml(guest.render_chart()[0])
    steps = [name for name in config["service"]["pipelines"]["profiles"]["processors"] if name != "k8s_attributes"]
    return json.dumps({
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": f"127.0.0.1:{port}"}}}},
        "processors": {name: config["processors"][name] for name in steps},
        "exporters": {"otlp_http": {"endpoint": server}},
        "service": {"pipelines": {"profiles": {"receivers": ["otlp"], "processors": steps, "exporters": ["otlp_http"]}},
                    "telemetry": {"metrics": {"level": "none"}, "logs": {"level": "warn"}}},
    })


def send_when_listening(port: int, collector: subprocess.Popen[bytes]) -> None:
    for _ in exercised.attempts():
        assert collector.poll() is None, "the Collector has ended"
        try:
            status, text = exercised.ask(f"http://127.0.0.1:{port}/v1development/profiles", "POST", encode_request(), {"content-type": "application/json"})
        except OSError:
            continue
        assert status == 200, text
        return


def read_labels(url: str) -> dict[int, dict[str, str]]:
    """Waits for the Collector's request, and returns the labels of each case."""
    query = urllib.parse.urlencode({"query": "cpu{}", "groupBy": ["case", "service_name", "service.version", "k8s.node.name"], "limit": 100}, doseq=True)
    for _ in exercised.attempts():
        groups = json.loads(exercised.ask(f"{url}/api/v1/readings?{query}")[1]).get("groups", [])
        if len(groups) == len(CASES):
            return {int(group["labels"]["case"]): group["labels"] for group in groups}
    raise AssertionError("the Collector has not sent all processes")


def check() -> None:
    port = exercised.free_port()
    with exercised.server() as url, tempfile.NamedTemporaryFile("w", suffix=".yaml") as config:
        config.write(configure_collector(port, url))
        config.flush()
        command = [str(TOOLS / "otelcol"), f"--config={config.name}", "--feature-gates=service.profilesSupport"]
        with subprocess.Popen(command, env=os.environ | {"NODE_NAME": "node-1"}) as collector:
            try:
                send_when_listening(port, collector)
                labels = read_labels(url)
            finally:
                collector.kill()
    for at, (attributes, service, version) in enumerate(CASES):
        found = (labels[at]["service_name"], labels[at].get("service.version") or None, labels[at]["k8s.node.name"])
        assert found == (service, version, "node-1"), f"a process with {attributes} is stored as {found}"
    print(f"node: {len(CASES)} kinds of process outside pods have their names")
