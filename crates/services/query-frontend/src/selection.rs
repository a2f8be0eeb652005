//! Reads weighted samples for reports, comparisons and recording rules.
//!
//! To compute a rate or an average, each profile gets a weight. For example, a profile that covers 10 seconds of every minute counts six
//! times. The selected profiles are divided into *weight groups*, whose profiles have the same type and about the same weight. Each tree,
//! table or series then takes one query per group, and the results are multiplied by the weights and added.
//!
//! PromQL and the routes below `/api/v1/functions` need plain sums without weights. They get them from [`QueryFrontend::read_unweighted_series`].

mod types;
mod goroutines;

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_call_tree::table::FunctionTable;
use flamelake_call_tree::top_k::{HeaviestCallTreeNodes, SumSet};
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService};
use flamelake_model::selector::MatchOp;
use flamelake_model::{StatusError, TimeRange, TimestampMs, label_name};
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_query_model::query::{FunctionSeriesQuery, PartialResult, Query, SampleFilter, Selection, kind};
use flamelake_query_model::stack_filter::FrameGranularity;
use flamelake_readings::function_table::FunctionCostTable;
use flamelake_readings::reading::{AggregationMethod, ProfileAggregator, TimeSteps};
use flamelake_readings::report::FlameGraphWithUnitFactor;
use flamelake_readings::step_costs::CostsByTimeStep;
use flamelake_readings::totals::SampleFilterOutcome;
use flamelake_readings::weighted_tree::{
    IntegerWeights, WeightedCallTree, approximate_weights_as_integers, fit_to_js_safe_integers,
    tree_view_to_flame_graph,
};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use futures::future::try_join_all;

use self::goroutines::runtime_frames_to_trim;
pub use self::types::{ANY_TYPE, StoredSelections, join_first_names, missing_data_notes, presumed_type};
use crate::QueryFrontend;
use crate::coverage::CoverageInput;
use crate::request::Request;
use crate::restrict::restrict_to_services;

/// The number of weight groups that are read concurrently. One profile type has no more groups than this.
const GROUPS_AT_ONCE: usize = 8;

/// How much detail a caller needs from a selection. With less detail, similar processes may be read as one *pool*, which is cheaper than
/// reading each process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Only the totals of profiles are read, so the selection gets no weight groups.
    Totals,
    /// The samples are read too, for example to rank functions.
    Samples,
    /// The caller needs the values of each process separately, so similar processes are never read as one sum.
    Processes,
    /// Like `Processes`, for a selection that is compared with other processes, such as a version. Its rate counts only the time from its
    /// first profile to its last, even if a profiler of a machine has sent them.
    Lifetime,
}

/// The rule for which function in a stack counts as the leaf, and so gets the stack's value as its self cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelfValueOwner {
    /// The innermost function, whichever it is.
    Innermost,
    /// In goroutine profiles, the innermost function outside Go's runtime. In other profiles, the innermost function. Reports use this
    /// rule.
    OutsideRuntime,
}

impl QueryFrontend {
    /// Reads the exact sums of functions in the time buckets of `query`. Every profile counts once, whatever its duration.
    pub async fn read_unweighted_series(
        &self,
        request: &Request,
        mut query: FunctionSeriesQuery,
        owner: SelfValueOwner,
    ) -> Result<FunctionSeriesResult, StatusError> {
        if owner == SelfValueOwner::OutsideRuntime {
            query.filter.leaf_skips = runtime_leaf_skips(&query.selection);
        }
        self.execute(request, Query::from(query)).await
    }
}

/// Returns patterns for the runtime functions that are skipped when looking for the innermost function of a stack. For example, goroutine
/// profiles skip Go's runtime. The result depends on the profile type of `selection`.
fn runtime_leaf_skips(selection: &Selection) -> Vec<FunctionRegex> {
    selection.profile_type.as_ref().map(|id| runtime_frames_to_trim(&id.to_string())).unwrap_or_default()
}

/// Adds to a filter how our own views show stacks: without the frames that park a goroutine, and with one frame for a binary's addresses.
fn as_shown(filter: &SampleFilter, selection: &Selection) -> SampleFilter {
    let wants_addresses = filter.stacks.as_ref().is_some_and(|stacks| stacks.granularity == FrameGranularity::Address);
    SampleFilter { leaf_skips: runtime_leaf_skips(selection), joins_addresses: !wants_addresses, ..filter.clone() }
}

