//! Stores the rows of one series in columnar, append-only chunks. Snapshots share the chunks, and a write copies at most the last one.
//!
//! Invariant: all samples of a profile are in one chunk.

use std::hint::black_box;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use flamelake_model::rows::ProfileRow;
use flamelake_model::series_properties::SeriesProperties;
use flamelake_model::{Labels, ProfileId};
use flamelake_pprof::reader::ProtobufReader;
use flamelake_query_engine::CacheKey;

use super::packed::{pack, unpack};

/// Maximum number of samples per chunk, unless a single profile has more. A full chunk is never modified, so the first write after a
/// snapshot copies at most this many samples.
const CHUNK_SAMPLES: usize = 4096;
const CHUNK_PROFILES: usize = 256;
/// Memory of an empty chunk, including its reference counts and its entry in the series' list of chunks.
const CHUNK_BYTES: usize = size_of::<Chunk>() + 48;

/// How much of a chunk is prefetched. The CPU's own prefetcher loads the rest of a longer list.
const PREFETCHED_PROFILES: usize = 64;
const PREFETCHED_BYTES: usize = 1024;
const CACHE_LINE_BYTES: usize = 64;

/// Consecutive profiles of a series, in order of arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chunk {
    /// The profile rows. Each row has a range of sample indexes, which point into `spans` and `traces`.
    pub(crate) profiles: Vec<ProfileRow>,
    /// The log segment of each profile.
    pub(crate) seqs: Vec<u64>,
    /// The packed stacks and values of all profiles. `packed_ends` has the end offset of each profile's bytes.
    packed: Vec<u8>,
    packed_ends: Vec<usize>,
    /// The span id of each sample. Empty if no profile of the chunk has span ids.
    pub(crate) spans: Vec<u64>,
    /// The trace id of each sample. Empty if no profile of the chunk has trace ids.
    pub(crate) traces: Vec<[u8; 16]>,
}

/// The log segments whose rows a query reads.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct SegmentRange {
    /// The rows up to this segment are read from blocks. 0 = no rows are skipped.
    pub(crate) above: u64,
    /// The rows after this segment have arrived since the query began.
    pub(crate) last: Option<u64>,
}

/// The samples that one profile adds to one series, sorted by stack id.
#[derive(Debug, Default)]
pub(crate) struct ProfileSamples {
    /// The profile's row. Its sample range is filled in when it is appended to a chunk.
    pub(crate) row: Option<ProfileRow>,
    pub(crate) stacks: Vec<u32>,
    pub(crate) values: Vec<i64>,
    pub(crate) spans: Vec<u64>,
    pub(crate) traces: Vec<[u8; 16]>,
    /// A buffer for the packed stacks and values.
    packed: Vec<u8>,
}

impl ProfileSamples {
    pub(crate) fn clear(&mut self) {
        self.row = None;
        self.stacks.clear();
        self.values.clear();
        self.spans.clear();
        self.traces.clear();
    }
}

impl Chunk {
    /// Decodes the samples of adjacent profiles, and appends them to `stacks` and `values`.
    pub(crate) fn unpack(&self, profiles: Range<usize>, stacks: &mut Vec<u32>, values: &mut Vec<i64>) {
        let mut at = stacks.len();
        stacks.resize(at + self.samples_of(profiles.clone()).len(), 0);
        values.resize(stacks.len(), 0);
        let start = profiles.start.checked_sub(1).map_or(0, |before| self.packed_ends[before]);
        let mut bytes = ProtobufReader::new(&self.packed[start..]);
        for row in &self.profiles[profiles] {
            let next = at + (row.samples_end - row.samples_start) as usize;
            unpack(&mut bytes, &mut stacks[at..next], &mut values[at..next]);
            at = next;
        }
    }

    /// Returns the indexes of the samples of adjacent profiles.
    pub(crate) fn samples_of(&self, profiles: Range<usize>) -> Range<usize> {
        let rows = &self.profiles[profiles];
        rows.first().map_or(0, |row| row.samples_start as usize)..rows.last().map_or(0, |row| row.samples_end as usize)
    }

    fn sample_count(&self) -> usize {
        self.profiles.last().map_or(0, |row| row.samples_end as usize)
    }

    fn has_room(&self, samples: usize) -> bool {
        let held = self.sample_count();
        self.profiles.len() < CHUNK_PROFILES && (held == 0 || held + samples <= CHUNK_SAMPLES)
    }

