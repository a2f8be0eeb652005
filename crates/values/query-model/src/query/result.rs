//! The result of a query for a part of the rows, such as those of one block or one ingester.

use std::collections::BTreeSet;

use flamelake_call_tree::table::FunctionTable;
use flamelake_call_tree::top_k::SumSet;
use flamelake_call_tree::tree::Tree;
use flamelake_model::{Labels, StatusError, TimestampNs};
use flamelake_pprof::PartialProfile;

use crate::copies::{HeadContents, SourceRows};
use crate::coverage::Coverage;
use crate::function_index::FunctionSearchResult;
use crate::function_series::FunctionSeriesResult;
use crate::heatmap::HeatmapDotGroup;
use crate::heatmap_cells::HeatmapCounts;
use crate::result_limits::ResultSizeLimits;
use crate::time_series::PartialTimeSeries;

/// Merging a part with at most this many items is faster than handing it to another thread.
pub(super) const CHEAP_ITEMS_MAX: usize = 256;
/// The estimated memory of a point or a short text.
pub(super) const ITEM_BYTES: usize = 64;
/// The estimated memory of a set of labels.
pub(super) const LABELS_BYTES: usize = 256;

/// How the parts of a result merge, and what limits them. The file of each kind implements this for its result.
pub(super) trait Part {
    /// Adds another part. The order of the parts must not matter.
    fn merge(&mut self, part: Self, merging: &mut Merging<'_>) -> Result<(), StatusError>;

    /// Fails with `resource_exhausted` if the final result exceeds a limit. For a part, that must be certain already.
    fn check_size(&self, limits: &ResultSizeLimits, is_final: bool) -> Result<(), StatusError>;

    /// Estimates the memory that the part uses.
    fn memory_bytes(&self) -> usize;

    /// Whether merging the part is faster than handing it to another thread.
    fn is_cheap_to_merge(&self) -> bool;

    /// Estimates the further memory that merging needs, from the bytes of all parts and of the largest one. Usually the largest becomes
    /// the result. The others mostly repeat its entries, and each is freed once it is merged.
    fn estimate_merge_bytes(all_bytes: usize, largest_bytes: usize) -> usize {
        (all_bytes - largest_bytes) / 2
    }
}

/// What merging needs besides the parts.
pub(crate) struct Merging<'a> {
    pub(crate) limits: &'a ResultSizeLimits,
}

