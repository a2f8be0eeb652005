//! Reserves ports for programs that need a port number before they start. A program that can bind port 0 does not need this.

use std::net::{TcpListener, UdpSocket};
use std::sync::Mutex;

/// This range is below the kernel's ephemeral ports. Otherwise an outgoing connection could take the port of a server that is about to
/// start or restart.
const PORTS: std::ops::Range<u16> = 10_000..32_000;

/// Sockets that reserve our ports against other test processes until this process exits. They use UDP, which leaves the TCP port with the
/// same number free for the program.
static HELD: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Returns a free TCP port on 127.0.0.1. No other test gets it while this process runs, even if nothing listens on it.
///
/// # Panics
/// If no port is free.
pub fn free_port() -> u16 {
    // Each process starts its search at a different offset, so that processes rarely compete for a port.
    let from = u16::try_from(std::process::id() % 1_000).unwrap_or(0) * 22;
    let before = PORTS.start..PORTS.start + from;
    let after = PORTS.start + from..PORTS.end;
    for port in after.chain(before) {
        let Ok(held) = UdpSocket::bind(("127.0.0.1", port)) else { continue };
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            HELD.lock().expect("the lock of reserved ports is not poisoned").push(held);
            return port;
        }
    }
    panic!("no port of {PORTS:?} is free");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_given_twice() {
        let mut ports: Vec<u16> = (0..50).map(|_| free_port()).collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 50);
        assert!(ports.iter().all(|port| PORTS.contains(port) && TcpListener::bind(("127.0.0.1", *port)).is_ok()));
    }
}
