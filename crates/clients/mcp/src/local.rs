//! Connects requests to `POST /mcp` with the query routes of the same process.
//!
//! The MCP request is already authenticated, so its tenant header names a tenant that the caller may use. Each query
//! carries that header through the same routes as an external query. It waits in the same queue, and the tenant's
//! limits apply.

use axum::Router;
use flamelake_client::Client;
use http::request::Parts;

use crate::context::McpToolSettings;

const TENANT_HEADER: &str = "x-scope-orgid";
/// The pattern that the access check has replaced with the names in [`TENANT_HEADER`].
const PATTERN_HEADER: &str = "x-flamelake-tenant-pattern";
/// The caller that the access check has identified, for the log lines of queries.
const CALLER_HEADER: &str = "x-flamelake-caller";

/// The query routes of this process, and the scheme and path of its web UI.
#[derive(Debug)]
pub(crate) struct LocalRoutes {
    queries: Router,
    scheme: &'static str,
    /// The path of the web UI, which begins and ends with a slash.
    path: String,
}

impl LocalRoutes {
    /// Wraps the query routes. `has_tls` and `path_prefix` determine the links to the web UI.
    pub(crate) fn new(queries: Router, has_tls: bool, path_prefix: &str) -> Self {
        let scheme = if has_tls { "https" } else { "http" };
        let path = match path_prefix.trim_matches('/') {
            "" => "/".to_owned(),
            path => format!("/{path}/"),
        };
        Self { queries, scheme, path }
    }

    /// Returns a client that queries as the tenant of this request.
    pub(crate) fn client(&self, parts: &Parts) -> Client {
        let text =
            |name: &str| parts.headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        let headers = [PATTERN_HEADER, CALLER_HEADER].into_iter().filter_map(|name| Some((name, text(name)?)));
        Client::in_process(self.queries.clone(), text(TENANT_HEADER)).with_access_headers(headers.collect())
    }

    /// Derives the address of the web UI from the host name that the sender of the request used.
    pub(crate) fn site(&self, parts: &Parts) -> McpToolSettings {
        let text = |name: &str| parts.headers.get(name)?.to_str().ok()?.split(',').next().map(str::trim);
        let host = text("x-forwarded-host").or_else(|| text("host"));
        let host = host.or_else(|| parts.uri.authority().map(http::uri::Authority::as_str)).unwrap_or_default();
        let scheme = match text("x-forwarded-proto") {
            Some("https") => "https",
            _ => self.scheme,
        };
        let is_host =
            !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
        let origin = if is_host { format!("{scheme}://{host}") } else { String::new() };
        McpToolSettings {
            page: origin + &self.path,
            tenant: text(PATTERN_HEADER).or_else(|| text(TENANT_HEADER)).map(str::to_owned),
            ..McpToolSettings::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn site(headers: &[(&'static str, &'static str)]) -> McpToolSettings {
        let routes = LocalRoutes { queries: Router::new(), scheme: "http", path: "/profiles/".to_owned() };
        let request = headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
        routes.site(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn links_lead_to_where_the_caller_is() {
        assert_eq!(site(&[("host", "flame.example:4040")]).page, "http://flame.example:4040/profiles/");
        let proxied = [("host", "inner"), ("x-forwarded-host", "flame.example, inner"), ("x-forwarded-proto", "https")];
        assert_eq!(site(&proxied).page, "https://flame.example/profiles/");
        assert_eq!(site(&[("host", "a/b)c")]).page, "/profiles/", "an invalid host name is omitted");
        assert_eq!(site(&[("x-scope-orgid", "a")]).tenant.as_deref(), Some("a"));
    }
}
