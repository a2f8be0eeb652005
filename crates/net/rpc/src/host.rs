//! Parses the host that a request names, and matches it against the allowed host names.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use http::uri::Authority;
use http::{HeaderMap, Uri, header};

/// Returns `host[:port]` as the client sent it: in the URI for HTTP/2, in a header for HTTP/1. The result is empty if the header is not
/// ASCII.
pub(crate) fn requested<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let header = || headers.get(header::HOST).map(|value| value.to_str().unwrap_or_default());
    uri.authority().map(Authority::as_str).or_else(header)
}

/// Splits `host[:port]`. An IPv6 address keeps its brackets.
pub(crate) fn split(text: &str) -> (&str, Option<&str>) {
    let text = text.rsplit_once('@').map_or(text, |(_, host)| host);
    match text.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    }
}

/// Parses the host as an IP address. Returns `None` for a name.
fn parse_ip(host: &str) -> Option<IpAddr> {
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(inside) => inside.parse::<Ipv6Addr>().ok().map(IpAddr::V6),
        None => host.parse().ok(),
    }
}

/// Whether the host is `localhost` or a subdomain of it. These names are never resolved through DNS.
fn is_localhost(host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    host == "localhost" || host.ends_with(".localhost")
}

/// Whether `host[:port]` is a loopback name or address, such as `localhost` or `127.0.0.1`, which only a client on this machine can use.
pub(crate) fn is_loopback(text: &str) -> bool {
    let (host, _) = split(text);
    // A connection to `0.0.0.0` or `::` also goes to the local machine.
    is_localhost(host) || parse_ip(host).is_some_and(|ip| ip.to_canonical().is_loopback() || ip.is_unspecified())
}

/// The host names under which a port may be called (`server.allowed-hosts`). IP addresses and `localhost` are always allowed, because DNS
/// rebinding does not work with them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedHosts(Arc<[String]>);

impl AllowedHosts {
    /// Parses host names, where `*.example.org` matches every subdomain. An empty list allows any host. The error is a message for the
    /// user.
    pub fn parse<T: AsRef<str>>(names: &[T]) -> Result<Self, String> {
        let name = |text: &T| {
            let text = text.as_ref().trim();
            let name = text.strip_prefix("*.").unwrap_or(text);
            let is_name = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b));
            let wrong = || {
                format!(
                    "server.allowed-hosts: {text:?} is not a host name: write profiles.example.org, or *.example.org for all below it, without scheme and port"
                )
            };
            is_name.then(|| text.trim_end_matches('.').to_ascii_lowercase()).ok_or_else(wrong)
        };
        names.iter().map(name).collect::<Result<_, _>>().map(Self)
    }

    /// Adapts the list to a port that listens at `address`. No other machine reaches a loopback address, so a foreign name can only come
    /// from DNS rebinding or a proxy. There, an empty list allows only local names.
    #[must_use]
    pub fn for_port_at(&self, address: IpAddr) -> Self {
        if self.0.is_empty() && address.to_canonical().is_loopback() {
            return Self(Arc::new(["localhost".to_owned()]));
        }
        self.clone()
    }

    /// Whether a request for `host[:port]` is allowed. The check protects against DNS rebinding in browsers, which always send a host. A
    /// request without a host is therefore allowed.
    pub(crate) fn allows(&self, text: Option<&str>) -> bool {
        let Some(text) = text.filter(|_| !self.0.is_empty()) else { return true };
        let host = split(text).0;
        if is_localhost(host) || parse_ip(host).is_some() {
            return true;
        }
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        self.0.iter().any(|name| match name.strip_prefix('*') {
            Some(end) => host.len() > end.len() && host.ends_with(end),
            None => host == *name,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_ports_are_told_apart() {
        for (text, expected) in [
            ("a.org", ("a.org", None)),
            ("a.org:80", ("a.org", Some("80"))),
            ("[::1]", ("[::1]", None)),
            ("[::1]:80", ("[::1]", Some("80"))),
            ("::1", ("::1", None)),
            ("ann@a.org:1", ("a.org", Some("1"))),
            ("", ("", None)),
        ] {
            assert_eq!(split(text), expected, "{text}");
        }
    }

    #[test]
    fn a_port_on_loopback_allows_only_local_and_listed_names() {
        let allows = |list: &[&str], address: &str, host| {
            AllowedHosts::parse(list).unwrap().for_port_at(address.parse().unwrap()).allows(Some(host))
        };
        for address in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert!(allows(&[], address, "localhost:4040") && allows(&[], address, "127.0.0.1:4040"));
            assert!(!allows(&[], address, "other.example:4040"));
            assert!(allows(&["other.example"], address, "other.example:4040"));
        }
        assert!(allows(&[], "::", "other.example") && allows(&[], "192.0.2.1", "other.example"));
    }

    #[test]
    fn only_listed_names_are_allowed() {
        let hosts = AllowedHosts::parse(&["Profiles.example.org", "*.corp"]).unwrap();
        for host in [
            "profiles.example.org",
            "PROFILES.example.org.:4040",
            "a.corp",
            "127.0.0.1:4040",
            "[::1]:1",
            "10.0.0.7",
            "localhost:1",
        ] {
            assert!(hosts.allows(Some(host)), "{host}");
        }
        for host in ["evil.example", "example.org", "corp", "x.profiles.example.org", "127.0.0.1.evil.example", ""] {
            assert!(!hosts.allows(Some(host)), "{host}");
        }
        assert!(hosts.allows(None) && AllowedHosts::default().allows(Some("evil.example")));
        for wrong in ["http://a.org", "a.org:80", "", "*", "a b"] {
            assert!(AllowedHosts::parse(&[wrong]).unwrap_err().contains("is not a host name"), "{wrong}");
        }
    }
}
