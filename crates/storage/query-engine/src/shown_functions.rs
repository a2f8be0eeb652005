//! Computes a partition's table of functions for a filter that only hides functions, such as `own`.
//!
//! Such a table follows from the unfiltered partition sum, which the flame graph on the same page needs anyway. So neither the location
//! tree is read, nor a filtered call tree is built.

use std::sync::Arc;

use flamelake_call_tree::top_k::{CallTrie, RowsOfTrie};
use flamelake_query_model::query::{Query, QueryStats, Reads, SampleFilter, SumDetail};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_runtime::yield_to_other_tasks;
use flamelake_stack_filtering::{HiddenFunctions, StackFilterLocationMatcher, StackFilterProgress};
use flamelake_symbols::{SymbolDetailLevel, SymbolTableId};

use crate::cache_keys::{PartitionSumKey, StackFilterKey};
use crate::select::SelectedPartition;
use crate::{CacheableQueryResult, Keyed, ProfileSource, ProfileSourceError, QueryCacheHandle};

/// The sums of the functions that a filter shows, with one part for each call tree of a partition sum.
pub(crate) struct ShownRows {
    pub(crate) parts: Vec<RowsOfTrie>,
    /// The number of profiles and samples that were read to compute the sums.
    pub(crate) stats: QueryStats,
}

impl Keyed for ShownRows {
    type Key = PartitionSumKey;
}

impl CacheableQueryResult for ShownRows {
    fn own_bytes(&self) -> usize {
        self.parts.iter().map(RowsOfTrie::memory_bytes_without_trie).sum()
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        self.parts.iter().map(|part| Arc::clone(part.trie())).collect()
    }
}

impl Keyed for HiddenFunctions {
    type Key = (SymbolTableId, StackFilterKey);
}

impl CacheableQueryResult for HiddenFunctions {
    fn own_bytes(&self) -> usize {
        self.memory_bytes()
    }
}

/// Returns the stack filter of `filter`, if hiding functions is all that `filter` does with stacks.
pub(crate) fn as_hiding_filter(filter: &SampleFilter) -> Option<&StackFilter> {
    let SampleFilter { call_site, leaf_skips, through, stacks, .. } = filter;
    let has_other_rules = !call_site.is_empty() || !leaf_skips.is_empty() || through.is_some();
    stacks.as_deref().filter(|stacks| stacks.only_hides_functions() && !has_other_rules)
}

/// Whether a query needs the location tree of each partition, which costs far more than its function tree.
pub fn query_needs_location_trees(query: &Query) -> bool {
    match query.reads() {
        Reads::Sums(SumDetail::Locations) => true,
        Reads::Sums(SumDetail::Functions) if as_hiding_filter(&query.filter).is_some() => false,
        _ => query.stack_filter().is_some(),
    }
}

/// Lists the functions that `stacks` hides in a partition. Returns `None` if their names do not tell that.
pub(crate) async fn list_hidden_functions(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    stacks: &StackFilter,
    cache: &QueryCacheHandle,
) -> Result<Option<Arc<HiddenFunctions>>, ProfileSourceError> {
    let symbols = source.symbols(partition.part, SymbolDetailLevel::Frames).await?;
    let Some(locations) = symbols.location_count() else { return Ok(None) };
    let key = symbols.table_id().map(|id| (id, StackFilterKey::new(stacks, &partition.service)));
    let mut hidden = key.as_ref().and_then(|key| cache.get::<HiddenFunctions>(key)).unwrap_or_default();
    if !hidden.covers(locations) {
        let mut matcher = StackFilterLocationMatcher::new(&*symbols, stacks, &partition.service);
        let growing = Arc::make_mut(&mut hidden);
        while growing.examine_more(&mut matcher, locations) == StackFilterProgress::Unfinished {
            yield_to_other_tasks().await;
        }
        if let Some(key) = &key {
            cache.try_insert(key, &hidden);
        }
    }
    Ok(Some(hidden).filter(|hidden| !hidden.is_ambiguous()))
}
