//! A file of any format as series: by the decoders of `formats`, or by that of OTLP, whose messages are a protocol too.

use bytes::Bytes;
use flamelake_formats::otlp::RawExport;
use flamelake_formats::{Content, DecodeLimits, Decoded, Format, PushSeries, Refused, Source, decode};
use flamelake_model::label_name;
use flamelake_pprof::{FieldValue, append_field};
use prost::Message as _;

use crate::otlp;

/// Field of a pprof message.
const TIME_NANOS: u32 = 9;

/// Reads a body. `stated` is what its sender says that it is.
///
/// # Errors
/// See [`Refused`].
pub fn read_file(
    body: &Bytes,
    content_type: &str,
    stated: Option<Format>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    let (plain, is_json) = match decode(body, content_type, stated, source, limits) {
        Err(Refused::Otlp { plain, is_json }) => (plain, is_json),
        other => return other,
    };
    let not_otlp = |error: String| Refused::Malformed(format!("invalid OTLP profiles: {error}"));
    let request: RawExport = if is_json {
        serde_json::from_slice(&plain).map_err(|error| not_otlp(error.to_string()))?
    } else {
        RawExport::decode(plain).map_err(|error| not_otlp(error.to_string()))?
    };
    let batch =
        otlp::decode_batch(&request, false, source.from_ns).map_err(|error| Refused::Malformed(error.message))?;
    let series = batch.series.into_iter().map(|series| named(series, source)).collect::<Vec<_>>();
    Ok(series.into())
}

/// Whoever sends a file says whose it is; the other labels of the file stay.
fn named(mut series: PushSeries, source: &Source) -> PushSeries {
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
        // Of a field that comes twice the last counts.
        append_field(&mut pprof, TIME_NANOS, FieldValue::Int(source.from_ns as u64));
        profile.content = Content::Pprof(pprof.into());
    }
    series
}
