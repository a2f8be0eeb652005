#!/usr/bin/env python3
"""Runs Datadog's real profilers for Python, Go, Java and Node.js against a server with tenants and tokens.

They run in a network namespace and without telemetry. The span of each program must have its true time within 25 %, and the libraries must
log nothing. FLAMELAKE_BIN names the server."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import TOOLS

INSTALLED, SOURCES = TOOLS.parent / "datadog", pathlib.Path(__file__).parent / "datadog"
# Without these, the JVM itself warns about the agent.
JVM_FLAGS = ["-Xshare:off", "--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"]
PROGRAMS: dict[str, list[str | pathlib.Path]] = {
    "python": [INSTALLED / "bin/ddtrace-run", INSTALLED / "bin/python", SOURCES / "traced.py"],
    "go": [TOOLS / "datadog-shop"],
    "java": [shutil.which("java") or "java", *JVM_FLAGS, f"-javaagent:{INSTALLED / 'dd-java-agent-1.68.1.jar'}", "-cp", INSTALLED, "Shop"],
    "node": [shutil.which("node") or "node", SOURCES / "shop.js"],
}
SETTINGS = {"DD_PROFILING_ENABLED": "true", "DD_VERSION": "1.2", "DD_TAGS": "pod:shop-1", "DD_INSTRUMENTATION_TELEMETRY_ENABLED": "false", "DD_CRASHTRACKING_ENABLED": "false",
            "DD_TRACE_STARTUP_LOGS": "false", "DD_HOSTNAME": "shop-1", "PATH": "/usr/bin:/bin"}


def credentials(service: str, url: str, token: str, key: str) -> dict[str, str]:
    """Returns the environment variables that docs/agents.md#datadog describes. `key` is a token in the format that the Java library requires."""
    if service == "java":
        return {"DD_TRACE_AGENT_URL": url, "DD_PROFILING_AGENTLESS": "true", "DD_PROFILING_URL": f"{url}/profiling/v1/input", "DD_API_KEY": key,
                "DD_PROFILING_START_FORCE_FIRST": "true", "DD_PROFILING_UPLOAD_PERIOD": "3", "DD_LOG_LEVEL": "warn"}
    if service == "node":
        return {"DD_TRACE_AGENT_URL": url, "DD_EXTERNAL_ENV": f"flamelake=team-a:{token}", "NODE_PATH": str(INSTALLED / "node_modules")}
    return {"DD_TRACE_AGENT_URL": url.replace("//", f"//team-a:{token}@")}


def check(service: str, url: str, token: str, key: str) -> None:
    env = SETTINGS | {"DD_SERVICE": service} | credentials(service, url, token, key)
    began_ms = time.time() * 1000
    done = subprocess.run([str(word) for word in PROGRAMS[service]], env=env, capture_output=True, text=True, check=True, timeout=180)
    ended_ms = time.time() * 1000
    assert not done.stderr, done.stderr
    span, seconds = done.stdout.split()

    def read(kind: str, more: str = "") -> dict[str, int]:
        query = urllib.parse.quote(f'{kind}{{service_name="{service}",version="1.2",pod="shop-1"{more}}}')
        headers = {"authorization": f"Bearer {token}", "x-scope-orgid": "team-a"}
        return json.loads(exercised.ask(f"{url}/api/v1/readings?query={query}&until={int(ended_ms) + 60_000}", headers=headers)[1])["total"]

    # The profiler for Node.js samples the wall clock.
    kind, memory = ("wall", "memory") if service == "node" else ("cpu", "alloc")
    seen = read(kind, f',span_id="{int(span):016x}"')["sum"] / 1e9
    print(f"{service}: the span has {seen:.2f} s of {float(seconds):.2f} s")
    assert abs(seen / float(seconds) - 1) < 0.25 and read(memory)["sum"] > 0
    assert began_ms <= read(kind)["first_ms"] <= ended_ms - 1000 * float(seconds), "a profile's timestamp must be its start time"
    assert service != "java" or read(kind, ',thread_name="main"')["sum"] / 1e9 > seen


def main() -> None:
    if sys.argv[1:] != ["inside"]:
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "datadog"], check=True)
        root = ["sudo", "--preserve-env"] if os.geteuid() else []
        sys.exit(subprocess.call([*root, "unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, __file__, "inside"]))
    draw = lambda *flags: subprocess.check_output([exercised.binary(), "token", "--right", "push,query", *flags], text=True).splitlines()
    (token, line), (key, key_line) = draw("--for", "team-a,team-b"), draw("--for", "team-a", "--datadog")
    with tempfile.NamedTemporaryFile("w") as tokens:
        print(line, key_line, sep="\n", file=tokens, flush=True)
        with exercised.server("--auth.multitenancy-enabled=true", f"--auth.tokens-file={tokens.name}", "--distributor.java-thread-names=true") as url:
            for service in PROGRAMS:
                check(service, url, token, key)


if __name__ == "__main__":
    main()
