//! Builds a partition's function tree with the query's stack filter applied. It also builds the call trie for data in an ingester's memory,
//! which does not store one.
//!
//! The web UI requests a flame graph, a table and a chart with the same filter, so recent trees are cached. The trees contain no sample
//! values, so deleting profiles does not invalidate them.

use std::sync::Arc;

use flamelake_call_tree::top_k::CallTrie;
use flamelake_query_model::query::SampleFilter;
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::yield_to_other_tasks;
use flamelake_stack_filtering::{FilteredCallTree, StackFilterLocationMatcher, StackFilterProgress};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::cache_keys::{StackFilterKey, TrieKey};
use crate::select::SelectedPartition;
use crate::{
    CacheableQueryResult, Keyed, PartitionContentId, ProfileSource, ProfileSourceError, QueryCacheHandle, QueryContext,
};

/// Estimated memory of a tree of call paths, in bytes per node. It includes the function names and the table that maps stacks to nodes.
const NODE_BYTES: usize = 12;
/// Decides when the cached tree of an ingester's call paths is too outdated to reuse. With 8, the tree is rebuilt once it lacks more than
/// one eighth of a query's stacks.
const GROWTH_SHARE: usize = 8;

impl Keyed for FilteredCallTree {
    type Key = TrieKey;
}

impl CacheableQueryResult for FilteredCallTree {
    fn own_bytes(&self) -> usize {
        self.stack_count() as usize * size_of::<u32>()
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        self.trie().into_iter().collect()
    }
}

/// Returns a partition's function tree with the query's stack filter applied, and its addresses joined. If `needs_names` is false, the tree may lack function names
/// and only show which stacks pass the filter.
pub(crate) async fn function_tree(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SampleFilter,
    needs_names: bool,
    context: &QueryContext,
) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
    let needs_names = needs_names || !filter.call_site.is_empty();
    let tree = filtered_tree(source, partition, filter, needs_names, context).await?;
    Ok(if needs_names && must_join_addresses(&*tree, filter) {
        join_addresses(&*tree, None, context).await
    } else {
        tree
    })
}

pub(crate) fn must_join_addresses(tree: &dyn SymbolSource, filter: &SampleFilter) -> bool {
    filter.joins_addresses && FilteredCallTree::has_addresses(tree)
}

/// Returns a copy of a function tree in which neighbouring addresses are one frame. With `stacks`, it has only these.
pub(crate) async fn join_addresses(
    tree: &dyn SymbolSource,
    stacks: Option<&[u32]>,
    context: &QueryContext,
) -> Arc<dyn SymbolSource> {
    let nodes = tree.function_node_count() as usize;
    let _charge = context.memory.reserve(nodes * StackFilterLocationMatcher::SCRATCH_BYTES_PER_STACK).await;
    Arc::new(FilteredCallTree::with_joined_addresses(tree, stacks))
}

/// Turns a tree of [`filtered_tree`] into one that has a call trie and joined addresses for the `stacks`. A background query caches no
/// trie, so it pays only for the stacks that it has read.
pub(crate) async fn narrow_tree(
    tree: &Arc<dyn SymbolSource>,
    stacks: &[u32],
    filter: &SampleFilter,
    context: &QueryContext,
) -> Arc<dyn SymbolSource> {
    if must_join_addresses(&**tree, filter) {
        return join_addresses(&**tree, Some(stacks), context).await;
    }
    match tree.trie() {
        Some(_) => Arc::clone(tree),
        None => Arc::new(FilteredCallTree::unfiltered(&**tree, stacks.iter().copied())),
    }
}

