//! Profiles in columnar form, by series. Both blocks and ingester heads use this form. Queries, merges and block writers process it.

use crate::series_properties::SeriesProperties;
use crate::{Labels, ProfileId, TimestampNs};

/// One stored profile within one series. A pushed profile with several sample types has a row in a separate series for each type.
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
    /// The uncompressed size in which the profile was pushed, for billing. All rows of a profile repeat it. 0 if it is unknown.
    pub received_bytes: u32,
    /// Wrapping sum of the profile's sample values.
    pub total: i64,
    /// Index of the profile's first sample in the accompanying sample columns.
    pub samples_start: u32,
    /// Index one past the profile's last sample.
    pub samples_end: u32,
}

/// All rows of one series. Profiles are sorted by (time, id), and the samples of each profile by stack.
#[derive(Clone, Debug, Default)]
pub struct ProfilesOfOneSeries {
    /// All labels of the series, including those that name its sample type and unit.
    pub labels: Labels,
    /// The profiles, whose sample ranges index the columns below.
    pub profiles: Vec<ProfileRow>,
    /// The stack id of each sample. It refers to the symbol table of this series' service, in the same block or ingester.
    pub stacks: Vec<u32>,
    /// Value of each sample.
    pub values: Vec<i64>,
    /// The span id of each sample, or 0 for a sample without one. Empty if no sample has a span id.
    pub spans: Vec<u64>,
    /// The trace id of each sample, or all zeros for a sample without one. Empty if no sample has a trace id.
    pub traces: Vec<[u8; 16]>,
}

/// The labels and the time range of one series within one block or ingester.
#[derive(Clone, Debug)]
pub struct SeriesLabelsAndTimeRange {
    /// All labels of the series, including those that name its sample type and unit.
    pub labels: Labels,
    /// What follows from the labels.
    pub properties: SeriesProperties,
    /// Time of the earliest profile.
    pub min_time: TimestampNs,
    /// Time of the latest profile.
    pub max_time: TimestampNs,
}

impl SeriesLabelsAndTimeRange {
    /// Describes a series, and works out its traits.
    pub fn new(labels: Labels, min_time: TimestampNs, max_time: TimestampNs) -> Self {
        Self { properties: SeriesProperties::from_labels(&labels), labels, min_time, max_time }
    }
}

/// Selects which optional sample columns to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OptionalSampleColumns {
    /// Whether to read the span id of each sample.
    pub spans: bool,
    /// Whether to read the trace id of each sample.
    pub traces: bool,
}

/// The samples of some profiles of one series. A profile is never split across batches.
#[derive(Clone, Copy, Debug)]
pub struct SampleBatch<'a> {
    /// Identifies the series that the samples belong to. It is an index into the series that one block or ingester holds for one service.
    pub series: u32,
    /// The profiles; their sample ranges index the slices below.
    pub profiles: &'a [ProfileRow],
    /// The stack id of each sample.
    pub stacks: &'a [u32],
    /// The original value of each sample. Storage may divide the values of a series by a common factor to save space, but that has already
    /// been undone here.
    pub values: &'a [i64],
    /// Span ids. Empty if they were not requested or no sample has one.
    pub spans: &'a [u64],
    /// Trace ids. Empty if they were not requested or no sample has one.
    pub traces: &'a [[u8; 16]],
}
