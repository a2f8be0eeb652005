#!/usr/bin/env python3
"""Records profiles of the programs in crates/tools/testkit/testdata/runs. The builds of each program run in turn, and every second round runs
alongside a busy loop.

The profiles pass through a server, so that they have the function names that the server stores. Each build becomes one file of compressed folded
stacks, with an empty line between runs. Requires Go, Node.js, pip and FLAMELAKE_BIN, and takes ten minutes.

Usage: scripts/generate/record-runs.py FOLDER
FOLDER keeps the builds and the original profiles. If it has profiles already, they are only converted."""
import gzip
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import exercised

HERE = exercised.ROOT / "crates/tools/testkit/testdata/runs"
BUILD, OUT = Path(sys.argv[1]).resolve() / "build", Path(sys.argv[1]).resolve() / "out"
GO_MODULES = (
    "github.com/mitchellh/mapstructure@v1.5.0 github.com/go-viper/mapstructure/v2@v2.0.0 github.com/pelletier/go-toml/v2@v2.2.2 "
    "github.com/pelletier/go-toml@v1.9.5 github.com/shopspring/decimal@v1.4.0 github.com/yuin/goldmark@v1.7.4 golang.org/x/net@v0.30.0"
)
GO_EDITS = {"base": ("", ""), "moved": ("mitchellh/mapstructure", "go-viper/mapstructure/v2"), "replaced": ("go-toml/v2", "go-toml")}
NODE_PACKAGES = "papaparse@5.4.1 mustache@4.2.0 json5@2.2.3 big.js@6.2.1 fast-xml-parser@4.4.1 esbuild@0.24.0"
PYTHON_PACKAGES = "sqlparse==0.5.1 tomli==2.0.1 python-dateutil==2.9.0.post0 py-spy==0.4.0"
# A build that is listed twice runs twice as often.
BUILDS = {
    "go": "base slower moved base replaced collector mix",
    "node": "base slower minified base minified-again mix",
    "python": "base slower base mix",
}
# How many times the slower build checks each amount. The extra checks make the whole run about 20 % slower.
CHECKS = 3


def run(command: str, folder: Path) -> None:
    subprocess.run(command, shell=True, cwd=folder, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def build() -> None:
    BUILD.mkdir(parents=True)
    run(f"go mod init ledger && go get {GO_MODULES}", BUILD)
    for name, edit in GO_EDITS.items():
        (BUILD / "main.go").write_text((HERE / "ledger.go").read_text().replace(*edit))
        run(f"CGO_ENABLED=0 go build -mod=mod -trimpath -o go-{name} main.go", BUILD)
    run(f"npm install --prefix . {NODE_PACKAGES} && pip install --target site-packages {PYTHON_PACKAGES}", BUILD)
    shutil.copy(HERE / "ledger.js", BUILD)
    shutil.copy(HERE / "ledger.py", BUILD)
    # Adding one function at the start makes the minifier assign different short names to all other functions.
    for name, start in [("minified", ""), ("minified-again", "function title() { return 'ledger' }; process.title = title()")]:
        run(f'(echo "{start}"; cat ledger.js) | node_modules/.bin/esbuild --bundle --minify --platform=node --outfile={name}.js', BUILD)


def record(language: str, name: str, file: Path) -> None:
    checks = CHECKS if name == "slower" else 1
    mix = ("01234" if language == "go" else "0123") + ("11" if name == "mix" else "")
    if language == "go":
        program, collector = name if name in GO_EDITS else "base", 30 if name == "collector" else 100
        run(f"GOMAXPROCS=1 GOGC={collector} ./go-{program} -mix {mix} -checks {checks} -o {file}.pb.gz", BUILD)
    elif language == "node":
        program = name if name.startswith("minified") else "ledger"
        run(f"node --cpu-prof --cpu-prof-dir={file.parent} --cpu-prof-name={file.name}.cpuprofile {program}.js {mix} {checks}", BUILD)
    else:
        spy = f"site-packages/bin/py-spy record --rate 250 --format raw --nolineno -o {file}.folded"
        # py-spy reports an error if the program ends between two samples.
        run(f"PYTHONPATH=site-packages {spy} -- {sys.executable} -S ledger.py {mix} {checks} || test -s {file}.folded", BUILD)


def record_all() -> None:
    for number in range(10):
        loop = subprocess.Popen([sys.executable, "-c", "while True: pass" if number % 2 else ""])
        try:
            for language, names in BUILDS.items():
                for name in names.split():
                    folder = OUT / f"{language}-{name}"
                    folder.mkdir(parents=True, exist_ok=True)
                    record(language, name, folder / f"{len(list(folder.iterdir())) + 1:02}")
        finally:
            loop.kill()
    (OUT / "go-heap").mkdir()
    run(f"./go-base -heap 96 -o {OUT / 'go-heap'}", BUILD)


def convert(url: str, folder: Path) -> str:
    runs: list[str] = []
    for file in sorted(folder.iterdir()):
        service = f"{folder.name}-{len(runs)}"
        push = [exercised.binary(), "push", "--now", "--sample-rate=250", f"--url={url}", f"--label=service_name={service}", str(file)]
        subprocess.run(push, check=True, capture_output=True)
        runs.append(exercised.fold(url, service, "memory" if folder.name == "go-heap" else "wall" if folder.name.startswith("node") else "cpu"))
    return "\n".join(runs)


def main() -> None:
    if not OUT.exists():
        build()
        record_all()
    with exercised.server() as url:
        for folder in sorted(OUT.iterdir()):
            (HERE / f"{folder.name}.gz").write_bytes(gzip.compress(convert(url, folder).encode(), mtime=0))


if __name__ == "__main__":
    main()
