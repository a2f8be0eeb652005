"""A company's services, and the store with a week of their profiles.

The load is thinned: most pods send a profile every few minutes. Only `edge` has the real number of profiles, from 100 pods during the last day. Each service is
deployed once a day. The week ends at 14:07, so it is stored in blocks of a day, blocks of two hours, and blocks that have not been merged."""
import collections
import concurrent.futures
import dataclasses
import itertools
import json
import pathlib
import random
import shutil
import sys
import time
import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import measuring
from measuring import encode

from .program import CPU_HEADER, HEAP_HEADER, SAMPLE_NANOSECONDS, Program, Sample, encode_span_labels

HOUR, DAY = 3600, 86_400
LARGE, TRACED, MANY_PODS = "checkout", "orders", "edge"
# The first range ends before the week does, so the span that the requests select is at least this many seconds old.
SPAN_AGE = 600
REQUEST_BYTES = 2 << 20
FLAGS = ["--findings.enabled=false", "--memory.limit=4GiB"]


class Service(NamedTuple):
    name: str
    program: Program
    pods: int
    # Seconds between two CPU profiles of a pod, and between two heap profiles. 0 = it sends no heap profiles.
    interval: int
    heap_interval: int
    samples: int
    has_spans: bool = False


@dataclasses.dataclass
class Truth:
    """What was pushed. Times are Unix seconds."""
    end: int
    call_site: list[str]
    # The time and the nanoseconds of each CPU profile, by service.
    cpu: dict[str, list[tuple[int, int]]] = dataclasses.field(default_factory=dict)
    span_id: str = ""
    trace_id: str = ""
    span_nanoseconds: int = 0

    def total(self, services: Sequence[str], start: int, end: int) -> int:
        return sum(value for service in services for at, value in self.cpu[service] if start <= at < end)


