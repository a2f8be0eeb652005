//! The kinds of query. Each has one file, which says what it reads, how it is keyed, how its parts merge and what limits them.
//! CONTRIBUTING.md has the recipe for a new one.

mod label_names;
mod label_values;
mod label_sets;
mod time_span;
mod function_search;
mod time_series;
mod heatmap;
mod heatmap_cells;
mod coverage;
mod call_tree;
mod table;
mod function_series;
mod pprof;
mod row_list;

use flamelake_model::label_name::TENANT_ID;
use flamelake_model::{Labels, LabelsBuilder, TenantId, TimeRange, TimestampNs};

pub use self::call_tree::{CallTree, MERGED_BLOCKS_MIN};
pub use self::coverage::Coverage;
pub use self::function_search::FunctionSearch;
pub use self::function_series::FunctionSeries;
pub use self::heatmap::Heatmap;
pub use self::heatmap_cells::HeatmapCells;
pub use self::label_names::LabelNames;
pub use self::label_sets::LabelSets;
pub use self::label_values::LabelValues;
pub use self::pprof::{GoPgoOptions, PartialProfile, Pprof};
pub use self::row_list::RowList;
pub use self::table::Table;
pub use self::time_series::TimeSeries;
pub use self::time_span::TimeSpan;
use super::{PartialResult, Query};
use crate::coverage::GroupByValues;
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// What a kind of query must say about itself. No method has a default, so that a new kind cannot inherit a wrong answer.
pub trait QueryKind: Into<Kind> {
    /// The result for a part of the rows, or for all of them.
    type Result: Into<PartialResult>;

    /// See [`Query::reads`].
    fn reads(&self, filter: &SampleFilter) -> Reads<'_>;

    /// See [`Query::scan_time_range`].
    fn scan_time_range(&self, selection: &Selection, filter: &SampleFilter) -> (TimestampNs, TimestampNs);

    /// The labels by which the result is divided.
    fn group_by(&self) -> &[String];

    /// See [`Query::to_cache_key`].
    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query>;

    /// The result for no rows, into which parts can be merged.
    fn empty_result(&self, limits: &ResultSizeLimits) -> Self::Result;

    /// Adds the label `__tenant_id__`, which no row stores, to the result of one tenant.
    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>);
}

/// Declares [`Kind`], and hands each of its methods on to the kind. The second name is the kind's variant of [`PartialResult`].
macro_rules! kinds {
    ($($kind:ident -> $result:ident,)*) => {
        /// What a query computes.
        #[derive(Clone, Debug, Hash)]
        pub enum Kind {
            $(#[doc = concat!("See [`", stringify!($kind), "`].")] $kind($kind),)*
        }

        $(impl From<$kind> for Kind {
            fn from(kind: $kind) -> Self {
                Self::$kind(kind)
            }
        })*

        impl Kind {
            pub(super) fn reads(&self, filter: &SampleFilter) -> Reads<'_> {
                match self { $(Self::$kind(kind) => kind.reads(filter),)* }
            }

            pub(super) fn scan_time_range(&self, selection: &Selection, filter: &SampleFilter) -> (TimestampNs, TimestampNs) {
                match self { $(Self::$kind(kind) => kind.scan_time_range(selection, filter),)* }
            }

            /// See [`QueryKind::group_by`].
            pub fn group_by(&self) -> &[String] {
                match self { $(Self::$kind(kind) => kind.group_by(),)* }
            }

            pub(super) fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
                match self { $(Self::$kind(kind) => kind.to_cache_key(selection, filter, blocks),)* }
            }

            pub(crate) fn empty_result(&self, limits: &ResultSizeLimits) -> PartialResult {
                match self { $(Self::$kind(kind) => PartialResult::$result(kind.empty_result(limits)),)* }
            }

            /// See [`QueryKind::add_tenant_label`]. A result of another kind stays as it is, and is refused when it is merged or read.
            pub fn add_tenant_label(&self, result: &mut PartialResult, tenant: TenantLabel<'_>) {
                match self {
                    $(Self::$kind(kind) => {
                        if let PartialResult::$result(result) = result {
                            kind.add_tenant_label(result, tenant);
                        }
                    })*
                }
            }
        }
    };
}

kinds! {
    LabelNames -> Strings,
    LabelValues -> Strings,
    LabelSets -> LabelSets,
    TimeSpan -> TimeSpan,
    FunctionSearch -> Functions,
    TimeSeries -> TimeSeries,
    Heatmap -> Heatmap,
    HeatmapCells -> HeatmapCells,
    Coverage -> Coverage,
    CallTree -> Sums,
    Table -> Table,
    FunctionSeries -> FunctionSeries,
    Pprof -> Pprof,
    RowList -> Rows,
}

