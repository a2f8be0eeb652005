#!/usr/bin/env python3
"""Measures a fleet of agents that keep their connections and push every 15 seconds. It has four parts:

direct    The agents push to one server with 1 GiB, which starts with a soft limit of 1,024 open files.
gateway   The same through the chart's nginx, which starts with that limit too. Needs `scripts/lib/install-tools.sh chart`.
memory    The memory of an idle connection after a push of 290 kB, for each protocol.
balancer  A third distributor joins two behind a balancer of connections. Takes six minutes, and needs `scripts/lib/install-tools.sh test`.

The script fails if a push is refused or lost, /ready does not answer, the server exceeds its memory, or the third distributor gets less than a fifth."""
import argparse
import asyncio
import collections
import contextlib
import dataclasses
import json
import os
import pathlib
import random
import re
import resource
import socket
import ssl
import statistics
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator

import measuring

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import TOOLS, Cluster

INTERVAL_SECONDS = 15
# The SDKs wait this long for an answer.
PUSH_TIMEOUT_SECONDS = 30
READY_TIMEOUT_SECONDS = 5
SOFT_LIMIT = 1024
MEMORY_LIMIT_BYTES = 1 << 30
SERVICES = 100
# The agents of a group push at the same moment. That saves this script most of its wake-ups.
GROUPS = 60
SAMPLE_NS = 10_000_000
# The default of server.http-connection-age-max.
CONNECTION_AGE_SECONDS = 300
SEED = 1


def make_stacks(count: int) -> bytes:
    """Folded stacks of 150 bytes and one sample each."""
    rng = random.Random(SEED)
    return "".join(";".join(f"shop.func{rng.randrange(40):05}" for _ in range(10))[:147] + " 1\n" for _ in range(count)).encode()


def make_padded_pprof(padding_bytes: int) -> bytes:
    """One sample and a long string that it does not use. So the request is large, but not what the server stores."""
    encode = measuring.encode
    cpu_type = encode((1, 1), (2, 2))
    sample = encode((1, 1), (2, SAMPLE_NS))
    location = encode((1, 1), (4, encode((1, 1))))
    function = encode((1, 1), (2, 3))
    strings = [b"", b"cpu", b"nanoseconds", b"main", b"x" * padding_bytes]
    return encode((1, cpu_type), (2, sample), (4, location), (5, function), *((6, text) for text in strings), (11, cpu_type))


def request_head(method: str, path: str, length: int = 0) -> bytes:
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nX-Scope-OrgID: {measuring.TENANT}\r\nContent-Length: {length}\r\n\r\n".encode()


@dataclasses.dataclass
class Results:
    """What the agents have seen."""
    outcomes: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    # For each round, the acknowledged pushes by port.
    ports: dict[int, collections.Counter[int]] = dataclasses.field(default_factory=lambda: collections.defaultdict(collections.Counter))
    push_seconds: list[float] = dataclasses.field(default_factory=list)
    ready_seconds: list[float] = dataclasses.field(default_factory=list)
    connections: int = 0
    samples: int = 0


class Connection:
    """A connection that is replaced only if a response says so. A failed request is never repeated."""

    def __init__(self, choose_port: Callable[[], int]) -> None:
        self.choose_port = choose_port
        self.port = 0
        self.opened = 0
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def send(self, request: bytes, timeout_seconds: float) -> str:
        """Returns the status, or the name of the error."""
        try:
            async with asyncio.timeout(timeout_seconds):
                return await self.exchange(request)
        except (OSError, EOFError) as error:
            self.close()
            return type(error).__name__

    async def exchange(self, request: bytes) -> str:
        if self.streams is None:
            self.port = self.choose_port()
            self.streams = await asyncio.open_connection("127.0.0.1", self.port)
            self.opened += 1
        reader, writer = self.streams
        writer.write(request)
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        length = re.search(rb"content-length: (\d+)", head)
        await reader.readexactly(int(length[1]) if length else 0)
        if b"connection: close" in head:
            self.close()
        return head[9:12].decode()

    def close(self) -> None:
        if self.streams:
            self.streams[1].close()
        self.streams = None


