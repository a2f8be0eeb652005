//! Handles `POST /ingest` (docs/compatibility/ingest.md#post-ingest). The body is converted to a batch, which is then processed like a
//! batch of the `Push` RPC.

pub(crate) mod query;
mod datadog;
mod upload;

use std::pin::pin;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use axum::{Json, Router};
use bytes::Bytes;
use flamelake_config::Limits;
use flamelake_formats::{DecodedRequestBody, FormatError, IncomingSeries, IngestQueryParams, ProfileFileFormat};
use flamelake_model::{ErrorCode, StatusError, TenantId, label_name};
use flamelake_rpc::content_encoding::{self, BodyDecompressionError};
use flamelake_rpc::{HttpError, RpcError, TenancyMode};
use flamelake_wire::pushes::IngestResponse;
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode, header};
use http_body_util::BodyExt as _;

use crate::Distributor;
use crate::declarations::ALL_TYPES;
use crate::error::DiscardReason;
use crate::file::decode_profile_file;
use crate::limits::decode_limits;
use crate::refusals::DiscardReport;
use crate::report::PushReport;
use crate::split::{OuterLabels, Recipient, Sender, SplitRequest};
use crate::workers::estimate_unpacked;

/// The routes of `/ingest` for the public port.
pub fn ingest_routes(distributor: Arc<Distributor>, tenancy: TenancyMode) -> Router {
    let handler = any(move |request: Request| {
        let distributor = Arc::clone(&distributor);
        async move {
            match distributor.ingest(tenancy, request).await {
                Ok(stored) => answer(stored),
                Err(error) => error.into_response(),
            }
        }
    });
    Router::new()
        .route("/ingest", handler.clone())
        .route("/pyroscope/ingest", handler.clone())
        .merge(datadog::routes(handler))
}

fn answer(response: IngestResponse) -> Response {
    let is_plain = response.skipped.is_empty() && response.warnings.is_empty();
    if is_plain { StatusCode::OK.into_response() } else { Json(response).into_response() }
}

/// A refused request, with its HTTP status and the reason under which it is counted.
struct Rejection {
    status: StatusCode,
    reason: DiscardReason,
    message: String,
    bytes: u64,
    /// The service name, or empty if it is not known yet.
    service: String,
}

