#!/usr/bin/env python3
"""Makes ten changes to github.com/google/uuid, and prints the outcomes of `flamelake gate` beside those of benchstat (docs/component-benchmarks.md).

Usage: scripts/bench/bench-gate.py FOLDER [--record]
FOLDER keeps the profiles, and changes that have profiles already are only judged. With --record, nothing is judged.
Needs Go, git, benchstat, FLAMELAKE_BIN and about 20 minutes. RUNS and BENCHTIME are passed to go-gate.sh."""
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import exercised
from uuid_module import ADDED_BENCHMARK, REGEXP_IN_EACH_CALL, SPRINTF_IN_URN, Edit, check_out

# Both tools get the gate's default bound.
BOUND_PERCENT = 5


class Change(NamedTuple):
    title: str
    # A pattern for the function that makes the build slower. Empty for a harmless change.
    function: str
    edits: list[Edit]


CHANGES = [
    Change("a regular expression is compiled in each call", "UnmarshalText|looksValid", REGEXP_IN_EACH_CALL),
    Change("`URN` uses `Sprintf`", r"UUID\.URN", SPRINTF_IN_URN),
    Change("a slice loses its preallocation", r"UUIDs\.Strings", [
        Edit("uuid.go", "var uuidStrs = make([]string, len(uuids))\n\tfor i, uuid", "var uuidStrs []string\n\tfor _, uuid"),
        Edit("uuid.go", "uuidStrs[i] = uuid.String()", "uuidStrs = append(uuidStrs, uuid.String())"),
    ]),
    Change("a buffer is allocated in each call", "NewRandomFromReader", [
        Edit("version4.go", "_, err := io.ReadFull(r, uuid[:])", "buffer := make([]byte, 512)\n\t_, err := io.ReadFull(r, buffer[:16])\n\tcopy(uuid[:], buffer)"),
    ]),
    Change("`Parse` trims its input", r"uuid\.Parse$", [
        Edit("uuid.go", "func Parse(s string) (UUID, error) {", "func Parse(s string) (UUID, error) {\n\ts = strings.Trim(s, \" \\t\\r\\n\")"),
    ]),
    Change("`MarshalText` goes through a string", "MarshalText", [
        Edit("marshal.go", "var js [36]byte\n\tencodeHex(js[:], uuid)\n\treturn js[:], nil", "return []byte(fmt.Sprint(uuid.String())), nil"),
    ]),
    Change("a comment changes", "", [Edit("uuid.go", "// Parse decodes", "// Parse reads")]),
    Change("a function is renamed", "", [Edit("uuid.go", "encodeHex", "writeDigits"), Edit("marshal.go", "encodeHex", "writeDigits")]),
    Change("a benchmark is added, and one removed", "", [
        *ADDED_BENCHMARK, Edit("uuid_test.go", "func BenchmarkParseBytesCopy(", "func formerParseBytesCopy("),
    ]),
    Change("an error is allocated only once", "", [
        Edit("uuid.go", 'errors.New("invalid UUID format")', "errFormat"),
        Edit("uuid.go", "type UUID [16]byte", 'type UUID [16]byte\n\nvar errFormat = errors.New("invalid UUID format")'),
    ]),
]


def record(change: Change, folder: Path) -> None:
    module = folder / "module"
    check_out(module, change.edits)
    # The profiles are judged later, so the script gets a gate that does nothing.
    (folder / "flamelake").symlink_to("/bin/true")
    variables = {**os.environ, "OUT": str(folder / "out"), "PATH": f"{folder}:{os.environ['PATH']}"}
    subprocess.run([exercised.ROOT / "deploy/ci/go-gate.sh", "HEAD", "."], cwd=module, env=variables, check=True, capture_output=True)


def run_benchstat(out: Path) -> str:
    """benchstat has no outcome of its own. A build counts as slower if the time of any benchmark is significantly above the bound."""
    table = subprocess.run(["benchstat", "-filter", ".unit:ns/op", out / "old.txt", out / "new.txt"], check=True, capture_output=True, text=True).stdout
    growths = [float(percent) for percent in re.findall(r"\+([\d.]+)% \(p=", table)]
    return "slower" if any(growth > BOUND_PERCENT for growth in growths) else "passes"


def run_gate(out: Path) -> tuple[str, str]:
    """Returns the outcome, and the function that the gate names first."""
    done = subprocess.run([exercised.binary(), "gate", out / "old", out / "new", "--output", "json"], capture_output=True, text=True)
    assert done.returncode in (0, 4), done.stderr
    if done.returncode == 0:
        return "passes", ""
    return "slower", json.loads(done.stdout)["benchmarks"][0]["function"]


def main() -> None:
    folders = [Path(sys.argv[1]).resolve() / str(number) for number in range(len(CHANGES))]
    for change, folder in zip(CHANGES, folders, strict=True):
        if not folder.exists():
            record(change, folder)
    if "--record" in sys.argv:
        return
    print("| Change | Truth | `benchstat` | `gate` | Function named |\n|---|---|---|---|---|")
    for change, folder in zip(CHANGES, folders, strict=True):
        outcome, function = run_gate(folder / "out")
        named = f"`{function.rsplit('/', 1)[-1]}`" if function else ""
        if change.function and not re.search(change.function, function):
            named += " (not the changed one)"
        print(f"| {change.title} | {'slower' if change.function else 'harmless'} | {run_benchstat(folder / 'out')} | {outcome} | {named} |")


if __name__ == "__main__":
    main()
