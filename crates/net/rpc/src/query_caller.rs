//! Tells the handler of a query who has sent it, for the query's log line. Like the tenant, this travels in a header, so that it reaches
//! handlers of every protocol, and those that `/mcp` calls.

use http::{HeaderMap, HeaderName, HeaderValue};

/// Names the caller of a query. The access check removes a client's own value.
pub const QUERY_CALLER_HEADER: HeaderName = HeaderName::from_static("x-flamelake-caller");

/// Returns the caller of a query, such as `grafana (token 3f9c0a71) at 10.0.0.7`.
pub fn read_query_caller(headers: &HeaderMap) -> String {
    let value = headers.get(QUERY_CALLER_HEADER);
    value.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).unwrap_or_default()
}

/// Sets the header. `name` is that of the token or the person, if the request has credentials.
pub(crate) fn write_query_caller(headers: &mut HeaderMap, name: Option<&str>, address: &str) {
    let text = match name.filter(|name| !name.is_empty()) {
        Some(name) => format!("{name} at {address}"),
        None => address.to_owned(),
    };
    if let Ok(value) = HeaderValue::from_bytes(text.replace(char::is_control, "?").as_bytes()) {
        headers.insert(QUERY_CALLER_HEADER, value);
    }
}
