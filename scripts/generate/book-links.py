#!/usr/bin/env python3
"""An mdBook preprocessor that rewrites links from docs/ to files outside of docs/, so that they point to the repository."""
import json
import pathlib
import posixpath
import re
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from addresses import REPOSITORY


def rewrite(chapter: dict[str, Any]) -> None:
    folder = posixpath.join("docs", posixpath.dirname(chapter["path"]))

    def link(found: re.Match[str]) -> str:
        text, target = found.groups()
        at = posixpath.normpath(posixpath.join(folder, target))
        # The site shows the summary as its menu, not as a page.
        is_page = at.startswith("docs/") and at != "docs/SUMMARY.md"
        if not re.match(r"[a-z]+:|#", target) and not is_page:
            return f"[{text}]({REPOSITORY}/blob/main/{at})" if REPOSITORY else f"{text} (`{at}`)"
        # mdBook turns README.md into index.html, but does not adjust the links to it.
        return found[0] if "://" in target else f"[{text}]({target.replace('README.md', 'index.md')})"
    chapter["content"] = re.sub(r"\[([^\]]*)\]\(([^)\s]+)\)", link, chapter["content"])


def walk(node: Any) -> None:
    if isinstance(node, list):
        for each in node:
            walk(each)
    elif isinstance(node, dict):
        if node.get("path") and "content" in node:
            rewrite(node)
        for each in node.values():
            walk(each)


def main() -> None:
    if len(sys.argv) > 1 and sys.argv[1] == "supports":
        sys.exit(0)
    _, book = json.load(sys.stdin)
    walk(book)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
