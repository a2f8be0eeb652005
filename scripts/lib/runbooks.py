"""Reads the runbooks in docs/runbooks: their sections, and the commands and PromQL queries that a script can run."""
import pathlib
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "docs/runbooks"
STEP = re.compile(r"^\*\*(How to tell|What to do|It is over when)", re.M)


def blocks(text: str) -> list[str]:
    """Returns the code blocks that are marked `sh`. Blocks marked `sh,norun` depend on the reader's environment and are left out."""
    return re.findall(r"^```sh\n(.*?)^```", text, re.S | re.M)


def queries(text: str) -> list[str]:
    """Returns the queries of the code blocks that are marked `promql`, without comments. Blank lines separate the queries of a block."""
    found = re.findall(r"^```promql\n(.*?)^```", text, re.S | re.M)
    return [re.sub(r"^#.*\n", "", query, flags=re.M).strip() for block in found for query in block.split("\n\n")]


def metric_names(query: str) -> list[str]:
    """Returns the metrics that a query names, in their order. Recording rules and a regular expression for `__name__` do not count."""
    return re.findall(r"(?<!:)\b(?:flamelake|process)_\w+", re.sub(r'"[^"]*"', "", query))


class Section(NamedTuple):
    """The runbook of one alert or situation: a second-level heading and its text."""
    page: str
    title: str
    text: str

    def steps(self) -> Iterator[tuple[str, str]]:
        """The name and the text of each step, such as `How to tell`."""
        parts = STEP.split(self.text)
        yield from zip(parts[1::2], parts[2::2])


def sections() -> Iterator[Section]:
    """All sections. The text before the first one of a page has an empty title."""
    for path in sorted(FOLDER.glob("*.md")):
        parts = ["", *re.split(r"^## (.*)\n", path.read_text(), flags=re.M)]
        yield from (Section(path.name, title, text) for title, text in zip(parts[::2], parts[1::2]))


def of_alert(alert: str) -> Section | None:
    return next((section for section in sections() if section.title == alert), None)


def commands(alert: str, find: Callable[[str], list[str]] = blocks) -> Iterator[tuple[str, str]]:
    """Yields the step name and the code of each block in an alert's runbook, or of each query if `find` is `queries`. If a step says
    `Follow [AnotherAlert]`, all blocks of that alert belong to the step too."""
    section = of_alert(alert)
    if section is None:
        raise LookupError(f"{alert} has no section in {FOLDER}")
    for step, text in section.steps():
        yield from ((step, block) for block in find(text))
        for followed in re.findall(r"\bFollow \[(Flamelake\w+)\]", text):
            yield from ((step, block) for _, block in commands(followed, find))
