#!/usr/bin/env python3
"""Counts the pages and words of each part of docs/SUMMARY.md, and keeps the user's guide short enough to finish."""
import collections
import pathlib
import re
import sys

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
OTHER_PARTS = ("Runbooks", "Reference", "For contributors")
PAGES_MAX, WORDS_MAX = 25, 30_000

parts: dict[str, list[int]] = collections.defaultdict(list)
for title, links in re.findall(r"^# (.*)\n([^#]*)", (DOCS / "SUMMARY.md").read_text(), re.M):
    for link in re.findall(r"\]\((.*)\)", links):
        text = (DOCS / link).read_text()
        part = "Generated" if "is generated" in text[:200] else title if title in OTHER_PARTS else "Guide"
        parts[part].append(len(text.split()))
print("manual:", "; ".join(f"{part}: {len(words)} pages, {sum(words):,} words" for part, words in parts.items()))
if len(parts["Guide"]) > PAGES_MAX or sum(parts["Guide"]) > WORDS_MAX:
    sys.exit(f"manual: the guide may have {PAGES_MAX} pages and {WORDS_MAX:,} words")
