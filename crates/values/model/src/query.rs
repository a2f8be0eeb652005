//! The queries that a querier sends to ingesters and store-gateways, and the partial results that they return.
//!
//! A partial result is exact for the profiles that it covers. The exception is a local top-k, which lists only the heaviest nodes of a
//! server's tree and gives an upper bound for the rest. Nothing is rounded or rendered until the querier has merged all partial results.
//! Until then, all sums are `i64` and wrap on overflow.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::coverage::{ProfilingActivity, ProfilingActivityQuery};
use crate::function_index::{FunctionSearchQuery, FunctionSearchResult};
pub use crate::function_series::{
    AllFunctionsTotalSeries, FunctionSelector, FunctionSeriesPoint, FunctionSeriesQuery, FunctionSeriesResult,
    FunctionTimeSeries,
};
use crate::function_sum_set::FunctionSumSet;
use crate::function_sums::PackedFunctionSums;
use crate::heatmap::{HeatmapDotGroup, HeatmapQuery};
use crate::process::ProcessFilter;
pub use crate::selection::{ProfileSelectionCriteria, SampleFilter};
use crate::stack_filter::StackFilter;
pub use crate::time_series::{
    ExemplarCandidate, ExemplarKind, PartialTimeSeries, PartialTimeSeriesPoint, TimeSeriesQuery,
};
use crate::top_k::{CallTreeSet, HeaviestNodesRequest, PrunedCallTree};
use crate::tree::Tree;
use crate::{Labels, TimestampMs, TimestampNs};

/// Options for trimming a pprof result for Go's profile-guided optimisation (PGO), from `StackTraceSelector.go_pgo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GoPgoOptions {
    /// Number of locations to keep at the leaf end of each stack; 0 = all.
    pub keep_locations: u32,
    /// If true, clears the line number of each leaf, so that samples in the same callee are merged.
    pub aggregate_callees: bool,
}

/// A query to one component that stores profiles, such as an ingester or a store-gateway. The result covers only that component's data. The
/// querier merges the results of all components.
#[derive(Clone, Debug)]
pub enum PartialQuery {
    /// Names of labels on matching series.
    LabelNames(ProfileSelectionCriteria),
    /// Requests the values of one label on the matching series. The API method `ProfileTypes` uses this query for the label
    /// `__profile_type__`.
    LabelValues {
        /// The series to search.
        selection: ProfileSelectionCriteria,
        /// The label's name.
        name: String,
    },
    /// Requests the distinct label sets of the matching series. If `label_names` is not empty, each set is reduced to those labels. Empty
    /// sets are left out.
    Series {
        /// The series to search.
        selection: ProfileSelectionCriteria,
        /// Labels to keep; empty keeps all.
        label_names: Vec<String>,
    },
    /// Requests the complete call tree of function names, without truncation.
    Tree {
        /// The profiles to read.
        selection: ProfileSelectionCriteria,
        /// The samples to count.
        filter: SampleFilter,
    },
    /// Requests the call tree of the selected samples, for a flame graph that shows only the nodes with the largest totals. Unlike for a
    /// `Tree` query, the responding server may leave out the smaller nodes.
    TreeSet {
        /// The profiles to read.
        selection: ProfileSelectionCriteria,
        /// The samples to count.
        filter: SampleFilter,
        /// Says which tree nodes a remote server must include in its response.
        demand: HeaviestNodesRequest,
    },
    /// Reads the same samples as `Tree`, but returns the self value and the total of each function instead of a tree.
    FunctionSums {
        /// The profiles to read.
        selection: ProfileSelectionCriteria,
        /// The samples to count.
        filter: SampleFilter,
        /// The functions to list.
        functions: FunctionSelector,
        /// Whether each service gets rows of its own, for [`iter_by_service`](crate::function_sums::SelfAndTotalByFunction::iter_by_service).
        is_by_service: bool,
        /// Whether the result may have [deferred trees](FunctionSumSet::deferred). This is never sent to another process.
        may_defer: bool,
    },
    /// Requests the selected profiles, merged into one pprof profile with one sample type.
    Pprof {
        /// The profiles to read.
        selection: ProfileSelectionCriteria,
        /// The samples to count. `call_site` is ignored when `go_pgo` is set.
        filter: SampleFilter,
        /// How to trim the stacks for Go's profile-guided optimisation (PGO). `None` leaves them unchanged.
        go_pgo: Option<GoPgoOptions>,
        /// The call paths that remain after the final profile has been truncated to its largest nodes. If a stack is deeper than these
        /// paths, the responding server may replace its deeper frames with a placeholder.
        shown: Option<Arc<PrunedCallTree>>,
    },
    /// Requests a time series of the sums of the selected profiles.
    TimeSeries(TimeSeriesQuery),
    /// Requests when each process pushed profiles and how long they lasted, which is needed to compute rates and averages.
    Coverage(ProfilingActivityQuery),
    /// Requests the self value and the total of each selected function over time.
    FunctionSeries(FunctionSeriesQuery),
    /// Requests the functions whose names match a pattern, and the services that run them.
    Functions(FunctionSearchQuery),
    /// Requests the time and the value of each profile or span, for a heatmap.
    Heatmap(HeatmapQuery),
    /// Requests the times of the first and the last selected profile. The responding server may apply the selection only approximately, if
    /// that is cheaper.
    TimeSpan(ProfileSelectionCriteria),
}