    fn append(&mut self, seq: u64, mut row: ProfileRow, new: &ProfileSamples) {
        let held = self.sample_count();
        row.samples_start = held as u32;
        row.samples_end = row.samples_start + new.stacks.len() as u32;
        pad(&mut self.spans, held, &new.spans, new.stacks.len());
        pad(&mut self.traces, held, &new.traces, new.stacks.len());
        // Grow the buffer in small steps, because doubling would waste much memory. A step is an eighth or a cache line, so that tiny
        // profiles do not each need an allocation.
        if self.packed.capacity() - self.packed.len() < new.packed.len() {
            self.packed.reserve_exact(new.packed.len().max(self.packed.len() / 8).max(CACHE_LINE_BYTES));
        }
        self.packed.extend_from_slice(&new.packed);
        self.packed_ends.push(self.packed.len());
        self.profiles.push(row);
        self.seqs.push(seq);
    }

    fn bytes(&self) -> usize {
        self.profiles.capacity() * (size_of::<ProfileRow>() + 16)
            + self.packed.capacity()
            + self.spans.capacity() * 8
            + self.traces.capacity() * 16
    }
}

/// Appends to an optional column. The column stays empty until the first profile has it, and is padded with zeros for all other profiles.
fn pad<T: Clone + Default>(column: &mut Vec<T>, rows_before: usize, new: &[T], new_rows: usize) {
    if column.is_empty() && new.is_empty() {
        return;
    }
    column.resize(rows_before, T::default());
    column.extend_from_slice(new);
    column.resize(rows_before + new_rows, T::default());
}

/// Loads the first rows of several series into the CPU's cache, and their samples if these will be read too.
///
/// The rows of a small series are three pointers away, and waiting for each takes longer than adding them up. These loops do nothing else,
/// so the CPU waits for many series at once.
pub(crate) fn prefetch<'a>(series: impl Iterator<Item = &'a SeriesHead> + Clone, reads_samples: bool) {
    let chunks = series.filter_map(|series| series.chunks.first());
    black_box(chunks.clone().map(|chunk| chunk.profiles.len() + chunk.packed.len()).sum::<usize>());
    for chunk in chunks {
        black_box(chunk.profiles.iter().take(PREFETCHED_PROFILES).fold(0, |all, row| all ^ row.time_ns));
        if reads_samples {
            let lines = chunk.packed.iter().take(PREFETCHED_BYTES).step_by(CACHE_LINE_BYTES);
            black_box(lines.fold(0, |all, byte| all ^ byte));
        }
    }
}

/// Stands for the labels of a series. It is their hash, so a series keeps its number from flush to flush, and no table has to remember it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SeriesNumber(CacheKey);

impl SeriesNumber {
    pub(crate) fn new(labels: &Labels) -> Self {
        Self(CacheKey::from_inputs(labels))
    }
}

/// The in-memory rows of one series, within one batch of rows that is flushed together.
#[derive(Clone, Debug)]
pub(crate) struct SeriesHead {
    pub(crate) number: SeriesNumber,
    pub(crate) labels: Labels,
    pub(crate) properties: SeriesProperties,
    pub(crate) chunks: Vec<Arc<Chunk>>,
    pub(crate) min_time_ns: i64,
    pub(crate) max_time_ns: i64,
    /// Whether the profiles arrived in the order of their times, as they usually do.
    is_in_order: bool,
}

impl SeriesHead {
    pub(crate) fn new(labels: Labels) -> Self {
        Self {
            number: SeriesNumber::new(&labels),
            properties: SeriesProperties::from_labels(&labels),
            labels,
            chunks: Vec::new(),
            min_time_ns: i64::MAX,
            max_time_ns: i64::MIN,
            is_in_order: true,
        }
    }

    /// Whether the time from the first to the last profile overlaps `times`.
    pub(crate) fn overlaps(&self, times: &RangeInclusive<i64>) -> bool {
        *times.start() <= self.max_time_ns && self.min_time_ns <= *times.end()
    }

    /// Whether all profiles are within `times`.
    pub(crate) fn is_within(&self, times: &RangeInclusive<i64>) -> bool {
        times.contains(&self.min_time_ns) && times.contains(&self.max_time_ns)
    }

