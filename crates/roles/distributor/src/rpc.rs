//! Handlers of `push.v1.PusherService/Push` and the OTLP export. They only convert the message to a batch.

use std::sync::Arc;

use flamelake_api::push::v1::{PushRequest, PushResponse};
use flamelake_formats::otlp::{OtlpExportResponse, OtlpPartialSuccess, UndecodedExportRequest};
use flamelake_formats::{DecodedRequestBody, RefusedProfiles};
use flamelake_model::{ErrorCode, StatusError};
use flamelake_rpc::{MethodIdempotence, RequestContext, RequestMemoryAccount, RpcError, RpcRouter};
use prost::Message as _;

use crate::core_permit::share_permits;
use crate::error::{DiscardReason, PushError};
use crate::refusals::DiscardReport;
use crate::report::PushReport;
use crate::split::{OuterLabels, Sender};
use crate::{Distributor, IncomingSeries, ProfileContent, PushBatch, UnvalidatedProfile, otlp};

const PUSH: &str = "/push.v1.PusherService/Push";
/// The OTLP paths: one for gRPC and two for HTTP. Some collectors are configured with the prefix `/otlp`.
const EXPORTS: [&str; 3] = [
    "/opentelemetry.proto.collector.profiles.v1development.ProfilesService/Export",
    "/v1development/profiles",
    "/otlp/v1development/profiles",
];

/// Registers the RPC methods that accept profiles: `Push` and the OTLP export. Their request bodies are limited to `body_bytes_max`, both
/// before and after decompression.
pub fn register_push_methods(router: RpcRouter, distributor: Arc<Distributor>, body_bytes_max: usize) -> RpcRouter {
    let push = Arc::clone(&distributor);
    let router = router
        .with_unary_method(PUSH, MethodIdempotence::No, move |context, request: PushRequest| {
            let distributor = Arc::clone(&push);
            async move {
                let tenant = context.tenants.single_tenant_for_write()?;
                let PushBatch { series } = PushBatch::from(request);
                if series.is_empty() {
                    return Err(StatusError::from_error_with_code(&PushError::NoProfiles));
                }
                let sender = Sender { tenant, permit: context.tenant_permit.as_ref() };
                let request = distributor.split(sender, &OuterLabels::OfSeries, series, Vec::new()).await;
                distributor
                    .push_parts(request)
                    .await
                    .and_then(PushReport::into_result)
                    .map_err(|error| error.status)?;
                Ok(PushResponse {})
            }
        })
        .with_body_size_limit(PUSH, body_bytes_max);
    EXPORTS.into_iter().fold(router, |router, path| {
        let distributor = Arc::clone(&distributor);
        router
            .with_otlp_method(path, move |context, request| {
                share_permits(Box::pin(export(Arc::clone(&distributor), context, request)))
            })
            .with_body_size_limit(path, body_bytes_max)
            .with_header_check(path, otlp::check_version)
    })
}

/// Handles an OTLP export. The whole request is converted at once, because all its profiles share the same tables.
async fn export(
    distributor: Arc<Distributor>,
    context: RequestContext,
    request: UndecodedExportRequest,
) -> Result<OtlpExportResponse, RpcError> {
    let tenant = context.tenants.single_tenant_for_write()?;
    let now_ns = distributor.clock.unix_nanos();
    let bytes = request.encoded_len() as u64;
    let is_newest = otlp::has_version_header(&context.headers);
    // Pass on the account that tracks this request's memory use, because a blocking thread does not inherit it.
    let memory = RequestMemoryAccount::current();
    let decode = move || memory.run_as_current_account(|| otlp::decode_batch(&request, is_newest, now_ns));
    let batch = distributor.workers.run(tenant, bytes, decode).await?;
    // Running out of request memory surfaces as a decoding error. Check for it first, so that the profiles are not counted as malformed.
    if let Some(error) =
        RequestMemoryAccount::current().first_reservation_error().filter(|error| error.code == ErrorCode::Unavailable)
    {
        return Err(error.into());
    }
    let batch = batch.inspect_err(|error| {
        let reason = DiscardReason::MalformedProfile;
        let message = &error.message[..];
        distributor
            .metrics
            .record_discarded(tenant, DiscardReport { reason, profiles: 1, bytes, service: "", message });
    })?;
    let DecodedRequestBody { series, idle, refused: invalid, .. } = batch;
    for RefusedProfiles { service, profiles, bytes, message } in &invalid {
        let reason = DiscardReason::MalformedProfile;
        let report = DiscardReport { reason, profiles: *profiles as u64, bytes: *bytes as u64, service, message };
        distributor.metrics.record_discarded(tenant, report);
    }
    let request = distributor
        .split(Sender { tenant, permit: context.tenant_permit.as_ref() }, &OuterLabels::OfSeries, series, idle)
        .await;
    let (refused, cause) = distributor.push_parts(request).await?.into_partial_result()?.unzip();

    let rejected = refused.unwrap_or_default() + invalid.iter().map(|resource| resource.profiles).sum::<usize>();
    let causes: Vec<_> = otlp::describe_refused(&invalid).into_iter().chain(cause).collect();
    let message = (!causes.is_empty()).then(|| causes.join("; "));
    let partial_success = message.map(|error_message| OtlpPartialSuccess {
        rejected_profiles: i64::try_from(rejected).unwrap_or(i64::MAX),
        error_message,
    });
    Ok(OtlpExportResponse { partial_success })
}

/// Decodes an OTLP export without a server. The benchmarks use it.
///
/// # Errors
/// A message that describes why the body is invalid.
pub fn decode_otlp_export(body: bytes::Bytes, now_ns: i64) -> Result<Vec<IncomingSeries>, String> {
    let request = UndecodedExportRequest::decode(body).map_err(|error| error.to_string())?;
    otlp::decode_batch(&request, false, now_ns).map(|batch| batch.series).map_err(|error| error.message)
}

impl From<PushRequest> for PushBatch {
    /// Converts the request to a batch. Drops the annotations (metadata of profiles) that the client sent, because only the server sets
    /// them (docs/compatibility/ingest.md#order-of-the-steps).
    fn from(request: PushRequest) -> Self {
        let series = request.series.into_iter().map(|series| IncomingSeries {
            labels: series.labels.into_iter().map(|label| (label.name, label.value)).collect(),
            profiles: series
                .samples
                .into_iter()
                .map(|sample| UnvalidatedProfile { content: ProfileContent::Pprof(sample.raw_profile), id: sample.id })
                .collect(),
        });
        Self { series: series.collect() }
    }
}
