//! Turns a request body into series: extracts it from a multipart form, decompresses it, and decodes it in the stated or detected format.

use std::borrow::Cow;

use bytes::Bytes;
use flamelake_model::ProfileId;
use flamelake_pprof::ProfileTables;
use flamelake_pprof::inflate::GzipDecompressor;
use xxhash_rust::xxh3::xxh3_128;

use crate::cpu_time::warn_of_implausible_cpu_time;
use crate::detect::{FormatDetectionError, detect_unsupported_compressed_profile, structured};
use crate::stacks::Stacks;
use crate::text::{is_text, text};
use crate::text_type::SuffixProfileType;
use crate::unpack::{decompress, is_zstd_or_lz4};
use crate::window::move_into_window;
use crate::{
    DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams, ProfileFileFormat, austin, callgrind, cpuprofile,
    datadog, firefox, flamebearer, folded, go_text, jemalloc, jfr, multipart, perf_script, pprof, pstats, speedscope,
    stackprof, tree,
};

const FORM: &str = "multipart/form-data";

/// Returns the format that a request declares in the parameter `format` or, for older clients, in
/// the content type. `None` if the request declares no known format.
pub fn format_declared_by_request(format_query_param: &str, fallback_content_type: &str) -> Option<ProfileFileFormat> {
    match (ProfileFileFormat::from_name(format_query_param), fallback_content_type) {
        (Some(format), _) => Some(format),
        (None, "binary/octet-stream+trie") => Some(ProfileFileFormat::Trie),
        (None, "binary/octet-stream+tree") => Some(ProfileFileFormat::Tree),
        (None, _) => None,
    }
}

/// The parts of a form that accompany the profile.
#[derive(Clone, Copy, Debug, Default)]
struct Attachments<'a> {
    sample_types: Option<&'a pprof::SampleTypes>,
    /// The form part `labels`, which holds the labels for the samples of a JFR recording.
    labels: Option<&'a [u8]>,
}

/// Decodes a request body in `declared_format`. If no format is declared, or the body is clearly in another format, the detected format is
/// used instead.
///
/// # Errors
/// See [`FormatError`].
pub fn decode_profile_body(
    body: &Bytes,
    content_type: &str,
    declared_format: Option<ProfileFileFormat>,
    params: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let mut decoded = if content_type.contains(FORM) {
        decode_form(body, content_type, declared_format, params, limits)?
    } else {
        decode_file(body, declared_format, Attachments::default(), params, limits)?
    };
    if !params.has_time {
        move_into_window(&mut decoded, params.from_ns, limits);
    }
    warn_of_implausible_cpu_time(&mut decoded);
    if decoded.series.is_empty() && decoded.skipped.is_empty() && !body.is_empty() {
        decoded.skipped.push("the profile holds no samples".to_owned());
    }
    Ok(decoded)
}

const NO_RECORDING: &str = "the form has no file named jfr";
/// Names of the form parts that are never the profile itself.
const ATTACHMENT_NAMES: [&str; 3] = ["sample_type_config", "labels", "prev_profile"];

/// Decodes a multipart form. SDKs send `profile` with `sample_type_config`, or `jfr` with `labels`. A manual upload may use any part name,
/// or omit the file name.
fn decode_form(
    body: &Bytes,
    content_type: &str,
    stated: Option<ProfileFileFormat>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let parts = multipart::parts(content_type, body).map_err(FormatError::Malformed)?;
    if datadog::is_recognised(&parts) {
        return datadog::series(&parts, source, limits, |format, body, source| {
            read(format, body, Attachments::default(), source, limits)
        });
    }
    let file = |name: &str| parts.iter().find(|part| part.is_file && part.name == name).map(|part| &part.content);
    if file("prev_profile").is_some_and(|previous| !previous.is_empty()) {
        let text =
            "unsupported client version: prev_profile is no longer supported; update the SDK, or send deltas only";
        return Err(FormatError::malformed(text));
    }
    if let Some(recording) = file("jfr") {
        let labels = file("labels").filter(|labels| !labels.is_empty());
        let mut inflater = GzipDecompressor::default();
        let labels = labels.map(|labels| inflater.decompress(labels, limits.bytes_max)).transpose()?;
        return decode_file(
            recording,
            Some(ProfileFileFormat::Jfr),
            Attachments { labels, ..Attachments::default() },
            source,
            limits,
        );
    }
    let types = file("sample_type_config").map(|json| pprof::sample_types(json)).transpose()?;
    let attachments = Attachments { sample_types: types.as_ref(), ..Attachments::default() };
    if let Some(profile) = file("profile") {
        return match stated {
            Some(ProfileFileFormat::Jfr) => Err(FormatError::malformed(NO_RECORDING)),
            _ => decode_file(profile, Some(stated.unwrap_or(ProfileFileFormat::Pprof)), attachments, source, limits),
        };
    }
    match only_profile(&parts) {
        Some(profile) => decode_file(profile, stated, attachments, source, limits),
        None if stated == Some(ProfileFileFormat::Jfr) => Err(FormatError::malformed(NO_RECORDING)),
        None => Ok(DecodedRequestBody {
            skipped: vec!["the form has no file named profile or jfr".to_owned()],
            ..DecodedRequestBody::default()
        }),
    }
}

