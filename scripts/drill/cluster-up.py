#!/usr/bin/env python3
"""Starts a whole cluster on this machine as processes on loopback: three etcd members, an S3 server (versitygw), and several instances of every role.
Ctrl-C stops them all.

Usage: scripts/drill/cluster-up.py [KEY=VALUE…]. The settings apply to every process.

DATA: the folder for data and server logs (default: ./data-cluster).
PORT: the HTTP port of the first process (default: 4040). The other processes use the following ports, and each gRPC port is 1000 higher.
ETCD_PORT (default: 23790), S3_PORT (default: 9099): the ports of etcd and the S3 server.
FLAMELAKE_BIN: the server binary."""
import os
import pathlib
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster import ROLES, TOOLS, Cluster

ETCDS = 3


def fixed_ports(first: int, etcd: int, s3: int) -> dict[str, int]:
    """Assigns fixed ports to all processes, because etcd requires the same addresses after a restart."""
    ports = {"s3": s3}
    for n in range(ETCDS):
        ports |= {f"etcd-{n}": etcd + n, f"etcd-{n}/peer": etcd + 10 + n}
    for n, name in enumerate(ROLES):
        ports |= {name: first + n, f"{name}/grpc": first + 1000 + n}
    return ports


def main() -> None:
    for tool in ("etcd", "versitygw"):
        if not os.access(TOOLS / tool, os.X_OK):
            sys.exit(f"{tool} is missing: run scripts/lib/install-tools.sh test, and scripts/lib/install-tools.sh s3")
    ports = fixed_ports(*(int(os.environ.get(name, default)) for name, default in (("PORT", "4040"), ("ETCD_PORT", "23790"), ("S3_PORT", "9099"))))
    flags = [f"--{setting.removeprefix('--')}" for setting in sys.argv[1:]]
    cluster = Cluster(os.environ.get("DATA", "./data-cluster"), flags=flags, etcds=ETCDS, ports=ports)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        cluster.start_all()
        print(f"flamelake on {cluster.url('front-0')} (push and query), logs in {cluster.logs}:")
        for name, target in cluster.roles.items():
            print(f"  {name:<16} {target:<22} {cluster.url(name)}")
        print(f"look at {cluster.url('front-0')}/ring; Ctrl-C ends everything", flush=True)
        while not (ended := [name for name, process in cluster.processes.items() if process.poll() is not None]):
            time.sleep(0.2)
        print(f"{', '.join(ended)} ended; the last lines of each log:")
        for log in sorted(cluster.logs.glob("*.log")):
            print(f"==> {log.name}", *log.read_text().splitlines()[-2:], sep="\n")
        sys.exit(1)
    except KeyboardInterrupt:
        pass
    finally:
        try:
            cluster.stop_in_order()
        finally:
            cluster.end()


if __name__ == "__main__":
    main()
