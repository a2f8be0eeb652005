//! Decodes a profile file of any format into series. OTLP files use the same decoder as OTLP requests.

use bytes::Bytes;
use flamelake_formats::otlp::UndecodedExportRequest;
use flamelake_formats::{
    DecodeLimits, DecodedRequestBody, FormatError, IncomingSeries, IngestQueryParams, ProfileContent,
    ProfileFileFormat, decode_profile_body,
};
use flamelake_model::json_repair::repair_json;
use flamelake_model::label_name;
use flamelake_pprof::{ProtobufFieldValue, append_field};
use prost::Message as _;

use crate::otlp;

/// The number of the field `time_nanos` in a pprof message.
const TIME_NANOS: u32 = 9;

/// Decodes an uploaded profile file. `declared_format` is the format that the sender named, if any.
///
/// # Errors
/// The file is malformed, has an unknown format, or exceeds a limit.
pub fn decode_profile_file(
    body: &Bytes,
    content_type: &str,
    declared_format: Option<ProfileFileFormat>,
    request_params: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let (plain, is_json) = match decode_profile_body(body, content_type, declared_format, request_params, limits) {
        Err(FormatError::Otlp { plain, is_json }) => (plain, is_json),
        other => return other,
    };
    let not_otlp = |error: String| FormatError::Malformed(format!("invalid OTLP profiles: {error}"));
    let request: UndecodedExportRequest = if is_json {
        serde_json::from_str(&repair_json(&plain)).map_err(|error| not_otlp(error.to_string()))?
    } else {
        UndecodedExportRequest::decode(plain).map_err(|error| not_otlp(error.to_string()))?
    };
    let mut batch = otlp::decode_batch(&request, false, request_params.from_ns)
        .map_err(|error| FormatError::Malformed(error.message))?;
    batch.skipped.extend(otlp::describe_refused(&batch.refused));
    let apply =
        |all: Vec<IncomingSeries>| all.into_iter().map(|series| apply_request_params(series, request_params)).collect();
    Ok(DecodedRequestBody { series: apply(batch.series), idle: apply(batch.idle), ..batch })
}

/// Applies the sender's service name, labels and time to an OTLP series. Other labels from the file are kept.
fn apply_request_params(mut series: IncomingSeries, source: &IngestQueryParams) -> IncomingSeries {
    let mut set = |name: &str, value: &str| {
        series.labels.retain(|(other, _)| other != name);
        series.labels.push((name.to_owned(), value.to_owned()));
    };
    set(label_name::SERVICE_NAME, &source.app.app);
    for (name, value) in source.app.labels.iter().filter(|(name, value)| !name.starts_with("__") && !value.is_empty()) {
        set(name, value);
    }
    for profile in series.profiles.iter_mut().filter(|_| source.is_now) {
        let mut pprof = std::mem::take(&mut profile.content).into_pprof().to_vec();
        // In protobuf, the last occurrence of a field wins, so appending overrides the time.
        append_field(&mut pprof, TIME_NANOS, ProtobufFieldValue::Int(source.from_ns as u64));
        profile.content = ProfileContent::Pprof(pprof.into());
    }
    series
}
