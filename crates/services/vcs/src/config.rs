//! The configuration keys of the source code view.

use std::time::Duration;

use flamelake_auth::CookieCipher;
use flamelake_config::{ByteSize, Secret};

use crate::error::VcsError;

flamelake_config::section! {
    /// Source code: source files of profiled programs, read from GitHub in the name of each user (`docs/vcs.md`). Disabled unless client
    /// ID, client secret and session secret are set.
    pub struct VcsConfig {
        /// Client ID of a GitHub App.
        "vcs.github.client-id" => pub client_id: String = String::new(),
        /// Client secret of the GitHub App.
        "vcs.github.client-secret" => pub client_secret: Secret = Secret::default(),
        /// Secret that encrypts sessions: at least 32 characters, and the same for all queriers. Generate it for example with `openssl rand
        /// -hex 32`. Changing it ends all sessions.
        "vcs.github.session-secret" => pub session_secret: Secret = Secret::default(),
        /// URL to which GitHub sends users back, as registered for the app. Empty: the default of the app.
        "vcs.github.callback-url" => pub callback_url: String = String::new(),
        /// URL of GitHub.
        "vcs.github.url" => pub url: String = "https://github.com".to_owned(),
        /// URL of GitHub's API. For a GitHub Enterprise Server, use `https://HOST/api/v3`.
        "vcs.github.api-url" => pub api_url: String = "https://api.github.com".to_owned(),
        /// How long to wait for an answer of GitHub.
        "vcs.github.timeout" => pub timeout: Duration = Duration::from_secs(20),
        /// Maximum size of a source file.
        "vcs.github.file-bytes-max" => pub file_bytes_max: ByteSize = ByteSize(4 << 20),
    }
}

impl VcsConfig {
    /// Returns whether the source code view is enabled. Fails if it is only partly configured, or if the session secret is too short.
    pub(crate) fn is_enabled(&self) -> Result<bool, VcsError> {
        let given = [
            ("vcs.github.client-id", self.client_id.is_empty()),
            ("vcs.github.client-secret", self.client_secret.is_empty()),
            ("vcs.github.session-secret", self.session_secret.is_empty()),
        ];
        if given.iter().all(|(_, is_empty)| *is_empty) {
            return Ok(false);
        }
        if let Some((key, _)) = given.iter().find(|(_, is_empty)| *is_empty) {
            return Err(VcsError::Missing { key });
        }
        if self.session_secret.expose().chars().count() < CookieCipher::SECRET_CHARS_MIN {
            return Err(VcsError::ShortSecret { min: CookieCipher::SECRET_CHARS_MIN });
        }
        Ok(true)
    }
}
