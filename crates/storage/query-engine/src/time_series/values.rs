//! Reads the value that each profile has in a chart. That is its total, unless the query keeps only some stacks.

use std::sync::Arc;

use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_query_model::query::{QueryStats, SampleFilter};
use flamelake_runtime::yield_to_other_tasks;
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::select::SelectedPartition;
use crate::service_series::TimeSlice;
use crate::stack_filter::function_tree;
use crate::stack_sums::unknown_stack_error;
use crate::{ProfileSource, ProfileSourceError, QueryContext};

/// The values of one partition.
pub(super) struct ProfileValues {
    part: u32,
    /// `None` if all stacks count.
    stacks: Option<KeptStacks>,
}

impl ProfileValues {
    pub(super) async fn new(
        source: &dyn ProfileSource,
        partition: &SelectedPartition,
        filter: &SampleFilter,
        context: &QueryContext,
    ) -> Result<Self, ProfileSourceError> {
        let mut stacks = None;
        if filter.may_drop_stacks() {
            let symbols = function_tree(source, partition, filter, false, context).await?;
            stacks = Some(KeptStacks::new(symbols, &filter.call_site));
        }
        Ok(Self { part: partition.part, stacks })
    }

    /// Passes the profiles of some series to `sink`, each with its value in `total`. A profile without any kept sample is left out.
    pub(super) async fn read(
        &mut self,
        source: &dyn ProfileSource,
        series: &[u32],
        TimeSlice { from, to, .. }: TimeSlice,
        stats: &mut QueryStats,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        match &mut self.stacks {
            None => {
                let mut count = |series: u32, profiles: &[ProfileRow]| {
                    stats.profiles += profiles.len() as u64;
                    sink(series, profiles);
                };
                source.profiles(self.part, series, from, to, &mut count).await?;
            }
            Some(stacks) if stacks.rejects_all => {}
            Some(stacks) => {
                let mut kept = Vec::new();
                let mut sum = |batch: SampleBatch<'_>| {
                    kept.clear();
                    for profile in batch.profiles {
                        stats.profiles += 1;
                        stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
                        kept.extend(stacks.sum(&batch, profile).map(|total| ProfileRow { total, ..*profile }));
                    }
                    sink(batch.series, &kept);
                };
                source.samples(self.part, series, from, to, OptionalSampleColumns::default(), &mut sum).await?;
                if stacks.has_met_unknown_stack {
                    return Err(unknown_stack_error(source));
                }
            }
        }
        yield_to_other_tasks().await;
        Ok(())
    }
}

/// The stacks that start with the required call path and pass the stack filter.
struct KeptStacks {
    symbols: Arc<dyn SymbolSource>,
    site: CallSite,
    rejects_all: bool,
    /// Whether each stack is kept. It is looked up at the stack's first sample.
    is_kept: Vec<Option<bool>>,
    has_met_unknown_stack: bool,
}

impl KeptStacks {
    fn new(symbols: Arc<dyn SymbolSource>, call_site: &[String]) -> Self {
        let site = CallSite::resolve(&*symbols, call_site);
        let is_kept = vec![None; symbols.stack_count() as usize];
        Self { symbols, rejects_all: site.rejects_all(), site, is_kept, has_met_unknown_stack: false }
    }

    /// Adds up the kept samples of a profile. Returns `None` if it has none.
    fn sum(&mut self, batch: &SampleBatch<'_>, profile: &ProfileRow) -> Option<i64> {
        let samples = profile.samples_start as usize..profile.samples_end as usize;
        let mut sum = 0_i64;
        let mut has_any = false;
        for (&stack, &value) in batch.stacks.get(samples.clone())?.iter().zip(batch.values.get(samples)?) {
            let Some(known) = self.is_kept.get_mut(stack as usize) else {
                self.has_met_unknown_stack = true;
                return None;
            };
            let is_kept = *known.get_or_insert_with(|| {
                let node = self.symbols.function_node(stack);
                node != 0 && self.site.accepts(node)
            });
            // The CPU could not predict a branch here.
            sum = sum.wrapping_add(value * i64::from(is_kept));
            has_any |= is_kept;
        }
        has_any.then_some(sum)
    }
}
