//! The public query API, wherever it is: in this process, or behind a URL.

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_client::ServerError;

/// One request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// A method of `querier.v1.QuerierService` with its message in protobuf.
    Querier(&'static str, Vec<u8>),
    /// A GET of a path with its query string.
    Get(String),
    /// A POST of JSON.
    Post(&'static str, String),
}

/// What came of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reply {
    /// A message in protobuf, or a document in JSON.
    pub(crate) body: Bytes,
    /// What the answer leaves out because it is damaged or missing, as the header `x-flamelake-partial` names it.
    pub(crate) missing: Option<String>,
}

/// In words for the assistant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ApiError(pub(crate) String);

/// Sends requests in the name of one caller.
#[async_trait]
pub(crate) trait Api: Send + Sync {
    /// The answer, or what the server or the network said instead.
    async fn call(&self, call: Call) -> Result<Reply, ApiError>;
}

/// The header in which the server names what an answer leaves out.
pub(crate) const PARTIAL_HEADER: &str = "x-flamelake-partial";

/// What an error answer of the server says. `body` is JSON with a code and a message, or text.
pub(crate) fn refusal(status: u16, body: &[u8]) -> ApiError {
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
        let of = |body: &str| refusal(400, body.as_bytes()).0;
        assert_eq!(of(r#"{"code":"invalid_argument","message":"no"}"#), "no (invalid_argument)");
        assert!(of(r#"{"code":"unauthenticated","message":"no org id"}"#).contains("--tenant"));
        assert!(of(r#"{"code":"unauthenticated"}"#).contains("token"));
        assert_eq!(of("<html>"), "the server answered with status 400");
    }
}
