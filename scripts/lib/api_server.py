"""A server with tenants and tokens, and two versions of a service, for the tests of the HTTP API."""
import contextlib
import pathlib
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import exercised

TENANT = "acme"
# `main.pay` grows by half in version 2. Compiling regular expressions is known waste, which gives a finding.
STACKS = "main.serve;main.pay {pay}\nmain.serve;main.list {other}\nmain.serve;main.show 300\nmain.serve;main.check;regexp.Compile 200\n"
COMPARISON: dict[str, Any] = {"profile_type": "cpu", "baseline": {"query": '{version="1"}', "from": "now-1h"}, "candidate": {"query": '{version="2"}', "from": "now-1h"}}


@contextlib.contextmanager
def start_server() -> Iterator[tuple[str, str]]:
    """Yields the URL, and a token with all rights for all tenants."""
    rights = [f"--right={right}" for right in ("push", "query", "delete", "write-settings", "admin")]
    token, line = subprocess.run([exercised.binary(), "token", "--for=*", "--name=operator", *rights], check=True, capture_output=True, text=True).stdout.splitlines()
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "tokens").write_text(line + "\n")
        # A receiver without a URL gives the routes of findings a mistake to report.
        with exercised.server("--findings.receivers=[{name: chat}]", f"--auth.tokens-file={folder}/tokens", "--auth.multitenancy-enabled=true") as url:
            yield url, token


def push_versions(url: str, token: str) -> None:
    start = int(time.time()) // 10 * 10 - 600
    for number in range(40):
        version, at = 1 + number // 20, start + 10 * number
        query = urllib.parse.urlencode({"name": f"shop{{version={version},pod=p{version}}}", "from": at, "until": at + 10})
        stacks = STACKS.format(pay=100 + 100 * version + number % 3, other=250 + number % 5)
        status, text = exercised.ask(f"{url}/ingest?{query}", "POST", stacks.encode(), {"Authorization": f"Bearer {token}", "X-Scope-OrgID": TENANT})
        assert status == 200, text
