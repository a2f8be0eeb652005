//! What a response must say besides its result: that the range was cut, that it has hourly sums, and which data was left out.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{FromRequestParts, Request as HttpRequest};
use axum::middleware::Next;
use axum::response::Response;
use flamelake_model::StatusError;
use flamelake_rpc::HttpError;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;

use crate::range_clamp::{self, RangeClamp};

/// The response header that has [the notices about the range](Notices::describe_range).
const RANGE_CUT_HEADER: HeaderName = HeaderName::from_static("x-flamelake-range-cut");
/// The response header that lists the data that an answer had to exclude.
pub const PARTIAL_HEADER: HeaderName = HeaderName::from_static("x-flamelake-partial");
/// The maximum length of the value of [`PARTIAL_HEADER`].
const PARTIAL_HEADER_BYTES_MAX: usize = 2048;

/// The notices of one request. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Notices(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    cut: Option<RangeClamp>,
    hourly_sums: Option<String>,
    /// Each query appends what it has left out, so an entry can occur several times.
    excluded: Vec<String>,
}

impl Notices {
    /// If a request has several ranges, the first one that was cut is reported.
    pub fn record_cut(&self, cut: Option<RangeClamp>) {
        let known = &mut self.0.lock().cut;
        *known = known.take().or(cut);
    }

    /// If a request runs several queries, the longest notice is kept.
    pub(crate) fn record_hourly_sums(&self, text: Option<&str>) {
        let known = &mut self.0.lock().hourly_sums;
        if text.map(str::len) > known.as_deref().map(str::len) {
            *known = text.map(str::to_owned);
        }
    }

    pub(crate) fn record_excluded(&self, excluded: Vec<String>) {
        self.0.lock().excluded.extend(excluded);
    }

    /// Lists the data that was left out so far, such as damaged blocks, in sorted order.
    pub fn list_excluded(&self) -> Vec<String> {
        self.list_excluded_by_query().into_iter().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Like [`Self::list_excluded`], but in the order of the queries, and with an entry for each query that has left the data out.
    pub fn list_excluded_by_query(&self) -> Vec<String> {
        self.0.lock().excluded.clone()
    }

    /// Says in one text how the range was cut, and how hourly sums affect it.
    pub fn describe_range(&self) -> Option<String> {
        let recorded = self.0.lock();
        range_clamp::join(recorded.cut.clone(), recorded.hourly_sums.clone())
    }

    /// Returns the response headers that report the notices about the range.
    pub fn to_headers(&self) -> HeaderMap {
        let value = self.describe_range().and_then(|text| HeaderValue::try_from(text).ok());
        value.map(|value| (RANGE_CUT_HEADER, value)).into_iter().collect()
    }
}

/// Returns the value of [`PARTIAL_HEADER`], or `None` if no data was excluded.
pub fn partial_header(excluded: &[String]) -> Option<HeaderValue> {
    if excluded.is_empty() {
        return None;
    }
    let text = excluded.join("; ");
    // A header value must be printable ASCII, and the notes can quote arbitrary text.
    let plain = text.chars().map(|char| if char == ' ' || char.is_ascii_graphic() { char } else { '?' });
    HeaderValue::try_from(plain.take(PARTIAL_HEADER_BYTES_MAX).collect::<String>()).ok()
}

/// A middleware that gives a plain HTTP request its notices, and adds their header to the response, also to an error.
pub async fn add_header(mut request: HttpRequest, next: Next) -> Response {
    let notices = Notices::default();
    request.extensions_mut().insert(notices.clone());
    let mut response = next.run(request).await;
    response.headers_mut().extend(notices.to_headers());
    response
}

/// What the handler of a plain HTTP route needs to begin its request.
#[derive(Debug)]
pub struct RequestHead {
    /// The request headers, which name the tenants.
    pub headers: HeaderMap,
    /// What the response must say besides its result.
    pub notices: Notices,
}

impl<S: Sync> FromRequestParts<S> for RequestHead {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, HttpError> {
        let notices = parts.extensions.get::<Notices>().cloned();
        let notices = notices
            .ok_or_else(|| StatusError::internal("internal error: this route has no notices; please report this"))?;
        Ok(Self { headers: parts.headers.clone(), notices })
    }
}

#[cfg(test)]
mod tests {
    use flamelake_config::Limits;
    use flamelake_model::{DAY_MS, TimestampMs};

    use super::*;
    use crate::limits::QueryLimits;

    #[test]
    fn the_header_belongs_to_its_request() {
        let now = 1000 * DAY_MS;
        let cut = |days| {
            RangeClamp::check(now - days * DAY_MS, now, TimestampMs(now), &QueryLimits::from_limits(&Limits::default()))
        };
        let long = Notices::default();
        let short = Notices::default();
        long.record_cut(cut(31));
        long.record_cut(cut(1));
        short.record_cut(cut(1));
        assert_eq!(long.to_headers()[RANGE_CUT_HEADER], cut(31).unwrap().to_string());
        assert!(short.to_headers().is_empty());
    }

    #[test]
    fn gaps_are_told_in_plain_text_and_bounded() {
        assert_eq!(partial_header(&[]), None);
        let header = partial_header(&["block A: é\n".to_owned(), "block B: y".to_owned()]).unwrap();
        assert_eq!(header, "block A: ??; block B: y");
        let long = partial_header(&["x".repeat(PARTIAL_HEADER_BYTES_MAX * 2)]).unwrap();
        assert_eq!(long.len(), PARTIAL_HEADER_BYTES_MAX);
    }
}
