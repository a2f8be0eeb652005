#!/usr/bin/env python3
"""Checks the Markdown of the repository: every relative link leads to a file, every #heading exists, every page of docs/ is in one of the two books.
Links to other hosts are not followed."""
import pathlib
import re
import sys
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import books

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SKIP = {"target", ".git", "node_modules", "data", "data-cluster", "book"}


def pages() -> list[pathlib.Path]:
    return [path for path in sorted(ROOT.rglob("*.md")) if not SKIP & set(path.relative_to(ROOT).parts)]


def prose(text: str) -> str:
    """Returns the text without code blocks and inline code, in which brackets are not links."""
    return re.sub(r"`[^`\n]*`", "", re.sub(r"^```.*?^```", "", text, flags=re.S | re.M))


def anchors(path: pathlib.Path) -> set[str]:
    """Returns the anchors that GitHub and mdBook generate for the headings of a page, and those that it sets itself."""
    found = set(re.findall(r'<a id="([^"]+)">', path.read_text()))
    for heading in re.findall(r"^#+ (.*)$", re.sub(r"^```.*?^```", "", path.read_text(), flags=re.S | re.M), re.M):
        text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading).strip().lower()
        found.add(re.sub(r"[^\w\- ]", "", text).replace(" ", "-"))
    return found


def faults(path: pathlib.Path) -> Iterator[str]:
    for target in re.findall(r"\[[^\]]*\]\(([^)\s]+)\)", prose(path.read_text())):
        if re.match(r"[a-z]+:", target):
            continue
        file, _, heading = target.partition("#")
        at = (path.parent / file).resolve() if file else path
        if not at.exists():
            yield f"{target} leads nowhere"
        elif ROOT not in at.parents and at != ROOT:
            yield f"{target} leads out of the repository"
        elif heading and at.suffix == ".md" and heading not in anchors(at):
            yield f"{target}: no such heading"


def main() -> None:
    found = [f"{path.relative_to(ROOT)}: {fault}" for path in pages() for fault in faults(path)]
    listed = [DOCS / page for page in ["SUMMARY.md", *books.manual_pages(), *books.internals_pages()]]
    found += [f"{path.relative_to(ROOT)} must be listed once, in docs/SUMMARY.md or in docs/internals.md"
              for path in pages() if DOCS in path.parents and listed.count(path) != 1]
    for each in found:
        print(f"links: {each}")
    print(f"links: {len(pages())} pages, {len(found)} faults")
    sys.exit(bool(found))


if __name__ == "__main__":
    main()
