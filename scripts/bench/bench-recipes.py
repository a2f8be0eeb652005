#!/usr/bin/env python3
"""Measures what each recipe of docs/agents.md costs the profiled process, with one thread and with 300 more that are idle.

All recipes of a language run at the same time as the same program without a profiler, so that they share the machine's noise. A language takes
105 seconds. Fails if a profiler sends nothing, or if the first recipe of a language adds more than 0.05 cores.

It needs `scripts/lib/install-tools.sh recipes`, Maven and Rust. FLAMELAKE_BIN names the server."""
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import namespaces

SOURCES = exercised.ROOT / "scripts/bench/recipes"
CLIENTS = exercised.ROOT / "integration-tests/clients"
MANUAL = (exercised.ROOT / "docs/agents.md").read_text()
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", pathlib.Path.home() / ".cache/flamelake/target"), "clients")
FOLDER = TARGET / "recipes"
MANUAL_URL = "http://localhost:4040"
# The slowest agents send once a minute.
WARM_UP_SECONDS, SECONDS = 45, 60
IDLE_THREADS = 300
FIRST_RECIPE_CORES_MAX = 0.05


@dataclasses.dataclass
class Recipe:
    """The commands can use the variables THREADS, PORT and URL. `beside` runs in a process of its own, which is not measured, and can also use PID."""
    name: str
    command: str
    beside: str = ""
    pushes: bool = True


@dataclasses.dataclass
class Language:
    install: str
    recipes: list[Recipe]
    """The first one has no profiler."""
    has_threads: bool = True


def quote_manual(pattern: str) -> str:
    found = re.search(pattern, MANUAL, re.S)
    assert found, f"docs/agents.md lacks {pattern}"
    return found[1]


def write_command(path: str, text: str) -> str:
    return f"mkdir -p $(dirname {path}) && echo {shlex.quote(text)} > {path}"


DATADOG = ("DD_PROFILING_ENABLED=true DD_SERVICE=shop DD_TRACE_AGENT_URL=$URL "
           "DD_INSTRUMENTATION_TELEMETRY_ENABLED=false DD_CRASHTRACKING_ENABLED=false")
PYTHON_SDK = "import os\n" + quote_manual(r"```python\n(.*?)\n```").replace(f'"{MANUAL_URL}"', 'os.environ["URL"]')
PYTHON = f"venv/bin/python {SOURCES}/service.py $THREADS"
JAVA = "-cp . Service $THREADS"
JAVA_AGENT = "-javaagent:agent-2.9.2.jar " + quote_manual(r"-javaagent:pyroscope.jar (.*?) -jar").replace("\\\n", "").replace(MANUAL_URL, "$URL")
JAVA_WAITS = quote_manual(r"\n(PYROSCOPE_FORMAT=.*?)\n")
RUST = f'{TARGET}/release/service $THREADS "$URL"'
PHP_REQUESTS = "curl --silent --rate 10/s --retry 9 --retry-connrefused http://127.0.0.1:$PORT/service.php?[1-9999]"
PHP = f"-q -S 127.0.0.1:$PORT -t {SOURCES}"
LANGUAGES = {
    "Go": Language(f"go build -C {CLIENTS}/go -o $PWD/service-go {SOURCES}/service.go", [
        Recipe("none", "./service-go $THREADS", pushes=False),
        Recipe("SDK", "./service-go $THREADS $URL"),
        Recipe("flamelake scrape", "./service-go $THREADS", f"sleep 2; exec {exercised.binary()} scrape 127.0.0.1:$PORT --label service_name=shop"),
    ]),
    "Python": Language(" && ".join([
        "python3 -m venv venv && venv/bin/pip install --quiet pyroscope-io==2.0.1 ddtrace==4.18.1 py-spy==0.4.4",
        write_command("sdk/sitecustomize.py", PYTHON_SDK),
        write_command("native/sitecustomize.py", PYTHON_SDK.replace("})", "}, gil_only=False)")),
    ]), [
        Recipe("none", PYTHON, pushes=False),
        Recipe("SDK", f"PYTHONPATH=sdk {PYTHON}"),
        Recipe("SDK with gil_only=False", f"PYTHONPATH=native {PYTHON}"),
        Recipe("Datadog", f"{DATADOG} venv/bin/ddtrace-run {PYTHON}"),
        Recipe("py-spy", PYTHON, "sleep 5; exec venv/bin/py-spy record --format speedscope -o /dev/null --pid $PID", pushes=False),
    ]),
    "Java": Language(" && ".join([
        "mvn --quiet --batch-mode dependency:copy -Dartifact=io.pyroscope:agent:2.9.2 -DoutputDirectory=.",
        "mvn --quiet --batch-mode dependency:copy -Dartifact=com.datadoghq:dd-java-agent:1.68.1 -DoutputDirectory=.",
        f"javac -d . {SOURCES}/Service.java",
    ]), [
        Recipe("none", f"java {JAVA}", pushes=False),
        Recipe("agent", f"java {JAVA_AGENT} {JAVA}"),
        Recipe("agent with wall=100ms", f"{JAVA_WAITS} java {JAVA_AGENT} {JAVA}"),
        Recipe("Datadog", f"{DATADOG} DD_PROFILING_START_FORCE_FIRST=true java -javaagent:dd-java-agent-1.68.1.jar {JAVA}"),
        Recipe("Flight Recorder", f"java -XX:FlightRecorderOptions:stackdepth=1024,repository=. -XX:StartFlightRecording=settings=profile {JAVA}", pushes=False),
    ]),
    "Node.js": Language(" && ".join([
        "npm install --prefix . --ignore-scripts --no-audit --no-fund --silent dd-trace@6.24.0 @pyroscope/nodejs@0.7.2",
        write_command("sdk.cjs", quote_manual(r"```js\n(.*?)\n```").replace(f"'{MANUAL_URL}'", "process.env.URL")),
    ]), [
        Recipe("none", f"node {SOURCES}/service.js", pushes=False),
        Recipe("SDK", f"node -r ./sdk.cjs {SOURCES}/service.js"),
        Recipe("Datadog", f"{DATADOG} node -r dd-trace/init {SOURCES}/service.js"),
        Recipe("--cpu-prof", f"node --cpu-prof {SOURCES}/service.js", pushes=False),
    ], has_threads=False),
    "Rust": Language(f"cargo build --quiet --locked --release --manifest-path {CLIENTS}/rust/Cargo.toml --target-dir {TARGET}", [
        Recipe("none", RUST, pushes=False),
        Recipe("SDK", f"{RUST} cpu"),
        Recipe("SDK for the heap", f"_RJEM_MALLOC_CONF=prof:true {RUST} heap"),
        Recipe("perf", RUST, "exec perf record -e cpu-clock -F 99 --call-graph dwarf -o /dev/null -p $PID", pushes=False),
    ]),
    "PHP": Language(write_command("start.php", quote_manual(r"(<\?php\n.*?)\nEND")), [
        Recipe("none", f"php {PHP}", f"exec {PHP_REQUESTS}", pushes=False),
        Recipe("Excimer", f"php -d auto_prepend_file=$PWD/start.php {PHP}", f"exec {PHP_REQUESTS}", pushes=False),
    ], has_threads=False),
}


