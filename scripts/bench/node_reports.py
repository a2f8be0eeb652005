"""Turns the reports of the one recorded node into those of many nodes. Each node has pods of its own, and five nodes share their services."""
import gzip
import random
from collections.abc import Callable, Iterator, Mapping

import measuring  # noqa: F401 (it puts scripts/lib on the path)

import exercised
import node_recording

NODES_PER_SERVICE = 5
# Places in a report that each node fills in. Their lengths stay the same.
TIME, NODE, GROUP, SHORT_PID = b"\xf1TIME\xf2\xf3\xf4", b"NODE#", b"GRP#", b"\xf5\xf6\xf7\x7e"
VARINT, FIXED64, BYTES = 0, 1, 2

# A field's number, wire type and value. A varint stays encoded.
Field = tuple[int, int, bytes]


def split_varint(data: bytes, at: int) -> tuple[int, int]:
    """Returns the value and the end."""
    end = next(index for index in range(at, len(data)) if data[index] < 128) + 1
    return sum((byte & 127) << 7 * place for place, byte in enumerate(data[at:end])), end


def list_fields(message: bytes) -> Iterator[Field]:
    at = 0
    while at < len(message):
        key, start = split_varint(message, at)
        value, at = (0, start + 8) if key & 7 == FIXED64 else split_varint(message, start)
        if key & 7 == BYTES:
            start, at = at, at + value
        yield key >> 3, key & 7, message[start:at]


def join_fields(fields: list[Field]) -> bytes:
    return b"".join(exercised.varint(number << 3 | kind) + (exercised.varint(len(value)) if kind == BYTES else b"") + value for number, kind, value in fields)


def list_values(message: bytes, number: int) -> list[bytes]:
    return [value for own, _, value in list_fields(message) if own == number]


def edit(message: bytes, changes: Mapping[int, Callable[[bytes], bytes]]) -> bytes:
    return join_fields([(number, kind, changes[number](value) if number in changes else value) for number, kind, value in list_fields(message)])


def make_template(report: bytes) -> bytes:
    """A pod gets the same labels in all parts of the recording. So its slower release looks like a fault of a running pod."""
    strings = list_values(list_values(report, 2)[0], 5)

    def read_attribute(attribute: bytes) -> tuple[bytes, Field]:
        key = (list_values(attribute, 1) or [strings[split_varint(list_values(attribute, 3)[0], 0)[0]]])[0]
        number, kind, value = next(list_fields(list_values(attribute, 2)[0]))
        return key, (1, BYTES, strings[split_varint(value, 0)[0]]) if number == 8 else (number, kind, value)

    def edit_resource(resource: bytes) -> bytes:
        attributes = dict(map(read_attribute, list_values(resource, 1)))
        texts = {b"k8s.node.name": NODE}
        if b"k8s.pod.name" in attributes:
            service = attributes[b"service.name"][2]
            pod = service + b"-5f7d8c9b6a-" + NODE
            texts |= {b"service.name": service + b"-" + GROUP, b"service.version": b"1.0", b"k8s.pod.name": pod, b"container.id": pod.rjust(64, b"0")}
        if attributes.get(b"process.executable.name", (0, 0, b""))[2] in (b"date", b"grep", b"sort", b"gzip", b"sleep", b"sha256sum"):
            attributes[b"process.pid"] = 3, VARINT, SHORT_PID
        attributes |= {key: (1, BYTES, text) for key, text in texts.items()}
        return join_fields([(1, BYTES, join_fields([(1, BYTES, key), (2, BYTES, join_fields([value]))])) for key, value in attributes.items()])

    def edit_profile(profile: bytes) -> bytes:
        return edit(profile, {2: lambda sample: edit(sample, {5: lambda times: TIME * (len(times) // 8)}), 3: lambda _: TIME})

    return edit(report, {1: lambda it: edit(it, {1: edit_resource, 2: lambda scope: edit(scope, {2: edit_profile})})})


class NodeReports:
    def __init__(self) -> None:
        recording = node_recording.read()
        self.path, self.headers = recording.reports[0].request.path, recording.reports[0].request.headers | {"content-encoding": "gzip"}
        self.faults = {service: faults["slower"].function for service, faults in recording.faults.items()}
        # The first reports of the release still have the old pods, and the start of the new ones.
        self.healthy, self.faulty = ([make_template(report.request.body) for report in reports]
                                     for reports in (recording.list_reports("healthy"), recording.list_reports("released")[3:]))

    def make(self, node: int, at: float, is_faulty: bool = False) -> bytes:
        """The body of a report that begins at the Unix time `at`."""
        draw = random.Random(f"{node} {at}")
        body = draw.choice(self.faulty if is_faulty else self.healthy).replace(TIME, int(at * 1e9).to_bytes(8, "little"))
        first, *others = body.replace(NODE, b"%05d" % node).replace(GROUP, b"%04d" % (node // NODES_PER_SERVICE)).split(SHORT_PID)
        return gzip.compress(first + b"".join(exercised.varint(draw.randrange(1 << 21, 1 << 22)) + part for part in others), 1)
