//! Finds the owners of a local TCP connection in the output of `lsof`. macOS has no file that lists its sockets.

use std::net::SocketAddr;

/// Returns the arguments that list both ends of the connections with the port of `client`, one field per line.
pub(super) fn arguments(client: SocketAddr) -> [String; 3] {
    ["-nP".to_owned(), "-Fun".to_owned(), format!("-iTCP:{}", client.port())]
}

/// Whether the client's end of a connection belongs to the same user as the server's end, or to root. `None` if an end is not listed.
pub(super) fn is_client_own_user_or_root(output: &str, client: SocketAddr, server: SocketAddr) -> Option<bool> {
    let owner = find_owner(output, client, server)?;
    Some(owner == "0" || owner == find_owner(output, server, client)?)
}

/// Each process has a line `u<user id>`, followed by a line `n<local address>-><remote address>` for each of its sockets.
fn find_owner(output: &str, local: SocketAddr, remote: SocketAddr) -> Option<&str> {
    let socket = format!("n{local}->{remote}");
    let lines: Vec<&str> = output.lines().collect();
    let position = lines.iter().position(|line| *line == socket)?;
    lines[..position].iter().rev().find_map(|line| line.strip_prefix('u'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owners_of_both_ends_are_compared() {
        let client = "127.0.0.1:50000".parse().unwrap();
        let server = "127.0.0.1:4040".parse().unwrap();
        assert_eq!(arguments(client)[2], "-iTCP:50000");
        let of_server = "p7\nu501\nf9\nn127.0.0.1:4040->127.0.0.1:50000\n";
        for (user, expected) in [(501, true), (0, true), (70, false)] {
            let output = format!("{of_server}p8\nu{user}\nf3\nn127.0.0.1:50000->127.0.0.1:4040\n");
            assert_eq!(is_client_own_user_or_root(&output, client, server), Some(expected), "{user}");
        }
        assert_eq!(is_client_own_user_or_root(of_server, client, server), None);
    }
}
