//! Profiles in columnar form, by series. Heads and blocks hold this data, and queries, merges and block writers process it.

use crate::{Labels, ProfileId, TimestampNs};

/// One stored profile of one series (one sample type).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileRow {
    /// When the profile was taken, in nanoseconds since the epoch.
    pub time_ns: i64,
    /// The profile's id.
    pub id: ProfileId,
    /// Duration of the profile in nanoseconds.
    pub duration_ns: i64,
    /// The profile's sampling period, in the period unit of its profile type.
    pub period: i64,
    /// Wrapping sum of the profile's sample values.
    pub total: i64,
    /// Index of the profile's first sample in the accompanying sample columns.
    pub samples_start: u32,
    /// Index one past the profile's last sample.
    pub samples_end: u32,
}

/// All rows of one series. Profiles are sorted by (time, id), and the samples of each profile by stack.
#[derive(Clone, Debug, Default)]
pub struct SeriesRows {
    /// All labels, including those of the sample type.
    pub labels: Labels,
    /// The profiles, whose sample ranges index the columns below.
    pub profiles: Vec<ProfileRow>,
    /// Stack of each sample (ids of the partition's symbols).
    pub stacks: Vec<u32>,
    /// Value of each sample.
    pub values: Vec<i64>,
    /// Span of each sample, 0 = none; empty if no sample has one.
    pub spans: Vec<u64>,
    /// Trace of each sample, zeros = none; empty if no sample has one.
    pub traces: Vec<[u8; 16]>,
}

/// One series of a partition.
#[derive(Clone, Debug)]
pub struct SeriesEntry {
    /// All labels, including those of the sample type.
    pub labels: Labels,
    /// Time of the earliest profile.
    pub min_time: TimestampNs,
    /// Time of the latest profile.
    pub max_time: TimestampNs,
}

/// Selects which optional sample columns to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleColumns {
    /// Read span ids.
    pub spans: bool,
    /// Read trace ids.
    pub traces: bool,
}

/// The samples of some profiles of one series. A profile is never split across batches.
#[derive(Clone, Copy, Debug)]
pub struct SampleBatch<'a> {
    /// Index into the partition's series.
    pub series: u32,
    /// The profiles; their sample ranges index the slices below.
    pub profiles: &'a [ProfileRow],
    /// The stack id of each sample.
    pub stacks: &'a [u32],
    /// The value of each sample, already multiplied by the series' scale.
    pub values: &'a [i64],
    /// Span ids. Empty if they were not requested or no sample has one.
    pub spans: &'a [u64],
    /// Trace ids. Empty if they were not requested or no sample has one.
    pub traces: &'a [[u8; 16]],
}