async def run_agent(pod: int, stacks: bytes, push_times: list[float], connection: Connection, results: Results) -> None:
    request_start = request_head("POST", f"/ingest?format=folded&name=shop{pod % SERVICES}%7Bpod=p{pod}%7D", len(stacks))
    for number, push_time in enumerate(push_times):
        await asyncio.sleep(push_time - time.monotonic())
        began = time.monotonic()
        outcome = await connection.send(request_start + stacks, PUSH_TIMEOUT_SECONDS)
        results.push_seconds.append(time.monotonic() - began)
        results.outcomes[outcome] += 1
        if outcome == "200":
            results.samples += stacks.count(b"\n")
            results.ports[number][connection.port] += 1
    results.connections += connection.opened


async def check_readiness(port: int, results: Results) -> None:
    """Like Kubernetes, this opens a new connection for each check."""
    while True:
        connection = Connection(lambda: port)
        began = time.monotonic()
        outcome = await connection.send(request_head("GET", "/ready"), READY_TIMEOUT_SECONDS)
        results.ready_seconds.append(time.monotonic() - began)
        connection.close()
        if outcome != "200":
            results.outcomes[f"/ready: {outcome}"] += 1
        await asyncio.sleep(0.5)


async def run_fleet(profiles: list[bytes], rounds: int, spread_seconds: float, choose_port: Callable[[], int], ready_port: int) -> Results:
    """Runs one agent for each profile. Their first pushes are spread over `spread_seconds`."""
    results = Results()
    connections = [Connection(choose_port) for _ in profiles]
    start = time.monotonic() + 1
    agents = []
    for pod, stacks in enumerate(profiles):
        first = start + spread_seconds * (pod * GROUPS // len(profiles)) / GROUPS
        push_times = [first + INTERVAL_SECONDS * number for number in range(rounds)]
        agents.append(run_agent(pod, stacks, push_times, connections[pod], results))
    checks = asyncio.create_task(check_readiness(ready_port, results))
    await asyncio.gather(*agents)
    checks.cancel()
    for connection in connections:
        connection.close()
    return results


def require_all_stored(results: Results, url: str) -> None:
    if set(results.outcomes) != {"200"}:
        sys.exit(f"not all requests succeeded: {dict(results.outcomes)}. The load average is {os.getloadavg()[0]:.1f}")
    now_ms = int(time.time() * 1000)
    query = {"profileTypeID": "process_cpu:cpu:nanoseconds:cpu:nanoseconds", "labelSelector": "{}", "start": now_ms - 3_600_000, "end": now_ms + 60_000}
    headers = {**measuring.HEADERS, "Content-Type": "application/json"}
    status, text = exercised.ask(f"{url}/querier.v1.QuerierService/SelectMergeStacktraces", "POST", json.dumps(query).encode(), headers)
    assert status == 200, text
    stored = int(json.loads(text)["flamegraph"]["total"]) // SAMPLE_NS
    if stored != results.samples:
        sys.exit(f"{results.samples} samples were acknowledged, but a query finds {stored}")


@contextlib.contextmanager
def low_soft_limit() -> Iterator[None]:
    """The processes that start in this block inherit the limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (SOFT_LIMIT, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@contextlib.contextmanager
def started_gateway(chart: pathlib.Path, server: measuring.Server, folder: pathlib.Path) -> Iterator[int]:
    """Runs the chart's nginx.conf on loopback, with `server` as every role. Yields its port."""
    values = "architecture.microservices.enabled=true,gateway.enabled=true,trial.etcd.enabled=true,trial.s3.enabled=true"
    rendered = subprocess.check_output([TOOLS / "helm", "template", "flamelake", chart, "--show-only=templates/proxy.yaml", f"--set={values}"], text=True)
    config = textwrap.dedent(rendered.partition("  nginx.conf: |\n")[2].partition("  start.sh:")[0])
    port = exercised.free_port()
    config = re.sub(r"server flamelake-[\w-]+:4040;", f"server 127.0.0.1:{server.port};", config)
    config = config.replace("listen 4040", f"listen 127.0.0.1:{port}").replace(" /tmp/", f" {folder}/")
    (folder / "nginx.conf").write_text(config)
    user = "user root;" if os.geteuid() == 0 else ""
    nginx = subprocess.Popen([TOOLS.parent / "conda/nginx/bin/nginx", "-e", "stderr", "-g", f"daemon off; {user}", "-c", folder / "nginx.conf"])
    try:
        if not exercised.is_ready(f"http://127.0.0.1:{port}", nginx):
            sys.exit("the gateway is not ready")
        yield port
    finally:
        nginx.terminate()
        nginx.wait()


def read_memory_bytes(server: measuring.Server, field: str) -> int:
    status = pathlib.Path(f"/proc/{server.pids[0]}/status").read_text()
    return int(status.partition(f"{field}:")[2].split()[0]) * 1024


def measure_fleet(path: str, options: argparse.Namespace) -> None:
    profiles = [make_stacks(2000)] * options.large + [make_stacks(10)] * (options.agents - options.large)
    random.Random(SEED).shuffle(profiles)
    with measuring.folder() as folder, contextlib.ExitStack() as running:
        with low_soft_limit():
            server = running.enter_context(measuring.started(folder, f"--memory.limit={MEMORY_LIMIT_BYTES}"))
            port = running.enter_context(started_gateway(options.chart, server, folder)) if path == "gateway" else server.port
        results = asyncio.run(run_fleet(profiles, options.rounds, options.spread, lambda: port, server.port))
        cpu_ms = measuring.cpu_ms(server)
        require_all_stored(results, server.url)
        peak_bytes = read_memory_bytes(server, "VmHWM")
    pushes = len(results.push_seconds)
    percentiles = statistics.quantiles(results.push_seconds, n=100)
    measuring.print_table(
        ["Path", "Pushes, all stored", "Connections", "Push: median, ms", "p99, ms", "Slowest /ready, ms", "CPU per push, ms", "Peak memory, MB"],
        [[path, pushes, results.connections, percentiles[49] * 1000, percentiles[98] * 1000, max(results.ready_seconds) * 1000, cpu_ms / pushes,
          peak_bytes / 1e6]])
    if peak_bytes > MEMORY_LIMIT_BYTES:
        sys.exit("the server has exceeded memory.limit")


def push_over_http1(connection: socket.socket, path: str, body: bytes) -> None:
    connection.sendall(request_head("POST", path, len(body)) + body)
    answer = connection.recv(4096)
    assert answer.startswith(b"HTTP/1.1 200"), answer


def push_over_http2(connection: socket.socket, path: str, body: bytes) -> None:
    """Sends the frames of RFC 9113 itself, because Python has no client for HTTP/2."""
    data, headers, settings, window_update = 0, 1, 4, 8
    end_of_stream, end_of_headers, acknowledgement = 1, 4, 1
    frame_bytes_max = 16_384
    status_200 = b"\x88"

    def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    fields = {":method": "POST", ":scheme": "http", ":authority": "localhost", ":path": path, "x-scope-orgid": measuring.TENANT}
    literals = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in fields.items())
    with connection.makefile("rb") as reader:
        def wait_for(kind: int) -> bytes:
            while True:
                head = reader.read(9)
                payload = reader.read(int.from_bytes(head[:3]))
                if head[3] == kind:
                    return payload

        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0))
        # After this frame, the server's windows have room for the whole body.
        wait_for(window_update)
        pieces = [frame(data, 0, 1, body[at:at + frame_bytes_max]) for at in range(0, len(body), frame_bytes_max)]
        connection.sendall(b"".join([frame(settings, acknowledgement, 0), frame(headers, end_of_headers, 1, literals), *pieces, frame(data, end_of_stream, 1)]))
        assert wait_for(headers).startswith(status_200)


