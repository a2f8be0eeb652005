#!/usr/bin/env python3
"""Records the shops, the order services and the workers of scripts/real/agents with their real agents, and then checks the new recordings.

The shops take 20 minutes, the order services 15, and the workers 18. FLAMELAKE_BIN names the server."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import gzip
import http.server
import os
import pathlib
import random
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import agent_recordings
import exercised
from agent_recordings import Recording, Request, Run, find_faults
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


def run_java(agent: str, program: tuple[str, ...] = ("-cp", "/srv/classes", "com.example.shop.Shop")) -> list[str]:
    return [JAVA, "-Xshare:off", "-Xmx512m", "-Duser.home=/srv", f"-javaagent:/srv/{agent}.jar", *program]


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
# Under a light load, the JVM's second compiler would work for hours, so it is turned off. Fewer uploads keep the recording small.
JVM = ("-XX:TieredStopAtLevel=1", "-Dpyroscope.upload.interval=60s")
JAVA_WAITS = {"PYROSCOPE_FORMAT": "jfr", "PYROSCOPE_PROFILER_LOCK": "10ms", "PYROSCOPE_AP_EXTRA_ARGUMENTS": "wall=100ms"}
ORDER_SERVICES = {
    "orders-express": Agent(SOURCES / "orders/express/orders.js", [NODE, "/srv/express/orders.js"], None),
    "orders-koa": Agent(SOURCES / "orders/koa/orders.js", [NODE, "/srv/koa/orders.js"], None),
    "orders-go": Agent(SOURCES / "orders/go/orders.go", ["/srv/orders-go"], None),
    "orders-echo": Agent(SOURCES / "orders/echo/orders.go", ["/srv/orders-echo"], None),
    "orders-django": Agent(SOURCES / "orders/django/django_orders.py", ["/srv/orders-venv/bin/python", "/srv/orders.py"], None),
}
for stack in ("spring", "javalin"):
    PROGRAM = (*JVM, "-cp", f"/srv/{stack}/classes:/srv/{stack}/lib/*", "com.example.orders.Orders")
    ORDER_SERVICES[f"orders-{stack}"] = Agent(SOURCES / f"orders/{stack}/Orders.java", run_java("agent-2.9.2", PROGRAM), JAVA_WAITS)
INCIDENTS = {
    "orders-spring": ["export", "debug", "traffic"], "orders-express": ["export", "debug", "traffic"], "orders-go": ["export", "debug", "traffic"],
    "orders-django": ["reload", "invoices"], "orders-koa": ["recompile", "surge"], "orders-echo": ["detach", "lull"], "orders-javalin": ["expire", "surge"],
}
ENDPOINTS = ["orders", "invoice", "products"]
# The harmless incidents, each with the factors for the requests of the endpoints.
Traffic = tuple[float, float, float]
TRAFFIC: dict[str, Traffic] = {"traffic": (2, 2, 2), "surge": (3, 3, 3), "lull": (0.3, 0.3, 0.3), "invoices": (1, 5, 1)}
USUAL_TRAFFIC = (1, 1, 1)
ORDERS_PER_SECOND = 15
WARM_UP_REQUESTS = 600
HEALTHY_SECONDS, INCIDENT_SECONDS = 420, 330
WORKERS = {
    "restarts-go": Agent(SOURCES / "restarts/worker.go", ["/srv/restarts/worker-go"], None),
    "restarts-datadog-node": Agent(SOURCES / "restarts/worker.js", [NODE, "--max-old-space-size=128", "/srv/restarts/worker.js"], None),
    "restarts-python": Agent(SOURCES / "restarts/worker.py", ["/srv/restarts/venv/bin/python", "/srv/restarts/worker.py"], None),
}
STORIES = {"restarts-go": ["oom", "crash", "deploy", "job"], "restarts-datadog-node": ["oom"], "restarts-python": ["crash"]}
WORKER_SECONDS, SECOND_DEPLOY_SECONDS, JOB_INTERVAL_SECONDS = 1080, 900, 180
MEMORY_LIMIT_BYTES = 300 << 20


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
    # A JVM names the build of the kernel. The replacement has the same length, so that all offsets stay valid.
    kernel = os.uname().release.encode()
    return Request(request.path, headers, body.replace(kernel, b"0" * len(kernel)))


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
    pod = f"{'worker' if service.startswith('restarts-') else 'shop'}-{version}"
    agent = "datadog" if "datadog" in service else "pyroscope"
    common = {"AGENT": agent, "SERVICE": service, "VERSION": version, "POD": pod, "SERVER": server, "PATH": "/usr/bin:/bin"}
    if agent == "pyroscope":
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


@contextlib.contextmanager
def start_pod(command: list[str], environment: dict[str, str]) -> Iterator[tuple[str, int]]:
    """Starts a program, and waits until it answers. Yields its address and its process id."""
    port = exercised.free_port()
    url = f"http://127.0.0.1:{port}"
    with subprocess.Popen(command, env=environment | {"PORT": str(port)}, cwd="/srv", stdout=subprocess.DEVNULL) as pod:
        try:
            while subprocess.call(["curl", "--silent", "--output", os.devnull, url + "/order"]):
                assert pod.poll() is None, f"{command} has ended"
                time.sleep(1)
            yield url, pod.pid
        finally:
            pod.kill()


def run_pod(command: list[str], environment: dict[str, str], seconds: float) -> tuple[str, float]:
    """Runs a shop under load. Returns the ids of its one slow request, and the cores that it used."""
    began = time.time()
    with start_pod(command, environment) as (url, pid), concurrent.futures.ThreadPoolExecutor(8) as pool:
        callers = [pool.submit(keep_calling, url + path, interval, began + seconds) for path, interval, count in LOAD for _ in range(count)]
        time.sleep(seconds * random.uniform(0.3, 0.5))
        ids = exercised.ask(url + "/checkout")[1] if environment["VERSION"] == "1.1" else ""
        for caller in callers:
            caller.result()
        return ids, read_cpu_seconds(pid) / (time.time() - began)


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


def save(name: str, agent: Agent, runs: list[Run], requests: list[Request]) -> None:
    source = agent.source.read_text()
    settings = "\n".join([source, *(f"{key}={value}" for key, value in (agent.advice or {}).items())])
    agent_recordings.write(name, Recording(runs, find_faults(source), settings, list(map(unpack_request, requests))))


def record_shop(name: str, minutes: float, delay_seconds: float) -> None:
    agent = AGENTS[name]
    requests: list[Request] = []
    server = start_recorder(requests)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = [pool.submit(run_service, name, agent, {}, server, minutes, delay_seconds)]
        if agent.advice:
            runs.append(pool.submit(run_service, f"{name}-advised", agent, agent.advice, server, minutes, delay_seconds + 5))
    save(name, agent, [run.result() for run in runs], requests)


def ask_for_orders(url: str, traffic: Traffic = USUAL_TRAFFIC) -> None:
    status, text = exercised.ask(f"{url}/{random.choices(ENDPOINTS, traffic)[0]}/{random.randrange(20)}")
    assert status == 200, text


def send_customers(url: str, pid: int, traffic: Traffic, seconds: float) -> float:
    """Sends requests at random moments, however slowly they are answered. Returns the cores that the service used."""
    per_second = ORDERS_PER_SECOND * sum(traffic) / len(traffic)
    at, began, cpu_seconds = time.time(), time.time(), read_cpu_seconds(pid)
    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        answers = []
        while (at := at + random.expovariate(per_second)) < began + seconds:
            time.sleep(max(0, at - time.time()))
            answers.append(pool.submit(ask_for_orders, url, traffic))
    for answer in answers:
        answer.result()
    return (read_cpu_seconds(pid) - cpu_seconds) / (time.time() - began)


def run_incident(name: str, incident: str, warmed_up: threading.Barrier) -> tuple[Run, list[Request]]:
    """Runs an order service, which is healthy at first. The incident begins without a restart."""
    agent, service = ORDER_SERVICES[name], f"{name}-{incident}"
    requests: list[Request] = []
    environment = build_environment(service, "1.0", start_recorder(requests)) | (agent.advice or {})
    with tempfile.TemporaryDirectory() as folder, start_pod(agent.command, environment | {"DATABASE": f"{folder}/orders.db"}) as (url, pid):
        for _ in range(WARM_UP_REQUESTS):
            ask_for_orders(url)
        warmed_up.wait(timeout=600)
        # The recording is of a service that has run for long. It begins once every agent has sent its last profile of the warm-up.
        send_customers(url, pid, USUAL_TRAFFIC, 65)
        requests.clear()
        send_customers(url, pid, USUAL_TRAFFIC, HEALTHY_SECONDS)
        incident_ms = int(time.time() * 1000)
        if incident not in TRAFFIC:
            assert exercised.ask(f"{url}/{incident}", "POST")[0] == 200
        cores = send_customers(url, pid, TRAFFIC.get(incident, USUAL_TRAFFIC), INCIDENT_SECONDS)
    return Run(service, incident_ms, int(time.time() * 1000), "", "", cores), requests


def record_orders(name: str, warmed_up: threading.Barrier) -> None:
    with concurrent.futures.ThreadPoolExecutor(len(INCIDENTS[name])) as pool:
        results = list(pool.map(lambda incident: run_incident(name, incident, warmed_up), INCIDENTS[name]))
    save(name, ORDER_SERVICES[name], [run for run, _ in results], [request for _, requests in results for request in requests])


def read_resident_bytes(pid: int) -> int:
    return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize()


def supervise(name: str, story: str) -> tuple[Run, list[Request]]:
    """Runs a worker as one pod, and restarts it as the kubelet does. Prints the time of each start and exit."""
    service = f"{name}-{story}"
    requests: list[Request] = []
    began = time.time()
    trouble_at, end = began + HEALTHY_SECONDS, began + WORKER_SECONDS
    deploys = [trouble_at, began + SECOND_DEPLOY_SECONDS] if story == "deploy" else []
    start_at, back_off_seconds, cpu_seconds = began, 0, 0.0
    with tempfile.TemporaryDirectory() as folder:
        trouble = pathlib.Path(folder, "trouble")
        environment = build_environment(service, "1.0", start_recorder(requests)) | {"STORY": story, "TROUBLE_FILE": str(trouble)}
        threading.Timer(HEALTHY_SECONDS, trouble.touch).start()
        while start_at < end:
            time.sleep(max(0, start_at - time.time()))
            with subprocess.Popen(WORKERS[name].command, env=environment, cwd="/srv", stdout=subprocess.DEVNULL) as process:
                print(f"{service}: start at {time.time():.1f}", flush=True)
                counted_seconds = 0.0
                while process.poll() is None:
                    used_seconds = read_cpu_seconds(process.pid)
                    if time.time() > trouble_at:
                        cpu_seconds += used_seconds - counted_seconds
                    counted_seconds = used_seconds
                    if time.time() > end or read_resident_bytes(process.pid) > MEMORY_LIMIT_BYTES:
                        process.kill()
                    elif deploys and time.time() > deploys[0]:
                        del deploys[0]
                        process.terminate()
                    time.sleep(0.2)
            print(f"{service}: exit with {process.returncode} at {time.time():.1f}", flush=True)
            if process.returncode:
                start_at, back_off_seconds = time.time() + back_off_seconds, max(10, 2 * back_off_seconds)
            elif story == "job":
                start_at += JOB_INTERVAL_SECONDS
    return Run(service, int(trouble_at * 1000), int(end * 1000), "", "", cpu_seconds / (end - trouble_at)), requests


def record_workers(name: str) -> None:
    # V8 aborts when it runs out of memory, which must not leave a core file.
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with concurrent.futures.ThreadPoolExecutor(len(STORIES[name])) as pool:
        results = list(pool.map(lambda story: supervise(name, story), STORIES[name]))
    save(name, WORKERS[name], [run for run, _ in results], [request for _, requests in results for request in requests])


def record(shops: list[str], order_services: list[str], workers: list[str], minutes: float) -> None:
    """Records one group after the other, because they would take the cores from each other."""
    warmed_up = threading.Barrier(max(1, sum(len(INCIDENTS[name]) for name in order_services)))
    with concurrent.futures.ThreadPoolExecutor(len(AGENTS)) as pool:
        for recording in [pool.submit(record_shop, name, minutes, 7 * at) for at, name in enumerate(shops)]:
            recording.result()
        for recording in [pool.submit(record_orders, name, warmed_up) for name in order_services]:
            recording.result()
        for recording in [pool.submit(record_workers, name) for name in workers]:
            recording.result()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[*AGENTS, *ORDER_SERVICES, *WORKERS], help="the recordings to make (default: all)")
    parser.add_argument("--minutes", type=float, default=8, help="how long each version of a shop runs")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    shops = [name for name in arguments.names if name not in ORDER_SERVICES | WORKERS]
    order_services = [name for name in arguments.names if name in ORDER_SERVICES]
    workers = [name for name in arguments.names if name in WORKERS]
    if arguments.inside:
        record(shops, order_services, workers, arguments.minutes)
        return
    if shops:
        subprocess.run([SOURCES / "install.sh", INSTALLED], check=True)
    if order_services:
        subprocess.run([SOURCES / "orders/install.sh", INSTALLED, *order_services], check=True)
    if workers:
        subprocess.run([SOURCES / "restarts/install.sh", INSTALLED], check=True)
    root = ["sudo", "--preserve-env"] if os.geteuid() else []
    subprocess.run([*root, *ISOLATE, sys.executable, __file__, "--inside", *sys.argv[1:]], check=True)
    subprocess.run([exercised.ROOT / "scripts/check/agents-check.py"], check=True)
    subprocess.run([exercised.ROOT / "scripts/check/scorecard.py", "^(orders|restarts|pyroscope|datadog)-"], check=True)


if __name__ == "__main__":
    main()
