"""An operator who types the commands of the manual as they are written."""
import pathlib
import re
import subprocess

from chart_runbooks import environment
from helm_release import PATIENCE_SECONDS, Release, require

import exercised


def find_block(page: str, heading: str, number: int) -> str:
    """Returns a shell block of the section with this heading, which ends at the next heading of any level."""
    section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", page, re.S | re.M)
    if section is None:
        raise LookupError(f"the manual has no heading {heading!r}")
    return re.findall(r"^```sh(?:,norun)?\n(.*?)^```", section[1], re.S | re.M)[number]


class Reader:
    """The reader works in the release's folder, in which `helm` and `docs` are those of a checkout."""

    def __init__(self, release: Release, checkout: pathlib.Path = exercised.ROOT) -> None:
        self.folder = release.folder
        self.variables = environment(release)
        # Shell functions that the manual has told the reader to define.
        self.functions = ""
        self.check_out(checkout)

    def check_out(self, checkout: pathlib.Path) -> None:
        for name in ("helm", "docs"):
            (self.folder / name).unlink(missing_ok=True)
            (self.folder / name).symlink_to(checkout / name)

    def read(self, page: str, heading: str, number: int = 0) -> str:
        return find_block((self.folder / "docs" / page).read_text(), heading, number)

    def type(self, commands: str, succeeds: bool = True, **variables: str) -> str:
        """Runs commands in a shell that stops at the first failure, and returns their output."""
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", self.functions + commands], cwd=self.folder, env=self.variables | variables, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=4 * PATIENCE_SECONDS)
        require((done.returncode == 0) == succeeds, f"{commands}ended with {done.returncode}: {done.stdout[-3000:]}")
        return done.stdout

    def follow(self, page: str, heading: str, number: int = 0, **variables: str) -> str:
        return self.type(self.read(page, heading, number), True, **variables)
