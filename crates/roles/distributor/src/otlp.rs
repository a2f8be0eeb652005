//! Handles the parts of an OTLP request around its messages: the version header (opentelemetry-proto 1.12) and the memory budget of a
//! request. The messages are decoded by [`flamelake_formats::otlp`].

use bytes::Bytes;
use flamelake_formats::otlp::{MemoryBudget, UndecodedExportRequest, decode_export_request};
use flamelake_formats::{DecodedRequestBody, RefusedProfiles};
use flamelake_model::StatusError;
use flamelake_rpc::{RequestMemoryAccount, metered};
use http::HeaderMap;

/// The header that states the OTLP profiles version. The name is in lower case, as gRPC metadata requires.
const HEADER: &str = "otlp-profiles-development-version";
const SUPPORTED: &str = "1";
/// Maximum length of a header value that is quoted in an error message.
const CHARS_MAX: usize = 32;

struct RequestBudget(RequestMemoryAccount);

impl MemoryBudget for RequestBudget {
    fn decode<M: prost::Message + Default>(&self, bytes: Bytes) -> Result<M, String> {
        metered::decode_within_memory_limit(bytes, &self.0).map_err(|error| error.message)
    }

    fn take(&self, bytes: usize) -> Result<(), String> {
        self.0.reserve_bytes(bytes).map_err(|error| error.message)
    }
}

/// Decodes all profiles of an OTLP export request, and counts their memory against the current request's limit.
pub(crate) fn decode_batch(
    raw: &UndecodedExportRequest,
    is_newest: bool,
    now_ns: i64,
) -> Result<DecodedRequestBody, StatusError> {
    decode_export_request(raw, is_newest, now_ns, &RequestBudget(RequestMemoryAccount::current()))
}

/// Returns the message for the client about the resources that the decoder has refused. It gives the cause of the first.
pub(crate) fn describe_refused(refused: &[RefusedProfiles]) -> Option<String> {
    let [RefusedProfiles { service, message, .. }, others @ ..] = refused else { return None };
    let more = if others.is_empty() { String::new() } else { format!("; and {} more resources", others.len()) };
    Some(format!("the profiles of a resource of the service {service:?} were refused: {message}{more}"))
}

/// Refuses unsupported versions and malformed version headers before the body is decoded.
pub(crate) fn check_version(headers: &HeaderMap) -> Result<(), StatusError> {
    let refused = |problem_and_advice: String| {
        StatusError::invalid_argument(format!(
            "the OTLP request was refused because of its header OTLP-Profiles-Development-Version. The header {problem_and_advice}"
        ))
    };
    let mut values = headers.get_all(HEADER).iter();
    let Some(value) = values.next() else { return Ok(()) };
    if values.next().is_some() {
        return Err(refused("was sent more than once: send it once, or leave it out for version 1".to_owned()));
    }
    let text = String::from_utf8_lossy(value.as_bytes());
    let quoted: String = text.chars().take(CHARS_MAX).collect();
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.is_empty() && !text.starts_with('0');
    match &*text {
        SUPPORTED => Ok(()),
        _ if is_number => Err(refused(format!(
            "has the value {quoted}, which is not supported here: the supported version is {SUPPORTED}"
        ))),
        _ => Err(refused(format!("must be a whole number of at least 1, without leading zeros: got {quoted:?}"))),
    }
}

/// Explains why there is no route for `path`, if it is one of OTLP's first version of profiles, over gRPC or HTTP.
pub fn explain_old_otlp_path(path: &str) -> Option<String> {
    const ADVICE: &str = "this request has the version v1experimental of OTLP profiles, which is not supported: upgrade the profiler or \
                          collector to one that sends v1development of opentelemetry-proto 1.7 or later";
    let is_old = path.contains(".profiles.v1experimental.") || path.ends_with("/v1experimental/profiles");
    is_old.then(|| ADVICE.to_owned())
}

/// Whether the request has a version header. If so, it uses the newest message layout, and the decoder need not detect it.
pub(crate) fn has_version_header(headers: &HeaderMap) -> bool {
    headers.contains_key(HEADER)
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn checked(values: &[&str]) -> Result<(), String> {
        let value = |text: &&str| (HeaderName::from_static(HEADER), HeaderValue::from_str(text).unwrap());
        let mut headers = HeaderMap::new();
        for (name, value) in values.iter().map(value) {
            headers.append(name, value);
        }
        check_version(&headers).map_err(|error| error.message)
    }

    #[test]
    fn only_version_1_or_none_is_read() {
        assert_eq!(checked(&[]), Ok(()));
        assert_eq!(checked(&["1"]), Ok(()));
        for other in ["2", "10", "18446744073709551616"] {
            assert!(checked(&[other]).unwrap_err().contains("is not supported here"), "{other}");
        }
        for malformed in ["", "0", "01", "+1", "-1", "1.0", "v1", "1, 1", "one", "1 "] {
            assert!(checked(&[malformed]).unwrap_err().contains("must be a whole number"), "{malformed}");
        }
        assert!(checked(&["1", "1"]).unwrap_err().contains("more than once"));
    }
}
