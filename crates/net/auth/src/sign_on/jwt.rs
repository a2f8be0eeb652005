//! ID tokens: claims about a person, signed by a key that the provider lists (RFC 7515 and 7517, OpenID Connect Core section 3.1.3.7). They come
//! from the provider itself and not by way of the browser, so that the signature is the second proof and not the only one.

use anyhow::{Context as _, bail, ensure};
use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Clocks differ.
const LEEWAY_SECONDS: i64 = 60;

/// What the provider signs with.
#[derive(Debug, Deserialize)]
pub(super) struct Keys {
    keys: Vec<Key>,
}

/// Numbers and points in base64.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Key {
    kid: Option<String>,
    kty: String,
    #[serde(rename = "use")]
    used_for: Option<String>,
    n: String,
    e: String,
    x: String,
    y: String,
}

#[derive(Deserialize)]
struct Head {
    alg: String,
    kid: Option<String>,
}

/// What a token must say.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
    pub(super) unix_seconds: i64,
}

impl Keys {
    /// `None`: it is signed by a key that is not listed, or not yet.
    fn find(&self, head: &Head) -> Option<&Key> {
        let mut signing = self.keys.iter().filter(|key| key.used_for.as_deref().is_none_or(|used| used == "sig"));
        signing.find(|key| head.kid.is_none() || key.kid == head.kid)
    }

    /// Is the token's key listed?
    pub(super) fn have_key_of(&self, token: &str) -> bool {
        parts(token).is_ok_and(|(head, ..)| self.find(&head).is_some())
    }

    /// The claims of a token that is signed and for us.
    pub(super) fn claims(&self, token: &str, expected: Expected<'_>) -> anyhow::Result<Map<String, Value>> {
        let (head, signed, payload, signature) = parts(token)?;
        let key = self.find(&head).context("it is signed by a key that the provider does not list")?;
        key.verify(&head.alg, signed.as_bytes(), &signature)?;
        let claims: Map<String, Value> = serde_json::from_slice(&payload)?;
        check(&claims, expected)?;
        Ok(claims)
    }
}

/// Head, what is signed, payload, signature.
fn parts(token: &str) -> anyhow::Result<(Head, &str, Vec<u8>, Vec<u8>)> {
    let (signed, signature) = token.rsplit_once('.').context("it is not a JWT")?;
    let (head, payload) = signed.split_once('.').context("it is not a JWT")?;
    let head = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(head)?)?;
    Ok((head, signed, URL_SAFE_NO_PAD.decode(payload)?, URL_SAFE_NO_PAD.decode(signature)?))
}

impl Key {
    /// Only algorithms with a key that others do not have: neither `none` nor shared secrets.
    fn verify(&self, algorithm: &str, signed: &[u8], signature: &[u8]) -> anyhow::Result<()> {
        let is_good = match (self.kty.as_str(), algorithm) {
            ("RSA", "RS256") => self.rsa(&signature::RSA_PKCS1_2048_8192_SHA256, signed, signature)?,
            ("RSA", "RS384") => self.rsa(&signature::RSA_PKCS1_2048_8192_SHA384, signed, signature)?,
            ("RSA", "RS512") => self.rsa(&signature::RSA_PKCS1_2048_8192_SHA512, signed, signature)?,
            ("RSA", "PS256") => self.rsa(&signature::RSA_PSS_2048_8192_SHA256, signed, signature)?,
            ("RSA", "PS384") => self.rsa(&signature::RSA_PSS_2048_8192_SHA384, signed, signature)?,
            ("RSA", "PS512") => self.rsa(&signature::RSA_PSS_2048_8192_SHA512, signed, signature)?,
            ("EC", "ES256") => self.point(&signature::ECDSA_P256_SHA256_FIXED, signed, signature)?,
            ("EC", "ES384") => self.point(&signature::ECDSA_P384_SHA384_FIXED, signed, signature)?,
            (kind, algorithm) => {
                bail!("it is signed by {algorithm:?} with a key of kind {kind:?}, which is not supported")
            }
        };
        ensure!(is_good, "its signature is wrong");
        Ok(())
    }

    fn rsa(&self, parameters: &'static RsaParameters, signed: &[u8], signature: &[u8]) -> anyhow::Result<bool> {
        let (n, e) = (URL_SAFE_NO_PAD.decode(&self.n)?, URL_SAFE_NO_PAD.decode(&self.e)?);
        Ok(RsaPublicKeyComponents { n, e }.verify(parameters, signed, signature).is_ok())
    }