def list_services(scale: float) -> list[Service]:
    """The scale multiplies the stacks, the number of profiles and the number of small services."""
    def scaled(count: int, least: int) -> int:
        return max(least, round(count * scale))

    def slower(seconds: int) -> int:
        # Each pod still has a profile in any hour.
        return min(round(seconds / scale), max(seconds, HOUR // 2))

    large, small, tiny = Program(scaled(24_000, 100), framework_depth=66), Program(scaled(2400, 100)), Program(100)
    return [Service(LARGE, large, scaled(4, 1), slower(60), slower(900), 100),
            Service(TRACED, large, scaled(3, 1), slower(300), slower(2 * HOUR), 200, has_spans=True),
            Service(MANY_PODS, tiny, scaled(100, 2), slower(15), 0, 3),
            *(Service(f"small-{number:02}", small, scaled(3, 1), slower(600), slower(2 * HOUR), 30) for number in range(scaled(27, 1)))]


class Company:
    def __init__(self, scale: float) -> None:
        self.services = list_services(scale)
        self.draw = random.Random(1)
        self.today = int(time.time() - 15 * HOUR) // DAY * DAY
        self.start = self.today - 7 * DAY + 12 * HOUR
        self.truth = Truth(self.today + 14 * HOUR + 420, self.services[0].program.find_call_site(LARGE, versions=9))

    def list_flush_times(self) -> list[int]:
        """Old days need few flushes, because they are merged into one block anyway."""
        noon = self.today + 12 * HOUR
        return [self.start, self.start + 6 * HOUR, *range(self.start + 12 * HOUR, noon - DAY, 12 * HOUR), *range(noon - DAY, self.today, 4 * HOUR),
                *range(self.today, noon, HOUR), *range(noon, self.truth.end, 900), self.truth.end]

    def encode_cpu_profile(self, service: Service, version: int, at: int) -> bytes:
        counts = service.program.draw(self.draw, max(1, round(service.samples * self.draw.uniform(0.7, 1.3))))
        self.truth.cpu.setdefault(service.name, []).append((at, counts.total() * SAMPLE_NANOSECONDS))
        # Two thirds of the stacks are in a span, and a span has three stacks.
        spans = len(counts) * 2 // 9 if service.has_spans else 0
        ids = [text for _ in range(spans) for text in (f"{self.draw.getrandbits(64):016x}", f"{self.draw.getrandbits(128):032x}")]
        samples: list[Sample] = [(stack, encode((2, count * SAMPLE_NANOSECONDS)) + (encode_span_labels(place // 3) if place < 3 * spans else b""))
                                 for place, (stack, count) in enumerate(counts.items())]
        if spans and at < self.truth.end - SPAN_AGE:
            self.truth.span_id, self.truth.trace_id = ids[:2]
            self.truth.span_nanoseconds = sum(list(counts.values())[:3]) * SAMPLE_NANOSECONDS
        return service.program.encode_profile(CPU_HEADER, samples, service.name, version, ids)

    def encode_heap_profile(self, service: Service, version: int, _: int) -> bytes:
        samples = [(stack, encode((2, self.draw.randint(4, 6) << 19))) for stack in range(service.samples // 2)]
        return service.program.encode_profile(HEAP_HEADER, samples, service.name, version)

    def encode_series(self, service: Service, pod: int, start: int, end: int) -> Iterator[bytes]:
        """Yields one series of a push for each profile that begins in the range."""
        turn = zlib.crc32(service.name.encode())
        for kind, interval, encode_profile in [("process_cpu", service.interval, self.encode_cpu_profile), ("memory", service.heap_interval, self.encode_heap_profile)]:
            for at in range(start + (turn + pod * 13 - start) % interval, end, interval) if interval else []:
                version = (at - self.start + turn % DAY) // DAY
                labels = {"__name__": kind, "service_name": service.name, "namespace": f"team-{turn % 5}", "region": f"region-{pod % 3}", "version": f"v{version}",
                          "pod": f"{service.name}-{version}-{pod}"}
                # No profile is on the boundary of a range, which is a whole second.
                times = encode((9, at * 10**9 + self.draw.randrange(10**6, 10**8)), (10, interval * 10**9))
                pairs = [(1, encode((1, name.encode()), (2, value.encode()))) for name, value in labels.items()]
                yield encode((1, encode(*pairs, (2, encode((1, encode_profile(service, version, at) + times))))))

    def encode_requests(self, start: int, end: int) -> Iterator[bytes]:
        body = bytearray()
        for service in self.services:
            first = max(start, self.truth.end - DAY - HOUR) if service.name == MANY_PODS else start
            for series in itertools.chain.from_iterable(self.encode_series(service, pod, first, end) for pod in range(service.pods)):
                body += series
                if len(body) >= REQUEST_BYTES:
                    yield bytes(body)
                    body.clear()
        if body:
            yield bytes(body)


def merge_as_at(end: int) -> str:
    """The flag with which the compactor merges only what it would have merged at the end of the week."""
    return f"--compactor.window-grace={int(time.time()) - end + 1800}s"


def push_week(company: Company, servers: Sequence[measuring.Server]) -> None:
    """The next request is encoded while the servers store the previous one."""
    with concurrent.futures.ThreadPoolExecutor(len(servers)) as agents:
        for start, end in itertools.pairwise(company.list_flush_times()):
            sent: collections.deque[concurrent.futures.Future[None]] = collections.deque()
            for body in company.encode_requests(start, end):
                while sent:
                    sent.popleft().result()
                sent += (agents.submit(measuring.post, server, "/push.v1.PusherService/Push", body, "proto") for server in servers)
            for push in sent:
                push.result()
            for server in servers:
                measuring.post(server, "/ingester/flush", b"", "json")
            print(f"pushed {(end - company.start) / (company.truth.end - company.start):.0%}", end="\r", file=sys.stderr)


def remove_merged_blocks(state: pathlib.Path) -> None:
    """A running system deletes the sources of a merge after a while. They would count as bytes at rest."""
    blocks = {file.parent: json.loads(file.read_text()) for file in state.glob("tenants/*/blocks/*/block.json")}
    merged = {source for block in blocks.values() for source in block.get("sources", ())}
    for folder, block in blocks.items():
        if block["ulid"] in merged:
            shutil.rmtree(folder)


def build_stores(programs: Sequence[pathlib.Path], data: pathlib.Path, scale: float) -> Truth:
    """Each build writes and merges a store of its own, in `data/<number>/state`, from the same pushes. Stores that are already there are reused."""
    saved = data / "truth.json"
    if saved.exists():
        return Truth(**json.loads(saved.read_text()))
    company = Company(scale)
    with measuring.side_by_side(programs, data, *FLAGS, "--compactor.compaction-interval=24h", "--ingester.retain-after-commit=30s") as servers:
        push_week(company, servers)
    with measuring.side_by_side(programs, data, *FLAGS, "--compactor.compaction-interval=1s", merge_as_at(company.truth.end)) as servers:
        for server in servers:
            measuring.wait_until_merged(server)
    for server in servers:
        assert server.state
        shutil.rmtree(server.state / "log")
        remove_merged_blocks(server.state)
    saved.write_text(json.dumps(dataclasses.asdict(company.truth)))
    return company.truth
