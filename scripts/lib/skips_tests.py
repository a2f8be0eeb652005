"""Tests of skips.py. `make test` runs them with `PYTHONPATH=scripts/lib python3 -m unittest skips_tests`."""
import os
import shlex
import subprocess
import sys
import unittest

import skips

SCRIPT = [sys.executable, skips.__file__]


def report(kind: str, test: str, reason: str) -> str:
    return shlex.join([*SCRIPT, "report", kind, test, reason])


def collect(*commands: str, ci: str = "", shared: str = "") -> tuple[int, str]:
    """Runs `skips.py collect` with the commands, and returns its exit code and its summary."""
    done = subprocess.run([*SCRIPT, "collect", *commands], env=os.environ | {"CI": ci, "FLAMELAKE_SHARED": shared}, capture_output=True, text=True)
    return done.returncode, done.stdout.rsplit("\n\n", 1)[1]


class Collect(unittest.TestCase):
    def test_a_run_without_skips_says_so(self) -> None:
        self.assertEqual(collect("true"), (0, "Skipped tests: 0\n"))

    def test_a_test_counts_once_and_under_each_of_its_reasons(self) -> None:
        code, text = collect(report("tool", "a", "no etcd"), report("tool", "a", "no etcd"), report("tool", "b", "no etcd"), report("machine", "b", "no\troot"))
        self.assertEqual(code, 0)
        for part in ("2  no etcd\n", "1  no root\n", "Skipped tests: 2 "):
            self.assertIn(part, text)

    def test_a_failure_stops_neither_later_commands_nor_the_summary(self) -> None:
        code, text = collect("false", report("shared", "a", "no data"))
        self.assertEqual(code, 1)
        self.assertTrue(text.startswith("FAILED: false\n"), text)
        self.assertIn("Skipped tests: 1 ", text)

    def test_only_a_missing_tool_fails_in_ci(self) -> None:
        self.assertEqual([collect(report(kind, "a", "missing"), ci="true")[0] for kind in ("tool", "shared", "machine")], [1, 0, 0])

    def test_a_missing_tool_fails_in_ci_even_if_its_test_passes(self) -> None:
        self.assertEqual(collect(report("tool", "a", "missing") + " || true", ci="true")[0], 1)

    def test_missing_data_fails_where_no_test_may_need_it(self) -> None:
        self.assertEqual(collect(report("shared", "a", "missing") + " || true", shared="none")[0], 1)

    def test_long_lists_of_names_are_cut(self) -> None:
        self.assertIn("and 2 more", skips.summary([["shared", name, "no data"] for name in "abcde"]))
