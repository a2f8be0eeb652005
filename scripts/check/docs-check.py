#!/usr/bin/env python3
"""Tests the documentation by running every `sh` block of every page, in order, against a real server. Blocks marked `sh,norun` depend on the reader's
environment and are skipped. The README's quick start runs in a clean clone. Every configuration key that a page mentions must exist.

A block marked `text,output` shows the output of the `sh` block before it, and must match that output except for times and ids. `--write` fills these blocks in.

Each page runs in its own network namespace, in which port 4040 is free and the host names of the examples resolve to loopback. If `unshare` is not
available, the script reports that and runs no blocks. runbooks-check.py tests the runbooks, and receivers-check.py the page on alerts.

Usage: docs-check.py [--write] [PAGE…]
FLAMELAKE_BIN: the server binary.
DOCS_BUILD=1: build the server in the clean clone, which takes minutes. Otherwise the clone uses FLAMELAKE_BIN."""
import base64
import contextlib
import gzip
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "drill"))
import drills
import exercised
import namespaces
import skips

ROOT = exercised.ROOT
RUNBOOKS = ROOT / "docs/runbooks"
ALERTS = ROOT / "docs/alerts.md"
# The host names of the examples.
HOSTS = ["flamelake", "pyroscope", "shop", "querier", "collector"]
# The recipes of docs/agents.md profile these programs, whose function `checkout` uses 0.2 cores. Each recipe must measure that within 25 %, unless
# its profile gives only a sum and not a rate. On a busy machine the programs cannot keep that pace, so the rates are not judged there.
RECIPES = ROOT / "scripts/check/recipes"
CLIENTS = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", pathlib.Path.home() / ".cache/flamelake/target"), "clients")
BEFORE_RECIPES = f"""set -e
kill $!
cp {RECIPES}/shop.* {RECIPES}/Shop.java .
go build -o shop-go shop.go
./shop-go &
cc -O2 -g -o shop shop.c
javac Shop.java
jar --create --file shop.jar --main-class Shop Shop.class
ln -s {CLIENTS}/node/node_modules .
# The SDK for Node.js sends only once a minute, and keeps its program from ending.
export PYROSCOPE_FLUSH_INTERVAL_MS=2000
# The loop that pushes for PHP ends with its program, or idle profiles would lower the rate.
php() {{ command php "$@" && kill $!; }}
node() {{ if [ -z "$NODE_OPTIONS" ]; then command node "$@"; else timeout 15 node "$@" || [ $? = 124 ]; fi; }}
"""
AFTER_RECIPES = """for service in shop-go shop-java shop-native shop-python shop-node shop-php; do
  flamelake top $service --cumulative --output json 2>/dev/null | python3 -c '
import json, sys
row = next(row for row in json.load(sys.stdin) if "checkout" in row["function"])
print("recipe:", sys.argv[1], row["measure"], row["total_reading"], row["reading_unit"])
assert row["total_reading"] > 0' $service
done
for service in cart-python cart-node; do
  flamelake top $service version=1.4.2 "pod=$(uname -n)" --cumulative | grep checkout
done
"""
# Waits for the server that was last started in the background, and fails if it has ended.
READY = "until command curl -sf http://127.0.0.1:{port}/ready >/dev/null; do kill -0 $! || {{ cat ./*.log; exit 1; }}; sleep 0.2; done\n"
OUTPUT = re.compile(r"^```text,output\n(.*?)^```", re.S | re.M)
# What differs between two runs.
VARYING = re.compile(r"""
    (?:\d{4}-\d\d-\d\d[ ])? \d\d:\d\d (?::\d\d)?  # a time
    | \b[0-9a-f]{16}\b                           # the id of a finding
    | (?<=[ ]█) █ (?=\n)                         # the second bar of a profile that falls into two steps of a chart
    | \s+                                        # the spaces that place a profile in a chart
""", re.VERBOSE)
PAGE_SECONDS_MAX = 4 * exercised.PATIENCE_SECONDS


