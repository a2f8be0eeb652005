"""Child processes by name. Each has a log of its own and ports that it keeps when it is started again."""
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence

import exercised

# Where scripts/lib/install-tools.sh puts etcd and the S3 server.
TOOLS = pathlib.Path(os.environ.get("FLAMELAKE_TOOLS", os.path.expanduser("~/.cache/flamelake/bin")))
# For what is stopped in order: an ingester commits everything first.
STOPS_WITHIN = 120


class Processes:
    """Those that were started with `start` end with `end`, whatever happened to them."""

    def __init__(self, folder: str | pathlib.Path, ports: Mapping[str, int] | None = None) -> None:
        self.folder = pathlib.Path(folder).resolve()
        self.logs = self.folder / "logs"
        self.logs.mkdir(parents=True, exist_ok=True)
        self.ports = dict(ports or {})
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def port(self, name: str) -> int:
        """A free one, unless it was given."""
        if name not in self.ports:
            self.ports[name] = exercised.free_port()
        return self.ports[name]

    def url(self, name: str) -> str:
        return f"http://127.0.0.1:{self.port(name)}"

    def start(self, name: str, *command: str | pathlib.Path) -> None:
        """In a session of its own: Ctrl-C reaches only who started it, who ends all in order."""
        with open(self.logs / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def ready(self, name: str, seconds: float = 60) -> None:
        """Waits for /ready."""
        end = time.time() + seconds
        while time.time() < end and self.processes[name].poll() is None:
            try:
                if exercised.ask(self.url(name) + "/ready")[0] == 200:
                    return
            except OSError:
                pass
            time.sleep(0.1)
        sys.exit(f"{name} is not ready: {(self.logs / f'{name}.log').read_text()[-2000:]}")

    def stop(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        self.stop_together([name], how)

    def stop_together(self, names: Sequence[str], how: signal.Signals = signal.SIGTERM) -> None:
        """Those that run."""
        stopping = [name for name in names if name in self.processes]
        for name in stopping:
            self.processes[name].send_signal(how)
        for name in stopping:
            self.processes[name].wait(STOPS_WITHIN)
            del self.processes[name]

    def end(self) -> None:
        """At once: nothing here is worth a farewell."""
        self.stop_together(list(self.processes), signal.SIGKILL)
