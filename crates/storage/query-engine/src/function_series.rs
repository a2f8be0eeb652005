//! Computes the self and total value of each function over time. Samples are first summed by time bucket and by node of the function tree.
//! One pass over the affected nodes then turns each bucket's sums into per-function values, so no stack is walked per sample. A
//! query for a few functions needs no such pass (see `classes`).
//!
//! The data of a service is read a few time buckets at a time (see `slices`), so that memory stays bounded for any time range. Blocks also
//! store precomputed sums, called rollups. A rollup can be used only if it fits completely in one bucket. So if the buckets are long enough
//! for rollups, each bucket is read separately.

mod slices;
mod cells;
mod classes;

use std::sync::Arc;

use flamelake_call_tree::top_k::SelfAndTotalCalculator;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::rows::SampleBatch;
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_query_model::query::{Query, QueryStats, SampleFilter, kind};
use flamelake_runtime::query_memory::MemoryReservation;
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
use flamelake_symbols::SymbolSource;

use self::cells::FunctionSeriesBuilder;
use self::classes::{ClassSums, StackClasses};
use self::slices::{Cell, Slice, Slices};
use crate::call_site::CallSite;
use crate::grid::TimeGrid;
use crate::groups::NumberBySeries;
use crate::leaves::LeafMap;
use crate::partition_sum::{PartitionSumReader, starts_from_sums};
use crate::sample_filter::RowFilter;
use crate::select::{SelectedPartition, SeriesFilter, reads_rollups, select_series};
use crate::stack_filter::{filtered_tree, function_tree, narrow_tree, with_trie};
use crate::stack_sums::{StackSums, read_samples, unknown_stack_error};
use crate::{ProfileSource, ProfileSourceError, QueryContext};

/// Computes a time series for every selected function and every combination of `group_by` label values. For each combination, it also
/// returns the total over all functions, from which callers calculate a function's share.
pub(crate) async fn query_function_series(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::FunctionSeries,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<FunctionSeriesResult, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let grid = TimeGrid::new(query.selection.range, kind.step_ms).clip_to(query.filter.within);
    if starts_from_sums(query) {
        return from_partition_sums(&PartitionSumReader::new(source, query, context), kind, grid, context, stats).await;
    }
    let rows = RowFilter::new(&query.filter);
    let by_rollups = reads_rollups(query, kind);
    let has_functions = !kind.functions.is_empty_name_set();
    let mut cells = FunctionSeriesBuilder::new(grid, &kind.group_by);
    let mut charge = context.memory.reserve_nothing();
    let narrows = has_functions && context.cache.is_background();
    for partition in select_series(source, &filter).await? {
        let symbols = match narrows {
            true => filtered_tree(source, &partition, &query.filter, true, context).await?,
            false => function_tree(source, &partition, &query.filter, has_functions, context).await?,
        };
        let has_few = !narrows && StackClasses::can_hold(&kind.functions, &*symbols);
        let symbols = if narrows || has_few { symbols } else { with_trie(symbols, &context.cache) };
        let mut tree = (!narrows).then(|| ResolvedTree::new(Arc::clone(&symbols), &query.filter, &mut cells));
        if tree.as_ref().is_some_and(|tree| tree.site.rejects_all()) {
            continue;
        }
        let groups = cells.resolve_groups(&partition);
        let slices = Slices::plan(source, &partition, &filter, &rows, grid, &groups, by_rollups).await?;
        let stack_count = symbols.stack_count();
        let reader = SliceReader {
            source,
            partition: &partition,
            stack_count,
            filter: &filter,
            rows: &rows,
            grid,
            groups,
            by_rollups,
        };
        if let Some(tree) = tree.as_ref().filter(|_| has_few) {
            let _tables = context.memory.reserve(StackClasses::estimate_bytes(&*symbols)).await;
            tree.add_by_class(&reader, slices, &kind.functions, &mut cells, &mut charge, stats).await?;
            continue;
        }
        for slice in slices {
            let sums = reader.sum(&slice, stats).await?;
            if narrows {
                let narrow = narrow_tree(&symbols, &list_stacks(&sums), &query.filter, context).await;
                if tree.as_ref().is_none_or(|tree| !Arc::ptr_eq(&tree.symbols, &narrow)) {
                    tree = Some(ResolvedTree::new(narrow, &query.filter, &mut cells));
                }
            }
            if let Some(tree) = &tree {
                tree.add_slice(&slice, sums, &kind.functions, &mut cells, &mut charge).await?;
            }
            yield_to_other_tasks().await;
        }
    }
    cells.finish()
}

/// Lists the stacks that have a value. A stack can occur several times.
fn list_stacks(sums: &[StackSums]) -> Vec<u32> {
    let mut stacks = Vec::new();
    for sums in sums {
        sums.for_each_sum(|stack, _| stacks.push(stack));
    }
    stacks
}

/// A function tree, with what a query's filter means in it.
struct ResolvedTree {
    symbols: Arc<dyn SymbolSource>,
    site: CallSite,
    leaves: LeafMap,
}

impl ResolvedTree {
    /// Also makes `cells` forget the names of the previous tree.
    fn new(symbols: Arc<dyn SymbolSource>, filter: &SampleFilter, cells: &mut FunctionSeriesBuilder<'_>) -> Self {
        cells.start_tree(&*symbols);
        let site = CallSite::resolve(&*symbols, &filter.call_site);
        Self { site, leaves: LeafMap::resolve(&*symbols, &filter.leaf_skips), symbols }
    }

