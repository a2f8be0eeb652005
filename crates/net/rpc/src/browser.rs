//! Requests that web pages of other sites make: a browser sends them with all that it knows of us, its user's network and stored password
//! included. So every port refuses those that may change something.
//!
//! Browsers say where a request comes from, in headers that no page can forge. Agents, scripts and servers send none of these headers and
//! are not concerned. A request without them is from no browser of this decade.

use axum::body::Body;
use flamelake_model::{ErrorCode, StatusError};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Uri, header};

use crate::guard;
use crate::host::{self, AllowedHosts};

/// Browsers set it on requests to `https` and to this machine.
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The web UI sets it. A page of another site may not, unless we said so, and no port does.
const REQUESTED_WITH: HeaderName = HeaderName::from_static("x-requested-with");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");

/// For every answer that has no policy of its own: data is shown, and runs nothing.
const POLICY: HeaderValue =
    HeaderValue::from_static("default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");

/// The answer to a request that must not pass.
pub(crate) fn refusal(hosts: &AllowedHosts, request: &Request<Body>) -> Option<Response<Body>> {
    let (uri, headers) = (request.uri(), request.headers());
    let refused = if !hosts.allow(host::of(uri, headers)) {
        "this server is not called by that host name: add it to server.allowed-hosts if it is yours"
    } else if may_change(request.method()) && is_foreign(uri, headers) {
        "a web page of another site made this request, and such requests may not change anything; behind a proxy, pass on the Host \
         header, or send X-Forwarded-Host"
    } else {
        return None;
    };
    Some(guard::answer(StatusError::new(ErrorCode::PermissionDenied, refused), request.method(), headers))
}

/// What only reads has one of these methods; some of the others only read, too, and no page of another site could see the answer.
fn may_change(method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
}

/// Does a browser send it for a page that is not ours?
fn is_foreign(uri: &Uri, headers: &HeaderMap) -> bool {
    if headers.contains_key(FETCH_SITE) {
        // `none`: the user did it, by the address bar or a bookmark.
        return headers.get_all(FETCH_SITE).iter().any(|site| site != "same-origin" && site != "none");
    }
    // Older browsers, and all of them on plain HTTP. Some proxies put their own name into `Host`: there the mark of our page tells.
    let Some(origin) = headers.get(header::ORIGIN).filter(|_| !headers.contains_key(REQUESTED_WITH)) else {
        return false;
    };
    !origin.to_str().is_ok_and(|origin| is_own(origin, uri, headers))
}

/// Is it the origin under which the browser sees us, directly or through a proxy?
fn is_own(origin: &str, uri: &Uri, headers: &HeaderMap) -> bool {
    let Some((scheme, authority)) = origin.split_once("://") else { return false };
    let (origin_host, said_port) = host::split(authority);
    let port = said_port.unwrap_or(if scheme == "https" { "443" } else { "80" });
    let forwarded_port = headers.get(FORWARDED_PORT).and_then(|port| port.to_str().ok());
    names(uri, headers).any(|name| {
        let (own_host, own_port) = host::split(name);
        // Without a port it is that of the scheme, which a proxy may have changed.
        let is_own_port = match own_port.or(forwarded_port) {
            Some(own) => own == port,
            None => said_port.is_none(),
        };
        is_own_port && own_host.eq_ignore_ascii_case(origin_host)
    })
}

/// What the request calls us, and what a proxy says that it was called. No page can set the latter.
fn names<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
    let lists = |name: &HeaderName| headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
    let by_proxy = lists(&FORWARDED_HOST).flat_map(|list| list.split(',').map(str::trim));
    let by_standard = lists(&header::FORWARDED).flat_map(|list| list.split([',', ';'])).filter_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        name.trim().eq_ignore_ascii_case("host").then(|| value.trim().trim_matches('"'))
    });
    host::of(uri, headers).into_iter().chain(by_proxy).chain(by_standard)
}

/// Every answer says that it is what its type says, and that it runs nothing, unless a page has a policy of its own.
pub(crate) fn protect(headers: &mut HeaderMap) {
    headers.entry(header::X_CONTENT_TYPE_OPTIONS).or_insert(HeaderValue::from_static("nosniff"));
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(POLICY);
}

#[cfg(test)]
mod tests;
