//! The value of the limit `findings_receiver_hosts`: the hosts to which a tenant may send its findings.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::ConfigValueType;

/// A list of hosts. An empty list allows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReceiverHosts(Vec<AllowedHost>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct AllowedHost {
    host: HostPattern,
    /// `None` allows every port.
    port: Option<u16>,
}

/// Names are in lower case, and have no dot at their end.
#[derive(Clone, Debug, PartialEq, Eq)]
enum HostPattern {
    Address(IpAddr),
    Name(String),
    /// All names that end with this text, which begins with a dot.
    Subdomains(String),
}

impl ReceiverHosts {
    /// Whether no host is allowed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The entries as text.
    pub fn list(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }

    /// Whether an entry matches. Pass the host of the parsed URL that will be requested, so that this check and the HTTP client cannot
    /// read one text in two ways.
    pub fn allows(&self, host: &str, port: u16) -> bool {
        let Some(host) = HostPattern::parse_host(host) else { return false };
        self.0.iter().any(|allowed| allowed.host.matches(&host) && allowed.port.is_none_or(|only| only == port))
    }
}

impl AllowedHost {
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !text.ends_with(']') => (host, Some(port.parse().ok()?)),
            _ => (text, None),
        };
        let host = match host.strip_prefix("*.") {
            Some(parent) => HostPattern::Subdomains(format!(".{}", parse_name(parent)?)),
            None => HostPattern::parse_host(host)?,
        };
        Some(Self { host, port })
    }
}

impl HostPattern {
    fn parse_host(text: &str) -> Option<Self> {
        if let Some(address) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            return Some(Self::Address(address.parse::<Ipv6Addr>().ok()?.into()));
        }
        match text.parse::<Ipv4Addr>() {
            Ok(address) => Some(Self::Address(address.into())),
            Err(_) => parse_name(text).map(Self::Name),
        }
    }

    fn matches(&self, host: &Self) -> bool {
        match (self, host) {
            (Self::Subdomains(end), Self::Name(name)) => name.ends_with(end),
            _ => self == host,
        }
    }
}

fn parse_name(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    name.split('.').all(is_label).then(|| name.to_ascii_lowercase())
}

impl fmt::Display for AllowedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            HostPattern::Address(IpAddr::V6(address)) => write!(f, "[{address}]")?,
            HostPattern::Address(address) => write!(f, "{address}")?,
            HostPattern::Name(name) => f.write_str(name)?,
            HostPattern::Subdomains(end) => write!(f, "*{end}")?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl ConfigValueType for ReceiverHosts {
    const KIND: &'static str = "list";
    const EXPECTED: &'static str =
        "a comma-separated list of hosts without scheme and path, such as hooks.slack.com:443,*.example.org";

    fn from_text(text: &str) -> Option<Self> {
        let entries = Vec::<String>::from_text(text)?;
        entries.iter().map(|entry| AllowedHost::parse(entry)).collect::<Option<_>>().map(Self)
    }

    fn to_text(&self) -> String {
        self.list().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_hosts_and_ports_are_allowed() {
        let hosts = ReceiverHosts::from_text("Chat.Example.:443, *.teams.example, 127.0.0.1:9093, [::1]").unwrap();
        assert_eq!(hosts.to_text(), "chat.example:443,*.teams.example,127.0.0.1:9093,[::1]");
        for (host, port, expected) in [
            ("chat.example", 443, true),
            ("CHAT.example.", 443, true),
            ("chat.example", 80, false),
            ("a.chat.example", 443, false),
            ("chat.example.other.example", 443, false),
            ("a.b.teams.example", 8443, true),
            ("teams.example", 443, false),
            (".teams.example", 443, false),
            ("otherteams.example", 443, false),
            ("*.teams.example", 443, false),
            ("127.0.0.1", 9093, true),
            ("127.0.0.1", 4040, false),
            ("localhost", 9093, false),
            ("[0:0:0:0:0:0:0:1]", 1, true),
            ("", 443, false),
        ] {
            assert_eq!(hosts.allows(host, port), expected, "{host}:{port}");
        }
        assert!(!ReceiverHosts::default().allows("chat.example", 443));
        assert!(!ReceiverHosts::from_text("*.0.0.1").unwrap().allows("127.0.0.1", 443));
    }

    #[test]
    fn an_entry_that_is_not_a_host_is_refused() {
        for text in ["*", "*.", "a*.example", "https://chat.example", "chat.example/hooks", "a:70000", "::1", "a b"] {
            assert_eq!(ReceiverHosts::from_text(text), None, "{text}");
        }
    }
}