/// Finds the profile in a form that does not follow the SDKs' conventions. `None` unless exactly one part could be the profile.
fn only_profile(parts: &[multipart::Part]) -> Option<&Bytes> {
    // In a form part with an unknown name, accept text only if it is detected as a format other than `lines`. Almost any text is valid as
    // `lines` (one stack per line), so that match does not show that the part is a profile.
    let is_stacks = |text: &[u8]| {
        !is_text(text) || ProfileFileFormat::detect(text).is_ok_and(|format| format != ProfileFileFormat::Lines)
    };
    let is_profile = |part: &&multipart::Part| match part.name.as_str() {
        "profile" | "jfr" => !part.content.is_empty(),
        name => {
            part.is_file && !ATTACHMENT_NAMES.contains(&name) && !part.content.is_empty() && is_stacks(&part.content)
        }
    };
    let mut profiles = parts.iter().filter(is_profile);
    let first = profiles.next()?;
    profiles.next().is_none().then_some(&first.content)
}

fn decode_file(
    body: &Bytes,
    stated: Option<ProfileFileFormat>,
    attachments: Attachments<'_>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let read = |format, body: &Bytes| read(format, body, attachments, source, limits);
    if stated == Some(ProfileFileFormat::Pprof) && !is_zstd_or_lz4(body) {
        // Pass the body on without decompressing it. The pprof decoder handles gzip itself, and applies the size limit for a single
        // profile.
        return read(ProfileFileFormat::Pprof, body).or_else(|refused| match decompress(body, limits.body_bytes_max) {
            Ok(plain) => fall_back(ProfileFileFormat::Pprof, &plain, refused, read),
            Err(_) => Err(refused),
        });
    }
    // The raw capture of a profiler such as heaptrack must be converted before it is pushed. Such
    // files are often truncated or too large to decompress. If the first bytes identify one, report
    // how to convert it instead of the decompression error.
    let plain = decompress(body, limits.body_bytes_max).map_err(|refused| {
        detect_unsupported_compressed_profile(body)
            .map_or(refused, |capture| FormatError::malformed(capture.to_string()))
    })?;
    match stated {
        Some(format @ (ProfileFileFormat::Folded | ProfileFileFormat::Lines)) => {
            read(text_format(format, &plain)?, &plain)
        }
        Some(format) => read(format, &plain).or_else(|refused| fall_back(format, &plain, refused, read)),
        None => match ProfileFileFormat::detect(&plain) {
            Ok(format) => read(format, &plain),
            Err(FormatDetectionError::Empty) => stacks_to_series(Stacks::new(limits, 0), 1, source),
            // Text without a stated format defaults to folded stacks, whose decoder reports the offending line.
            Err(FormatDetectionError::Unknown) if is_text(&plain) => read(ProfileFileFormat::Folded, &plain),
            Err(unrecognised) => Err(FormatError::malformed(unrecognised.to_string())),
        },
    }
}

/// Retries a body that failed to decode in the format that the request stated. If another format is detected with certainty, the body is
/// decoded in that format. Otherwise an error is returned.
fn fall_back(
    stated: ProfileFileFormat,
    plain: &Bytes,
    refused: FormatError,
    read: impl Fn(ProfileFileFormat, &Bytes) -> Result<DecodedRequestBody, FormatError>,
) -> Result<DecodedRequestBody, FormatError> {
    if !matches!(refused, FormatError::Malformed(_)) {
        return Err(refused);
    }
    match ProfileFileFormat::detect(plain) {
        Ok(found) if found != stated && found.is_certain() => read(found, plain),
        Err(foreign @ FormatDetectionError::Foreign { .. }) => Err(FormatError::malformed(foreign.to_string())),
        _ => Err(refused),
    }
}

