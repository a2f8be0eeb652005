#!/usr/bin/env python3
"""Installs Flamelake in each supported way into an empty folder outside the checkout, and runs a smoke test there: the server starts, a profile is
pushed and read back, and the web UI is served.

Usage: install-test.py [archive] [deb] [cargo]. The default is `archive deb`.

scripts/release/package.sh builds the archive and the Debian package. PACKAGES is their folder (default: dist). `cargo` builds the last commit with
`cargo install --git`, which takes minutes. The image is tested by scripts/check/image-test.sh, and the chart by helm/tests."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import tomllib
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

ROOT = exercised.ROOT
PACKAGES = pathlib.Path(os.environ.get("PACKAGES", ROOT / "dist"))
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]


def run(*command: str | pathlib.Path, folder: pathlib.Path, **more: str) -> str:
    done = subprocess.run([str(word) for word in command], cwd=folder, capture_output=True, text=True, env={"PATH": "/usr/bin:/bin", "HOME": str(folder)} | more)
    if done.returncode:
        sys.exit(f"install-test: {' '.join(map(str, command))}: {done.stderr[-2000:]}")
    return done.stdout


def the_one(pattern: str) -> pathlib.Path:
    found = sorted(PACKAGES.glob(pattern))
    if len(found) != 1:
        sys.exit(f"install-test: {len(found)} files {PACKAGES}/{pattern}: run scripts/release/package.sh {PACKAGES}")
    return found[0].resolve()


def check_licenses(documents: pathlib.Path) -> None:
    """Checks that the SBOM in a folder lists crates and npm packages, and that the licence texts beside it cover each one of other authors."""
    components = json.loads((documents / "flamelake.cdx.json").read_text())["components"]
    foreign = [component for component in components if not component["name"].startswith("flamelake")]
    ecosystems = {component["purl"].split("/")[0] for component in foreign}
    assert ecosystems == {"pkg:cargo", "pkg:npm"}, f"the SBOM lists only {ecosystems}"
    # Each text stands below the names of its packages, one per line.
    lines = set((documents / "THIRD-PARTY-LICENSES.txt").read_text().splitlines())
    uncovered = [component["purl"] for component in foreign if f"{component['name']} {component['version']}" not in lines]
    assert not uncovered, f"the licence texts of {uncovered} are missing"


def archive(folder: pathlib.Path) -> tuple[pathlib.Path, list[str]]:
    run("tar", "--extract", "--file", the_one(f"flamelake-v*-linux-{ARCHITECTURE}.tar.gz"), folder=folder)
    unpacked = folder / f"flamelake-{ARCHITECTURE}"
    for name in ("LICENSE", "README.md", "systemd/flamelake.service", "systemd/flamelake@.service"):
        assert (unpacked / name).stat().st_size, name
    check_licenses(unpacked)
    return unpacked / "flamelake", []


def deb(folder: pathlib.Path) -> tuple[pathlib.Path, list[str]]:
    """Unpacks the Debian package, because installing it would require root (docs/install.md). Returns the binary and the flags for the packaged
    settings."""
    package = the_one(f"flamelake_*_{ARCHITECTURE}.deb")
    run("dpkg-deb", "--extract", package, folder, folder=folder)
    control = run("dpkg-deb", "--field", package, folder=folder)
    assert re.search(r"^Depends: libc6 \(>= 2\.\d+\)", control, re.M), control
    unit = (folder / "usr/lib/systemd/system/flamelake.service").read_text()
    for path in re.findall(r"(?<==)/(?:usr/bin|etc/flamelake)/[\w.]+", unit):
        assert (folder / path[1:]).exists() or path.endswith("secrets.env"), f"the unit names {path}, which is not in the package"
    check_licenses(folder / "usr/share/doc/flamelake")
    return folder / "usr/bin/flamelake", [f"--config.file={folder}/etc/flamelake/flamelake.yaml"]


def cargo(folder: pathlib.Path) -> tuple[pathlib.Path, list[str]]:
    # Uses this machine's Rust toolchain, and reuses the dependencies that it has already compiled.
    subprocess.run(["cargo", "install", "--quiet", "--locked", "--git", f"file://{ROOT}", "--root", folder, "flamelake"], cwd=folder, check=True)
    return folder / "bin/flamelake", []


def ready(url: str, server: subprocess.Popen[bytes]) -> None:
    end = time.monotonic() + 60
    while time.monotonic() < end and server.poll() is None:
        try:
            urllib.request.urlopen(f"{url}/ready", timeout=5).close()
            return
        except (urllib.error.URLError, OSError):
            time.sleep(0.1)
    raise AssertionError("the server did not become ready")


def main_job(binary: pathlib.Path, flags: list[str], folder: pathlib.Path) -> None:
    url = f"http://127.0.0.1:{exercised.free_port()}"
    profile = folder / "cpu.pprof"
    profile.write_bytes(exercised.PROFILE.read_bytes())
    log = folder / "log"
    with log.open("wb") as file:
        server = subprocess.Popen([binary, *flags, f"--server.http-listen-port={url.rsplit(':', 1)[1]}",
                                   f"--storage.filesystem.dir={folder}/data"], cwd=folder, env={"HOME": str(folder)}, stdout=file, stderr=file)
    try:
        ready(url, server)
        run(binary, "push", "--url", url, "--now", profile, "--label", "service_name=installed", folder=folder)
        top = run(binary, "query", "--url", url, "--type", exercised.TYPE, "--query", '{service_name="installed"}', "--output", "csv", "top", folder=folder)
        assert "main.work" in top or "work" in top, f"the query does not return the pushed profile: {top!r}"
        run(binary, "canary", "--once", "--url", url, folder=folder)
        with urllib.request.urlopen(url, timeout=10) as answer:
            page = answer.read().decode()
        scripts = re.findall(r'<script[^>]* src="([^"]+)"', page)
        assert scripts, f"the web UI is missing: {page[:200]}"
        with urllib.request.urlopen(urllib.request.Request(f"{url}/{scripts[0].lstrip('./')}"), timeout=10) as answer:
            assert len(answer.read()) > 10_000, "the web UI is empty"
    except AssertionError as error:
        sys.exit(f"install-test: {error}\n{log.read_text()[-2000:]}")
    finally:
        server.terminate()
        code = server.wait(60)
    assert code == 0, f"the server exited with status {code}"


def demo(binary: pathlib.Path, folder: pathlib.Path) -> str:
    version = run(binary, "--version", folder=folder).strip()
    assert version.split()[1] == tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"], version
    with subprocess.Popen([binary, "demo", "--no-browser"], cwd=folder, env={"TMPDIR": str(folder)}, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = next(line for line in process.stdout or [] if line.startswith("http://")).split("/?")[0]
            assert "ApplyDiscounts" in run(binary, "findings", "--url", url, folder=folder), "the demo's findings do not include the ApplyDiscounts regression"
            assert "<script" in exercised.ask(f"{url}/admin")[1], "/admin does not serve the web UI; the build may be from an earlier release"
        finally:
            process.terminate()
    return version


def main() -> None:
    ways = {"archive": archive, "deb": deb, "cargo": cargo}
    for name in sys.argv[1:] or ["archive", "deb"]:
        with tempfile.TemporaryDirectory(prefix="flamelake-install-") as scratch:
            folder = pathlib.Path(scratch)
            binary, flags = ways[name](folder)
            main_job(binary, flags, folder)
            version = demo(binary, folder)
        print(f"install-test: {name}: {version} stores a profile, and has the web UI and the demo", flush=True)


if __name__ == "__main__":
    main()
