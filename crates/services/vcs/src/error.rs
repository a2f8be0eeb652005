//! Errors in setting up the source code view. Errors in requests are created directly as `StatusError`, because they are meant for the
//! user.

/// Why the source code view cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum VcsError {
    /// The configuration is incomplete.
    #[error(
        "{key} is missing: the source code view needs vcs.github.client-id, vcs.github.client-secret and vcs.github.session-secret"
    )]
    Missing {
        /// The missing key.
        key: &'static str,
    },
    /// The session secret is short enough to be guessed.
    #[error("vcs.github.session-secret must have at least {min} characters: use `openssl rand -hex 32`")]
    ShortSecret {
        /// The minimum number of characters.
        min: usize,
    },
    /// A configuration key is not a valid HTTP or HTTPS URL.
    #[error("{key} is {url:?}, which is not an http or https URL")]
    Url {
        /// The configuration key.
        key: &'static str,
        /// The configured value.
        url: String,
    },
    /// The HTTP client could not be built.
    #[error("cannot create the HTTP client for GitHub")]
    Client(#[source] reqwest::Error),
}
