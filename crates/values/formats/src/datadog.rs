//! Decodes the multipart form that Datadog's profilers upload to their agent. Its part `event` holds metadata such as tags, and each
//! profile is a file in a part of its own.

use bytes::Bytes;
use flamelake_model::label_meaning::{OUT_OF_MEMORY_LABEL, WellKnownLabelKind};
use flamelake_model::label_name;
use flamelake_model::text_repair::repair_text;
use serde::Deserialize;

use crate::multipart::Part;
use crate::series::SeriesList;
use crate::unpack::decompress;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams, ProfileFileFormat, pprof};

/// Datadog's tag names, each with the label name that it is stored under.
const RENAMED: [(&str, &str); 4] = [
    ("service", label_name::SERVICE_NAME),
    ("runtime-id", "runtime_id"),
    ("git.commit.sha", "service_git_ref"),
    ("git.repository_url", "service_repository"),
];
/// Tags with these prefixes describe only the profiler, and do not become labels.
const DROPPED: [&str; 3] = ["_", "profiler_", "go_execution_trace"];
const TAGS_BYTES_MAX: usize = 16 << 10;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Event {
    tags_profiler: String,
    /// The start of the profiled period, as an RFC 3339 timestamp.
    start: serde_json::Value,
}

impl Event {
    fn parse(parts: &[Part]) -> Result<Self, FormatError> {
        let Some(part) = parts.iter().find(|part| part.name == "event") else { return Ok(Self::default()) };
        let invalid =
            |error| FormatError::malformed(format!("the `event` part of the Datadog upload is not valid: {error}"));
        serde_json::from_str(&crate::json::text(&part.content)).map_err(invalid)
    }

    fn start_ns(&self) -> Option<i64> {
        self.start.as_str()?.parse::<jiff::Timestamp>().ok()?.as_nanosecond().try_into().ok()
    }
}

/// Whether a form comes from a Datadog profiler. It has a part `event` or, from older profilers,
/// `tags[]` fields.
pub(crate) fn is_recognised(parts: &[Part]) -> bool {
    let has = |names: [&str; 2]| parts.iter().any(|part| names.contains(&&*part.name));
    has(["event", "tags[]"]) && !has(["profile", "jfr"])
}

/// Decodes each pprof and JFR file of a Datadog upload with `read`, and labels the series with the
/// upload's tags.
pub(crate) fn series(
    parts: &[Part],
    source: &IngestQueryParams,
    limits: DecodeLimits,
    read: impl Fn(ProfileFileFormat, &Bytes, &IngestQueryParams) -> Result<DecodedRequestBody, FormatError>,
) -> Result<DecodedRequestBody, FormatError> {
    let event = Event::parse(parts)?;
    let source = add_tags(&event, parts, source.clone())?;
    let mut room = limits.body_bytes_max;
    let mut series = SeriesList::new(limits);
    let mut idle = Vec::new();
    let mut skipped = Vec::new();
    let is_other = |name: &str| name == "event" || name.contains(".json") || name.contains(".trace");
    for Part { name, content, .. } in parts.iter().filter(|part| part.is_file && !is_other(&part.name)) {
        let mut plain = decompress(content, room.max(1))?;
        room = room.saturating_sub(plain.len());
        let format = match ProfileFileFormat::detect(&plain) {
            Ok(format @ (ProfileFileFormat::Jfr | ProfileFileFormat::Pprof)) => format,
            _ if name.contains(".pprof") => ProfileFileFormat::Pprof,
            _ => continue,
        };
        let is_delta = name.contains("delta-");
        if format == ProfileFileFormat::Pprof && !plain.is_empty() {
            // A profile's timestamp should be the start of the profiled time. Datadog's Node.js profiles and Go delta profiles carry the
            // end instead, so detect that and correct it.
            let is_late = |time_ns: i64, duration_ns: i64| {
                let is_near_end = |start_ns: i64| {
                    time_ns.abs_diff(start_ns.saturating_add(duration_ns)) < duration_ns.unsigned_abs() / 2
                };
                is_delta || event.start_ns().is_some_and(is_near_end)
            };
            let mut message = plain.to_vec();
            pprof::move_to_start(&mut message, is_late)?;
            plain = message.into();
        }
        let decoded = read(format, &plain, &source)?;
        for mut one in decoded.series {
            // Go's block and mutex profiles have the same sample types, so only the file name
            // distinguishes them.
            if name.contains("block.pprof") {
                for (_, value) in one.labels.iter_mut().filter(|(label, _)| label == label_name::NAME) {
                    "block".clone_into(value);
                }
            }
            if !is_delta
                && one.label("runtime") == "go"
                && matches!(one.label(label_name::NAME), "memory" | "mutex" | "block")
            {
                one.labels.push((label_name::CONVERT_TO_DELTAS_LABEL.to_owned(), "true".to_owned()));
            }
            series.push(one)?;
        }
        idle.extend(decoded.idle);
        skipped.extend(decoded.skipped);
    }
    Ok(DecodedRequestBody { idle, skipped, ..series.into() })
}

fn add_tags(event: &Event, parts: &[Part], mut source: IngestQueryParams) -> Result<IngestQueryParams, FormatError> {
    let mut tags = event.tags_profiler.clone();
    for part in parts.iter().filter(|part| part.name == "tags[]") {
        tags.extend([",", &repair_text(&part.content)]);
    }
    if tags.len() > TAGS_BYTES_MAX {
        return Err(FormatError::malformed(format!(
            "the tags of the Datadog upload exceed the limit of {TAGS_BYTES_MAX} bytes: send fewer or shorter tags"
        )));
    }
    for (name, value) in tags.split(',').map(str::trim).map(|tag| tag.split_once(':').unwrap_or((tag, "true"))) {
        if !name.is_empty()
            && (!WellKnownLabelKind::Noise.includes_label_name(name) || (name, value) == OUT_OF_MEMORY_LABEL)
            && !DROPPED.iter().any(|start| name.starts_with(start))
        {
            let name = RENAMED.iter().find(|(tag, _)| *tag == name).map_or(name, |(_, label)| label);
            source.app.labels.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok(source)
}
