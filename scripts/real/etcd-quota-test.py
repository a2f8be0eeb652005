#!/usr/bin/env python3
"""Pushes to a server with `log.arbiter: etcd`, whose etcd has a small quota.

1. With etcd's defaults, the server must warn before etcd is full. The pushes are counted until one fails.
2. With the flags that the manual gives, etcd must stay below its quota through ten times as many pushes.

The second part pushes as often as two busy ingesters write their logs. To save time, it runs --speed times faster, and shortens etcd's retention by the
same factor. It takes three minutes, or half an hour with --speed=1. FLAMELAKE_BIN names the server."""
import argparse
import contextlib
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster.processes import TOOLS

QUOTA_BYTES = 512 << 10
PUSHES_PER_SECOND = 8
WARNING = "etcd uses more than half of its quota"


@dataclass
class Installation:
    url: str
    etcd_url: str
    log: pathlib.Path

    def push(self, number: int) -> bool:
        return exercised.ask(f"{self.url}/ingest?name=shop", "POST", f"main;work {number + 1}\n".encode())[0] == 200

    def read_etcd_bytes(self) -> int:
        """Returns the size of etcd's file, which is what its quota limits."""
        found = re.search(r"^etcd_mvcc_db_total_size_in_bytes (\S+)", exercised.ask(f"{self.etcd_url}/metrics")[1], re.M)
        assert found, "etcd does not report its size"
        return int(float(found[1]))


@contextlib.contextmanager
def running(etcd_flags: list[str]) -> Iterator[Installation]:
    client, peer, url = (f"http://127.0.0.1:{exercised.free_port()}" for _ in range(3))
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        log = pathlib.Path(folder, "server.log")
        etcd = [str(TOOLS / "etcd"), f"--data-dir={folder}/etcd", "--unsafe-no-fsync", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}",
                f"--quota-backend-bytes={QUOTA_BYTES}", *etcd_flags]
        server = [exercised.binary(), "--storage.backend=in-memory", "--log.arbiter=etcd", "--log.flush-interval=1ms", f"--ring.etcd.endpoints={client}",
                  "--ring.instance-addr=127.0.0.1", "--ring.lease-ttl=2s", "--server.http-listen-address=127.0.0.1", f"--server.http-listen-port={url.rpartition(':')[2]}",
                  "--server.grpc-listen-address=127.0.0.1", f"--server.grpc-listen-port={exercised.free_port()}"]
        for command, path in ((etcd, pathlib.Path(folder, "etcd.log")), (server, log)):
            process = stack.enter_context(subprocess.Popen(command, stdout=open(path, "w"), stderr=subprocess.STDOUT))
            stack.callback(process.kill)
        assert exercised.is_ready(url, process), log.read_text()
        yield Installation(url, client, log)


def pace(pushes_per_second: float) -> Iterator[int]:
    """Counts from 0, at most at this rate. It does not catch up after a delay."""
    number = 0
    while True:
        begun = time.monotonic()
        yield number
        number += 1
        time.sleep(max(0.0, begun + 1 / pushes_per_second - time.monotonic()))


def count_pushes_that_fill() -> int:
    with running([]) as installation:
        for number in pace(100):
            had_warned = WARNING in installation.log.read_text()
            if not installation.push(number):
                break
            assert number < QUOTA_BYTES // 100, "etcd does not fill up"
        assert had_warned, "the server did not warn before the first push failed"
        assert "etcd has reached its quota" in installation.log.read_text(), installation.log.read_text()[-2000:]
    print(f"etcd-quota: without compaction, {number} pushes fill {QUOTA_BYTES} bytes, and the server warns before", flush=True)
    return number


def read_flags_of_manual(speed: int) -> list[str]:
    page = (exercised.ROOT / "docs/operations/cluster.md").read_text()
    found = re.search(r"(--auto-compaction-mode=\w+) --auto-compaction-retention=(\d+)m", page)
    assert found, "the manual does not give the flags of etcd"
    return [found[1], f"--auto-compaction-retention={int(found[2]) * 60 // speed}s"]


def stay_below_the_quota(pushes: int, speed: int) -> None:
    flags = read_flags_of_manual(speed)
    with running(flags) as installation:
        for number in pace(PUSHES_PER_SECOND * speed):
            if number == pushes:
                break
            assert installation.push(number), f"push {number} failed: {installation.log.read_text()[-2000:]}"
        # The file never shrinks, so its last size is its largest.
        size = installation.read_etcd_bytes()
    assert size < QUOTA_BYTES, f"etcd has {size} bytes"
    print(f"etcd-quota: with {' '.join(flags)}, etcd has at most {size} bytes through {pushes} pushes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--speed", type=int, default=12, choices=range(1, 21), metavar="FACTOR")
    speed = parser.parse_args().speed
    subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "etcd_server"], check=True)
    stay_below_the_quota(10 * count_pushes_that_fill(), speed)


if __name__ == "__main__":
    main()
