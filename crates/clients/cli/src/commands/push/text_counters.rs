//! Converts cumulative profiles in text form to pprof, so that Go's `?debug=1` and jemalloc's files are subtracted like binary ones.

use bytes::Bytes;
use flamelake_formats::{
    AppName, DecodeLimits, IncomingSeries, IngestQueryParams, ProfileFileFormat, decode_profile_body,
};
use flamelake_model::label_name;

/// Converts a text profile with cumulative values to a pprof profile without a timestamp. Returns the value of its label `__name__`, and
/// the pprof bytes. Returns `None` if the file is not cumulative or cannot be read completely.
pub(super) fn as_pprof(format: ProfileFileFormat, plain: &Bytes, bytes_max: usize) -> Option<(String, Bytes)> {
    let (series, pprof) = convert(format, plain, bytes_max)?;
    (series.label(label_name::CONVERT_TO_DELTAS_LABEL) == "true")
        .then(|| (series.label(label_name::NAME).to_owned(), pprof))
}

/// Converts a text profile of Go or jemalloc, cumulative or not, and returns its labels and its pprof.
pub(crate) fn convert(format: ProfileFileFormat, plain: &Bytes, bytes_max: usize) -> Option<(IncomingSeries, Bytes)> {
    if !matches!(format, ProfileFileFormat::GoText | ProfileFileFormat::Jemalloc) {
        return None;
    }
    let app = AppName::parse("push").ok()?;
    let source = IngestQueryParams {
        app,
        from_ns: 0,
        until_ns: 0,
        is_now: false,
        has_time: true,
        sample_rate: 0,
        is_default_rate: false,
        spy: String::new(),
    };
    let mut decoded =
        decode_profile_body(plain, "", Some(format), &source, DecodeLimits::with_size_limit(bytes_max)).ok()?;
    let mut series = decoded.series.pop().filter(|_| decoded.skipped.is_empty())?;
    let pprof = series.profiles.pop()?.content.into_pprof();
    Some((series, pprof))
}
