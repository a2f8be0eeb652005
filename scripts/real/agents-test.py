#!/usr/bin/env python3
"""Records the shops of scripts/real/agents with their real agents, and then checks the manual's table of agents against the new recordings.

It takes 20 minutes. FLAMELAKE_BIN names the server."""
import argparse
import concurrent.futures
import dataclasses
import gzip
import http.server
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import agent_recordings
import exercised
from agent_recordings import Fault, Recording, Request, Run
from cluster import TOOLS

SOURCES = exercised.ROOT / "scripts/real/agents"
INSTALLED = TOOLS.parent / "agents"
JAVA, NODE = (os.path.realpath(shutil.which(name) or name) for name in ("java", "node"))
# The path of each request, the mean seconds between two of them, and how many come at once.
LOAD = [("/search", 1.0, 1), ("/reserve", 2.0, 3), ("/order", 1.0, 1)]
# The agents get a namespace without a network, with a host name of its own, and with the shops in /srv. So they record nothing of this machine.
ISOLATE = ["unshare", "--net", "--uts", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c",
           'ip link set lo up && hostname localhost && mount --bind "$0" /srv && exec "$@"', str(INSTALLED)]
UNPACKERS = {b"\x28\xb5\x2f\xfd": "zstd", b"\x04\x22\x4d\x18": "lz4"}


@dataclasses.dataclass
class Agent:
    source: pathlib.Path
    command: list[str]
    advice: dict[str, str] | None
    """The variables with which the shop follows our advice. `ADVISED` turns on the lines of its source that do."""


def run_java(agent: str) -> list[str]:
    return [JAVA, "-Xshare:off", "-Xmx512m", "-Duser.home=/srv", f"-javaagent:/srv/{agent}.jar", "-cp", "/srv/classes", "com.example.shop.Shop"]


IN_CODE = {"ADVISED": "1"}
AGENTS = {
    "pyroscope-go": Agent(SOURCES / "shop.go", ["/srv/shop-go"], IN_CODE),
    "pyroscope-java": Agent(SOURCES / "Shop.java", run_java("agent-2.9.2"),
                            {"PYROSCOPE_FORMAT": "jfr", "PYROSCOPE_PROFILER_LOCK": "10ms", "PYROSCOPE_PROFILER_ALLOC": "512k", "PYROSCOPE_ALLOC_LIVE": "true"}),
    "pyroscope-node": Agent(SOURCES / "shop.js", [NODE, "/srv/shop.js"], IN_CODE),
    "pyroscope-python": Agent(SOURCES / "shop.py", ["/srv/venv/bin/python", "/srv/shop.py"], IN_CODE),
    "pyroscope-rust": Agent(exercised.ROOT / "integration-tests/clients/rust/src/shop.rs", ["/srv/shop-rust"], None),
    "datadog-go": Agent(SOURCES / "shop.go", ["/srv/shop-go"], IN_CODE),
    "datadog-java": Agent(SOURCES / "Shop.java", run_java("dd-java-agent-1.68.1"), None),
    "datadog-node": Agent(SOURCES / "shop.js", [NODE, "/srv/shop.js"], None),
    "datadog-python": Agent(SOURCES / "shop.py", ["/srv/venv/bin/python", "/srv/shop.py"], None),
}


def unpack(content: bytes) -> bytes:
    if content.startswith(b"\x1f\x8b"):
        return gzip.decompress(content)
    program = UNPACKERS.get(content[:4])
    return subprocess.run([program, "-dc"], input=content, stdout=subprocess.PIPE, check=True).stdout if program else content


def unpack_request(request: Request) -> Request:
    """Undoes the compression of a body and of its parts. Profiles repeat each other, so their file is much smaller if they are compressed together."""
    headers = {name: value for name, value in request.headers.items() if name not in ("host", "content-length", "content-encoding", "transfer-encoding")}
    body = unpack(request.body)
    if boundary := re.search(r'boundary="?([^";]+)', headers.get("content-type", "")):
        separator = b"\r\n--" + boundary[1].encode()
        parts = [part.partition(b"\r\n\r\n") for part in body.split(separator)]
        body = separator.join(head + gap + unpack(content) for head, gap, content in parts)
    return Request(request.path, headers, body)


