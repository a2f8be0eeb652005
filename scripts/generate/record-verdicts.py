#!/usr/bin/env python3
"""Records the profiles in crates/tools/testkit/testdata/verdicts, in the format of record-runs.py.

`library-FAULT-POD` is one pod of library.go under a constant load. The pods without a fault start 12 minutes before the others.
`uuid-BUILD` has runs of the benchmarks of github.com/google/uuid, all of them in one profile.
Needs Go, git, FLAMELAKE_BIN and 25 minutes. Usage: scripts/generate/record-verdicts.py FOLDER
FOLDER keeps the builds and the original profiles. If it has profiles already, they are only converted."""
import gzip
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import exercised
import uuid_module

HERE = exercised.ROOT / "crates/tools/testkit/testdata/verdicts"
BUILD = Path(sys.argv[1]).resolve() / "build"
OUT = Path(sys.argv[1]).resolve() / "out"
PROFILE_SECONDS = 15
# The number of profiles that are recorded for each version of the service.
PROFILES = 48
UUID_BUILDS = {"base": [], "regexp": uuid_module.REGEXP_IN_EACH_CALL, "sprintf": uuid_module.SPRINTF_IN_URN, "added": uuid_module.ADDED_BENCHMARK}
# The base build runs twice as often, so that it can be compared with itself.
UUID_ROUND = ["base", "regexp", "sprintf", "base", "added"]
# These flags select, among others, the slow UnmarshalJSON benchmark and the parallel benchmarks.
UUID_FLAGS = ["-test.run=^$", "-test.bench=JSON|String|URN|New$|SHA1|Parse$", "-test.benchtime=300000x"]


def start_pods(fault: str, profiles: int) -> list[subprocess.Popen[bytes]]:
    folders = [OUT / f"library-{fault}-{pod}" for pod in range(2)]
    for folder in folders:
        folder.mkdir(parents=True)
    return [subprocess.Popen([BUILD / "library", "-fault", fault, "-o", folder, "-n", str(profiles)]) for folder in folders]


def record_benchmarks() -> None:
    for name, edits in UUID_BUILDS.items():
        uuid_module.check_out(BUILD / name, edits)
        subprocess.run(["go", "test", "-c", "-trimpath", "-o", "uuid.test"], cwd=BUILD / name, check=True)
        (OUT / f"uuid-{name}").mkdir()
    for number, name in enumerate(UUID_ROUND * 8):
        profile = OUT / f"uuid-{name}" / f"{number:03}.pb.gz"
        subprocess.run([BUILD / name / "uuid.test", *UUID_FLAGS, f"-test.cpuprofile={profile}"], check=True, capture_output=True)


def record_all() -> None:
    BUILD.mkdir(parents=True)
    subprocess.run(["go", "build", "-trimpath", "-o", BUILD / "library", HERE / "library.go"], check=True)
    pods = start_pods("none", 2 * PROFILES)
    time.sleep(PROFILES * PROFILE_SECONDS)
    for fault in ["regexp", "buffer", "append"]:
        pods += start_pods(fault, PROFILES)
    record_benchmarks()
    for pod in pods:
        assert pod.wait() == 0


def main() -> None:
    if not OUT.exists():
        record_all()
    with exercised.server() as url:
        for folder in sorted(OUT.iterdir()):
            runs = []
            for file in sorted(folder.iterdir()):
                service = f"{folder.name}-{file.name.split('.')[0]}"
                subprocess.run([exercised.binary(), "push", "--now", f"--url={url}", f"--label=service_name={service}", file], check=True, capture_output=True)
                runs.append(exercised.fold(url, service, "cpu"))
            (HERE / f"{folder.name}.gz").write_bytes(gzip.compress("\n".join(runs).encode(), mtime=0))


if __name__ == "__main__":
    main()