@contextlib.contextmanager
def start(command: str, variables: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["bash", "-c", command], env=os.environ | variables, cwd=FOLDER, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def read_cpu_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def read_resident_mib(pid: int) -> float:
    return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


def has_profiles(url: str) -> bool:
    _, text = exercised.ask(url + "/querier.v1.QuerierService/ProfileTypes", "POST", b"{}", {"content-type": "application/json"})
    return bool(json.loads(text).get("profileTypes"))


@dataclasses.dataclass
class Run:
    recipe: Recipe
    threads: int
    url: str
    processes: list[subprocess.Popen[bytes]]
    """The profiled process is the first."""


def start_run(stack: contextlib.ExitStack, recipe: Recipe, threads: int) -> Run:
    """A recipe that pushes gets a server of its own, which shows whether it has worked."""
    url = stack.enter_context(exercised.server()) if recipe.pushes else ""
    variables = {"THREADS": str(threads), "PORT": str(exercised.free_port()), "URL": url, "FLAMELAKE_URL": url}
    processes = [stack.enter_context(start(f"exec env {recipe.command}", variables))]
    if recipe.beside:
        processes.append(stack.enter_context(start(recipe.beside, variables | {"PID": str(processes[0].pid)})))
    return Run(recipe, threads, url, processes)


def measure(name: str, language: Language) -> list[str]:
    """Prints the costs of a language's recipes, and returns what is wrong with them."""
    faults = []
    with contextlib.ExitStack() as stack:
        counts = [0, IDLE_THREADS] if language.has_threads else [0]
        runs = [start_run(stack, recipe, threads) for threads in counts for recipe in language.recipes]
        time.sleep(WARM_UP_SECONDS)
        before = [read_cpu_seconds(run.processes[0].pid) for run in runs]
        time.sleep(SECONDS)
        plain_cores = plain_mib = float("nan")
        for run, seconds in zip(runs, before):
            title = f"{name}, {run.recipe.name}, {run.threads} idle threads"
            if any(process.poll() is not None for process in run.processes) or run.url and not has_profiles(run.url):
                faults.append(f"{title}: a process has ended, or no profile has arrived")
                continue
            cores, mib = (read_cpu_seconds(run.processes[0].pid) - seconds) / SECONDS, read_resident_mib(run.processes[0].pid)
            if run.recipe is language.recipes[0]:
                plain_cores, plain_mib = cores, mib
            print(f"{title:55} {cores:.3f} cores, {cores / plain_cores:5.2f} times, {cores - plain_cores:+.3f} cores, {mib - plain_mib:+4.0f} MiB", flush=True)
            if run.recipe is language.recipes[1] and cores - plain_cores > FIRST_RECIPE_CORES_MAX:
                faults.append(f"{title}: the first recipe must be cheap")
    return faults


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("languages", nargs="*", default=list(LANGUAGES), help="default: all")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        sys.exit("\n".join(fault for name in arguments.languages for fault in measure(name, LANGUAGES[name])) or 0)
    FOLDER.mkdir(parents=True, exist_ok=True)
    for name in arguments.languages:
        subprocess.run(["bash", "-c", LANGUAGES[name].install], cwd=FOLDER, check=True)
    # The profilers get a network in which they can reach only our servers.
    with namespaces.isolate() as prefix:
        sys.exit(subprocess.call([*prefix, sys.executable, __file__, "--inside", *arguments.languages]))


if __name__ == "__main__":
    main()
