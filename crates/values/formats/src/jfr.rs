//! Java Flight Recorder: chunks of events with the description of their own classes (docs/compatibility/ingest.md#post-ingest).
//!
//! A parser of our own: it reads by the metadata of the file, keeps what profiles need, and every read, recursion and table is bounded
//! by the bytes that are there. The recording decides: units, intervals and times are those that it states, and the query of the
//! request only fills gaps.

mod chunk;
mod events;
mod measures;
mod settings;
mod tally;
mod kind;
mod frames;
mod labels_snapshot;
mod metadata;
mod plan;
mod pools;
mod profiles;
mod reader;
#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;

use crate::jfr::chunk::{Chunk, Frame};
use crate::jfr::profiles::Profiles;
use crate::jfr::reader::broken;
use crate::{DecodeLimits, Decoded, Refused, Source};

pub(crate) use labels_snapshot::LabelsSnapshot;

/// A series for each kind of profile that the recording holds; `labels` is the part of this name. What is not finished is left out, and told.
pub(crate) fn series(
    body: &[u8],
    labels: Option<&[u8]>,
    source: &Source,
    limits: DecodeLimits,
) -> Result<Decoded, Refused> {
    if body.is_empty() {
        return Err(Refused::malformed("the recording is empty"));
    }
    let labels = labels.map(LabelsSnapshot::parse).transpose()?.unwrap_or_default();
    let mut profiles = Profiles::new(source, &labels, limits);
    let (mut rest, mut time_ns, mut unfinished) = (body, None, 0);
    while !rest.is_empty() {
        let before = rest.len();
        let Some(frame) = Frame::split(&mut rest)? else {
            unfinished = before;
            break;
        };
        match read_chunk(frame, &mut profiles) {
            // The header of an open chunk may be from another moment than its tables.
            Err(Refused::Malformed(_)) if frame.is_open() => {
                profiles.drop_chunk();
                unfinished = before;
                break;
            }
            result => result?,
        }
        let (start, end) = frame.time_ns();
        time_ns = Some(time_ns.map_or((start, end), |(first, last): (i64, i64)| (first.min(start), last.max(end))));
        if !Frame::starts(rest) {
            // Behind an open chunk stand events that it does not count yet.
            if frame.is_open() {
                unfinished = rest.len();
                break;
            }
            return broken("behind a chunk stands something else");
        }
    }
    let Some(time_ns) = time_ns else {
        return Err(Refused::malformed(
            "the recording is unfinished: it has no complete chunk; stop it, or copy it with `jcmd PID JFR.dump`",
        ));
    };
    let series = profiles.into_series(time_ns)?;
    // Agents send what there is, and an idle program has nothing. A person who sends a file wants to know.
    if series.is_empty() && !source.has_time {
        return Err(Refused::malformed(
            "the recording has no samples of CPU time, allocations, locks or anything else that becomes a profile: turn on \
             jdk.ExecutionSample, or record with settings=profile",
        ));
    }
    let told = format!("the recording is unfinished: what its last {unfinished} bytes hold was left out");
    Ok(Decoded { series, skipped: if unfinished > 0 { vec![told] } else { Vec::new() } })
}

fn read_chunk(frame: Frame<'_>, profiles: &mut Profiles<'_>) -> Result<(), Refused> {
    let chunk = Chunk::read(frame)?;
    events::read(&chunk, profiles)?;
    profiles.end_chunk(&chunk.pools)
}
