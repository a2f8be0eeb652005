#!/usr/bin/env python3
"""Records the programs in crates/values/detection/testdata/waste with and without each kind of known waste.

The profiles pass through a server, so that the recordings have the names that it stores. They are written as compressed folded stacks.
Needs Go, a JDK, Maven and FLAMELAKE_BIN. Every run gives different samples. Usage: scripts/generate/record-waste.py [RULE...]"""
import gzip
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

FOLDER = exercised.ROOT / "crates/values/detection/testdata/waste"
RULES = ["garbage-collection", "regexp-compile", "tls-handshake", "stack-traces", "boxing", "growing-collections"]
AGENT = "io.pyroscope:agent:2.9.2"


def build(folder: pathlib.Path) -> dict[str, list[str]]:
    """Builds the test programs, and returns the command that runs each one, by language."""
    def run(*command: str | pathlib.Path) -> None:
        subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)
    run("go", "build", "-o", "waste", FOLDER / "waste.go")
    run("mvn", "--quiet", "--batch-mode", "dependency:copy", f"-Dartifact={AGENT}", f"-DoutputDirectory={folder}")
    agent = next(folder.glob("agent-*.jar"))
    run("javac", "-cp", agent, "-d", ".", FOLDER / "Waste.java")
    run("keytool", "-genkeypair", "-keystore", "keys.p12", "-storepass", "secret", "-keyalg", "EC", "-dname", "CN=test", "-ext", "SAN=ip:127.0.0.1")
    flags = ["-Xmx256m", "-XX:+UseG1GC", "-XX:+UnlockDiagnosticVMOptions", "-XX:+DebugNonSafepoints", "-Dsun.net.httpserver.nodelay=true"]
    return {"go": [str(folder / "waste")], "java": ["java", *flags, "-cp", f"{agent}:{folder}", "com.acme.Waste"]}


def main() -> None:
    with tempfile.TemporaryDirectory() as scratch, exercised.server() as url:
        for language, program in build(pathlib.Path(scratch)).items():
            for rule in sys.argv[1:] or RULES:
                for state in ("faulty", "fixed"):
                    name = f"{rule}.{language}.{state}"
                    subprocess.run([*program, rule, state, scratch], check=True)
                    for file in ("cpu", "alloc") if language == "go" else ("cpu",):
                        push = [exercised.binary(), "push", "--now", f"--url={url}", f"--label=service_name={name}", f"{scratch}/{file}"]
                        subprocess.run(push, check=True, capture_output=True)
                    for kind in ("cpu", "alloc") if rule == "garbage-collection" else ("cpu",):
                        (FOLDER / f"{name}.{kind}.gz").write_bytes(gzip.compress(exercised.fold(url, name, kind).encode(), mtime=0))


if __name__ == "__main__":
    main()
