"""Made-up services with pods, earlier days and sampling noise."""
import dataclasses
import functools
import math
import random
from collections.abc import Callable, Iterator
from typing import Self

import exercised

from . import END, HARMLESS, HEALTHY_MINUTES, Case, Look, Truth, look_every_minute

SERVE = "net/http.(*conn).serve;net/http.HandlerFunc.ServeHTTP;"
# The usual stacks of a request, with their shares of the CPU time.
MIX = {
    "main.listOrders;encoding/json.Marshal": 0.2, "main.listOrders;database/sql.(*Rows).Scan": 0.15,
    "main.checkout;main.price": 0.1, "main.checkout;main.price;sort.Slice": 0.05, "main.checkout;main.save;syscall.write": 0.15,
    "main.search;strings.Index": 0.1, "main.search;main.rank": 0.1, "main.search;runtime.mallocgc": 0.05,
    "main.auth;crypto/sha256.block": 0.1,
}
PROFILE_SECONDS = 30
SAMPLE_NS = 10_000_000
PROFILES_PER_PUSH = 200
# For each kind: the name of the series, the type and unit of its values, those of its period, and the value of a profile for a level of 1.
KINDS = {
    "cpu": ("process_cpu", "cpu", "nanoseconds", "cpu", "nanoseconds", PROFILE_SECONDS * 10**9),
    "wall": ("wall", "wall", "nanoseconds", "wall", "nanoseconds", PROFILE_SECONDS * 10**9),
    "block": ("block", "delay", "nanoseconds", "contentions", "count", PROFILE_SECONDS * 10**9),
    "mutex": ("mutex", "delay", "nanoseconds", "contentions", "count", PROFILE_SECONDS * 10**9),
    "alloc": ("memory", "alloc_space", "bytes", "space", "bytes", PROFILE_SECONDS),
    "goroutines": ("goroutine", "goroutine", "count", "goroutine", "count", 1),
    "memory": ("memory", "inuse_space", "bytes", "space", "bytes", 1),
}


@dataclasses.dataclass
class Moment:
    """The place and time of one profile. `minute` is 0 at the end of the range, and `day` is 1 for yesterday."""
    pod: int
    day: int
    minute: float
    chance: float
    """A number from 0 to 1 that is fixed for the service."""

    def is_in_last(self, minutes: float) -> bool:
        return self.day == 0 and self.minute >= -minutes

    def draw(self, minutes: float) -> float:
        """Returns a number from 0 to 1 that is fixed for each period of `minutes`, and differs between pods, days and services."""
        return random.Random(f"{self.chance} {self.pod} {self.day} {minutes} {self.minute // minutes}").random()


class Activity:
    """What one pod does during one profile. It spends `cores` on the usual mix of requests."""

    def __init__(self, cores: float, **labels: str) -> None:
        self.cores = cores
        self.labels = {"version": "1.0"} | labels
        self.extra: list[tuple[str, str, str, float]] = []

    def add(self, stack: str, level: float, kind: str = "cpu", customer: str = "small") -> Self:
        self.extra.append((kind, stack, customer, level))
        return self

    def draw_profiles(self, chance: random.Random) -> dict[str, dict[tuple[str, str], int]]:
        """Returns the values of each kind of profile, by stack and customer."""
        load = self.cores * chance.uniform(0.85, 1.15)
        usual = [("cpu", SERVE + stack, "small", share * load) for stack, share in MIX.items()]
        profiles: dict[str, dict[tuple[str, str], int]] = {}
        for kind, stack, customer, level in usual + self.extra:
            value = level * KINDS[kind][-1]
            if kind == "cpu":
                value = max(0, round(chance.gauss(value / SAMPLE_NS, math.sqrt(value / SAMPLE_NS)))) * SAMPLE_NS
            else:
                value *= chance.uniform(0.95, 1.05)
            values = profiles.setdefault(kind, {})
            values[stack, customer] = values.get((stack, customer), 0) + int(value)
        return profiles


def encode_varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + encode_varint(number >> 7)


def encode_number(field: int, number: int) -> bytes:
    return encode_varint(field << 3) + encode_varint(number)


