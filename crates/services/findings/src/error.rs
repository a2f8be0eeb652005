//! Errors in the configuration of findings. Failed requests use `StatusError` instead.

/// Why the configuration of findings is invalid.
#[derive(Debug, thiserror::Error)]
pub enum FindingsConfigError {
    /// A URL is not an HTTP URL. The message does not repeat it, because the URL of a webhook is a secret.
    #[error("{key} is not a URL: it must begin with http:// or https://")]
    Url {
        /// The configuration key.
        key: &'static str,
    },
    /// A value cannot be sent in a header. The message does not repeat it, because it can be a secret.
    #[error("{key} contains a line break or another character that is not allowed in an HTTP header: remove it")]
    Header {
        /// The configuration key.
        key: &'static str,
    },
    /// The format of the webhook is unknown.
    #[error("{key} is {format:?}: set it to slack or alertmanager")]
    Format {
        /// The configuration key.
        key: &'static str,
        /// The configured format.
        format: String,
    },
    /// An entry of `findings.receivers` cannot be used.
    #[error("the receiver {name:?} in findings.receivers is invalid: {problem}")]
    Receiver {
        /// The name of the entry.
        name: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The HTTP client could not be created.
    #[error("cannot create the HTTP client for findings.webhook-url")]
    Client(#[source] reqwest::Error),
}
