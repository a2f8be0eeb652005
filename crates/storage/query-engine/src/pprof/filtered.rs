//! Adds a partition to a pprof export that has a stack filter, or that keeps series labels on its samples.

use std::collections::BTreeMap;

use flamelake_pprof::{FunctionToIntern, PprofBuilder};
use flamelake_query_model::query::{QueryStats, SampleFilter};
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::yield_to_other_tasks;
use flamelake_stack_filtering::FilteredCallTree;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource as _};

use super::translator::{SymbolTranslator, slot};
use crate::call_site::CallSite;
use crate::select::{SelectedPartition, SeriesFilter};
use crate::stack_filter::match_locations;
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{ProfileSource, ProfileSourceError};

/// The number of stacks that are written between two updates of the query's memory accounting.
pub(super) const STACKS_PER_CHARGE: usize = 4096;

/// The inputs that are needed to add a partition to a filtered export.
pub(super) struct FilteredExport<'a> {
    pub(super) source: &'a dyn ProfileSource,
    pub(super) partition: &'a SelectedPartition,
    pub(super) series_filter: &'a SeriesFilter<'a>,
    pub(super) filter: &'a SampleFilter,
    pub(super) stacks: &'a StackFilter,
    pub(super) memory: &'a QueryMemoryAccount,
}

impl FilteredExport<'_> {
    pub(super) async fn add_to(
        &self,
        builder: &mut PprofBuilder,
        charge: &mut MemoryReservation,
        stats: &mut QueryStats,
    ) -> Result<(), ProfileSourceError> {
        let Self { source, partition, series_filter, filter, stacks, memory } = *self;
        let symbols = source.symbols(partition.part, SymbolDetailLevel::Locations).await?;
        let (matcher, _charge) = match_locations(&*symbols, stacks, &partition.service, memory).await;
        let tree = FilteredCallTree::new(&matcher);
        let kept_locations = matcher.kept_locations_collector();
        let site = CallSite::resolve(&tree, &filter.call_site);
        let mut translator = SymbolTranslator::new(&*symbols, false);
        let mut of_names = Vec::new();
        let mut path = Vec::new();
        for (labels, group) in self.groups() {
            let marks: Vec<u32> =
                labels.iter().map(|(name, value)| builder.intern_label_as_location(name, value)).collect();
            let sums = StackSums::new(symbols.stack_count());
            let mut sums = sum_stacks(source, &group, series_filter, filter, sums, false, stats).await?.into_parts();
            sums.retain(|(stack, _)| tree.function_node(*stack) != 0 && site.accepts_stack(&tree, *stack));
            for some in sums.chunks(STACKS_PER_CHARGE) {
                for &(stack, sum) in some {
                    path.clear();
                    if matches!(stacks.granularity, FrameGranularity::Package | FrameGranularity::File) {
                        add_names(&tree, stack, &mut of_names, builder, &mut path);
                    } else {
                        kept_locations(stack, &mut path);
                        for at in &mut path {
                            *at = translator.location_with(*at, || matcher.lines_kept_by_filter(*at), builder);
                        }
                    }
                    path.extend(&marks);
                    builder.add_sample(&path, sum);
                }
                charge.resize_to_bytes(builder.memory_bytes()).await;
                yield_to_other_tasks().await;
            }
            // Reading a group takes time even if the filter leaves nothing of it.
            yield_to_other_tasks().await;
        }
        Ok(())
    }

    /// Groups the selected series by the labels that the export attaches to its samples. Series with the same values of those labels form
    /// one group.
    fn groups(&self) -> BTreeMap<Vec<(&str, &str)>, SelectedPartition> {
        let is_kept =
            |name: &str| self.stacks.labels.iter().any(|kept| kept == name || (kept == "*" && !name.starts_with("__")));
        let empty = SelectedPartition { series: Vec::new(), ..self.partition.clone() };
        let mut groups = BTreeMap::new();
        for &series in &self.partition.series {
            let labels =
                self.partition.entries[series as usize].labels.iter().map(|label| (&*label.name, &*label.value));
            let key = labels.filter(|(name, _)| is_kept(name)).collect();
            groups.entry(key).or_insert_with(|| empty.clone()).series.push(series);
        }
        groups
    }
}

/// Converts a stack for an export that shows packages or files instead of functions. It appends one pprof location per frame to `path`,
/// leaf first. `known` caches the pprof location for the id of each frame name.
fn add_names(
    tree: &FilteredCallTree,
    stack: u32,
    known: &mut Vec<Option<u32>>,
    builder: &mut PprofBuilder,
    path: &mut Vec<u32>,
) {
    let mut node = tree.function_node(stack);
    while node != 0 {
        let id = tree.function_node_name(node);
        let function = FunctionToIntern { name: tree.name(id), ..FunctionToIntern::default() };
        path.push(*slot(known, id).get_or_insert_with(|| builder.intern_location_for_function(function)));
        node = tree.function_node_parent(node);
    }
}
