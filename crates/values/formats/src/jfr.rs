//! Decodes Java Flight Recorder (JFR) recordings: self-describing chunks of events (docs/compatibility/ingest.md#post-ingest).
//!
//! The parser is driven by the file's metadata and keeps only what profiles need. Every read, recursion and table is bounded by the size of
//! the input. Units, intervals and times come from the recording, and the request's parameters only fill gaps.

mod chunk;
mod events;
mod jvm;
mod measures;
mod settings;
mod tally;
mod kind;
mod frames;
mod threads;
mod labels_snapshot;
mod metadata;
mod plan;
mod pools;
mod profiles;
mod reader;
mod schedule;
#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;

use flamelake_pprof::DecodeError;

use crate::jfr::chunk::{Chunk, RawChunk};
use crate::jfr::profiles::Profiles;
use crate::jfr::reader::invalid_recording;
use crate::jfr::schedule::Schedule;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

pub(crate) use kind::Kind;
pub(crate) use labels_snapshot::LabelsSnapshot;

/// Decodes a JFR recording into one profile for each chunk and each kind of profile, such as CPU or allocations. [`Schedule`] may combine
/// several chunks into one profile. `labels` is the content of the multipart form's part `labels`. An unfinished last chunk is skipped and
/// reported.
pub(crate) fn series(
    body: &[u8],
    labels: Option<&[u8]>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    if body.is_empty() {
        return Err(FormatError::malformed("the JFR recording is empty: it has 0 bytes"));
    }
    let labels = labels.map(LabelsSnapshot::parse).transpose()?.unwrap_or_default();
    let mut profiles = Profiles::new(source, &labels, limits);
    let mut schedule = Schedule::new(body, source);
    let mut series = Vec::new();
    let mut rest = body;
    let mut has_chunk = false;
    let mut unfinished = 0;
    // Limit the total size of the profiles. A chunk lists each stack once, but every kind of
    // profile gets its own copy.
    let mut bytes = 0;
    let bytes_max = body.len().saturating_add(limits.bytes_max).saturating_mul(4);
    while !rest.is_empty() {
        let before = rest.len();
        let Some(raw) = RawChunk::split(&mut rest)? else {
            unfinished = before;
            break;
        };
        match read_chunk(raw, &mut profiles) {
            // The JVM was still writing this chunk, so its header may not match its content yet. Skip the chunk as unfinished instead of
            // rejecting the recording.
            Err(FormatError::Malformed(_)) if raw.is_open() => {
                profiles.drop_chunk();
                unfinished = before;
                break;
            }
            result => result?,
        }
        has_chunk = true;
        if let Some((time_nanos, duration_nanos)) = schedule.add(&raw) {
            let finished = profiles.take_series(time_nanos, duration_nanos)?;
            bytes += finished
                .iter()
                .flat_map(|one| &one.profiles)
                .map(|one| one.content.size_bytes() as usize)
                .sum::<usize>();
            if bytes > bytes_max {
                return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
            }
            series.extend(finished);
        }
        if !RawChunk::starts(rest) {
            // If the JVM was still writing this chunk, the remaining bytes are events that the chunk's header does not include yet. Skip
            // them.
            if raw.is_open() {
                unfinished = rest.len();
                break;
            }
            return invalid_recording("a chunk is followed by data that is not a JFR chunk");
        }
    }
    if !has_chunk {
        return Err(FormatError::malformed(
            "the recording is unfinished: it has no complete chunk; stop it, or copy it with `jcmd PID JFR.dump`",
        ));
    }
    if let Some((time_nanos, duration_nanos)) = schedule.finish() {
        series.extend(profiles.take_series(time_nanos, duration_nanos)?);
    }
    // An empty recording is an error only if the request has no time, which indicates a manual upload. Agents always send a time, and their
    // recordings are legitimately empty when the program is idle.
    if series.is_empty() && !source.has_time {
        return Err(FormatError::malformed(
            "the recording has no samples of CPU time, allocations, locks or anything else that becomes a profile: turn on \
             jdk.ExecutionSample, or record with settings=profile",
        ));
    }
    let message = format!(
        "the recording is unfinished: its last {unfinished} bytes are not a complete JFR chunk and were skipped"
    );
    Ok(DecodedRequestBody {
        series,
        idle: profiles.idle,
        skipped: if unfinished > 0 { vec![message] } else { Vec::new() },
        ..DecodedRequestBody::default()
    })
}

fn read_chunk(raw: RawChunk<'_>, profiles: &mut Profiles<'_>) -> Result<(), FormatError> {
    let chunk = Chunk::read(raw)?;
    events::read(&chunk, profiles)?;
    profiles.end_chunk(&chunk.pools)
}
