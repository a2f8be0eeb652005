#!/usr/bin/env python3
"""Collects the skips of tests and prints a summary. Rust tests report theirs through crates/tools/testkit/src/skips.rs.

Usage:
  scripts/lib/skips.py collect COMMAND...       run all shell commands, even if one fails, then print the summary
  scripts/lib/skips.py report KIND TEST REASON  report a skip from a script; KIND is tool, shared or machine

Skips are appended to the file that FLAMELAKE_SKIPS names, one per line: kind, test and reason, separated by tabs.
With CI=true, both commands fail on a skip of the kind `tool`. With FLAMELAKE_SHARED=none, which `make test` sets, they fail on one of the
kind `shared`."""
import collections
import os
import pathlib
import subprocess
import sys
import tempfile

KINDS = {
    "tool": "A tool is missing that `make test` should have installed (a failure with CI=true)",
    "shared": "Data of ../shared is absent (a failure in `make test`: list such tests in GOLDEN_TESTS of the Makefile)",
    "machine": "This machine cannot run them",
}
NAMES_PER_REASON_MAX = 3


def is_failure(kind: str) -> bool:
    if kind == "shared":
        return os.environ.get("FLAMELAKE_SHARED") == "none"
    return kind == "tool" and os.environ.get("CI") == "true"


def report(kind: str, test: str, reason: str) -> None:
    """Records a skip. Exits with an error if the skip counts as a failure."""
    if kind not in KINDS:
        raise SystemExit(f"unknown kind of skip {kind!r}: use one of {', '.join(KINDS)}")
    print(f"SKIPPED {test}: {reason}", file=sys.stderr)
    if path := os.environ.get("FLAMELAKE_SKIPS"):
        with open(path, "a", encoding="utf-8") as file:
            file.write("\t".join(" ".join(column.split()) for column in (kind, test, reason)) + "\n")
    if is_failure(kind):
        raise SystemExit(f"{KINDS[kind]}: {reason}")


def summary(skips: list[list[str]]) -> str:
    """Groups the tests by kind and reason. A test counts once in the total, however often it has reported."""
    lines = []
    for kind, heading in KINDS.items():
        tests_by_reason = collections.defaultdict(set)
        for own_kind, test, reason in skips:
            if own_kind == kind:
                tests_by_reason[reason].add(test)
        if tests_by_reason:
            lines.append(f"{heading}:")
        for reason, tests in sorted(tests_by_reason.items()):
            lines.append(f"{len(tests):5}  {reason}")
            lines += [f"         {test}" for test in sorted(tests)[:NAMES_PER_REASON_MAX]]
            if len(tests) > NAMES_PER_REASON_MAX:
                lines.append(f"         and {len(tests) - NAMES_PER_REASON_MAX} more")
    total = len({test for _, test, _ in skips})
    return "\n".join([*lines, f"Skipped tests: {total}" + (" (completely or in part; the runner counts them as passed)" if total else "")])


def collect(commands: list[str]) -> int:
    failed = []
    with tempfile.TemporaryDirectory(prefix="flamelake-skips-") as folder:
        file = pathlib.Path(folder, "skips.tsv")
        file.touch()
        for command in commands:
            print(command, flush=True)
            if subprocess.run(["bash", "-c", command], env=os.environ | {"FLAMELAKE_SKIPS": str(file)}).returncode != 0:
                failed.append(command)
        skips = [line.split("\t", 2) for line in file.read_text(encoding="utf-8").split("\n") if line]
    print()
    for command in failed:
        print(f"FAILED: {command}")
    print(summary(skips))
    # Tests in other languages may append to the file directly and bypass `report`, so the rules are also checked here.
    return 1 if failed or any(is_failure(kind) for kind, _, _ in skips) else 0


def main() -> int:
    match sys.argv[1:]:
        case ["collect", *commands] if commands:
            return collect(commands)
        case ["report", kind, test, reason]:
            report(kind, test, reason)
            return 0
    raise SystemExit(__doc__)


if __name__ == "__main__":
    sys.exit(main())
