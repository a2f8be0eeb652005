//! What a querier asks of an ingester or a store-gateway, and the partial results that come back.
//!
//! A partial result is exact for the rows it covers: nothing is truncated, rounded or rendered before the root has merged
//! every part (promise P8). All sums are wrapping `i64` until the last step.

use std::collections::BTreeSet;

use crate::function_index::{FunctionIndex, FunctionIndexQuery};
pub use crate::function_series::{
    FunctionMatch, FunctionPoint, FunctionSeries, FunctionSeriesQuery, FunctionTotals, PartialFunctionSeries,
};
use crate::heatmap::{HeatmapDots, HeatmapQuery};
pub use crate::selection::{SampleFilter, Selection};
pub use crate::time_series::{ExemplarKind, PartialExemplar, PartialPoint, PartialTimeSeries, TimeSeriesQuery};
use crate::tree::Tree;
use crate::{Labels, TimestampMs, TimestampNs};

/// How a pprof answer is shaped by `StackTraceSelector.go_pgo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GoPgo {
    /// Leaf-side locations kept of each stack; 0 = all.
    pub keep_locations: u32,
    /// Sets the leaf location's first line number to 0 and merges again.
    pub aggregate_callees: bool,
}

/// One question to a source of profiles.
#[derive(Clone, Debug)]
pub enum PartialQuery {
    /// Names of labels on matching series.
    LabelNames(Selection),
    /// Values of one label on matching series. `ProfileTypes` is this with `__profile_type__`.
    LabelValues {
        /// Which series.
        selection: Selection,
        /// The label.
        name: String,
    },
    /// Distinct label sets of matching series, reduced to `label_names` unless that is empty. Empty sets are left out.
    Series {
        /// Which series.
        selection: Selection,
        /// Labels to keep; empty keeps all.
        label_names: Vec<String>,
    },
    /// The exact tree of function names.
    Tree {
        /// Which profiles.
        selection: Selection,
        /// Which samples of them.
        filter: SampleFilter,
    },
    /// A merged pprof with one sample type.
    Pprof {
        /// Which profiles.
        selection: Selection,
        /// Which samples of them. `call_site` is ignored when `go_pgo` is set.
        filter: SampleFilter,
        /// PGO shaping.
        go_pgo: Option<GoPgo>,
    },
    /// Totals over time.
    TimeSeries(TimeSeriesQuery),
    /// Totals by function over time.
    FunctionSeries(FunctionSeriesQuery),
    /// Functions by name, and where they run.
    Functions(FunctionIndexQuery),
    /// Profiles or spans by time and value.
    Heatmap(HeatmapQuery),
    /// First and last profile; the selection is looked at as coarsely as is cheap.
    TimeSpan(Selection),
}

impl PartialQuery {
    /// The selection, whatever is asked.
    pub fn selection(&self) -> &Selection {
        match self {
            Self::LabelNames(selection)
            | Self::LabelValues { selection, .. }
            | Self::Series { selection, .. }
            | Self::Tree { selection, .. }
            | Self::Pprof { selection, .. }
            | Self::TimeSpan(selection) => selection,
            Self::TimeSeries(query) => &query.selection,
            Self::FunctionSeries(query) => &query.selection,
            Self::Functions(query) => &query.selection,
            Self::Heatmap(query) => &query.selection,
        }
    }

    /// First and last instant of the profiles that the answer covers, inclusive. Time series and heatmaps read one step before their start
    /// (docs/compatibility/query.md#time-series), so planners and sources prune by this and not by the selection's range.
    pub fn rows(&self) -> (TimestampNs, TimestampNs) {
        match self {
            Self::TimeSeries(query) => {
                let start = query.selection.range.start().0.saturating_sub(query.step_ms);
                (TimestampMs(start).to_ns(), query.last_point().last_ns())
            }
            Self::FunctionSeries(query) => {
                let start = query.selection.range.start().0.saturating_sub(query.step_ms);
                (TimestampMs(start).to_ns(), query.last_point().last_ns())
            }
            Self::Heatmap(query) => {
                let start = query.selection.range.start().0.saturating_sub(query.step_ms);
                (TimestampMs(start).to_ns(), query.selection.range.end_ns())
            }
            _ => (self.selection().range.start_ns(), self.selection().range.end_ns()),
        }
    }
}

/// First and last instant of some profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    /// The earliest.
    pub min: TimestampNs,
    /// The latest.
    pub max: TimestampNs,
}

impl TimeSpan {
    /// The span over both parts, where nothing is no part.
    pub fn join(left: Option<Self>, right: Option<Self>) -> Option<Self> {
        match (left, right) {
            (Some(left), Some(right)) => Some(Self { min: left.min.min(right.min), max: left.max.max(right.max) }),
            (left, right) => left.or(right),
        }
    }
}

