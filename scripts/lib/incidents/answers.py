"""The recorded incidents for which the scorecard asks what has changed, as the team's own alert would."""
import dataclasses
import functools
import json
import os
import pathlib
import runpy
import sys
from collections.abc import Callable, Iterator

import agent_recordings

from . import END, Look, look_every_minute
from .recorded import TRUTHS, push_recording

# The trials of published servers begin at this Unix time, which must be a whole hour. It is days away from the other cases.
TRIAL_START = (END // 3600 + 72) * 3600
# The profiles of these incidents do not differ from healthy ones, so the answer can only say what it does not see.
UNSEEN = {"devpi-upstream": "do not show waits"}


@dataclasses.dataclass
class Incident:
    name: str
    push: Callable[[str], None]
    service: str
    start: int
    """When it began, in Unix seconds."""
    cause: str
    """A pattern for the text of a change that is right."""


@dataclasses.dataclass
class HealthyTime:
    name: str
    push: Callable[[str], None]
    looks: list[Look]


def list_own_incidents() -> Iterator[Incident]:
    for name, truths in TRUTHS.items():
        runs = {run.service: run for run in agent_recordings.read(name).runs}
        for ending, truth in truths.items():
            if truth.is_red:
                service = name + ending
                cause = "|".join(filter(None, [truth.names[0], truth.function]))
                yield Incident(service, functools.partial(push_recording, name), service, runs[service].release_ms // 1000, cause)


@functools.cache
def push_trial(folder: pathlib.Path, service: str, url: str) -> None:
    os.environ.update(CASES=str(folder), START=str(TRIAL_START), BASE_PORT=url.rpartition(":")[2])
    runpy.run_path(str(folder.parent / "live_replay.py"))["push_all"]([service], sys.maxsize)


def list_trials(servers: pathlib.Path) -> Iterator[Incident | HealthyTime]:
    """Lists the incidents and the healthy times of the published servers in the shared data."""
    for path in sorted(servers.glob("*/cases.json")):
        for name, case in json.loads(path.read_text()).items():
            service = case["service"]
            push = functools.partial(push_trial, path.parent, service)
            times = [(TRIAL_START + first, TRIAL_START + last) for first, last in case["during"]]
            if "cause" in case:
                yield Incident(name, push, service, times[0][0], case["cause"])
            else:
                yield HealthyTime(name, push, [look for first, last in times for look in look_every_minute(service, first // 60 * 60 + 60, last)])
