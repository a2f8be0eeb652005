//! The host that a request names, and names of hosts as people write them.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use http::uri::Authority;
use http::{HeaderMap, Uri, header};

/// `host[:port]` as sent: HTTP/2 has it in the address, HTTP/1 in a header. Empty if that is no text.
pub(crate) fn of<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let header = || headers.get(header::HOST).map(|value| value.to_str().unwrap_or_default());
    uri.authority().map(Authority::as_str).or_else(header)
}

/// Host and port of `host[:port]`; an IPv6 address keeps its brackets.
pub(crate) fn split(text: &str) -> (&str, Option<&str>) {
    let text = text.rsplit_once('@').map_or(text, |(_, host)| host);
    match text.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    }
}

/// The address, where the host is one and no name.
fn ip(host: &str) -> Option<IpAddr> {
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(inside) => inside.parse::<Ipv6Addr>().ok().map(IpAddr::V6),
        None => host.parse().ok(),
    }
}

/// `localhost` and names below it, which no name server answers for.
fn is_localhost(host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    host == "localhost" || host.ends_with(".localhost")
}

/// Is `host[:port]` this machine, as only this machine sees it?
pub(crate) fn is_loopback(text: &str) -> bool {
    let (host, _) = split(text);
    // `0.0.0.0` and `::` are this machine where somebody connects to them.
    is_localhost(host) || ip(host).is_some_and(|ip| ip.to_canonical().is_loopback() || ip.is_unspecified())
}

/// Names under which a port may be called (`server.allowed-hosts`). Addresses and `localhost` always may: nobody can make a name server
/// answer for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedHosts(Arc<[String]>);

impl AllowedHosts {
    /// Names, or `*.example.org` for all below one; none = any host. The error says what is wrong.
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

    /// May a request name `host[:port]`? One without a host comes from no browser.
    pub(crate) fn allow(&self, text: Option<&str>) -> bool {
        let Some(text) = text.filter(|_| !self.0.is_empty()) else { return true };
        let host = split(text).0;
        if is_localhost(host) || ip(host).is_some() {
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
            assert!(hosts.allow(Some(host)), "{host}");
        }
        for host in ["evil.example", "example.org", "corp", "x.profiles.example.org", "127.0.0.1.evil.example", ""] {
            assert!(!hosts.allow(Some(host)), "{host}");
        }
        assert!(hosts.allow(None) && AllowedHosts::default().allow(Some("evil.example")));
        for wrong in ["http://a.org", "a.org:80", "", "*", "a b"] {
            assert!(AllowedHosts::parse(&[wrong]).unwrap_err().contains("is not a host name"), "{wrong}");
        }
    }
}
