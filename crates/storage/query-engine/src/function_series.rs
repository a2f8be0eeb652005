//! Totals of functions over time. Samples are summed by bucket and function node, and then each bucket's sums are propagated once over the
//! nodes that it touched. Stacks are never walked per sample.
//!
//! A partition is read in slices (see `slices`), so that memory stays bounded for any time range. If the step is long enough for rollups,
//! each bucket is read separately, because a rollup can be used only if it fits completely in one bucket.

mod slices;
mod fold;
mod cells;

use std::collections::HashMap;

use flamelake_model::function_series::{FunctionSeries, FunctionSeriesQuery};
use flamelake_model::query::{PartialQuery, QueryStats};
use flamelake_model::rows::SampleBatch;
use flamelake_runtime::query_memory::Charge;
use flamelake_runtime::{STEPS_BETWEEN_PAUSES, pause};
use flamelake_symbols::SymbolSource;

use self::cells::Cells;
use self::fold::Fold;
use self::slices::{Cell, Slice, Slices};
use crate::call_site::CallSite;
use crate::grid::Grid;
use crate::leaves::Leaves;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select};
use crate::stack_filter::function_tree;
use crate::stack_sums::{StackSums, unknown_stack_error};
use crate::{ProfileSource, SourceError};

/// The smallest step for which rollups are used. The shortest rollups cover five minutes, but a five-minute bucket cannot hold one: the
/// rollup starts on the edge, which belongs to the previous bucket.
const ROLLUP_STEP_MS: i64 = 600_000;

/// Computes the points of every function and group, and each group's totals, from which shares are calculated.
pub(crate) async fn function_series(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    series_query: &FunctionSeriesQuery,
    stats: &mut QueryStats,
) -> Result<FunctionSeries, SourceError> {
    let filter = SeriesFilter::for_values(query);
    let grid = Grid::new(series_query.selection.range, series_query.step_ms).within(series_query.filter.within);
    let rows = RowFilter::new(&series_query.filter);
    let by_rollups = reads_rollups(series_query);
    let (mut cells, mut charge) = (Cells::new(grid), Charge::empty());
    for partition in select(source, &filter).await? {
        let symbols = function_tree(source, &partition, &series_query.filter).await?;
        let site = CallSite::resolve(&*symbols, &series_query.filter.call_site);
        if site.is_empty() {
            continue;
        }
        let groups = Groups::of(&partition, &series_query.group_by, &mut cells);
        let slices = Slices::plan(source, &partition, &filter, &rows, grid, &groups, by_rollups).await?;
        let reader = SliceReader {
            source,
            partition: &partition,
            symbols: &*symbols,
            site,
            leaves: Leaves::resolve(&*symbols, &series_query.filter.leaf_skips),
            rows: &rows,
            grid,
            groups,
            by_rollups,
        };
        let mut fold = Fold::new(&*symbols, &series_query.functions);
        cells.start_partition(&*symbols);
        for slice in slices {
            let sums = reader.sum(&slice, stats).await?;
            let mut since_pause = 0;
            for (cell, sums) in slice.cells.iter().zip(sums) {
                since_pause += fold.run(&sums);
                cells.add(*cell, &fold, &*symbols)?;
                charge.set(cells.memory_bytes()).await;
                if since_pause >= STEPS_BETWEEN_PAUSES {
                    pause().await;
                    since_pause = 0;
                }
            }
            pause().await;
        }
    }
    cells.finish()
}

/// Whether the query uses rollups where a source has them.
pub(crate) fn reads_rollups(series_query: &FunctionSeriesQuery) -> bool {
    series_query.step_ms >= ROLLUP_STEP_MS && RowFilter::new(&series_query.filter).accepts_all()
}

/// Maps each selected series of a partition to the number of its group.
struct Groups(HashMap<u32, u32>);

impl Groups {
    fn of(partition: &SelectedPartition, group_by: &[String], cells: &mut Cells) -> Self {
        let group = |&series: &u32| {
            let labels = &partition.entries[series as usize].labels;
            (series, cells.group(group_by.iter().map(|name| labels.get(name).map(str::to_owned)).collect()))
        };
        Self(partition.series.iter().map(group).collect())
    }

    fn get(&self, series: u32) -> Option<u32> {
        self.0.get(&series).copied()
    }
}

/// Everything that is needed to read the slices of one partition.
struct SliceReader<'a> {
    source: &'a dyn ProfileSource,
    partition: &'a SelectedPartition,
    symbols: &'a dyn SymbolSource,
    site: CallSite,
    leaves: Leaves,
    rows: &'a RowFilter,
    grid: Grid,
    groups: Groups,
    by_rollups: bool,
}

impl SliceReader<'_> {
    /// Returns the sums by function node for each cell of the slice, in order.
    async fn sum(&self, slice: &Slice, stats: &mut QueryStats) -> Result<Vec<StackSums>, SourceError> {
        let (stacks, nodes) = (self.symbols.stack_count(), self.symbols.function_node_count());
        let mut sums: Vec<StackSums> = slice.cells.iter().map(|_| StackSums::new(nodes)).collect();
        let mut in_range = true;
        let wanted = |series: &&u32| self.groups.get(**series).is_some_and(|group| slice.has_group(group));
        let series: Vec<u32> = self.partition.series.iter().filter(wanted).copied().collect();
        for series in series.chunks(SERIES_PER_CALL) {
            let mut sink = |batch: SampleBatch<'_>| {
                let Some(group) = self.groups.get(batch.series) else { return };
                for profile in batch.profiles.iter().filter(|profile| self.rows.accepts_profile(profile)) {
                    let bucket = self.grid.bucket(profile.time_ns);
                    let Some(cell) = bucket.and_then(|bucket| slice.find(Cell { bucket, group })) else { continue };
                    stats.profiles += 1;
                    stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
                    self.rows.each_sample(&batch, profile, |stack, value| {
                        in_range &= stack < stacks;
                        if value <= 0 || stack >= stacks {
                            return;
                        }
                        let node = self.symbols.function_node(stack);
                        // A stack without any name ends in the root, and flame graphs leave it out.
                        if node != 0 && self.site.accepts(node) {
                            sums[cell].add(self.leaves.of(node), value);
                        }
                    });
                }
            };
            let (part, (from, to)) = (self.partition.part, slice.instants(self.grid));
            if self.by_rollups {
                self.source.summed(part, series, from, to, &mut sink).await?;
            } else {
                self.source.samples(part, series, from, to, self.rows.columns(), &mut sink).await?;
            }
            pause().await;
        }
        if in_range { Ok(sums) } else { Err(unknown_stack_error(self.source)) }
    }
}
