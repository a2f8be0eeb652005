#!/usr/bin/env python3
"""Prints the software bill of materials (SBOM) of `flamelake` for this machine, as a CycloneDX 1.5 document. It lists the linked crates and the npm
packages of the web UI, each with its version, licence and checksum. It does not need the network once `cargo fetch` has run.

Usage: sbom.py [FILE]. FILE is the output of `npm run sbom` in `web`, for a machine without Node. By default, this script runs that command."""
import json
import pathlib
import subprocess
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from crates import ROOT, Crate, host_target, linked_crates, output_of


def package_url(name: str, version: str) -> str:
    return f"pkg:cargo/{name}@{version.replace('+', '%2B')}"


def component(crate: Crate) -> dict[str, Any]:
    url = package_url(crate.name, crate.version)
    found: dict[str, Any] = {"type": "library", "bom-ref": url, "name": crate.name, "version": crate.version, "purl": url, "licenses": [{"expression": crate.license}]}
    if crate.checksum:
        found["hashes"] = [{"alg": "SHA-256", "content": crate.checksum}]
    return found


def web_ui_sbom() -> dict[str, Any]:
    if len(sys.argv) > 1:
        return json.loads(pathlib.Path(sys.argv[1]).read_text())
    try:
        return json.loads(output_of("npm", "--prefix", str(ROOT / "web"), "run", "--silent", "sbom"))
    except (FileNotFoundError, subprocess.CalledProcessError):
        sys.exit("sbom: `npm run sbom` failed in web: it requires npm 10.2 or newer")


def main() -> None:
    crates = linked_crates([host_target()])
    program = next(crate for crate in crates if crate.name == "flamelake")
    components = [component(crate) for crate in crates if crate is not program]
    dependencies = {package_url(crate.name, crate.version): [package_url(*each) for each in crate.dependencies] for crate in crates}

    # npm's time and serial number are left out, so that the same commit gives the same bytes.
    web = web_ui_sbom()
    web_ui = web["metadata"]["component"] | {"name": "flamelake-web-ui"}
    for package in [web_ui, *web["components"]]:
        # The download URL names the mirror of the machine that builds.
        components.append({key: value for key, value in package.items() if key not in ("externalReferences", "properties")})
    dependencies |= {entry["ref"]: entry["dependsOn"] for entry in web["dependencies"]}
    dependencies[package_url(program.name, program.version)].append(web_ui["bom-ref"])

    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": component(program) | {"type": "application"}},
        "components": sorted(components, key=lambda each: each["purl"]),
        "dependencies": [{"ref": reference, "dependsOn": sorted(needs)} for reference, needs in sorted(dependencies.items())],
    }
    print(json.dumps(document, indent=1))


if __name__ == "__main__":
    main()