impl PartialQuery {
    /// Returns the profile type, label selector and time range that the query selects. Every kind of query has them.
    pub fn selection(&self) -> &ProfileSelectionCriteria {
        match self {
            Self::LabelNames(selection)
            | Self::LabelValues { selection, .. }
            | Self::Series { selection, .. }
            | Self::Tree { selection, .. }
            | Self::TreeSet { selection, .. }
            | Self::FunctionSums { selection, .. }
            | Self::Pprof { selection, .. }
            | Self::TimeSpan(selection) => selection,
            Self::TimeSeries(query) => &query.selection,
            Self::FunctionSeries(query) => &query.selection,
            Self::Functions(query) => &query.selection,
            Self::Heatmap(query) => &query.selection,
            Self::Coverage(query) => &query.selection,
        }
    }

    /// Returns a mutable reference to the query's [selection](Self::selection).
    pub fn selection_mut(&mut self) -> &mut ProfileSelectionCriteria {
        match self {
            Self::LabelNames(selection)
            | Self::LabelValues { selection, .. }
            | Self::Series { selection, .. }
            | Self::Tree { selection, .. }
            | Self::TreeSet { selection, .. }
            | Self::FunctionSums { selection, .. }
            | Self::Pprof { selection, .. }
            | Self::TimeSpan(selection) => selection,
            Self::TimeSeries(query) => &mut query.selection,
            Self::FunctionSeries(query) => &mut query.selection,
            Self::Functions(query) => &mut query.selection,
            Self::Heatmap(query) => &mut query.selection,
            Self::Coverage(query) => &mut query.selection,
        }
    }

    /// The filter on samples, if this kind of query has one.
    pub fn sample_filter(&self) -> Option<&SampleFilter> {
        match self {
            Self::Tree { filter, .. }
            | Self::TreeSet { filter, .. }
            | Self::FunctionSums { filter, .. }
            | Self::Pprof { filter, .. } => Some(filter),
            Self::TimeSeries(query) => Some(&query.filter),
            Self::FunctionSeries(query) => Some(&query.filter),
            _ => None,
        }
    }

    /// Returns a mutable reference to the query's [sample filter](Self::sample_filter), if it has one.
    pub fn sample_filter_mut(&mut self) -> Option<&mut SampleFilter> {
        match self {
            Self::Tree { filter, .. }
            | Self::TreeSet { filter, .. }
            | Self::FunctionSums { filter, .. }
            | Self::Pprof { filter, .. } => Some(filter),
            Self::TimeSeries(query) => Some(&mut query.filter),
            Self::FunctionSeries(query) => Some(&mut query.filter),
            _ => None,
        }
    }

