#!/usr/bin/env python3
"""Checks that a server in a small container is never killed for lack of memory. The server has its default settings, except for the tenant rate
limit, which would reject the load.

For each memory limit, it runs the load of docs/benchmarks.md over 64 connections, 40 concurrent uploads of 30 MB, and flame graphs of all services
while blocks are merged. It prints a table, which docs/design/memory.md summarises.

Usage: scripts/drill/small-containers.py [MIB…] (default: 256 512 1024). Requires Linux with cgroups, root, and `make build` (FLAMELAKE_BIN, with
flamelake-loadgen in the same folder)."""
import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cgroup import Container

UPLOADS, UPLOAD_BYTES = 40, 30_000_000
# Even the smallest of these servers accepts this number of stacks in a profile.
STACKS = 15_000
LOADGEN = pathlib.Path(os.environ.get("FLAMELAKE_LOADGEN", pathlib.Path(exercised.binary()).with_name("flamelake-loadgen")))


def stacks() -> bytes:
    """Generates 30 MB of folded stacks, like a long recording of a large program."""
    lines, size, count = [], 0, 0
    while size < UPLOAD_BYTES:
        at = count % STACKS
        lines.append(";".join(f"com.example.shop.module{at * 7 % (11 + depth * 13)}.Service.handle{depth}" for depth in range(24)) + f";leaf{at} 1\n")
        size, count = size + len(lines[-1]), count + 1
    return "".join(lines).encode()


def statuses(answers: collections.Counter[int]) -> str:
    return ", ".join(f"{count} × {status or 'no answer'}" for status, count in sorted(answers.items())) or "none"


class Day:
    def __init__(self, url: str, process: subprocess.Popen[bytes]) -> None:
        self.url, self.process = url, process

    def status(self, path: str, method: str = "GET", body: bytes | None = None) -> int:
        """Sends a request and returns its HTTP status, or 0 if there is no response, for example because the server was killed."""
        try:
            return exercised.ask(self.url + path, method, body)[0]
        except OSError:
            return 0

    def load(self) -> str:
        """Pushes the standard load over 64 connections, and returns a summary for the table."""
        done = subprocess.run([LOADGEN, "--url", self.url, "--runs", "1", "--flush"], capture_output=True, text=True, timeout=600)
        pushed, refused = re.search(r"^(\d+) profiles", done.stderr, re.M), re.search(r"^(\d+) of \d+ pushes were refused", done.stderr, re.M)
        return f"{pushed[1]} profiles, {refused[1] if refused else 'none'} refused" if pushed else done.stderr.strip()[-80:]

    def uploads(self, body: bytes) -> str:
        answers: collections.Counter[int] = collections.Counter()

        def upload(number: int) -> None:
            status = self.status(f"/ingest?name=upload{number}&format=folded&from={int(time.time()) - 10}&until={int(time.time())}", "POST", body)
            answers[status] += 1
        threads = [threading.Thread(target=upload, args=(number,)) for number in range(UPLOADS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return statuses(answers)

    def questions(self) -> str:
        """Queries a whole day of all services while blocks are flushed and merged."""
        answers: collections.Counter[int] = collections.Counter()
        for _ in range(10):
            self.status("/ingester/flush", "POST")
            query = urllib.parse.urlencode({"query": exercised.TYPE + "{}", "from": "now-24h", "until": "now"})
            answers[self.status(f"/pyroscope/render?{query}")] += 1
            time.sleep(1)
        return statuses(answers)

    def peak(self) -> int:
        found = re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{self.process.pid}/status").read_text())
        return int(found[1]) // 1024 if found else 0


@contextlib.contextmanager
def contained(container: Container) -> Iterator[Day]:
    with tempfile.TemporaryDirectory() as scratch:
        port = exercised.free_port()
        process = subprocess.Popen(
            [exercised.binary(), "--target=all", f"--storage.filesystem.dir={scratch}/data", "--server.http-listen-address=127.0.0.1",
             f"--server.http-listen-port={port}", "--distributor.ingestion-rate-limit-mb=0", "--log.level=error"], preexec_fn=container.enter, stdout=subprocess.DEVNULL)
        try:
            url = f"http://127.0.0.1:{port}"
            if not exercised.is_ready(url, process):
                sys.exit("the server does not start")
            yield Day(url, process)
        finally:
            process.send_signal(signal.SIGTERM)
            process.wait(150)


def main() -> int:
    body, killed = stacks(), 0
    print("| container | load | 40 uploads of 30 MB | flame graphs of all services, with merges | peak of the process | killed | serves afterwards |\n|---|---|---|---|---|---|---|")
    for mebibytes in map(int, sys.argv[1:] or ["256", "512", "1024"]):
        container = Container("small", mebibytes << 20)
        try:
            with contained(container) as day:
                load, uploads, questions = day.load(), day.uploads(body), day.questions()
                lives = day.process.poll() is None
                serves = lives and exercised.ask(day.url + "/ready")[0] == 200 and exercised.ask(f"{day.url}/ingest?name=after&from={int(time.time())}", "POST", b"a;b 1")[0] == 200
                print(f"| {mebibytes} MiB | {load} | {uploads} | {questions} | {day.peak() if lives else '?'} MiB | {container.kills()} | {'yes' if serves else 'no'} |", flush=True)
                killed += container.kills() + (not serves)
        finally:
            container.remove()
    return killed


if __name__ == "__main__":
    sys.exit(1 if main() else 0)
