"""A local cluster: etcd, an S3 server, and the Flamelake processes that use both."""
import pathlib
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Self

import exercised
from cluster.processes import TOOLS, Processes

# The roles of each process, by process name. Every role has at least two instances.
ROLES = {"front-0": "distributor,querier", "front-1": "distributor,querier", "ingester-0": "ingester", "ingester-1": "ingester", "ingester-2": "ingester",
         "store-gateway-0": "store-gateway", "store-gateway-1": "store-gateway", "compactor-0": "compactor", "compactor-1": "compactor"}
LOOPBACK = "127.0.0.1"


class Cluster(Processes):
    """A context manager for a local cluster. Inside `with Cluster(folder) as cluster:`, all processes are ready, and they are stopped on exit. A test
    may stop a process, and restart it with other flags or another build (see `role`)."""

    def __init__(self, folder: str | pathlib.Path, roles: Mapping[str, str] = ROLES, flags: Sequence[str] = (), *, binary: str | None = None,
                 flags_of: Callable[[Cluster, str], list[str]] = lambda _, _name: [], etcds: int = 1, ports: Mapping[str, int] | None = None,
                 s3_server: str = "versitygw", etcd_flags: Sequence[str] = ()) -> None:
        """`flags` apply to all Flamelake processes, and `flags_of` returns the initial flags of one process. Ports that are not in `ports` are chosen
        automatically. `s3_server` can also be "minio"."""
        super().__init__(folder, ports)
        self.roles, self.flags, self.flags_of = dict(roles), list(flags), flags_of
        self.s3_server = s3_server
        self.etcd_flags = list(etcd_flags)
        self.binary = binary or exercised.binary()
        self.etcds = ["etcd"] if etcds == 1 else [f"etcd-{n}" for n in range(etcds)]

    def __enter__(self) -> Self:
        try:
            self.start_all()
            for name in self.roles:
                self.ready(name)
        except BaseException:
            self.end()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def start_all(self) -> None:
        """Starts all processes, without waiting until those of Flamelake are ready."""
        for name in self.etcds:
            self.etcd(name)
        self.s3()
        # Flamelake does not start without its bucket.
        self.await_port("s3")
        for name in self.roles:
            self.role(name, *self.flags_of(self, name))

    def etcd(self, name: str = "etcd") -> None:
        members = ",".join(f"n{n}={self.url(each + '/peer')}" for n, each in enumerate(self.etcds))
        client, peer = self.url(name), self.url(f"{name}/peer")
        self.start(name, TOOLS / "etcd", f"--name=n{self.etcds.index(name)}", "--log-level=warn", f"--data-dir={self.folder / name}",
                   f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                   f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={members}", *self.etcd_flags)

    def s3(self) -> None:
        if not (TOOLS / self.s3_server).exists():
            sys.exit(f"{self.s3_server} is missing: run scripts/lib/install-tools.sh s3")
        launcher = pathlib.Path(__file__).parents[1] / "s3-server.sh"
        self.start("s3", launcher, TOOLS / self.s3_server, self.folder, f"{LOOPBACK}:{self.port('s3')}")

    def role(self, name: str, *flags: str, before: Sequence[str] = (), binary: str | None = None) -> None:
        """Starts a Flamelake process of the cluster. `before` is a wrapper command to run it with, and `binary` selects another build."""
        endpoints = ",".join(f"{LOOPBACK}:{self.port(etcd)}" for etcd in self.etcds)
        self.start(name, *before, binary or self.binary, f"--target={self.roles[name]}", *self.listen(name), f"--ring.instance-id={name}",
                   f"--ring.instance-addr={LOOPBACK}", f"--ring.etcd.endpoints={endpoints}", *self.store(), *self.flags, *flags)

    def alone(self, name: str, *flags: str) -> None:
        """Starts a standalone process with all roles. It does not join the cluster, and it stores its data in its own folder."""
        self.start(name, self.binary, "--target=all", *self.listen(name), f"--storage.filesystem.dir={self.folder / name}", *self.flags, *flags)

    def listen(self, name: str) -> list[str]:
        return [f"--server.http-listen-address={LOOPBACK}", f"--server.http-listen-port={self.port(name)}",
                f"--server.grpc-listen-address={LOOPBACK}", f"--server.grpc-listen-port={self.port(name + '/grpc')}"]

    def store(self) -> list[str]:
        """Returns the flags that configure the cluster's bucket. `flamelake admin` accepts them too."""
        return ["--storage.backend=s3", f"--storage.s3.endpoint={LOOPBACK}:{self.port('s3')}", "--storage.s3.bucket-name=profiles",
                "--storage.s3.access-key-id=flamelake", "--storage.s3.secret-access-key=flamelake-secret", "--storage.s3.insecure=true",
                "--storage.s3.force-path-style=true"]

    def stop_in_order(self) -> None:
        """Stops the Flamelake processes before etcd and the S3 server, so that they can commit their data and leave the ring."""
        self.stop_together(list(self.roles))
        self.stop_together(list(self.processes))