    /// Lowers the size in bytes up to which a remote server may send complete call trees. Above that size, it sends only the nodes with the
    /// largest totals.
    ///
    /// The limit is never raised, and queries other than `TreeSet` are unchanged.
    pub fn cap_tree_size_limit(&mut self, bytes_max: usize) {
        if let Self::TreeSet { demand: HeaviestNodesRequest { whole: Some(whole), .. }, .. } = self {
            whole.bytes_max = whole.bytes_max.min(bytes_max);
        }
    }

    /// Divides the size limit for complete call trees equally among the servers that receive this query. `server_count` must not be 0.
    /// Queries other than `TreeSet` are unchanged.
    pub fn divide_tree_size_limit(&mut self, server_count: usize) {
        if let Self::TreeSet { demand: HeaviestNodesRequest { whole: Some(whole), .. }, .. } = self {
            whole.bytes_max /= server_count;
        }
    }

    /// Returns the query's process filter, if it has one.
    pub fn process_filter(&self) -> Option<&ProcessFilter> {
        self.sample_filter()?.processes.as_deref()
    }

    /// Returns the query's stack filter, if it has one.
    pub fn stack_filter(&self) -> Option<&Arc<StackFilter>> {
        self.sample_filter()?.stacks.as_ref()
    }

    /// The inclusive time range of the profiles that the query reads.
    ///
    /// In time series and heatmaps, the first bucket ends at the requested start, so they also read one bucket before it
    /// (docs/compatibility/query.md#time-series). Code that skips blocks or profiles by time must therefore use this range, not the
    /// selection's.
    pub fn scan_time_range(&self) -> (TimestampNs, TimestampNs) {
        match self {
            Self::TimeSeries(query) => {
                let start = query.selection.range.start().0.saturating_sub(query.step_ms);
                (TimestampMs(start).to_ns(), query.last_point_time().last_ns_of_millisecond())
            }
            Self::FunctionSeries(query) => {
                let start = TimestampMs(query.selection.range.start().0.saturating_sub(query.step_ms));
                let from = start.to_ns();
                let to = query.last_point_time().last_ns_of_millisecond();
                query.filter.within.map_or((from, to), |within| (from.max(within.start_ns()), to.min(within.end_ns())))
            }
            Self::Heatmap(query) => {
                let start = query.selection.range.start().0.saturating_sub(query.step_ms);
                (TimestampMs(start).to_ns(), query.selection.range.end_ns())
            }
            _ => (self.selection().range.start_ns(), self.selection().range.end_ns()),
        }
    }
}

/// The times of the earliest and latest profile in a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    /// Time of the earliest profile.
    pub min: TimestampNs,
    /// Time of the latest profile.
    pub max: TimestampNs,
}

impl TimeSpan {
    /// The smallest span that covers both. `None` is the empty span.
    pub fn covering_both(left: Option<Self>, right: Option<Self>) -> Option<Self> {
        match (left, right) {
            (Some(left), Some(right)) => Some(Self { min: left.min.min(right.min), max: left.max.max(right.max) }),
            (left, right) => left.or(right),
        }
    }
}

