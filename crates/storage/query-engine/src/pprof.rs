//! Exports the selected samples as one merged pprof profile. It first sums the values by stack id, and then writes the locations of only
//! those stacks that have a value.

mod filtered;
mod translator;

use std::collections::HashSet;

use flamelake_model::ProfileId;
use flamelake_model::rows::ProfileRow;
use flamelake_pprof::{PartialProfile, PprofBuilder, ProfileTimeMetadata};
use flamelake_query_model::query::{Query, QueryStats, SampleFilter, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_runtime::yield_to_other_tasks;
use flamelake_symbols::{SymbolDetailLevel, UsedSymbols};

use self::filtered::{FilteredExport, STACKS_PER_CHARGE};
use self::translator::SymbolTranslator;
use crate::call_site::CallSite;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::shown_stacks::{ExportedStacks, KeptCallPaths};
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{ProfileSource, ProfileSourceError};

/// Estimated memory for copying one stack of a partition: its entries in the lists of used stacks, and its node in the builder.
const STACK_BYTES: usize = 48;

/// Returns the merged profile of the selected samples.
pub(crate) async fn export_pprof(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::Pprof,
    memory: &QueryMemoryAccount,
    stats: &mut QueryStats,
) -> Result<PartialProfile, ProfileSourceError> {
    let filter = &query.filter;
    let go_pgo = kind.go_pgo;
    let series_filter = SeriesFilter::for_values(query);
    let mut builder = PprofBuilder::with_go_pgo(go_pgo);
    let mut covered = CoverageCollector::default();
    let shown = kind.shown.as_deref().map(KeptCallPaths::new);
    let mut charge = memory.reserve_nothing();
    // An export for Go's profile-guided optimisation (PGO) uses whole profiles, and ignores the filter on the call path
    // (docs/compatibility/query.md#flame-graphs).
    let call_site: &[String] = if go_pgo.is_some() { &[] } else { &filter.call_site };
    for partition in select_series(source, &series_filter).await? {
        if let Some(stacks) = &filter.stacks {
            let export =
                FilteredExport { source, partition: &partition, series_filter: &series_filter, filter, stacks, memory };
            export.add_to(&mut builder, &mut charge, stats).await?;
            covered.add(source, &partition, &series_filter, filter).await?;
            continue;
        }
        let symbols = source.symbols(partition.part, SymbolDetailLevel::Locations).await?;
        let site = CallSite::resolve(&*symbols, call_site);
        if site.rejects_all() {
            continue;
        }
        let stacks = symbols.stack_count();
        let sums = sum_stacks(source, &partition, &series_filter, filter, StackSums::new(stacks), false, stats).await?;
        let mut values = sums.into_parts();
        values.retain(|(stack, value)| *value != 0 && site.accepts_stack(&*symbols, *stack));
        let mut translator = SymbolTranslator::new(&*symbols, go_pgo.is_some());
        if let Some(go_pgo) = go_pgo {
            for some in values.chunks(STACKS_PER_CHARGE) {
                translator.add_leaves(some, go_pgo.locations_max(), &mut builder);
                charge.resize_to_bytes(builder.memory_bytes()).await;
            }
        } else {
            let truncated = shown.as_ref().and_then(|paths| paths.truncate_stacks(&*symbols, &values));
            let stacks = truncated.unwrap_or(ExportedStacks { whole: values, cut: Vec::new() });
            let used = UsedSymbols::new(&*symbols, stacks.whole.iter().chain(&stacks.cut).map(|(stack, _)| *stack));
            charge.resize_to_bytes(builder.memory_bytes() + used.stacks.len() * STACK_BYTES).await;
            translator.add(&stacks, &used, &mut builder);
        }
        covered.add(source, &partition, &series_filter, filter).await?;
        yield_to_other_tasks().await;
    }
    builder.merge_time_metadata(covered.coverage);
    // The profile may be encoded for another process, so that must fit into the query's memory limit too.
    charge.resize_to_bytes(builder.memory_bytes() + builder.estimate_encoded_bytes()).await;
    Ok(builder.into())
}

/// Maximum number of profile ids that are remembered, so that a profile that was split into several series is counted once. Beyond this
/// limit, a profile is counted once for each of its series.
const PROFILES_SEEN_MAX: usize = 1 << 20;

/// Adds up the time that the matching profiles cover. A profile that was split into several series by its sample labels is counted once.
#[derive(Default)]
struct CoverageCollector {
    coverage: ProfileTimeMetadata,
    seen: HashSet<ProfileId, foldhash::fast::RandomState>,
}

impl CoverageCollector {
    async fn add(
        &mut self,
        source: &dyn ProfileSource,
        partition: &SelectedPartition,
        series_filter: &SeriesFilter<'_>,
        filter: &SampleFilter,
    ) -> Result<(), ProfileSourceError> {
        let rows = RowFilter::new(filter);
        let SeriesFilter { from, to, .. } = *series_filter;
        for series in partition.series.chunks(SERIES_PER_CALL) {
            let mut sink = |_: u32, profiles: &[ProfileRow]| {
                for profile in profiles.iter().filter(|profile| rows.accepts_profile(profile)) {
                    if self.seen.len() >= PROFILES_SEEN_MAX || self.seen.insert(profile.id) {
                        let ProfileRow { time_ns, duration_ns, period, .. } = *profile;
                        self.coverage.add(ProfileTimeMetadata {
                            time_nanos: time_ns,
                            duration_nanos: duration_ns,
                            period,
                        });
                    }
                }
            };
            source.profiles(partition.part, series, from, to, &mut sink).await?;
            yield_to_other_tasks().await;
        }
        Ok(())
    }
}