/// Declares [`PartialResult`], and hands each of its methods on to the [`Part`].
macro_rules! results {
    ($($(#[$doc:meta])* $variant:ident($part:ty),)*) => {
        /// The result of a query for a part of the rows, or for all of them.
        #[derive(Clone, Debug)]
        pub enum PartialResult {
            $($(#[$doc])* $variant($part),)*
        }

        $(impl From<$part> for PartialResult {
            fn from(part: $part) -> Self {
                Self::$variant(part)
            }
        }

        impl TryFrom<PartialResult> for $part {
            type Error = StatusError;

            fn try_from(result: PartialResult) -> Result<Self, StatusError> {
                let PartialResult::$variant(part) = result else { return Err(mismatch()) };
                Ok(part)
            }
        })*

        impl PartialResult {
            pub(crate) fn merge(&mut self, part: Self, merging: &mut Merging<'_>) -> Result<(), StatusError> {
                match self { $(Self::$variant(all) => Part::merge(all, part.try_into()?, merging),)* }
            }

            /// Fails with `resource_exhausted` if the final result exceeds a limit, or if this part makes that certain.
            pub fn check_size(&self, limits: &ResultSizeLimits, is_final: bool) -> Result<(), StatusError> {
                match self { $(Self::$variant(part) => Part::check_size(part, limits, is_final),)* }
            }

            /// Estimates the memory that the result uses.
            pub fn memory_bytes(&self) -> usize {
                match self { $(Self::$variant(part) => Part::memory_bytes(part),)* }
            }

            pub(crate) fn is_cheap_to_merge(&self) -> bool {
                match self { $(Self::$variant(part) => Part::is_cheap_to_merge(part),)* }
            }

            pub(crate) fn estimate_merge_bytes(&self, all_bytes: usize, largest_bytes: usize) -> usize {
                match self { $(Self::$variant(_) => <$part as Part>::estimate_merge_bytes(all_bytes, largest_bytes),)* }
            }
        }
    };
}

results! {
    /// Names or values of labels.
    Strings(BTreeSet<String>),
    /// Sets of labels.
    LabelSets(BTreeSet<Labels>),
    /// `None` if there are no profiles.
    TimeSpan(Option<flamelake_model::TimeRange>),
    /// The functions that a search has found.
    Functions(FunctionSearchResult),
    /// Sorted by group.
    TimeSeries(Vec<PartialTimeSeries>),
    /// Sorted by group.
    Heatmap(Vec<HeatmapDotGroup>),
    /// The number of profiles or spans by time and value.
    HeatmapCells(HeatmapCounts),
    /// When each process pushed.
    Coverage(Coverage),
    /// The sums that make up a call tree.
    Sums(Box<SumSet>),
    /// The self value and the total of functions.
    Table(FunctionTable),
    /// The self value and the total of functions over time.
    FunctionSeries(FunctionSeriesResult),
    /// The samples of an export, with their lines and addresses.
    Pprof(PartialProfile),
    /// Series and profile ids, sorted by their source.
    Rows(Vec<SourceRows>),
}

impl From<Tree> for PartialResult {
    fn from(tree: Tree) -> Self {
        Self::Sums(Box::new(tree.into()))
    }
}

impl TryFrom<PartialResult> for Tree {
    type Error = StatusError;

    /// Merges the sums by name, which takes long for large trees.
    fn try_from(result: PartialResult) -> Result<Self, StatusError> {
        Box::<SumSet>::try_from(result).map(|sums| sums.into_merged_tree())
    }
}

fn mismatch() -> StatusError {
    StatusError::internal("internal error: a partial result does not match the query; please report this")
}

/// Computes the union by moving the smaller set into the larger.
pub(super) fn unite<T: Ord>(all: &mut BTreeSet<T>, mut part: BTreeSet<T>) {
    if all.len() < part.len() {
        std::mem::swap(all, &mut part);
    }
    all.extend(part);
}

/// What a query cost and what it could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryStats {
    /// Number of sample rows that were summed.
    pub samples: u64,
    /// Number of profiles that were read.
    pub profiles: u64,
    /// Bytes that were read from the files of blocks, in the bucket or in its cache on disk.
    pub block_bytes: u64,
    /// The blocks and log segments that were left out because they are damaged or missing, each with the reason. Empty if the result is
    /// complete.
    pub excluded: Vec<String>,
    /// The newest version of the cluster's member list, called the ring epoch, that any responding server has seen. It is 0 if no server
    /// reported one. If the caller used an older member list, it may have left servers out of the query.
    pub ring_epoch: u64,
    /// Set in the answer of one ingester: its head has no profile of the selected services before this time, whatever the query's range.
    /// A merged answer does not have it.
    pub head_start: Option<TimestampNs>,
    /// The ids of the offered blocks for which ingesters have answered from their memory. No other member may read them for this query.
    pub answered_blocks: Vec<String>,
    /// Set in the answer of one ingester, if it has counted unflushed rows. A merged answer does not have it.
    pub head: Option<HeadContents>,
    /// How long ago a delete of the tenant last called one of the responding ingesters. An older catalog may list deleted profiles.
    pub time_since_delete: Option<std::time::Duration>,
}

impl QueryStats {
    /// Adds the statistics of another partial result. `excluded` stays sorted and free of duplicates.
    pub fn merge(&mut self, other: Self) {
        self.samples += other.samples;
        self.profiles += other.profiles;
        self.block_bytes += other.block_bytes;
        self.excluded.extend(other.excluded);
        self.excluded.sort();
        self.excluded.dedup();
        self.ring_epoch = self.ring_epoch.max(other.ring_epoch);
        self.head_start = None;
        self.head = None;
        self.time_since_delete = self.time_since_delete.into_iter().chain(other.time_since_delete).min();
        self.answered_blocks.extend(other.answered_blocks);
    }
}

/// A partial result with its statistics.
#[derive(Clone, Debug)]
pub struct PartialAnswer {
    /// The partial result.
    pub result: PartialResult,
    /// What the result cost, and which data it lacks.
    pub stats: QueryStats,
}
