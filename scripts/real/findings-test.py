#!/usr/bin/env python3
"""Checks the findings on a real Go program and a real Java program, whose recordings are shifted in time. Takes eight minutes.

Each has a slower second version, an unchanged third one, a leak, a harmless cache and changing load (scripts/real/findings).
Needs Go, Maven and JDK 25. FLAMELAKE_BIN names the server. If RECORDING names a file, it is written once and then reused."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from findings import recordings

import exercised

FLAGS = ["--validation.reject-older-than=0", "--distributor.ingestion-rate-limit-mb=0", "--findings.interval=2s"]


def flamelake(url: str, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([exercised.binary(), *words, "--url", url], capture_output=True, text=True)


def check(url: str) -> bool:
    # Flush first, because the background search for findings discovers tenants in the bucket. It evaluates the versions that are still running
    # without an explicit refresh.
    exercised.ask(f"{url}/ingester/flush", "POST", b"")
    live = [flamelake(url, "release", service, "1.2.0", "--wait", "--interval", "1s", "--timeout", "1m") for service in ("go-shop", "java-shop")]
    listed = flamelake(url, "findings", "--refresh", "2d", "--all")
    print(listed.stdout + listed.stderr)
    findings = json.loads(flamelake(url, "findings", "--all", "--output", "json").stdout)["findings"]
    results = [(f"the live watch passes unchanged code: {release.stdout}", release.returncode == 0) for release in live]
    for language, prefix in [("go", "main"), ("java", "Shop")]:
        own = [finding for finding in findings if finding["service"].startswith(language) and finding["kind"] != "advice"]
        seen = sorted((finding["kind"], finding["service"], finding["version"], finding["function"]) for finding in own)
        leak = ("leak", f"{language}-sessions", "1.0.0", f"{prefix}.rememberVisit")
        regression = ("regression", f"{language}-shop", "1.1.0", f"{prefix}.applyDiscounts")
        results += [
            (f"{language}: applyDiscounts leads the regression", regression in seen),
            (f"{language}: rememberVisit leads the leak", leak in seen),
            (f"{language}: there is no other alarm", set(seen) <= {leak, regression}),
            (f"{language}: the cache is not named", "cachePicture" not in json.dumps(own)),
        ]
        for version, code in [("1.1.0", 4), ("1.2.0", 0)]:
            release = flamelake(url, "release", f"{language}-shop", version, "--wait", "--timeout", "1m")
            print(release.stdout)
            results.append((f"{language}: release {version} ends with exit code {code}", release.returncode == code))
    for name, holds in results:
        print("ok " if holds else "NOT", name)
    return all(holds for _, holds in results)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(os.environ.get("RECORDING") or f"{folder}/uploads.jsonl")
        if not file.exists():
            recordings.record(file)
        with exercised.server(*FLAGS) as url:
            print(recordings.replay(file, url), "uploads were replayed")
            sys.exit(not check(url))


if __name__ == "__main__":
    main()
