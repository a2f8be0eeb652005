//! `POST /ingest` (docs/compatibility/ingest.md#post-ingest): the body becomes a batch, as the message of `Push` does; the same path takes it on.

mod costs;
mod discarded;
pub(crate) mod query;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use axum::{Json, Router};
use bytes::Bytes;
use flamelake_config::Limits;
use flamelake_formats::{Decoded, Format, PushSeries, Refused, Source};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_rpc::content_encoding::{self, EncodingError};
use flamelake_rpc::{HttpError, Tenancy};
use http::{HeaderMap, Method, StatusCode, header};
use http_body_util::BodyExt as _;
use serde::Serialize;

use crate::error::Reason;
use crate::file::read_file;
use crate::limits::decode_limits;
use crate::refusals::Discarded;
use crate::{Distributor, PushBatch};

/// The routes of `/ingest`, `/api/v1/discarded` and `/api/v1/costs` for the public port.
pub fn routes(distributor: Arc<Distributor>, tenancy: Tenancy) -> Router {
    let told =
        discarded::route(Arc::clone(&distributor), tenancy).merge(costs::route(Arc::clone(&distributor), tenancy));
    let handler = any(move |request: Request| {
        let distributor = Arc::clone(&distributor);
        async move {
            match distributor.ingest(tenancy, request).await {
                Ok(stored) => stored.answer(),
                Err(error) => error.into_response(),
            }
        }
    });
    Router::new().route("/ingest", handler.clone()).route("/pyroscope/ingest", handler).merge(told)
}

/// Of a body that is too large, read only to be able to answer.
const DISCARDED_BYTES_MAX: usize = 16 << 20;

/// A request that succeeded. The answer has a body only if not everything was stored.
#[derive(Debug, Serialize)]
struct Stored {
    /// Profiles.
    stored: usize,
    /// Sentences about the others, and about parts of profiles.
    skipped: Vec<String>,
}

impl Stored {
    fn answer(self) -> Response {
        if self.skipped.is_empty() { StatusCode::OK.into_response() } else { Json(self).into_response() }
    }
}

/// A refusal, how it is answered and under what it is counted.
struct Denied {
    status: StatusCode,
    reason: Reason,
    message: String,
    bytes: u64,
    /// The application's name, once it is known.
    service: String,
}

