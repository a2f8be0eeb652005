#!/usr/bin/env python3
"""Records the real profiles in integration-tests/testdata/profiles, by running the programs in its folder `workloads` under profilers.

It also writes expected.json: for each file and profile type, the total and each function's self and total cost. These figures come from
`go tool pprof`, from `jfr print`, or from a count in this script, and never from Flamelake.

Needs Go, a JDK, Node and Python, and installs py-spy and pyinstrument into a temporary environment. Every run gives different samples.
Usage: scripts/generate/record-profiles.py"""
import collections
import decimal
import getpass
import gzip
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "integration-tests/testdata/profiles"
PROFILERS = ["py-spy==0.4.4", "pyinstrument==5.1.4"]
CPU = "process_cpu:cpu:nanoseconds:cpu:nanoseconds"
WALL = "wall:wall:nanoseconds:cpu:nanoseconds"
SAMPLE_NS = 10_000_000
# Under this name, Flamelake shows the cost of samples that have no frames.
NO_STACK = "[no stack]"

# Function names from the root to the leaf, and the cost of that stack.
Sample = tuple[list[str], int]
# The figures of one profile type, as they are written to expected.json.
Figures = dict[str, Any]
# A file's name, the tool that wrote it, its bytes, and its figures by profile type.
Recording = tuple[str, str, bytes, dict[str, Figures]]


def run(folder: pathlib.Path, *command: str | pathlib.Path) -> str:
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def count(samples: Iterable[Sample]) -> Figures:
    """Computes the total, and each function's self and total cost. A recursive function counts once per stack in its total."""
    functions: dict[str, list[int]] = collections.defaultdict(lambda: [0, 0])
    for stack, cost in samples:
        if cost:
            frames = stack or [NO_STACK]
            functions[frames[-1]][0] += cost
            for name in set(frames):
                functions[name][1] += cost
    return {"total": sum(own for own, _ in functions.values()), "functions": functions}


def without_paths(text: str, folder: pathlib.Path) -> str:
    return text.replace(str(folder), "/app").replace(sys.base_prefix + "/lib/python", "/usr/lib/python")


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return value, at


def pprof_without_paths(packed: bytes, folder: pathlib.Path) -> bytes:
    """Rewrites the one string that holds the path of the binary. All other bytes stay as Go wrote them."""
    data, out, at = gzip.decompress(packed), b"", 0
    while at < len(data):
        start = at
        key, at = read_varint(data, at)
        value, at = read_varint(data, at)
        if key & 7 == 2:
            at += value
        if key == 6 << 3 | 2 and str(folder).encode() in data[start:at]:
            text = without_paths(data[at - value:at].decode(), folder).encode()
            out += bytes([key, len(text)]) + text
        else:
            out += data[start:at]
    return gzip.compress(out, mtime=0)


def pprof_top(file: pathlib.Path, sample_type: str, unit: str) -> Figures:
    options = [f"-sample_index={sample_type}", f"-unit={unit}", "-nodefraction=0", "-nodecount=100000", "-symbolize=none"]
    text = run(file.parent, "go", "tool", "pprof", "-top", *options, file)
    rows = re.findall(r"^ *(\d+)[a-zA-Z]* +\S+% +\S+% +(\d+)[a-zA-Z]* +\S+%  (.+?)(?: \((?:partial-)?inline\))?$", text, re.MULTILINE)
    (total,) = re.findall(r" of (\d+)[a-zA-Z]* total", text)
    return {"total": int(total), "functions": {name: [int(flat), int(cumulative)] for flat, cumulative, name in rows}}


def go(folder: pathlib.Path) -> Iterator[Recording]:
    run(folder, "go", "build", "-trimpath", "-o", "workload", "workload.go")
    run(folder, "./workload")
    tool = run(folder, "go", "env", "GOVERSION").strip()
    waits = ["contentions:count", "delay:nanoseconds"]
    for kind, name, period, columns in [
        ("cpu", "process_cpu", "cpu:nanoseconds", ["samples:count", "cpu:nanoseconds"]),
        ("heap", "memory", "space:bytes", ["alloc_objects:count", "alloc_space:bytes", "inuse_objects:count", "inuse_space:bytes"]),
        ("mutex", "mutex", "contentions:count", waits),
        ("block", "block", "contentions:count", waits),
        ("goroutine", "goroutines", "goroutine:count", ["goroutine:count"]),
    ]:
        file = folder / f"go-{kind}.pb.gz"
        file.write_bytes(pprof_without_paths(file.read_bytes(), folder))
        yield file.name, tool, file.read_bytes(), {f"{name}:{column}:{period}": pprof_top(file, *column.split(":")) for column in columns}


