"""Ports for programs that are started with one, as `ports.rs` of the crate testkit gives them, which says why."""
import os
import socket
import sys

# UDP, since the programs listen by TCP.
HELD: list[socket.socket] = []


def free_port() -> int:
    """A TCP port of 127.0.0.1 that no other test gets while this process lives."""
    first = 10_000 + os.getpid() % 1_000 * 22
    for port in [*range(first, 32_000), *range(10_000, first)]:
        held = socket.socket(type=socket.SOCK_DGRAM)
        try:
            held.bind(("127.0.0.1", port))
            with socket.socket() as found:
                found.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                found.bind(("127.0.0.1", port))
        except OSError:
            held.close()
            continue
        HELD.append(held)
        return port
    sys.exit("no port is free")
