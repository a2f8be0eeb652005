//! Sessions of signed-in users, and the other values that a browser carries during sign-on.
//!
//! Each value is encrypted together with its expiry time. The server does not store sessions, and every process of a cluster can decrypt
//! them.

use std::time::Duration;

use flamelake_config::Secret;
use flamelake_runtime::clock::SharedClock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::CookieCipher;

const KEY_SALT: &[u8] = b"flamelake sign-on 1";
/// The prefix of every session string. Sessions and request tokens can both be sent in the `Authorization` header, and this prefix tells
/// them apart.
pub(crate) const SESSION_PREFIX: &str = "fls_";
const SESSION_PURPOSE: &str = "session";

/// A user who has signed in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedInUser {
    /// The name shown in audit logs and in the web UI.
    pub name: String,
    /// The user's groups, as the provider names them. The tokens file defines the permissions of each group.
    pub groups: Vec<String>,
}

/// Encrypts a value, such as a user's session, together with its expiry time. It refuses to decrypt the value after that time.
#[derive(Debug)]
pub struct ExpiringCookieCipher {
    cipher: CookieCipher,
    clock: SharedClock,
}

#[derive(Serialize, Deserialize)]
struct Expiring<T> {
    /// The expiry time in Unix milliseconds.
    #[serde(rename = "e")]
    expires_at_ms: i64,
    #[serde(rename = "v")]
    value: T,
}

impl ExpiringCookieCipher {
    /// Derives the key from `secret`. The error describes what is wrong with the secret.
    pub fn new(secret: &Secret, clock: SharedClock) -> Result<Self, String> {
        let min = CookieCipher::SECRET_CHARS_MIN;
        if secret.expose().chars().count() < min {
            return Err(format!(
                "auth.oidc.session-secret needs at least {min} characters: generate a secret with `openssl rand -hex 32`"
            ));
        }
        let cipher = CookieCipher::derive_from_secret(secret, KEY_SALT, b"key")
            .ok_or("cannot derive the encryption key for sessions from auth.oidc.session-secret")?;
        Ok(Self { cipher, clock })
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    /// Encrypts `value` as a text that can be decrypted only with the same `purpose`, and only during `lifetime`. Returns `None` only if
    /// serialisation or encryption fails, which is not expected.
    pub(crate) fn encrypt_with_expiry<T: Serialize>(
        &self,
        purpose: &str,
        value: &T,
        lifetime: Duration,
    ) -> Option<String> {
        let expires_at_ms = self.now_ms().saturating_add(i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX));
        self.cipher.encrypt(purpose.as_bytes(), &Expiring { expires_at_ms, value })
    }

    /// Decrypts a value. Returns `None` if the text is invalid, has expired, or was encrypted with another secret or another `purpose`.
    pub(crate) fn decrypt_unless_expired<T: DeserializeOwned>(&self, purpose: &str, text: &str) -> Option<T> {
        let Expiring { expires_at_ms, value } = self.cipher.decrypt(purpose.as_bytes(), text)?;
        (self.now_ms() < expires_at_ms).then_some(value)
    }

    /// Issues a session. The user sends it with each request, as a cookie or in place of a request token.
    pub fn issue_session(&self, user: &SignedInUser, lifetime: Duration) -> Option<String> {
        Some(format!("{SESSION_PREFIX}{}", self.encrypt_with_expiry(SESSION_PURPOSE, user, lifetime)?))
    }

    pub(crate) fn open_session(&self, session: &str) -> Option<SignedInUser> {
        self.decrypt_unless_expired(SESSION_PURPOSE, session.strip_prefix(SESSION_PREFIX)?)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::FakeClock;

    use super::*;

    #[test]
    fn a_text_opens_for_its_purpose_until_it_expires() {
        let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
        let seal = |secret: &str| ExpiringCookieCipher::new(&Secret::new(secret), clock.to_shared_clock());
        let ours = seal(&"a".repeat(32)).unwrap();
        let other = seal(&"b".repeat(32)).unwrap();
        assert!(seal("short").unwrap_err().contains("at least 32 characters"));
        let user = SignedInUser { name: "ann".to_owned(), groups: vec!["team a".to_owned()] };
        let session = ours.issue_session(&user, Duration::from_secs(60)).unwrap();
        assert_eq!(ours.open_session(&session), Some(user));
        assert_eq!(other.open_session(&session), None);
        assert_eq!(ours.decrypt_unless_expired::<SignedInUser>("login", &session[4..]), None);
        assert_eq!(ours.open_session(&session.replace("fls_", "")), None);
        let mut changed = session.clone().into_bytes();
        changed[20] ^= 1;
        assert_eq!(ours.open_session(&String::from_utf8_lossy(&changed)), None);
        clock.advance(Duration::from_secs(60));
        assert_eq!(ours.open_session(&session), None);
    }

    /// The cookie was recorded from a running server. Users stay signed in across an upgrade only if it still opens.
    #[test]
    fn an_issued_session_stays_valid() {
        const COOKIE: &str = "fls_AVH6kTd_jA83ncgIs4rMyf8jqYAkHCrtm-UESFmPn6ElEzqz3Vg_U1_qE1QdIOM_blybuXxGvfFwpT2H5j6y-QGL5JNDLUi_02qWvg6RsY\
        ZviwQQDZFl";
        let clock = FakeClock::at_unix_nanos(1_798_252_616_000_000_000);
        let seal = ExpiringCookieCipher::new(&Secret::new("a".repeat(32)), clock.to_shared_clock()).unwrap();
        assert_eq!(
            seal.open_session(COOKIE),
            Some(SignedInUser { name: "ann".to_owned(), groups: vec!["team a".to_owned()] })
        );
        clock.advance(Duration::from_secs(12 * 3600));
        assert_eq!(seal.open_session(COOKIE), None);
    }
}
