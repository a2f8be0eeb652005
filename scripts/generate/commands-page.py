#!/usr/bin/env python3
"""Writes docs/commands.md from the help of FLAMELAKE_BIN. With --check, it only compares."""
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

TARGET = exercised.ROOT / "docs/commands.md"
HEAD = """# Commands

This page is generated from the help of the commands. `make docs` updates it. A group of flags that several commands share is shown at the first of them.
"""


def read_help(words: list[str]) -> str:
    return subprocess.run([exercised.binary(), *words, "-h"], capture_output=True, text=True, check=True, env={}).stdout


def describe(words: list[str], seen: dict[str, str]) -> Iterator[str]:
    text, name, shown = read_help(words), " ".join(["flamelake", *words]), []
    for group in text.strip().split("\n\n"):
        is_shared = "\n" in group and seen.setdefault(" ".join(group.split()), name) != name
        shown.append(f"{group.splitlines()[0]} as for {seen[' '.join(group.split())]}" if is_shared else group)
    yield f"\n{'#' * min(len(words) + 1, 3)} {name}\n\n```text\n" + "\n\n".join(shown) + "\n```\n"
    listed = re.findall(r"^  ([a-z][a-z-]*)", "".join(re.findall(r"^Commands:\n(.*?)\n\n", text, re.M | re.S)), re.M)
    for word in dict.fromkeys(listed or (re.findall(r"^  (?:flamelake admin )?([a-z]+)", text, re.M) if words == ["admin"] else [])):
        if word != "help":
            yield from describe([*words, word], seen)


def main() -> None:
    names = ", ".join(re.findall(r"^  ([a-z]+(?:, [a-z]+)*)  ", read_help([]), re.M)).split(", ")
    seen: dict[str, str] = {}
    page = re.sub(r" +\n", "\n", HEAD + "".join(part for name in names for part in describe([name], seen)))
    if "--check" not in sys.argv:
        TARGET.write_text(page)
    elif TARGET.read_text() != page:
        sys.exit("docs/commands.md does not match the output of --help: run make docs")


if __name__ == "__main__":
    main()
