//! The self value and the total of each function of a call trie, stored by the ids of the trie's names.

use std::sync::Arc;

use flamelake_model::function_selector::FunctionSelector;

use super::CallTrie;
use crate::table::SelfAndTotalPair;
use crate::tree::NameId;

/// The self value and the total of each function of a call trie. Unlike a table of functions, it does not copy their names.
#[derive(Debug)]
pub struct RowsOfTrie {
    pub(super) trie: Arc<CallTrie>,
    pub(super) sums: Box<[SelfAndTotalPair]>,
}

impl RowsOfTrie {
    /// Returns the call trie that holds the names.
    pub fn trie(&self) -> &Arc<CallTrie> {
        &self.trie
    }

    /// Returns the memory of the sums in bytes, without the call trie.
    pub fn memory_bytes_without_trie(&self) -> usize {
        size_of_val(&*self.sums)
    }

    /// Calls `sink` with each selected function that has a value, in the order of their names.
    pub fn visit(&self, selected: &FunctionSelector, sink: impl FnMut(&str, SelfAndTotalPair)) {
        visit_selected(&self.trie, selected, |name| self.sums[name as usize], sink);
    }
}

/// Like [`RowsOfTrie::visit`]. `sums_of` is not called if the trie has none of the functions that are selected by name.
#[inline]
pub(super) fn visit_selected(
    trie: &CallTrie,
    selected: &FunctionSelector,
    sums_of: impl Fn(NameId) -> SelfAndTotalPair,
    mut sink: impl FnMut(&str, SelfAndTotalPair),
) {
    let names = trie.names();
    // Walk through the shorter list, and search in the longer one.
    if let FunctionSelector::Names(wanted) = selected
        && wanted.len() <= names.len()
    {
        for (text, name) in names.find_all(wanted.iter().map(String::as_str)) {
            let sums = sums_of(name);
            if sums != [0; 2] {
                sink(text, sums);
            }
        }
        return;
    }
    for name in names.in_order() {
        let sums = sums_of(name);
        if sums != [0; 2] && selected.matches(names.text(name)) {
            sink(names.text(name), sums);
        }
    }
}
