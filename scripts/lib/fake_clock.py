"""A wall clock that a test sets, for the servers that it starts. Timers and timeouts still run in real time."""
import os
import pathlib
import re
import sys
import time

import exercised
from cluster.processes import TOOLS

LIBRARIES = [TOOLS / "libfaketimeMT.so.1", pathlib.Path("/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1")]
# The check for incidents judges a minute 20 seconds after its end.
SETTLE_SECONDS = 20


class FakeClock:
    def __init__(self, folder: str | pathlib.Path, second: float) -> None:
        self.file = pathlib.Path(folder, "clock")
        self.set(second)

    def set(self, second: float) -> None:
        """Lets the clock run on from a Unix time."""
        self._write(f"{second - time.time():+.3f}")

    def stop_at(self, second: int) -> None:
        """Lets the clock stand at a Unix time."""
        self._write(str(second))

    def _write(self, setting: str) -> None:
        """libfaketime reads a number with a sign as an offset, and one without as a time that stands still."""
        draft = self.file.with_suffix(".new")
        draft.write_text(setting + "\n")
        os.replace(draft, self.file)

    def to_wrapper(self) -> list[str]:
        """Returns the command under which a server must run."""
        library = next((path for path in LIBRARIES if path.exists()), None)
        if not library:
            sys.exit("libfaketime is not installed: run scripts/lib/install-tools.sh test")
        return ["env", f"LD_PRELOAD={library}", f"FAKETIME_TIMESTAMP_FILE={self.file}", "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1",
                "FAKETIME_FMT=%s", "NO_FAKE_STAT=1"]

    def judge_minute(self, end: int, urls: list[str]) -> None:
        """Moves on to just after the minute that ends at `end`, and waits until the servers have checked it for incidents.

        The clock then stands. On a busy machine, it would otherwise run into later minutes while the test looks at this one."""
        self.stop_at(end + SETTLE_SECONDS + 1)
        for _ in exercised.attempts():
            if all(read_judged_second(url) == end for url in urls):
                return
        sys.exit(f"the minute before {end} was not checked for incidents")


def read_judged_second(url: str) -> int:
    found = re.search(r"^flamelake_findings_incidents_checked_timestamp_seconds (\S+)", exercised.poll_metrics(url), re.MULTILINE)
    return int(float(found[1])) if found else 0
