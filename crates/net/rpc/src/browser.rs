//! Protects against cross-site request forgery. A page of another site can make a browser send requests from inside the user's network and
//! with the user's stored password. Every port therefore refuses cross-site requests that could change something.
//!
//! Browsers state the origin of a request in headers that a page cannot forge, and every browser of this decade sends them. Agents, scripts
//! and servers do not send these headers and are not affected.

use axum::body::Body;
use flamelake_model::{ErrorCode, StatusError};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Uri, header};

use crate::guard;
use crate::host::{self, AllowedHosts};

/// The header `Sec-Fetch-Site`, in which a browser states whether a request comes from another site. Browsers send it only to `https` URLs
/// and to the local machine.
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The header `X-Requested-With`, which shows that a request does not come from another site. The web UI sets it. A page of another site
/// could set it only with permission through CORS, which this server never grants.
const REQUESTED_WITH: HeaderName = HeaderName::from_static("x-requested-with");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");

/// The content security policy for responses without one of their own. A browser may display such a response, but may not run scripts or
/// load other resources for it.
const POLICY: HeaderValue =
    HeaderValue::from_static("default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");

/// Returns the error response if the request names a host that is not allowed, or is a cross-site request that could change something.
pub(crate) fn check_request(hosts: &AllowedHosts, request: &Request<Body>) -> Option<Response<Body>> {
    let uri = request.uri();
    let headers = request.headers();
    let refused = if !hosts.allows(host::requested(uri, headers)) {
        "the host name of this request is not allowed: if it is a name of this server, add it to server.allowed-hosts"
    } else if may_change(request.method()) && is_cross_site(uri, headers) {
        "a web page of another site made this request, and such requests may not change anything; behind a proxy, pass on the Host \
         header, or send X-Forwarded-Host"
    } else {
        return None;
    };
    Some(guard::error_response(StatusError::new(ErrorCode::PermissionDenied, refused), request.method(), headers))
}

/// Whether a request with this method could change something. Some POST requests only read, but refusing them costs nothing, because a page
/// of another site could not see the response anyway.
fn may_change(method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
}

/// Whether a browser sent the request on behalf of a page of another origin.
fn is_cross_site(uri: &Uri, headers: &HeaderMap) -> bool {
    if headers.contains_key(FETCH_SITE) {
        // `none` means that the user started the request, from the address bar or a bookmark.
        return headers.get_all(FETCH_SITE).iter().any(|site| site != "same-origin" && site != "none");
    }
    // Older browsers, and all browsers on plain HTTP, do not send `Sec-Fetch-Site`, so compare `Origin` with `Host` instead. That
    // comparison fails for the web UI if a proxy has replaced `Host`. So skip it if the request has `X-Requested-With`, which the web UI
    // sets and other sites cannot.
    let Some(origin) = headers.get(header::ORIGIN).filter(|_| !headers.contains_key(REQUESTED_WITH)) else {
        return false;
    };
    !origin.to_str().is_ok_and(|origin| is_own_origin(origin, uri, headers))
}

/// Whether `origin` is this server as the browser sees it, directly or through a proxy.
fn is_own_origin(origin: &str, uri: &Uri, headers: &HeaderMap) -> bool {
    let Some((scheme, authority)) = origin.split_once("://") else { return false };
    let (origin_host, explicit_port) = host::split(authority);
    let port = explicit_port.unwrap_or(if scheme == "https" { "443" } else { "80" });
    let forwarded_port = headers.get(FORWARDED_PORT).and_then(|port| port.to_str().ok());
    server_names(uri, headers).any(|name| {
        let (own_host, own_port) = host::split(name);
        // Compare the origin's port with this server's port. If the request's headers do not state the server's port, the browser used a
        // default port (80 or 443). The origin must then have no explicit port. Both defaults are accepted, because a proxy may have
        // changed the scheme.
        let is_own_port = match own_port.or(forwarded_port) {
            Some(own) => own == port,
            None => explicit_port.is_none(),
        };
        is_own_port && own_host.eq_ignore_ascii_case(origin_host)
    })
}

/// Returns the host names under which the browser may have addressed this server: the request's own host, and the hosts in
/// `X-Forwarded-Host` and `Forwarded`. A page of another site cannot set these headers.
fn server_names<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
    let lists = |name: &HeaderName| headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
    let by_proxy = lists(&FORWARDED_HOST).flat_map(|list| list.split(',').map(str::trim));
    let by_standard = lists(&header::FORWARDED).flat_map(|list| list.split([',', ';'])).filter_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        name.trim().eq_ignore_ascii_case("host").then(|| value.trim().trim_matches('"'))
    });
    host::requested(uri, headers).into_iter().chain(by_proxy).chain(by_standard)
}

/// Forbids content-type sniffing, and adds the restrictive content security policy unless the response has its own.
pub(crate) fn add_security_headers(headers: &mut HeaderMap) {
    headers.entry(header::X_CONTENT_TYPE_OPTIONS).or_insert(HeaderValue::from_static("nosniff"));
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(POLICY);
}

#[cfg(test)]
mod tests;
