#!/usr/bin/env python3
"""Writes the licence texts of other people's code that we ship. With --check, it fails if the committed files differ.

THIRD-PARTY-LICENSES.txt covers the whole program, and web/src/licenses.txt the web UI. Both are committed, because `cargo install` cannot generate
them. cargo and npm say which packages we ship, and the texts are copied from these packages. Run `npm ci` in `web` first."""
import json
import pathlib
import re
import sys
from typing import NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from crates import ROOT, Crate, linked_crates, released_targets

WEB = ROOT / "web"
LICENSE_FILE = re.compile(r"(licen[cs]e|unlicense|copying|copyright|notice)([-_.].*)?", re.I)
SOURCE_SUFFIXES = {".rs", ".js", ".ts", ".py", ".c", ".h"}
# Zstandard is offered under its BSD licence (LICENSE) or the GPL (COPYING). We use it under the first.
UNUSED_ALTERNATIVES = {("zstd-sys", "zstd/COPYING")}
# From this line on, the copyright file of these crates is about the sources of their documentation (GPL and GFDL), which we do not ship.
DOCUMENTATION_NOTICES = dict.fromkeys(["procfs", "procfs-core"], "\n\nThe documentation of this library is derived from")
RULE = "=" * 80


class Package(NamedTuple):
    title: str
    license: str
    texts: list[str]


def read_text(path: pathlib.Path) -> str:
    lines = path.read_text(encoding="utf-8", errors="replace").splitlines()
    return "\n".join(line.rstrip() for line in lines).strip("\n")


def license_files(folder: pathlib.Path) -> list[pathlib.Path]:
    """Searches subfolders too, because a crate such as `zstd-sys` contains a C library that has its own licence."""
    paths = [path for path in folder.rglob("*") if LICENSE_FILE.fullmatch(path.name) and path.suffix not in SOURCE_SUFFIXES]
    return sorted(path for path in paths if path.is_file() and "node_modules" not in path.relative_to(folder).parts)


def standard_text(crate: Crate) -> str:
    """Returns the text for a crate that names its licence, but was published without the file."""
    choices = [] if " AND " in crate.license else crate.license.split(" OR ")
    if "Apache-2.0" in choices:
        return read_text(ROOT / "LICENSE")
    if "MIT" in choices:
        holders = ", ".join(crate.authors) or f"the authors of {crate.repository or crate.name}"
        return read_text(pathlib.Path(__file__).with_name("mit-license.txt")).format(holders=holders)
    sys.exit(f"licenses: the crate {crate.name} does not contain a licence file: add the text of {crate.license} to standard_text() in {__file__}")


def crate_package(crate: Crate) -> Package:
    files = [path for path in license_files(crate.folder) if (crate.name, path.relative_to(crate.folder).as_posix()) not in UNUSED_ALTERNATIVES]
    texts = [read_text(path) for path in files]
    if notice := DOCUMENTATION_NOTICES.get(crate.name):
        if not any(notice in text for text in texts):
            sys.exit(f"licenses: the notices of the crate {crate.name} have changed: read them, and update DOCUMENTATION_NOTICES in {__file__}")
        texts = [text.partition(notice)[0] for text in texts]
    if not any(path.parent == crate.folder for path in files):
        texts.append(standard_text(crate))
    return Package(f"{crate.name} {crate.version}", crate.license, texts)


def rust_standard_library() -> Package:
    """It is linked into every Rust program, but cargo does not list it."""
    notice = "Copyright (c) The Rust Project Developers (see https://thanks.rust-lang.org)"
    return Package("The Rust standard library", "MIT OR Apache-2.0", [notice, read_text(ROOT / "LICENSE")])


def installed_npm_folder(path: str, version: str) -> pathlib.Path:
    manifest = WEB / path / "package.json"
    if not manifest.exists() or json.loads(manifest.read_text())["version"] != version:
        sys.exit(f"licenses: web/{path} is missing, or differs from web/package-lock.json: run `npm ci` in web")
    return manifest.parent


def npm_packages() -> list[Package]:
    """Reads the lock file. The bundler's own list would miss a package that another one has inlined, as dagre does with graphlib."""
    locked = json.loads((WEB / "package-lock.json").read_text())["packages"]
    packages = []
    for path, entry in sorted(locked.items()):
        if not path or entry.get("dev"):
            continue
        name = path.rpartition("node_modules/")[2]
        texts = [read_text(file) for file in license_files(installed_npm_folder(path, entry["version"]))]
        if not texts:
            sys.exit(f"licenses: the npm package {name} does not contain a licence file")
        packages.append(Package(f"{name} {entry['version']}", entry["license"], texts))
    # The bundlers add a few helper functions to the scripts. The rest of Vite's file is about code that only runs during the build.
    for name, file in [("rolldown", "LICENSE"), ("vite", "LICENSE.md")]:
        entry = locked[f"node_modules/{name}"]
        text = read_text(installed_npm_folder(f"node_modules/{name}", entry["version"]) / file)
        packages.append(Package(f"The helper functions of {name}", entry["license"], [text.partition("\n\n# Licenses of bundled")[0]]))
    return packages


def render(product: str, groups: dict[str, list[Package]]) -> str:
    """Lists the packages, and then each distinct text once, below the names of the packages that it covers."""
    parts = [f"{product} contains the following software of other authors. Their licence texts follow the list."]
    texts: dict[str, tuple[str, list[str]]] = {}
    for heading, packages in groups.items():
        parts.append("\n".join([f"{heading}:", *(f"  {package.title}: {package.license}" for package in packages)]))
        for package in packages:
            for text in package.texts:
                _, titles = texts.setdefault(" ".join(text.split()), (text, []))
                if package.title not in titles:
                    titles.append(package.title)
    parts += ["\n".join([RULE, *titles, RULE, "", text]) for text, titles in texts.values()]
    return "\n\n".join(parts) + "\n"


def main() -> None:
    rust = [rust_standard_library(), *(crate_package(crate) for crate in linked_crates(released_targets()) if not crate.is_ours)]
    npm = npm_packages()
    files = {
        ROOT / "THIRD-PARTY-LICENSES.txt": render("Flamelake", {"Rust crates": rust, "npm packages, in the web UI": npm}),
        WEB / "src/licenses.txt": render("The web UI of Flamelake", {"npm packages": npm}),
    }
    for path, text in files.items():
        if path.exists() and path.read_text(encoding="utf-8") == text:
            continue
        if "--check" in sys.argv:
            sys.exit(f"licenses: {path.relative_to(ROOT)} does not match the dependencies: run scripts/generate/licenses.py")
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
