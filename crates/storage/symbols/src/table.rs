//! The growing symbol table of one service in an ingester's memory.
//!
//! A known location or stack is found by its fingerprint, a 128-bit hash of its content. Only a new stack needs its locations looked up, and
//! the tree of stacks walked. Only a new location needs its strings interned.

mod absorb;
mod children;
mod fingerprint;

use std::ops::Range;

use flamelake_frame_names::position::is_address;
use flamelake_pprof::frame::{Line, Mapping, ProfileFrame};
use flamelake_pprof::{Interner, is_same_text, unsymbolised_frame_name};

use self::children::{ChildIndex, Edge};
pub use self::fingerprint::ProfileFingerprints;
use self::fingerprint::{Fingerprint, FingerprintIndex};
use crate::snapshot::{FunctionNode, FunctionRow, LocationRow, MappingRow, Rows, StackNode};
use crate::{FunctionAndLineNumber, SymbolTableSnapshot};

/// The id of the empty stack, which is the root of both the location tree and the function tree.
const ROOT: u32 = 0;
/// Maximum number of build ids that a partition records for later symbolisation.
pub const UNSYMBOLISED_BUILD_IDS_MAX: usize = 1024;
/// Marks an id of an incoming profile that has not been translated to an id of the table yet.
const UNKNOWN: u32 = u32::MAX;

/// The append-only symbols of one partition. Ids are consecutive from 0, in order of insertion, and never change.
#[derive(Debug)]
pub struct SymbolTable {
    rows: Rows,
    index: Index,
    scratch: Scratch,
}

/// The indexes that find ids by content.
#[derive(Debug, Default)]
struct Index {
    strings: Interner,
    functions: Interner,
    mappings: Interner,
    locations: Interner,
    /// Finds a stack's id from the id of its parent stack and the id of its leaf location.
    stacks: ChildIndex,
    /// Finds a node of the function tree from its parent node and the id of its function name.
    function_nodes: ChildIndex,
    location_names: LocationNames,
    /// The build ids of the binaries that have unsymbolised locations (addresses without a function), as string ids.
    native_build_ids: Vec<u32>,
    /// These two indexes find the locations and the whole stacks of pushed profiles by a 128-bit hash of their content.
    location_fingerprints: FingerprintIndex,
    stack_fingerprints: FingerprintIndex,
}

/// The function names of each location, outermost first, which are needed for each new stack. They are stored here for speed. Reaching them
/// through the location, its lines and their functions would miss the CPU's caches three times.
#[derive(Debug, Default)]
struct LocationNames {
    /// The string ids of the function names, concatenated over all locations.
    names: Vec<u32>,
    /// For each location, the index in `names` at which its names end.
    ends: Vec<u32>,
}

/// Maps the ids in the profile that is being interned to ids in the table. An entry is [`UNKNOWN`] until it is needed. The struct is kept
/// between profiles only to reuse its allocations.
#[derive(Debug, Default)]
struct Scratch {
    strings: Vec<u32>,
    functions: Vec<u32>,
    mappings: Vec<u32>,
    locations: Vec<u32>,
    lines: Vec<FunctionAndLineNumber>,
}

impl Default for SymbolTable {
    fn default() -> Self {
        Self::new()
    }
}

impl SymbolTable {
    /// Creates a table that has only the empty stack, which is node 0 of both trees.
    pub fn new() -> Self {
        let mut rows = Rows::default();
        rows.stacks.push(StackNode { parent: ROOT, location: 0, function_node: ROOT });
        rows.function_nodes.push(FunctionNode { parent: ROOT, name: 0 });
        Self { rows, index: Index::default(), scratch: Scratch::default() }
    }

    /// Interns all symbols of `encoded_profile`, and sets `stack_ids_out[i]` to the table's id for the profile's stack `i`.
    /// The cost is linear in the total depth of its stacks plus its new symbols, regardless of the table's size.
    pub fn intern_profile_symbols(&mut self, encoded_profile: &ProfileFrame, stack_ids_out: &mut Vec<u32>) {
        self.intern_fingerprinted(encoded_profile, &ProfileFingerprints::of(encoded_profile), stack_ids_out);
    }

