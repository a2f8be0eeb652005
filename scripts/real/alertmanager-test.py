#!/usr/bin/env python3
"""Checks that findings arrive as alerts in real Alertmanagers. It covers replicas, a restart, resolved and dismissed findings, and a tenant with its
own Alertmanager.

Requires Debian's package prometheus-alertmanager. FLAMELAKE_BIN is the path of the server binary."""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

PROGRAM = "prometheus-alertmanager"
NOW = int(time.time()) // 600 * 600


@contextlib.contextmanager
def alertmanager(folder: pathlib.Path, port: int) -> Iterator[None]:
    flags = [f"--config.file={folder}/alertmanager.yml", f"--storage.path={folder}/{port}", f"--web.listen-address=127.0.0.1:{port}"]
    with subprocess.Popen([PROGRAM, *flags, "--cluster.listen-address=", "--log.level=error"]) as process:
        try:
            yield
        finally:
            process.kill()


def address(port: int) -> str:
    return f"http://127.0.0.1:{port}/api/v2/alerts"


def expect(what: str, port: int, wanted: list[str]) -> None:
    """Waits until the active alerts equal `wanted`, in which each alert is written as `tenant namespace team`."""
    seen, deadline = None, time.monotonic() + 60
    while seen != wanted:
        if time.monotonic() > deadline:
            sys.exit(f"NOT {what}: {seen}")
        time.sleep(0.1)
        with contextlib.suppress(OSError):
            seen = ["{tenant} {namespace} {team}".format(**alert["labels"]) for alert in json.loads(exercised.ask(address(port))[1])]
    print("ok ", what)


def post(url: str, tenant: str, body: str = "") -> str:
    status, text = exercised.ask(url, "POST", body.encode(), {"X-Scope-OrgID": tenant, "content-type": "text/plain"})
    assert status == 200, (status, text)
    return text


def push(url: str, tenant: str, cells: range, factor: int) -> str:
    """Pushes profiles in which one of three pods spends `factor` times as much in one function. Returns the id of the resulting finding."""
    for cell in cells:
        for pod, cost in enumerate([factor, 1, 1]):
            query = {"name": f"shop.cpu{{pod=p{pod},namespace=prod,team=cart}}", "from": NOW + cell * 600, "until": NOW + cell * 600 + 600}
            post(f"{url}/ingest?{urllib.parse.urlencode(query)}", tenant, f"shop.load 9000\nshop.save 9000\nshop.spin {3000 * cost}")
    return str(json.loads(post(f"{url}/api/v1/findings/refresh?state=all", tenant))["findings"][0]["id"])


def check(folder: pathlib.Path) -> None:
    one, replica, own = (exercised.free_port() for _ in range(3))
    (folder / "alertmanager.yml").write_text("route: {receiver: none}\nreceivers: [{name: none}]\n")
    (folder / "limits.yml").write_text(f"overrides: {{blue: {{findings.tenant-webhook-url: '{address(own)}'}}}}\n")
    flags = ["--auth.multitenancy-enabled=true", "--validation.reject-older-than=0", "--findings.interval=500ms",
             f"--findings.webhook-url={address(one)} {address(replica)}", f"--runtime-config.file={folder}/limits.yml"]
    with exercised.server(*flags) as url, alertmanager(folder, one), alertmanager(folder, own):
        with alertmanager(folder, replica):
            push(url, "red", range(-14, -4), 9)
            blue = push(url, "blue", range(-10, 0), 9)
            expect("a finding fires", one, ["red prod cart"])
            expect("in every replica", replica, ["red prod cart"])
            expect("a tenant has its own destination", own, ["blue prod cart"])
        with alertmanager(folder, replica):
            expect("it fires again after a restart", replica, ["red prod cart"])
            push(url, "red", range(-4, 0), 1)
            expect("a resolved finding ends", one, [])
            expect("in every replica", replica, [])
        post(f"{url}/api/v1/findings/dismiss?id={blue}", "blue")
        expect("a dismissed finding ends", own, [])


def main() -> None:
    if not shutil.which(PROGRAM):
        sys.exit(f"{PROGRAM} is not installed: run `apt-get install {PROGRAM}`")
    with tempfile.TemporaryDirectory() as name:
        check(pathlib.Path(name))


if __name__ == "__main__":
    main()
