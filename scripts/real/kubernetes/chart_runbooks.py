"""Runs the `sh` blocks of the runbooks against a release, with the set-up for Kubernetes that their README gives."""
import contextlib
import os
import re
import signal
import subprocess
import tempfile

from helm_release import Release, is_ready, require

import exercised
import runbooks

# The role of the process against which each runbook runs. A section that is not listed uses the role of its page, or else an ingester.
ROLES = {"compactor.md": "compactor", "delete.md": "compactor", "queries.md": "querier",
         "FlamelakeBlockDamaged": "store-gateway", "FlamelakeBlocksMissing": "store-gateway",
         "FlamelakeBackupFailed": "compactor", "FlamelakeBackupMissing": "compactor"}
# The metrics of recording rules exist only if rules are enabled.
RULES = {"flamelake": {"structuredConfig": {"tenant-settings": {"recording-rules": {"enabled": True}},
                                            "recording-rules": {"remote-write-url": "http://127.0.0.1:4040/unused"}}}}
# This page runs last, because its commands delete the data that the other pages need.
LAST_PAGE = "delete.md"
AWAIT_PORTS = 'for url in $URL $PUSH $RING $ADMIN; do curl -s -o /dev/null --retry 60 --retry-delay 1 --retry-connrefused $url/ready; done\n'


def manual_block(page: str, title: str) -> str:
    """The first block of a section that is marked `sh,norun`."""
    text = next(section.text for section in runbooks.sections() if (section.page, section.title) == (page, title))
    return re.findall(r"^```sh,norun\n(.*?)^```", text, re.S | re.M)[0]


def environment(release: Release) -> dict[str, str]:
    """Returns the environment of an operator whose kubectl context uses the release's namespace."""
    release.kubectl("config", "set-context", "--current", f"--namespace={release.namespace}")
    with contextlib.suppress(FileExistsError):
        (release.folder / "flamelake").symlink_to(exercised.binary())
    return os.environ | {"PATH": f"{release.folder}:{os.environ['PATH']}", "RELEASE": "flamelake", "TENANT": "anonymous", "CANARY": "canary", "PROFILE": str(exercised.PROFILE)}


def run_in_one_shell(blocks: list[str], env: dict[str, str]) -> list[str]:
    """Runs the code blocks in one shell, and returns those that failed, with their output."""
    # By default, curl succeeds even on an HTTP error. Make it fail, so that an unknown route is detected.
    script = manual_block("README.md", "In Kubernetes") + AWAIT_PORTS + 'curl() { command curl --fail-with-body "$@"; }\n'
    for number, block in enumerate(blocks):
        script += f'echo "@@ {number}"\n(set -eo pipefail\n{block})\necho "@@ ended with $?"\n'
    with tempfile.TemporaryFile("w+") as output:
        shell = subprocess.Popen(["bash", "-c", script], env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        try:
            shell.wait(600)
        finally:
            # Stop the script's whole process group, which includes its port forwarders.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        output.seek(0)
        text = output.read()
    ends = re.findall(r"@@ (\d+)\n(.*?)@@ ended with (\d+)\n", text, re.S)
    require(len(ends) == len(blocks), f"not all blocks have run: {text[-2000:]}")
    return [f"{blocks[int(number)]}  ended with {code}: {said[-400:]}" for number, said, code in ends if code != "0"]


def run_runbooks(release: Release, is_single: bool) -> str:
    """Runs each distinct block once for each role that it is meant for."""
    groups: dict[tuple[bool, str], list[str]] = {}
    for section in runbooks.sections():
        role = "all" if is_single else ROLES.get(section.title, ROLES.get(section.page, "ingester"))
        blocks = groups.setdefault((section.page == LAST_PAGE, role), [])
        blocks += [block for block in runbooks.blocks(section.text) if block not in blocks]
    faults = []
    for (_, role), blocks in sorted(groups.items()):
        pod = next(pod for pod in release.pods(role) if is_ready(pod))["metadata"]["name"]
        faults += [f"{pod}: {fault}" for fault in run_in_one_shell(blocks, environment(release) | {"POD": pod})]
    require(not faults, "commands of the runbooks failed:\n" + "\n".join(faults))
    return f"{sum(map(len, groups.values()))} blocks of the runbooks ran"
