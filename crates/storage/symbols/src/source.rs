//! The interface through which the query engine and the block writer read symbols, whether these are in an ingester's memory or in a block.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_call_tree::top_k::CallTrie;

/// A function, with its strings resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FunctionView<'a> {
    /// Human-readable name.
    pub name: &'a str,
    /// Mangled name.
    pub system_name: &'a str,
    /// Source file.
    pub filename: &'a str,
    /// The function's first line in the source file.
    pub start_line: i64,
}

/// One (possibly inlined) frame of a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FunctionAndLineNumber {
    /// The function's id in the [`SymbolSource`] that returned this line.
    pub function: u32,
    /// Line number.
    pub line: i64,
}

/// A position in a program's code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocationView<'a> {
    /// The id of the mapping (the loaded binary) in the [`SymbolSource`] that returned this location.
    pub mapping: u32,
    /// The address of the code, or 0 if it is unknown or was dropped.
    pub address: u64,
    /// pprof's `is_folded`: several symbols share this address, for example after identical code folding.
    pub is_folded: bool,
    /// The frames at this location, with the innermost inlined function first.
    pub lines: &'a [FunctionAndLineNumber],
}

/// A binary that is mapped into memory. The fields are those of pprof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "names are pprof's own")]
pub struct MappingView<'a> {
    pub memory_start: u64,
    pub memory_limit: u64,
    pub file_offset: u64,
    pub filename: &'a str,
    pub build_id: &'a str,
    pub has_functions: bool,
    pub has_filenames: bool,
    pub has_line_numbers: bool,
    pub has_inline_frames: bool,
}

/// Which symbols a reader needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SymbolDetailLevel {
    /// The function tree and its names, which are enough for flame graphs.
    Functions,
    /// Also the locations, functions and mappings, which tell a function's file and binary. Below this level, the methods
    /// `location_count`, `location`, `function` and `mapping` panic.
    Frames,
    /// Also the location tree, which completes what a pprof export needs. Below this level, the methods `stack_parent` and
    /// `stack_location` panic.
    Locations,
}

/// A process-wide unique id of a symbol table. `SymbolTableId::default()` generates a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SymbolTableId(u64);

impl Default for SymbolTableId {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// Read access to a partition's symbols. Ids are consecutive from 0.
///
/// There are two trees. In the *location tree*, each node is a stack of code locations, and its id is the stack id. In the *function tree*,
/// each node is a path of function names.
///
/// Invariants:
///
/// - Node 0 of both trees is the root, which is the empty stack and its own parent.
/// - Every other node has a parent with a smaller id, so one pass from the highest id downwards can add values up to the root.
/// - A location that has only an address gets a function node that is named after that address. Such locations are left out if they come
///   before the first named function, counted from the root.
pub trait SymbolSource: Send + Sync {
    /// Returns the number of stacks (nodes of the location tree), including the empty stack at the root.
    fn stack_count(&self) -> u32;
    /// Returns the stack that remains when the leaf location of `stack` is removed.
    fn stack_parent(&self, stack: u32) -> u32;
    /// Returns the id of the leaf location of `stack`, which must not be the empty stack.
    fn stack_location(&self, stack: u32) -> u32;
    /// Returns the node of the function tree in which a stack ends.
    fn function_node(&self, stack: u32) -> u32;
    /// Replaces each stack id by its [`function_node`](Self::function_node). Most of these lookups miss the CPU's
    /// cache. Doing them in one tight loop, without dynamic calls, lets the CPU overlap the memory accesses.
    fn replace_by_function_nodes(&self, values: &mut [(u32, i64)]) {
        for (id, _) in values.iter_mut() {
            *id = self.function_node(*id);
        }
    }
    /// Number of function-tree nodes, root included.
    fn function_node_count(&self) -> u32;
    /// Parent of a function-tree node.
    fn function_node_parent(&self, node: u32) -> u32;
    /// Returns the name id of a function-tree node other than the root. Two ids are equal exactly if their names are equal.
    fn function_node_name(&self, node: u32) -> u32;
    /// Returns the number of names that nodes of the function tree can refer to. All name ids are below this number.
    fn name_count(&self) -> u32;
    /// Returns the text of a name id.
    fn name(&self, name: u32) -> &str;
    /// Whether the source knows, without a search, that no frame is named after an address.
    fn is_known_to_lack_addresses(&self) -> bool {
        false
    }
    /// Returns the function tree as a [`CallTrie`] with the same node ids, if the source stores the tree in preorder.
    fn trie(&self) -> Option<Arc<CallTrie>> {
        None
    }
    /// Returns the id of the append-only symbol table that these symbols come from, if there is one. Two snapshots with the same table id
    /// and the same number of stacks have the same stacks.
    fn table_id(&self) -> Option<SymbolTableId> {
        None
    }
    /// Returns the number of locations, if all ids below it are in use. Requires [`SymbolDetailLevel::Frames`].
    fn location_count(&self) -> Option<u32> {
        None
    }
    /// Looks up a location. Requires [`SymbolDetailLevel::Frames`].
    fn location(&self, location: u32) -> LocationView<'_>;
    /// Looks up a function. Requires [`SymbolDetailLevel::Frames`].
    fn function(&self, function: u32) -> FunctionView<'_>;
    /// Looks up a mapping. Requires [`SymbolDetailLevel::Frames`].
    fn mapping(&self, mapping: u32) -> MappingView<'_>;
}