    /// Reads the values of a few functions, and adds them to `cells`.
    async fn add_by_class(
        &self,
        reader: &SliceReader<'_>,
        slices: Slices,
        functions: &FunctionSelector,
        cells: &mut FunctionSeriesBuilder<'_>,
        charge: &mut MemoryReservation,
        stats: &mut QueryStats,
    ) -> Result<(), ProfileSourceError> {
        let symbols = &*self.symbols;
        let mut classes = StackClasses::new(symbols, &self.site, &self.leaves, functions);
        for slice in slices {
            let mut sums = vec![ClassSums::default(); slice.cells.len()];
            let mut add =
                |cell: usize, batch: &SampleBatch<'_>| classes.add_profiles(batch, reader.rows, &mut sums[cell], stats);
            reader.read(&slice, &mut add).await?;
            for (cell, sums) in slice.cells.iter().zip(sums) {
                let total = classes
                    .fold(&sums, |name, values| cells.add_function_values(*cell, name, values, symbols, functions));
                cells.add_total(*cell, total);
                cells.check_size()?;
            }
            charge.resize_to_bytes(cells.memory_bytes()).await;
            yield_to_other_tasks().await;
        }
        Ok(())
    }

    /// Turns the sums of a slice's stacks into values of functions, and adds them to `cells`.
    async fn add_slice(
        &self,
        slice: &Slice,
        sums: Vec<StackSums>,
        functions: &FunctionSelector,
        cells: &mut FunctionSeriesBuilder<'_>,
        charge: &mut MemoryReservation,
    ) -> Result<(), ProfileSourceError> {
        let symbols = &*self.symbols;
        let trie = symbols.trie();
        let mut fold = trie.as_deref().map(SelfAndTotalCalculator::new);
        let mut since_pause = 0;
        for (cell, sums) in slice.cells.iter().zip(sums) {
            let mut values = sums.into_parts();
            self.leaves.replace_stacks(symbols, &self.site, &mut values);
            cells.add_total(*cell, values.iter().fold(0, |total, (_, value)| total.wrapping_add(*value)));
            since_pause += values.len();
            if let Some(fold) = &mut fold {
                values.sort_unstable_by_key(|(node, _)| *node);
                let by_name_id = fold.compute_sums(&values);
                cells.add_functions(*cell, &by_name_id, symbols, functions);
                since_pause += by_name_id.function_name_ids().len();
            }
            cells.check_size()?;
            charge.resize_to_bytes(cells.memory_bytes()).await;
            if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                yield_to_other_tasks().await;
                since_pause = 0;
            }
        }
        Ok(())
    }
}

/// Computes per-function values from each partition's summed call trees, which can be cached between queries. This works only if the query
/// has a single time bucket, and groups by no label other than the service.
async fn from_partition_sums(
    sums: &PartitionSumReader<'_>,
    kind: &kind::FunctionSeries,
    grid: TimeGrid,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<FunctionSeriesResult, ProfileSourceError> {
    let mut cells = FunctionSeriesBuilder::new(grid, &kind.group_by);
    let mut charge = context.memory.reserve_nothing();
    for partition in sums.select_partitions().await? {
        let groups = cells.resolve_groups(&partition);
        let Some(group) = groups.get(partition.series[0]) else { continue };
        let cell = Cell { bucket: 0, group };
        for tree in sums.read_trees(&partition, stats).await? {
            cells.add_total(cell, tree.total_value());
            cells.add_table(cell, &tree.fold_rows(&kind.functions));
        }
        cells.check_size()?;
        charge.resize_to_bytes(cells.memory_bytes()).await;
        yield_to_other_tasks().await;
    }
    cells.finish()
}

/// Reads the samples of one partition, a few time buckets at a time. Such a batch of time buckets is called a slice.
struct SliceReader<'a> {
    source: &'a dyn ProfileSource,
    partition: &'a SelectedPartition,
    stack_count: u32,
    filter: &'a SeriesFilter<'a>,
    rows: &'a RowFilter,
    grid: TimeGrid,
    groups: NumberBySeries,
    by_rollups: bool,
}

impl SliceReader<'_> {
    /// Reads the samples of a few consecutive time buckets, and adds them up by stack. The result has one entry per element of
    /// `slice.cells`, in the same order. Each of these elements is one time bucket of one group of series.
    async fn sum(&self, slice: &Slice, stats: &mut QueryStats) -> Result<Vec<StackSums>, ProfileSourceError> {
        let mut sums: Vec<StackSums> = slice.cells.iter().map(|_| StackSums::new(self.stack_count)).collect();
        let mut add = |cell: usize, batch: &SampleBatch<'_>| sums[cell].add_profiles(batch, self.rows, true, stats);
        self.read(slice, &mut add).await?;
        Ok(sums)
    }

    /// Passes the samples of a slice to `add`, with the position of their cell. `add` returns false if a stack id is out of range.
    async fn read(
        &self,
        slice: &Slice,
        add: &mut (dyn for<'b, 'r> FnMut(usize, &'b SampleBatch<'r>) -> bool + Send),
    ) -> Result<(), ProfileSourceError> {
        let mut in_range = true;
        let wanted = |series: &&u32| self.groups.get(**series).is_some_and(|group| slice.has_group(group));
        let series: Vec<u32> = self.partition.series.iter().filter(wanted).copied().collect();
        let mut sink = |batch: SampleBatch<'_>| {
            let Some(group) = self.groups.get(batch.series) else { return };
            for (bucket, profiles) in self.grid.split_by_bucket(batch.profiles) {
                let Some(cell) = slice.find(Cell { bucket, group }) else { continue };
                in_range &= add(cell, &SampleBatch { profiles, ..batch });
            }
        };
        let (from, to) = slice.time_bounds(self.grid);
        let columns = (!self.by_rollups).then(|| self.rows.columns());
        read_samples(self.source, self.partition.part, &series, self.filter, from..=to, columns, &mut sink).await?;
        if in_range { Ok(()) } else { Err(unknown_stack_error(self.source)) }
    }
}
