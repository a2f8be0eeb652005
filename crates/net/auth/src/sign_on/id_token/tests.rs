//! Tests of which ID tokens are accepted. They sign with `aws-lc-rs` directly, so that they can also build invalid tokens.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaKeyPair};
use aws_lc_rs::{hmac, rsa};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

use super::*;

const EXPECTED: ExpectedClaims<'static> =
    ExpectedClaims { issuer: "https://sso", client_id: "flamelake", nonce: "n", unix_seconds: 1000 };

/// Builds a token from valid claims, with the fields of `change` added or replaced.
fn build_token(header: Value, change: Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let mut claims = json!({"iss": "https://sso", "aud": ["flamelake"], "exp": 1000, "nonce": "n", "sub": "ann"});
    claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(sign(signed.as_bytes())))
}

fn key_set(keys: Value) -> KeySet {
    serde_json::from_value(json!({ "keys": keys })).unwrap()
}

/// An elliptic-curve key, published with the id `a`.
struct EcSigner {
    pair: EcdsaKeyPair,
    keys: KeySet,
}

impl EcSigner {
    fn new(algorithm: &'static EcdsaSigningAlgorithm, curve: &str) -> Self {
        let pair = EcdsaKeyPair::generate(algorithm).unwrap();
        let point = &pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let [x, y] = [x, y].map(|part| URL_SAFE_NO_PAD.encode(part));
        let keys = key_set(json!([
            {"kty": "EC", "kid": "a", "use": "enc", "x": x, "y": y},
            {"kty": "EC", "kid": "a", "use": "sig", "crv": curve, "x": x, "y": y},
        ]));
        Self { pair, keys }
    }

    fn p256() -> Self {
        Self::new(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, "P-256")
    }

    fn token(&self, header: Value, change: Value) -> String {
        build_token(header, change, |signed| self.pair.sign(&SystemRandom::new(), signed).unwrap().as_ref().to_vec())
    }

    /// Verifies an ES256 token with additional header fields and changed claims. Returns `ok` or the error message.
    fn outcome(&self, mut header: Value, change: Value) -> String {
        header["alg"] = json!("ES256");
        self.keys.verify(&self.token(header, change), EXPECTED).map_or_else(|error| error.to_string(), |_| "ok".into())
    }
}

#[test]
fn only_a_signed_token_for_us_counts() {
    let signer = EcSigner::p256();
    let keys = &signer.keys;
    let token = |header, change| signer.token(header, change);
    let head = || json!({"alg": "ES256", "kid": "a"});
    assert_eq!(keys.verify(&token(head(), json!({})), EXPECTED).unwrap()["sub"], "ann");
    assert!(keys.verify(&token(json!({"alg": "ES256"}), json!({"aud": "flamelake"})), EXPECTED).is_ok());
    for (head, change, reason) in [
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
        let error = keys.verify(&token(head, change), EXPECTED).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}, not {reason}");
    }
    let good = token(head(), json!({}));
    let other = token(head(), json!({"sub": "bob"}));
    let mixed = format!("{}.{}", good.rsplit_once('.').unwrap().0, other.rsplit_once('.').unwrap().1);
    assert!(keys.verify(&mixed, EXPECTED).unwrap_err().to_string().contains("signature"));
    for nonsense in ["", ".", "..", "a.b.c", &good[..good.len() / 2]] {
        assert!(keys.verify(nonsense, EXPECTED).is_err(), "{nonsense}");
    }
}

