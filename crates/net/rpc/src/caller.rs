//! The remote address of a request, and the check whether it comes from an operator on this machine.
//!
//! A loopback address proves nothing, because every user and every proxy of the machine has one. So the operating system is asked who has
//! opened the connection, as in PostgreSQL's peer authentication.

use std::net::SocketAddr;
use std::sync::Arc;

use flamelake_runtime::spawn_blocking;
use flamelake_runtime::system::is_client_own_user_or_root;
use http::{Extensions, Request, Version, header};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, OnceCell};

use crate::host;

/// The remote end of a request's connection. The server stores it in the request's extensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallerAddress {
    /// The address of the client, or of the last proxy in front of this server.
    pub address: SocketAddr,
}

/// Lets one search of the machine's sockets run at a time. A search cannot be cancelled, but the wait for it can. So clients that time out
/// and retry do not fill the blocking threads.
static USER_LOOKUP: Mutex<()> = Mutex::const_new(());

/// A connection from a loopback address. The server stores it in the extensions of its requests.
#[derive(Debug)]
pub(crate) struct LoopbackConnection {
    client: SocketAddr,
    server: SocketAddr,
    is_of_trusted_user: OnceCell<bool>,
}

/// In the extensions of a request, this proves that the server's own user or root has sent it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrustedUser;

impl LoopbackConnection {
    /// Returns `None` for a connection from another address.
    pub(crate) fn new(caller: CallerAddress, socket: &TcpStream) -> Option<Arc<Self>> {
        if !caller.address.ip().is_loopback() {
            return None;
        }
        let server = CallerAddress::new(socket.local_addr().ok()?).address;
        Some(Arc::new(Self { client: caller.address, server, is_of_trusted_user: OnceCell::new() }))
    }

    /// Adds [`TrustedUser`] to the extensions of a request that deserves it. The first call for a connection reads all sockets of the
    /// machine, so call it only if the result matters.
    pub(crate) async fn identify_user(extensions: &mut Extensions) {
        let Some(connection) = extensions.get::<Arc<Self>>().cloned() else { return };
        let Self { client, server, .. } = *connection;
        let look_up = || async move {
            let turn = USER_LOOKUP.lock().await;
            let search = move || {
                let _turn = turn;
                is_client_own_user_or_root(client, server)
            };
            matches!(spawn_blocking(search).await, Ok(Some(true)))
        };
        if *connection.is_of_trusted_user.get_or_init(look_up).await {
            extensions.insert(TrustedUser);
        }
    }
}

/// Why a request is not accepted as coming directly from a program on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotLocal {
    /// The connection does not come from a loopback address.
    Address,
    /// A proxy on this machine forwarded the request, possibly for a remote client.
    Proxy,
    /// The request uses HTTP/1.0, so it may come through nginx. Before 1.29.7, nginx with only `proxy_pass` configured forwards with
    /// HTTP/1.0 and gives no other sign of being a proxy.
    Http10,
    /// The request names a host other than the loopback interface. Either a proxy forwarded it, or a web page used DNS rebinding.
    Host,
    /// Another user of this machine has opened the connection, or the operating system does not report who has.
    User,
}

impl NotLocal {
    /// Explains why the request does not count as local, for use in the error response.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Address => "this request comes from another address than loopback",
            Self::Proxy => "this request came through a proxy",
            Self::Http10 => "this request uses HTTP/1.0, which indicates a proxy",
            Self::Host => "this request names another host than localhost or a loopback address",
            Self::User => "this request comes from another user of this machine",
        }
    }
}

/// Headers that proxies add. A local client has no reason to send them.
const PROXY_HEADERS: [&str; 12] = [
    "forwarded",
    "via",
    "x-real-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-original-forwarded-for",
    "x-original-host",
    "cf-connecting-ip",
    "true-client-ip",
    "x-original-uri",
    "x-original-url",
    "x-varnish",
];

