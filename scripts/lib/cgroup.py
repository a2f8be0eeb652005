"""A real memory limit for a process, as a container has one. Requires Linux and root."""
import contextlib
import os
import pathlib
import time


class Container:
    """A cgroup (v1 or v2) with a memory limit."""

    def __init__(self, name: str, limit: int) -> None:
        root = pathlib.Path("/sys/fs/cgroup")
        self.first = (root / "memory").is_dir()
        self.folder = (root / "memory" if self.first else root) / f"flamelake-{name}-{os.getpid()}"
        self.folder.mkdir()
        (self.folder / ("memory.limit_in_bytes" if self.first else "memory.max")).write_text(str(limit))
        if not self.first:
            with contextlib.suppress(OSError):
                (self.folder / "memory.swap.max").write_text("0")

    def enter(self) -> None:
        (self.folder / "cgroup.procs").write_text(str(os.getpid()))

    def wrapper(self) -> list[str]:
        """Returns the first words of a command that runs the remaining words in the cgroup."""
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.folder / "cgroup.procs")]

    def kills(self) -> int:
        """Returns the number of processes in the cgroup that the kernel's OOM killer has killed."""
        text = (self.folder / ("memory.oom_control" if self.first else "memory.events")).read_text()
        return int(dict(line.split() for line in text.splitlines()).get("oom_kill", 0))

    def remove(self) -> None:
        for _ in range(50):
            with contextlib.suppress(OSError):
                self.folder.rmdir()
                return
            time.sleep(0.1)