/// An exact answer over some rows; the variant follows the question's.
#[derive(Clone, Debug)]
pub enum PartialResult {
    /// To `LabelNames` and `LabelValues`.
    Strings(BTreeSet<String>),
    /// To `Series`.
    LabelSets(BTreeSet<Labels>),
    /// To `Tree`.
    Tree(Tree),
    /// To `Pprof`: an uncompressed `google.v1.Profile`; empty bytes when nothing matched.
    Pprof(Vec<u8>),
    /// To `TimeSeries`, sorted by group.
    TimeSeries(Vec<PartialTimeSeries>),
    /// To `FunctionSeries`.
    FunctionSeries(FunctionSeries),
    /// To `Functions`.
    Functions(FunctionIndex),
    /// To `Heatmap`, sorted by group.
    Heatmap(Vec<HeatmapDots>),
    /// To `TimeSpan`; `None` when there are no profiles.
    TimeSpan(Option<TimeSpan>),
}

impl PartialResult {
    /// Is merging it so quick that handing it to another thread would take longer?
    pub fn is_small(&self) -> bool {
        const ITEMS_MAX: usize = 256;
        match self {
            Self::Strings(strings) => strings.len() <= ITEMS_MAX,
            Self::LabelSets(sets) => sets.len() <= ITEMS_MAX,
            Self::TimeSeries(series) => {
                let points = series.iter().flat_map(|one| &one.points).take(ITEMS_MAX + 1);
                points.map(|point| 1 + point.exemplars.len()).sum::<usize>() <= ITEMS_MAX
            }
            Self::TimeSpan(_) => true,
            Self::Tree(_) | Self::Pprof(_) | Self::FunctionSeries(_) | Self::Functions(_) | Self::Heatmap(_) => false,
        }
    }

    /// An estimate of the memory that it holds.
    pub fn memory_bytes(&self) -> usize {
        const POINT_BYTES: usize = 64;
        const LABELS_BYTES: usize = 256;
        match self {
            Self::Strings(strings) => strings.len() * POINT_BYTES,
            Self::LabelSets(sets) => sets.len() * LABELS_BYTES,
            Self::Tree(tree) => tree.memory_bytes(),
            Self::Pprof(bytes) => bytes.len(),
            Self::TimeSeries(series) => {
                let points = crate::time_series::count_points(series) + crate::time_series::count_exemplars(series);
                series.len() * LABELS_BYTES + points * POINT_BYTES
            }
            Self::FunctionSeries(series) => {
                series.functions.len() * LABELS_BYTES + series.count_points() * POINT_BYTES / 2
            }
            Self::Functions(index) => index.count_places() * LABELS_BYTES,
            Self::Heatmap(groups) => crate::heatmap::count_dots(groups) * POINT_BYTES,
            Self::TimeSpan(_) => 0,
        }
    }

    /// The answer over no rows.
    pub fn empty(query: &PartialQuery) -> Self {
        match query {
            PartialQuery::LabelNames(_) | PartialQuery::LabelValues { .. } => Self::Strings(BTreeSet::new()),
            PartialQuery::Series { .. } => Self::LabelSets(BTreeSet::new()),
            PartialQuery::Tree { .. } => Self::Tree(Tree::default()),
            PartialQuery::Pprof { .. } => Self::Pprof(Vec::new()),
            PartialQuery::TimeSeries(_) => Self::TimeSeries(Vec::new()),
            PartialQuery::FunctionSeries(_) => Self::FunctionSeries(FunctionSeries::default()),
            PartialQuery::Functions(query) => Self::Functions(FunctionIndex::new(query.limit)),
            PartialQuery::Heatmap(_) => Self::Heatmap(Vec::new()),
            PartialQuery::TimeSpan(_) => Self::TimeSpan(None),
        }
    }
}

impl QueryStats {
    /// Adds the cost and the gaps of another part; gaps stay sorted and are named once.
    pub fn merge(&mut self, other: Self) {
        self.samples += other.samples;
        self.profiles += other.profiles;
        self.set_aside.extend(other.set_aside);
        self.set_aside.sort();
        self.set_aside.dedup();
        self.ring_epoch = self.ring_epoch.max(other.ring_epoch);
    }
}

/// What a query cost and what it could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryStats {
    /// Sample rows added up.
    pub samples: u64,
    /// Profiles touched.
    pub profiles: u64,
    /// Blocks or segments that are damaged or missing and were set aside, by name with the reason; empty = complete.
    pub set_aside: Vec<String>,
    /// Newest epoch of the ring that an answerer has noted; 0 = none was told. A caller that knows an older one has missed members.
    pub ring_epoch: u64,
}

/// A partial result with its cost.
#[derive(Clone, Debug)]
pub struct PartialAnswer {
    /// The answer.
    pub result: PartialResult,
    /// Its cost and gaps.
    pub stats: QueryStats,
}
