//! The transport of `POST /mcp`, which calls the query routes of the same process.
//!
//! The MCP request has already passed the port's guard, so its tenant header names a tenant that the caller may use. Each query carries
//! that header through the same routes as an external query. It waits in the same queue, and the tenant's limits apply.

use std::sync::Arc;

use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use flamelake_client::readings::{FORM_TYPE, READINGS_PATH};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, header};
use tower::ServiceExt as _;

use crate::api::{Api, ApiError, Call, Reply};
use crate::context::Site;

/// Maximum size of the response to a query.
const ANSWER_BYTES_MAX: usize = 256 << 20;
const TENANT_HEADER: HeaderName = HeaderName::from_static("x-scope-orgid");

/// The query routes of this process, and the scheme and path of its web UI.
#[derive(Debug)]
pub(crate) struct LocalRoutes {
    queries: Router,
    scheme: &'static str,
    /// The path of the web UI, which begins and ends with a slash.
    path: String,
}

impl LocalRoutes {
    /// `has_tls` and `path_prefix` determine the links to the web UI.
    pub(crate) fn new(queries: Router, has_tls: bool, path_prefix: &str) -> Self {
        let scheme = if has_tls { "https" } else { "http" };
        let path = match path_prefix.trim_matches('/') {
            "" => "/".to_owned(),
            path => format!("/{path}/"),
        };
        Self { queries, scheme, path }
    }

    /// Returns an API that queries as the tenant of this request.
    pub(crate) fn api(&self, parts: &Parts) -> Arc<dyn Api> {
        Arc::new(Caller { queries: self.queries.clone(), tenant: parts.headers.get(TENANT_HEADER).cloned() })
    }

    /// Derives the address of the web UI from the host name that the sender of the request used.
    pub(crate) fn site(&self, parts: &Parts) -> Site {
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
        Site { page: origin + &self.path, tenant: text(TENANT_HEADER.as_str()).map(str::to_owned), ..Site::default() }
    }
}

/// The query routes, bound to the tenant of one request.
struct Caller {
    queries: Router,
    tenant: Option<HeaderValue>,
}

#[async_trait]
impl Api for Caller {
    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let is_readings = matches!(call, Call::Readings(_));
        let (method, path, kind, body) = match call {
            Call::Querier(name, message) => {
                (Method::POST, format!("/querier.v1.QuerierService/{name}"), "application/proto", Body::from(message))
            }
            Call::Get(path) => (Method::GET, path, "", Body::empty()),
            Call::Post(path, json) => (Method::POST, path.to_owned(), "application/json", Body::from(json)),
            Call::Readings(form) => (Method::POST, READINGS_PATH.to_owned(), FORM_TYPE, Body::from(form)),
        };
        let mut request = Request::builder().method(method).uri(path);
        if !kind.is_empty() {
            request = request.header(header::CONTENT_TYPE, kind);
        }
        if let Some(tenant) = &self.tenant {
            request = request.header(TENANT_HEADER, tenant);
        }
        let request = request.body(body).map_err(|error| ApiError(format!("the question is too long: {error}")))?;
        let response = self.queries.clone().oneshot(request).await.unwrap_or_else(|never| match never {});
        let (parts, body) = response.into_parts();
        let body = axum::body::to_bytes(body, ANSWER_BYTES_MAX).await;
        let body = body.map_err(|_| ApiError("the answer is too large: narrow the question".to_owned()))?;
        Reply::of(parts.status.as_u16(), &parts.headers, body, is_readings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(headers: &[(&'static str, &'static str)]) -> Site {
        let routes = LocalRoutes { queries: Router::new(), scheme: "http", path: "/profiles/".to_owned() };
        let request = headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
        routes.site(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn links_lead_to_where_the_caller_is() {
        assert_eq!(site(&[("host", "flame.example:4040")]).page, "http://flame.example:4040/profiles/");
        let proxied = [("host", "inner"), ("x-forwarded-host", "flame.example, inner"), ("x-forwarded-proto", "https")];
        assert_eq!(site(&proxied).page, "https://flame.example/profiles/");
        assert_eq!(site(&[("host", "a/b)c")]).page, "/profiles/", "a name that is none is left out");
        assert_eq!(site(&[("x-scope-orgid", "a")]).tenant.as_deref(), Some("a"));
    }
}
