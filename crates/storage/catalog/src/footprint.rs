//! Estimates how much memory the state of a catalog uses.

use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};

use crate::CatalogState;

/// The average overhead of one heap allocation, in bytes.
const ALLOCATION_BYTES: usize = 8;
/// Estimated size of one entry in a B-tree with small keys and values, whose nodes are about half full.
const MAP_ENTRY_BYTES: usize = 64;
/// Estimated memory of an empty catalog state, including the first nodes of its maps and its entry in the cache.
const STATE_BYTES: usize = 1024;

/// Estimates the memory of a catalog state in bytes.
pub(crate) fn state_bytes(state: &CatalogState) -> usize {
    bytes_without_blocks(state) + state.blocks.values().map(|meta| block_bytes(meta)).sum::<usize>()
}

/// Estimates the memory of `state` from the estimate for an `earlier` state. This is faster than [`state_bytes`],
/// because it measures only the blocks that were added or removed.
pub(crate) fn state_bytes_after(state: &CatalogState, earlier: &CatalogState, earlier_bytes: usize) -> usize {
    let only_in = |one: &CatalogState, other: &CatalogState| {
        let blocks = one.blocks.values().filter(|meta| !other.blocks.contains_key(&meta.ulid));
        bytes_without_blocks(one) + blocks.map(|meta| block_bytes(meta)).sum::<usize>()
    };
    (earlier_bytes + only_in(state, earlier)).saturating_sub(only_in(earlier, state))
}

/// Estimates the heap memory of a string in bytes.
pub(crate) fn text_bytes(text: &str) -> usize {
    text.len() + ALLOCATION_BYTES
}

fn bytes_without_blocks(state: &CatalogState) -> usize {
    let entries = state.covered.len() + state.removed.len() + state.reasons.len() + state.unexplained.len();
    let logs: usize = state.covered.keys().map(|log| text_bytes(log)).sum();
    let marks: usize = state.marks.iter().map(|mark| MAP_ENTRY_BYTES + mark.log_name().map_or(0, text_bytes)).sum();
    STATE_BYTES + entries * MAP_ENTRY_BYTES + logs + marks + ranges_bytes(&state.lost)
}

fn block_bytes(meta: &BlockMeta) -> usize {
    let texts = |texts: &Vec<String>| list_bytes(texts, |text| text_bytes(text));
    let partitions = list_bytes(&meta.partitions, |partition| {
        text_bytes(&partition.service_name)
            + texts(&partition.profile_types)
            + texts(&partition.native_build_ids)
            + list_bytes(&partition.origins, |_| 0)
    });
    let files = list_bytes(&meta.files, |file| text_bytes(&file.name) + text_bytes(&file.crc32c));
    // The data of one time range can be split by service into `2^prefix_bits` blocks. These blocks share one list of log ranges in memory,
    // so count only this block's fraction of the list.
    let ranges = ranges_bytes(&meta.log_ranges) >> meta.shard.hash_prefix_length();
    let origin = text_bytes(&meta.tenant) + ranges + list_bytes(&meta.sources, |_| 0);
    let summary = meta.summary.as_ref().map_or(0, |summary| {
        text_bytes(&summary.digest) + summary.filter.size_bytes() + list_bytes(&summary.origins, |_| 0)
    });
    MAP_ENTRY_BYTES
        + size_of::<BlockMeta>()
        + partitions
        + files
        + origin
        + summary
        + meta.hourly_labels.as_ref().map_or(0, texts)
}

fn ranges_bytes(ranges: &[WriteAheadLogRange]) -> usize {
    size_of_val(ranges) + ranges.iter().map(|range| text_bytes(&range.log)).sum::<usize>()
}

/// Estimates the heap memory of a vector and its items. It counts the capacity, because a parsed vector can have room
/// for up to four times its items.
fn list_bytes<T>(list: &Vec<T>, allocated: impl Fn(&T) -> usize) -> usize {
    list.capacity() * size_of::<T>() + list.iter().map(allocated).sum::<usize>()
}
