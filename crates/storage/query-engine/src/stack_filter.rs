//! Gives a query the function tree of a partition after its filter of stacks, and gives a call trie to a head.
//!
//! One page asks for a flame graph, a table and a chart with the same filter, so recent trees are kept. They hold no values, so a delete
//! need not reach them.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use flamelake_model::query::SampleFilter;
use flamelake_model::stack_filter::StackFilter;
use flamelake_runtime::query_memory::Charge;
use flamelake_runtime::{memory, pause};
use flamelake_symbols::{FilteredSymbols, LocationMatcher, SymbolDetail, SymbolSource, TableId};
use parking_lot::Mutex;

use crate::select::SelectedPartition;
use crate::{ProfileSource, SourceError};

/// Each of the two generations of trees may use `memory.limit` divided by this.
const MEMORY_SHARE: u64 = 48;
/// The memory of an entry besides its tree and its text.
const ENTRY_BYTES: usize = 512;
/// The usual memory of a function node, with its stacks and names.
const NODE_BYTES: usize = 16;
/// The call trie of a head is built again when the head has grown by this part.
const GROWTH_SHARE: u32 = 8;

static RECENT: LazyLock<Mutex<RecentTrees>> = LazyLock::new(Mutex::default);

/// The symbols, and the filter as text, which is empty without a filter.
type Key = (TableId, String);

/// When `young` is full, it becomes `old`. A tree that is used again moves back.
#[derive(Default)]
struct RecentTrees {
    young: HashMap<Key, Arc<FilteredSymbols>>,
    young_bytes: usize,
    old: HashMap<Key, Arc<FilteredSymbols>>,
}

impl RecentTrees {
    fn get(&mut self, key: &Key) -> Option<Arc<FilteredSymbols>> {
        if let Some((key, tree)) = self.old.remove_entry(key) {
            self.insert(key, tree);
        }
        self.young.get(key).cloned()
    }

    fn insert(&mut self, key: Key, tree: Arc<FilteredSymbols>) {
        let (bytes, bytes_max) = (ENTRY_BYTES + key.1.len() + tree.memory_bytes(), generation_bytes());
        if bytes > bytes_max {
            return;
        }
        if self.young_bytes + bytes > bytes_max {
            (self.old, self.young_bytes) = (std::mem::take(&mut self.young), 0);
            self.old.remove(&key);
        }
        self.young_bytes += bytes;
        if let Some(outdated) = self.young.insert(key, tree) {
            self.young_bytes -= outdated.memory_bytes();
        }
    }
}

/// Returns a partition's function tree as the query must see it. Without `needs_names`, it may only say which stacks count.
pub(crate) async fn function_tree(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SampleFilter,
    needs_names: bool,
) -> Result<Arc<dyn SymbolSource>, SourceError> {
    let Some(stacks) = &filter.stacks else { return source.symbols(partition.part, SymbolDetail::Functions).await };
    let symbols = source.symbols(partition.part, SymbolDetail::Locations).await?;
    let correction = stacks.corrections.get(&*partition.service).map(ToString::to_string);
    let granularity = (needs_names || !filter.call_site.is_empty()).then_some(stacks.granularity);
    let key = symbols.table_id().map(|id| (id, format!("{correction:?} {granularity:?} {stacks}")));
    let known = key.as_ref().and_then(|key| RECENT.lock().get(key));
    if let Some(tree) = known.filter(|tree| tree.stack_count() == symbols.stack_count()) {
        return Ok(tree);
    }
    let (matcher, _charge) = match_locations(&*symbols, stacks, &partition.service).await;
    let tree = Arc::new(match granularity {
        Some(_) => FilteredSymbols::new(&matcher),
        None => FilteredSymbols::without_names(&matcher),
    });
    if let Some(key) = key {
        RECENT.lock().insert(key, Arc::clone(&tree));
    }
    Ok(tree)
}

/// Returns the same symbols with a call trie.
pub(crate) fn with_trie(symbols: Arc<dyn SymbolSource>) -> Arc<dyn SymbolSource> {
    if symbols.trie().is_some() { symbols } else { copy_with_trie(&*symbols, symbols.stack_count()) }
}

/// Like [`with_trie`], but the result may lack the newest stacks. A head grows with most pushes, while its call trie pays off only if many
/// queries share it. Returns `None` if no other query could use it.
pub(crate) fn older_stacks_with_trie(symbols: &dyn SymbolSource) -> Option<Arc<dyn SymbolSource>> {
    symbols.table_id().filter(|_| symbols.trie().is_none())?;
    let (stacks, nodes) = (symbols.stack_count(), symbols.function_node_count() as usize);
    (nodes * NODE_BYTES <= generation_bytes()).then(|| copy_with_trie(symbols, stacks - stacks / GROWTH_SHARE))
}

fn copy_with_trie(symbols: &dyn SymbolSource, stacks_min: u32) -> Arc<dyn SymbolSource> {
    let key = symbols.table_id().map(|id| (id, String::new()));
    let known = key.as_ref().and_then(|key| RECENT.lock().get(key));
    if let Some(tree) = known.filter(|tree| tree.stack_count() >= stacks_min) {
        return tree;
    }
    let tree = Arc::new(FilteredSymbols::unfiltered(symbols));
    if let Some(key) = key {
        RECENT.lock().insert(key, Arc::clone(&tree));
    }
    tree
}

fn generation_bytes() -> usize {
    (memory::limit() / MEMORY_SHARE) as usize
}

/// Tests the rules with pauses, so that the query's timeout also ends a slow regular expression.
pub(crate) async fn match_locations<'a>(
    symbols: &'a dyn SymbolSource,
    stacks: &'a StackFilter,
    service: &'a str,
) -> (LocationMatcher<'a>, Charge) {
    let charge = Charge::of(symbols.stack_count() as usize * LocationMatcher::STACK_BYTES).await;
    let mut matcher = LocationMatcher::new(symbols, stacks, service);
    while matcher.advance() {
        pause().await;
    }
    (matcher, charge)
}