/// A set of profiles that have about the same weight in a rate or average. To compute a function's cost, its sum in each such set is
/// multiplied by the set's `factor`, and the products are added.
#[derive(Clone, Debug)]
struct WeightGroup {
    selection: Selection,
    filter: SampleFilter,
    factor: f64,
    sample_labels: SampleLabelNamesByService,
}

impl WeightGroup {
    fn to_query(&self, kind: impl Into<kind::Kind>) -> Query {
        Query { selection: self.selection.clone(), filter: self.filter.clone(), kind: kind.into() }
    }
}

/// The answer for one weight group.
struct GroupResult {
    result: PartialResult,
    factor: f64,
    _charge: MemoryReservation,
}

impl GroupResult {
    /// Returns the result and its weight. The caller then accounts for its memory.
    fn unpack<T: TryFrom<PartialResult, Error = StatusError>>(self) -> Result<(T, f64), StatusError> {
        Ok((T::try_from(self.result)?, self.factor))
    }
}

/// The selected profiles, divided into groups that have about the same weight in a rate or average. There are no groups if no profile has a
/// value.
#[derive(Clone, Debug)]
pub struct ResolvedSelection<'a> {
    api: &'a QueryFrontend,
    request: &'a Request,
    groups: Vec<WeightGroup>,
}

impl<'a> ResolvedSelection<'a> {
    /// Reads when each process pushed the selected profiles, and computes from that how much each profile counts. Returns the profiles
    /// grouped by this weight, together with their total rate or average. `selections` has one entry per stored profile type, and must not
    /// be empty.
    pub async fn resolve(
        api: &'a QueryFrontend,
        request: &'a Request,
        selections: &[Selection],
        query: &FunctionSeriesQuery,
        step_ms: Option<i64>,
        detail: Detail,
    ) -> Result<(Self, ProfileAggregator), StatusError> {
        let profile_ids = query.filter.profile_ids.clone();
        let group_by = query.kind.group_by.clone();
        let may_pool = matches!(detail, Detail::Totals | Detail::Samples);
        let counts_idle_edges = detail != Detail::Lifetime;
        let mut input = CoverageInput {
            selections: selections.to_vec(),
            profile_ids,
            group_by,
            step_ms,
            may_pool,
            counts_idle_edges,
        };
        loop {
            let readings = Box::pin(api.read_coverage(request, &input)).await?;
            let (weights, readings) = match detail {
                Detail::Totals => (Vec::new(), readings),
                _ => run_blocking(move || (readings.group_profiles_by_weight(), readings)).await?,
            };
            // To save work, the query may have summed similar processes instead of listing each one. If so, repeat it per process in two
            // cases:
            // - Processes have different weights, so their samples must be selected individually.
            // - The value is a gauge, such as memory in use, which must be averaged per process.
            let has_filters = detail == Detail::Samples && weights.iter().any(|group| group.ranges.is_some());
            if input.may_pool
                && readings.has_sums_over_multiple_processes()
                && (has_filters || readings.total().measure != AggregationMethod::Rate)
            {
                input.may_pool = false;
                continue;
            }
            let labels = readings.per_sample_label_names();
            let shown = as_shown(&query.filter, &selections[0]);
            let groups = weights.into_iter().map(|group| {
                let processes =
                    group.ranges.map(|ranges| Arc::new(ProcessFilter { sample_labels: labels.clone(), ranges }));
                let filter = SampleFilter { processes, ..shown.clone() };
                let selection = selections[group.part].clone();
                let sample_labels = labels.clone();
                WeightGroup { selection, filter, factor: group.factor, sample_labels }
            });
            return Ok((Self { api, request, groups: groups.collect() }, readings));
        }
    }

    /// Builds a selection in which every profile has the weight 1, so that queries return plain sums. `selections` has one entry per stored
    /// profile type.
    pub fn unweighted(
        api: &'a QueryFrontend,
        request: &'a Request,
        selections: &[Selection],
        filter: &SampleFilter,
    ) -> Self {
        let group = |selection: &Selection| {
            let filter = as_shown(filter, selection);
            WeightGroup {
                selection: selection.clone(),
                filter,
                factor: 1.0,
                sample_labels: SampleLabelNamesByService::default(),
            }
        };
        Self { api, request, groups: selections.iter().map(group).collect() }
    }