    fn point(
        &self,
        curve: &'static dyn VerificationAlgorithm,
        signed: &[u8],
        signature: &[u8],
    ) -> anyhow::Result<bool> {
        // Uncompressed: both coordinates behind a 4.
        let point = [vec![4], URL_SAFE_NO_PAD.decode(&self.x)?, URL_SAFE_NO_PAD.decode(&self.y)?].concat();
        Ok(UnparsedPublicKey::new(curve, point).verify(signed, signature).is_ok())
    }
}

fn check(claims: &Map<String, Value>, expected: Expected<'_>) -> anyhow::Result<()> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    ensure!(text("iss") == Some(expected.issuer), "it is of another issuer");
    let is_for_us = match claims.get("aud") {
        Some(Value::String(audience)) => audience == expected.client_id,
        Some(Value::Array(audiences)) => audiences.iter().any(|audience| audience == expected.client_id),
        _ => false,
    };
    ensure!(is_for_us && text("azp").is_none_or(|client| client == expected.client_id), "it is for another client");
    let expires = claims.get("exp").and_then(Value::as_f64).context("it says not when it expires")?;
    ensure!((expected.unix_seconds - LEEWAY_SECONDS) as f64 <= expires, "it has expired");
    ensure!(text("nonce") == Some(expected.nonce), "it is of another sign-in");
    ensure!(text("sub").is_some_and(|subject| !subject.is_empty()), "it does not name a user");
    Ok(())
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
    use serde_json::json;

    use super::*;

    const EXPECTED: Expected<'static> =
        Expected { issuer: "https://sso", client_id: "flamelake", nonce: "n", unix_seconds: 1000 };

    #[test]
    fn only_a_signed_token_for_us_counts() {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8.as_ref()).unwrap();
        let point = pair.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
        let keys = json!({"keys": [
            {"kty": "EC", "kid": "a", "use": "enc", "x": x, "y": y}, {"kty": "EC", "kid": "a", "use": "sig", "crv": "P-256", "x": x, "y": y},
        ]});
        let keys: Keys = serde_json::from_value(keys).unwrap();
        let token = |head: Value, change: Value| {
            let mut claims =
                json!({"iss": "https://sso", "aud": ["flamelake"], "exp": 1000, "nonce": "n", "sub": "ann"});
            claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let signed = [head, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
            let signature = pair.sign(&random, signed.as_bytes()).unwrap();
            format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
        };
        let head = || json!({"alg": "ES256", "kid": "a"});
        assert_eq!(keys.claims(&token(head(), json!({})), EXPECTED).unwrap()["sub"], "ann");
        assert!(keys.claims(&token(json!({"alg": "ES256"}), json!({"aud": "flamelake"})), EXPECTED).is_ok());
        assert!(!keys.have_key_of(&token(json!({"alg": "ES256", "kid": "b"}), json!({}))));
        for (head, change, told) in [
            (json!({"alg": "none", "kid": "a"}), json!({}), "not supported"),
            (json!({"alg": "HS256", "kid": "a"}), json!({}), "not supported"),
            (json!({"alg": "ES256", "kid": "b"}), json!({}), "does not list"),
            (head(), json!({"iss": "https://other"}), "another issuer"),
            (head(), json!({"aud": "other"}), "another client"),
            (head(), json!({"azp": "other"}), "another client"),
            (head(), json!({"exp": 939}), "expired"),
            (head(), json!({"exp": null}), "expires"),
            (head(), json!({"nonce": "m"}), "another sign-in"),
            (head(), json!({"sub": ""}), "does not name a user"),
        ] {
            let error = keys.claims(&token(head, change), EXPECTED).unwrap_err().to_string();
            assert!(error.contains(told), "{error}, not {told}");
        }
        let (good, other) = (token(head(), json!({})), token(head(), json!({"sub": "bob"})));
        let mixed = format!("{}.{}", good.rsplit_once('.').unwrap().0, other.rsplit_once('.').unwrap().1);
        assert!(keys.claims(&mixed, EXPECTED).unwrap_err().to_string().contains("signature"));
        for nonsense in ["", ".", "..", "a.b.c", &good[..good.len() / 2]] {
            assert!(keys.claims(nonsense, EXPECTED).is_err() && !keys.have_key_of(nonsense), "{nonsense}");
        }
    }
}
