//! Encrypts and authenticates the values that clients store for the server, such as session cookies.
//!
//! The server keeps no state about these values: any process that knows the secret can decrypt them. The cipher is AES-256-GCM with a
//! random nonce, and its key is derived with HKDF-SHA256. The encrypted text is the URL-safe base64 of a version byte, the nonce and the
//! encrypted JSON. Browsers keep these texts across upgrades, so the format must stay readable.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flamelake_config::Secret;
use serde::Serialize;
use serde::de::DeserializeOwned;

const VERSION: u8 = 1;

/// A key that encrypts and authenticates a value as text for a cookie, and decrypts that text again.
#[derive(Debug)]
pub struct CookieCipher {
    key: RandomizedNonceKey,
}

impl CookieCipher {
    /// The minimum length of a configured secret, so that it cannot be guessed. Callers check it, because they know the configuration key.
    pub const SECRET_CHARS_MIN: usize = 32;

    /// Derives a key from `secret`. Each pair of `salt` and `info` gives an independent key. Returns `None` if the cryptography library
    /// fails.
    pub fn derive_from_secret(secret: &Secret, salt: &[u8], info: &[u8]) -> Option<Self> {
        let mut key = [0; 32];
        let pseudorandom = Salt::new(HKDF_SHA256, salt).extract(secret.expose().as_bytes());
        pseudorandom.expand(&[info], &AES_256_GCM).ok()?.fill(&mut key).ok()?;
        Some(Self { key: RandomizedNonceKey::new(&AES_256_GCM, &key).ok()? })
    }

    /// Encrypts `value` as text for a cookie. `purpose` names what the text is for. It is not stored in the text, but decryption succeeds
    /// only with the same `purpose`. Returns `None` if serialisation or encryption fails.
    pub fn encrypt<T: Serialize>(&self, purpose: &[u8], value: &T) -> Option<String> {
        let mut bytes = serde_json::to_vec(value).ok()?;
        let nonce = self.key.seal_in_place_append_tag(Aad::from(purpose), &mut bytes).ok()?;
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        Some(URL_SAFE_NO_PAD.encode([&[VERSION][..], nonce, &bytes].concat()))
    }

    /// Decrypts the text of a cookie. Returns `None` if it is malformed, was modified, or was encrypted with another key or another
    /// `purpose`.
    pub fn decrypt<T: DeserializeOwned>(&self, purpose: &[u8], text: &str) -> Option<T> {
        let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (&VERSION, sealed) = sealed.split_first()? else { return None };
        let (nonce, sealed) = sealed.split_at_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let mut bytes = sealed.to_vec();
        let json = self.key.open_in_place(nonce, Aad::from(purpose), &mut bytes).ok()?;
        serde_json::from_slice(json).ok()
    }
}
