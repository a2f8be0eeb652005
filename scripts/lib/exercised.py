#!/usr/bin/env python3
"""Starts a server, makes it do a little of everything, and prints what /metrics says then: the names that really exist.
Used by metrics-page.py, alerts-check.py and dashboards-check.py. FLAMELAKE_BIN names the server."""
import contextlib
import functools
import http.client
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

from ports import free_port as free_port

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROFILE = ROOT / "helm/flamelake/files/test.pprof"
# How long a test waits for something that normally takes seconds. It is long, because the machine may be busy, and only a failure uses it up.
PATIENCE_SECONDS = 300
TYPE = "process_cpu:cpu:nanoseconds:cpu:nanoseconds"


def binary() -> str:
    target = os.environ.get("CARGO_TARGET_DIR", os.path.expanduser("~/.cache/flamelake/target"))
    found = os.environ.get("FLAMELAKE_BIN") or f"{target}/release/flamelake"
    if not os.access(found, os.X_OK):
        sys.exit(f"{found} is no server: build it (make build) or set FLAMELAKE_BIN")
    return found


def ask(url: str, method: str = "GET", body: bytes | None = None, headers: dict[str, str] | None = None, timeout_seconds: float = 30) -> tuple[int, str]:
    """(status, text); refusals are answers too."""
    request = urllib.request.Request(url, data=body, method=method, headers=headers or {})
    try:
        with urllib.request.urlopen(request, timeout=timeout_seconds) as response:
            return response.status, response.read().decode(errors="replace")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode(errors="replace")


@functools.cache
def _connect_for_metrics(url: str) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=PATIENCE_SECONDS)


def poll_metrics(url: str) -> str:
    """Keeps its connection, because the server searches all sockets of the machine for the user of each new one."""
    connection = _connect_for_metrics(url)
    try:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException):
        # The server has restarted, or closed an old connection.
        connection.close()
        return ask(url + "/metrics")[1]


def certificate(folder: str | pathlib.Path, name: str = "own", days: int = 2) -> tuple[pathlib.Path, pathlib.Path]:
    """Files of a new certificate that signed itself, and of its key: (certificate, key)."""
    found = pathlib.Path(folder, f"{name}.pem"), pathlib.Path(folder, f"{name}.key")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", str(days), "-subj",
                    "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-out", found[0], "-keyout", found[1]],
                   check=True, capture_output=True)
    return found


def rules_flags(port: int) -> list[str]:
    """Recording rules, whose samples nobody takes: the server itself answers 404."""
    return ["--tenant-settings.recording-rules.enabled=true", f"--recording-rules.remote-write-url=http://127.0.0.1:{port}/nobody",
            "--recording-rules.interval=1s", "--recording-rules.delay=1s"]


def make_rule(url: str, metric: str = "profiles_cpu") -> None:
    """A recording rule of all CPU profiles, if there is none."""
    def call(method: str, body: dict[str, Any]) -> tuple[int, str]:
        return ask(f"{url}/settings.v1.RecordingRulesService/{method}", "POST", json.dumps(body).encode(), {"content-type": "application/json"})
    if metric not in call("ListRecordingRules", {})[1]:
        status, text = call("UpsertRecordingRule", {"metricName": metric, "matchers": [f'{{__profile_type__="{TYPE}"}}'], "groupBy": ["service_name"]})
        assert status == 200, text


def attempts(pause_seconds: float = 0.1) -> Iterator[None]:
    """Yields once per attempt, with a pause between two, until PATIENCE_SECONDS have passed. The caller leaves the loop when its condition holds."""
    end = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < end:
        yield
        time.sleep(pause_seconds)


def is_ready(url: str, process: subprocess.Popen[str] | subprocess.Popen[bytes]) -> bool:
    """Waits until the server answers; false if it ends first, or does not within PATIENCE_SECONDS."""
    for _ in attempts():
        with contextlib.suppress(OSError):
            if ask(url + "/ready")[0] == 200:
                return True
        if process.poll() is not None:
            return False
    return False


def varint(number: int) -> bytes:
    """As protobuf and the binary trees of /ingest write it."""
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out) + bytes([number])


