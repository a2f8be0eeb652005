//! Builds a partition's function tree with the query's stack filter applied. It also builds the call trie for data in an ingester's memory,
//! which does not store one.
//!
//! The web UI requests a flame graph, a table and a chart with the same filter, so recent trees are cached. The trees contain no sample
//! values, so deleting profiles does not invalidate them.

use std::sync::Arc;

use flamelake_model::query::SampleFilter;
use flamelake_model::stack_filter::StackFilter;
use flamelake_model::top_k::CallTrie;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::yield_to_other_tasks;
use flamelake_symbols::{
    FilteredCallTree, StackFilterLocationMatcher, StackFilterProgress, SymbolDetailLevel, SymbolSource,
};

use crate::cache_keys::{StackFilterKey, TrieKey};
use crate::select::SelectedPartition;
use crate::{CacheableQueryResult, Keyed, ProfileSource, ProfileSourceError, QueryCacheHandle, QueryContext};

/// Estimated memory of a tree of call paths, in bytes per node. It includes the function names and the table that maps stacks to nodes.
const NODE_BYTES: usize = 12;
/// Decides when the cached tree of an ingester's call paths is too outdated to reuse. With 8, the tree is rebuilt once it lacks more than
/// one eighth of the partition's stacks.
const GROWTH_SHARE: u32 = 8;

impl Keyed for FilteredCallTree {
    type Key = TrieKey;
}

impl CacheableQueryResult for FilteredCallTree {
    fn own_bytes(&self) -> usize {
        self.stack_count() as usize * size_of::<u32>()
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        Vec::from_iter(self.trie())
    }
}

/// Returns a partition's function tree with the query's stack filter applied. If `needs_names` is false, the tree may lack function names
/// and only show which stacks pass the filter.
pub(crate) async fn function_tree(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SampleFilter,
    needs_names: bool,
    context: &QueryContext,
) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
    let QueryContext { cache, memory } = context;
    let Some(stacks) = &filter.stacks else {
        return source.symbols(partition.part, SymbolDetailLevel::Functions).await;
    };
    let symbols = source.symbols(partition.part, SymbolDetailLevel::Locations).await?;
    let granularity = (needs_names || !filter.call_site.is_empty()).then_some(stacks.granularity);
    let key = symbols.table_id().map(|id| TrieKey {
        symbols: id,
        stacks: Some(StackFilterKey::new(stacks, &partition.service)),
        granularity,
    });
    let known = key.as_ref().and_then(|key| cache.get::<FilteredCallTree>(key));
    if let Some(tree) = known.filter(|tree| tree.stack_count() == symbols.stack_count()) {
        return Ok(tree);
    }
    let (matcher, _charge) = match_locations(&*symbols, stacks, &partition.service, memory).await;
    let tree = Arc::new(match granularity {
        Some(_) => FilteredCallTree::new(&matcher),
        None => FilteredCallTree::for_totals_only(&matcher),
    });
    if let Some(key) = &key {
        cache.try_insert(key, &tree);
    }
    Ok(tree)
}

/// Returns the symbols in a form that includes the tree of all call paths (a call trie). That is `symbols` itself if it has this tree, and
/// otherwise a cached or newly built copy.
pub(crate) fn with_trie(symbols: Arc<dyn SymbolSource>, cache: &QueryCacheHandle) -> Arc<dyn SymbolSource> {
    if symbols.trie().is_some() { symbols } else { copy_with_trie(&*symbols, symbols.stack_count(), cache) }
}

/// Returns a copy of an ingester's symbols that includes the tree of all call paths. Unlike with [`with_trie`], the copy may be an older
/// one from the cache, which lacks the newest stacks. Most pushes add stacks, and rebuilding the tree for each query would be too
/// expensive.
///
/// Returns `None` if the symbols already have that tree, or if the tree is too large to cache.
pub(crate) fn older_stacks_with_trie(
    symbols: &dyn SymbolSource,
    cache: &QueryCacheHandle,
) -> Option<Arc<dyn SymbolSource>> {
    symbols.table_id().filter(|_| symbols.trie().is_none())?;
    let stacks = symbols.stack_count();
    let nodes = symbols.function_node_count() as usize;
    cache.can_hold(nodes * NODE_BYTES).then(|| copy_with_trie(symbols, stacks - stacks / GROWTH_SHARE, cache))
}

fn copy_with_trie(symbols: &dyn SymbolSource, stacks_min: u32, cache: &QueryCacheHandle) -> Arc<dyn SymbolSource> {
    let key = symbols.table_id().map(|id| TrieKey { symbols: id, stacks: None, granularity: None });
    let known = key.as_ref().and_then(|key| cache.get::<FilteredCallTree>(key));
    if let Some(tree) = known.filter(|tree| tree.stack_count() >= stacks_min) {
        return tree;
    }
    let tree = Arc::new(FilteredCallTree::unfiltered(symbols));
    if let Some(key) = &key {
        cache.try_insert(key, &tree);
    }
    tree
}

/// Matches the filter's rules against all locations. It yields regularly, so that the query's timeout can interrupt a slow regular
/// expression.
pub(crate) async fn match_locations<'a>(
    symbols: &'a dyn SymbolSource,
    stacks: &'a StackFilter,
    service: &'a str,
    memory: &QueryMemoryAccount,
) -> (StackFilterLocationMatcher<'a>, MemoryReservation) {
    let charge =
        memory.reserve(symbols.stack_count() as usize * StackFilterLocationMatcher::SCRATCH_BYTES_PER_STACK).await;
    let mut matcher = StackFilterLocationMatcher::new(symbols, stacks, service);
    while matcher.match_more_locations() == StackFilterProgress::Unfinished {
        yield_to_other_tasks().await;
    }
    (matcher, charge)
}
