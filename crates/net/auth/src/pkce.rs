//! Proof Key for Code Exchange (PKCE, RFC 7636). A sign-in starts with a challenge, and only the client that started it knows the matching
//! verifier, which is required to redeem the code.

use std::io;

use aws_lc_rs::digest;
use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Returns 256 random bits as URL-safe text, for a verifier or another value that must be unguessable.
pub fn random_url_safe_text() -> io::Result<String> {
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("the operating system's random number generator failed"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Returns the challenge for a verifier (method S256). The verifier cannot be derived from it.
pub fn pkce_challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, verifier.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7636, appendix B.
    #[test]
    fn a_verifier_has_one_challenge() {
        let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
        assert_eq!(pkce_challenge(verifier), "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }

    #[test]
    fn no_two_texts_are_alike() {
        let [one, other] = [(); 2].map(|()| random_url_safe_text().unwrap());
        assert!(one != other && one.len() == 43, "{one} {other}");
    }
}
