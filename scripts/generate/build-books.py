#!/usr/bin/env python3
"""Builds the manual into ./book, and the internals into ./book/internals. Each has its own search. Usage: build-books.py MDBOOK"""
import json
import os
import pathlib
import posixpath
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import books

ROOT = books.DOCS.parent
# Pages that were merged into others. Their addresses, and those that the internals had as a part of the manual, lead to the new ones.
MERGED = {
    "beside-pyroscope": "benchmarks.html#beside-pyroscope",
    "design/budgets": "internals/design/queries.html#the-budget",
    "design/fleet": "internals/design/queries.html#a-whole-fleet",
    "design/last-hour": "internals/design/queries.html#the-last-hour",
    "design/tenants": "internals/design/pushes.html#a-tenant-lives-on-few-ingesters",
    "operations/drills": "internals/component-benchmarks.html#drills",
    "operations/teams": "operations/tenants.html#a-tenant-for-each-team",
}


def main() -> None:
    mdbook = sys.argv[1]
    moved = MERGED | {page.removesuffix(".md"): f"internals/{page.removesuffix('.md')}.html" for page in books.internals_pages()}
    redirects = {f"/{old}.html": posixpath.relpath(new, posixpath.dirname(old) or ".") for old, new in moved.items()}
    subprocess.run([mdbook, "build"], cwd=ROOT, check=True, env=os.environ | {"MDBOOK_OUTPUT__HTML__REDIRECT": json.dumps(redirects)})
    with tempfile.TemporaryDirectory() as source:
        # mdBook finds the pages of a book only in the SUMMARY.md of its source folder.
        shutil.copytree(books.DOCS, source, dirs_exist_ok=True)
        pathlib.Path(source, "SUMMARY.md").write_text(books.internals_summary())
        subprocess.run([mdbook, "build", "--dest-dir", "book/internals"], cwd=ROOT, check=True,
                       env=os.environ | {"MDBOOK_BOOK__SRC": source, "MDBOOK_BOOK__TITLE": "Flamelake internals"})


if __name__ == "__main__":
    main()
