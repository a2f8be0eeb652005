#!/usr/bin/env python3
"""Runs every `sh` block of the runbooks, each section against a fresh server with a little data. Blocks marked `sh,norun` require tools such as
kubectl, and are skipped. Every metric that a runbook mentions must exist.

Arguments select pages or sections by name. FLAMELAKE_BIN is the path of the server binary."""
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import runbooks

# Metrics that the test server does not export, because they appear only after their first increment or only in a cluster.
FOREIGN = {"flamelake_querier_replans_total"}


def metric_faults(text: str, known: set[str]) -> Iterator[str]:
    queried = [name for query in runbooks.queries(text) for name in runbooks.metric_names(query)]
    for name in queried + re.findall(r"`(flamelake_[a-z_]+)`", text):
        if name not in known and name not in FOREIGN:
            yield f"the metric {name} does not exist"


def run(text: str, known: set[str]) -> list[str]:
    faults = list(metric_faults(text, known))
    if not runbooks.blocks(text):
        return faults
    with tempfile.TemporaryDirectory() as bin_folder, exercised.server("--compactor.cleanup-interval=1s") as url:
        os.symlink(exercised.binary(), pathlib.Path(bin_folder, "flamelake"))
        exercised.exercise(url, rounds=1)
        data = re.findall(r"dir: (.*)", exercised.ask(url + "/config")[1])[0].strip()
        env = os.environ | {"PATH": f"{bin_folder}:{os.environ['PATH']}", "URL": url, "PUSH": url, "RING": url, "ADMIN": url, "TENANT": "anonymous", "CANARY": "canary", "PROFILE": str(exercised.PROFILE),
                            "STORE": f"--storage.filesystem.dir={data}", "STORE_OFFLINE": f"--storage.filesystem.dir={data}"}
        for block in runbooks.blocks(text):
            # By default, curl succeeds even on an HTTP error. Make it fail, so that an unknown route is detected.
            script = "set -eo pipefail\ncurl() { command curl --fail-with-body \"$@\"; }\n" + block
            done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, env=env, timeout=exercised.PATIENCE_SECONDS)
            if done.returncode:
                faults.append(f"{block.strip()!r} ends with {done.returncode}: {(done.stdout + done.stderr)[-300:]}")
    return faults


def main() -> None:
    known = exercised.series_names(exercised.exercised_scrape())
    wanted = set(sys.argv[1:])
    sections = [each for each in runbooks.sections() if not wanted or wanted & {each.page.removesuffix(".md"), each.title}]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        results = list(pool.map(lambda section: run(section.text, known), sections))
    failed = 0
    for section, faults in zip(sections, results):
        failed += bool(faults)
        for fault in faults:
            print(f"runbooks: {section.page}: {section.title}: {fault}")
    count = sum(len(runbooks.blocks(section.text)) for section in sections)
    print(f"runbooks: {len(sections)} sections, {count} blocks run, {failed} sections failed")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
