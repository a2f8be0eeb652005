"""The two books of docs/. SUMMARY.md lists the pages of the manual, and internals.md those of the internals. Paths are relative to docs/."""
import pathlib
import re

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
INTERNALS = "internals.md"


def listed_pages(summary: str) -> list[str]:
    return re.findall(r"^(?: *- )?\[[^\]]*\]\(([^)]+)\)$", summary, re.M)


def internals_summary() -> str:
    """Returns the lists of internals.md as mdBook's summary."""
    lists = "".join((DOCS / INTERNALS).read_text().partition("\n## ")[1:])
    return f"# Summary\n\n[Internals]({INTERNALS})\n" + lists.replace("\n## ", "\n# ")


def manual_pages() -> list[str]:
    return listed_pages((DOCS / "SUMMARY.md").read_text())


def internals_pages() -> list[str]:
    return listed_pages(internals_summary())