/// The result of a query for a part of the stored profiles, such as those of one block or server. The variant depends on the kind of query.
#[derive(Clone, Debug)]
pub enum PartialResult {
    /// The result of `LabelNames` and `LabelValues`.
    Strings(BTreeSet<String>),
    /// The result of `Series`.
    LabelSets(BTreeSet<Labels>),
    /// The result of `Tree`.
    Tree(Tree),
    /// The result of a `TreeSet` query as complete, unmerged call trees. They were built locally, or were sent by a server that left out no
    /// nodes.
    TreeSet(Box<CallTreeSet>),
    /// The result of a `TreeSet` query, if the responding server sent only the call tree nodes with the largest totals.
    LocalTopK(PrunedCallTree),
    /// The result of `FunctionSums`.
    FunctionSums(FunctionSumSet),
    /// The result of `Pprof`: an uncompressed `google.v1.Profile`. Empty if nothing matched.
    Pprof(Vec<u8>),
    /// The result of `TimeSeries`, sorted by group.
    TimeSeries(Vec<PartialTimeSeries>),
    /// The result of `Coverage`.
    Coverage(ProfilingActivity),
    /// The result of `FunctionSeries`.
    FunctionSeries(FunctionSeriesResult),
    /// The result of `Functions`.
    Functions(FunctionSearchResult),
    /// The result of `Heatmap`, sorted by group.
    Heatmap(Vec<HeatmapDotGroup>),
    /// The result of `TimeSpan`. `None` if there are no profiles.
    TimeSpan(Option<TimeSpan>),
}

impl PartialResult {
    /// Converts the result of a `TreeSet` query to a set of unmerged trees, whichever variant the responder chose. Returns `None` for the
    /// result of another kind of query.
    pub fn into_tree_set(self) -> Option<CallTreeSet> {
        let mut tree_set = CallTreeSet::default();
        match self {
            Self::TreeSet(own) => tree_set = *own,
            Self::LocalTopK(top) => tree_set.add((&top).into()),
            Self::Tree(tree) => tree_set.add_merged_tree(tree),
            _ => return None,
        }
        Some(tree_set)
    }

    /// Returns the result of a `FunctionSums` query that defers no trees, or `None` for another kind of result.
    pub fn into_function_sums(self) -> Option<PackedFunctionSums> {
        self.into_function_sum_set().filter(|sums| sums.deferred.is_empty()).map(|sums| sums.table)
    }

    /// Returns the result of a `FunctionSums` query, or `None` for another kind of result.
    pub fn into_function_sum_set(self) -> Option<FunctionSumSet> {
        match self {
            Self::FunctionSums(sums) => Some(sums),
            Self::FunctionSeries(series) if series.functions.iter().all(|series| series.group.len() == 1) => {
                Some(PackedFunctionSums::from_series_by_service(&series).into())
            }
            _ => None,
        }
    }

    pub(crate) fn as_tree_set(&self) -> Option<&CallTreeSet> {
        if let Self::TreeSet(tree_set) = self { Some(tree_set) } else { None }
    }

    /// Whether merging this result is faster than handing it to another thread.
    pub(crate) fn is_cheap_to_merge(&self) -> bool {
        const ITEMS_MAX: usize = 256;
        match self {
            Self::Strings(strings) => strings.len() <= ITEMS_MAX,
            Self::LabelSets(sets) => sets.len() <= ITEMS_MAX,
            Self::TimeSeries(series) => {
                let points = series.iter().flat_map(|one| &one.points).take(ITEMS_MAX + 1);
                points.map(|point| 1 + point.exemplars.len()).sum::<usize>() <= ITEMS_MAX
            }
            Self::Coverage(coverage) => coverage.processes.len() <= ITEMS_MAX && coverage.count_points() <= ITEMS_MAX,
            Self::FunctionSums(sums) => sums.table.len() <= ITEMS_MAX,
            Self::TimeSpan(_) => true,
            Self::Tree(_) | Self::TreeSet(_) | Self::LocalTopK(_) => false,
            Self::Pprof(_) | Self::FunctionSeries(_) | Self::Functions(_) | Self::Heatmap(_) => false,
        }
    }