def java_name(method: dict[str, Any]) -> str:
    """Returns a method's name as Flamelake stores it. The class of a lambda has a different suffix in every run, which Flamelake replaces with
    `_`."""
    class_name = re.sub(r"\$\$Lambda.*", "$$Lambda_", method["type"]["name"]).replace(".", "/")
    return f"{class_name}.{method['name']}"


def java(folder: pathlib.Path) -> Iterator[Recording]:
    # Only these events are enabled, because the default settings also record the environment, the command line and the host.
    settings = {"ExecutionSample": "period=10ms", "ObjectAllocationInNewTLAB": "stackTrace=true", "JavaMonitorEnter": "stackTrace=true",
                "ThreadSleep": "stackTrace=true", "ActiveSetting": ""}
    events = [f"+jdk.{event}#{setting}" for event, more in settings.items() for setting in ("enabled=true", more) if setting]
    run(folder, "javac", "Workload.java")
    # With the clock of the operating system, a tick is a nanosecond, so the durations that `jfr print` shows are not rounded.
    clock = ["-XX:+UnlockExperimentalVMOptions", "-XX:-UseFastUnorderedTimeStamps"]
    run(folder, "java", *clock, "-Xmx64m", "-XX:StartFlightRecording:" + ",".join(["filename=java.jfr", "settings=none", *events]), "Workload")
    printed = json.loads(run(folder, "jfr", "print", "--json", "--stack-depth", "64", "java.jfr"))
    samples: dict[str, list[Sample]] = collections.defaultdict(list)
    for event in printed["recording"]["events"]:
        kind, values = event["type"].removeprefix("jdk."), event["values"]
        if kind == "ActiveSetting":
            continue
        methods = [frame["method"] for frame in reversed((values["stackTrace"] or {"frames": []})["frames"])]
        stack = [java_name(method) for method in methods]
        if kind == "ExecutionSample":
            costs = {CPU: SAMPLE_NS}
        elif kind == "ObjectAllocationInNewTLAB":
            costs = {"memory:alloc_in_new_tlab_objects:count:space:bytes": 1, "memory:alloc_in_new_tlab_bytes:bytes:space:bytes": values["tlabSize"]}
        else:
            name = {"JavaMonitorEnter": "mutex", "ThreadSleep": "sleep"}[kind]
            nanoseconds = int(decimal.Decimal(values["duration"].removeprefix("PT").removesuffix("S")) * 10**9)
            costs = {f"{name}:contentions:count:{name}:count": 1, f"{name}:delay:nanoseconds:{name}:count": nanoseconds}
        for profile_type, cost in costs.items():
            samples[profile_type].append((stack, cost))
    tool = " ".join(run(folder, "java", "--version").split()[:2])
    yield "java.jfr.gz", tool, gzip.compress((folder / "java.jfr").read_bytes(), mtime=0), {kind: count(own) for kind, own in samples.items()}


def node(folder: pathlib.Path) -> Iterator[Recording]:
    def name(node: dict[str, Any]) -> str:
        return node["callFrame"]["functionName"] or "(anonymous)"

    def heap_samples(node: dict[str, Any], callers: list[str]) -> Iterator[Sample]:
        for child in node["children"]:
            yield [*callers, name(child)], child["selfSize"]
            yield from heap_samples(child, [*callers, name(child)])

    tool = "node " + run(folder, "node", "--version").strip()
    run(folder, "node", "--cpu-prof", "--cpu-prof-name=node.cpuprofile", "workload.js")
    text = without_paths((folder / "node.cpuprofile").read_text(), folder)
    profile = json.loads(text)
    nodes = {node["id"]: node for node in profile["nodes"]}
    stacks: dict[int, list[str]] = {profile["nodes"][0]["id"]: []}
    # V8 lists a parent before its children.
    for parent in profile["nodes"]:
        stacks |= {child: [*stacks[parent["id"]], name(nodes[child])] for child in parent.get("children", [])}
    if min(profile["timeDeltas"]) < 0:
        raise SystemExit("V8 wrote samples out of order, which this count does not handle: run the script again")
    samples = [(stacks[sample], delta_us * 1000) for sample, delta_us in zip(profile["samples"], profile["timeDeltas"], strict=True)]
    yield "node.cpuprofile", tool, text.encode(), {WALL: count(samples)}

    run(folder, "node", "--heap-prof", "--heap-prof-name=node.heapprofile", "workload.js")
    text = without_paths((folder / "node.heapprofile").read_text(), folder)
    yield "node.heapprofile", tool, text.encode(), {"memory:inuse_space:bytes::": count(heap_samples(json.loads(text)["head"], []))}


