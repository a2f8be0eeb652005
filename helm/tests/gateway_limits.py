#!/usr/bin/env python3
"""Runs the chart's nginx with the soft limit of 1,024 open files that container runtimes give it, in front of one server.

The gateway must carry a fleet of agents, and forward every address that the server accepts. Needs helm and nginx
(scripts/lib/install-tools.sh chart). FLAMELAKE_BIN is the server."""
import collections
import contextlib
import http.client
import os
import pathlib
import re
import resource
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterator

import chart
from gateway import NGINX
from pods import check, exercised

AGENTS = 10_000
SOFT_LIMIT = 1024
HARD_LIMIT = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
ADDRESS_BYTES = 65_000


@contextlib.contextmanager
def running(server_url: str) -> Iterator[int]:
    """Starts the gateway with all its workers, and yields its port."""
    objects = chart.render("values-microservices.yaml", {"gateway": {"enabled": True}})
    text = next(each["data"]["nginx.conf"] for each in chart.of(objects, "ConfigMap") if "nginx.conf" in each["data"])
    port = exercised.free_port()
    with tempfile.TemporaryDirectory() as folder:
        text = re.sub(r"server fl-[\w-]+:4040;", f"server {server_url.removeprefix('http://')};", text)
        config = pathlib.Path(folder, "nginx.conf")
        config.write_text(text.replace("listen 4040", f"listen 127.0.0.1:{port}").replace(" /tmp/", f" {folder}/"))
        user = "user root;" if os.geteuid() == 0 else ""
        process = subprocess.Popen([str(NGINX), "-e", "stderr", "-g", f"daemon off; {user}", "-c", str(config)],
                                   preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (SOFT_LIMIT, HARD_LIMIT)))
        try:
            check(exercised.is_ready(f"http://127.0.0.1:{port}", process), "nginx does not answer")
            yield port
        finally:
            process.terminate()
            process.wait()


def get_status(connection: http.client.HTTPConnection, path: str) -> int:
    connection.request("GET", path)
    response = connection.getresponse()
    response.read()
    return response.status


def agents_keep_their_connections(port: int) -> None:
    with contextlib.ExitStack() as stack:
        agents = [stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60))) for _ in range(AGENTS)]
        # The second round fails if nginx has closed a connection to make room for another.
        for _ in range(2):
            statuses = collections.Counter(get_status(agent, "/ready") for agent in agents)
            check(statuses == {200: AGENTS}, f"statuses of the agents: {statuses}")
    print(f"gateway: {AGENTS} agents keep their connections")


def long_addresses_pass(port: int) -> None:
    pods = "|".join(f"checkout-7d9f8b6c5d-{number:05}" for number in range(350))
    query = urllib.parse.urlencode({"query": f'{exercised.TYPE}{{pod=~"{pods}"}}', "from": "now-1h"})
    path = f"/pyroscope/render?{query}&padding=".ljust(ADDRESS_BYTES, "x")
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        status = get_status(connection, path)
    check(status == 200, f"an address of {len(path)} bytes got status {status}")
    print(f"gateway: an address of {len(path)} bytes passes")


def main() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (HARD_LIMIT, HARD_LIMIT))
    with exercised.server() as url, running(url) as port:
        long_addresses_pass(port)
        agents_keep_their_connections(port)


if __name__ == "__main__":
    main()