    /// Like [`intern_profile_symbols`](Self::intern_profile_symbols), for a profile whose fingerprints are known. It reads the profile's
    /// symbols only for new stacks.
    pub fn intern_fingerprinted(
        &mut self,
        frame: &ProfileFrame,
        prints: &ProfileFingerprints,
        stack_ids_out: &mut Vec<u32>,
    ) {
        stack_ids_out.clear();
        self.index.stack_fingerprints.find_all(&prints.stacks, stack_ids_out);
        let new_stacks: Vec<_> =
            (0..).zip(&*stack_ids_out).filter(|(_, id)| **id == UNKNOWN).map(|(at, _)| at).collect();
        if new_stacks.is_empty() {
            return;
        }
        self.scratch.start(frame);
        self.intern_locations(frame, &new_stacks, &prints.locations);
        for stack in new_stacks {
            stack_ids_out[stack as usize] = self.intern_stack(frame, stack, prints.stacks[stack as usize]);
        }
    }

    /// Returns an immutable view of the current table. This is cheap because chunks are shared, and the view never blocks the writer.
    pub fn snapshot(&self) -> SymbolTableSnapshot {
        SymbolTableSnapshot::new(self.rows.clone())
    }

    /// Returns the number of distinct stacks and stack prefixes (nodes of the location tree). The ingester uses it to limit the table's
    /// growth.
    pub fn stack_count(&self) -> u32 {
        self.rows.stacks.len()
    }

    /// Returns the build ids of the binaries that have unsymbolised locations (addresses without a function), exactly as the profiles
    /// spelled them. There are at most [`UNSYMBOLISED_BUILD_IDS_MAX`].
    pub fn unsymbolised_build_ids(&self) -> impl Iterator<Item = &str> {
        self.index.native_build_ids.iter().map(|id| self.rows.string(*id))
    }

    /// Returns the table's memory, including the part that it shares with snapshots.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.rows.memory_bytes() + self.index.memory_bytes() + self.scratch.memory_bytes()
    }

    /// Finds or adds the locations of some of a profile's stacks. `prints` has the fingerprints of all its locations.
    fn intern_locations(&mut self, frame: &ProfileFrame, stacks: &[u32], prints: &[Fingerprint]) {
        let Self { rows, index, scratch } = self;
        let mut is_needed = vec![false; prints.len()];
        for stack in stacks {
            for at in frame.locations_of_stack(*stack) {
                is_needed[*at as usize] = true;
            }
        }
        let needed: Vec<_> = (0..prints.len()).filter(|at| is_needed[*at]).collect();
        let mut ids = Vec::new();
        index.location_fingerprints.find_all(&needed.iter().map(|at| prints[*at]).collect::<Vec<_>>(), &mut ids);
        for (at, mut id) in needed.into_iter().zip(ids) {
            if id == UNKNOWN {
                let location = &frame.locations[at];
                let mapping = scratch.mapping(frame, location.mapping, rows, index);
                scratch.lines(frame, frame.location_lines(location), rows, index);
                id = index.location(rows, mapping, location.address, location.is_folded, &scratch.lines);
                index.location_fingerprints.insert(prints[at], id);
            }
            scratch.locations[at] = id;
        }
    }

    /// Finds or adds a stack whose locations are interned.
    fn intern_stack(&mut self, frame: &ProfileFrame, stack: u32, print: Fingerprint) -> u32 {
        let Self { rows, index, scratch } = self;
        let from_root = frame.locations_of_stack(stack).iter().rev();
        let id = from_root.fold(ROOT, |node, at| index.stack_child(rows, node, scratch.locations[*at as usize]));
        index.stack_fingerprints.insert(print, id);
        id
    }
}

impl Index {
    #[inline(always)]
    fn stack_child(&mut self, rows: &mut Rows, parent: u32, location: u32) -> u32 {
        let found = self.stacks.find(&rows.stacks, Edge { parent, label: location });
        found.unwrap_or_else(|| self.add_stack(rows, parent, location))
    }