/// The stored data that a query needs, from the cheapest to the most expensive. The planner, the limit on samples and the reader
/// of blocks look only at this, and not at the kind.
#[derive(Clone, Copy, Debug)]
pub enum Reads<'a> {
    /// Only the time ranges of partitions.
    Metadata,
    /// The labels of series.
    Labels {
        /// The labels that the result needs. Empty: all.
        names: &'a [String],
    },
    /// The names and files of functions.
    FunctionNames,
    /// The times of series, also of those without samples.
    Rows {
        /// Whether the id of each profile is read too.
        with_ids: bool,
    },
    /// The time and the total of each profile.
    Totals,
    /// The time, duration and total of each push, also of a push without samples.
    Pushes(&'a Coverage),
    /// The span and the trace of each sample.
    SpanIds,
    /// The stacks of each profile apart.
    StacksOfEachProfile,
    /// One sum for the whole range.
    Sums(SumDetail),
    /// One sum for each time bucket and group.
    SumsOverTime(&'a FunctionSeries),
}

/// What a query needs to know about the stacks of a sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SumDetail {
    /// Only which functions are on them.
    Functions,
    /// Their paths of function names.
    Paths,
    /// Their lines and addresses.
    Locations,
}

impl Reads<'_> {
    /// Whether the query reads what profiles measured, and not only what describes them.
    pub fn has_values(self) -> bool {
        match self {
            Self::Metadata | Self::Labels { .. } | Self::FunctionNames => false,
            Self::Rows { .. } | Self::Totals | Self::Pushes(_) => true,
            Self::SpanIds | Self::StacksOfEachProfile | Self::Sums(_) | Self::SumsOverTime(_) => true,
        }
    }

    /// Whether the query reads samples.
    pub fn has_samples(self) -> bool {
        match self {
            Self::Metadata | Self::Labels { .. } | Self::FunctionNames => false,
            Self::Rows { .. } | Self::Totals | Self::Pushes(_) => false,
            Self::SpanIds | Self::StacksOfEachProfile | Self::Sums(_) | Self::SumsOverTime(_) => true,
        }
    }
}

/// Blocks whose joint answer a store-gateway can cache.
#[derive(Clone, Copy, Debug)]
pub struct CachedBlocks {
    /// The part of the query's range in which they have profiles.
    pub range: TimeRange,
    /// Their number.
    pub count: usize,
    /// Whether the compactor is done with them. An answer from other blocks is soon useless.
    pub are_lasting: bool,
}

impl CachedBlocks {
    /// Builds a cache key from those parts of a query that concern the time of these blocks.
    fn clip(self, selection: &Selection, filter: &SampleFilter, kind: impl Into<Kind>) -> Query {
        let mut key = Query::new(selection.clone(), kind).with_filter(filter.clone());
        key.selection.range = self.range;
        // The profiles at both ends of a rate's range have weights of their own. So the filter of a weight group changes with every
        // refresh, but only outside these blocks.
        let times = (self.range.start().0, self.range.end().0);
        key.filter.processes = filter.processes.as_ref().map(|processes| processes.clip(times).into());
        key
    }
}

/// The value of `__tenant_id__` for one tenant of a request.
#[derive(Clone, Copy, Debug)]
pub struct TenantLabel<'a> {
    /// The tenant.
    pub tenant: &'a TenantId,
    /// Whether the request may have further tenants. Lists of labels then have `__tenant_id__`, even if the query does not name it.
    pub has_neighbours: bool,
}

impl TenantLabel<'_> {
    fn add_to(self, labels: &Labels) -> Labels {
        let mut all = LabelsBuilder::from_labels(labels);
        all.set(TENANT_ID, self.tenant.as_str());
        all.build()
    }

    /// Adds the label to exemplars, unless their group has it.
    fn add_to_exemplars<'l>(self, group_by: &[String], exemplars: impl Iterator<Item = &'l mut Labels>) {
        if self.has_neighbours && group_by.iter().all(|name| name != TENANT_ID) {
            for labels in exemplars {
                *labels = self.add_to(labels);
            }
        }
    }

    fn fill_groups<'g>(self, group_by: &[String], groups: impl Iterator<Item = &'g mut GroupByValues>) {
        if let Some(at) = group_by.iter().position(|name| name == TENANT_ID) {
            for value in groups.filter_map(|group| group.get_mut(at)) {
                *value = Some(self.tenant.to_string());
            }
        }
    }
}
