#!/usr/bin/env python3
"""Plays healthy services and incidents, and prints how often the start page and the overview are right at ranges of an hour, a day and a week.

Then the server's clock steps through the same minutes, and the background check must store what a request computes.
At the end of the made-up stories, the check for regressions, leaks and outliers joins in. Together they must not report a trouble twice.

For each recorded incident, it also asks what has changed after 150 seconds, as an alert would. No answer may be empty if the profiles show the incident.

Fails if any story is wrong more often than its own limit allows. The cases are in scripts/lib/incidents. FLAMELAKE_BIN names the server."""
import argparse
import concurrent.futures
import dataclasses
import json
import pathlib
import re
import sys
import tempfile
import urllib.parse
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from agent_recordings import SERVER_FLAGS
from fake_clock import FakeClock
from incidents import END, HARMLESS, Case, Look, Truth, answers, recorded, stories

HOUR = 3600
RANGES = {"hour": HOUR, "day": 24 * HOUR, "week": 168 * HOUR}
BACKGROUND_MINUTES = 5
ANSWER_SECONDS = 150
Json = dict[str, Any]


def ask(url: str, route: str, look: Look, seconds: int) -> Json:
    selector = f'{{service_name="{look.service}"}}' if look.service else '{"k8s.node.name"!=""}'
    query = urllib.parse.urlencode({"query": selector, "from": look.until - seconds, "until": look.until})
    status, text = exercised.ask(f"{url}/api/v1/{route}?{query}", timeout_seconds=300)
    assert status == 200 and "leads_left_out" not in text, text
    return json.loads(text)


def agrees_with_comparison(url: str, lead: Json) -> bool:
    """Repeats the comparison to which a lead links. It must name the function of a fault, and prove no large regression in more work."""
    to = lead["to"]
    if not to["baseline"] and "baseline_from_ms" not in to:
        return not to["function"] or "which is new" in lead["text"]

    def select(labels: str, prefix: str) -> Json:
        return {"query": f'{{service_name="{to["service"]}",{labels}}}', "from": to[prefix + "from_ms"], "until": to[prefix + "until_ms"]}
    baseline = select(to["baseline"], "") if to["baseline"] else select(to["labels"], "baseline_")
    request = {"profile_type": to["kind"], "stacks": to["stacks"], "baseline": baseline, "candidate": select(to["labels"], "")}
    status, text = exercised.ask(url + "/api/v1/compare", "POST", json.dumps(request).encode(), {"content-type": "application/json"}, 300)
    assert status == 200, text
    found = json.loads(text)
    if lead["kind"] == "work":
        return all(regression["growth"] < 0.1 for regression in found["regressions"] or [])
    return to["function"] in found["summary"]


def list_mistakes(url: str, look: Look, seconds: int) -> Iterator[str]:
    truth = look.truth
    marks = ask(url, "overview/marks", look, seconds)["marks"]
    mark: Json = marks[0] if marks else {"kind": "", "is_fault": False, "text": ""}
    first = mark
    if "harm" in mark and (not truth.is_red or truth.is_whole and truth.harm not in (None, mark["harm"])):
        yield f"harm {mark['harm']}: {mark['text']}"
    if mark["is_fault"] != truth.is_red:
        yield f"{'red' if mark['is_fault'] else 'not red'}: {mark['text']}"
    if truth.harm and "harm" not in mark:
        yield f"no harm: {mark['text']}"
    causes = [truth.function] if truth.function else truth.names
    if mark["is_fault"] and mark["function"] and not any(re.search(cause, mark["function"]) for cause in causes):
        yield f"the row begins with {mark['function']}, and not with one of {causes}"
    if truth.is_whole:
        # A longer range also shows what happened on earlier days.
        leads = [lead for lead in ask(url, "overview", look, seconds)["leads"] if lead["to"]["until_ms"] > 1000 * (look.until - HOUR)]
        first = leads[0] if leads else mark
        if marks and not any(lead["text"].startswith(mark["text"]) for lead in leads):
            yield f"the overview lacks the mark: {mark['text']}"
        for lead in leads[bool(truth.kind):]:
            if truth.is_red or lead["kind"] not in HARMLESS:
                yield f"a further lead: {lead['text']}"
        for lead in leads:
            if not agrees_with_comparison(url, lead):
                yield f"the comparison disagrees: {lead['text']}"
    if truth.kind not in ("", first["kind"]) or not all(re.search(name, first["text"]) for name in truth.names):
        yield f"expected {truth.kind} {truth.names}, but got {first['kind']}: {first['text']}"