impl CallerAddress {
    /// Converts an IPv4-mapped address to IPv4. A dual-stack socket reports `127.0.0.1` as `::ffff:127.0.0.1`.
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address: SocketAddr::new(address.ip().to_canonical(), address.port()) }
    }

    /// Checks that the request comes directly from the server's user or root on this machine. A proxy may run as such a user too, so the
    /// proxy headers, the HTTP version and the requested host are also checked.
    pub(crate) fn check_local<B>(request: &Request<B>) -> Result<(), NotLocal> {
        let caller = request.extensions().get::<Self>();
        let headers = request.headers();
        if !caller.is_some_and(|caller| caller.address.ip().to_canonical().is_loopback()) {
            return Err(NotLocal::Address);
        }
        let is_proxy_header = |name: &header::HeaderName| {
            let name = name.as_str();
            name.starts_with("x-forwarded") || name.starts_with("x-envoy-") || PROXY_HEADERS.contains(&name)
        };
        if headers.keys().any(is_proxy_header) {
            return Err(NotLocal::Proxy);
        }
        if request.version() < Version::HTTP_11 {
            return Err(NotLocal::Http10);
        }
        if host::requested(request.uri(), headers).is_some_and(|host| !host::is_loopback(host)) {
            return Err(NotLocal::Host);
        }
        request.extensions().get::<TrustedUser>().map(drop).ok_or(NotLocal::User)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(address: &str) -> http::request::Builder {
        let caller = CallerAddress { address: address.parse().unwrap() };
        Request::builder().uri("/ingester/flush").extension(caller).extension(TrustedUser)
    }

    fn check(address: &str, headers: &[(&str, &str)]) -> Result<(), NotLocal> {
        let request = headers.iter().fold(request(address), |request, (name, value)| request.header(*name, *value));
        CallerAddress::check_local(&request.body(()).unwrap())
    }

    #[test]
    fn an_address_of_ipv4_is_shown_as_one() {
        for (socket, caller) in [
            ("[::ffff:192.0.2.1]:7", "192.0.2.1:7"),
            ("[::ffff:127.0.0.1]:7", "127.0.0.1:7"),
            ("[::1]:7", "[::1]:7"),
            ("[2001:db8::1]:7", "[2001:db8::1]:7"),
        ] {
            assert_eq!(CallerAddress::new(socket.parse().unwrap()).address.to_string(), caller);
        }
    }

    #[test]
    fn local_is_the_loopback_interface_without_a_proxy() {
        for address in ["127.0.0.1:1", "127.8.9.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert_eq!(check(address, &[]), Ok(()), "{address}");
        }
        for address in ["192.0.2.1:1", "[::ffff:192.0.2.1]:1", "[fe80::1]:1", "0.0.0.0:1"] {
            assert_eq!(check(address, &[("host", "localhost")]), Err(NotLocal::Address), "{address}");
        }
        for host in ["localhost", "LOCALHOST:4040", "a.localhost", "127.0.0.1:4040", "127.1.2.3", "[::1]:4040"] {
            assert_eq!(check("127.0.0.1:1", &[("host", host)]), Ok(()), "{host}");
        }
        for host in ["profiles.example", "10.0.0.1:4040", "localhost.example", "127.0.0.1.example", "[::2]", ""] {
            assert_eq!(check("127.0.0.1:1", &[("host", host)]), Err(NotLocal::Host), "{host}");
        }
        for name in ["x-forwarded-for", "x-forwarded-proto", "forwarded", "via", "x-real-ip", "x-envoy-attempt-count"] {
            assert_eq!(check("127.0.0.1:1", &[(name, "x")]), Err(NotLocal::Proxy), "{name}");
        }
        assert_eq!(CallerAddress::check_local(&Request::new(())), Err(NotLocal::Address));
        let mut of_another_user = request("127.0.0.1:1").body(()).unwrap();
        of_another_user.extensions_mut().remove::<TrustedUser>();
        assert_eq!(CallerAddress::check_local(&of_another_user), Err(NotLocal::User));
        for (version, expected) in [(Version::HTTP_10, Err(NotLocal::Http10)), (Version::HTTP_2, Ok(()))] {
            assert_eq!(
                CallerAddress::check_local(&request("127.0.0.1:1").version(version).body(()).unwrap()),
                expected
            );
        }
    }
}
