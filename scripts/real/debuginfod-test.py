#!/usr/bin/env python3
"""Checks that the server resolves the function names of a stripped program through Debian's debuginfod. debuginfod listens on all interfaces, so the
test runs in a network namespace.

FLAMELAKE_BIN is the path of the server binary."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from ports import free_port

SOURCE = "int compute_prices(int n) { return 3 * n; }\nint main(int n, char **words) { return compute_prices(n); }\n"


def build(folder: pathlib.Path) -> tuple[str, int]:
    """Builds a stripped program and its debug file. Returns the build id, and the address of the test function."""
    run = lambda *command: subprocess.run(command, cwd=folder, input=SOURCE, capture_output=True, text=True, check=True).stdout
    run("gcc", "-g", "-Wl,--build-id", "-x", "c", "-o", "shop", "-")
    address = next(line.split()[0] for line in run("nm", "shop").splitlines() if line.endswith(" compute_prices"))
    run("objcopy", "--only-keep-debug", "shop", "shop.debug")
    run("strip", "shop")
    return re.findall(r"Build ID: (\w+)", run("readelf", "--notes", "shop"))[0], int(address, 16) + 4


def export(build_id: str, address: int) -> bytes:
    """Builds an OTLP request with one sample, as the OpenTelemetry eBPF profiler would send it."""
    dictionary = {
        "stringTable": ["", "cpu", "nanoseconds", "shop", "process.executable.build_id.gnu"],
        "attributeTable": [{}, {"keyStrindex": 4, "value": {"stringValue": build_id}}],
        "mappingTable": [{}, {"filenameStrindex": 3, "attributeIndices": [1]}],
        "locationTable": [{}, {"mappingIndex": 1, "address": address}], "stackTable": [{}, {"locationIndices": [1]}]}
    profile = {"sampleType": {"typeStrindex": 1, "unitStrindex": 2}, "periodType": {"typeStrindex": 1, "unitStrindex": 2},
               "timeUnixNano": time.time_ns() - 10**10, "durationNano": 10**10, "samples": [{"stackIndex": 1, "values": [10**9]}]}
    return json.dumps({"resourceProfiles": [{"scopeProfiles": [{"profiles": [profile]}]}], "dictionary": dictionary}).encode()


def check(folder: pathlib.Path) -> None:
    (build_id, address), port = build(folder), free_port()
    with subprocess.Popen(["debuginfod", "-F", f"--port={port}", "--database=:memory:", str(folder)], env={"PATH": os.defpath}, stderr=subprocess.DEVNULL) as debuginfod:
        try:
            # Retry quickly, because debuginfod may not have scanned its folder yet at the first request.
            flags = [f"--symbolizer.debuginfod-urls=http://127.0.0.1:{port}", "--symbolizer.debuginfod-retry-interval=1s"]
            with exercised.server(*flags) as url:
                answer = exercised.ask(f"{url}/v1development/profiles", "POST", export(build_id, address), {"content-type": "application/json"})
                assert answer[0] == 200, answer

                def read() -> dict[str, Any]:
                    return json.loads(exercised.ask(f"{url}/api/v1/readings?query=cpu%7B%7D&include=functions")[1])

                assert [row["binary"] for row in read()["unnamed_binaries"]] == ["shop"]
                end = time.monotonic() + 60
                while "unnamed_binaries" in (report := read()):
                    assert time.monotonic() < end, "timed out waiting for the function names from debuginfod"
                    time.sleep(0.2)
                assert [(row["function"], row["self"]["sum"]) for row in report["functions"]] == [("compute_prices", 10**9)], report
        finally:
            debuginfod.kill()
    print(f"debuginfod: shop!{address:#x} became compute_prices")


def main() -> None:
    if sys.argv[1:] != ["inside"]:
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "debuginfod"], check=True)
        root = ["sudo", "--preserve-env"] if os.geteuid() else []
        sys.exit(subprocess.call([*root, "unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, __file__, "inside"]))
    with tempfile.TemporaryDirectory() as folder:
        check(pathlib.Path(folder))


if __name__ == "__main__":
    main()
