//! The decoded and validated series and profiles of a partition. They map a series and a time range to sample rows.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::types::{Int64Type, UInt32Type, UInt64Type};
use arrow_array::{Array, FixedSizeBinaryArray, MapArray, StringArray};
use flamelake_model::rows::{ProfileRow, SeriesLabelsAndTimeRange};
use flamelake_model::{LabelInterner, Labels, ProfileId, TimestampNs};

use super::ReadError;
use super::table_reader::Columns;
use crate::meta::BlockMeta;
use crate::table::SIZE_COLUMN;

/// Columns of `series` that [`SeriesIndex::decode`] needs.
pub(super) const SERIES_COLUMNS: [&str; 6] =
    ["labels", "min_time_ns", "max_time_ns", "first_profile", "profiles", "scale"];

/// Returns the columns of `profiles` that [`ProfileIndex::decode`] needs.
pub(super) fn profile_columns(block: &BlockMeta) -> &'static [&'static str] {
    const ALL: &[&str] =
        &["time_ns", "profile_id", "duration_ns", "period", "total", "first_sample", "samples", SIZE_COLUMN];
    if block.has_sizes() { ALL } else { &ALL[..ALL.len() - 1] }
}

/// The decoded list of a partition's series. It is enough to answer queries for label names and values.
#[derive(Debug)]
pub(super) struct SeriesIndex {
    pub(super) entries: Arc<[SeriesLabelsAndTimeRange]>,
    /// For each series, the factor by which its stored values are multiplied.
    scales: Vec<i64>,
    /// For each series, the range of its rows in the partition's list of profiles. The ranges are in order and cover the whole partition.
    ranges: Vec<Range<u32>>,
    label_bytes: usize,
}

impl SeriesIndex {
    /// Decodes and validates the rows of the table `series`. `profiles` is the number of profiles in the partition.
    pub(super) fn decode(series: &Columns<'_>, profiles: u64) -> Result<Self, ReadError> {
        let mut texts = LabelInterner::default();
        let labels = decode_labels(series, &mut texts)?;
        let label_bytes = texts.memory_bytes() + labels.iter().map(Labels::memory_bytes_without_texts).sum::<usize>();
        let min_times = series.numbers::<Int64Type>("min_time_ns")?;
        let max_times = series.numbers::<Int64Type>("max_time_ns")?;
        let times = min_times.into_iter().zip(max_times);
        let entry = |(labels, (min, max))| SeriesLabelsAndTimeRange::new(labels, TimestampNs(min), TimestampNs(max));
        Ok(Self {
            entries: labels.into_iter().zip(times).map(entry).collect(),
            scales: series.numbers::<Int64Type>("scale")?,
            ranges: profile_ranges(series, profiles)?,
            label_bytes,
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.entries.len() * (size_of::<SeriesLabelsAndTimeRange>() + size_of::<i64>() + size_of::<Range<u32>>())
            + self.label_bytes
    }
}

/// The profiles of a partition. Their sample ranges are relative to the partition's first sample.
#[derive(Debug)]
pub(super) struct ProfileIndex(Vec<ProfileRow>);

impl ProfileIndex {
    /// Decodes and validates the rows of the table `profiles`. `samples` is the partition's range of rows in the table
    /// `samples`.
    pub(super) fn decode(profiles: &Columns<'_>, series: &SeriesIndex, samples: Range<u64>) -> Result<Self, ReadError> {
        let rows = decode_profiles(profiles, samples)?;
        let of_series = |range: &Range<u32>| rows.get(range.start as usize..range.end as usize);
        let is_sorted = |rows: &[ProfileRow]| rows.is_sorted_by_key(|row| row.time_ns);
        match series.ranges.iter().position(|range| !of_series(range).is_some_and(is_sorted)) {
            Some(bad) => Err(profiles.damaged(format!("the profiles of series {bad} are not sorted by time"))),
            None => Ok(Self(rows)),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.capacity() * size_of::<ProfileRow>()
    }
}

/// The series and profiles of a partition, borrowed together to locate samples.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionIndex<'a> {
    pub(super) series: &'a SeriesIndex,
    pub(super) profiles: &'a ProfileIndex,
}

impl<'a> PartitionIndex<'a> {
    /// Returns the profiles of a series within `[from, to]`. An unknown series has no profiles.
    pub(super) fn profiles(self, series: u32, from: TimestampNs, to: TimestampNs) -> &'a [ProfileRow] {
        let rows = self.all_profiles(series as usize);
        let start = rows.partition_point(|row| row.time_ns < from.0);
        let end = rows.partition_point(|row| row.time_ns <= to.0);
        rows.get(start..end).unwrap_or_default()
    }

    /// Returns the factor by which the stored values of a series are multiplied.
    pub(super) fn scale(self, series: u32) -> i64 {
        self.series.scales.get(series as usize).copied().unwrap_or(1)
    }

    fn all_profiles(self, series: usize) -> &'a [ProfileRow] {
        let range = self.series.ranges.get(series).cloned().unwrap_or_default();
        self.profiles.0.get(range.start as usize..range.end as usize).unwrap_or_default()
    }
}