#[test]
fn every_rsa_algorithm_is_verified() {
    let pair = RsaKeyPair::generate(rsa::KeySize::Rsa2048).unwrap();
    let public = rsa::PublicKeyComponents::<Vec<u8>>::from(pair.public_key());
    let [n, e] = [public.n, public.e].map(|number| URL_SAFE_NO_PAD.encode(number));
    let keys = key_set(json!([{"kty": "unknown", "kid": "b"}, {"kty": "RSA", "kid": "a", "n": n, "e": e}]));
    let algorithms: [(&str, &'static dyn signature::RsaEncoding); 6] = [
        ("RS256", &signature::RSA_PKCS1_SHA256),
        ("RS384", &signature::RSA_PKCS1_SHA384),
        ("RS512", &signature::RSA_PKCS1_SHA512),
        ("PS256", &signature::RSA_PSS_SHA256),
        ("PS384", &signature::RSA_PSS_SHA384),
        ("PS512", &signature::RSA_PSS_SHA512),
    ];
    for (signed_with, encoding) in algorithms {
        for (declared, _) in algorithms {
            let token = build_token(json!({"alg": declared, "kid": "a"}), json!({}), |signed| {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(encoding, &SystemRandom::new(), signed, &mut signature).unwrap();
                signature
            });
            assert_eq!(keys.verify(&token, EXPECTED).is_ok(), declared == signed_with, "{signed_with} as {declared}");
        }
    }
}

#[test]
fn es384_is_verified_with_its_own_curve() {
    let signer = EcSigner::new(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, "P-384");
    assert!(signer.keys.verify(&signer.token(json!({"alg": "ES384"}), json!({})), EXPECTED).is_ok());
    assert_eq!(signer.outcome(json!({}), json!({})), "the ID token's signature is invalid");
}

#[test]
fn other_algorithms_are_refused_even_with_a_correct_signature() {
    let pair = Ed25519KeyPair::generate().unwrap();
    let secret = hmac::Key::new(hmac::HMAC_SHA256, b"published");
    let keys = key_set(json!([
        {"kty": "OKP", "kid": "ed", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(pair.public_key())},
        {"kty": "oct", "kid": "shared", "k": URL_SAFE_NO_PAD.encode("published")},
        {"kty": "RSA", "kid": "rsa", "n": "AQAB", "e": "AQAB"},
    ]));
    for token in [
        build_token(json!({"alg": "EdDSA", "kid": "ed"}), json!({}), |signed| pair.sign(signed).as_ref().to_vec()),
        build_token(json!({"alg": "HS256", "kid": "shared"}), json!({}), |signed| {
            hmac::sign(&secret, signed).as_ref().to_vec()
        }),
        build_token(json!({"alg": "none", "kid": "rsa"}), json!({}), |_| Vec::new()),
        EcSigner::p256().token(json!({"alg": "ES256", "kid": "rsa"}), json!({})),
    ] {
        let error = keys.verify(&token, EXPECTED).unwrap_err().to_string();
        assert!(error.contains("not supported"), "{error}");
    }
}

#[test]
fn a_token_is_valid_from_nbf_until_exp_with_leeway() {
    let signer = EcSigner::p256();
    for (change, expected) in [
        (json!({"nbf": 900}), "ok"),
        (json!({"nbf": null}), "ok"),
        (json!({"nbf": 1060, "exp": 2000}), "ok"),
        (json!({"nbf": 1061, "exp": 2000}), "the ID token is not valid yet"),
        (json!({"nbf": "1061", "exp": 2000}), "the ID token's nbf claim is not a number"),
        (json!({"exp": 940}), "ok"),
        (json!({"exp": 940.5}), "ok"),
        (json!({"exp": 939.5}), "the ID token has expired"),
    ] {
        assert_eq!(signer.outcome(json!({}), change.clone()), expected, "{change}");
    }
}

#[test]
fn an_unknown_header_is_ignored_unless_it_is_critical() {
    let signer = EcSigner::p256();
    assert_eq!(signer.outcome(json!({"ver": 2, "vendor": {"region": "eu"}}), json!({})), "ok");
    for header in [json!({"ver": 2, "crit": ["ver"]}), json!({"crit": []})] {
        assert_eq!(
            signer.outcome(header, json!({})),
            "the ID token's `crit` header requires a JWT extension that Flamelake does not support: configure the OpenID Connect provider to issue ID tokens without that header"
        );
    }
}

#[test]
fn there_may_be_several_audiences_but_only_one_issuer() {
    let signer = EcSigner::p256();
    for (change, expected) in [
        (json!({"aud": ["other", "flamelake"], "azp": "flamelake"}), "ok"),
        (json!({"aud": null}), "the ID token was issued for another client than auth.oidc.client-id"),
        (json!({"iss": ["https://sso"]}), "the ID token is from another issuer than auth.oidc.issuer-url"),
        (json!({"iss": null}), "the ID token is from another issuer than auth.oidc.issuer-url"),
    ] {
        assert_eq!(signer.outcome(json!({}), change.clone()), expected, "{change}");
    }
}