@dataclasses.dataclass
class Score:
    """The result of all draws of one story."""
    is_ok: bool = True
    cells: list[str] = dataclasses.field(default_factory=list)
    mistakes: list[str] = dataclasses.field(default_factory=list)
    healthy_minutes: int = 0
    red_minutes: int = 0
    false_alarms: int = 0
    """Red minutes in a row are one alarm."""

    def judge(self, url: str, case: Case, seconds: int) -> bool:
        """Returns whether a draw is right at one range."""
        def find_mistake(look: Look) -> str:
            return next((f"{look.service} at {look.until}: {mistake}" for mistake in list_mistakes(url, look, seconds)), "")
        earlier = case.looks[:-1] if seconds == HOUR else []
        of_healthy = [find_mistake(look) for look in earlier if not look.truth.is_red]
        red = list(filter(None, of_healthy))
        # Some healthy minutes are known to be red, but none may have harm.
        self.is_ok &= not any(": harm " in mistake for mistake in red)
        self.healthy_minutes += len(of_healthy)
        self.red_minutes += len(red)
        self.false_alarms += sum(bool(now) and not before for before, now in zip(["", *of_healthy], of_healthy))
        others = [look for look in earlier if look.truth.is_red] + case.looks[-1:]
        wrong = list(filter(None, map(find_mistake, others)))
        self.mistakes += wrong + [f"red in {len(red)} healthy minutes, first {first}" for first in red[:1]]
        return not wrong and len(red) <= case.red_minutes


def score(url: str, draws: list[Case], ranges: list[str]) -> Score:
    result = Score()
    for name in ranges:
        right = sum(result.judge(url, case, RANGES[name]) for case in draws)
        result.is_ok &= len(draws) - right <= draws[0].misses_in_ten * len(draws) // 10
        result.cells.append(f"{name} {right}/{len(draws)}")
    return result


def run_slower_check(url: str, cases: list[Case]) -> Iterator[tuple[str, str]]:
    """Adds the findings of the slower check to the incidents, and lists the stories that are then wrong, each with the reason."""
    for case in cases:
        look = case.looks[-1]
        if look.until != END or not look.truth.is_whole:
            continue
        query = urllib.parse.urlencode({"service": look.service, "from": END - HOUR})
        status, text = exercised.ask(f"{url}/api/v1/findings/refresh?{query}", "POST", b"", timeout_seconds=300)
        assert status == 200, text
        listed = json.loads(exercised.ask(f"{url}/api/v1/findings?service={look.service}")[1])["findings"]
        found = [(it["kind"], it["title"]) for it in listed if it["state"] == "open" and it["kind"] not in ("advice", look.truth.false_finding)]
        if len(found) != look.truth.is_red:
            yield case.name, f"both checks together have the findings {found}"


def list_minutes(case: Case) -> range:
    """Lists the ends of the minutes in which the background check is compared. In the first ones, it fills its cache."""
    last = case.looks[-1].until // 60 * 60
    return range(last - 60 * (BACKGROUND_MINUTES - 1), last + 1, 60)


def compare_with_background(url: str, clock: FakeClock, cases: list[Case]) -> dict[str, str]:
    """Returns the first difference of each story between the stored marks and the computed ones."""
    def summarise(marks: list[Json], service: str) -> list[tuple[str, str, str]]:
        return sorted((mark["service"], mark["kind"], mark["function"]) for mark in marks if service in ("", mark["service"]))
    differences: dict[str, str] = {}
    for end in sorted({end for case in cases for end in list_minutes(case)}):
        clock.judge_minute(end, [url])
        stored = json.loads(exercised.ask(url + "/api/v1/overview/marks")[1])
        assert not stored["notes"], stored
        # An idle tenant is not checked in the background, which happens if only a story without recent profiles is played.
        assert "findings" not in stored or len(cases) == 1, stored
        for case in (case for case in cases if end in list_minutes(case) and case.looks[-1].service):
            look = Look(case.looks[-1].service, end, Truth())
            computed, known = (summarise(marks, look.service) for marks in (ask(url, "overview/marks", look, HOUR)["marks"], stored["marks"]))
            if computed != known:
                differences.setdefault(case.name, f"at {end}, the background check has {known}, and a request {computed}")
        if end == END:
            differences |= run_slower_check(url, cases)
    return differences