fn decode_profiles(columns: &Columns<'_>, samples: Range<u64>) -> Result<Vec<ProfileRow>, ReadError> {
    let times = columns.numbers::<Int64Type>("time_ns")?;
    let durations = columns.numbers::<Int64Type>("duration_ns")?;
    let periods = columns.numbers::<Int64Type>("period")?;
    let totals = columns.numbers::<Int64Type>("total")?;
    let firsts = columns.numbers::<UInt64Type>("first_sample")?;
    let counts = columns.numbers::<UInt32Type>("samples")?;
    let sizes =
        if columns.has(SIZE_COLUMN) { columns.numbers::<UInt32Type>(SIZE_COLUMN)? } else { vec![0; times.len()] };
    let ids = decode_ids(columns)?;
    let mut rows = Vec::with_capacity(times.len());
    let mut next = samples.start;
    for at in 0..times.len() {
        let end = next + u64::from(counts[at]);
        if firsts[at] != next || end > samples.end {
            return Err(columns.damaged(format!("profile {at} refers to an invalid range of samples")));
        }
        rows.push(ProfileRow {
            time_ns: times[at],
            id: ids[at],
            duration_ns: durations[at],
            period: periods[at],
            received_bytes: sizes[at],
            total: totals[at],
            samples_start: sample_number(columns, next - samples.start)?,
            samples_end: sample_number(columns, end - samples.start)?,
        });
        next = end;
    }
    if next != samples.end {
        return Err(columns.damaged("some samples do not belong to any profile"));
    }
    Ok(rows)
}

fn sample_number(columns: &Columns<'_>, row: u64) -> Result<u32, ReadError> {
    u32::try_from(row).map_err(|_| columns.damaged("a partition has more than 2^32 samples"))
}

fn decode_ids(columns: &Columns<'_>) -> Result<Vec<ProfileId>, ReadError> {
    let mut ids = Vec::with_capacity(columns.rows());
    for part in columns.parts::<FixedSizeBinaryArray>("profile_id")? {
        for id in part.iter() {
            let bytes = id
                .and_then(|id| id.try_into().ok())
                .ok_or_else(|| columns.damaged("a profile id is not 16 bytes long"))?;
            ids.push(ProfileId(bytes));
        }
    }
    Ok(ids)
}

fn decode_labels(columns: &Columns<'_>, texts: &mut LabelInterner) -> Result<Vec<Labels>, ReadError> {
    let mut out = Vec::with_capacity(columns.rows());
    for part in columns.parts::<MapArray>("labels")? {
        for at in 0..part.len() {
            let entries = part.value(at);
            let text = |column: usize| {
                entries.columns().get(column).and_then(|column| column.as_any().downcast_ref::<StringArray>())
            };
            let (Some(names), Some(values)) = (text(0), text(1)) else {
                return Err(columns.damaged("label names or values are not strings"));
            };
            let pairs = names.iter().zip(values.iter());
            out.push(
                texts.intern_labels(pairs.map(|(name, value)| (name.unwrap_or_default(), value.unwrap_or_default()))),
            );
        }
    }
    Ok(out)
}

/// Returns the profiles of each series, and checks that the ranges are in order and cover all profiles.
fn profile_ranges(columns: &Columns<'_>, profiles: u64) -> Result<Vec<Range<u32>>, ReadError> {
    let firsts = columns.numbers::<UInt32Type>("first_profile")?;
    let counts = columns.numbers::<UInt32Type>("profiles")?;
    let mut next = 0_u32;
    let mut ranges = Vec::with_capacity(firsts.len());
    for (series, (first, count)) in firsts.into_iter().zip(counts).enumerate() {
        let end = first.checked_add(count).filter(|end| first == next && u64::from(*end) <= profiles);
        let end =
            end.ok_or_else(|| columns.damaged(format!("series {series} refers to an invalid range of profiles")))?;
        ranges.push(first..end);
        next = end;
    }
    if u64::from(next) != profiles {
        return Err(columns.damaged("some profiles do not belong to any series"));
    }
    Ok(ranges)
}