/// Like [`function_tree`], but never joins addresses.
pub(crate) async fn filtered_tree(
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
    let granularity = needs_names.then_some(stacks.granularity);
    let key = symbols.table_id().map(|id| TrieKey {
        symbols: id,
        stacks: Some(StackFilterKey::new(stacks, &partition.service)),
        granularity,
    });
    let _only_builder = match &key {
        Some(key) => cache.lock_key::<FilteredCallTree>(key).await,
        None => None,
    };
    let known = key.as_ref().and_then(|key| cache.get::<FilteredCallTree>(key));
    if let Some(tree) = known.filter(|tree| tree.stack_count() == symbols.stack_count()) {
        return Ok(tree);
    }
    let (matcher, _charge) = match_locations(&*symbols, stacks, &partition.service, memory).await;
    let tree = Arc::new(match granularity {
        Some(_) => FilteredCallTree::new(&matcher),
        None => FilteredCallTree::for_totals_only(&matcher),
    });
    // The check for incidents tells own code from libraries, and lines from each other, only when it has found something.
    let is_routine = matches!(partition.rows_id, Some(PartitionContentId::Head(_)))
        && !stacks.depends_on_code_origin()
        && stacks.granularity == FrameGranularity::Function;
    match &key {
        Some(key) if is_routine => _ = cache.try_insert_for_next_minute(key, &tree),
        Some(key) => _ = cache.try_insert(key, &tree),
        None => {}
    }
    Ok(tree)
}

/// Returns the symbols in a form that includes the tree of all call paths (a call trie). That is `symbols` itself if it has this tree, and
/// otherwise a cached or newly built copy.
pub(crate) fn with_trie(symbols: Arc<dyn SymbolSource>, cache: &QueryCacheHandle) -> Arc<dyn SymbolSource> {
    if symbols.trie().is_some() {
        return symbols;
    }
    let stacks = 0..symbols.stack_count();
    let known = find_trie(&*symbols, cache).filter(|tree| stacks.clone().all(|stack| tree.has_stack(stack)));
    known.unwrap_or_else(|| build_trie(&*symbols, stacks, cache))
}

/// Returns a tree of an ingester's call paths that has most of the stacks in `values`. Most pushes add stacks, and rebuilding the tree for
/// each query would be too expensive. It has only the stacks that queries have needed, so earlier versions of a service cost nothing.
///
/// The values of the stacks that the tree lacks are moved to `newer`. Returns `None` if the symbols already have such a tree, or if the tree
/// is too large to cache.
pub(crate) fn shared_trie(
    symbols: &dyn SymbolSource,
    values: &mut Vec<(u32, i64)>,
    newer: &mut Vec<(u32, i64)>,
    cache: &QueryCacheHandle,
) -> Option<Arc<FilteredCallTree>> {
    let nodes = symbols.function_node_count() as usize;
    if symbols.table_id().is_none() || symbols.trie().is_some() || !cache.can_hold(nodes * NODE_BYTES) {
        return None;
    }
    let needed = values.iter().map(|(stack, _)| *stack);
    let Some(known) = find_trie(symbols, cache) else { return Some(build_trie(symbols, needed, cache)) };
    let missing = needed.clone().filter(|stack| !known.has_stack(*stack)).count();
    if missing <= values.len() / GROWTH_SHARE {
        newer.extend(values.extract_if(.., |(stack, _)| !known.has_stack(*stack)).take(missing));
        return Some(known);
    }
    let earlier = (0..known.stack_count()).filter(|stack| known.has_stack(*stack));
    Some(build_trie(symbols, earlier.chain(needed), cache))
}

fn unfiltered_key(symbols: &dyn SymbolSource) -> Option<TrieKey> {
    Some(TrieKey { symbols: symbols.table_id()?, stacks: None, granularity: None })
}

fn find_trie(symbols: &dyn SymbolSource, cache: &QueryCacheHandle) -> Option<Arc<FilteredCallTree>> {
    cache.get::<FilteredCallTree>(&unfiltered_key(symbols)?)
}

fn build_trie(
    symbols: &dyn SymbolSource,
    stacks: impl Iterator<Item = u32>,
    cache: &QueryCacheHandle,
) -> Arc<FilteredCallTree> {
    // `stacks` may come from the tree of a concurrent query, which has seen newer symbols.
    let stack_count = symbols.stack_count();
    let tree = Arc::new(FilteredCallTree::unfiltered(symbols, stacks.filter(|stack| *stack < stack_count)));
    if let Some(key) = unfiltered_key(symbols) {
        cache.try_insert(&key, &tree);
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
