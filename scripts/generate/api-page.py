#!/usr/bin/env python3
"""Writes docs/http-api.md from the OpenAPI document that the server serves. Each tag is a section. With --check, it only compares."""
import json
import pathlib
import sys
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = ROOT / "docs/http-api.md"
DOCUMENT = json.loads((ROOT / "crates/server/flamelake/openapi.json").read_text())
SCHEMAS = DOCUMENT["components"]["schemas"]
# The types to which the descriptions of routes link. All others are only in the OpenAPI document.
SHOWN_TYPES = ["ServerError", "IngestResponse"]
HEAD = """# HTTP API

This page is generated from the OpenAPI document, which the server serves at `/api/v1/openapi.json`. `make docs` writes both from [the routes](../crates/tools/openapi/routes.yaml) and the Rust types.
The fields of each type are in [that document](../crates/server/flamelake/openapi.json), under `components.schemas`.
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


def name_body(message: dict[str, Any]) -> str:
    return ", ".join(name_type(it["schema"]) for it in message.get("content", {}).values() if "$ref" in it["schema"])


def draw_table(columns: list[str], rows: list[list[str]]) -> str:
    return "".join("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |\n" for row in [columns, ["---"] * len(columns), *rows])


def describe_tag(tag: dict[str, str]) -> Iterator[str]:
    own = [(method, path, it) for path, item in DOCUMENT["paths"].items() for method, it in item.items() if tag["name"] in it["tags"]]
    yield f"## {tag['name']}\n"
    rows = []
    for method, path, it in own:
        types = [name_body(it.get("requestBody", {})), name_body(it["responses"].get("200", {}))]
        rows.append([f"`{method.upper()} {path}`", it["summary"], "" if it["operationId"][0].isupper() else " → ".join(filter(None, types))])
    yield draw_table(["Route", "Does", "Types"], rows) if any(row[2] for row in rows) else draw_table(["Route", "Does"], [row[:2] for row in rows])
    for method, path, operation in own:
        meanings: dict[str, list[str]] = {}
        for parameter in operation.get("parameters", []):
            if parameter["in"] == "query":
                schema = parameter["schema"]
                kind = f"{name_type(schema['items'])}, can be repeated. " if schema["type"] == "array" else ""
                meanings.setdefault(f"{kind}{schema.get('description', '')}".strip(), []).append(f"`{parameter['name']}`")
        if meanings:
            yield draw_table([f"Parameter of `{method.upper()} {path}`", "Meaning"], [[", ".join(names), text] for text, names in meanings.items()])
    yield tag["description"]


def describe_type(name: str) -> Iterator[str]:
    schema = SCHEMAS[name]
    yield f"### {name} type\n"
    yield schema["description"] + "\n"
    # The required fields are listed in the order of their declaration.
    required, fields = schema.get("required", []), schema["properties"]
    yield draw_table(["Field", "Type", "Meaning"], [[f"`{field}`" + ("" if field in required else " (optional)"), name_type(fields[field]), fields[field].get("description", "")]
                                                    for field in dict.fromkeys([*required, *fields])])


def main() -> None:
    parts = [HEAD, DOCUMENT["info"]["description"], *(part for tag in DOCUMENT["tags"] for part in describe_tag(tag)), "## Types\n"]
    parts += [part for name in SHOWN_TYPES for part in describe_type(name)]
    if "--check" not in sys.argv:
        TARGET.write_text("\n".join(parts))
    elif TARGET.read_text() != "\n".join(parts):
        sys.exit("docs/http-api.md does not match openapi.json: run make docs")


if __name__ == "__main__":
    main()