def pages() -> list[pathlib.Path]:
    listed = subprocess.run(["git", "ls-files", "*.md"], cwd=ROOT, capture_output=True, text=True, check=True).stdout.split()
    wanted = set(sys.argv[1:]) - {"--write"}
    return [ROOT / path for path in listed if not wanted or path in wanted]


def blocks(text: str, kind: str = "sh") -> list[str]:
    return re.findall(rf"^```{kind}\n(.*?)^```", text, re.S | re.M)


def known_keys() -> set[str]:
    page = subprocess.run([exercised.binary(), "--config.docs"], capture_output=True, text=True, check=True).stdout
    keys = set(re.findall(r"^\| `([^`]+)` \|", page, re.M))
    secrets = set(re.findall(r" Or `([^`]+)-file`: a file that holds it", page))
    fields = {each.removeprefix("limits.") for each in re.findall(r"`(limits\.\w+)`", page)}
    aliases = set(re.findall(r"[Aa]lso `([^`]+)`", page))
    return keys | {f"{key}-file" for key in secrets} | aliases | {f"limits.{field}" for field in fields}


def named_keys(text: str) -> Iterator[str]:
    """Yields everything in inline code and code blocks that looks like a configuration key, such as `server.http-listen-port`, `--log.level=debug` or
    `ring.etcd.tls-{a,b}`."""
    code = re.findall(r"`([^`\n]+)`", re.sub(r"^```.*?^```", "", text, flags=re.S | re.M)) + re.findall(r"^```\w*(?:,\w+)?\n(.*?)^```", text, re.S | re.M)
    for part in code:
        for name in re.findall(r"(?<![\w./$@-])(?:--)?([a-z]+(?:[.-][a-z0-9]+)*\.[a-z0-9-]+(?:\{[a-z0-9,-]+\})?)(?=[\s=:;,)`'\"]|$)", part):
            brace = re.fullmatch(r"(.*)\{(.*)\}", name)
            yield from ([brace[1] + each for each in brace[2].split(",")] if brace else [name])


def key_faults(path: pathlib.Path, keys: set[str]) -> Iterator[str]:
    sections = {key.split(".")[0] for key in keys}
    for name in sorted(set(named_keys(path.read_text()))):
        # Skip names that only resemble a key: `log.rs` is a file, and `querier.v1` is a protobuf package.
        if name.split(".")[0] not in sections or re.search(r"\.(rs|tsx?|md|yaml|json|py|sh|service|env|v\d.*)$", name):
            continue
        normal = name.replace("_", "-")
        if normal not in keys and name not in keys and not any(key.startswith(normal + ".") for key in keys):
            yield f"the configuration key {name} does not exist"


def bash(script: str, env: dict[str, str], cwd: pathlib.Path) -> tuple[str | int, str]:
    """Runs a bash script, and returns its exit status and output. Afterwards it kills the script's process group, to stop any background
    processes."""
    with namespaces.isolate(*HOSTS) as prefix, tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen([*prefix, "bash", "-c", script], stdout=output, stderr=output, env=env, cwd=cwd, start_new_session=True)
        try:
            code: str | int = process.wait(PAGE_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            code = "no end"
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, 9)
        process.wait()
        output.seek(0)
        return code, output.read()


def page_script(path: pathlib.Path) -> str:
    """Joins the `sh` blocks of a page into one script. A block that starts a server runs in the background."""
    script = f"set -eo pipefail\ncurl() {{ command curl --fail-with-body --max-time {exercised.PATIENCE_SECONDS} \"$@\"; }}\n"
    for number, block in enumerate(blocks(path.read_text()), 1):
        script += f"echo '--- block {number}'\n"
        if re.match(r"make run\b", block):
            script += f"({block.strip()}\n) >server.log 2>&1 &\n" + READY.format(port=4040)
        elif re.match(r"make demo\b", block):
            script += f"({block.strip()} ARGS=--no-browser\n) >demo.log 2>&1 &\n"
            script += "until grep -qs 'Press Ctrl-C' demo.log; do kill -0 $! || { cat demo.log; exit 1; }; sleep 0.2; done\n"
        else:
            script += block + "\n"
    return script


