//! Encodes rows of the head as blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::WriteAheadLogRange;
use flamelake_block::partition::{StreamingPartition, cleared_stack_usage_mask};
use flamelake_block::writer::{BlockProvenance, BlockWriter, FinishedBlock, PARTITIONS_MAX, WriteError};
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::row_origin::RowOrigin;
use flamelake_model::rows::ProfilesOfOneSeries;
use flamelake_model::{Labels, TenantId};
use flamelake_symbols::SymbolSource;

use crate::head::generation::{Generation, PartitionHead};
use crate::head::rows::Chunk;

/// Encodes the in-memory rows that the catalog `state` does not yet have in blocks. The result is one block, unless there are very many
/// services. This is CPU-bound.
pub(crate) fn encode_blocks(
    catalog: &CatalogStore,
    tenant: &TenantId,
    state: &CatalogState,
    generations: &[Arc<Generation>],
) -> Result<Vec<FinishedBlock>, WriteError> {
    let has_sizes = generations.iter().any(|generation| generation.has_sizes());
    let write_one = |parts: &[Vec<UncoveredRows<'_>>]| {
        let ulid = catalog.generate_block_id(state);
        let log_ranges = log_ranges(generations, state);
        let identity = BlockProvenance { ulid, tenant: tenant.clone(), level: 0, log_ranges, sources: Vec::new() };
        let writer = BlockWriter::new(ulid)?;
        let mut writer = if has_sizes { writer.with_sizes()? } else { writer };
        for heads in parts {
            writer.write_partition(partition_rows(heads))?;
        }
        writer.set_origins(&join_origins(parts));
        writer.finish(identity)
    };
    partitions(generations, state).chunks(PARTITIONS_MAX).map(write_one).collect()
}

/// Returns the ranges of write-ahead log segments that are in `generations` (batches of in-memory rows) but not yet in blocks. Adjacent
/// generations of one log become one range.
pub(crate) fn log_ranges(generations: &[Arc<Generation>], state: &CatalogState) -> Vec<WriteAheadLogRange> {
    let mut by_log: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for generation in generations {
        let (from, to) = by_log.entry(&generation.log).or_insert((generation.from, generation.to));
        *from = generation.from.min(*from);
        *to = generation.to.max(*to);
    }
    by_log
        .into_iter()
        .map(|(log, (from, to))| WriteAheadLogRange::new(log, from.max(state.last_flushed_segment(log)), to))
        .collect()
}

/// The in-memory rows of one service that are not yet in any block. They come from the write-ahead log segments with a number greater than
/// `above`.
///
/// Rows of earlier segments may still be in memory, but are skipped. A recovery by another ingester, or a catalog repair, has already put
/// them into blocks.
#[derive(Clone, Copy)]
struct UncoveredRows<'a> {
    head: &'a PartitionHead,
    above: u64,
}

/// Groups the in-memory rows that are not yet in blocks by service and symbol table. Each group becomes one partition of the new block.
fn partitions<'a>(generations: &'a [Arc<Generation>], state: &CatalogState) -> Vec<Vec<UncoveredRows<'a>>> {
    let mut by_service: BTreeMap<&(Arc<str>, u32), Vec<UncoveredRows<'a>>> = BTreeMap::new();
    for generation in generations {
        let above = state.last_flushed_segment(&generation.log);
        for (key, head) in generation.partitions.iter().filter(|(_, head)| head.has_rows_above(above)) {
            by_service.entry(key).or_default().push(UncoveredRows { head, above });
        }
    }
    by_service.into_values().flat_map(|heads| group_by_symbols(&heads)).collect()
}

/// Groups rows by symbol table. Each group becomes one partition, whose stack ids must all refer to the same table.
fn group_by_symbols<'a>(heads: &[UncoveredRows<'a>]) -> Vec<Vec<UncoveredRows<'a>>> {
    let mut groups: Vec<Vec<UncoveredRows<'a>>> = Vec::new();
    for rows in heads {
        match groups.iter_mut().find(|group| Arc::ptr_eq(&group[0].head.symbols, &rows.head.symbols)) {
            Some(group) => group.push(*rows),
            None => groups.push(vec![*rows]),
        }
    }
    groups
}