    fn add_stack(&mut self, rows: &mut Rows, parent: u32, location: u32) -> u32 {
        let above = self.function_node_above(rows, parent, location);
        let function_node = self.function_path(rows, above, location);
        self.stacks.push(&mut rows.stacks, StackNode { parent, location, function_node })
    }

    /// Returns the node of the function tree below which the functions of `location` are added. That is usually the node of the stack
    /// `parent`.
    ///
    /// For the first location of a stack that has a function name, it is the root, which drops the unnamed addresses before it. For
    /// example, `0x7f10;main` and `0x7f20;main` both become `main`, although their threads start at different addresses.
    fn function_node_above(&self, rows: &Rows, parent: u32, location: u32) -> u32 {
        let has_lines = |location: u32| !self.location_names.range(location).is_empty();
        if has_lines(location) {
            let mut stack = parent;
            while stack != ROOT && !has_lines(rows.stacks.get(stack).location) {
                stack = rows.stacks.get(stack).parent;
            }
            if stack == ROOT {
                return ROOT;
            }
        }
        rows.stacks.get(parent).function_node
    }

    /// Extends the function tree below `node` with the functions of a location, and returns the last node. A location without lines adds
    /// one node, named after its address.
    fn function_path(&mut self, rows: &mut Rows, node: u32, location: u32) -> u32 {
        let names = self.location_names.range(location);
        if names.is_empty() {
            let LocationRow { mapping, address, .. } = *rows.locations.get(location);
            let name = unsymbolised_frame_name(rows.string(rows.mappings.get(mapping).filename), address);
            let name = self.string(rows, &name);
            return self.function_child(rows, node, name);
        }
        names.fold(node, |node, at| self.function_child(rows, node, self.location_names.names[at]))
    }

    fn function_child(&mut self, rows: &mut Rows, parent: u32, name: u32) -> u32 {
        let found = self.function_nodes.find(&rows.function_nodes, Edge { parent, label: name });
        found.unwrap_or_else(|| self.function_nodes.push(&mut rows.function_nodes, FunctionNode { parent, name }))
    }

    fn location(
        &mut self,
        rows: &mut Rows,
        mapping: u32,
        address: u64,
        is_folded: bool,
        lines: &[FunctionAndLineNumber],
    ) -> u32 {
        let hash = self.locations.hash((mapping, address, is_folded, lines));
        let same = |id| {
            let row = rows.locations.get(id);
            (row.mapping, row.address, row.is_folded) == (mapping, address, is_folded)
                && rows.lines.get(row.lines) == lines
        };
        self.locations.find(hash, same).unwrap_or_else(|| {
            if lines.is_empty() {
                record_native_build_id(&mut self.native_build_ids, rows, mapping);
            }
            self.location_names.push(lines.iter().rev().map(|line| rows.functions.get(line.function).name));
            let lines = rows.lines.push(lines);
            let id = rows.locations.push(LocationRow { mapping, is_folded, address, lines });
            self.locations.insert(hash, id);
            id
        })
    }

    fn string(&mut self, rows: &mut Rows, text: &str) -> u32 {
        let hash = self.strings.hash(text);
        self.strings.find(hash, |id| is_same_text(rows.string(id), text)).unwrap_or_else(|| {
            rows.has_addresses = rows.has_addresses || is_address(text);
            let span = rows.text.push(text);
            let id = rows.strings.push(span);
            self.strings.insert(hash, id);
            id
        })
    }

    fn function(&mut self, rows: &mut Rows, row: FunctionRow) -> u32 {
        let hash = self.functions.hash(row);
        self.functions.find(hash, |id| *rows.functions.get(id) == row).unwrap_or_else(|| {
            let id = rows.functions.push(row);
            self.functions.insert(hash, id);
            id
        })
    }

    fn mapping(&mut self, rows: &mut Rows, row: MappingRow) -> u32 {
        let hash = self.mappings.hash(row);
        self.mappings.find(hash, |id| *rows.mappings.get(id) == row).unwrap_or_else(|| {
            let id = rows.mappings.push(row);
            self.mappings.insert(hash, id);
            id
        })
    }