def with_server(script: str, is_empty: bool = False) -> str:
    """Prepends the setup that most pages assume: a server with some profiles, and a program `shop` that serves pprof on port 6060. A second, busy
    Flamelake server plays the part of `shop`. A page that shows outputs starts with an empty server, as its reader does."""
    push = f"flamelake push --now --label service_name=shop {exercised.PROFILE}"
    hosts = f"--server.allowed-hosts={','.join(HOSTS)}"
    return (f"flamelake {hosts} --storage.filesystem.dir=data --log.level=error >server.log 2>&1 &\n" + READY.format(port=4040) +
            ("" if is_empty else f"{push} --label version=1 >/dev/null\n{push} --label version=2 >/dev/null\n") +
            "mkdir build && cp $(command -v bash) build/shop\n"
            "printf 'main;a 1\\nmain;b 2\\n' > stacks.folded\n"
            f"flamelake {hosts} --storage.filesystem.dir=shop-data --server.http-listen-port=6060 --server.grpc-listen-port=0 --auth.open-admin=true --log.level=error >shop.log 2>&1 &\n"
            + READY.format(port=6060) +
            f"(while {push} --url http://127.0.0.1:6060; do :; done) >/dev/null 2>&1 &\n" + script)


def with_operator(script: str) -> str:
    """Starts the server as docs/operations/tenants.md does."""
    return ("flamelake token --for '*' --right admin --name operator >drawn\nexport FLAMELAKE_TOKEN=$(head -1 drawn)\ntail -1 drawn >tokens\n"
            "flamelake --auth.multitenancy-enabled=true --auth.tokens-file=tokens >server.log 2>&1 &\n" + READY.format(port=4040) + script)


def environment(folder: str) -> tuple[dict[str, str], pathlib.Path]:
    bin_folder = pathlib.Path(folder, "bin")
    bin_folder.mkdir()
    os.symlink(exercised.binary(), bin_folder / "flamelake")
    venv = os.environ.get("FLAMELAKE_VENV", os.path.expanduser("~/.cache/flamelake/venv"))
    # Disable colours, which the commands would otherwise print for a terminal.
    return os.environ | {"PATH": f"{bin_folder}:{venv}/bin:{os.environ['PATH']}", "NO_COLOR": "1"}, bin_folder


def quick_start(folder: str) -> tuple[str | int, str]:
    """Runs the README's quick start in a clean clone. Returns the exit status and the output."""
    clone = pathlib.Path(folder, "clone")
    subprocess.run(["git", "-c", "safe.directory=*", "clone", "--quiet", str(ROOT), str(clone)], check=True)
    # Test the README and the Makefile of the working tree, not their committed versions.
    for path in ("README.md", "Makefile"):
        (clone / path).write_bytes((ROOT / path).read_bytes())
    env, bin_folder = environment(folder)
    if os.environ.get("DOCS_BUILD"):
        subprocess.run(["make", "local"], cwd=clone, check=True)
    else:
        # Skip the build by placing the existing binary where cargo would have written it.
        target = pathlib.Path(folder, "target")
        (target / "local").mkdir(parents=True)
        os.symlink(exercised.binary(), target / "local/flamelake")
        for name in ("cargo", "npm"):
            (bin_folder / name).write_text("#!/bin/sh\nexit 0\n")
            (bin_folder / name).chmod(0o755)
        env["CARGO_TARGET_DIR"] = str(target)
    # The quick start must use the binary in the clone's own build folder, so remove the other one from PATH.
    (bin_folder / "flamelake").unlink()
    return bash(page_script(clone / "README.md"), env, clone)


