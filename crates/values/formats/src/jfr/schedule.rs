//! Decides which chunks of a JFR recording are combined into one profile, and which timestamp that
//! profile gets.

use crate::jfr::chunk::RawChunk;
use crate::{IngestQueryParams, YEAR_2001_NS};

/// Maximum number of profiles per kind. If a recording has more chunks, several chunks are combined
/// into each profile.
const PROFILES_MAX: usize = 1000;
/// Maximum duration of a short recording. If the request states a time, as agents' requests do, a short recording becomes one profile
/// instead of one per chunk.
const SHORT_NS: i64 = 60_000_000_000;

/// Groups consecutive chunks into profiles, and computes the start and duration of each profile.
#[derive(Debug)]
pub(crate) struct Schedule<'a> {
    source: &'a IngestQueryParams,
    chunks_per_profile: usize,
    /// The offset to add to each chunk's start time, which moves the recording into the request's time range. It is 0 if the request has no
    /// time, and `None` if the whole recording becomes one profile.
    offset_ns: Option<i64>,
    pending: Vec<(i64, i64)>,
}

impl<'a> Schedule<'a> {
    /// Creates the schedule from the chunk headers. It stops at a damaged header, which is reported
    /// later when the chunks are read.
    pub(crate) fn new(mut recording: &[u8], source: &'a IngestQueryParams) -> Self {
        let chunks = std::iter::from_fn(|| RawChunk::split(&mut recording).ok().flatten());
        let (count, first, end) = chunks
            .map(|chunk| chunk.time_ns())
            .fold((0_usize, i64::MAX, i64::MIN), |(count, first, last), (start, end)| {
                (count + 1, first.min(start), last.max(end))
            });
        let span = end.saturating_sub(first);
        let stated = source.duration_ns();
        let offset_ns = if count < 2 || first < YEAR_2001_NS {
            None
        } else if source.has_time {
            // Decide whether each chunk keeps its own time. It does if the recording is not short and fits into the request's time range,
            // with 5 % tolerance. The chunks are then shifted so that the first starts with that range. Otherwise all chunks become one
            // profile.
            let fits = span > SHORT_NS && span <= stated.saturating_add(stated / 20);
            fits.then(|| source.from_ns.saturating_sub(first))
        } else {
            Some(0)
        };
        let chunks_per_profile = if offset_ns.is_some() { count.div_ceil(PROFILES_MAX) } else { usize::MAX };
        Self { source, chunks_per_profile, offset_ns, pending: Vec::new() }
    }

    /// Adds a chunk. If it completes a profile, returns the profile's start and duration.
    pub(crate) fn add(&mut self, chunk: &RawChunk<'_>) -> Option<(i64, i64)> {
        self.pending.push(chunk.time_ns());
        if self.pending.len() < self.chunks_per_profile { None } else { self.finish() }
    }

    /// Returns the start and duration of the chunks that are not in a profile yet, if there are any.
    pub(crate) fn finish(&mut self) -> Option<(i64, i64)> {
        let chunks = std::mem::take(&mut self.pending);
        let start = chunks.iter().map(|(start, _)| *start).min()?;
        let end = chunks.iter().map(|(_, end)| *end).max()?;
        // The profile's duration is the sum of the chunks' durations, so pauses between chunks do not count. Cap it at the time from the
        // first start to the last end, in case chunks overlap.
        let recorded = chunks.iter().map(|(start, end)| end.saturating_sub(*start)).fold(0, i64::saturating_add);
        let duration = recorded.min(end.saturating_sub(start));
        Some(match self.offset_ns {
            Some(offset) => (start.saturating_add(offset), duration),
            None => self.source.start_and_duration(start, start.saturating_add(duration)),
        })
    }
}
