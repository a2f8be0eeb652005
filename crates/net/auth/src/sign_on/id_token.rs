//! Verifies ID tokens: claims about a user, signed with one of the provider's published keys (OpenID Connect Core, section 3.1.3.7).
//!
//! The server fetches each token directly from the provider, not through the browser, so the signature is a second proof of its origin.
//! `jsonwebtoken` parses the token, checks its `crit` header and verifies the signature. The claims are checked here, because that crate
//! reads the system clock, does not know `azp` or `nonce`, and accepts a list of issuers.

use anyhow::{Context as _, anyhow, bail, ensure};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde_json::{Map, Value};

/// How many seconds the clocks of the provider and this server may differ when a token's validity period (`exp` and `nbf`) is checked.
const LEEWAY_SECONDS: i64 = 60;

/// The provider's public keys (a JWK set, RFC 7517).
#[derive(Debug, Deserialize)]
pub(super) struct KeySet {
    keys: Vec<PublicKey>,
}

/// An RSA key (`n`, `e`) or an elliptic-curve key (`x`, `y`), in URL-safe base64.
///
/// Every field is optional, so that an incomplete key or one of an unknown type does not make the whole set unreadable.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PublicKey {
    kid: Option<String>,
    kty: String,
    #[serde(rename = "use")]
    used_for: Option<String>,
    n: String,
    e: String,
    x: String,
    y: String,
}

/// The values that the claims of a token must match.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpectedClaims<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
    /// The current time, in Unix seconds.
    pub(super) unix_seconds: i64,
}

impl KeySet {
    /// Returns the signing key that the header names, or the first signing key if the header has no `kid`.
    fn find(&self, header: &Header) -> Option<&PublicKey> {
        let mut signing = self.keys.iter().filter(|key| key.used_for.as_deref().is_none_or(|used| used == "sig"));
        signing.find(|key| header.kid.is_none() || key.kid == header.kid)
    }

    /// Returns the claims of the token if it is correctly signed and they match `expected`.
    pub(super) fn verify(&self, token: &str, expected: ExpectedClaims<'_>) -> anyhow::Result<Map<String, Value>> {
        // This also fails if the header names an algorithm that `jsonwebtoken` does not know, such as `none`.
        let header = jsonwebtoken::decode_header(token)
            .context("the ID token is not a JWT, or its algorithm is not supported. Configure the OpenID Connect provider to issue unencrypted JWTs signed with RS256 or ES256")?;
        let key = self.find(&header).context("the ID token is signed by a key that the provider does not list")?;
        let decoded = jsonwebtoken::decode(token, &key.for_algorithm(header.alg)?, &signature_only(header.alg));
        let decoded = decoded.map_err(|error| match error.kind() {
            ErrorKind::InvalidSignature => anyhow!("the ID token's signature is invalid"),
            ErrorKind::InvalidToken if header.crit.is_some() => anyhow!("the ID token's `crit` header requires a JWT extension that Flamelake does not support: configure the OpenID Connect provider to issue ID tokens without that header"),
            _ => error.into(),
        })?;
        check_claims(&decoded.claims, expected)?;
        Ok(decoded.claims)
    }
}

impl PublicKey {
    /// Converts this public key into a key that verifies signatures of `algorithm`. Fails unless the algorithm is RSA or ECDSA and matches
    /// the key's type. HMAC is refused, because it would use the published key as the secret, so anybody could sign.
    fn for_algorithm(&self, algorithm: Algorithm) -> anyhow::Result<DecodingKey> {
        Ok(match (self.kty.as_str(), algorithm.family()) {
            ("RSA", AlgorithmFamily::Rsa) => DecodingKey::from_rsa_components(&self.n, &self.e)?,
            ("EC", AlgorithmFamily::Ec) => DecodingKey::from_ec_components(&self.x, &self.y)?,
            (kind, _) => {
                bail!(
                    "the ID token's combination of signing algorithm \"{algorithm:?}\" and key type {kind:?} is not supported: configure the OpenID Connect provider to sign ID tokens with RSA (such as RS256) or ECDSA (such as ES256)"
                )
            }
        })
    }
}

/// Switches off the claim checks of `jsonwebtoken`, which [`check_claims`] replaces.
fn signature_only(algorithm: Algorithm) -> Validation {
    let mut validation = Validation::new(algorithm);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_nbf = false;
    validation.validate_aud = false;
    validation
}

fn check_claims(claims: &Map<String, Value>, expected: ExpectedClaims<'_>) -> anyhow::Result<()> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    ensure!(text("iss") == Some(expected.issuer), "the ID token is from another issuer than auth.oidc.issuer-url");
    let is_for_us = match claims.get("aud") {
        Some(Value::String(audience)) => audience == expected.client_id,
        Some(Value::Array(audiences)) => audiences.iter().any(|audience| audience == expected.client_id),
        _ => false,
    };
    ensure!(
        is_for_us && text("azp").is_none_or(|client| client == expected.client_id),
        "the ID token was issued for another client than auth.oidc.client-id"
    );
    let expires =
        claims.get("exp").and_then(Value::as_f64).context("the ID token does not state when it expires (exp)")?;
    ensure!((expected.unix_seconds - LEEWAY_SECONDS) as f64 <= expires, "the ID token has expired");
    if let Some(not_before) = claims.get("nbf").filter(|value| !value.is_null()) {
        let not_before = not_before.as_f64().context("the ID token's nbf claim is not a number")?;
        ensure!(not_before <= (expected.unix_seconds + LEEWAY_SECONDS) as f64, "the ID token is not valid yet");
    }
    ensure!(text("nonce") == Some(expected.nonce), "the ID token's nonce belongs to another sign-in");
    ensure!(text("sub").is_some_and(|subject| !subject.is_empty()), "the ID token does not name a user (sub)");
    Ok(())
}

#[cfg(test)]
mod tests;