def encode_part(field: int, *parts: bytes) -> bytes:
    body = b"".join(parts)
    return encode_varint(field << 3 | 2) + encode_varint(len(body)) + body


@functools.cache
def encode_symbols(kind: str, samples: tuple[tuple[str, str], ...]) -> tuple[bytes, list[bytes]]:
    """Returns the part of a pprof message that does not change, and each sample without its value."""
    strings = {"": 0}
    ids: dict[str, int] = {}

    def encode_texts(field: int, *texts: str) -> bytes:
        return encode_part(field, *(encode_number(at, strings.setdefault(text, len(strings))) for at, text in enumerate(texts, 1)))
    table = encode_texts(1, *KINDS[kind][1:3]) + encode_texts(11, *KINDS[kind][3:5]) + encode_number(12, SAMPLE_NS if kind == "cpu" else 1)
    heads = []
    for stack, customer in samples:
        locations = [encode_varint(ids.setdefault(frame, len(ids) + 1)) for frame in reversed(stack.split(";"))]
        heads.append(encode_part(1, *locations) + (encode_texts(3, "customer", customer) if kind == "cpu" else b""))
    for frame, number in ids.items():
        table += encode_part(4, encode_number(1, number), encode_part(4, encode_number(1, number)))
        table += encode_part(5, encode_number(1, number), encode_number(2, strings.setdefault(frame, len(strings))))
    return table + b"".join(encode_part(6, text.encode()) for text in strings), heads


def encode_profile(kind: str, second: int, values: dict[tuple[str, str], int]) -> bytes:
    table, heads = encode_symbols(kind, tuple(values))
    samples = b"".join(encode_part(2, head, encode_number(2, value)) for head, value in zip(heads, values.values()) if value)
    return table + samples + encode_number(9, second * 10**9) + encode_number(10, PROFILE_SECONDS * 10**9)


@dataclasses.dataclass
class Story:
    """A kind of service. `act` returns None while a pod does not run."""
    name: str
    act: Callable[[Moment], Activity | None]
    truth: Truth = dataclasses.field(default_factory=lambda: Truth(is_whole=True))
    pods: int = 2
    earlier_days: int = 0
    minutes: int = 100
    """For how long it runs on each day."""
    misses_in_ten: int = 0
    red_minutes: int = 0

    def list_moments(self, chance: float) -> Iterator[Moment]:
        for pod in range(self.pods):
            for day in range(self.earlier_days + 1):
                for second in range(-60 * self.minutes, 0, PROFILE_SECONDS):
                    yield Moment(pod, day, second / 60, chance)

    def push(self, service: str, url: str) -> None:
        chance = random.Random(service)
        series: dict[tuple[tuple[str, str], ...], list[bytes]] = {}
        for at in self.list_moments(chance.random()):
            if activity := self.act(at):
                for kind, values in activity.draw_profiles(chance).items():
                    labels = {"__name__": KINDS[kind][0], "__delta__": "false", "service_name": service, "pod": f"pod-{at.pod}"} | activity.labels
                    profile = encode_profile(kind, END - 86_400 * at.day + int(60 * at.minute), values)
                    series.setdefault(tuple(labels.items()), []).append(encode_part(2, encode_part(1, profile)))
        for pairs, profiles in series.items():
            encoded = [encode_part(1, encode_part(1, name.encode()), encode_part(2, value.encode())) for name, value in pairs if value]
            for first in range(0, len(profiles), PROFILES_PER_PUSH):
                body = encode_part(1, *encoded, *profiles[first:first + PROFILES_PER_PUSH])
                status, text = exercised.ask(url + "/push.v1.PusherService/Push", "POST", body, {"content-type": "application/proto"}, 300)
                assert status == 200, text

    def to_case(self, draw: int) -> Case:
        service = f"{self.name}-{draw}"
        is_healthy = not self.truth.is_red and self.truth.kind in ("", *HARMLESS)
        earlier = look_every_minute(service, END - 60 * HEALTHY_MINUTES, END - 60) if is_healthy else []
        looks = [*earlier, Look(service, END, self.truth)]
        return Case(self.name, functools.partial(self.push, service), looks, self.misses_in_ten, self.red_minutes)
