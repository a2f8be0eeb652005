//! Turns an error of the `object_store` client into one line that begins with advice for the operator.
//!
//! Each error in the client's chain repeats the text of its cause, and the innermost one holds the XML of the response.
//! The client does not export the types of that chain, so the status and the error code are parsed from the innermost
//! text. The outer texts are never searched, because they contain keys, which include names that users chose.

use std::error::Error;

/// The text that precedes the HTTP status in the client's message for a failed request.
pub(crate) const STATUS_PREFIX: &str = "Server returned non-2xx status code: ";
/// The text that precedes the HTTP method and the URL in the client's message.
const REQUEST_PREFIX: &str = "Error performing ";
/// Maximum length of a response body in a message. A proxy may send a whole web page.
const BODY_CHARS_MAX: usize = 500;

const MISSING_BUCKET: &str = "the bucket does not exist: create it, or correct its name in the settings";

/// A failed request to the object store, described in one line. It deliberately has no underlying error (`Error::source`), so that printing
/// a chain of errors does not repeat the store's response.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Failure {
    text: String,
    /// Whether the same request can succeed if it is retried.
    pub(crate) is_transient: bool,
    /// Whether the store responded with status 429.
    pub(crate) is_throttled: bool,
    /// Whether the store calls the request invalid or unsupported.
    pub(crate) is_bad_request: bool,
}

impl Failure {
    pub(crate) fn new(error: &object_store::Error) -> Self {
        use object_store::Error::{Generic, JoinError};
        let cause = RootCause::from_error(error);
        let description = cause.describe(error);
        Self {
            text: cause.advice(error).map_or_else(|| description.clone(), |advice| format!("{advice} ({description})")),
            is_transient: matches!(error, Generic { .. } | JoinError { .. }),
            is_throttled: cause.status() == Some(429),
            is_bad_request: cause.is_unsupported()
                || matches!(cause.code(), Some("InvalidArgument" | "InvalidRequest")),
        }
    }
}

/// The innermost error of a chain: the response of the store, or the reason why there was no response.
#[derive(Debug)]
pub(crate) struct RootCause(String);

impl RootCause {
    pub(crate) fn from_error(error: &object_store::Error) -> Self {
        Self(chain(error).last().map(ToString::to_string).unwrap_or_default())
    }

    /// Returns the HTTP status of the response.
    pub(crate) fn status(&self) -> Option<u16> {
        self.0.strip_prefix(STATUS_PREFIX)?.get(..3)?.parse().ok()
    }

    /// Returns the error code in the XML of the response, such as `NoSuchKey`.
    pub(crate) fn code(&self) -> Option<&str> {
        self.element("Code")
    }

    /// Whether the store reports that the bucket is missing. It uses the same status as for a missing object.
    pub(crate) fn is_missing_bucket(&self) -> bool {
        matches!(self.code(), Some("NoSuchBucket" | "ContainerNotFound"))
    }

    /// Whether the store does not support this kind of request. Some S3-compatible stores omit parts of the API.
    pub(crate) fn is_unsupported(&self) -> bool {
        // "Cannot create buckets using a POST" is how Google Cloud Storage rejects a bulk delete (DeleteObjects) with the bucket name in
        // the path: <https://github.com/s3tools/s3cmd/issues/1222>.
        self.status() == Some(501)
            || matches!(self.code(), Some("NotImplemented" | "MethodNotAllowed"))
            || self.0.contains("Cannot create buckets using a POST")
    }

    /// Whether the store rejects the checksum header of an upload as unsupported. A checksum mismatch has a different
    /// error code.
    pub(crate) fn refuses_checksum(&self) -> bool {
        let is_refused = self.is_unsupported() || matches!(self.code(), Some("InvalidArgument" | "InvalidRequest"));
        // A bucket with Object Lock also mentions `x-amz-checksum` in its error, but to say that the checksum is required. Do not mistake
        // that for a rejection of the checksum.
        is_refused && self.0.to_ascii_lowercase().contains("x-amz-checksum") && !self.0.contains("is required")
    }