    fn memory_bytes(&self) -> usize {
        let interners = [&self.strings, &self.functions, &self.mappings, &self.locations];
        interners.iter().map(|interner| interner.memory_bytes()).sum::<usize>()
            + self.stacks.memory_bytes()
            + self.function_nodes.memory_bytes()
            + self.location_names.memory_bytes()
            + self.location_fingerprints.memory_bytes()
            + self.stack_fingerprints.memory_bytes()
    }
}

impl LocationNames {
    /// Adds the names of the next location.
    fn push(&mut self, names: impl Iterator<Item = u32>) {
        self.names.extend(names);
        self.ends.push(u32::try_from(self.names.len()).expect("fewer than 2^32 lines: heads are bounded by bytes"));
    }

    /// Returns the indexes of a location's names. The range is empty for a location without lines.
    fn range(&self, location: u32) -> Range<usize> {
        let start = location.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        start as usize..self.ends[location as usize] as usize
    }

    fn memory_bytes(&self) -> usize {
        (self.names.capacity() + self.ends.capacity()) * size_of::<u32>()
    }
}

fn record_native_build_id(known: &mut Vec<u32>, rows: &Rows, mapping: u32) {
    let build_id = rows.mappings.get(mapping).build_id;
    if known.len() < UNSYMBOLISED_BUILD_IDS_MAX && !rows.string(build_id).is_empty() && !known.contains(&build_id) {
        known.push(build_id);
    }
}

impl Scratch {
    fn start(&mut self, frame: &ProfileFrame) {
        let reset = |ids: &mut Vec<u32>, len: usize| {
            ids.clear();
            ids.resize(len, UNKNOWN);
        };
        reset(&mut self.strings, frame.strings.len());
        reset(&mut self.functions, frame.functions.len());
        reset(&mut self.mappings, frame.mappings.len());
        reset(&mut self.locations, frame.locations.len());
    }

    fn string(&mut self, frame: &ProfileFrame, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        let slot = &mut self.strings[at as usize];
        if *slot == UNKNOWN {
            *slot = index.string(rows, frame.strings.get(at));
        }
        *slot
    }

    fn lines(&mut self, frame: &ProfileFrame, lines: &[Line], rows: &mut Rows, index: &mut Index) {
        self.lines.clear();
        for line in lines {
            let function = self.function(frame, line.function, rows, index);
            self.lines.push(FunctionAndLineNumber { function, line: line.line });
        }
    }

    fn function(&mut self, frame: &ProfileFrame, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        if self.functions[at as usize] == UNKNOWN {
            let function = &frame.functions[at as usize];
            let row = FunctionRow {
                name: self.string(frame, function.name, rows, index),
                system_name: self.string(frame, function.system_name, rows, index),
                filename: self.string(frame, function.filename, rows, index),
                start_line: function.start_line,
            };
            self.functions[at as usize] = index.function(rows, row);
        }
        self.functions[at as usize]
    }

    fn mapping(&mut self, frame: &ProfileFrame, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        if self.mappings[at as usize] == UNKNOWN {
            let Mapping {
                memory_start,
                memory_limit,
                file_offset,
                filename,
                build_id,
                has_functions,
                has_filenames,
                has_line_numbers,
                has_inline_frames,
            } = frame.mappings[at as usize];
            let row = MappingRow {
                memory_start,
                memory_limit,
                file_offset,
                filename: self.string(frame, filename, rows, index),
                build_id: self.string(frame, build_id, rows, index),
                has_functions,
                has_filenames,
                has_line_numbers,
                has_inline_frames,
            };
            self.mappings[at as usize] = index.mapping(rows, row);
        }
        self.mappings[at as usize]
    }

    fn memory_bytes(&self) -> usize {
        let ids = [&self.strings, &self.functions, &self.mappings, &self.locations];
        ids.iter().map(|ids| ids.capacity() * size_of::<u32>()).sum::<usize>()
            + self.lines.capacity() * size_of::<FunctionAndLineNumber>()
    }
}
