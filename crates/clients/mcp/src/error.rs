//! The error of a tool call, worded so that an assistant knows what to do next.

use flamelake_client::CallError;
use flamelake_config::mask_url_credentials;

/// An error message for the assistant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ToolError(pub(crate) String);

impl From<CallError> for ToolError {
    fn from(error: CallError) -> Self {
        // Mask credentials, because a connection error includes the server's URL, which may contain a password.
        let CallError::Refused { code, message } = error else { return Self(mask_url_credentials(&error.to_string())) };
        // Replace the client library's hints, which name command-line flags that do not apply to `/mcp`.
        let hint = match code.as_str() {
            "unauthenticated" if message.contains("no org id") => {
                ": the connection of this assistant must name a tenant (header X-Scope-OrgID, or flamelake mcp --tenant)"
            }
            "unauthenticated" => ": the connection of this assistant needs a valid token that has the permission query",
            _ => "",
        };
        Self(format!("{message}{hint} ({code})"))
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use flamelake_client::Client;
    use flamelake_client::readings::ProfileReportRequest;
    use http::StatusCode;

    use super::*;

    #[tokio::test]
    async fn refusals_say_what_to_do() {
        let of = async |body: &'static str| {
            let client =
                Client::in_process(Router::new().fallback(async move || (StatusCode::BAD_REQUEST, body)), None);
            ToolError::from(client.fetch_series_labels("{}", &[], [0, 1]).await.unwrap_err()).0
        };
        assert_eq!(of(r#"{"code":"invalid_argument","message":"no"}"#).await, "no (invalid_argument)");
        assert!(of(r#"{"code":"unauthenticated","message":"no org id"}"#).await.contains("mcp --tenant"));
        assert!(of(r#"{"code":"unauthenticated"}"#).await.contains("valid token"));
        assert!(of("<html>").await.starts_with("the server returned 400"));
    }

    #[tokio::test]
    async fn a_server_without_readings_is_told_apart() {
        let client = Client::in_process(Router::new(), None);
        assert!(
            ToolError::from(client.fetch_profile_report(&ProfileReportRequest::default()).await.unwrap_err())
                .0
                .contains("no route /api/v1/readings")
        );
        assert!(
            ToolError::from(client.fetch_series_labels("{}", &[], [0, 1]).await.unwrap_err())
                .0
                .contains("returned 404")
        );
    }
}
