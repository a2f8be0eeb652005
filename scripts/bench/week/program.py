"""Encodes profiles of the generated program quickly enough that no two profiles of a week need to be equal."""
import collections
import functools
import itertools
import random
import statistics
from collections.abc import Sequence

import generated_program
from generated_program import FUNCTIONS, LINES
from measuring import encode

import exercised

SAMPLE_NANOSECONDS = 10**7
WORDS = ["", "cpu", "nanoseconds", "inuse_space", "space", "bytes", "span_id", "trace_id", "/bin/shop"]
# A stack's number, and the encoded values and labels of its sample.
Sample = tuple[int, bytes]
varint = functools.cache(exercised.varint)


def encode_header(kind: str, period_kind: str, unit: str, period: int) -> bytes:
    sample_type, period_type = (encode((1, WORDS.index(name)), (2, WORDS.index(unit))) for name in (kind, period_kind))
    mapping = encode((1, 1), (2, 1 << 22), (3, 1 << 28), (5, WORDS.index("/bin/shop")), (7, 1))
    return encode((1, sample_type), (11, period_type), (12, period), (3, mapping), *((6, word.encode()) for word in WORDS))


CPU_HEADER = encode_header("cpu", "cpu", "nanoseconds", SAMPLE_NANOSECONDS)
HEAP_HEADER = encode_header("inuse_space", "space", "bytes", 1 << 19)


def encode_span_labels(span: int) -> bytes:
    """The labels of a sample whose span id is `texts[2 * span]` of its profile, and whose trace id follows that."""
    first = len(WORDS) + 2 * span
    return encode((3, encode((1, WORDS.index("span_id")), (2, first))), (3, encode((1, WORDS.index("trace_id")), (2, first + 1))))


@functools.lru_cache(maxsize=4)
def encode_locations(version: int) -> list[bytes]:
    """Each deploy moves all addresses, and the lines of a tenth of the own functions."""
    def encode_location(location: int) -> bytes:
        function = location // LINES
        line = 20 + location % 300 + is_own(function) * ((version + function) // 10)
        return encode((4, encode((1, location + 1), (2, 1), (3, (1 << 22) + location * 64 + version * 4096), (4, encode((1, function + 1), (2, line))))))

    return [encode_location(location) for location in range(FUNCTIONS * LINES)]


@functools.lru_cache(maxsize=64)
def encode_names(service: str, version: int) -> list[bytes]:
    """The two entries of the string table for each function."""
    return [encode(*((6, text.encode()) for text in describe(function, service, version))) for function in range(FUNCTIONS)]


def describe(function: int, service: str, version: int) -> list[str]:
    return [text.replace("/shop", f"/{service}") for text in generated_program.describe(function, version)]


def is_own(function: int) -> bool:
    return "/shop" in generated_program.describe(function, 0)[0]


class Program:
    """`count` stacks, below `framework_depth` frames of libraries. Half of the samples are in a few hot stacks."""

    def __init__(self, count: int, framework_depth: int = 0) -> None:
        libraries = (function * LINES for function in range(FUNCTIONS) if not is_own(function))
        framework = tuple(itertools.islice(libraries, framework_depth))
        self.stacks = [framework + stack for stack in generated_program.draw_stacks(count)]
        self.encoded = [encode((1, b"".join(varint(location + 1) for location in reversed(stack)))) for stack in self.stacks]
        hot = [1 / (rank + 30) for rank in range(count)]
        even = statistics.fmean(hot)
        self.cumulative_weights = list(itertools.accumulate(weight + even for weight in hot))

    def draw(self, draw: random.Random, samples: int) -> collections.Counter[int]:
        return collections.Counter(draw.choices(range(len(self.stacks)), cum_weights=self.cumulative_weights, k=samples))

    def find_call_site(self, service: str, versions: int) -> list[str]:
        """Returns the names from the root to a function of the service that is called by a hot stack, and that no deploy renames."""
        for stack in self.stacks[len(self.stacks) // 100 + 10:]:
            for depth in range(len(stack) - 3, len(stack)):
                first, last = ([describe(location // LINES, service, version)[0] for location in stack[:depth + 1]] for version in (0, versions))
                if first == last and is_own(stack[depth] // LINES):
                    return first
        raise LookupError(f"no function of {service} keeps its name")

    def encode_profile(self, header: bytes, samples: Sequence[Sample], service: str, version: int, texts: Sequence[str] = ()) -> bytes:
        """A profile without its time and duration. It has only the symbols that it uses."""
        locations = set().union(*(self.stacks[stack] for stack, _ in samples))
        functions = {location // LINES for location in locations}
        parts = [header, *(encode((6, text.encode())) for text in texts)]
        parts += (encode((2, self.encoded[stack] + rest)) for stack, rest in samples)
        parts += map(encode_locations(version).__getitem__, locations)
        names = encode_names(service, version)
        for function, name in zip(functions, itertools.count(len(WORDS) + len(texts), 2)):
            # This is `encode((5, encode((1, function + 1), (2, name), (4, name + 1))))`, which would take most of the time.
            entry = b"\x08%b\x10%b\x20%b" % (varint(function + 1), varint(name), varint(name + 1))
            parts += b"\x2a", varint(len(entry)), entry, names[function]
        return b"".join(parts)
