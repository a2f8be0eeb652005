//! The remote address of a request, and the check whether it comes directly from this machine.

use std::net::SocketAddr;

use http::{Request, Version, header};

use crate::host;

/// The remote end of a request's connection. The server stores it in the request's extensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallerAddress {
    /// The address of the client, or of the last proxy in front of this server.
    pub address: SocketAddr,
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
}

impl NotLocal {
    /// Explains why the request does not count as local, for use in the error response.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Address => "this request comes from another address than loopback",
            Self::Proxy => "this request came through a proxy",
            Self::Http10 => "this request uses HTTP/1.0, which indicates a proxy",
            Self::Host => "this request names another host than localhost or a loopback address",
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

    /// Checks that the request comes directly from a program on this machine. A local proxy also connects from a loopback address, so the
    /// proxy headers, the HTTP version and the requested host are checked too. A proxy that changes none of them cannot be recognised.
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
        match host::requested(request.uri(), headers) {
            Some(host) if !host::is_loopback(host) => Err(NotLocal::Host),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(address: &str) -> http::request::Builder {
        Request::builder().uri("/ingester/flush").extension(CallerAddress { address: address.parse().unwrap() })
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
        for (version, expected) in [(Version::HTTP_10, Err(NotLocal::Http10)), (Version::HTTP_2, Ok(()))] {
            assert_eq!(
                CallerAddress::check_local(&request("127.0.0.1:1").version(version).body(()).unwrap()),
                expected
            );
        }
    }
}
