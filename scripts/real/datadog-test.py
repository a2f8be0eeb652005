#!/usr/bin/env python3
"""Runs Datadog's real profilers for Python and Go against a server with tenants and tokens, in a network namespace and without telemetry.

The span of each program must have its true CPU time within 25 %, and the libraries must log nothing. FLAMELAKE_BIN names the server."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import TOOLS

PYTHON = TOOLS.parent / "datadog/bin"
PROGRAMS = {"python": [PYTHON / "ddtrace-run", PYTHON / "python", pathlib.Path(__file__).parent / "datadog/traced.py"], "go": [TOOLS / "datadog-shop"]}
SETTINGS = {"DD_PROFILING_ENABLED": "true", "DD_VERSION": "1.2", "DD_INSTRUMENTATION_TELEMETRY_ENABLED": "false", "DD_CRASHTRACKING_ENABLED": "false",
            "DD_TRACE_STARTUP_LOGS": "false", "DD_HOSTNAME": "shop-1", "PATH": "/usr/bin:/bin"}


def check(service: str, url: str, token: str) -> None:
    env = SETTINGS | {"DD_SERVICE": service, "DD_TRACE_AGENT_URL": url.replace("//", f"//team-a:{token}@")}
    done = subprocess.run(PROGRAMS[service], env=env, capture_output=True, text=True, check=True, timeout=120)
    assert not done.stderr, done.stderr
    span, seconds = done.stdout.split()

    def read(kind: str, more: str = "") -> int:
        query = urllib.parse.quote(f'{kind}{{service_name="{service}",version="1.2"{more}}}')
        headers = {"authorization": f"Bearer {token}", "x-scope-orgid": "team-a"}
        return json.loads(exercised.ask(f"{url}/api/v1/readings?query={query}", headers=headers)[1])["total"]["sum"]

    seen = read("cpu", f',span_id="{int(span):016x}"') / 1e9
    print(f"{service}: the span has {seen:.2f} s of {float(seconds):.2f} s")
    assert abs(seen / float(seconds) - 1) < 0.25 and read("alloc") > 0


def main() -> None:
    if sys.argv[1:] != ["inside"]:
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "datadog"], check=True)
        root = ["sudo", "--preserve-env"] if os.geteuid() else []
        sys.exit(subprocess.call([*root, "unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, __file__, "inside"]))
    token, line = subprocess.check_output([exercised.binary(), "token", "--for", "team-a,team-b", "--right", "push,query"], text=True).splitlines()
    with tempfile.NamedTemporaryFile("w") as tokens:
        print(line, file=tokens, flush=True)
        with exercised.server("--auth.multitenancy-enabled=true", f"--auth.tokens-file={tokens.name}") as url:
            for service in PROGRAMS:
                check(service, url, token)


if __name__ == "__main__":
    main()
