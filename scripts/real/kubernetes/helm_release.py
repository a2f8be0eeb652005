"""A release of the chart in a namespace of its own, on the node of scripts/lib/kube-node.sh."""
import json
import os
import pathlib
import subprocess
import time
from collections.abc import Callable
from typing import Any

import exercised

CHART = exercised.ROOT / "helm/flamelake"
# The timeout for every wait. It is generous, because the machine may be busy.
PATIENCE_SECONDS = 420
POOL = {"pool": "profiling"}
# The node is tainted, so a pod that ignores the tolerations does not start.
COMMON: dict[str, Any] = {
    "global": {"imageRegistry": os.environ["REGISTRY"], "imagePullSecrets": [{"name": "pull"}]},
    "flamelake": {"image": {"tag": "old"}, "nodeSelector": POOL, "tolerations": [{"key": "pool", "operator": "Exists"}],
                  "probes": {"startup": {"periodSeconds": 1, "failureThreshold": 600}, "readiness": {"periodSeconds": 2, "failureThreshold": 5}}},
}
Object = dict[str, Any]


def require(condition: object, what: str) -> None:
    if not condition:
        raise AssertionError(what)


def run(*command: str, stdin: str | None = None, succeeds: bool = True) -> str:
    """Returns the output of a command. If it is expected to fail, its errors are returned too."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS)
    require((done.returncode == 0) == succeeds, f"{' '.join(command)} ended with {done.returncode}: {done.stdout[-1500:]}{done.stderr[-1500:]}")
    return done.stdout if succeeds else done.stdout + done.stderr


def wait_until(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        require(time.monotonic() < end, f"timed out waiting until {what}")
        time.sleep(2)


def prepare_node() -> None:
    """Labels and taints the node. Removing its host name label lets the single node run all etcd members despite their anti-affinity."""
    run("kubectl", "label", "--overwrite", "node", "node", "kubernetes.io/hostname-", "topology.kubernetes.io/zone=here", "pool=profiling")
    run("kubectl", "taint", "--overwrite", "node", "node", "pool=profiling:NoSchedule")


def is_ready(pod: Object) -> bool:
    conditions = pod["status"].get("conditions", [])
    return "deletionTimestamp" not in pod["metadata"] and any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


class Release:
    """A Helm release of the chart in its own namespace. The release name is always `flamelake`."""

    def __init__(self, namespace: str, folder: pathlib.Path) -> None:
        self.namespace, self.folder = namespace, folder
        self.began = time.monotonic()
        run("kubectl", "create", "namespace", namespace)
        run("kubectl", "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("create", "secret", "generic", "pull", "--type=kubernetes.io/dockerconfigjson", '--from-literal=.dockerconfigjson={"auths": {}}')

    def say(self, text: str) -> None:
        print(f"kubernetes: {self.namespace}: {time.monotonic() - self.began:4.0f} s  {text}")

    def kubectl(self, *words: str, stdin: str | None = None, succeeds: bool = True) -> str:
        return run("kubectl", f"--namespace={self.namespace}", *words, stdin=stdin, succeeds=succeeds)

    def helm(self, verb: str, *words: str, succeeds: bool = True) -> str:
        return run("helm", verb, "flamelake", f"--namespace={self.namespace}", f"--timeout={PATIENCE_SECONDS}s", *words, succeeds=succeeds)

    def values(self, *layers: Object) -> list[str]:
        """Returns the Helm flags that apply these layers of values."""
        flags = []
        for number, layer in enumerate(layers):
            file = self.folder / f"values-{number}.json"
            file.write_text(json.dumps(layer))
            flags.append(f"--values={file}")
        return flags

    def install(self, shipped: str, values: Object) -> None:
        self.helm("install", str(CHART), "--wait", f"--values={CHART / shipped}", *self.values(COMMON, values))

    def upgrade(self, values: Object, *flags: str, succeeds: bool = True) -> str:
        return self.helm("upgrade", str(CHART), "--reset-then-reuse-values", "--wait", *self.values(values), *flags, succeeds=succeeds)

    def revision(self) -> str:
        return str(json.loads(run("helm", "status", "flamelake", f"--namespace={self.namespace}", "--output=json"))["version"])

    def test(self) -> None:
        require("pushed a profile and found it" in self.helm("test", "--logs"), "helm test --logs does not show the log of the test")

    def uninstall(self) -> float:
        """Uninstalls the release, and returns the seconds until all its pods have stopped."""
        began = time.monotonic()
        self.helm("uninstall")
        running = ("pods", "--selector=app.kubernetes.io/instance=flamelake", "--field-selector=status.phase=Running")
        wait_until(lambda: not self.get(*running)["items"], "the pods have stopped")
        return time.monotonic() - began

    def get(self, *words: str) -> Object:
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def pods(self, component: str = "") -> list[Object]:
        """Returns the pods whose component label starts with `component`."""
        return [pod for pod in self.get("pods")["items"] if pod["metadata"]["labels"].get("app.kubernetes.io/component", "").startswith(component)]

    def url(self, service: str, port: int = 4040) -> str:
        return f"http://{self.get('service', service)['spec']['clusterIP']}:{port}"

    def await_pods(self, component: str, count: int) -> None:
        wait_until(lambda: [is_ready(pod) for pod in self.pods(component)] == [True] * count, f"{count} pods of {component} are ready")

    def require_image(self, component: str, count: int, tag: str) -> None:
        """Checks, without waiting, that a component has `count` ready pods with the image `tag`."""
        found = [(pod["status"]["containerStatuses"][0]["image"].rpartition(":")[2], is_ready(pod)) for pod in self.pods(component)]
        require(found == [(tag, True)] * count, f"expected {count} ready pods of {component} with the image {tag}, found {found}")

    def describe(self) -> str:
        """Returns the state of the pods and the recent warnings, for diagnosing a failure."""
        text = self.kubectl("get", "pods,statefulsets,jobs,pvc") + self.kubectl("get", "events", "--field-selector=type=Warning")[-3000:]
        for pod in self.pods():
            if not is_ready(pod):
                command = ["kubectl", "logs", f"--namespace={self.namespace}", pod["metadata"]["name"], "--all-containers", "--ignore-errors", "--prefix", "--tail=15"]
                text += subprocess.run(command, capture_output=True, text=True).stdout
        return text