impl Distributor {
    async fn ingest(&self, tenancy: TenancyMode, request: Request) -> Result<IngestResponse, HttpError> {
        let (parts, body) = request.into_parts();
        let tenants = tenancy.tenants(&parts.headers)?;
        let sender = Sender { tenant: tenants.single_tenant_for_write()?, permit: parts.extensions.get() };
        if parts.method != Method::POST {
            return Err(HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "send profiles with POST"));
        }
        // Parse the query string a first time, only to learn the service name and the labels. If the body is refused, the refusal is
        // reported under that service. Errors in the query string are reported later.
        let named = query::parse(parts.uri.query().unwrap_or_default(), content_type(&parts.headers), 0);
        let (service, mut labels) =
            named.map(|(source, _)| (source.service_name().to_owned(), source.app.labels)).unwrap_or_default();
        if has_labels_in_body(&parts) {
            return self.ingest_as(sender, sender.tenant, Some(OuterLabels::OfSeries), service, &parts, body).await;
        }
        labels.insert(label_name::SERVICE_NAME.to_owned(), service.clone());
        let labels: Vec<_> = labels.into_iter().collect();
        if self.chooses_by_profile_name(sender) {
            let split_by = Some(OuterLabels::OfRequest(labels));
            return self.ingest_as(sender, sender.tenant, split_by, service, &parts, body).await;
        }
        let Recipient { tenant, lives } = self.choose_for_whole_request(sender, &service, labels).await?;
        let work = pin!(self.ingest_as(sender, &tenant, None, service, &parts, body));
        lives.run_while_tenants_exist(work).await?
    }

    /// Reads the body under the limits of `tenant`. Its series go to that tenant, unless `split_by` lets their labels choose.
    async fn ingest_as(
        &self,
        sender: Sender<'_>,
        tenant: &TenantId,
        split_by: Option<OuterLabels>,
        service: String,
        parts: &Parts,
        body: Body,
    ) -> Result<IngestResponse, HttpError> {
        let limits = self.limits.for_tenant(tenant);
        let content_type = content_type(&parts.headers);
        let body = self.receive_body(tenant, &service, body, &parts.headers, &limits).await?;
        let body = self.decompress_body(tenant, &service, body, &parts.headers, &limits).await?;
        let now_ns = self.clock.unix_nanos();
        let (source, format) =
            query::parse(parts.uri.query().unwrap_or_default(), content_type, now_ns).map_err(|message| {
                let bytes = body.len() as u64;
                self.reject(
                    tenant,
                    Rejection {
                        status: StatusCode::BAD_REQUEST,
                        reason: DiscardReason::InvalidLabels,
                        message,
                        bytes,
                        service: String::new(),
                    },
                )
            })?;
        let bytes = body.len() as u64;
        let mut decoded = self.decode_body(tenant, source, format, content_type, body, &limits).await?;
        if let Some(file_name) = query::find(parts.uri.query().unwrap_or_default(), "fileName") {
            upload::apply_file_rules(&mut decoded, &file_name);
        }
        let DecodedRequestBody { series, idle, skipped, warnings, .. } = decoded;
        let stored: usize = series.iter().map(|series| series.profiles.len()).sum();
        let mut request = match &split_by {
            Some(outer) => self.split(sender, outer, series, idle).await,
            None => SplitRequest::whole(self.limits.for_tenant(sender.tenant), tenant, series, idle),
        };
        let is_average = query::declares_average(parts.uri.query().unwrap_or_default());
        for one in request.series_mut() {
            if is_average && one.label(label_name::GAUGE_SAMPLE_TYPES_LABEL).is_empty() {
                one.labels.push((label_name::GAUGE_SAMPLE_TYPES_LABEL.to_owned(), ALL_TYPES.to_owned()));
            }
        }
        let pushed = self.push_parts(request).await.and_then(PushReport::into_result);
        pushed.map_err(|RpcError { status: error, .. }| match error.code {
            ErrorCode::InvalidArgument if !is_stacks_only(format, content_type) => {
                HttpError::new(StatusCode::UNPROCESSABLE_ENTITY, error.message)
            }
            _ => HttpError::from(error),
        })?;
        for message in &skipped {
            let reason = DiscardReason::PartlyLeftOut;
            // Choose how many bytes to count as discarded. If no profile was stored, that is the whole body. Otherwise the size of the
            // skipped part is unknown, so count 0.
            let bytes = if stored == 0 { bytes } else { 0 };
            self.metrics
                .record_discarded(tenant, DiscardReport { reason, profiles: 1, bytes, service: &service, message });
        }
        Ok(IngestResponse { stored, skipped, warnings })
    }

    async fn decode_body(
        &self,
        tenant: &TenantId,
        source: IngestQueryParams,
        format: Option<ProfileFileFormat>,
        content_type: &str,
        body: Bytes,
        limits: &Limits,
    ) -> Result<DecodedRequestBody, HttpError> {
        let bytes = body.len() as u64;
        let _inflight = self.inflight.reserve(tenant, bytes).map_err(|_| {
            let text =
                "the server is already processing too much profile data (distributor.inflight-bytes-max); try again";
            let reason = DiscardReason::InflightBytes;
            let service = source.service_name();
            self.metrics.record_discarded(tenant, DiscardReport { reason, profiles: 1, bytes, service, message: text });
            HttpError::from(StatusError::new(ErrorCode::ResourceExhausted, text))
        })?;
        let service = source.service_name().to_owned();
        let is_stacks_only = is_stacks_only(format, content_type);
        let content_type = content_type.to_owned();
        let limits = decode_limits(limits);
        let work = move || decode_profile_file(&body, &content_type, format, &source, limits);
        self.workers.run(tenant, estimate_unpacked(bytes), work).await?.map_err(|refused| {
            let status = match &refused {
                FormatError::UnknownType(_) | FormatError::Limit { .. } if is_stacks_only => StatusCode::BAD_REQUEST,
                _ => StatusCode::UNPROCESSABLE_ENTITY,
            };
            let reason = refused.reason().into();
            let message = refused.to_string();
            self.reject(tenant, Rejection { status, reason, message, bytes, service })
        })
    }

    /// Reads the whole body, up to the tenant's size limit.
    async fn receive_body(
        &self,
        tenant: &TenantId,
        service: &str,
        mut body: Body,
        headers: &HeaderMap,
        limits: &Limits,
    ) -> Result<Bytes, HttpError> {
        let max = crate::limits::PushLimits::from(limits).body_bytes_max;
        let max = if max == 0 { u64::MAX } else { max };
        let too_large = |bytes: u64| {
            let message = format!("the request body is larger than {max} bytes (ingestion_body_limit_mb)");
            let status = StatusCode::PAYLOAD_TOO_LARGE;
            let reason = DiscardReason::BodySizeLimitExceeded;
            self.reject(tenant, Rejection { status, reason, message, bytes, service: service.to_owned() })
        };
        let declared = headers.get(header::CONTENT_LENGTH).and_then(|text| text.to_str().ok()?.parse::<u64>().ok());
        if let Some(declared) = declared.filter(|declared| *declared > max) {
            return Err(too_large(declared));
        }
        let mut whole = bytes::BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                HttpError::new(StatusCode::REQUEST_TIMEOUT, format!("the request body could not be read: {error}"))
            })?;
            let Ok(data) = frame.into_data() else { continue };
            if (whole.len() + data.len()) as u64 > max {
                let bytes = (whole.len() + data.len()) as u64;
                return Err(too_large(bytes));
            }
            whole.extend_from_slice(&data);
        }
        Ok(whole.freeze())
    }

    /// Decompresses the body according to `Content-Encoding`, up to the tenant's size limit.
    async fn decompress_body(
        &self,
        tenant: &TenantId,
        service: &str,
        body: Bytes,
        headers: &HeaderMap,
        limits: &Limits,
    ) -> Result<Bytes, HttpError> {
        if !headers.contains_key(header::CONTENT_ENCODING) {
            return Ok(body);
        }
        let bytes = body.len() as u64;
        let max = decode_limits(limits).body_bytes_max;
        let headers = headers.clone();
        let work = move || content_encoding::decompress_body(&headers, body, max);
        self.workers.run(tenant, estimate_unpacked(bytes), work).await?.map_err(|error| {
            let reason = match &error {
                BodyDecompressionError::TooLarge(_) => DiscardReason::BodySizeLimitExceeded,
                _ => DiscardReason::MalformedProfile,
            };
            let status = error.status();
            let message = error.to_string();
            self.reject(tenant, Rejection { status, reason, message, bytes, service: service.to_owned() })
        })
    }

    fn reject(&self, tenant: &TenantId, reject: Rejection) -> HttpError {
        let Rejection { status, reason, message, bytes, service } = reject;
        self.metrics.record_discarded(
            tenant,
            DiscardReport { reason, profiles: 1, bytes, service: &service, message: &message },
        );
        HttpError::new(status, message)
    }
}