def measure_idle_connection(has_tls: bool, push: Callable[[socket.socket, str, bytes], None]) -> tuple[float, float]:
    """Returns how much the server's memory grows for each connection, and how much the server counts for it, in kB."""
    warm_up, count = 100, 1000
    body = make_padded_pprof(290_000)
    with measuring.folder() as folder, contextlib.ExitStack() as running:
        certificate, key = exercised.certificate(folder)
        context = ssl.create_default_context(cafile=certificate)
        tls_flags = [f"--server.http-tls-cert-path={certificate}", f"--server.http-tls-key-path={key}"] if has_tls else []
        admin_port = exercised.free_port()
        flags = ["--server.admin-listen-address=127.0.0.1", f"--server.admin-listen-port={admin_port}", *tls_flags]
        server = running.enter_context(measuring.started(folder, *flags, ready_port=admin_port))

        def open_connections(number: int) -> tuple[int, float]:
            for _ in range(number):
                connection = socket.create_connection(("127.0.0.1", server.port))
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if has_tls:
                    connection = context.wrap_socket(connection, server_hostname="localhost")
                push(running.enter_context(connection), "/ingest?format=pprof&name=shop", body)
            # The allocator returns freed memory after a second.
            time.sleep(3)
            counted = measuring.metric(server._replace(port=admin_port), r'flamelake_tcp_connections_memory_bytes\{port="public"')
            return read_memory_bytes(server, "RssAnon"), counted

        resident_before, counted_before = open_connections(warm_up)
        resident, counted = open_connections(count)
    return (resident - resident_before) / count / 1000, (counted - counted_before) / count / 1000


