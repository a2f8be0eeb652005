//! Ports for programs that are started with one: those that they take themselves (port 0) need nothing of this.

use std::net::{TcpListener, UdpSocket};
use std::sync::Mutex;

/// Below those that the kernel gives to connections, which take the port of a server that is about to start, or to start again.
const PORTS: std::ops::Range<u16> = 10_000..32_000;

/// Sockets that hold our ports until this process ends, so that no other test gets them. UDP, since the programs listen by TCP.
static HELD: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// A TCP port of 127.0.0.1 that no other test gets while this process lives, whether a program listens on it or not.
///
/// # Panics
/// If all of them are taken.
pub fn free_port() -> u16 {
    // Processes begin at places of their own, so that they seldom meet.
    let from = u16::try_from(std::process::id() % 1_000).unwrap_or(0) * 22;
    let (before, after) = (PORTS.start..PORTS.start + from, PORTS.start + from..PORTS.end);
    for port in after.chain(before) {
        let Ok(held) = UdpSocket::bind(("127.0.0.1", port)) else { continue };
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            HELD.lock().expect("nobody panics with it").push(held);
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