def start_recorder(requests: list[Request]) -> str:
    """Starts a server that keeps all pushes in `requests`, and returns its address."""

    class Recorder(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def read_body(self) -> bytes:
            if "chunked" not in self.headers.get("transfer-encoding", ""):
                return self.rfile.read(int(self.headers.get("content-length", 0)))
            chunks = []
            while size := int(self.rfile.readline(), 16):
                chunks.append(self.rfile.read(size + 2)[:size])
            self.rfile.readline()
            return b"".join(chunks)

        def do_POST(self) -> None:
            request = Request(self.path, {name.lower(): value for name, value in self.headers.items()}, self.read_body())
            # Datadog's libraries also send their traces.
            if self.path.startswith(("/ingest", "/push.", "/profiling")):
                requests.append(request)
            self.send_response(404 if self.path == "/info" else 200)
            self.send_header("content-length", "0")
            self.end_headers()

        do_PUT = do_GET = do_POST

        def log_message(self, format: str, *args: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def build_environment(service: str, version: str, server: str) -> dict[str, str]:
    pod = f"shop-{version}"
    common = {"AGENT": service.split("-")[0], "SERVICE": service, "VERSION": version, "POD": pod, "SERVER": server, "PATH": "/usr/bin:/bin"}
    if common["AGENT"] == "pyroscope":
        return common | {"PYROSCOPE_APPLICATION_NAME": service, "PYROSCOPE_SERVER_ADDRESS": server, "PYROSCOPE_LABELS": f"pod={pod},version={version}"}
    return common | {"DD_PROFILING_ENABLED": "true", "DD_SERVICE": service, "DD_VERSION": version, "DD_TAGS": f"pod_name:{pod}", "DD_TRACE_AGENT_URL": server,
                     "DD_INSTRUMENTATION_TELEMETRY_ENABLED": "false", "DD_CRASHTRACKING_ENABLED": "false"}


def keep_calling(url: str, interval_seconds: float, until: float) -> None:
    """Calls at a random moment of each interval, which is the same for all who call one address."""
    moments = random.Random(url)
    start = time.time() // interval_seconds * interval_seconds
    while (start := start + interval_seconds) < until:
        time.sleep(max(0, start + moments.uniform(0, interval_seconds / 2) - time.time()))
        exercised.ask(url)


def read_cpu_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def run_pod(command: list[str], environment: dict[str, str], seconds: float) -> tuple[str, float]:
    """Runs a shop under load. Returns the ids of its one slow request, and the cores that it used."""
    port = exercised.free_port()
    url = f"http://127.0.0.1:{port}"
    began = time.time()
    with subprocess.Popen(command, env=environment | {"PORT": str(port)}, cwd="/srv", stdout=subprocess.DEVNULL) as shop:
        try:
            while subprocess.call(["curl", "--silent", "--output", os.devnull, url + "/order"]):
                assert shop.poll() is None, f"{command} has ended"
                time.sleep(1)
            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                callers = [pool.submit(keep_calling, url + path, interval, began + seconds) for path, interval, count in LOAD for _ in range(count)]
                time.sleep(seconds * random.uniform(0.3, 0.5))
                ids = exercised.ask(url + "/checkout")[1] if environment["VERSION"] == "1.1" else ""
                for caller in callers:
                    caller.result()
            return ids, read_cpu_seconds(shop.pid) / (time.time() - began)
        finally:
            shop.kill()


def run_service(service: str, agent: Agent, advice: dict[str, str], server: str, minutes: float, delay_seconds: float) -> Run:
    # A JVM that starts takes the cores from the others.
    time.sleep(delay_seconds)
    # The last seconds let an agent send the profile of its last whole minute.
    seconds = minutes * 60 + 25
    run_pod(agent.command, build_environment(service, "1.0", server) | advice, seconds)
    release_ms = int(time.time() * 1000)
    ids, cores = run_pod(agent.command, build_environment(service, "1.1", server) | advice, seconds)
    trace, _, span = ids.partition(" ")
    return Run(service, release_ms, int(time.time() * 1000), trace, span, cores)


def find_faults(source: str) -> dict[str, Fault]:
    faults = {}
    function, first_line = "", 0
    for number, line in enumerate(source.splitlines(), 1):
        if start := re.match(r"\s*(?:func|function|def|fn|static void) (\w+)", line):
            function, first_line = start[1], number
        if fault := re.search(r"fault: (\w+)", line):
            faults[fault[1]] = Fault(function, first_line, number)
    return faults


def record(name: str, minutes: float, delay_seconds: float) -> None:
    agent = AGENTS[name]
    requests: list[Request] = []
    server = start_recorder(requests)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = [pool.submit(run_service, name, agent, {}, server, minutes, delay_seconds)]
        if agent.advice:
            runs.append(pool.submit(run_service, f"{name}-advised", agent, agent.advice, server, minutes, delay_seconds + 5))
    source = agent.source.read_text()
    settings = "\n".join([source, *(f"{key}={value}" for key, value in (agent.advice or {}).items())])
    agent_recordings.write(name, Recording([run.result() for run in runs], find_faults(source), settings, list(map(unpack_request, requests))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("agents", nargs="*", default=list(AGENTS), help="the agents to record (default: all)")
    parser.add_argument("--minutes", type=float, default=8, help="how long each version runs")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        with concurrent.futures.ThreadPoolExecutor(len(AGENTS)) as pool:
            for recording in [pool.submit(record, name, arguments.minutes, 7 * at) for at, name in enumerate(arguments.agents)]:
                recording.result()
        return
    subprocess.run([SOURCES / "install.sh", INSTALLED], check=True)
    root = ["sudo", "--preserve-env"] if os.geteuid() else []
    subprocess.run([*root, *ISOLATE, sys.executable, __file__, "--inside", *sys.argv[1:]], check=True)
    subprocess.run([exercised.ROOT / "scripts/check/agents-check.py"], check=True)


if __name__ == "__main__":
    main()
