//! Reads the credentials of a request: `Authorization: Bearer TOKEN`, `Basic` with the token as password (as agents send it), or the
//! session cookie.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flamelake_model::StatusError;
use http::{HeaderMap, HeaderValue, header};

use crate::tenant::{TENANT_HEADER, TenancyMode, unauthenticated};

/// The maximum length of a token. A user's session, which can be sent as a token, is the longest kind.
pub(crate) const TOKEN_BYTES_MAX: usize = 4096;
/// The cookie that holds the session of a signed-in user.
pub(crate) const SESSION_COOKIE: &str = "flamelake_session";

/// Returns the token of the request's single `Authorization` header. Errors never quote the header, because it may contain a secret.
pub(crate) fn token(headers: &HeaderMap) -> Result<Vec<u8>, StatusError> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next().ok_or_else(|| {
        unauthenticated("a token is needed: send Authorization: Bearer TOKEN, or Basic with the token as password")
    })?;
    if values.next().is_some() {
        return Err(unauthenticated("the request has more than one Authorization header: send only one"));
    }
    parse(value.as_bytes()).ok_or_else(|| {
        unauthenticated(
            "the Authorization header is not understood: send Bearer TOKEN, or Basic with the token as password",
        )
    })
}

/// Moves the credentials of Datadog's profilers into the `Authorization` and tenant headers (docs/agents.md#datadog). These profilers
/// cannot set custom headers. Some send the user and password of their URL, the Java profiler sends `DD_API_KEY`, and the Node.js profiler
/// sends only `DD_EXTERNAL_ENV`.
pub fn normalise_datadog_auth_headers(headers: &mut HeaderMap, tenancy: TenancyMode) {
    let key = headers.remove("dd-api-key");
    let environment = headers.remove("datadog-external-env");
    let entries = environment.iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut keys = entries
        .filter_map(|entry| entry.trim_ascii().strip_prefix(b"flamelake="))
        .chain(key.iter().map(HeaderValue::as_bytes));
    if let Some(key) = keys.next().filter(|key| !key.is_empty()) {
        let pair = if key.contains(&b':') { key.to_vec() } else { [b":", key].concat() };
        let mut basic =
            HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).expect("base64 is valid in a header");
        basic.set_sensitive(true);
        headers.entry(header::AUTHORIZATION).or_insert(basic);
    }
    if let Some(user) = find_basic_user(headers).filter(|_| tenancy == TenancyMode::Multi) {
        headers.entry(TENANT_HEADER).or_insert(user);
    }
}

/// Returns the user name of basic authentication, if both it and the password are non-empty. A user name without a password could be a
/// misplaced token.
fn find_basic_user(headers: &HeaderMap) -> Option<HeaderValue> {
    let pair = STANDARD.decode(headers.get(header::AUTHORIZATION)?.as_bytes().strip_prefix(b"Basic ")?).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':').filter(|at| *at > 0 && at + 1 < pair.len())?;
    HeaderValue::from_bytes(&pair[..colon]).ok()
}

/// Returns the value of the session cookie.
pub(crate) fn session(headers: &HeaderMap) -> Option<&str> {
    find_cookie(headers, SESSION_COOKIE)
}

/// Returns the value of the first cookie with this name.
pub fn find_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    cookies(headers).find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// Returns the names and values of all cookies, in the order of the request.
pub(crate) fn cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let values = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(';')).filter_map(|pair| pair.trim().split_once('='))
}

/// Removes the session cookie and keeps all other cookies.
pub(crate) fn remove_session(headers: &mut HeaderMap) {
    if session(headers).is_none() {
        return;
    }
    let values = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs = values.flat_map(|value| value.split(';')).map(str::trim);
    let others: Vec<_> = pairs.filter(|pair| pair.split('=').next() != Some(SESSION_COOKIE)).collect();
    let others = HeaderValue::from_str(&others.join("; ")).ok().filter(|value| !value.is_empty());
    headers.remove(header::COOKIE);
    headers.extend(others.map(|others| (header::COOKIE, others)));
}

/// Extracts the token from a `Bearer` or `Basic` header value. Returns `None` if the value is malformed, or the token is empty or too long.
pub(crate) fn parse(value: &[u8]) -> Option<Vec<u8>> {
    let space = value.iter().position(|byte| *byte == b' ')?;
    let scheme = &value[..space];
    let rest = value[space..].trim_ascii();
    let token = if scheme.eq_ignore_ascii_case(b"bearer") {
        rest.to_vec()
    } else if scheme.eq_ignore_ascii_case(b"basic") {
        // The value is `user:token` in base64. Refuse an oversized value before decoding it. The limit leaves room for the user name, and
        // for base64 making the text a third longer.
        let pair = (rest.len() <= 4 * TOKEN_BYTES_MAX).then(|| STANDARD.decode(rest).ok()).flatten()?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        pair[colon + 1..].to_vec()
    } else {
        return None;
    };
    (!token.is_empty() && token.len() <= TOKEN_BYTES_MAX).then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_schemes_bring_the_token() {
        for (value, token) in [
            ("Bearer abc", Some("abc")),
            ("bearer  abc ", Some("abc")),
            // These values decode to `user:abc`, `:abc` and `user:a:c`.
            ("Basic dXNlcjphYmM=", Some("abc")),
            ("BASIC OmFiYw==", Some("abc")),
            ("Basic dXNlcjphOmM=", Some("a:c")),
            // These values decode to `user` (no colon) and `user:` (no password).
            ("Basic dXNlcg==", None),
            ("Basic dXNlcjo=", None),
            ("Basic !!!", None),
            ("Bearer", None),
            ("Bearer ", None),
            ("Digest abc", None),
            ("abc", None),
            ("", None),
        ] {
            assert_eq!(parse(value.as_bytes()).as_deref(), token.map(str::as_bytes), "{value}");
        }
        assert!(parse(format!("Bearer {}", "x".repeat(TOKEN_BYTES_MAX + 1)).as_bytes()).is_none());
    }

    #[test]
    fn errors_do_not_repeat_what_was_sent() {
        let mut headers = HeaderMap::new();
        assert!(token(&headers).unwrap_err().message.contains("Authorization"));
        headers.append(header::AUTHORIZATION, http::HeaderValue::from_static("Token s3cret"));
        assert!(!token(&headers).unwrap_err().message.contains("s3cret"));
        headers.append(header::AUTHORIZATION, http::HeaderValue::from_static("Bearer other"));
        assert_eq!(
            token(&headers).unwrap_err().message,
            "the request has more than one Authorization header: send only one"
        );
    }

    #[test]
    fn only_our_session_is_hidden() {
        let mut headers = HeaderMap::new();
        for cookies in ["a=1; flamelake_session=fls_x; b=2", "c=3"] {
            headers.append(header::COOKIE, HeaderValue::from_static(cookies));
        }
        assert_eq!(session(&headers), Some("fls_x"));
        remove_session(&mut headers);
        assert_eq!(headers[header::COOKIE], "a=1; b=2; c=3");
        assert_eq!(session(&headers), None);
    }

    #[test]
    fn fuzz_authorization() {
        let corpus = [&b"Bearer abc"[..], b"Basic dXNlcjphYmM=", b"basic OmFiYw=="].map(<[u8]>::to_vec);
        flamelake_testkit::fuzz::fuzz_with_mutations("fuzz_authorization", &corpus, |input| {
            if let Some(token) = parse(input) {
                assert!(!token.is_empty() && token.len() <= TOKEN_BYTES_MAX);
            }
        });
    }
}
