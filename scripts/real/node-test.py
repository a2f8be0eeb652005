#!/usr/bin/env python3
"""Runs the OpenTelemetry Collector with the chart's configuration on a real Linux in QEMU, and checks what Flamelake makes of its requests.

eBPF programs are loaded only into the guest's kernel. The guest takes about ten minutes of one core. FLAMELAKE_BIN names the server."""
import argparse
import base64
import gzip
import json
import pathlib
import platform
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from node import guest, names

import exercised
import node_checks
import node_recording
import skips
from agent_recordings import SERVER_FLAGS, Request, find_faults
from node_recording import NodeRecording, Report

KEPT = guest.FOLDER / "recording.xz"
HEADERS_OF_COMPRESSION = {"Accept-Encoding", "Content-Encoding", "Content-Length"}
SOURCES_WITH_FAULTS = {"shop": "shop/shop.go", "checkout": "checkout.py"}


def parse_lines(lines: list[str]) -> NodeRecording:
    """Turns the output of the guest's kubelet into a recording. Its requests are decompressed, because xz then finds what they have in common."""
    rows = [json.loads(line) for line in lines]
    if rows[-1:] != [{"begins": "end"}]:
        sys.exit(f"the guest has not finished its story. Its console ends with:\n{(guest.FOLDER / 'console.log').read_text(errors='replace')[-6000:]}")
    reports = []
    for row in rows:
        if "body" in row:
            headers = {name.lower(): values[0] for name, values in row["headers"].items() if name not in HEADERS_OF_COMPRESSION}
            request = Request(row["path"], headers, gzip.decompress(base64.b64decode(row["body"])))
            reports.append(Report(row["part"], row["at_ms"], row["cpu_us"], request))
    [trace] = [row["trace"] for row in rows if "trace" in row]
    faults = {service: find_faults((guest.SOURCES / source).read_text()) for service, source in SOURCES_WITH_FAULTS.items()}
    return NodeRecording(reports, trace, faults)


def record() -> None:
    for step in ("chart", "collector", "guest"):
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", step], check=True)
    names.check()
    guest.build()
    print(f"node: booting the guest, whose console is {guest.FOLDER / 'console.log'}", flush=True)
    node_recording.write(KEPT, parse_lines(guest.boot()))


def can_build_guest() -> bool:
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        return False
    return platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--again", action="store_true", help=f"do not boot, but check the requests of the last run, which are kept in {KEPT}")
    parser.add_argument("--renew", action="store_true", help="if the checks pass, replace the recording that `make test` replays")
    arguments = parser.parse_args()
    if not arguments.again:
        if not can_build_guest():
            return skips.report("machine", "node-test", "the guest is made of the kernel and the programs of Debian 12 for x86-64")
        record()
    recording = node_recording.read(KEPT)
    with exercised.server(*SERVER_FLAGS) as url:
        wrong = node_checks.replay_and_check_cpu(url, recording) + node_checks.replay_and_check_waits(url, recording)
    if wrong:
        sys.exit("\n".join(wrong))
    if arguments.renew:
        shutil.copyfile(KEPT, node_recording.COMMITTED)


if __name__ == "__main__":
    main()
