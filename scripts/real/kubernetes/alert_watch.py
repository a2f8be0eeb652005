"""A Prometheus that scrapes a release as the chart's monitors do, and evaluates the alerts without changes."""
import functools
import json
import subprocess
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Self

from helm_release import CHART, Object, Release, require, wait_until

import exercised
from cluster import TOOLS
from ports import free_port

# The job of each port, by its number. The first is the admin port of a server.
JOBS = {4041: "flamelake", 4043: "flamelake-canary"}
REFRESH_SECONDS = 15


class AlertWatch:
    def __init__(self, release: Release) -> None:
        self.release = release
        self.address = f"127.0.0.1:{free_port()}"
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.discover)

    def __enter__(self) -> Self:
        folder = self.release.folder
        job = {"job_name": "pods", "file_sd_configs": [{"files": ["targets.json"]}]}
        config = {"global": {"scrape_interval": "15s", "evaluation_interval": "15s"}, "rule_files": [f"{CHART}/files/alerts/*.yaml"], "scrape_configs": [job]}
        (folder / "prometheus.yaml").write_text(json.dumps(config))
        self.process = subprocess.Popen([TOOLS / "prometheus", f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/tsdb",
                                         f"--web.listen-address={self.address}", "--log.level=error"])
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.thread.join()
        self.process.kill()
        self.process.wait()

    def discover(self) -> None:
        """Keeps the list of targets current. Debian's Prometheus cannot ask Kubernetes for them."""
        draft = self.release.folder / "targets.draft"
        while not self.over.wait(REFRESH_SECONDS):
            draft.write_text(json.dumps([target for pod in self.release.pods() for target in self.targets_of(pod)]))
            draft.rename(draft.with_suffix(".json"))

    def targets_of(self, pod: Object) -> Iterator[Object]:
        for port in pod["spec"]["containers"][0].get("ports", []):
            number = port["containerPort"]
            if number in JOBS and pod["status"]["phase"] == "Running" and "podIP" in pod["status"]:
                labels = {"job": JOBS[number], "namespace": self.release.namespace, "pod": pod["metadata"]["name"]}
                yield {"targets": [f"{pod['status']['podIP']}:{number}"], "labels": labels}

    def query(self, expression: str) -> list[Object]:
        status, text = exercised.ask(f"http://{self.address}/api/v1/query?{urllib.parse.urlencode({'query': expression})}")
        require(status == 200, text)
        return [series["metric"] for series in json.loads(text)["data"]["result"]]

    def require_silence(self) -> str:
        require(self.thread.is_alive(), "the list of targets was not kept current")
        for metric in ("flamelake_ingester_peers_recovered_total", "flamelake_compactor_cleanups_total", "flamelake_canary_failing"):
            # A new pod is discovered and scraped only after up to two intervals.
            wait_until(functools.partial(self.query, f"count_over_time({metric}[1d])"), f"Prometheus has seen {metric}, without which its silence proves nothing")
        fired = self.query('count_over_time(ALERTS{alertstate="firing"}[1d])')
        require(not fired, f"alerts fired without a cause: {fired}")
        return "no alert has fired"
