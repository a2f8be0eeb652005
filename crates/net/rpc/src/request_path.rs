//! Paths as clients build them: an address that ends in a slash, and a route that begins with one; and as a proxy passes them on, with the path
//! below which it shows this server.

use std::sync::Arc;

use http::{HeaderValue, Uri};

/// The path below which a proxy shows the server (`server.path-prefix`), such as `/profiles`; the default is none. Proxies that take it away
/// need no such thing: the routes are served without it too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathPrefix(Arc<str>);

/// Where an address lies, seen from a prefix.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Below {
    /// Below it; this is the address without it.
    Page(Uri),
    /// It is the prefix without its last slash. What is relative to that would lead beside it, so the client must go here.
    Folder(HeaderValue),
    /// Not below it.
    Elsewhere,
}

impl PathPrefix {
    /// Reads `/profiles`, `profiles` or `/profiles/`. The error says what is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        let path = text.trim_matches('/');
        if path.is_empty() {
            return Ok(Self::default());
        }
        let is_segment = |segment: &str| {
            let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
            !matches!(segment, "" | "." | "..") && segment.bytes().all(known)
        };
        if !path.split('/').all(is_segment) {
            return Err(format!(
                "server.path-prefix is {text:?}: use a path such as /profiles, of letters, digits, '-', '.', '_' and '~', without the host"
            ));
        }
        Ok(Self(format!("/{path}").into()))
    }

    pub(crate) fn strip(&self, uri: &Uri) -> Below {
        let Some(rest) = uri.path().strip_prefix(&*self.0).filter(|_| !self.0.is_empty()) else {
            return Below::Elsewhere;
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        if rest.is_empty() {
            // Relative, so that it is right behind a proxy with a prefix of its own.
            let name = self.0.rsplit('/').next().unwrap_or_default();
            return HeaderValue::try_from(format!("{name}/{query}")).map_or(Below::Elsewhere, Below::Folder);
        }
        if !rest.starts_with('/') {
            return Below::Elsewhere;
        }
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = format!("{rest}{query}").parse().ok();
        Uri::from_parts(parts).map_or(Below::Elsewhere, Below::Page)
    }
}

/// The same address with one slash wherever there are several: `//ingest` is `/ingest`. `None`: it has no such place. It happens before any
/// route or right is looked up, so both are those of the path that is served.
pub(crate) fn with_single_slashes(uri: &Uri) -> Option<Uri> {
    if !uri.path().contains("//") {
        return None;
    }
    let mut path = String::with_capacity(uri.path().len());
    for char in uri.path().chars() {
        if char != '/' || !path.ends_with('/') {
            path.push(char);
        }
    }
    if let Some(query) = uri.query() {
        path.push('?');
        path.push_str(query);
    }
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(path.parse().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_taken_away_where_it_is() {
        let strip = |prefix: &str, uri: &str| match PathPrefix::parse(prefix).unwrap().strip(&uri.parse().unwrap()) {
            Below::Page(uri) => uri.to_string(),
            Below::Folder(location) => format!("moved to {}", location.to_str().unwrap()),
            Below::Elsewhere => "as it is".to_owned(),
        };
        for prefix in ["/a/b", "a/b", "/a/b/"] {
            assert_eq!(strip(prefix, "/a/b/ingest?name=x"), "/ingest?name=x");
            assert_eq!(
                strip(prefix, "http://host/a/b/push.v1.PusherService/Push"),
                "http://host/push.v1.PusherService/Push"
            );
            assert_eq!(strip(prefix, "/a/b/"), "/");
            assert_eq!(strip(prefix, "/a/b/a/b/x"), "/a/b/x", "once");
            assert_eq!(strip(prefix, "/a/b?view=diff"), "moved to b/?view=diff");
            assert_eq!(strip(prefix, "/a/bc"), "as it is");
            assert_eq!(strip(prefix, "/ingest"), "as it is");
        }
        for none in ["", "/"] {
            assert_eq!(strip(none, "/ingest"), "as it is");
        }
        for wrong in ["https://host/a", "/a b", "/a//b", "/../a", "/a?b", "/ä"] {
            assert!(PathPrefix::parse(wrong).unwrap_err().contains("server.path-prefix"), "{wrong}");
        }
    }

    #[test]
    fn slashes_of_the_path_alone_become_one() {
        for (uri, expected) in [
            ("//ingest?name=a//b&from=now-1h", Some("/ingest?name=a//b&from=now-1h")),
            ("/pyroscope///render", Some("/pyroscope/render")),
            ("//", Some("/")),
            ("http://host:4040//push.v1.PusherService/Push", Some("http://host:4040/push.v1.PusherService/Push")),
            ("/ingest?next=//x", None),
            ("/a%2F%2Fb", None),
            ("/", None),
        ] {
            let single = with_single_slashes(&uri.parse().unwrap());
            assert_eq!(single.map(|uri| uri.to_string()).as_deref(), expected, "{uri}");
        }
    }
}
