//! Rows of profiles, columnar and by series: what a head and a block hold, and what queries, merges and writers work on.

use crate::{Labels, ProfileId, TimestampNs};

/// One stored profile of one series (one sample type).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileRow {
    /// When, nanoseconds.
    pub time_ns: i64,
    /// Which.
    pub id: ProfileId,
    /// Nanoseconds covered.
    pub duration_ns: i64,
    /// Sampling period.
    pub period: i64,
    /// Wrapping sum of its values.
    pub total: i64,
    /// First of its samples in the columns at hand.
    pub samples_start: u32,
    /// One past its last sample.
    pub samples_end: u32,
}

/// All rows of one series, profiles ascending by (time, id), samples of a profile ascending by stack.
#[derive(Clone, Debug, Default)]
pub struct SeriesRows {
    /// Full labels, those of the sample type included.
    pub labels: Labels,
    /// Profiles.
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
    /// Full labels.
    pub labels: Labels,
    /// Earliest profile.
    pub min_time: TimestampNs,
    /// Latest profile.
    pub max_time: TimestampNs,
}

/// Optional sample columns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleColumns {
    /// Read span ids.
    pub spans: bool,
    /// Read trace ids.
    pub traces: bool,
}

/// Some samples of one series, whole profiles.
#[derive(Clone, Copy, Debug)]
pub struct SampleBatch<'a> {
    /// Index into the partition's series.
    pub series: u32,
    /// The profiles; their sample ranges index the slices below.
    pub profiles: &'a [ProfileRow],
    /// Stack ids.
    pub stacks: &'a [u32],
    /// Values (already multiplied by the series' scale).
    pub values: &'a [i64],
    /// Span ids; empty when not asked for or absent (= none).
    pub spans: &'a [u64],
    /// Trace ids; empty when not asked for or absent (= none).
    pub traces: &'a [[u8; 16]],
}
