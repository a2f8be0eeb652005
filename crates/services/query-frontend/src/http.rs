//! What the plain HTTP routes of the query APIs share: reading parameters, and writing responses.

pub mod selector;
pub mod step;
pub mod time;

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use flamelake_model::{PossiblyIncompleteAnswer, StatusError, TimestampMs};
use flamelake_query_model::stack_filter::{StackFilter, format_filter_term};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{HttpError, TenancyMode};
use flamelake_wire::parameters::{SampleFilterParameters, parameters_from_pairs};
use http::header;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tower_http::compression::CompressionLayer;

use crate::QueryFrontend;
use crate::check::SampleFilterInput;
use crate::error::QueryApiError;
use crate::notices::{PARTIAL_HEADER, RequestHead, partial_header};
use crate::request::Request;

/// The maximum number of `groupBy` parameters that are read. Validation then rejects a query that groups by too many labels.
pub const GROUP_BY_MAX: usize = 256;
/// The maximum size of a request body with URL-encoded parameters.
const BODY_BYTES_MAX: usize = 1 << 20;

impl QueryFrontend {
    /// Begins the request of a plain HTTP route.
    pub fn begin_http_request(&self, tenancy: TenancyMode, head: &RequestHead) -> Result<Request, StatusError> {
        // Pass `false` to hide UTF-8 label names. These HTTP routes are older than such names, so their clients may not support them.
        Ok(self.begin_labelled_request(&tenancy.tenants(&head.headers)?, &head.headers, false, head.notices.clone()))
    }
}

/// The parameters of a query string. If a parameter is repeated, `get` returns the first. Invalid escapes are decoded leniently.
#[derive(Debug)]
pub struct Params(Vec<(String, String)>);

impl Params {
    /// Decodes a query string.
    pub fn new(query: Option<String>) -> Self {
        let query = query.unwrap_or_default();
        Self(url::form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// Fills a struct whose fields are named like the parameters.
    pub fn read<T: Default + Serialize + DeserializeOwned>(&self) -> T {
        parameters_from_pairs(&self.0)
    }

    /// Returns the first value of a parameter, or an empty string.
    pub fn get(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    /// Returns all values of a parameter.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// Reads the filters on samples. Each term of the parameter `stacks`, such as `focus=…`, may also be given as a separate parameter.
    pub fn sample_filter(&self) -> SampleFilterInput {
        let SampleFilterParameters { profile_id, span_id, trace_id, call_site, stacks } = self.read();
        let terms = self
            .0
            .iter()
            .filter(|(name, _)| StackFilter::is_filter_syntax_keyword(name))
            .map(|(name, value)| format_filter_term(name, value));
        SampleFilterInput {
            profile_ids: profile_id,
            span_ids: span_id,
            trace_ids: trace_id,
            call_site,
            stacks: [stacks, terms.collect()].concat().join(" "),
            ..SampleFilterInput::default()
        }
    }

    /// Reads the stack filter from the parameters, and ignores the other filters on samples, such as span ids.
    pub fn stack_filter(&self) -> SampleFilterInput {
        SampleFilterInput { stacks: self.sample_filter().stacks, ..SampleFilterInput::default() }
    }

    /// Returns the entry of `formats` that the parameter `format` names. The default is the first entry.
    pub fn format(&self, formats: &[&'static str]) -> Result<&'static str, StatusError> {
        let given = self.get("format").trim();
        let found = formats.iter().find(|format| given.is_empty() || format.eq_ignore_ascii_case(given));
        found
            .copied()
            .ok_or_else(|| StatusError::invalid_argument(format!("format must be one of: {}", formats.join(", "))))
    }

    /// Reads the node limit of a flame graph. Returns 0, which selects the default, if the parameter is missing or invalid.
    pub fn max_nodes(&self) -> i64 {
        let given = ["maxNodes", "max-nodes"].map(|name| self.get(name)).into_iter().find(|text| !text.is_empty());
        given.and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Reads a time range from the two parameters of these names, as [`parse_range`] does.
    pub fn range(
        &self,
        names: [&str; 2],
        length_ms: i64,
        now: TimestampMs,
    ) -> Result<(TimestampMs, TimestampMs), StatusError> {
        parse_range(names.map(|name| (name, self.get(name))), length_ms, now)
    }
}

/// Parses a time range from two pairs of parameter name and value. The end defaults to now, and the start to `length_ms` before the end.
pub fn parse_range(
    [from, until]: [(&str, &str); 2],
    length_ms: i64,
    now: TimestampMs,
) -> Result<(TimestampMs, TimestampMs), StatusError> {
    let parse = |(name, text): (&str, &str), default: TimestampMs| match text.trim() {
        "" => Ok(default),
        _ => time::parse(name, text, now),
    };
    let until = parse(until, now)?;
    Ok((parse(from, TimestampMs(until.0.saturating_sub(length_ms)))?, until))
}

/// Reads the parameters of the query string, followed by those of a form in the body.
pub async fn with_form(query: Option<String>, body: Body) -> Result<Params, StatusError> {
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
        StatusError::invalid_argument(format!(
            "the request body could not be read, or is larger than {BODY_BYTES_MAX} bytes"
        ))
    })?;
    if body.starts_with(b"{") {
        return Err(StatusError::invalid_argument(
            "this route does not accept a JSON body: send the parameters as a URL-encoded form",
        ));
    }
    let mut params = Params::new(query);
    params.0.extend(url::form_urlencoded::parse(&body).into_owned());
    Ok(params)
}

/// Builds and serialises a document on a blocking thread, so that it does not delay other connections.
pub async fn json<T, F>(document: PossiblyIncompleteAnswer<F>) -> Result<Response, HttpError>
where
    T: Serialize,
    F: FnOnce() -> Result<T, StatusError> + Send + 'static,
{
    let PossiblyIncompleteAnswer { value: build, excluded } = document;
    let written = run_blocking(move || {
        let document = build()?;
        serde_json::to_vec(&document).map_err(|_| StatusError::from_error_with_code(&QueryApiError::Mismatch))
    });
    let value = written.await??;
    Ok(answer(PossiblyIncompleteAnswer { value, excluded }, |bytes| {
        ([(header::CONTENT_TYPE, "application/json")], bytes).into_response()
    }))
}

/// Builds a response, and adds a header that lists the excluded data if the answer is partial.
pub fn answer<T>(answer: PossiblyIncompleteAnswer<T>, respond: impl FnOnce(T) -> Response) -> Response {
    let mut response = respond(answer.value);
    if let Some(value) = partial_header(&answer.excluded) {
        response.headers_mut().insert(PARTIAL_HEADER, value);
    }
    response
}

/// Makes the routes compress their responses with gzip, if the client accepts that.
pub fn compress_responses<S: Clone + Send + Sync + 'static>(routes: Router<S>) -> Router<S> {
    routes
        .layer(axum::middleware::from_fn(flamelake_rpc::large_answers::compress_large_responses))
        .layer(CompressionLayer::new().gzip(true).no_br().no_deflate().no_zstd())
}
