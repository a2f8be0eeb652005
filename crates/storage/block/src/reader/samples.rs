//! The decoded columns of samples, and the *pieces* in which they are read: consecutive profiles of one series.

use std::ops::Range;

use arrow_array::types::{Int64Type, UInt32Type, UInt64Type};
use arrow_array::{Array, FixedSizeBinaryArray};
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};

use super::ReadError;
use super::index::PartitionIndex;
use super::table_reader::Columns;

/// The decoded columns of some rows of samples.
#[derive(Debug, Default)]
pub(super) struct Samples {
    pub(super) stacks: Vec<u32>,
    /// The sample values. They are stored divided by a factor per series (its scale), so the reader multiplies them by it after decoding.
    pub(super) values: Vec<i64>,
    /// The span id of each sample, or an empty vector if no sample has a span id.
    pub(super) spans: Vec<u64>,
    /// The trace id of each sample, or an empty vector if no sample has a trace id.
    pub(super) traces: Vec<[u8; 16]>,
}

/// Returns the names of the columns to read.
pub(super) fn column_names(columns: OptionalSampleColumns) -> Vec<&'static str> {
    let mut names = vec!["stack", "value"];
    names.extend(columns.spans.then_some("span_id"));
    names.extend(columns.traces.then_some("trace_id"));
    names
}

impl Samples {
    /// Decodes samples. The caller must still check the stack ids, and multiply the values by the scale factor of their series.
    pub(super) fn decode(columns: &mut Columns<'_>, wanted: OptionalSampleColumns) -> Result<Self, ReadError> {
        Ok(Self {
            stacks: columns.take_numbers::<UInt32Type>("stack")?,
            values: columns.take_numbers::<Int64Type>("value")?,
            spans: if wanted.spans { columns.numbers_or::<UInt64Type>("span_id", 0)? } else { Vec::new() },
            traces: if wanted.traces { traces(columns)? } else { Vec::new() },
        })
    }

    pub(super) fn copy_rows(&self, rows: Range<usize>) -> Self {
        Self {
            stacks: self.stacks[rows.clone()].to_vec(),
            values: self.values[rows.clone()].to_vec(),
            spans: self.spans.get(rows.clone()).unwrap_or_default().to_vec(),
            traces: self.traces.get(rows).unwrap_or_default().to_vec(),
        }
    }

    pub(super) fn multiply(&mut self, rows: Range<usize>, scale: i64) {
        if scale != 1 {
            for value in &mut self.values[rows] {
                *value = value.wrapping_mul(scale);
            }
        }
    }

    /// Passes profiles of one series to `sink`, with their samples. `rows` is the position of these samples in `self`. Each profile's range
    /// of samples is shifted, so that the first profile starts at 0.
    pub(super) fn emit(
        &self,
        series: u32,
        profiles: &[ProfileRow],
        rows: Range<usize>,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) {
        let Some(first) = profiles.first().map(|row| row.samples_start) else {
            return;
        };
        let rebase = |row: &ProfileRow| ProfileRow {
            samples_start: row.samples_start - first,
            samples_end: row.samples_end - first,
            ..*row
        };
        let profiles: Vec<ProfileRow> = profiles.iter().map(rebase).collect();
        sink(SampleBatch {
            series,
            profiles: &profiles,
            stacks: &self.stacks[rows.clone()],
            values: &self.values[rows.clone()],
            spans: self.spans.get(rows.clone()).unwrap_or_default(),
            traces: self.traces.get(rows).unwrap_or_default(),
        });
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.stacks.capacity() * size_of::<u32>()
            + self.values.capacity() * size_of::<i64>()
            + self.spans.capacity() * size_of::<u64>()
            + self.traces.capacity() * 16
    }
}

