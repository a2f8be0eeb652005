"""Manages child processes by name. Each process has its own log file, and keeps its ports across restarts."""
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence

import exercised

# Where scripts/lib/install-tools.sh puts etcd and the S3 server.
TOOLS = pathlib.Path(os.environ.get("FLAMELAKE_TOOLS", os.path.expanduser("~/.cache/flamelake/bin")))
# Seconds to wait for a clean shutdown, during which an ingester flushes and commits all its data.
STOPS_WITHIN = 120


class Processes:
    """A set of named child processes. `end` kills every process that was started with `start` and is still running."""

    def __init__(self, folder: str | pathlib.Path, ports: Mapping[str, int] | None = None) -> None:
        self.folder = pathlib.Path(folder).resolve()
        self.logs = self.folder / "logs"
        self.logs.mkdir(parents=True, exist_ok=True)
        self.ports = dict(ports or {})
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def port(self, name: str) -> int:
        """Returns the port with this name, and allocates a free port on first use if none was configured."""
        if name not in self.ports:
            self.ports[name] = exercised.free_port()
        return self.ports[name]

    def url(self, name: str) -> str:
        return f"http://127.0.0.1:{self.port(name)}"

    def start(self, name: str, *command: str | pathlib.Path) -> None:
        """Starts a process in its own session, so that Ctrl-C reaches only this script, which then stops the processes in the right order."""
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

    def await_port(self, name: str, seconds: float = 60) -> None:
        """Waits until a process accepts connections."""
        end = time.time() + seconds
        while time.time() < end and self.processes[name].poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port(name))) == 0:
                    return
            time.sleep(0.1)
        sys.exit(f"{name} does not listen: {(self.logs / f'{name}.log').read_text()[-2000:]}")

    def stop(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        self.stop_together([name], how)

    def stop_together(self, names: Sequence[str], how: signal.Signals = signal.SIGTERM) -> None:
        """Sends a signal to those of the named processes that are running, and waits until they have exited."""
        stopping = [name for name in names if name in self.processes]
        for name in stopping:
            self.processes[name].send_signal(how)
        for name in stopping:
            self.processes[name].wait(STOPS_WITHIN)
            del self.processes[name]

    def end(self) -> None:
        """Kills all processes with SIGKILL. Their data is disposable, so a clean shutdown is not needed."""
        self.stop_together(list(self.processes), signal.SIGKILL)
