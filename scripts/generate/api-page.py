#!/usr/bin/env python3
"""Writes two pages from the OpenAPI document that the server serves. Each tag is a section. With --check, it only compares.

docs/http-api.md lists all routes, and explains those that users call most. docs/http-examples.md explains the others."""
import json
import pathlib
import re
import sys
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCUMENT = json.loads((ROOT / "crates/server/flamelake/openapi.json").read_text())
SCHEMAS = DOCUMENT["components"]["schemas"]
EXPLAINED_IN_MANUAL = ["Readings", "Kinds of measurement", "What changed", "Export to pprof", "Findings and releases"]
# The types to which the descriptions of routes link. All others are only in the OpenAPI document.
SHOWN_TYPES = ["ServerError", "IngestResponse"]
MANUAL_HEAD = """# HTTP API

This page lists all routes. Their parameters and types are in [the OpenAPI document](../crates/server/flamelake/openapi.json), which the server serves at
`/api/v1/openapi.json`. The internals have [more examples](http-examples.md). `make docs` writes all three.
"""
EXAMPLES_HEAD = """# Examples and rules of the HTTP routes

This page continues [HTTP API](http-api.md). `make docs` writes both from [the routes](../crates/tools/openapi/routes.yaml). The examples use these variables:
"""


def name_type(schema: Any) -> str:
    """Returns the display name of a schema's type."""
    if not isinstance(schema, dict) or not schema.keys() & {"$ref", "anyOf", "type"}:
        return "any"
    if "$ref" in schema:
        return f"`{schema['$ref'].rsplit('/', 1)[1]}`"
    if "anyOf" in schema:
        return " or ".join(name_type(it) for it in schema["anyOf"])
    if "enum" in schema:
        return ", ".join(f"`{it}`" for it in schema["enum"])
    if isinstance(schema["type"], list):
        return " or ".join(name_type({**schema, "type": it}) for it in schema["type"])
    inner = {"array": ("list", "items"), "object": ("map", "additionalProperties")}.get(schema["type"])
    return f"{inner[0]} of {name_type(schema.get(inner[1]))}" if inner else str(schema["type"])


def draw_table(columns: list[str], rows: list[list[str]]) -> str:
    return "".join("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |\n" for row in [columns, ["---"] * len(columns), *rows])


def list_routes(tag: str) -> str:
    """Returns a table in which the routes with the same summary share a row."""
    routes: dict[str, list[str]] = {}
    for path, item in DOCUMENT["paths"].items():
        for method, operation in item.items():
            if tag not in operation["tags"]:
                continue
            if operation["summary"].startswith("The same as `GET`"):
                routes[item["get"]["summary"]][-1] += ", or `POST` with a form"
            else:
                routes.setdefault(operation["summary"], []).append(f"`{method.upper()} {path}`")
    return draw_table(["Route", "Does"], [[", ".join(names), summary] for summary, names in routes.items()])


def describe_type(name: str) -> Iterator[str]:
    schema = SCHEMAS[name]
    yield f"### {name} type\n"
    yield schema["description"] + "\n"
    # The required fields are listed in the order of their declaration.
    required, fields = schema.get("required", []), schema["properties"]
    yield draw_table(["Field", "Type", "Meaning"], [[f"`{field}`" + ("" if field in required else " (optional)"), name_type(fields[field]), fields[field].get("description", "")]
                                                    for field in dict.fromkeys([*required, *fields])])


def write_manual() -> Iterator[str]:
    yield MANUAL_HEAD
    yield DOCUMENT["info"]["description"]
    for tag in DOCUMENT["tags"]:
        yield f"## {tag['name']}\n"
        yield list_routes(tag["name"])
        if tag["name"] in EXPLAINED_IN_MANUAL:
            yield tag["description"]
    yield "## Types\n"
    for name in SHOWN_TYPES:
        yield from describe_type(name)


def write_examples() -> Iterator[str]:
    yield EXAMPLES_HEAD
    yield re.findall(r"^```sh\n.*?^```\n", DOCUMENT["info"]["description"], re.S | re.M)[0]
    for tag in DOCUMENT["tags"]:
        if tag["name"] not in EXPLAINED_IN_MANUAL:
            yield f"## {tag['name']}\n"
            yield tag["description"]


def main() -> None:
    for page, parts in (("docs/http-api.md", write_manual()), ("docs/http-examples.md", write_examples())):
        text = "\n".join(parts)
        if "--check" not in sys.argv:
            (ROOT / page).write_text(text)
        elif (ROOT / page).read_text() != text:
            sys.exit(f"{page} does not match openapi.json: run make docs")


if __name__ == "__main__":
    main()