def score_answers(url: str, incidents: list[answers.Incident]) -> list[str]:
    """Prints for how many incidents the cause is among the frames that an answer shows. Returns the incidents without any change."""
    empty = []
    in_first = in_any = 0
    for incident in incidents:
        at = incident.start + ANSWER_SECONDS
        query = urllib.parse.urlencode({"query": f'{{service_name="{incident.service}"}}', "since": at, "until": at})
        status, text = exercised.ask(f"{url}/api/v1/overview/changes?{query}", timeout_seconds=300)
        assert status == 200 and "changes_left_out" not in text, text
        ranking = json.loads(text)
        lines = [change["text"] for change in ranking["changes"]]
        right = [bool(re.search(incident.cause, line)) for line in lines]
        in_first += any(right[:1])
        in_any += any(right)
        is_excused = incident.name in answers.UNSEEN and answers.UNSEEN[incident.name] in ranking["summary"]
        if not lines and not is_excused:
            empty.append(f"{incident.name} is told that nothing has changed")
        elif not any(right[:1]):
            print(f"the answer to {incident.name} does not begin with {incident.cause}:", *(lines or [ranking["summary"]]), sep="\n      ")
    if incidents:
        print(f"answers: of {len(incidents)} incidents, the first line is right for {in_first}, and one of the lines for {in_any}")
    return empty


def find_harm(url: str, healthy: answers.HealthyTime) -> str:
    """Describes the first minute of a healthy time that has harm."""
    marks = ((look, mark) for look in healthy.looks for mark in ask(url, "overview/marks", look, HOUR)["marks"])
    return next((f"{healthy.name} has harm at {look.until}: {mark['text']}" for look, mark in marks if "harm" in mark), "")


def list_cases(draws: int, shared: pathlib.Path | None) -> Iterator[Case]:
    for draw in range(1, draws + 1):
        yield from (story.to_case(draw) for story in stories.HEALTHY + stories.FAULTS)
        yield from recorded.list_shared_cases(shared / "fleet", draw) if shared else []
    yield from recorded.list_own_cases()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pattern", nargs="?", default="", help="play only the stories whose names match")
    parser.add_argument("--draws", type=int, default=1, help="how often each story is drawn. The name of its service is the seed")
    parser.add_argument("--ranges", nargs="+", choices=RANGES, default=list(RANGES))
    parser.add_argument("--shared", type=pathlib.Path, metavar="FOLDER", help="also play the cases in this folder of shared data")
    parser.add_argument("--data", metavar="FOLDER", help="keep the profiles in this folder. If it exists, they are not pushed again")
    arguments = parser.parse_args()
    cases = [case for case in list_cases(arguments.draws, arguments.shared) if re.search(arguments.pattern, case.name)]
    by_story = {case.name: [draw for draw in cases if draw.name == case.name] for case in cases}
    trials = answers.list_trials(arguments.shared / "fleet/servers") if arguments.shared else []
    asked = [it for it in (*answers.list_own_incidents(), *trials) if re.search(arguments.pattern, it.name)]
    is_pushed = arguments.data and pathlib.Path(arguments.data).exists()
    right = 0
    with tempfile.TemporaryDirectory() as scratch:
        data = arguments.data or scratch + "/data"
        with exercised.server(*SERVER_FLAGS, data=data) as url, concurrent.futures.ThreadPoolExecutor(2) as pool:
            for push in [] if is_pushed else [case.push for case in cases] + [it.push for it in asked]:
                push(url)
            failures = score_answers(url, [it for it in asked if isinstance(it, answers.Incident)])
            failures += filter(None, (find_harm(url, it) for it in asked if isinstance(it, answers.HealthyTime)))
            scores = dict(zip(by_story, pool.map(lambda draws: score(url, draws, arguments.ranges), by_story.values())))
        # The slower check runs on request, so that the result does not depend on its timer.
        clock = FakeClock(scratch, min((list_minutes(case)[0] for case in cases), default=END) - HOUR)
        flags = [flag for flag in SERVER_FLAGS if not flag.startswith("--findings.")] + ["--findings.interval=24h"]
        with exercised.server(*flags, data=data, before=clock.to_wrapper()) as url:
            differences = compare_with_background(url, clock, cases)
    for name, result in scores.items():
        is_ok = result.is_ok and name not in differences
        reasons = filter(None, [*result.mistakes[:1], differences.get(name)])
        print(f"{'ok ' if is_ok else 'NOT'} {name:<26}{'  '.join(result.cells)}", *reasons, sep="\n      ")
        right += is_ok
    if minutes := sum(it.healthy_minutes for it in scores.values()):
        alarms = sum(it.false_alarms for it in scores.values())
        red = sum(it.red_minutes for it in scores.values())
        print(f"false alarms: {60 * alarms / minutes:.2f} per healthy service-hour ({alarms} alarms, {red} of {minutes} minutes red)")
    for failure in failures:
        print("NOT", failure)
    failed = len(by_story) - right + len(failures)
    print(f"scorecard: {right} passed, {failed} failed")
    sys.exit(not (by_story or asked) or failed > 0)


if __name__ == "__main__":
    main()
