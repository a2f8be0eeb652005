//! The session cookie, which holds a user's GitHub token in encrypted form.
//!
//! Each tenant has its own key, derived from the session secret, so that a session can be decrypted only for the tenant
//! that it was issued for.

use flamelake_auth::{CookieCipher, find_cookie};
use flamelake_config::Secret;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderValue, header};
use serde::{Deserialize, Serialize};

/// The name of the cookie (docs/compatibility/wire.md#source-code-sessions).
pub(crate) const COOKIE: &str = "pyroscope_git_session";
/// Browsers limit a cookie to 4096 bytes, so a longer value cannot be a session.
const TEXT_BYTES_MAX: usize = 4096;
const CONTEXT: &[u8] = b"flamelake vcs session 1";

/// The tokens that GitHub issued for a user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    #[serde(rename = "t")]
    pub(crate) access_token: String,
    /// When the access token expires, in Unix milliseconds. 0 = never.
    #[serde(rename = "e", default)]
    pub(crate) expires_at_ms: i64,
    /// The token for renewing the session. Empty if the session cannot be renewed.
    #[serde(rename = "r", default)]
    pub(crate) refresh_token: String,
    /// When the refresh token expires, in Unix milliseconds. 0 = never.
    #[serde(rename = "f", default)]
    pub(crate) refresh_expires_at_ms: i64,
}

/// Omits the tokens, which are secret.
impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("expires_at_ms", &self.expires_at_ms).finish_non_exhaustive()
    }
}

/// Encrypts sessions into cookie values, and decrypts them.
pub(crate) struct SessionCipher {
    secret: Secret,
}

impl std::fmt::Debug for SessionCipher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SessionCipher")
    }
}

impl SessionCipher {
    pub(crate) fn new(secret: Secret) -> Self {
        Self { secret }
    }

    pub(crate) fn seal(&self, tenant: &TenantId, session: &Session) -> Result<String, StatusError> {
        let sealed = self.cipher(tenant)?.encrypt(CONTEXT, session);
        sealed.ok_or_else(|| StatusError::internal("cannot encrypt the GitHub session cookie"))
    }

    /// Decrypts a session. Returns `None` if the text is invalid, or was encrypted for another tenant or with another
    /// secret.
    pub(crate) fn open(&self, tenant: &TenantId, text: &str) -> Result<Option<Session>, StatusError> {
        if text.len() > TEXT_BYTES_MAX {
            return Ok(None);
        }
        Ok(self.cipher(tenant)?.decrypt(CONTEXT, text))
    }

    fn cipher(&self, tenant: &TenantId) -> Result<CookieCipher, StatusError> {
        let cipher = CookieCipher::derive_from_secret(&self.secret, CONTEXT, tenant.as_str().as_bytes());
        cipher.ok_or_else(|| StatusError::internal("cannot derive the encryption key for the GitHub session cookie"))
    }
}

/// Returns the encrypted session from a request's cookie. Fails with `unauthenticated` if the cookie is missing.
pub(crate) fn from_headers(headers: &HeaderMap) -> Result<&str, StatusError> {
    let own = find_cookie(headers, COOKIE).map(|value| value.trim().trim_matches('"'));
    own.ok_or_else(|| {
        StatusError::new(ErrorCode::Unauthenticated, format!("log in at GitHub first: there is no cookie {COOKIE}"))
    })
}

/// Formats the session cookie as text that a browser script can set. [`set_cookie`] builds the header with which the server sets it.
pub(crate) fn cookie(sealed: &str, seconds: Option<i64>) -> String {
    let age = seconds.map(|seconds| format!("; Max-Age={seconds}")).unwrap_or_default();
    format!("{COOKIE}={sealed}; Path=/; SameSite=Lax{age}")
}

