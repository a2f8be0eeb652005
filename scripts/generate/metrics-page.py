#!/usr/bin/env python3
"""Writes docs/metrics.md from the /metrics output of a busy server: names, types, help texts and labels. Metrics that have not appeared there yet are
taken from the source code. With --check, it only compares. FLAMELAKE_BIN is the path of the server binary."""
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

TARGET = exercised.ROOT / "docs/metrics.md"
SECTIONS = {
    "flamelake_distributor": "Distributor", "flamelake_discarded": "Distributor", "flamelake_ingester": "Ingester",
    "flamelake_journal": "Log", "flamelake_catalog": "Catalog", "flamelake_object_storage": "Bucket", "flamelake_store_gateway": "Store-gateway",
    "flamelake_querier": "Querier", "flamelake_findings": "Querier",
    "flamelake_compactor": "Compactor", "flamelake_backup": "Compactor",
    "flamelake_ring": "Ring", "flamelake": "Ports and process",
    "process": "Ports and process",
}
HEAD = """# Metrics

This page is generated from a running server. `make docs` updates it.

Every process serves its metrics at `/metrics` for Prometheus, on the public port and on the admin port. A process has the metrics of its roles. Counters with labels appear when they first count.
Names are stable: a metric that will be removed is announced in the release notes one minor version earlier.

- `tenant` is only on metrics of pushes, queries, limits, findings and backups, and of problems with a tenant's blocks or catalog. `route` is the pattern of a route, not the requested path.
- `outcome` and `status_code` have a fixed set of values.
- A histogram `x` has the series `x_bucket`, `x_sum` and `x_count`.

[Runbooks](runbooks/README.md) lists the alerts that use these metrics.
"""


def of_scrape(text: str) -> dict[str, tuple[str, str, set[str]]]:
    """Returns the type, help text and labels of each metric in a scrape, by name."""
    types, helps = exercised.names(text), dict(re.findall(r"^# HELP (\S+) (.*)$", text, re.M))
    found = {}
    for name, kind in types.items():
        labels = set()
        for inside in re.findall(rf"^{name}(?:_bucket|_sum|_count)?\{{(.*)\}} ", text, re.M):
            labels |= set(re.findall(r'(\w+)="', inside)) - {"le"}
        found[name] = (kind, helps.get(name, ""), labels)
    return found


def of_source() -> dict[str, tuple[str, str, set[str]]]:
    """Returns the type, help text and labels of each metric that the Rust source defines with string literals. This covers metrics that a scrape does
    not show yet."""
    found = {}
    for path in (exercised.ROOT / "crates").glob("*/*/src/**/*.rs"):
        for name, text, after in re.findall(r'"(flamelake_\w+)",\s*"([^"]+)"(?=(.{0,150}))', path.read_text(), re.S):
            labels = re.search(r'^[\s,]*&\[([^\]]*)\]', after.split('"flamelake')[0])
            names = set(re.findall(r'"(\w+)"', labels[0])) if labels else set()
            found[name] = ("counter" if name.endswith("_total") else "gauge", text, names)
    return found


def page() -> str:
    metrics = of_source() | of_scrape(exercised.exercised_scrape())
    sections: dict[str, list[str]] = {}
    for name in sorted(metrics):
        prefix = next(prefix for prefix in SECTIONS if name.startswith(prefix))
        sections.setdefault(SECTIONS[prefix], []).append(name)
    text = HEAD
    for title in dict.fromkeys(SECTIONS.values()):
        text += f"\n## {title}\n\n| Name | Type | Labels | Meaning |\n|---|---|---|---|\n"
        for name in sections.get(title, []):
            kind, meaning, labels = metrics[name]
            text += f"| `{name}` | {kind} | {', '.join(f'`{each}`' for each in sorted(labels))} | {meaning} |\n"
    return text


def main() -> None:
    text = page()
    if "--check" not in sys.argv:
        TARGET.write_text(text)
    elif not TARGET.exists() or TARGET.read_text() != text:
        sys.exit("docs/metrics.md is out of date: run scripts/generate/metrics-page.py")


if __name__ == "__main__":
    main()
