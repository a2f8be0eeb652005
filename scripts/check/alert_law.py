"""The law of all alerts: an alert never begins after its cause has ended, and it ends soon after. An alert that reports an event may keep firing
for the time that its case states.

The law is tested by ending the cause of each case in deploy/alerts/tests/cases.yaml at many different minutes. Each of these stories has its own
namespace, so that one run of promtool evaluates them all."""
import itertools
import re
from typing import Any

Series = dict[str, str]
Samples = list[float | None]

# Prometheus needs two samples, a minute apart, to see that a counter has stopped.
BEGIN_MINUTES_MAX = 2
END_MINUTES_MAX = 5
# A long cause ends at this many different minutes. A short one ends at every minute.
STORIES_MAX = 40


def minutes(duration: str) -> int:
    return int(duration[:-1]) * {"m": 1, "h": 60}[duration[-1]]


def expand(notation: str, length: int) -> Samples:
    """Returns the samples that promtool's notation stands for, continued with their last slope or cut to `length`."""
    samples: Samples = []
    slope = 0.0
    for word in notation.split():
        if word.startswith("_"):
            samples += [None] * int(word[2:] or 1)
            continue
        parts = re.fullmatch(r"(-?[\d.]+)([+-][\d.]+)?(?:x(\d+))?", word)
        if parts is None:
            raise ValueError(f"{word!r} is not in the notation of promtool")
        slope = float(parts[2] or 0)
        samples += [float(parts[1]) + slope * step for step in range(int(parts[3] or 0) + 1)]
    while len(samples) < length:
        last = samples[-1]
        samples.append(None if last is None else last + slope)
    return samples[:length]


def is_counter(series: str) -> bool:
    return series.partition("{")[0].endswith(("_total", "_count", "_bucket"))


def heal(cause: Samples, healthy: Samples, end: int, keeps_counting: bool) -> str:
    """Returns the notation of a series that follows `cause` up to the minute `end`, and `healthy` afterwards."""
    after = healthy[end + 1:]
    if keeps_counting:
        steps = [(later or 0) - (earlier or 0) for earlier, later in itertools.pairwise(healthy[end:])]
        after = [(cause[end] or 0) + growth for growth in itertools.accumulate(steps)]
    words = ["_" if sample is None else f"{sample:f}" for sample in cause[:end + 1] + after]
    if after[0] is None:
        # Prometheus marks a series as stale when a scrape no longer has it.
        words[end + 1] = "stale"
    return " ".join(words)


def move_to_namespace(series: str, namespace: str) -> str:
    others = re.sub(r'namespace="\w+",? ?', "", series)
    return others.replace("{", f'{{namespace="{namespace}", ')


def law_test(cause: Series, case: dict[str, Any]) -> dict[str, Any]:
    """Returns the promtool test of the law for one cause."""
    healthy = case.get("healthy", case["silent"][0])
    fires_at = minutes(case["at"])
    end_max = minutes(case["event"]) if "event" in case else END_MINUTES_MAX
    # The stories go on for long enough to show an alert that begins a whole `for` too late.
    last = fires_at + end_max + min(fires_at, 60)
    ends = range(fires_at, 0, -max(1, fires_at // STORIES_MAX))
    inputs = []
    checks: list[dict[str, Any]] = []
    for end in ends:
        namespace = f"ends_at_{end}"
        for series in cause | healthy:
            keeps_counting = is_counter(series) and not case.get("ends_by_restart")
            before = expand(cause.get(series, "0" if keeps_counting else "_"), last + 1)
            after = expand(healthy.get(series, "_"), last + 1)
            inputs.append({"series": move_to_namespace(series, namespace), "values": heal(before, after, end, keeps_counting)})

        firing = f'ALERTS{{alertstate="firing", namespace="{namespace}"}}'
        # The ranges reach half a minute further, because Prometheus 2 includes the start of a range and Prometheus 3 does not.
        too_late = last - end - BEGIN_MINUTES_MAX
        begins_late = f"count_over_time({firing}[{too_late * 60 - 30}s]) unless count_over_time({firing}[30s] offset {too_late}m)"
        ends_late = f"count_over_time({firing}[{(last - end - end_max) * 60 - 30}s])"
        for fault, expression in (("begins_late", begins_late), ("ends_late", ends_late)):
            checks.append({"expr": f'label_replace({expression}, "fault", "{fault}", "", "")', "eval_time": f"{last}m", "exp_samples": []})

    # An alert that never fired would obey the law too.
    fired = f'group(count_over_time(ALERTS{{alertstate="firing", namespace="ends_at_{fires_at}"}}[{last}m]))'
    checks.append({"expr": fired, "eval_time": f"{last}m", "exp_samples": [{"labels": "{}", "value": 1}]})
    return {"interval": "1m", "name": "the law", "input_series": inputs, "promql_expr_test": checks}
