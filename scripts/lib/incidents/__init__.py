"""The cases of the scorecard (scripts/check/scorecard.py): healthy services and incidents, each with its truth. The truths are model-labelled."""
import dataclasses
from collections.abc import Callable

# Made-up stories end at this Unix time, so that their results do not depend on the clock.
END = 1_798_000_020
# A healthy story is looked at in each of its last minutes. The time before them is the history from which the detector learns.
HEALTHY_MINUTES = 30
HARMLESS = ("work", "warm_up")


@dataclasses.dataclass
class Truth:
    """What the server must say of a service."""
    is_red: bool = False
    kind: str = ""
    """The kind of the first lead. Empty if any kind is right."""
    names: tuple[str, ...] = ()
    """Patterns that the sentence must match."""
    is_whole: bool = False
    """Whether all about the service is known, so that the overview must have no other fault."""
    function: str = ""
    """A pattern for the first function of the row. If it is empty, that function must match one of the names."""
    harm: str | None = ""
    """The harm that the mark must have. If it is empty, a healthy service and a whole truth must have none. None is for a fault near the threshold."""
    false_finding: str = ""
    """The kind of a finding that the slower check is known to report wrongly."""


@dataclasses.dataclass
class Look:
    service: str
    until: int
    """The end of the range, in Unix seconds."""
    truth: Truth


@dataclasses.dataclass
class Case:
    """One draw of a story, or one recording."""
    name: str
    push: Callable[[str], None]
    """Sends the profiles to the server with this address."""
    looks: list[Look]
    """The oldest first. The last one is repeated for each range."""
    misses_in_ten: int = 0
    """In how many of ten draws the result may be wrong."""
    red_minutes: int = 0
    """How many of the healthy minutes before the last look are known to be red."""


def look_every_minute(service: str, first: int, last: int) -> list[Look]:
    """Returns the looks at a healthy stretch, between two Unix times."""
    return [Look(service, until, Truth()) for until in range(first, last + 1, 60)]
