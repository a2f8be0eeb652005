//! The transport to the public query API, which is either in this process or on a remote server.

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_client::readings::{NO_READINGS, lacks_route};
use flamelake_client::{PARTIAL_HEADER, RANGE_CUT_HEADER, ServerError};
use http::{HeaderMap, header};

/// A request to the query API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// A method of `querier.v1.QuerierService` with its protobuf-encoded request.
    Querier(&'static str, Vec<u8>),
    /// A GET request for a path with its query string.
    Get(String),
    /// A POST request with a path and a JSON body.
    Post(&'static str, String),
    /// A request for a report, as an encoded form.
    Readings(String),
}

/// A successful response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reply {
    /// A protobuf message or a JSON document.
    pub(crate) body: Bytes,
    /// The value of the header `x-flamelake-partial`, which names the damaged or missing data that the result omits.
    pub(crate) missing: Option<String>,
    /// The server's sentence if a limit has cut the range.
    pub(crate) range_cut: Option<String>,
}

impl Reply {
    /// Reads a response of the server. `is_readings` means that it answers [`Call::Readings`], which older servers do not know.
    pub(crate) fn of(status: u16, headers: &HeaderMap, body: Bytes, is_readings: bool) -> Result<Self, ApiError> {
        let text = |name: &str| headers.get(name).map(|text| String::from_utf8_lossy(text.as_bytes()).into_owned());
        if is_readings && lacks_route(status, text(header::CONTENT_TYPE.as_str()).unwrap_or_default().as_bytes()) {
            return Err(ApiError(NO_READINGS.to_owned()));
        }
        if !(200..300).contains(&status) {
            return Err(to_api_error(status, &body));
        }
        Ok(Self { body, missing: text(PARTIAL_HEADER), range_cut: text(RANGE_CUT_HEADER) })
    }
}

/// An error message for the assistant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ApiError(pub(crate) String);

/// Sends requests on behalf of one caller.
#[async_trait]
pub(crate) trait Api: Send + Sync {
    /// Sends a request. Errors of the server and of the network both become an [`ApiError`].
    async fn call(&self, call: Call) -> Result<Reply, ApiError>;
}

/// Turns an error response into a message, with a hint if authentication failed. If the body is not the usual JSON, only the status is
/// reported.
fn to_api_error(status: u16, body: &[u8]) -> ApiError {
    let Ok(ServerError { code, message }) = serde_json::from_slice(body) else {
        return ApiError(format!("the server answered with status {status}"));
    };
    let hint = match code.as_str() {
        "unauthenticated" if message.contains("no org id") => {
            ": the connection of this assistant must name a tenant (header X-Scope-OrgID, or flamelake mcp --tenant)"
        }
        "unauthenticated" => ": the connection of this assistant needs a valid token with the right query",
        _ => "",
    };
    ApiError(format!("{message}{hint} ({code})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_say_what_to_do() {
        let of = |body: &str| to_api_error(400, body.as_bytes()).0;
        assert_eq!(of(r#"{"code":"invalid_argument","message":"no"}"#), "no (invalid_argument)");
        assert!(of(r#"{"code":"unauthenticated","message":"no org id"}"#).contains("--tenant"));
        assert!(of(r#"{"code":"unauthenticated"}"#).contains("token"));
        assert_eq!(of("<html>"), "the server answered with status 400");
    }

    #[test]
    fn a_server_without_readings_is_told_apart() {
        let of = |is_readings| Reply::of(404, &HeaderMap::new(), Bytes::new(), is_readings).unwrap_err().0;
        assert!(of(true).contains("upgrade it") && of(false).contains("status 404"));
    }
}
