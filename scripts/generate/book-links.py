#!/usr/bin/env python3
"""An mdBook preprocessor that rewrites links from docs/ to files outside of docs/, so that they point to the repository.
It also rewrites the links between the two books, of which the internals are in the folder `internals` of the site."""
import json
import pathlib
import posixpath
import re
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import books
from addresses import REPOSITORY

INTERNALS = {f"docs/{page}" for page in books.internals_pages()}


def in_site(path: str) -> str:
    return path.replace("docs/", "docs/internals/", 1) if path.partition("#")[0] in INTERNALS else path


def rewrite(chapter: dict[str, Any]) -> None:
    folder = posixpath.join("docs", posixpath.dirname(chapter["path"]))
    folder_in_site = posixpath.dirname(in_site(f"docs/{chapter['path']}"))

    def link(found: re.Match[str]) -> str:
        text, target = found.groups()
        at = posixpath.normpath(posixpath.join(folder, target))
        # The site shows the summary as its menu, not as a page.
        is_page = at.startswith("docs/") and at != "docs/SUMMARY.md"
        if not re.match(r"[a-z]+:|#", target) and not is_page:
            return f"[{text}]({REPOSITORY}/blob/main/{at})" if REPOSITORY else f"{text} (`{at}`)"
        if not re.match(r"[a-z]+:|#", target):
            target = posixpath.relpath(in_site(at), folder_in_site)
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