    /// Returns the account to which results of this selection are charged.
    pub fn memory(&self) -> &'a QueryMemoryAccount {
        &self.request.memory
    }

    /// Adds the profiles of another selection with their weights, such as those of a further time range of the same query.
    pub fn append(&mut self, other: Self) {
        self.groups.extend(other.groups);
    }

    /// Replaces the weight of each group of profiles with the result of calling `change` on it.
    pub fn reweigh(&mut self, change: impl Fn(f64) -> f64) {
        for group in &mut self.groups {
            group.factor = change(group.factor);
        }
    }

    /// Returns a copy in which `change` has edited the filter on samples, in every group of equally weighted profiles.
    pub fn refilter(&self, change: impl Fn(&mut SampleFilter)) -> Self {
        let mut changed = self.clone();
        for group in &mut changed.groups {
            change(&mut group.filter);
        }
        changed
    }

    /// Returns a copy that is restricted to an inclusive time range.
    pub fn within(&self, from_ms: i64, to_ms: i64) -> Self {
        let has_any = |filter: &ProcessFilter| {
            filter.ranges.values().flatten().any(|range| range.0 <= to_ms && range.1 >= from_ms)
        };
        self.narrow(|group| {
            let start = group.selection.range.start();
            let end = group.selection.range.end();
            group.selection.range =
                TimeRange::new(start.max(TimestampMs(from_ms)), end.min(TimestampMs(to_ms))).ok()?;
            group.filter.processes.as_deref().is_none_or(has_any).then_some(())
        })
    }

    /// Returns a copy that is restricted to the process whose labels have this fingerprint.
    pub fn restrict_to_process(&self, fingerprint: u64) -> Self {
        self.narrow(|group| {
            let ranges = match &group.filter.processes {
                Some(filter) => filter.ranges.get(&fingerprint)?.clone(),
                None => vec![(i64::MIN, i64::MAX)],
            };
            let sample_labels = group.sample_labels.clone();
            let ranges = [(fingerprint, ranges)].into();
            group.filter.processes = Some(Arc::new(ProcessFilter { sample_labels, ranges }));
            Some(())
        })
    }

    /// Returns a copy that is restricted to the named services.
    pub fn restrict_to_services(&self, services: &[String]) -> Result<Self, StatusError> {
        let mut own = self.clone();
        for group in &mut own.groups {
            group.selection = restrict_to_services(&group.selection, MatchOp::Matches, services)?;
        }
        Ok(own)
    }

    /// Returns a copy in which `change` has edited each group of equally weighted profiles. Groups for which it returns `None` are dropped.
    fn narrow(&self, change: impl Fn(&mut WeightGroup) -> Option<()>) -> Self {
        let mut own = self.clone();
        own.groups.retain_mut(|group| change(group).is_some());
        own
    }

    /// Divides the groups into those that are read together.
    fn list_batches(&self) -> std::slice::Chunks<'_, WeightGroup> {
        self.groups.chunks(self.request.limit_concurrency(GROUPS_AT_ONCE))
    }

    /// Runs one query for each of `groups` concurrently. The results are in the order of the groups, because rounding depends on it.
    async fn read_batch(
        &self,
        groups: &[WeightGroup],
        to_query: &(dyn Fn(&WeightGroup) -> Query + Sync),
    ) -> Result<Vec<GroupResult>, StatusError> {
        let reads: Vec<_> = groups.iter().map(|group| self.read_group(to_query(group), group.factor)).collect();
        try_join_all(reads).await
    }

    async fn read_group(&self, query: Query, factor: f64) -> Result<GroupResult, StatusError> {
        let result = self.api.execute_any_kind(self.request, query).await?;
        let charge = self.memory().reserve(result.memory_bytes()).await;
        Ok(GroupResult { result, factor, _charge: charge })
    }

    /// Lists the names of the services that have selected profiles, in sorted order.
    pub async fn services(&self) -> Result<Vec<String>, StatusError> {
        let mut services = BTreeSet::new();
        for WeightGroup { selection, .. } in self.groups.clone() {
            let query = Query::new(selection, kind::LabelValues { name: label_name::SERVICE_NAME.to_owned() });
            services.append(&mut self.api.execute(self.request, query).await?);
        }
        Ok(services.into_iter().collect())
    }

    /// Queries the time series of each group of equally weighted profiles, and accumulates them in `sum`. `add` is called on a blocking
    /// thread with the series and the group's weight. It returns the size of `sum` in bytes, which is reserved in the memory budget of the
    /// query.
    pub async fn fold_series<T: Send + 'static>(
        &self,
        functions: FunctionSelector,
        group_by: &[String],
        steps: Option<TimeSteps>,
        mut sum: T,
        add: fn(&mut T, FunctionSeriesResult, f64) -> usize,
    ) -> Result<(T, MemoryReservation), StatusError> {
        let mut charge = self.memory().reserve_nothing();
        let to_query = |group: &WeightGroup| {
            let query = FunctionSeriesQuery {
                selection: group.selection.clone(),
                filter: group.filter.clone(),
                kind: kind::FunctionSeries { functions: functions.clone(), group_by: group_by.to_vec(), step_ms: 1 },
            };
            Query::from(steps.map_or_else(
                || query.with_one_step_covering_range(),
                |steps| query.with_aligned_buckets(steps.step_ms()),
            ))
        };
        for groups in self.list_batches() {
            for read in self.read_batch(groups, &to_query).await? {
                let (part, factor) = read.unpack()?;
                sum = add_charged(sum, &mut charge, move |sum| add(sum, part, factor)).await?;
            }
        }
        Ok((sum, charge))
    }

    /// Reads the weighted total for each combination of `group_by` label values, and the costs of the named functions. With `steps`, there
    /// is one value per time step; otherwise one for the whole range.
    pub async fn step_costs(
        &self,
        functions: BTreeSet<String>,
        group_by: &[String],
        steps: Option<TimeSteps>,
    ) -> Result<(CostsByTimeStep, MemoryReservation), StatusError> {
        let add = |costs: &mut CostsByTimeStep, part, factor| {
            costs.add_weighted_series(part, factor);
            costs.memory_bytes()
        };
        self.fold_series(FunctionSelector::Names(functions), group_by, steps, CostsByTimeStep::new(steps), add).await
    }

    /// Reads the cost of the stacks that pass the filter, and the cost of all stacks. The caller uses their ratio to scale the rate or
    /// average of whole profiles down to the filtered stacks. If it already has the first cost, it passes that as `known` to save a query.
    ///
    /// The caller must keep the returned memory reservations for as long as it keeps the result.
    pub async fn read_filtered_stacks(
        &self,
        known: Option<CostsByTimeStep>,
        group_by: &[String],
        steps: Option<TimeSteps>,
    ) -> Result<(SampleFilterOutcome, Vec<MemoryReservation>), StatusError> {
        let (kept, kept_charge) = match known {
            Some(kept) => (kept, self.memory().reserve_nothing()),
            None => self.step_costs(BTreeSet::new(), group_by, steps).await?,
        };
        let unfiltered = self.refilter(|filter| {
            filter.call_site = Vec::new();
            filter.stacks = None;
        });
        let (all, all_charge) = unfiltered.step_costs(BTreeSet::new(), group_by, steps).await?;
        Ok((SampleFilterOutcome::Stacks { kept, all }, vec![kept_charge, all_charge]))
    }

    /// Reads the weighted costs of functions over the whole range. The size of the table depends only on the number of functions, not on
    /// that of stacks or services.
    pub async fn table(
        &self,
        functions: &FunctionSelector,
    ) -> Result<(FunctionCostTable, MemoryReservation), StatusError> {
        let mut table = FunctionCostTable::default();
        let mut charge = self.memory().reserve_nothing();
        let to_query =
            |group: &WeightGroup| group.to_query(kind::Table { functions: functions.clone(), is_by_service: false });
        for groups in self.list_batches() {
            for read in self.read_batch(groups, &to_query).await? {
                let (part, factor) = read.unpack::<FunctionTable>()?;
                charge.resize_to_bytes(table.memory_bytes() + part.unpacked_bytes()).await;
                let add = move |table: &mut FunctionCostTable| {
                    table.add_function_costs(&part, factor);
                    table.memory_bytes()
                };
                table = add_charged(table, &mut charge, add).await?;
            }
        }
        Ok((table, charge))
    }

    /// Reads the plain values of functions in each service.
    pub async fn table_by_service(
        &self,
        functions: &FunctionSelector,
    ) -> Result<(FunctionTable, MemoryReservation), StatusError> {
        let mut table = FunctionTable::default();
        let mut charge = self.memory().reserve_nothing();
        let to_query =
            |group: &WeightGroup| group.to_query(kind::Table { functions: functions.clone(), is_by_service: true });
        for groups in self.list_batches() {
            for read in self.read_batch(groups, &to_query).await? {
                let (part, _) = read.unpack()?;
                let add = move |table: &mut FunctionTable| {
                    table.merge(part);
                    table.memory_bytes() + table.unpacked_bytes()
                };
                table = add_charged(table, &mut charge, add).await?;
            }
        }
        Ok((table, charge))
    }

    /// Reads only the `max_nodes` nodes of the call tree with the largest values, which is all that a flame graph shows. `sum` is the plain
    /// total of the selected profiles, before weighting. Returns `None` if the caller must read the whole tree instead.
    pub async fn top_k(
        &self,
        max_nodes: Option<usize>,
        sum: i64,
    ) -> Result<Option<FlameGraphWithUnitFactor>, StatusError> {
        let factors: Vec<_> = self.groups.iter().map(|group| group.factor).collect();
        // Scale the weights to integers. The search for the heaviest nodes then adds exactly, so ties do not depend on the order of
        // addition. `scale` converts the result back.
        let Some(IntegerWeights { weights, scale }) = approximate_weights_as_integers(&factors, sum) else {
            return Ok(None);
        };
        let side = self
            .groups
            .iter()
            .zip(weights)
            .map(|(group, weight)| (group.selection.clone(), group.filter.clone(), weight));
        let is_weighted = factors.len() > 1;
        let draw = move |top_k: HeaviestCallTreeNodes<1>| {
            let drawn = tree_view_to_flame_graph(&top_k.view(), if top_k.node_count() == 0 { 1.0 } else { scale });
            if is_weighted { fit_to_js_safe_integers(drawn) } else { drawn }
        };
        self.api.top_k(self.request, [side.collect()], max_nodes, draw).await
    }

    /// Reads the complete call tree, with each profile multiplied by its weight. Also returns the reservation for the tree's memory.
    pub async fn tree(&self) -> Result<(WeightedCallTree, MemoryReservation), StatusError> {
        let mut tree = WeightedCallTree::default();
        let mut charge = self.memory().reserve_nothing();
        for groups in self.list_batches() {
            for read in self.read_batch(groups, &to_tree_query).await? {
                let (trees, factor) = read.unpack::<Box<SumSet>>()?;
                charge.resize_to_bytes(tree.memory_bytes() + trees.memory_bytes()).await;
                let part = run_blocking(move || trees.into_merged_tree()).await?;
                charge.resize_to_bytes(tree.memory_bytes() + 2 * part.memory_bytes()).await;
                let add = move |tree: &mut WeightedCallTree| {
                    tree.add_tree_with_weight(part, factor);
                    tree.memory_bytes()
                };
                tree = add_charged(tree, &mut charge, add).await?;
            }
        }
        Ok((tree, charge))
    }

    /// Returns the weight of each group of equally weighted profiles, in the same order as the result of [`Self::sum_sets`].
    pub fn list_weights(&self) -> impl Iterator<Item = f64> {
        self.groups.iter().map(|group| group.factor)
    }

    /// Reads the complete call trees of each group of equally weighted profiles. The weights are not applied.
    pub async fn sum_sets(&self) -> Result<(Vec<SumSet>, MemoryReservation), StatusError> {
        let mut parts = Vec::new();
        let mut charge = self.memory().reserve_nothing();
        for groups in self.list_batches() {
            for read in self.read_batch(groups, &to_tree_query).await? {
                parts.push(*read.unpack::<Box<SumSet>>()?.0);
            }
            charge.resize_to_bytes(parts.iter().map(SumSet::current_memory_bytes).sum::<usize>()).await;
        }
        Ok((parts, charge))
    }
}

fn to_tree_query(group: &WeightGroup) -> Query {
    group.to_query(kind::CallTree::default())
}

/// Runs `add` on `sum` in a blocking thread. `add` returns the new size of `sum` in bytes, and `charge` is set to that size.
async fn add_charged<T: Send + 'static>(
    mut sum: T,
    charge: &mut MemoryReservation,
    add: impl FnOnce(&mut T) -> usize + Send + 'static,
) -> Result<T, StatusError> {
    let (bytes, sum) = run_blocking(move || (add(&mut sum), sum)).await?;
    charge.resize_to_bytes(bytes).await;
    Ok(sum)
}
