#!/usr/bin/env python3
"""Checks the rules in deploy/alerts. promtool must accept them, and every metric that they use must exist on a real server. Every alert needs a
severity, a runbook, a test case that fires it and a test case that does not (deploy/alerts/tests/cases.yaml). It must obey the law of alert_law.py.

Requires promtool and PyYAML."""
import json
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import yaml
from alert_law import law_test

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import runbooks

FOLDER = exercised.ROOT / "deploy/alerts"
# Metrics that Prometheus generates itself, so the server does not export them.
OF_PROMETHEUS = {"up"}


def metrics_of(expression: str) -> set[str]:
    """Returns the metric names that a PromQL expression uses, ignoring function names and label names."""
    bare = re.sub(r'"[^"]*"', '""', expression)
    bare = re.sub(r"\{[^}]*\}", "", bare)
    bare = re.sub(r"\b(by|ignoring|on|without|group_left|group_right)\s*\([^)]*\)", "", bare)
    return set(re.findall(r"\b(?:flamelake|process|up|go|namespace)[a-z0-9_]*(?::[a-z0-9_:]+)?\b(?!\s*\()", bare))


def unknown_metrics(rules: list[dict[str, Any]], known: set[str]) -> Iterator[str]:
    recorded = {rule["record"] for rule in rules if "record" in rule}
    for rule in rules:
        for name in metrics_of(rule["expr"]) - known - recorded - OF_PROMETHEUS:
            yield f"{rule.get('alert') or rule['record']}: the server does not export the metric {name}"


def faults(rules: list[dict[str, Any]], cases: dict[str, Any]) -> Iterator[str]:
    for rule in (rule for rule in rules if "alert" in rule):
        name = rule["alert"]
        if rule.get("labels", {}).get("severity") not in ("critical", "warning", "info"):
            yield f"{name}: severity must be critical, warning or info"
        section = runbooks.of_alert(name)
        if section is None:
            yield f"{name}: no page of docs/runbooks has a section with this name"
        elif rule["annotations"]["runbook_url"] != (page := f"docs/runbooks/{section.page}#{name.lower()}"):
            yield f"{name}: runbook_url must be {page}"
        elif not any(step == "How to tell" for find in (runbooks.blocks, runbooks.queries) for step, _ in runbooks.commands(name, find)):
            yield f"{name}: its runbook needs a command or a query below **How to tell.**, which scripts/drill/alerts-drill.py runs"
        case = cases.get(name, {})
        if not case.get("fires") or not case.get("silent"):
            yield f"{name}: needs a case that fires it and one that does not in tests/cases.yaml"
    for name in set(cases) - {rule.get("alert") for rule in rules}:
        yield f"{name}: tests/cases.yaml has a case for this alert, but the alert does not exist"


def list_needed_records(rule: dict[str, Any], rules: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the recording rules from which a rule's values come, in their order."""
    needed = metrics_of(rule["expr"])
    # A recording rule comes after those that it reads.
    for record in reversed(rules):
        if record.get("record") in needed:
            needed |= metrics_of(record["expr"])
    return [record for record in rules if record.get("record") in needed]


def promtool_tests(rule: dict[str, Any], records: list[dict[str, Any]], case: dict[str, Any], folder: pathlib.Path) -> str:
    """Writes the promtool test of one alert, and a rules file with only that alert and its recording rules. Separate files are faster, because
    promtool evaluates all rules of a file for every simulated minute."""
    name = rule["alert"]
    rules = folder / f"{name}.rules.yaml"
    rules.write_text(json.dumps({"groups": [{"name": name, "rules": [*records, rule]}]}))
    expected = {"exp_labels": rule["labels"] | case["labels"], "exp_annotations": rule["annotations"] | case.get("annotations", {})}
    runs = [(series, [expected]) for series in [case["fires"], *case.get("also_fires", [])]]
    runs += [(series, []) for series in case["silent"]]
    for other in case.get("fires_with_other_labels", []):
        alert = {"exp_labels": rule["labels"] | other["labels"], "exp_annotations": rule["annotations"] | other["annotations"]}
        runs.append((other["series"], [alert]))
    tests = [{"interval": "1m", "name": name, "input_series": [{"series": each, "values": values} for each, values in series.items()],
              "alert_rule_test": [{"eval_time": case["at"], "alertname": name, "exp_alerts": fired}]}
             for series, fired in runs]
    tests += [law_test(cause, case) for cause in [case["fires"], *case.get("also_fires", [])]]
    test = folder / f"{name}.test.yaml"
    test.write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "1m", "tests": tests}))
    return str(test)


def runbook_query_faults(folder: pathlib.Path) -> Iterator[str]:
    """Lets promtool parse the queries of the runbooks, as the expressions of recording rules."""
    queries = [query for section in runbooks.sections() for query in runbooks.queries(section.text)]
    file = folder / "runbooks.yaml"
    file.write_text(json.dumps({"groups": [{"name": "runbooks", "rules": [{"record": f"query{n}", "expr": query} for n, query in enumerate(queries)]}]}))
    done = subprocess.run(["promtool", "check", "rules", str(file)], capture_output=True, text=True)
    if done.returncode:
        yield f"a query of the runbooks is invalid: {done.stdout}{done.stderr}"


def main() -> None:
    files = sorted(FOLDER.glob("*.yaml"))
    rules = [rule for file in files for group in yaml.safe_load(file.read_text())["groups"] for rule in group["rules"]]
    cases = yaml.safe_load((FOLDER / "tests/cases.yaml").read_text())
    found = list(faults(rules, cases))
    scrape = exercised.exercised_scrape()
    found += unknown_metrics(rules, exercised.series_names(scrape + exercised.canary_scrape()))
    subprocess.run(["promtool", "check", "rules", "--lint-fatal", *map(str, files)], check=True, stdout=subprocess.DEVNULL)
    lint = subprocess.run(["promtool", "check", "metrics"], input=scrape, capture_output=True, text=True)
    found += [f"promtool check metrics: {line}" for line in (lint.stdout + lint.stderr).splitlines()]
    with tempfile.TemporaryDirectory() as scratch:
        found += runbook_query_faults(pathlib.Path(scratch))
        tests = [promtool_tests(rule, list_needed_records(rule, rules), cases[rule["alert"]], pathlib.Path(scratch))
                 for rule in rules if rule.get("alert") in cases]
        done = subprocess.run(["promtool", "test", "rules", *tests], capture_output=True, text=True)
        if done.returncode:
            found.append(done.stdout + done.stderr)
    for each in found:
        print(f"alerts: {each}")
    alerts = sum("alert" in rule for rule in rules)
    print(f"alerts: {alerts} alerts, {sum(1 + len(case.get('also_fires', [])) + len(case['silent']) for case in cases.values())} cases, {len(found)} failed")
    sys.exit(bool(found))


if __name__ == "__main__":
    main()
