//! What a person carries for us: facts sealed into a text, so that no process has to remember anybody and each of a cluster can open it.
//!
//! AES-256-GCM with a random nonce, by a key derived from a secret that all processes share. Text: URL-safe base64 of a version byte, the
//! nonce and the sealed JSON. A text opens for its purpose only, and until it expires.

use std::time::Duration;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Salt};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flamelake_config::Secret;
use flamelake_runtime::clock::SharedClock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;
const CONTEXT: &[u8] = b"flamelake sign-on 1";
/// Begins a session, so that it is known from a request token.
pub(crate) const SESSION_PREFIX: &str = "fls_";
const SESSION: &str = "session";
/// Characters of a secret that nobody guesses.
const SECRET_CHARS_MIN: usize = 32;

/// Somebody who signed in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Person {
    /// For audit lines and for the page.
    pub name: String,
    /// As the provider calls them; the tokens file says what each may do.
    pub groups: Vec<String>,
}

/// Seals and opens.
#[derive(Debug)]
pub struct Seal {
    key: RandomizedNonceKey,
    clock: SharedClock,
}

#[derive(Serialize, Deserialize)]
struct Sealed<T> {
    /// Unix milliseconds.
    #[serde(rename = "e")]
    expires_at_ms: i64,
    #[serde(rename = "v")]
    value: T,
}

struct KeyBytes;

impl KeyType for KeyBytes {
    fn len(&self) -> usize {
        AES_256_GCM.key_len()
    }
}

impl Seal {
    /// The error says what is wrong with the secret.
    pub fn new(secret: &Secret, clock: SharedClock) -> Result<Self, String> {
        if secret.expose().chars().count() < SECRET_CHARS_MIN {
            return Err(format!("needs at least {SECRET_CHARS_MIN} characters, for example of openssl rand -hex 32"));
        }
        let derived = || {
            let mut key = [0; 32];
            let pseudorandom = Salt::new(HKDF_SHA256, CONTEXT).extract(secret.expose().as_bytes());
            pseudorandom.expand(&[b"key"], KeyBytes)?.fill(&mut key)?;
            RandomizedNonceKey::new(&AES_256_GCM, &key)
        };
        let key = derived().map_err(|_| "no key can be derived from it".to_owned())?;
        Ok(Self { key, clock })
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    /// `None` if the cipher refuses, which it does not.
    pub fn seal<T: Serialize>(&self, purpose: &str, value: &T, lifetime: Duration) -> Option<String> {
        let expires_at_ms = self.now_ms().saturating_add(i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX));
        let mut bytes = serde_json::to_vec(&Sealed { expires_at_ms, value }).ok()?;
        let nonce = self.key.seal_in_place_append_tag(Aad::from(purpose), &mut bytes).ok()?;
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        Some(URL_SAFE_NO_PAD.encode([&[VERSION][..], nonce, &bytes].concat()))
    }

    /// `None`: sealed by nobody, for something else, with another secret, or too long ago.
    pub fn open<T: DeserializeOwned>(&self, purpose: &str, text: &str) -> Option<T> {
        let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (&VERSION, sealed) = sealed.split_first()? else { return None };
        let (nonce, sealed) = sealed.split_at_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let mut bytes = sealed.to_vec();
        let json = self.key.open_in_place(nonce, Aad::from(purpose), &mut bytes).ok()?;
        let Sealed { expires_at_ms, value } = serde_json::from_slice(json).ok()?;
        (self.now_ms() < expires_at_ms).then_some(value)
    }

    /// What the person sends with each request, as a cookie or in place of a request token.
    pub fn session(&self, person: &Person, lifetime: Duration) -> Option<String> {
        Some(format!("{SESSION_PREFIX}{}", self.seal(SESSION, person, lifetime)?))
    }

    pub(crate) fn person(&self, session: &str) -> Option<Person> {
        self.open(SESSION, session.strip_prefix(SESSION_PREFIX)?)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::FakeClock;

    use super::*;

    #[test]
    fn a_text_opens_for_its_purpose_until_it_expires() {
        let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
        let seal = |secret: &str| Seal::new(&Secret::new(secret), clock.shared());
        let (ours, other) = (seal(&"a".repeat(32)).unwrap(), seal(&"b".repeat(32)).unwrap());
        assert!(seal("short").unwrap_err().contains("at least 32 characters"));
        let person = Person { name: "ann".to_owned(), groups: vec!["team a".to_owned()] };
        let session = ours.session(&person, Duration::from_secs(60)).unwrap();
        assert_eq!(ours.person(&session), Some(person));
        assert_eq!(other.person(&session), None);
        assert_eq!(ours.open::<Person>("login", &session[4..]), None);
        assert_eq!(ours.person(&session.replace("fls_", "")), None);
        let mut changed = session.clone().into_bytes();
        changed[20] ^= 1;
        assert_eq!(ours.person(&String::from_utf8_lossy(&changed)), None);
        clock.advance(Duration::from_secs(60));
        assert_eq!(ours.person(&session), None);
    }
}