/// Returns the real format of a body that was declared as folded stacks or lines. The check must
/// run before decoding, because any text parses as stacks.
fn text_format(stated: ProfileFileFormat, plain: &[u8]) -> Result<ProfileFileFormat, FormatError> {
    if plain.is_empty() {
        return Ok(stated);
    }
    let found = if is_text(plain) { structured(&text(plain)) } else { Some(ProfileFileFormat::detect(plain)) };
    match found {
        Some(Ok(found)) if found.is_certain() => Ok(found),
        Some(Err(unrecognised)) => Err(FormatError::malformed(unrecognised.to_string())),
        _ => Ok(stated),
    }
}

fn read(
    format: ProfileFileFormat,
    body: &Bytes,
    attachments: Attachments<'_>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let text = || -> Cow<'_, str> { text(body) };
    match format {
        ProfileFileFormat::Pprof => {
            Ok(pprof::series(body, attachments.sample_types, source, limits)?.into_iter().collect::<Vec<_>>().into())
        }
        ProfileFileFormat::Jfr => {
            jfr::series(body, attachments.labels, source, limits).map(|decoded| with_recording_id(decoded, body))
        }
        ProfileFileFormat::Speedscope => speedscope::series(body, source, limits).map(DecodedRequestBody::from),
        ProfileFileFormat::CpuProfile => cpuprofile::series(body, source, limits).map(DecodedRequestBody::from),
        ProfileFileFormat::Stackprof => stackprof::series(body, source, limits),
        ProfileFileFormat::Flamebearer => {
            flamebearer::series(&crate::json::text(body), source, limits).map(DecodedRequestBody::from)
        }
        ProfileFileFormat::PerfScript => perf_script::series(&text(), source, limits),
        ProfileFileFormat::ChromeTrace => cpuprofile::trace::series(body, source, limits),
        ProfileFileFormat::Firefox => firefox::series(body, source, limits),
        ProfileFileFormat::Callgrind => callgrind::series(&text(), source, limits),
        ProfileFileFormat::Pstats => pstats::series(body, source, limits).map(DecodedRequestBody::from),
        ProfileFileFormat::GoText => go_text::series(&text(), source, limits),
        ProfileFileFormat::Jemalloc => jemalloc::series(&text(), source, limits),
        ProfileFileFormat::Tree => stacks_to_series(tree::tree(body, limits)?, 1, source),
        ProfileFileFormat::Trie => stacks_to_series(tree::trie(body, limits)?, 1, source),
        ProfileFileFormat::Lines => stacks_to_series(folded::parse_lines(&text(), limits)?, 1, source),
        ProfileFileFormat::Folded => {
            let text = text();
            if austin::is_recognised(&text) {
                return austin::series(&text, source, limits);
            }
            let source = &*folded::apply_profiler_defaults(&text, source);
            let folded::FoldedStacks { stacks, per_count, skipped } = folded::parse_folded(&text, limits)?;
            let mut decoded =
                DecodedRequestBody { skipped: skipped.messages(), ..stacks_to_series(stacks, per_count, source)? };
            // A profile without samples normally means that the process was idle. Here it may be empty only because invalid lines were
            // skipped, so do not record the process as idle.
            if !decoded.skipped.is_empty() {
                decoded.idle.clear();
            }
            Ok(decoded)
        }
        ProfileFileFormat::Otlp | ProfileFileFormat::OtlpJson => {
            Err(FormatError::Otlp { plain: body.clone(), is_json: format == ProfileFileFormat::OtlpJson })
        }
    }
}

/// Sets the profile id, by which retried pushes are recognised, to a hash of the whole JFR recording. A hash of the samples would not do,
/// because two idle processes can have equal samples. Their recordings always differ.
fn with_recording_id(mut decoded: DecodedRequestBody, recording: &[u8]) -> DecodedRequestBody {
    let id = ProfileId(xxh3_128(recording).to_be_bytes()).to_string();
    for profile in decoded.series.iter_mut().flat_map(|series| &mut series.profiles) {
        profile.id.clone_from(&id);
    }
    decoded
}

/// Converts stacks from a format without metadata, such as folded stacks, to a series. The profile type comes from the suffix of the
/// application name, as in `app.cpu`. The sample rate comes from the request's query parameters.
fn stacks_to_series(
    stacks: Stacks,
    per_count: i64,
    source: &IngestQueryParams,
) -> Result<DecodedRequestBody, FormatError> {
    let (service, kind) = SuffixProfileType::split_suffix_or_cpu(&source.app.app);
    let (head, factor) = kind.head(source, source.period_ns());
    let series = |tables| vec![source.series_from_tables(service, kind.name, &[], tables)];
    Ok(match stacks.into_tables_with_divisor(&head, factor, per_count)? {
        Some(tables) => series(tables).into(),
        None => DecodedRequestBody { idle: series(ProfileTables::empty(&head)?), ..DecodedRequestBody::default() },
    })
}
