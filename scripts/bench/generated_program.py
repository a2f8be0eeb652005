"""A generated Go program named shop, and the parts of its profiles as pprof."""
import collections
import functools
import random
import statistics

from measuring import encode

import exercised

FUNCTIONS, LINES = 3000, 3
DRAW = random.Random(1)
Stack = tuple[int, ...]


def draw_stacks(count: int) -> list[Stack]:
    """Locations from the root on. Location n is a line of function n // LINES."""
    calls = [[DRAW.randrange(FUNCTIONS * LINES) for _ in range(6)] for _ in range(FUNCTIONS)]
    stacks: list[Stack] = [(0, 3, 6, 9)]
    seen = set(stacks)
    while len(stacks) < count:
        base = DRAW.choice(stacks)
        stack = base[:DRAW.randint(max(3, len(base) - 4), len(base))][:24]
        for _ in range(DRAW.randint(1, 5)):
            stack += (DRAW.choice(calls[stack[-1] // LINES]),)
        if stack not in seen:
            seen.add(stack)
            stacks.append(stack)
    return stacks


def describe(function: int, version: int) -> tuple[str, str]:
    """The name and the file of own code, of a library or of the runtime."""
    if function % 10 < 3:
        return f"github.com/acme/shop/pkg{function % 40}.(*Handler).Step{function}V{(version + function) // 100 if function else 0}", f"/src/shop/pkg{function % 40}/file{function % 7}.go"
    if function % 10 < 7:
        return f"google.golang.org/grpc/internal/p{function % 30}.(*Conn).call{function}", f"/go/pkg/mod/google.golang.org/grpc@v1.70.0/p{function % 30}/file.go"
    return f"{('runtime', 'net/http', 'encoding/json')[function % 3]}.work{function}", f"/usr/local/go/src/runtime/file{function % 20}.go"


@functools.lru_cache(maxsize=36)
def encode_symbols(version: int, locations: Stack) -> bytes:
    strings = {"": 0}

    def number(text: str) -> int:
        return strings.setdefault(text, len(strings))

    kind, parts = encode((1, number("cpu")), (2, number("nanoseconds"))), []
    parts.append(encode((1, kind), (11, kind), (12, 10**7), (3, encode((1, 1), (2, 1 << 22), (3, 1 << 28), (5, number("/bin/shop")), (6, number(f"{version:040x}")), (7, 1)))))
    for location in set(locations):
        function = location // LINES
        line = 20 + location % 300 + (function % 10 < 3) * ((version + function) // 10)
        parts.append(encode((4, encode((1, location + 1), (2, 1), (3, (1 << 22) + location * 64 + version * 4096), (4, encode((1, function + 1), (2, line)))))))
    for function in {location // LINES for location in locations}:
        name, file = describe(function, version)
        parts.append(encode((5, encode((1, function + 1), (2, number(name)), (4, number(file))))))
    return b"".join([*parts, encode(*((6, text.encode()) for text in strings))])


def encode_sample(stack: Stack, count: int) -> bytes:
    return encode((2, encode((1, b"".join(exercised.varint(location + 1) for location in reversed(stack))), (2, count * 10**7))))


def draw_samples(stack_count: int, samples: int, profiles: int) -> list[collections.Counter[Stack]]:
    """The samples of each of `profiles` profiles. Half of them are in a few hot stacks, and the others are spread evenly."""
    stacks = draw_stacks(stack_count)
    hot = [1 / (rank + 30) for rank in range(stack_count)]
    even = statistics.fmean(hot)
    weights = [weight + even for weight in hot]
    return [collections.Counter(DRAW.choices(stacks, weights, k=samples)) for _ in range(profiles)]


def encode_profile(counts: collections.Counter[Stack], version: int, scale: int = 1) -> bytes:
    """A profile without its time and duration. Each sample counts `scale` times."""
    symbols = encode_symbols(version, tuple({location for stack in counts for location in stack}))
    return symbols + b"".join(encode_sample(stack, count * scale) for stack, count in counts.items())
