"""A cluster whose wall clock a test sets."""
from collections.abc import Sequence

from cluster.cluster import Cluster
from fake_clock import FakeClock


class SimulatedCluster(Cluster):
    """Keeps its bucket in a folder, because an S3 server refuses requests from another time."""
    clock: FakeClock

    def start_all(self) -> None:
        self.etcd()
        self.await_port("etcd")
        for name in self.roles:
            self.role(name)

    def store(self) -> list[str]:
        return ["--storage.backend=filesystem", f"--storage.filesystem.dir={self.folder / 'bucket'}"]

    def role(self, name: str, *flags: str, before: Sequence[str] = (), binary: str | None = None) -> None:
        super().role(name, *flags, before=[*self.clock.to_wrapper(), *before], binary=binary)
