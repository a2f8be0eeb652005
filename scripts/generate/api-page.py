#!/usr/bin/env python3
"""Writes docs/http-api.md from the OpenAPI document that the server serves. Each tag is a section. With --check, it only compares."""
import importlib
import pathlib
import sys
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = ROOT / "docs/http-api.md"
HEAD = """# HTTP API

This page is generated from [the OpenAPI document](../crates/server/flamelake/openapi.yaml), which the server serves at `/api/v1/openapi.json`. `make docs` updates it.
"""


def describe(tag: dict[str, str], paths: dict[str, dict[str, Any]]) -> Iterator[str]:
    own = [(method, path, it) for path, methods in paths.items() for method, it in methods.items() if tag["name"] in it["tags"]]
    yield f"## {tag['name']}\n"
    yield "| Route | Does |\n|---|---|\n" + "".join(f"| `{method.upper()} {path}` | {it['summary']} |\n" for method, path, it in own)
    for _, path, operation in own:
        meanings: dict[str, list[str]] = {}
        for parameter in operation.get("parameters", []):
            if parameter["in"] == "query":
                meanings.setdefault(parameter["description"], []).append(f"`{parameter['name']}`")
        if meanings:
            yield f"| Parameter of `{path}` | Meaning |\n|---|---|\n" + "".join(f"| {', '.join(names)} | {text} |\n" for text, names in meanings.items())
    yield tag["description"]


def main() -> None:
    document = importlib.import_module("yaml").safe_load((ROOT / "crates/server/flamelake/openapi.yaml").read_text())
    page = "\n".join([HEAD, document["info"]["description"], *(part for tag in document["tags"] for part in describe(tag, document["paths"]))])
    if "--check" not in sys.argv:
        TARGET.write_text(page)
    elif TARGET.read_text() != page:
        sys.exit("docs/http-api.md is behind openapi.yaml: run make docs")


if __name__ == "__main__":
    main()