@contextlib.contextmanager
def probed_cores() -> Iterator[list[float]]:
    """Computes for a tenth of each second, as the programs of the recipes do. The list gets the share of a core that each such turn has had."""
    shares: list[float] = []
    over = threading.Event()

    def probe() -> None:
        while not over.wait(0.9):
            began, used = time.monotonic(), time.thread_time()
            while time.thread_time() - used < 0.1:
                pass
            shares.append(0.1 / (time.monotonic() - began))

    thread = threading.Thread(target=probe)
    thread.start()
    try:
        yield shares
    finally:
        over.set()
        thread.join()


def run_recipes(script: str, env: dict[str, str], work: pathlib.Path) -> tuple[str | int, str]:
    with probed_cores() as shares:
        code, output = bash(with_server(BEFORE_RECIPES + script + AFTER_RECIPES), env, work)
    rates = re.findall(r"^recipe: (\S+) (?!sum )\S+ (\S+)", output, re.M)
    wrong = [service for service, cores in rates if not 0.15 <= float(cores) <= 0.25]
    if code or not wrong:
        return code, output
    # The shortest recipe runs for four seconds.
    if any(max(shares[first:first + 3]) < 0.8 for first in range(len(shares) - 2)):
        skips.report("machine", "the rates of the recipes in docs/agents.md", f"the cores were busy, so these are not judged: {', '.join(wrong)}")
        return 0, output
    return 1, f"{output}\nthese recipes did not measure 0.2 cores: {', '.join(wrong)}"


def run(path: pathlib.Path) -> tuple[str | int, str]:
    with tempfile.TemporaryDirectory() as folder:
        if path == ROOT / "README.md":
            return quick_start(folder)
        env, _ = environment(folder)
        work = pathlib.Path(folder, "work")
        work.mkdir()
        profile = base64.b64encode(exercised.PROFILE.read_bytes()).decode()
        (work / "cpu.pb.gz").write_bytes(gzip.compress(base64.b64decode(drills.stamped(profile))))
        script = page_script(path)
        if path == ROOT / "docs/agents.md":
            return run_recipes(script, env, work)
        if OUTPUT.search(path.read_text()):
            for name in ("docs", "scripts"):
                (work / name).symlink_to(ROOT / name)
            return bash(with_server(script, is_empty=True), env | {"TZ": "UTC", "LC_ALL": "C.UTF-8"}, work)
        return bash((with_operator if path.name in ("tenants.md", "billing.md") else with_server)(script), env, work)


def output_faults(path: pathlib.Path, output: str) -> list[str]:
    """Compares the outputs that a page shows with those of its commands. With --write, it replaces those that differ."""
    text, printed = path.read_text(), re.split(r"^--- block \d+\n", output, flags=re.M)
    faults: list[str] = []

    def renew(shown: re.Match[str]) -> str:
        actual = re.sub(r" +\n", "\n", printed[len(blocks(text[:shown.start()]))])
        if VARYING.sub("", actual) == VARYING.sub("", shown[1]):
            return shown[0]
        faults.append(f"a command prints this, which the page does not show (run docs-check.py --write):\n{actual}")
        return f"```text,output\n{actual}```"

    renewed = OUTPUT.sub(renew, text)
    if faults and "--write" in sys.argv:
        path.write_text(renewed)
        return []
    return faults


def main() -> None:
    keys, failed, ran = known_keys(), 0, 0
    can_run = namespaces.is_available()
    if not can_run:
        print("docs: cannot create a network namespace (requires unshare and ip), so the code blocks are not run")
    found = pages()
    for path in found:
        name, text = path.relative_to(ROOT), path.read_text()
        faults = [] if path.name == "CHANGELOG.md" else list(key_faults(path, keys))
        if can_run and blocks(text) and RUNBOOKS not in path.parents and path != ALERTS:
            code, output = run(path)
            print(*re.findall(r"^recipe: .*\n", output, re.M), sep="", end="")
            ran += len(blocks(text))
            if code:
                faults.append(f"its code blocks failed with status {code}:\n{output[-1500:]}")
            else:
                faults += output_faults(path, output)
        failed += bool(faults)
        for fault in faults:
            print(f"docs: {name}: {fault}")
    print(f"docs: {len(found)} pages, {ran} blocks run, {failed} pages failed")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
