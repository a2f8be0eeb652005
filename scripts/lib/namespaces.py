"""Gives a command a network of its own, in which the ports of the manual's examples are free and their host names resolve to loopback."""
import contextlib
import subprocess
import tempfile
from collections.abc import Iterator

UNSHARE = ["unshare", "--net", "--mount"]


def is_available() -> bool:
    return subprocess.run([*UNSHARE, "ip", "link", "set", "lo", "up"], capture_output=True).returncode == 0


@contextlib.contextmanager
def isolate(*host_names: str) -> Iterator[list[str]]:
    """Yields the words to put before the command."""
    with tempfile.NamedTemporaryFile("w") as hosts:
        print("127.0.0.1 localhost", *host_names, file=hosts, flush=True)
        yield [*UNSHARE, "sh", "-c", 'ip link set lo up && mount --bind "$0" /etc/hosts && exec "$@"', hosts.name]
