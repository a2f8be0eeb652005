//! Normalises request paths. Clients produce double slashes when they join a base URL and a route, and a reverse proxy may pass on the
//! prefix under which it serves this server.

use std::sync::Arc;

use http::{HeaderValue, Uri};

/// The path under which a proxy serves this server (`server.path-prefix`), such as `/profiles`. Empty by default. It is not needed if the
/// proxy strips the prefix, because the routes are always served without it too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathPrefix(Arc<str>);

/// The result of matching a URI against the prefix.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PrefixMatch {
    /// The URI starts with the prefix. Holds the URI without it.
    Stripped(Uri),
    /// The URI is the prefix without a trailing slash. Relative links would resolve outside the prefix, so the client is redirected to this
    /// location.
    Redirect(HeaderValue),
    /// The URI does not start with the prefix.
    NoMatch,
}

impl PathPrefix {
    /// Parses `/profiles`, `profiles` or `/profiles/`. The error is a message for the user.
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

    pub(crate) fn strip(&self, uri: &Uri) -> PrefixMatch {
        let Some(rest) = uri.path().strip_prefix(&*self.0).filter(|_| !self.0.is_empty()) else {
            return PrefixMatch::NoMatch;
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        if rest.is_empty() {
            // Redirect to a relative URL, so that the redirect also works behind a proxy that adds another path prefix.
            let name = self.0.rsplit('/').next().unwrap_or_default();
            return HeaderValue::try_from(format!("{name}/{query}"))
                .map_or(PrefixMatch::NoMatch, PrefixMatch::Redirect);
        }
        if !rest.starts_with('/') {
            return PrefixMatch::NoMatch;
        }
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = format!("{rest}{query}").parse().ok();
        Uri::from_parts(parts).map_or(PrefixMatch::NoMatch, PrefixMatch::Stripped)
    }
}

/// Collapses repeated slashes in the path, so that `//ingest` becomes `/ingest`. Returns `None` if there is nothing to collapse. This runs
/// before routing and authorisation, so that both see the same path.
pub(crate) fn collapse_slashes(uri: &Uri) -> Option<Uri> {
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
            PrefixMatch::Stripped(uri) => uri.to_string(),
            PrefixMatch::Redirect(location) => format!("moved to {}", location.to_str().unwrap()),
            PrefixMatch::NoMatch => "as it is".to_owned(),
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
            let single = collapse_slashes(&uri.parse().unwrap());
            assert_eq!(single.map(|uri| uri.to_string()).as_deref(), expected, "{uri}");
        }
    }
}
