#!/usr/bin/env python3
"""Runs every query of every dashboard on a real Prometheus that scrapes a busy server. Each query must be valid and return data.

Tracing is enabled, without a receiver, so that the server exposes OpenMetrics. Prometheus must then have scraped exemplars. Requires prometheus, and
takes about 15 seconds."""
import json
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

FOLDER = exercised.ROOT / "deploy/dashboards"
FLAGS = ["--compactor.compaction-interval=1s", "--compactor.cleanup-interval=1s", "--compactor.blocks-per-merge-max=2",
         "--testing.storage-faults=get tenants/ fail every:7", f"--tracing.otlp-endpoint=http://127.0.0.1:{exercised.free_port()}"]


def queries() -> Iterator[tuple[str, str, str]]:
    for path in sorted(FOLDER.glob("*.json")):
        for panel in json.loads(path.read_text())["panels"]:
            for target in panel.get("targets", []):
                query = target["expr"].replace("$namespace", ".*").replace("$__rate_interval", "5m")
                yield path.stem, panel["title"], query


def ask(url: str, query: str) -> str | None:
    _, text = exercised.ask(f"{url}/api/v1/query?" + urllib.parse.urlencode({"query": query}))
    answer = json.loads(text)
    if answer["status"] != "success":
        return f"is refused: {answer['error']}"
    values = [each["value"][1] for each in answer["data"]["result"]]
    if not values:
        return "has no data"
    return None if any(value != "NaN" for value in values) else "is not a number"


def exemplars(url: str) -> str | None:
    """Returns None if Prometheus has an exemplar with a trace id, and an error message otherwise."""
    query = urllib.parse.urlencode({"query": "flamelake_request_duration_seconds_bucket", "start": time.time() - 600, "end": time.time() + 60})
    found = json.loads(exercised.ask(f"{url}/api/v1/query_exemplars?{query}")[1]).get("data") or []
    traces = {each["labels"].get("trace_id") for series in found for each in series["exemplars"]}
    return None if any(len(trace or "") == 32 for trace in traces) else f"Prometheus has no exemplar: {found}"


def main() -> None:
    with exercised.server(*FLAGS) as url, exercised.server_with_certificate() as secured, tempfile.TemporaryDirectory() as scratch:
        port = exercised.free_port()
        prometheus = f"http://127.0.0.1:{port}"
        config = pathlib.Path(scratch, "prometheus.yml")
        objectives = pathlib.Path(scratch, "objectives.yaml")
        objectives.write_text((exercised.ROOT / "deploy/alerts/objectives.yaml").read_text().replace("interval: 1m", "interval: 1s"))
        config.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "rule_files": [str(objectives)], "scrape_configs": [
            {"job_name": "flamelake", "static_configs": [{"targets": [each.removeprefix("http://") for each in (url, secured)]}]}]}))
        process = subprocess.Popen(["prometheus", f"--config.file={config}", f"--storage.tsdb.path={scratch}/data",
                                    f"--web.listen-address=127.0.0.1:{port}", "--log.level=error", "--enable-feature=exemplar-storage"])
        try:
            faults = ["no dashboard query has run yet"]
            # Rates need counters that change between two scrapes, so keep generating load until every panel has data.
            for _ in exercised.attempts():
                exercised.exercise(url, rounds=2)
                time.sleep(1)
                try:
                    faults = [f"{board}: {title} {fault}: {query}" for board, title, query in queries()
                              for fault in [ask(prometheus, query)] if fault]
                    faults += filter(None, [exemplars(prometheus)])
                except OSError:
                    continue  # Prometheus is not up yet
                if not faults:
                    break
        finally:
            process.terminate()
            process.wait(exercised.PATIENCE_SECONDS)
    for each in faults:
        print(f"dashboards: {each}")
    print(f"dashboards: {len(list(queries()))} queries, {len(faults)} failed")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