def speedscope_samples(text: str) -> Iterator[Sample]:
    """Yields the samples of a speedscope file. Both py-spy and pyinstrument write their weights in seconds."""
    document = json.loads(text, parse_float=decimal.Decimal)
    names = [frame["name"] for frame in document["shared"]["frames"]]
    for profile in document["profiles"]:
        if profile["type"] == "sampled":
            for stack, weight in zip(profile["samples"], profile["weights"], strict=True):
                yield [names[frame] for frame in stack], round(weight * 10**9)
            continue
        open_frames: list[str] = []
        last_ns = 0
        for event in profile["events"]:
            now_ns = round(event["at"] * 10**9)
            if open_frames:
                yield open_frames, now_ns - last_ns
            open_frames = [*open_frames, names[event["frame"]]] if event["type"] == "O" else open_frames[:-1]
            last_ns = now_ns


def python(folder: pathlib.Path) -> Iterator[Recording]:
    run(folder, sys.executable, "-m", "venv", "venv")
    run(folder, "venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", *PROFILERS)
    py_spy, pyinstrument = (f"{profiler.replace('==', ' ')}, Python {sys.version.split()[0]}" for profiler in PROFILERS)

    def record(name: str, *command: str) -> str:
        # py-spy sometimes fails after it has written the file, when it waits for the program that has already ended.
        subprocess.run([*command, "workload.py"], cwd=folder, stdout=subprocess.DEVNULL)
        return without_paths((folder / name).read_text(), folder)

    name = "py-spy.folded"
    text = record(name, "venv/bin/py-spy", "record", "--format", "raw", "--output", name, "--", "venv/bin/python")
    lines = [re.sub(r" \([^;]*\)", "", line).rsplit(" ", 1) for line in text.splitlines()]
    yield name, py_spy, text.encode(), {CPU: count((stack.split(";") if stack else [], int(samples) * SAMPLE_NS) for stack, samples in lines)}

    name = "py-spy.speedscope.json"
    text = record(name, "venv/bin/py-spy", "record", "--format", "speedscope", "--output", name, "--", "venv/bin/python")
    yield name, py_spy, text.encode(), {WALL: count(speedscope_samples(text))}

    name = "pyinstrument.speedscope.json"
    text = record(name, "venv/bin/pyinstrument", "--interval", "0.02", "--renderer", "speedscope", "--outfile", name)
    yield name, pyinstrument, text.encode(), {WALL: count(speedscope_samples(text))}


def check_anonymous(name: str, content: bytes, folder: pathlib.Path) -> None:
    plain = gzip.decompress(content) if name.endswith(".gz") else content
    paths = [str(folder), str(pathlib.Path.home()) + "/", os.getcwd() + "/"]
    # Ignore short host and user names, because they would also match parts of function names.
    names = [word for word in (socket.gethostname(), getpass.getuser()) if len(word) > 4]
    if found := [word for word in paths + names if word.encode() in plain]:
        raise SystemExit(f"{name} contains a path, host name or user name of this machine: {found}")


def main() -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(shutil.copytree(FOLDER / "workloads", pathlib.Path(scratch).resolve() / "app"))
        recordings = [recording for language in (go, java, node, python) for recording in language(folder)]
        for name, _, content, _ in recordings:
            check_anonymous(name, content, folder)
    for name, tool, content, _ in recordings:
        (FOLDER / name).write_bytes(content)
        print(f"{name}: {len(content)} bytes by {tool}")
    expected = json.dumps({name: {"tool": tool, "types": types} for name, tool, _, types in recordings}, indent=1, sort_keys=True)
    # Put each function's pair of numbers on one line.
    (FOLDER / "expected.json").write_text(re.sub(r"\[\s+(\d+),\s+(\d+)\s+\]", r"[\1, \2]", expected) + "\n")


if __name__ == "__main__":
    main()