impl Distributor {
    async fn ingest(&self, tenancy: Tenancy, request: Request) -> Result<Stored, HttpError> {
        let (parts, body) = request.into_parts();
        let tenants = tenancy.tenants(&parts.headers)?;
        let tenant = tenants.single()?;
        if parts.method != Method::POST {
            return Err(HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "send profiles with POST"));
        }
        let limits = self.limits.for_tenant(tenant);
        let body = self.body(tenant, body, &parts.headers, &limits).await?;
        let body = self.unpacked(tenant, body, &parts.headers, &limits).await?;
        let content_type = text(&parts.headers);
        let now_ns = self.clock.unix_nanos();
        let (source, format) =
            query::parse(parts.uri.query().unwrap_or_default(), content_type, now_ns).map_err(|message| {
                let bytes = body.len() as u64;
                self.denied(
                    tenant,
                    Denied {
                        status: StatusCode::BAD_REQUEST,
                        reason: Reason::InvalidLabels,
                        message,
                        bytes,
                        service: String::new(),
                    },
                )
            })?;
        let (service, bytes) = (source.app.app.clone(), body.len() as u64);
        let Decoded { series, skipped } = self.decoded(tenant, source, format, content_type, body, &limits).await?;
        let stored: usize = series.iter().map(|series| series.profiles.len()).sum();
        if !series.is_empty() {
            self.push(tenant, PushBatch { series }).await.map_err(|error| match error.code {
                ErrorCode::InvalidArgument if !is_text(format, content_type) => {
                    HttpError::new(StatusCode::UNPROCESSABLE_ENTITY, error.message)
                }
                _ => HttpError::from(error),
            })?;
        }
        for message in &skipped {
            let (reason, bytes) = (Reason::PartlyLeftOut, if stored == 0 { bytes } else { 0 });
            self.metrics.discarded(tenant, Discarded { reason, profiles: 1, bytes, service: &service, message });
        }
        Ok(Stored { stored, skipped })
    }

    async fn decoded(
        &self,
        tenant: &TenantId,
        source: Source,
        format: Option<Format>,
        content_type: &str,
        body: Bytes,
        limits: &Limits,
    ) -> Result<Decoded, HttpError> {
        let bytes = body.len() as u64;
        let _inflight = self.inflight.reserve(tenant, bytes).map_err(|_| {
            let text = "too many bytes of profiles are in work (distributor.inflight-bytes-max); try again";
            let (reason, service) = (Reason::InflightBytes, &source.app.app[..]);
            self.metrics.discarded(tenant, Discarded { reason, profiles: 1, bytes, service, message: text });
            HttpError::from(StatusError::new(ErrorCode::ResourceExhausted, text))
        })?;
        let service = source.app.app.clone();
        let (is_text, content_type, limits) =
            (is_text(format, content_type), content_type.to_owned(), decode_limits(limits));
        let work = move || read_file(&body, &content_type, format, &source, limits);
        self.workers.decode(tenant, bytes, work).await?.map_err(|refused| {
            let status = match &refused {
                Refused::UnknownType(_) | Refused::Limit { .. } if is_text => StatusCode::BAD_REQUEST,
                _ => StatusCode::UNPROCESSABLE_ENTITY,
            };
            let (reason, message) = (refused.reason().into(), refused.to_string());
            self.denied(tenant, Denied { status, reason, message, bytes, service })
        })
    }

    /// The whole body, within the tenant's bound.
    async fn body(
        &self,
        tenant: &TenantId,
        mut body: Body,
        headers: &HeaderMap,
        limits: &Limits,
    ) -> Result<Bytes, HttpError> {
        let max = crate::limits::PushLimits::from(limits).body_bytes_max;
        let max = if max == 0 { u64::MAX } else { max };
        let too_large = |bytes: u64| {
            let message = format!("the request body is larger than {max} bytes (ingestion_body_limit_mb)");
            let (status, reason) = (StatusCode::PAYLOAD_TOO_LARGE, Reason::BodySizeLimitExceeded);
            self.denied(tenant, Denied { status, reason, message, bytes, service: String::new() })
        };
        let said = headers.get(header::CONTENT_LENGTH).and_then(|text| text.to_str().ok()?.parse::<u64>().ok());
        if let Some(said) = said.filter(|said| *said > max) {
            discard(&mut body).await;
            return Err(too_large(said));
        }
        let mut whole = bytes::BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                HttpError::new(StatusCode::REQUEST_TIMEOUT, format!("the request body could not be read: {error}"))
            })?;
            let Ok(data) = frame.into_data() else { continue };
            if (whole.len() + data.len()) as u64 > max {
                let bytes = (whole.len() + data.len()) as u64;
                drop((whole, data));
                discard(&mut body).await;
                return Err(too_large(bytes));
            }
            whole.extend_from_slice(&data);
        }
        Ok(whole.freeze())
    }

    /// What the headers say that is packed, within the same bound.
    async fn unpacked(
        &self,
        tenant: &TenantId,
        body: Bytes,
        headers: &HeaderMap,
        limits: &Limits,
    ) -> Result<Bytes, HttpError> {
        if !headers.contains_key(header::CONTENT_ENCODING) {
            return Ok(body);
        }
        let (bytes, max, headers) = (body.len() as u64, decode_limits(limits).body_bytes_max, headers.clone());
        let work = move || content_encoding::unpack(&headers, body, max);
        self.workers.decode(tenant, bytes, work).await?.map_err(|error| {
            let reason = match &error {
                EncodingError::TooLarge(_) => Reason::BodySizeLimitExceeded,
                _ => Reason::MalformedProfile,
            };
            let (status, message) = (error.status(), error.to_string());
            self.denied(tenant, Denied { status, reason, message, bytes, service: String::new() })
        })
    }

    fn denied(&self, tenant: &TenantId, denied: Denied) -> HttpError {
        let Denied { status, reason, message, bytes, service } = denied;
        self.metrics.discarded(tenant, Discarded { reason, profiles: 1, bytes, service: &service, message: &message });
        HttpError::new(status, message)
    }
}

/// A client that is still sending may not look at the answer: takes what is left, within reason.
async fn discard(body: &mut Body) {
    let mut left = DISCARDED_BYTES_MAX;
    while let Some(Ok(frame)) = body.frame().await {
        let bytes = frame.data_ref().map_or(0, Bytes::len);
        let Some(after) = left.checked_sub(bytes) else { return };
        left = after;
    }
}

/// Refused profiles are answered 400 in formats of stacks alone, which are meant where nothing is said, and 422 in the others.
fn is_text(format: Option<Format>, content_type: &str) -> bool {
    match format {
        Some(format) => matches!(format, Format::Folded | Format::Lines | Format::Tree | Format::Trie),
        None => !content_type.contains("multipart/form-data"),
    }
}

fn text(headers: &HeaderMap) -> &str {
    headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// The profiles of a body as `/ingest` reads them, without a server: to measure.
///
/// # Errors
/// What is wrong with it, in words.
pub fn read_body(
    query: &str,
    content_type: &str,
    body: &Bytes,
    limits: &Limits,
    now_ns: i64,
) -> Result<Vec<PushSeries>, String> {
    let (source, format) = query::parse(query, content_type, now_ns)?;
    let decoded = read_file(body, content_type, format, &source, decode_limits(limits));
    decoded.map(|decoded| decoded.series).map_err(|refused| refused.to_string())
}
