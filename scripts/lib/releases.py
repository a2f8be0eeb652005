"""Builds earlier releases from the git history, for tests of upgrades."""
import os
import pathlib
import subprocess
import sys
import tempfile

import exercised


def build_release(commit: str) -> str:
    """Builds the server of an earlier commit without optimisation, which is quickest. The binary is cached."""
    folder = pathlib.Path.home() / ".cache/flamelake/releases" / commit
    if not (folder / "flamelake").exists():
        print(f"building release {commit} (minutes, once)", file=sys.stderr)
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder) as source:
            archive = subprocess.run(["git", "archive", commit], cwd=exercised.ROOT, stdout=subprocess.PIPE, check=True).stdout
            subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
            settings = {"CARGO_TARGET_DIR": f"{source}/target", "CARGO_PROFILE_DEV_DEBUG": "0", "CARGO_INCREMENTAL": "0"}
            subprocess.run(["cargo", "build", "--quiet", "--locked", "-p", "flamelake"], cwd=source, env=os.environ | settings, check=True)
            pathlib.Path(source, "target/debug/flamelake").rename(folder / "flamelake")
    return str(folder / "flamelake")
