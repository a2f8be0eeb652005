//! What the querier and the sources of rows tell each other, so that a profile which is stored twice counts once (docs/design/copies.md).
//!
//! A *source* is a block, or the head of an ingester. Services and series are named by hashes. A collision only makes the querier compare
//! more ids.

use flamelake_model::row_origin::{LogHash, RowOrigin};
use flamelake_model::{Labels, ProfileId, TimeRange};

/// The name of an ingester's head as a source. That of a block is its id.
pub const HEAD: &str = "head";

/// Stands for the name of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceHash(pub u32);

impl ServiceHash {
    /// Hashes the value of the label `service_name`.
    pub fn new(service: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(service.as_bytes()) as u32)
    }
}

/// Stands for the labels of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SeriesHash(pub u64);

impl SeriesHash {
    /// Hashes all labels of a series. Every process and release must get the same result.
    pub fn new(labels: &Labels) -> Self {
        let mut bytes = Vec::with_capacity(1024);
        for text in labels.iter().flat_map(|label| [&label.name, &label.value]) {
            bytes.extend_from_slice(text.as_bytes());
            // This byte never occurs in UTF-8.
            bytes.push(0xff);
        }
        Self(xxhash_rust::xxh3::xxh3_64(&bytes))
    }
}

/// The last segment of a log from which a head has rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LogEnd {
    /// The log.
    pub log: LogHash,
    /// The number of the segment.
    pub segment: u64,
}

/// What an ingester says about the unflushed rows behind its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeadContents {
    /// With these, a later query reads the same rows, although pushes go on.
    pub ends: Vec<LogEnd>,
    /// The origins of the rows of each selected service.
    pub origins: Vec<(ServiceHash, RowOrigin)>,
}

/// The rows of a service, or of one of its series, within a time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RowSpan {
    /// The service.
    pub service: ServiceHash,
    /// `None` stands for all series.
    pub series: Option<SeriesHash>,
    /// The times of the rows.
    pub range: TimeRange,
}

/// Rows of one series.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ListedRows {
    /// The series, and a range that has the rows.
    pub span: RowSpan,
    /// The ids of the profiles in ascending order, if they were asked for.
    pub ids: Vec<ProfileId>,
}

/// Rows of one source.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SourceRows {
    /// The id of a block, or [`HEAD`].
    pub source: String,
    /// Sorted by service and series.
    pub rows: Vec<ListedRows>,
}

impl SourceRows {
    /// The number of series and ids.
    pub fn count_items(&self) -> usize {
        self.rows.iter().map(|rows| 1 + rows.ids.len()).sum()
    }

    /// Estimates the memory that the list uses.
    pub fn memory_bytes(&self) -> usize {
        let of_series = |rows: &ListedRows| size_of::<ListedRows>() + size_of_val(rows.ids.as_slice());
        size_of::<Self>() + self.rows.iter().map(of_series).sum::<usize>()
    }
}

/// Hides the rows that a query reads from another source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct CopyFilter {
    /// If there are any, a head shows exactly the rows that it had when it reported these ends. Later rows were not compared.
    pub head_ends: Vec<LogEnd>,
    /// The rows to hide.
    pub copies: Vec<SourceRows>,
}
