#!/usr/bin/env python3
"""Tests which processes count as members of a cluster (docs/design/members.md). FLAMELAKE_BIN names the server.

apart      starts processes with other storages on the etcd of a running cluster, and deletes the cluster's secret.
rotation   replaces the secret while profiles are pushed and a member restarts."""
import argparse
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import skips
from cluster import TOOLS, Cluster, secret

ROLES = {"front": "distributor,querier", "back": "ingester,store-gateway,compactor"}


class FolderCluster(Cluster):
    """A cluster whose storage is a folder, so that the test can read and copy it."""
    pushes = 0

    @property
    def storage(self) -> pathlib.Path:
        return self.folder / "storage"

    def start_all(self) -> None:
        self.etcd()
        for name in self.roles:
            self.role(name)

    def store(self) -> list[str]:
        return [f"--storage.filesystem.dir={self.storage}", "--log.url=bucket"]

    def push(self) -> None:
        """Pushes one sample, and does not retry."""
        status, text = exercised.ask(self.url("front") + "/ingest?name=shop", "POST", f"main;work{self.pushes} 1".encode())
        assert status == 200, text
        self.pushes += 1

    def check_total(self) -> None:
        query = urllib.parse.urlencode({"query": exercised.TYPE + "{}", "from": "now-1h", "until": int(time.time()) + 60})
        status, text = exercised.ask(f"{self.url('front')}/pyroscope/render?{query}")
        assert status == 200, text
        assert json.loads(text)["flamebearer"]["numTicks"] == self.pushes * 10_000_000, (self.pushes, text[:300])

    def admin(self, *words: str) -> str:
        return subprocess.check_output([self.binary, "admin", *words, *self.store(), f"--ring.etcd.endpoints={self.url('etcd')}"], text=True)


def keep_apart(cluster: FolderCluster) -> None:
    cluster.push()
    shutil.copytree(cluster.storage / "cluster", cluster.folder / "copy/cluster")
    for name in ("staging", "copy"):
        # It has the name of a running member, which it would displace.
        flags = [f"--storage.filesystem.dir={cluster.folder / name}", "--ring.instance-id=back"]
        cluster.roles[name] = "all"
        cluster.role(name, *flags)
        assert cluster.processes[name].wait(exercised.PATIENCE_SECONDS) != 0
        log = (cluster.logs / f"{name}.log").read_text()
        assert "give this one its own ring.etcd.prefix" in log, log
        cluster.role(name, *flags, f"--ring.etcd.prefix={name}")
        cluster.ready(name, exercised.PATIENCE_SECONDS)
        cluster.push()
        cluster.stop(name)
        assert not list((cluster.folder / name).glob("tenants/*/blocks/*"))
    cluster.check_total()

    stored = cluster.storage / "cluster/secret.json"
    before = stored.read_text()
    stored.unlink()
    assert any(stored.exists() for _ in exercised.attempts()), "no member has written the secret again"
    assert stored.read_text() == before

    backup = cluster.folder / "backup"
    cluster.admin("backup", f"--backup.filesystem.dir={backup}")
    key = json.loads(before)["certificates"][0]["key"].encode()
    files = [file for folder in (backup, cluster.storage / "tenants", cluster.logs) for file in folder.rglob("*") if file.is_file()]
    assert any(backup in file.parents for file in files)
    assert not [file for file in files if key in file.read_bytes()]


def rotate(cluster: FolderCluster) -> None:
    def is_admitted(name: str, certificate: str) -> bool:
        return secret.is_answered(secret.connect("127.0.0.1", cluster.port(f"{name}/grpc"), certificate))

    [old] = secret.read_certificates(cluster.storage)
    kept_open = secret.connect("127.0.0.1", cluster.port("back/grpc"), old)
    assert "stored a new secret" in cluster.admin("rotate-secret")
    _, new = secret.read_certificates(cluster.storage)
    cluster.stop("front")
    cluster.role("front")
    cluster.ready("front", exercised.PATIENCE_SECONDS)
    for _ in exercised.attempts():
        cluster.push()
        if not secret.is_answered(kept_open):
            break
    else:
        sys.exit("a connection with the old secret stays open")
    assert any(not any(is_admitted(name, old) for name in ROLES) for _ in exercised.attempts()), "the old secret is still accepted"
    assert all(is_admitted(name, new) for name in ROLES)
    cluster.push()
    cluster.check_total()
    print(f"{cluster.pushes} pushes during the rotation, each stored once")


def main() -> None:
    scenarios = {"apart": keep_apart, "rotation": rotate}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", choices=scenarios)
    name = parser.parse_args().scenario
    if not (TOOLS / "etcd").exists():
        return skips.report("tool", f"the test of members: {name}", "etcd is not installed")
    with tempfile.TemporaryDirectory() as folder:
        cluster = FolderCluster(folder, ROLES)
        with cluster:
            scenarios[name](cluster)


if __name__ == "__main__":
    main()