/// Whether the body is in a format that has only stacks and their counts, such as folded text. This is also assumed if no format is
/// declared and the body is not multipart. A profile that fails validation gets status 400 in these formats, and 422 in the others. A
/// malformed body gets 422 in every format.
fn is_stacks_only(format: Option<ProfileFileFormat>, content_type: &str) -> bool {
    match format {
        Some(format) => matches!(
            format,
            ProfileFileFormat::Folded | ProfileFileFormat::Lines | ProfileFileFormat::Tree | ProfileFileFormat::Trie
        ),
        None => !content_type.contains("multipart/form-data"),
    }
}

/// Datadog's libraries send their labels in the body. In any other body, labels are part of the profile.
fn has_labels_in_body(parts: &Parts) -> bool {
    parts.extensions.get::<datadog::TagsInBody>().is_some()
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Decodes a request body as `/ingest` does, but without a server. The benchmarks use it.
///
/// # Errors
/// A message that describes why the query string or the body is invalid.
pub fn decode_ingest_body(
    query: &str,
    content_type: &str,
    body: &Bytes,
    limits: &Limits,
    now_ns: i64,
) -> Result<Vec<IncomingSeries>, String> {
    let (source, format) = query::parse(query, content_type, now_ns)?;
    let decoded = decode_profile_file(body, content_type, format, &source, decode_limits(limits));
    decoded.map(|decoded| decoded.series).map_err(|refused| refused.to_string())
}