@contextlib.contextmanager
def server(*flags: str, data: str | None = None, before: Sequence[str] = (), program: str | None = None) -> Iterator[str]:
    """A process of `all` on free ports; yields its URL. Without `data`, its folder is a temporary one. `before` is a wrapper command, and `program` is
    another build."""
    with tempfile.TemporaryDirectory() as scratch:
        port = free_port()
        args = [*before, program or binary(), "--target=all", f"--storage.filesystem.dir={data or scratch + '/data'}", "--server.http-listen-address=127.0.0.1",
                f"--server.http-listen-port={port}", "--server.grpc-listen-port=0", "--log.level=error", *rules_flags(port), *flags]
        process = subprocess.Popen(args, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        url = f"http://127.0.0.1:{port}"
        try:
            if not is_ready(url, process):
                process.kill()
                sys.exit(process.communicate()[1])
            yield url
        finally:
            process.terminate()
            process.wait(PATIENCE_SECONDS)


@contextlib.contextmanager
def server_with_certificate() -> Iterator[str]:
    """A server that has the metrics of certificates; yields its URL. The certificate is on the admin port, which nobody calls."""
    with tempfile.TemporaryDirectory() as folder:
        own, key = certificate(folder)
        with server("--server.admin-listen-address=127.0.0.1", f"--server.admin-listen-port={free_port()}",
                    f"--server.admin-tls-cert-path={own}", f"--server.admin-tls-key-path={key}") as url:
            yield url


def exercise(url: str, rounds: int = 3) -> None:
    """Pushes, flushes, asks, and is refused."""
    def run(*args: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([binary(), *args, f"--url={url}"], capture_output=True, text=True)
    make_rule(url)
    for n in range(rounds):
        for service in ("shop", "cart"):
            done = run("push", "--now", f"--label=service_name={service}", f"--label=round=r{n}", str(PROFILE))
            assert done.returncode == 0, done.stderr
        assert ask(url + "/ingester/flush", "POST")[0] == 204
    run("push", "--label=service_name=old", str(PROFILE))
    assert ask(url + "/ingest?name=old&from=1&until=2", "POST", b"a;b 1")[0] == 400
    for command in ("types", "labels", "series", "flamegraph", "top"):
        run("query", f"--type={TYPE}", command)
    ask(url + "/push.v1.PusherService/Push", "POST", b"nonsense", {"content-type": "application/proto"})
    ask(url + "/pyroscope/render?query=process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds%7B%7D&from=now-1h&until=now")


def scrape(url: str) -> str:
    return ask(url + "/metrics")[1]


def exercised_scrape() -> str:
    """Merges at once, and a store that fails now and then: retries are counted."""
    flags = ["--compactor.compaction-interval=1s", "--compactor.cleanup-interval=1s", "--compactor.blocks-per-merge-max=2",
             "--testing.storage-faults=get tenants/ fail every:7"]
    late = ("flamelake_compactor_merges_total", "flamelake_object_storage_retries_total", "flamelake_rules_samples_total",
            "flamelake_backup_tenant_last_failure_timestamp_seconds")
    with tempfile.TemporaryDirectory() as folder, server(*flags, data=f"{folder}/data") as url:
        exercise(url)
        places = [f"--storage.filesystem.dir={folder}/data", f"--backup.filesystem.dir={folder}/backup"]
        subprocess.run([binary(), "admin", "backup", *places], check=True, stdout=subprocess.DEVNULL)
        for _ in attempts():
            text = scrape(url)
            if all(name + "{" in text for name in late):
                return add_certificate_metrics(text)
            ask(url + f"/pyroscope/label-names?from=now-{2 + int(time.time()) % 50}h&until=now")
        sys.exit(f"the server does not export {[name for name in late if name + '{' not in text]}")


def add_certificate_metrics(text: str) -> str:
    """Adds to a scrape the metrics that only a server with a certificate has."""
    def name_of(line: str) -> str:
        return re.split(r"[ {]", re.sub(r"^# \w+ ", "", line))[0]

    known = set(map(name_of, text.splitlines()))
    with server_with_certificate() as url:
        return text + "".join(line for line in scrape(url).splitlines(keepends=True) if name_of(line) not in known)


def canary_scrape() -> str:
    """The metrics of a canary, which is a process of its own."""
    address = f"127.0.0.1:{free_port()}"
    with server() as url, subprocess.Popen([binary(), "canary", f"--url={url}", f"--listen={address}"]) as canary:
        try:
            for _ in attempts():
                with contextlib.suppress(OSError):
                    return scrape(f"http://{address}")
            sys.exit("the canary does not serve its metrics")
        finally:
            canary.terminate()


def names(text: str) -> dict[str, str]:
    """{metric: type} of a scrape."""
    return dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.M))


def series_names(text: str) -> set[str]:
    """Names as PromQL sees them."""
    found = set()
    for name, kind in names(text).items():
        found |= {name + suffix for suffix in ("_bucket", "_sum", "_count")} if kind == "histogram" else {name}
    return found


if __name__ == "__main__":
    print(exercised_scrape(), end="")


def fold(url: str, service: str, kind: str) -> str:
    """Returns the stored stacks of a service as folded text."""
    query = urllib.parse.urlencode({"query": f'{kind}{{service_name="{service}"}}', "include": "callees", "maxNodes": 100_000})
    status, text = ask(f"{url}/api/v1/readings?{query}")
    assert status == 200, text
    path: list[str] = []
    lines = []
    for row in json.loads(text)["callees"][1:]:
        path[row["depth"] - 1:] = [row["function"]]
        if row["self"]["sum"]:
            lines.append(f"{';'.join(path)} {row['self']['sum']}\n")
    return "".join(sorted(lines))