/// Builds the `Set-Cookie` header, with `HttpOnly` so that scripts cannot read the cookie.
pub(crate) fn set_cookie(cookie: &str, is_https: bool) -> Result<HeaderMap, StatusError> {
    let secure = if is_https { "; Secure" } else { "" };
    let mut value = HeaderValue::try_from(format!("{cookie}; HttpOnly{secure}")).map_err(|_| {
        StatusError::internal(
            "internal error: the GitHub session cookie is not a valid header value; please report this",
        )
    })?;
    value.set_sensitive(true);
    Ok(HeaderMap::from_iter([(header::SET_COOKIE, value)]))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    fn session() -> Session {
        Session {
            access_token: "ghu_token".to_owned(),
            expires_at_ms: 7,
            refresh_token: "ghr_token".to_owned(),
            refresh_expires_at_ms: 9,
        }
    }

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    #[test]
    fn a_session_opens_for_its_tenant_and_with_its_secret_alone() {
        let sealer = SessionCipher::new(Secret::new("s".repeat(32)));
        let sealed = sealer.seal(&tenant("a"), &session()).unwrap();
        assert_eq!(sealer.open(&tenant("a"), &sealed).unwrap(), Some(session()));
        assert_ne!(sealer.seal(&tenant("a"), &session()).unwrap(), sealed, "a nonce is used once");
        assert_eq!(sealer.open(&tenant("b"), &sealed).unwrap(), None);
        assert_eq!(SessionCipher::new(Secret::new("t".repeat(32))).open(&tenant("a"), &sealed).unwrap(), None);
        let clear = format!("{:?} {sealed}", session());
        assert!(!clear.contains("token"));
        let bytes = URL_SAFE_NO_PAD.decode(&sealed).unwrap();
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!(sealer.open(&tenant("a"), &URL_SAFE_NO_PAD.encode(&changed)).unwrap(), None, "byte {at}");
            assert_eq!(sealer.open(&tenant("a"), &URL_SAFE_NO_PAD.encode(&bytes[..at])).unwrap(), None, "cut at {at}");
        }
        for wrong in ["", "x", "not base64!", &"A".repeat(5000)] {
            assert_eq!(sealer.open(&tenant("a"), wrong).unwrap(), None);
        }
    }

    /// The cookie was recorded from a running server. Users stay logged in across an upgrade only if it can still be
    /// decrypted.
    #[test]
    fn an_issued_session_stays_valid() {
        const ISSUED: &str = "AfOL07tceskQShyP6ZvWltKchWeEmpPfrSuONJI7NgJhUGmLjJOgRDS-6NxEIfUfK6X1ivSXaHn_Sknx0VxMmdrrmOnPGwtbfGfBCSIleExVUr\
        fIyPjSnrS61yp4Vun0Lvw";
        let sealer = SessionCipher::new(Secret::new("s".repeat(32)));
        let expected =
            Session { expires_at_ms: 1_798_281_415_508, refresh_expires_at_ms: 1_798_339_015_508, ..session() };
        assert_eq!(sealer.open(&tenant("team-a"), ISSUED).unwrap(), Some(expected));
        assert_eq!(sealer.open(&tenant("team-b"), ISSUED).unwrap(), None);
    }

    #[test]
    fn cookies_are_found_among_others_and_given_out_of_reach() {
        let headers = |text: &str| HeaderMap::from_iter([(header::COOKIE, HeaderValue::from_str(text).unwrap())]);
        let found = |text: &str| from_headers(&headers(text)).map(str::to_owned);
        assert_eq!(found("a=b; pyroscope_git_session=xyz; c=d").unwrap(), "xyz");
        assert_eq!(found("pyroscope_git_session=\"xyz\"").unwrap(), "xyz");
        assert_eq!(found("xpyroscope_git_session=1").unwrap_err().code, ErrorCode::Unauthenticated);
        assert_eq!(from_headers(&HeaderMap::new()).unwrap_err().code, ErrorCode::Unauthenticated);
        let cookie = cookie("xyz", Some(60));
        assert_eq!(cookie, "pyroscope_git_session=xyz; Path=/; SameSite=Lax; Max-Age=60");
        let header = set_cookie(&cookie, true).unwrap();
        assert_eq!(header[header::SET_COOKIE], format!("{cookie}; HttpOnly; Secure"));
    }
}