    /// Estimates the memory that the result uses.
    pub fn memory_bytes(&self) -> usize {
        const POINT_BYTES: usize = 64;
        const LABELS_BYTES: usize = 256;
        match self {
            Self::Strings(strings) => strings.len() * POINT_BYTES,
            Self::LabelSets(sets) => sets.len() * LABELS_BYTES,
            Self::Tree(tree) => tree.memory_bytes(),
            Self::TreeSet(tree_set) => tree_set.memory_bytes(),
            Self::LocalTopK(top) => top.memory_bytes(),
            Self::FunctionSums(sums) => sums.memory_bytes(),
            Self::Pprof(bytes) => bytes.len(),
            Self::TimeSeries(series) => {
                let points = crate::time_series::count_points(series) + crate::time_series::count_exemplars(series);
                series.len() * LABELS_BYTES + points * POINT_BYTES
            }
            Self::FunctionSeries(series) => {
                series.functions.len() * LABELS_BYTES + series.count_points() * POINT_BYTES / 2
            }
            Self::Functions(index) => index.count_function_service_pairs() * LABELS_BYTES,
            Self::Heatmap(groups) => crate::heatmap::count_dots(groups) * POINT_BYTES,
            Self::Coverage(coverage) => {
                coverage.processes.len() * LABELS_BYTES
                    + coverage.count_points() * ProfilingActivity::BYTES_PER_DATA_POINT
            }
            Self::TimeSpan(_) => 0,
        }
    }

    /// The result of a query that matches no rows.
    pub fn empty(query: &PartialQuery) -> Self {
        match query {
            PartialQuery::LabelNames(_) | PartialQuery::LabelValues { .. } => Self::Strings(BTreeSet::new()),
            PartialQuery::Series { .. } => Self::LabelSets(BTreeSet::new()),
            PartialQuery::Tree { .. } => Self::Tree(Tree::default()),
            PartialQuery::TreeSet { demand, .. } => Self::TreeSet(Box::new(CallTreeSet::new(demand.clone()))),
            PartialQuery::FunctionSums { .. } => Self::FunctionSums(FunctionSumSet::default()),
            PartialQuery::Pprof { .. } => Self::Pprof(Vec::new()),
            PartialQuery::TimeSeries(_) => Self::TimeSeries(Vec::new()),
            PartialQuery::FunctionSeries(_) => Self::FunctionSeries(FunctionSeriesResult::default()),
            PartialQuery::Functions(query) => Self::Functions(FunctionSearchResult::new(query.limit)),
            PartialQuery::Heatmap(_) => Self::Heatmap(Vec::new()),
            PartialQuery::Coverage(query) => Self::Coverage(ProfilingActivity::new(query.cell_ms)),
            PartialQuery::TimeSpan(_) => Self::TimeSpan(None),
        }
    }
}

impl QueryStats {
    /// Adds the statistics of another partial result. `excluded` stays sorted and free of duplicates.
    pub fn merge(&mut self, other: Self) {
        self.samples += other.samples;
        self.profiles += other.profiles;
        self.excluded.extend(other.excluded);
        self.excluded.sort();
        self.excluded.dedup();
        self.ring_epoch = self.ring_epoch.max(other.ring_epoch);
        self.head_start = None;
    }
}

/// What a query cost and what it could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryStats {
    /// Number of sample rows that were summed.
    pub samples: u64,
    /// Number of profiles that were read.
    pub profiles: u64,
    /// The blocks and log segments that were left out because they are damaged or missing, each with the reason. Empty if the result is
    /// complete.
    pub excluded: Vec<String>,
    /// The newest version of the cluster's member list, called the ring epoch, that any responding server has seen. It is 0 if no server
    /// reported one. If the caller used an older member list, it may have left servers out of the query.
    pub ring_epoch: u64,
    /// Set in the answer of one ingester: its head has no profile of the selected services before this time, whatever the query's range.
    /// A merged answer does not have it.
    pub head_start: Option<TimestampNs>,
}

/// A partial result with its statistics.
#[derive(Clone, Debug)]
pub struct PartialResultWithStats {
    /// The partial result.
    pub result: PartialResult,
    /// What the result cost, and which data it lacks.
    pub stats: QueryStats,
}