    /// Returns the times of the first and the last profile within `times`. Without such profiles, the span overlaps no range.
    pub(crate) fn time_span_within(&self, times: &RangeInclusive<i64>) -> [i64; 2] {
        if self.is_within(times) {
            return [self.min_time_ns, self.max_time_ns];
        }
        if !self.overlaps(times) {
            return [i64::MAX, i64::MIN];
        }
        let all = self.chunks.iter().flat_map(|chunk| &chunk.profiles).map(|row| row.time_ns);
        let mut within = all.filter(|time| times.contains(time));
        let widen = |[first, last]: [i64; 2], time: i64| [first.min(time), last.max(time)];
        if self.is_in_order {
            let ends = [within.next(), within.next_back()];
            return ends.into_iter().flatten().fold([i64::MAX, i64::MIN], widen);
        }
        within.fold([i64::MAX, i64::MIN], widen)
    }

    /// Whether the series has the profile `id` within `times`.
    pub(crate) fn contains(&self, id: ProfileId, times: &RangeInclusive<i64>) -> bool {
        let has_id = |chunk: &Arc<Chunk>| {
            let mut rows = &chunk.profiles[..];
            if self.is_in_order {
                rows = &rows[rows.partition_point(|row| row.time_ns < *times.start())..];
                rows = &rows[..rows.partition_point(|row| row.time_ns <= *times.end())];
            }
            rows.iter().any(|row| row.id == id)
        };
        self.overlaps(times) && self.chunks.iter().any(has_id)
    }

    /// Calls `run` for each stretch of adjacent profiles that are within `times`, and come from one of `segments`.
    pub(crate) fn for_each_run(
        &self,
        times: RangeInclusive<i64>,
        segments: SegmentRange,
        mut run: impl FnMut(&Chunk, Range<usize>),
    ) {
        if !self.overlaps(&times) {
            return;
        }
        let is_all_within = self.is_within(&times);
        for chunk in &self.chunks {
            // The profiles of a chunk are in the order of the log.
            let count =
                segments.last.map_or(chunk.profiles.len(), |last| chunk.seqs.partition_point(|seq| *seq <= last));
            let above = segments.above;
            let mut at = if above == 0 { 0 } else { chunk.seqs.partition_point(|seq| *seq <= above) };
            while at < count {
                let within = chunk.profiles[at..count].iter().take_while(|row| times.contains(&row.time_ns));
                let end = if is_all_within { count } else { at + within.count() };
                if at < end {
                    run(chunk, at..end);
                }
                at = end + 1;
            }
        }
    }

    /// Appends a profile. Returns the number of bytes by which the series grew.
    pub(crate) fn append(&mut self, seq: u64, new: &mut ProfileSamples) -> usize {
        let Some(row) = new.row else { return 0 };
        new.packed.clear();
        pack(&new.stacks, &new.values, &mut new.packed);
        self.is_in_order &= self.max_time_ns <= row.time_ns;
        self.min_time_ns = self.min_time_ns.min(row.time_ns);
        self.max_time_ns = self.max_time_ns.max(row.time_ns);
        let is_full = !self.chunks.last().is_some_and(|chunk| chunk.has_room(new.stacks.len()));
        if is_full {
            self.chunks.push(Arc::default());
        }
        let chunk = Arc::make_mut(self.chunks.last_mut().expect("a chunk was pushed above if the list was empty"));
        let before = chunk.bytes();
        chunk.append(seq, row, new);
        chunk.bytes() - before + if is_full { CHUNK_BYTES } else { 0 }
    }

    /// Estimated memory of the series itself, excluding its rows and the strings of its labels.
    pub(crate) fn base_bytes(&self) -> usize {
        size_of::<Self>() + 64 + self.labels.memory_bytes_without_texts()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_span_within_a_range_does_not_depend_on_the_order_of_arrival() {
        for arrivals in [[10, 20, 30, 40], [30, 10, 40, 20], [10, 20, 40, 30]] {
            let mut series = SeriesHead::new(Labels::default());
            for time_ns in arrivals {
                let id = ProfileId([0; 16]);
                let row = Some(ProfileRow {
                    time_ns,
                    id,
                    duration_ns: 0,
                    period: 0,
                    received_bytes: 0,
                    total: 0,
                    samples_start: 0,
                    samples_end: 0,
                });
                series.append(1, &mut ProfileSamples { row, ..ProfileSamples::default() });
            }
            let spans = [0..=50, 15..=40, 10..=35, 15..=25, 21..=29].map(|times| series.time_span_within(&times));
            assert_eq!(spans, [[10, 40], [20, 40], [10, 30], [20, 20], [i64::MAX, i64::MIN]], "{arrivals:?}");
        }
    }
}
