//! Where a request comes from: the address of its connection, and whether that is the caller's own or a proxy's.

use std::net::{IpAddr, SocketAddr};

use http::{HeaderMap, Uri, header};

use crate::host;

/// The other end of a request's connection; the socket notes it in the request's extensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Of a client, or of the last proxy before us.
    pub address: SocketAddr,
}

/// Why a request does not count as one from this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotLocal {
    /// The connection comes from elsewhere.
    Address,
    /// A proxy on this machine passed it on, perhaps for somebody else.
    Proxy,
    /// It names a host that is not the loopback interface: a proxy passed it on, or a web page rebound its own name to us.
    Host,
}

impl NotLocal {
    /// For the answer.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Address => "this request comes from another address",
            Self::Proxy => "this request came through a proxy",
            Self::Host => "this request names another host than localhost or a loopback address",
        }
    }
}

/// Proxies add one of these; a caller on this machine has no reason to.
const OF_PROXIES: [&str; 10] = [
    "forwarded",
    "via",
    "x-real-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-original-forwarded-for",
    "x-original-host",
    "cf-connecting-ip",
    "true-client-ip",
    "x-envoy-external-address",
];

impl Caller {
    /// A socket for both families shows `127.0.0.1` as `::ffff:127.0.0.1`; here it is the former.
    pub(crate) fn at(address: SocketAddr) -> Self {
        Self { address: SocketAddr::new(address.ip().to_canonical(), address.port()) }
    }

    /// Does the request come from a program on this machine, for itself? A proxy is such a program too, so its marks count, and the host that
    /// it was asked for.
    pub(crate) fn check_local(caller: Option<&Self>, uri: &Uri, headers: &HeaderMap) -> Result<(), NotLocal> {
        let is_loopback = |ip: IpAddr| ip.to_canonical().is_loopback();
        if !caller.is_some_and(|caller| is_loopback(caller.address.ip())) {
            return Err(NotLocal::Address);
        }
        let of_proxy = |name: &header::HeaderName| {
            let name = name.as_str();
            name.starts_with("x-forwarded") || name.starts_with("x-envoy-") || OF_PROXIES.contains(&name)
        };
        if headers.keys().any(of_proxy) {
            return Err(NotLocal::Proxy);
        }
        match host::of(uri, headers) {
            Some(host) if !host::is_loopback(host) => Err(NotLocal::Host),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn check(address: &str, headers: &[(&'static str, &'static str)]) -> Result<(), NotLocal> {
        let caller = Caller { address: address.parse().unwrap() };
        let pair = |(name, value): &(&'static str, &'static str)| {
            (HeaderName::from_static(name), HeaderValue::from_static(value))
        };
        let headers = headers.iter().map(pair).collect();
        Caller::check_local(Some(&caller), &Uri::from_static("/ingester/flush"), &headers)
    }

    #[test]
    fn an_address_of_ipv4_is_shown_as_one() {
        for (socket, caller) in [
            ("[::ffff:192.0.2.1]:7", "192.0.2.1:7"),
            ("[::ffff:127.0.0.1]:7", "127.0.0.1:7"),
            ("[::1]:7", "[::1]:7"),
            ("[2001:db8::1]:7", "[2001:db8::1]:7"),
        ] {
            assert_eq!(Caller::at(socket.parse().unwrap()).address.to_string(), caller);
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
        assert_eq!(Caller::check_local(None, &Uri::from_static("/"), &HeaderMap::new()), Err(NotLocal::Address));
    }
}