def measure_memory() -> None:
    protocols = [("HTTP/1.1", push_over_http1), ("HTTP/2", push_over_http2)]
    rows = ((name + " with TLS" * has_tls, *measure_idle_connection(has_tls, push)) for name, push in protocols for has_tls in (False, True))
    measuring.print_table(["Idle connection", "Measured, kB", "Counted, kB"], rows)


def measure_balancer() -> None:
    """Like a Kubernetes Service, each new connection chooses a distributor at random. The third one is a choice from the second round on."""
    agents = 600
    rounds = CONNECTION_AGE_SECONDS // INTERVAL_SECONDS + 3
    roles = {"store": "ingester,querier,store-gateway", "a": "distributor", "b": "distributor", "new": "distributor"}
    rng = random.Random(SEED)
    with measuring.folder() as folder, Cluster(folder, roles, measuring.NO_LIMITS, binary=str(measuring.SERVER), s3_server="minio") as cluster:
        ports = [cluster.port(name) for name in ("a", "b", "new")]
        joins_at = time.monotonic() + 1 + INTERVAL_SECONDS

        def choose_port() -> int:
            return rng.choice(ports if time.monotonic() > joins_at else ports[:2])

        results = asyncio.run(run_fleet([make_stacks(10)] * agents, rounds, INTERVAL_SECONDS, choose_port, ports[0]))
        require_all_stored(results, cluster.url("store"))
    shares = [results.ports[number][ports[2]] / agents for number in range(1, rounds)]
    rows = [(str(INTERVAL_SECONDS * (number + 1)), 100 * share) for number, share in enumerate(shares)]
    measuring.print_table(["Seconds since the third distributor joined", "Its share of the last round, %"], rows)
    if shares[-1] < 0.2:
        sys.exit("the third distributor gets less than a fifth of the pushes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", default=["direct", "gateway", "memory"], help="default: direct gateway memory")
    parser.add_argument("--agents", type=int, default=10_000)
    parser.add_argument("--large", type=int, default=300, help="how many of the agents push 300 kB instead of 1.5 kB")
    parser.add_argument("--rounds", type=int, default=4, help="pushes of each agent")
    parser.add_argument("--spread", type=float, default=INTERVAL_SECONDS, help="seconds over which the pushes of a round are spread; 0 = all at once")
    parser.add_argument("--chart", type=pathlib.Path, default=exercised.ROOT / "helm/flamelake")
    options = parser.parse_args()
    parts: dict[str, Callable[[], None]] = {
        "direct": lambda: measure_fleet("direct", options),
        "gateway": lambda: measure_fleet("gateway", options),
        "memory": measure_memory,
        "balancer": measure_balancer,
    }
    if unknown := set(options.parts) - set(parts):
        parser.error(f"unknown part {unknown.pop()}: choose from {', '.join(parts)}")
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 1.5 * options.agents:
        sys.exit(f"the hard limit of {hard} open files is too low for {options.agents} agents: raise it, or lower --agents")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    for part in options.parts:
        parts[part]()


if __name__ == "__main__":
    main()
