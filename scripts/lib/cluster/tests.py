"""Tests of the `cluster` package. `make test` runs them with `PYTHONPATH=scripts python3 -m unittest cluster.tests`. They require the server, etcd
and MinIO or versitygw, and report a skip otherwise."""
import os
import shutil
import tempfile
import unittest

import exercised
import skips
from cluster import TOOLS, Cluster, Processes

S3_SERVER = "minio" if os.access(TOOLS / "minio", os.X_OK) else "versitygw"
HAS_TOOLS = all(os.access(TOOLS / tool, os.X_OK) for tool in ("etcd", S3_SERVER))


def ask(cluster: Cluster, name: str, path: str, body: bytes | None = None) -> tuple[int, str]:
    return exercised.ask(cluster.url(name) + path, "POST" if body else "GET", body)


class Ports(unittest.TestCase):
    def test_a_name_keeps_its_port(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            processes = Processes(folder, {"given": 7})
            self.assertEqual(processes.url("given"), "http://127.0.0.1:7")
            self.assertEqual(processes.port("other"), processes.port("other"))


class RealCluster(unittest.TestCase):
    def setUp(self) -> None:
        if not HAS_TOOLS:
            reason = f"etcd or an S3 server is not in {TOOLS}"
            # scripts/lib/install-tools.sh builds versitygw with Go if it cannot get MinIO.
            is_installable = shutil.which("apt-get") and shutil.which("go")
            skips.report("tool" if is_installable else "machine", self.id(), reason)
            self.skipTest(reason)

    def test_members_share_profiles_and_end_with_the_cluster(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            with Cluster(folder, {"a": "all", "b": "all"}, flags_of=lambda _, name: [f"--ring.instance-zone=of-{name}"], s3_server=S3_SERVER) as cluster:
                started = dict(cluster.processes)
                self.assertEqual(ask(cluster, "a", "/ingest?name=shop&from=now-1m&until=now", b"main;sell 7\n")[0], 200)
                query = "/pyroscope/render?query=process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds%7B%7D&from=now-1h&until=now&format=json"
                self.assertIn('"sell"', ask(cluster, "b", query)[1])
                self.assertIn("of-a", ask(cluster, "b", "/ring")[1])
                cluster.stop("a")
                cluster.role("a", "--ring.instance-zone=elsewhere")
                cluster.ready("a")
                self.assertIn("elsewhere", ask(cluster, "b", "/ring")[1])
                self.assertIn('"sell"', ask(cluster, "a", query)[1])
                started |= {"a again": cluster.processes["a"]}
            self.assertEqual([name for name, process in started.items() if process.returncode is None], [])

    def test_a_process_that_cannot_start_ends_all_and_says_why(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            cluster = Cluster(folder, {"a": "all"}, ["--no-such-key=1"], s3_server=S3_SERVER)
            with self.assertRaisesRegex(SystemExit, "a is not ready: .*no-such-key"):
                cluster.__enter__()
            self.assertEqual(cluster.processes, {})


if __name__ == "__main__":
    unittest.main()