    fn element(&self, name: &str) -> Option<&str> {
        let (_, rest) = self.0.split_once(&format!("<{name}>"))?;
        Some(rest.split_once(&format!("</{name}>"))?.0.trim())
    }

    fn advice(&self, error: &object_store::Error) -> Option<&'static str> {
        let has = |text: &str| self.0.contains(text);
        Some(match (self.status(), self.code()) {
            _ if self.is_missing_bucket() => MISSING_BUCKET,
            (_, Some("SignatureDoesNotMatch")) => "the signature was refused: check storage.s3.secret-access-key",
            (_, Some("InvalidAccessKeyId")) => "the access key is unknown: check storage.s3.access-key-id",
            (_, Some("RequestTimeTooSkewed")) => "the clocks of this machine and the object store differ too much",
            (Some(401 | 403), _) => "access was denied: check the credentials and their permissions on the bucket",
            // An object store sends an error code with status 404, so a 404 without one suggests a wrong endpoint. Requiring `NotFound`
            // excludes a 404 from a request for credentials, which the client reports as a different error.
            (Some(404), None) if matches!(error, object_store::Error::NotFound { .. }) => {
                "the response does not come from an object store: check the endpoint"
            }
            (Some(429), _) => "the object store limits the rate of requests",
            (Some(_), _) => return None,
            _ if has("UnknownIssuer") => {
                "the certificate is signed by an unknown CA: set storage.s3.tls-ca-path, or add the CA to those of the machine"
            }
            _ if has("InvalidContentType") => "the endpoint does not use TLS: write it with http://",
            _ if has("Connection refused") => {
                "the connection was refused: check the address, and that the service is running"
            }
            _ if has("failed to lookup address") => "the host name was not found: check the endpoint",
            _ => return None,
        })
    }

    /// Returns the request and its outcome. For an error without an HTTP request, such as one of a local folder, it returns the chain of
    /// causes without repeated texts.
    fn describe(&self, error: &object_store::Error) -> String {
        let whole = chain(error).map(ToString::to_string).fold(String::new(), |whole, text| match whole.as_str() {
            "" => text,
            said if said.contains(&text) => whole,
            said => format!("{said}: {text}"),
        });
        let request = chain(error).filter_map(|error| request_of(&error.to_string())).last();
        match request {
            Some(request) => format!("{request}: {}", self.outcome()),
            None => whole,
        }
    }

    /// Returns the HTTP status with the error code and message of the response. If there was no response, returns the
    /// error's text unchanged.
    fn outcome(&self) -> String {
        let Some(response) = self.0.strip_prefix(STATUS_PREFIX) else { return self.0.clone() };
        let (status, body) = response.split_once(": ").unwrap_or((response, ""));
        let body = match self.code() {
            Some(_) => ["Code", "Message", "Details"].map(|name| self.element(name)).into_iter().flatten().collect(),
            None => vec![body],
        };
        let words = body.join(": ").split_whitespace().collect::<Vec<_>>().join(" ");
        match words.chars().take(BODY_CHARS_MAX).collect::<String>() {
            words if words.is_empty() => status.to_owned(),
            words => format!("{status}: {words}"),
        }
    }
}

fn chain(error: &object_store::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    let first: &(dyn Error + 'static) = error;
    std::iter::successors(Some(first), |&error| error.source())
}

/// Returns the method and the URL from a text such as `Error performing PUT http://host/key in 2ms - cause`.
fn request_of(text: &str) -> Option<String> {
    let mut words = text.strip_prefix(REQUEST_PREFIX)?.split(' ');
    let (method, url) = words.next().zip(words.next())?;
    method.bytes().all(|byte| byte.is_ascii_uppercase()).then(|| format!("{method} {url}"))
}
