#!/usr/bin/env python3
"""Reports unclear wording in Markdown pages, the chart's comments, Rust comments and messages, using the patterns of scripts/check/words.toml.
`words-check.py PATH…` checks only the given files and folders."""
import bisect
import pathlib
import re
import sys
import tomllib
from collections.abc import Iterator
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
READ = ["*.md", "docs/**/*.md", "web/README.md", "helm/**/*.md", "helm/**/*.yaml", "helm/**/NOTES.txt", "crates/**/*.rs",
        "integration-tests/src/**/*.rs", "integration-tests/tests/**/*.rs"]
SKIP = re.compile(r"/(?:node_modules|target)/")
# The strings of tests and tools are not checked, because only developers see them and many of them are test data.
WITHOUT_MESSAGES = re.compile(r"/(?:tools|tests|benches|integration-tests)/|/(?:tests|build)\.rs$")
RUST = re.compile(r'(?P<comment>//[^\n]*)|r(?P<fence>#*)"(?P<raw>.*?)"(?P=fence)|"(?P<text>(?:\\.|[^"\\])*)"|\'(?:\\.[^\']*|[^\'\\])\'', re.S)


class Block(NamedTuple):
    """One paragraph, item, help text or message, and the line where it starts."""
    line: int
    text: str

    def prose(self) -> str:
        """Returns the text on one line, with code and link targets blanked out. Every character keeps its position."""
        return re.sub(r"`[^`]+`|\]\([^)\s]+\)", lambda code: "`" * len(code[0]), self.text.replace("\n", " "))


class Pattern(NamedTuple):
    find: re.Pattern[str]
    instead: str


def markdown(text: str) -> Iterator[Block]:
    text = re.sub(r"^( *)```.*?^\1```|<!--.*?-->", lambda code: "\n" * code[0].count("\n"), text, flags=re.S | re.M)
    start, lines = 1, list[str]()
    for number, line in enumerate([*text.split("\n"), ""], 1):
        if not line.strip() or re.match(r"\s*(?:[-*+]|\d+\.|\||#+)\s", line):
            yield Block(start, "\n".join(lines))
            start, lines = number, []
        lines.append(line)
    yield Block(start, "\n".join(lines))


def comments(text: str, mark: str) -> Iterator[Block]:
    """Yields each run of consecutive lines that start with `mark` as one block."""
    for match in re.finditer(rf"(?:^[ \t]*{mark}[^\n]*\n?)+", text, re.M):
        plain = re.sub(rf"^[ \t]*{mark} ?", "", match[0], flags=re.M)
        yield Block(text.count("\n", 0, match.start()) + 1, plain)


def rust_comments(text: str) -> Iterator[Block]:
    """Yields the paragraphs of all comments. Doc comments are Markdown, so the file is parsed as a Markdown page in which all lines of code are
    blank."""
    lines, line, position = [""] * (text.count("\n") + 1), 0, 0
    for match in RUST.finditer(text):
        if match["comment"]:
            line, position = line + text.count("\n", position, match.start()), match.start()
            lines[line] = re.sub(r"^//[/!]? ?", "", match["comment"])
    for block in markdown("\n".join(lines)):
        if block.text.strip():
            yield Block(block.line + block.text.startswith("\n"), block.text.lstrip("\n"))


def messages(text: str) -> Iterator[Block]:
    """Yields the string literals of at least three words, except for those in unit tests and in `.expect(…)` calls."""
    text = re.split(r"^#\[cfg\(test\)\]\s*mod \w+ \{", text, maxsplit=1, flags=re.M)[0]
    for match in RUST.finditer(text):
        said = match["raw"] or match["text"] or ""
        if text.endswith(".expect(", 0, match.start()):
            continue
        if re.search(r"[A-Za-z]+ [A-Za-z]+ [A-Za-z{]+", said):
            yield Block(text.count("\n", 0, match.start()) + 1, re.sub(r"\\\n\s*", "\n", said))


def blocks(path: pathlib.Path) -> Iterator[Block]:
    text = path.read_text()
    if path.suffix == ".rs":
        yield from rust_comments(text)
        if not WITHOUT_MESSAGES.search(f"/{path.relative_to(ROOT) if path.is_relative_to(ROOT) else path}"):
            yield from messages(text)
    elif path.suffix == ".yaml":
        yield from comments(text, "#")
    else:
        yield from markdown(text)


def sentence(text: str, at: int) -> str:
    ends = [0, *(end.end() for end in re.finditer(r"[.!?](?=\s)|\n\n", text)), len(text)]
    place = bisect.bisect_right(ends, at)
    return " ".join(text[ends[place - 1]:ends[min(place, len(ends) - 1)]].split())


def faults(path: pathlib.Path, patterns: list[Pattern], allowed: list[str]) -> Iterator[str]:
    shown = path.relative_to(ROOT) if path.is_relative_to(ROOT) else path
    for block in blocks(path):
        prose = block.prose()
        for pattern in patterns:
            for match in pattern.find.finditer(prose):
                said = sentence(block.text, match.start())
                if not any(fragment in said for fragment in allowed):
                    line = block.line + block.text.count("\n", 0, match.start())
                    yield f"{shown}:{line}: {match[0][:60].strip()!r}: {pattern.instead}\n    {said[:240]}"


def chosen(arguments: list[str]) -> list[pathlib.Path]:
    """Returns the files to check. Arguments are relative to the current directory."""
    read = {path for glob in READ for path in ROOT.glob(glob) if path.is_file() and not SKIP.search(str(path.relative_to(ROOT.parent)))}
    if not arguments:
        return sorted(read)
    given = [pathlib.Path(argument) for argument in arguments]
    return [file for path in given for file in (sorted(path.rglob("*")) if path.is_dir() else [path]) if file.suffix in {".md", ".rs", ".yaml", ".txt"}]


def main() -> None:
    with (ROOT / "scripts/check/words.toml").open("rb") as file:
        words = tomllib.load(file)
    patterns = [Pattern(re.compile(each["find"]), each["instead"]) for each in words["pattern"]]
    allowed = [each["text"] for each in words.get("allow", [])]
    files = chosen(sys.argv[1:])
    found = [fault for path in files for fault in faults(path, patterns, allowed)]
    for fault in found:
        print(fault)
    print(f"words: {len(files)} files, {len(found)} sentences to rewrite")
    sys.exit(bool(found))


if __name__ == "__main__":
    main()