fn traces(columns: &Columns<'_>) -> Result<Vec<[u8; 16]>, ReadError> {
    let parts = columns.parts::<FixedSizeBinaryArray>("trace_id")?;
    if parts.iter().all(|part| part.null_count() == part.len()) {
        return Ok(Vec::new());
    }
    let id = |id: Option<&[u8]>| id.map_or(Some([0; 16]), |id| id.try_into().ok());
    let ids: Option<Vec<[u8; 16]>> = parts.into_iter().flat_map(|part| part.iter()).map(id).collect();
    ids.ok_or_else(|| columns.damaged("a trace id is not 16 bytes long"))
}

/// Consecutive profiles of one series, which are read together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Piece<'a> {
    pub(super) series: u32,
    pub(super) profiles: &'a [ProfileRow],
}

impl Piece<'_> {
    /// Returns the rows that hold the samples of these profiles. Row 0 is the partition's first sample.
    pub(super) fn rows(&self) -> Range<u64> {
        match (self.profiles.first(), self.profiles.last()) {
            (Some(first), Some(last)) => u64::from(first.samples_start)..u64::from(last.samples_end),
            _ => 0..0,
        }
    }
}

/// Splits the wanted profiles into batches of at most `rows_max` samples, in row order. A larger profile gets a batch of its own.
pub(super) fn batches<'a>(wanted: &[Piece<'a>], rows_max: u64) -> Vec<Vec<Piece<'a>>> {
    let mut out: Vec<Vec<Piece<'a>>> = Vec::new();
    let mut room = 0_u64;
    for piece in wanted {
        let mut rest = piece.profiles;
        while !rest.is_empty() {
            if room == 0 {
                out.push(Vec::new());
                room = rows_max;
            }
            let start = u64::from(rest[0].samples_start);
            let fitting = rest.partition_point(|row| u64::from(row.samples_end) - start <= room);
            let is_new = out.last().is_some_and(Vec::is_empty);
            let taken = if is_new { fitting.max(1) } else { fitting };
            if taken == 0 {
                room = 0;
                continue;
            }
            let (now, later) = rest.split_at(taken);
            let piece = Piece { series: piece.series, profiles: now };
            room = room.saturating_sub(piece.rows().end - piece.rows().start);
            out.last_mut().expect("pushed above").push(piece);
            rest = later;
        }
    }
    out
}

/// Divides pieces into the profiles that have samples in `rows`, which are marked with `true`, and the others. `rows` must be ascending.
pub(super) fn divide_by_rows<'a>(pieces: &[Piece<'a>], rows: &[Range<u64>]) -> Vec<(Piece<'a>, bool)> {
    let is_inside = |profile: &ProfileRow| {
        let start = u64::from(profile.samples_start);
        // A profile without samples goes with its neighbours.
        let end = u64::from(profile.samples_end).max(start + 1);
        rows.get(rows.partition_point(|range| range.end <= start)).is_some_and(|range| range.start < end)
    };
    let mut divided = Vec::new();
    for &Piece { series, profiles } in pieces {
        let runs = profiles.chunk_by(|one, next| is_inside(one) == is_inside(next));
        divided.extend(runs.map(|profiles| (Piece { series, profiles }, is_inside(&profiles[0]))));
    }
    divided
}

/// Returns the profiles of the given series within `[from, to]`. The result has one entry per series that has such profiles, in the order
/// in which they are stored.
pub(super) fn pieces<'a>(
    index: PartitionIndex<'a>,
    series: &[u32],
    from: TimestampNs,
    to: TimestampNs,
) -> Vec<Piece<'a>> {
    let piece = |series| Piece { series, profiles: index.profiles(series, from, to) };
    sorted_distinct(series).into_iter().map(piece).filter(|piece| !piece.profiles.is_empty()).collect()
}

/// Sorts series and removes duplicates. Series are stored by number, so the result is also in row order.
pub(super) fn sorted_distinct(series: &[u32]) -> Vec<u32> {
    let mut series = series.to_vec();
    series.sort_unstable();
    series.dedup();
    series
}

/// Converts row numbers to indexes into decoded columns.
pub(super) fn in_memory(rows: &Range<u64>) -> Range<usize> {
    rows.start as usize..rows.end as usize
}
