#!/usr/bin/env python3
"""Rolls a server with an incident back to 0.6.0, which knows no incidents. That release must keep the other findings and their dismissals, and its
commands must work against both servers.

FLAMELAKE_BIN: the server binary. FLAMELAKE_PREVIOUS: the binary of 0.6.0, which is otherwise built from the git history."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from agent_recordings import SERVER_FLAGS
from fake_clock import FakeClock
from incidents import END
from incidents.made_up import SERVE, Activity, Moment, Story
from releases import build_release

RELEASE = "f31c9007"
FLAGS = [flag for flag in SERVER_FLAGS if not flag.startswith("--findings.")]


def loop(at: Moment) -> Activity:
    return Activity(0.3).add(SERVE + "main.checkout;main.retryLoop", float(at.is_in_last(8)))


def waste(_: Moment) -> Activity:
    return Activity(0.3).add(SERVE + "main.check;regexp.Compile", 0.3)


def run_findings(program: str, url: str, clock: FakeClock, *flags: str) -> str:
    return subprocess.run([*clock.to_wrapper(), program, "findings", f"--url={url}", *flags], check=True, stdout=subprocess.PIPE, text=True).stdout


def list_findings(program: str, url: str, clock: FakeClock) -> dict[str, dict[str, str]]:
    """Returns the findings by their service."""
    return {finding["service"]: finding for finding in json.loads(run_findings(program, url, clock, "--all", "--output=json"))["findings"]}


def expect_states(what: str, findings: dict[str, dict[str, str]], **expected: str) -> None:
    states = {service: finding["state"] for service, finding in findings.items()}
    if states != expected:
        sys.exit(f"NOT {what}: {states}")
    print("ok ", what, flush=True)


def main() -> None:
    new, old = exercised.binary(), os.environ.get("FLAMELAKE_PREVIOUS") or build_release(RELEASE)
    with tempfile.TemporaryDirectory() as scratch:
        data, clock = scratch + "/data", FakeClock(scratch, END - 3600)
        with exercised.server(*SERVER_FLAGS, data=data) as url:
            for service, act in {"looping": loop, "wasteful": waste, "careless": waste}.items():
                Story("", act).push(service, url)
        with exercised.server(*FLAGS, data=data, before=clock.to_wrapper()) as url:
            clock.judge_minute(END, [url])
            run_findings(new, url, clock, "--refresh=2h")
            run_findings(new, url, clock, "--dismiss", list_findings(new, url, clock)["wasteful"]["id"])
            expect_states("this release has the incident", list_findings(new, url, clock), looping="open", wasteful="dismissed", careless="open")
            expect_states("the command of 0.6.0 lists what it knows", list_findings(old, url, clock), wasteful="dismissed", careless="open")
        with exercised.server(*FLAGS, data=data, before=clock.to_wrapper(), program=old) as url:
            findings = list_findings(old, url, clock)
            expect_states("0.6.0 keeps the findings and the dismissal", findings, wasteful="dismissed", careless="open")
            run_findings(old, url, clock, "--dismiss", findings["careless"]["id"])
        clock.set(END - 3600)
        with exercised.server(*FLAGS, data=data, before=clock.to_wrapper()) as url:
            clock.judge_minute(END, [url])
            findings = list_findings(new, url, clock)
            expect_states("a second upgrade finds the incident again", findings, looping="open", wasteful="dismissed", careless="dismissed")


if __name__ == "__main__":
    main()