/// Lists the origins of each service's rows.
fn join_origins<'a>(parts: &[Vec<UncoveredRows<'a>>]) -> BTreeMap<&'a str, Vec<RowOrigin>> {
    let mut by_service = BTreeMap::<&str, Vec<RowOrigin>>::new();
    for &UncoveredRows { head, .. } in parts.iter().flatten() {
        let origins = by_service.entry(&*head.service_name).or_default();
        for origin in &head.origins {
            origin.add_to(origins);
        }
    }
    by_service
}

/// Streams the rows of one service to the block writer. Series are copied one at a time, because copying all of them at once could double
/// the memory use.
fn partition_rows<'a>(heads: &[UncoveredRows<'a>]) -> StreamingPartition<'a> {
    let symbols: Arc<dyn SymbolSource> = Arc::new(heads[0].head.symbols.snapshot());
    let mut used_stacks = cleared_stack_usage_mask(&*symbols);
    let mut samples = 0;
    let mut by_labels: BTreeMap<&Labels, Vec<(&Chunk, usize)>> = BTreeMap::new();
    let mut stacks = Vec::new();
    let mut values = Vec::new();
    for UncoveredRows { head, above } in heads {
        for (series, chunk) in
            head.series.iter().flat_map(|series| series.chunks.iter().map(move |chunk| (series, chunk)))
        {
            // The profiles of a chunk are in log order, so a binary search finds the first one that is not yet in a block.
            let first = chunk.seqs.partition_point(|seq| seq <= above);
            if first == chunk.profiles.len() {
                continue;
            }
            stacks.clear();
            values.clear();
            chunk.unpack(first..chunk.profiles.len(), &mut stacks, &mut values);
            for stack in &stacks {
                used_stacks[*stack as usize] = true;
            }
            samples += stacks.len() as u64;
            by_labels.entry(&series.labels).or_default().push((chunk, first));
        }
    }
    StreamingPartition {
        service_name: heads[0].head.service_name.to_string(),
        symbols,
        used_stacks,
        samples,
        series: Box::new(by_labels.into_iter().map(|(labels, chunks)| series_rows(labels, &chunks))),
    }
}

/// Copies the profiles of a series, sorted by time and id. Each chunk comes with the index of its first profile that is not yet in a block.
fn series_rows(labels: &Labels, chunks: &[(&Chunk, usize)]) -> ProfilesOfOneSeries {
    let mut order: Vec<(&Chunk, usize)> =
        chunks.iter().flat_map(|(chunk, first)| (*first..chunk.profiles.len()).map(|at| (*chunk, at))).collect();
    order.sort_by_key(|(chunk, at)| (chunk.profiles[*at].time_ns, chunk.profiles[*at].id));
    let mut rows = ProfilesOfOneSeries { labels: labels.clone(), ..ProfilesOfOneSeries::default() };
    let has_spans = chunks.iter().any(|(chunk, _)| !chunk.spans.is_empty());
    let has_traces = chunks.iter().any(|(chunk, _)| !chunk.traces.is_empty());
    let samples = order.iter().map(|(chunk, at)| chunk.profiles[*at].samples_end - chunk.profiles[*at].samples_start);
    let samples = samples.map(|count| count as usize).sum();
    rows.stacks.reserve_exact(samples);
    rows.values.reserve_exact(samples);
    for (chunk, at) in order {
        copy_profile(&mut rows, chunk, at, has_spans, has_traces);
    }
    rows
}

fn copy_profile(rows: &mut ProfilesOfOneSeries, chunk: &Chunk, at: usize, has_spans: bool, has_traces: bool) {
    let mut row = chunk.profiles[at];
    let samples = row.samples_start as usize..row.samples_end as usize;
    row.samples_start = rows.stacks.len() as u32;
    row.samples_end = row.samples_start + samples.len() as u32;
    rows.profiles.push(row);
    chunk.unpack(at..at + 1, &mut rows.stacks, &mut rows.values);
    if has_spans {
        rows.spans.extend_from_slice(chunk.spans.get(samples.clone()).unwrap_or_default());
        // A chunk without span ids has an empty column, so pad with zeros to keep the columns aligned.
        rows.spans.resize(rows.stacks.len(), 0);
    }
    if has_traces {
        rows.traces.extend_from_slice(chunk.traces.get(samples).unwrap_or_default());
        rows.traces.resize(rows.stacks.len(), [0; 16]);
    }
}
