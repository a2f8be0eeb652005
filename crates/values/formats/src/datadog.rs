//! Decodes the form that Datadog's profilers send to their agent: an event with tags, and a file for each profile.

use bytes::Bytes;
use flamelake_model::label_name;
use serde::Deserialize;

use crate::multipart::Part;
use crate::series::SeriesList;
use crate::unpack::unpacked;
use crate::{DecodeLimits, DecodedBody, Format, FormatError, RequestParams, pprof};

const RENAMED: [(&str, &str); 4] = [
    ("service", label_name::SERVICE_NAME),
    ("runtime-id", "runtime_id"),
    ("git.commit.sha", "service_git_ref"),
    ("git.repository_url", "service_repository"),
];
/// Tags with these starts change from push to push, or describe only the profiler.
const DROPPED: [&str; 6] = ["_", "profile_seq", "snapshot", "profiler_", "go_execution_trace", "library_version"];
const TAGS_BYTES_MAX: usize = 16 << 10;

#[derive(Deserialize)]
struct Event {
    #[serde(default)]
    tags_profiler: String,
}

/// Older profilers send fields in place of the event.
pub(crate) fn is_recognised(parts: &[Part]) -> bool {
    let has = |names: [&str; 2]| parts.iter().any(|part| names.contains(&&*part.name));
    has(["event", "tags[]"]) && !has(["profile", "jfr"])
}

pub(crate) fn series(
    parts: &[Part],
    source: &RequestParams,
    limits: DecodeLimits,
    read: impl Fn(Format, &Bytes, &RequestParams) -> Result<DecodedBody, FormatError>,
) -> Result<DecodedBody, FormatError> {
    let (source, mut room) = (add_tags(parts, source.clone())?, limits.body_bytes_max);
    let (mut series, mut idle, mut skipped) = (SeriesList::new(limits), Vec::new(), Vec::new());
    let is_other = |name: &str| name == "event" || name.contains(".json") || name.contains(".trace");
    for Part { name, content, .. } in parts.iter().filter(|part| part.is_file && !is_other(&part.name)) {
        let mut plain = unpacked(content, room.max(1))?;
        room = room.saturating_sub(plain.len());
        let format = match Format::of(&plain) {
            Ok(format @ (Format::Jfr | Format::Pprof)) => format,
            _ if name.contains(".pprof") => Format::Pprof,
            _ => continue,
        };
        let is_delta = name.contains("delta-");
        if is_delta && format == Format::Pprof && !plain.is_empty() {
            let mut message = plain.to_vec();
            pprof::move_to_start(&mut message)?;
            plain = message.into();
        }
        let decoded = read(format, &plain, &source)?;
        for mut one in decoded.series {
            // Go's profiles of blocking and of mutexes have the same types.
            if name.contains("block.pprof") {
                one.labels
                    .iter_mut()
                    .filter(|(label, _)| label == label_name::NAME)
                    .for_each(|(_, value)| "block".clone_into(value));
            }
            if !is_delta
                && one.label("runtime") == "go"
                && matches!(one.label(label_name::NAME), "memory" | "mutex" | "block")
            {
                one.labels.push((label_name::DELTA.to_owned(), "true".to_owned()));
            }
            series.push(one)?;
        }
        idle.extend(decoded.idle);
        skipped.extend(decoded.skipped);
    }
    Ok(DecodedBody { idle, skipped, ..series.into() })
}

fn add_tags(parts: &[Part], mut source: RequestParams) -> Result<RequestParams, FormatError> {
    let mut tags = String::new();
    for part in parts {
        tags.push(',');
        if part.name == "event" {
            let event = serde_json::from_slice::<Event>(&part.content);
            tags += &event
                .map_err(|error| {
                    FormatError::malformed(format!("the event of Datadog's profiler is not valid: {error}"))
                })?
                .tags_profiler;
        } else if part.name == "tags[]" {
            tags += &String::from_utf8_lossy(&part.content);
        }
    }
    if tags.len() > TAGS_BYTES_MAX {
        return Err(FormatError::malformed(format!("the tags have more than {TAGS_BYTES_MAX} bytes")));
    }
    for (name, value) in tags.split(',').map(str::trim).map(|tag| tag.split_once(':').unwrap_or((tag, "true"))) {
        if !name.is_empty() && !DROPPED.iter().any(|start| name.starts_with(start)) {
            let name = RENAMED.iter().find(|(tag, _)| *tag == name).map_or(name, |(_, label)| label);
            source.app.labels.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok(source)
}
