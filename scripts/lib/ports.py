"""Allocates ports for programs that need their port before they start. It follows the scheme of `ports.rs` in the testkit crate, which explains
it."""
import os
import socket
import sys

# A port is reserved by holding a UDP socket on it, which leaves the TCP port free for the program.
HELD: list[socket.socket] = []


def free_port() -> int:
    """Returns a free TCP port on 127.0.0.1, and reserves it against other tests until this process exits."""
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
    sys.exit("no port between 10000 and 32000 is free")
