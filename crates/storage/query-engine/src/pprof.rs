//! Exports the selected samples as one merged pprof profile. It first sums the values by stack id, and then writes the locations of only
//! those stacks that have a value.

mod filtered;
mod used_stacks;

use std::collections::HashSet;

use flamelake_model::ProfileId;
use flamelake_model::rows::ProfileRow;
use flamelake_pprof::frame::Line;
use flamelake_pprof::{
    FunctionToIntern, MappingDescriptor, MappingRef, PprofBuilder, ProfileTimeMetadata, is_go_generic_instantiation,
};
use flamelake_query_model::query::{Query, QueryStats, SampleFilter, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_runtime::yield_to_other_tasks;
use flamelake_symbols::{FunctionAndLineNumber, SymbolDetailLevel, SymbolSource};

use self::filtered::FilteredExport;
use self::used_stacks::UsedStacks;
use crate::call_site::CallSite;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::shown_stacks::{KeptCallPaths, TruncatedStacks};
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{ProfileSource, ProfileSourceError};

/// Returns an uncompressed `google.v1.Profile`, or no bytes if nothing matched.
pub(crate) async fn export_pprof(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::Pprof,
    memory: &QueryMemoryAccount,
    stats: &mut QueryStats,
) -> Result<Vec<u8>, ProfileSourceError> {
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
        let mut translator = SymbolTranslator::new(&*symbols, go_pgo.is_some());
        if let Some(TruncatedStacks { whole, cut }) =
            shown.as_ref().and_then(|paths| paths.truncate_stacks(&*symbols, &sums, &site))
        {
            translator.add(&UsedStacks::new(&*symbols, &whole, &CallSite::Everything), None, &mut builder);
            let mark = builder.intern_truncation_marker();
            translator.add(&UsedStacks::new(&*symbols, &cut, &CallSite::Everything), Some(mark), &mut builder);
            charge.resize_to_bytes(builder.memory_bytes()).await;
        } else {
            let stacks = UsedStacks::new(&*symbols, &sums, &site);
            // Reserve memory before writing the stacks. A block stores common stack prefixes once, but pprof lists each stack in full, so
            // even one partition can need a lot.
            charge.resize_to_bytes(builder.memory_bytes() + stacks.count_frames() * size_of::<u32>()).await;
            translator.add(&stacks, None, &mut builder);
        }
        covered.add(source, &partition, &series_filter, filter).await?;
        yield_to_other_tasks().await;
    }
    builder.merge_time_metadata(covered.coverage);
    // Encoding needs memory in addition to the builder's tables. The encoded profile is smaller than those tables, so count half of their
    // size on top against the query's memory limit.
    charge.resize_to_bytes(builder.memory_bytes() / 2 * 3).await;
    Ok(if builder.is_empty() { Vec::new() } else { builder.encode(None) })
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

/// Maps the symbol ids of one partition to the ids of a pprof builder. Each symbol is translated when it is first used.
struct SymbolTranslator<'a> {
    symbols: &'a dyn SymbolSource,
    mappings: Vec<Option<MappingRef>>,
    functions: Vec<Option<u32>>,
    locations: Vec<Option<u32>>,
    /// If true, generic Go functions keep their type arguments in their names, because the Go compiler matches PGO profiles by these full
    /// names.
    is_for_compiler: bool,
}

impl<'a> SymbolTranslator<'a> {
    fn new(symbols: &'a dyn SymbolSource, is_for_compiler: bool) -> Self {
        Self { symbols, mappings: Vec::new(), functions: Vec::new(), locations: Vec::new(), is_for_compiler }
    }

    /// Adds the stacks to `builder`. If `leaf` is given, that location is appended to each stack as its innermost frame.
    fn add(&mut self, stacks: &UsedStacks, leaf: Option<u32>, builder: &mut PprofBuilder) {
        // pprof lists a stack from its leaf, so the current path grows from the end of this buffer towards its start.
        let mut path = vec![0; stacks.depth_max() + 1];
        for node in stacks.nodes() {
            let mut start = path.len() - node.depth as usize;
            if node.depth > 0 {
                path[start] = self.location(node.location, builder);
            }
            if node.sum == 0 {
                continue;
            }
            if let Some(leaf) = leaf {
                start -= 1;
                path[start] = leaf;
            }
            builder.add_sample(&path[start..], node.sum);
        }
    }

    fn location(&mut self, location: u32, builder: &mut PprofBuilder) -> u32 {
        let symbols = self.symbols;
        self.location_with(location, || symbols.location(location).lines.iter().copied(), builder)
    }

    fn location_with<I: Iterator<Item = FunctionAndLineNumber>>(
        &mut self,
        location: u32,
        lines: impl FnOnce() -> I,
        builder: &mut PprofBuilder,
    ) -> u32 {
        if let Some(known) = slot(&mut self.locations, location) {
            return *known;
        }
        let view = self.symbols.location(location);
        let mapping = self.mapping(view.mapping, builder);
        let lines: Vec<Line> =
            lines().map(|line| Line { function: self.function(line.function, builder), line: line.line }).collect();
        let new = builder.intern_location(mapping, view.address, view.is_folded, &lines);
        *slot(&mut self.locations, location) = Some(new);
        new
    }

    fn mapping(&mut self, mapping: u32, builder: &mut PprofBuilder) -> MappingRef {
        if let Some(known) = slot(&mut self.mappings, mapping) {
            return *known;
        }
        let view = self.symbols.mapping(mapping);
        let new = builder.intern_mapping(MappingDescriptor {
            memory_start: view.memory_start,
            memory_limit: view.memory_limit,
            file_offset: view.file_offset,
            filename: view.filename,
            build_id: view.build_id,
            has_functions: view.has_functions,
            has_filenames: view.has_filenames,
            has_line_numbers: view.has_line_numbers,
            has_inline_frames: view.has_inline_frames,
        });
        *slot(&mut self.mappings, mapping) = Some(new);
        new
    }

    fn function(&mut self, function: u32, builder: &mut PprofBuilder) -> u32 {
        if let Some(known) = slot(&mut self.functions, function) {
            return *known;
        }
        let view = self.symbols.function(function);
        let (name, system_name) = match is_go_generic_instantiation(view.name, view.system_name) {
            true if self.is_for_compiler => (view.system_name, view.system_name),
            true => (view.name, view.name),
            false => (view.name, view.system_name),
        };
        let new = builder.intern_function(FunctionToIntern {
            name,
            system_name,
            filename: view.filename,
            start_line: view.start_line,
        });
        *slot(&mut self.functions, function) = Some(new);
        new
    }
}

fn slot<T: Copy>(slots: &mut Vec<Option<T>>, id: u32) -> &mut Option<T> {
    let id = id as usize;
    if slots.len() <= id {
        slots.resize(id + 1, None);
    }
    &mut slots[id]
}
