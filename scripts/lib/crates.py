"""The crates that are linked into the `flamelake` program, as cargo resolves them. The SBOM and the licence texts are both made from this list."""
import json
import pathlib
import re
import subprocess
import tomllib
from dataclasses import dataclass

ROOT = pathlib.Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Crate:
    name: str
    version: str
    license: str
    """An SPDX expression."""
    authors: list[str]
    repository: str | None
    folder: pathlib.Path
    checksum: str | None
    """The SHA-256 of the published crate. The crates of this repository have none."""
    dependencies: list[tuple[str, str]]
    """The name and version of each linked crate that this one uses."""

    @property
    def is_ours(self) -> bool:
        return self.checksum is None


def output_of(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout


def host_target() -> str:
    return re.findall(r"^host: (.*)$", output_of("rustc", "-vV"), re.M)[0]


def released_targets() -> list[str]:
    return tomllib.loads((ROOT / "deny.toml").read_text())["graph"]["targets"]


def linked_crates(targets: list[str]) -> list[Crate]:
    """Returns the crates that are linked for any of the targets, sorted by name. Macros, build scripts and tests do not add code of their own."""
    # `cargo metadata` joins the features of the whole workspace, so only `cargo tree` knows what this one program links.
    tree = output_of("cargo", "tree", "--locked", "--quiet", "--package=flamelake", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never",
                     *(f"--target={target}" for target in targets))
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.M))
    metadata = json.loads(output_of("cargo", "metadata", "--locked", "--quiet", "--format-version=1", *(f"--filter-platform={target}" for target in targets)))
    keys = {package["id"]: (package["name"], package["version"]) for package in metadata["packages"]}
    needs = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(package["name"], package["version"]): package["checksum"] for package in locked if "source" in package}

    crates = []
    for package in metadata["packages"]:
        key = keys[package["id"]]
        if key not in linked:
            continue
        used_at_run_time = {keys[need["pkg"]] for need in needs[package["id"]] if any(kind["kind"] is None for kind in need["dep_kinds"])}
        crates.append(Crate(
            name=package["name"],
            version=package["version"],
            # Old crates write `MIT/Apache-2.0`.
            license=re.sub(r"\s*/\s*", " OR ", package["license"] or "NOASSERTION"),
            authors=package["authors"],
            repository=package["repository"],
            folder=pathlib.Path(package["manifest_path"]).parent,
            checksum=checksums.get(key),
            dependencies=sorted(used_at_run_time & linked),
        ))
    return sorted(crates, key=lambda crate: (crate.name, crate.version))
