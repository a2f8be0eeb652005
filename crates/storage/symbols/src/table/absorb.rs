//! Copies stacks and their symbols from another source into a symbol table, without duplicates. This is needed to merge blocks, and to add
//! up the samples of several blocks.

use super::{Index, ROOT, SymbolTable, UNKNOWN};
use crate::snapshot::{FunctionRow, MappingRow, Rows};
use crate::{FunctionAndLineNumber, FunctionView, MappingView, SymbolSource, UsedSymbols};

/// Maps the ids in the symbols that are being copied to ids in this table. It is filled on demand.
#[derive(Default)]
struct IdMap {
    functions: Vec<u32>,
    mappings: Vec<u32>,
    locations: Vec<u32>,
    lines: Vec<FunctionAndLineNumber>,
    /// Whether addresses and build ids are ignored, so that a location with the same lines gets the same id in every
    /// build.
    ignores_builds: bool,
}

impl SymbolTable {
    /// Copies every stack of `source` into this table, reusing equal ones. Returns this table's id for each stack of `source`.
    ///
    /// `source` must have been read with its locations. The cost is linear in the stacks and symbols of `source`, regardless of this
    /// table's size.
    pub fn import_stacks_and_map_ids(&mut self, source: &dyn SymbolSource) -> Vec<u32> {
        let mut known = IdMap::default();
        let mut out: Vec<u32> = Vec::with_capacity(source.stack_count() as usize);
        out.push(ROOT);
        let Self { rows, index, .. } = self;
        for stack in 1..source.stack_count() {
            // A parent has a smaller id, so it is already translated.
            let parent = out[source.stack_parent(stack) as usize];
            let location = known.location(source, source.stack_location(stack), rows, index);
            out.push(index.stack_child(rows, parent, location));
        }
        out
    }

    /// Like [`import_stacks_and_map_ids`](Self::import_stacks_and_map_ids), but copies only the stacks in `stack_values_to_remap`, and replaces their ids with ids of
    /// this table.
    ///
    /// It drops build ids, memory ranges and the addresses of symbolised locations. Code that is the same in two builds of a program
    /// therefore gets the same ids.
    pub fn import_stacks_ignoring_build_ids(
        &mut self,
        source: &dyn SymbolSource,
        stack_values_to_remap: &mut [(u32, i64)],
    ) {
        let used = UsedSymbols::new(source, stack_values_to_remap.iter().map(|(stack, _)| *stack));
        let mut known = IdMap { ignores_builds: true, ..IdMap::default() };
        let Self { rows, index, .. } = self;
        for function in used.functions {
            known.function(source, function, rows, index);
        }
        let mut ids = vec![ROOT; source.stack_count() as usize];
        for stack in used.stacks {
            let location = known.location(source, stack.location, rows, index);
            ids[stack.id as usize] = index.stack_child(rows, ids[stack.parent as usize], location);
        }
        for (stack, _) in stack_values_to_remap.iter_mut() {
            *stack = ids[*stack as usize];
        }
    }
}

impl IdMap {
    fn location(&mut self, source: &dyn SymbolSource, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        if let Some(id) = translated_id(&self.locations, at) {
            return id;
        }
        let location = source.location(at);
        let mapping = self.mapping(source, location.mapping, rows, index);
        let mut lines = std::mem::take(&mut self.lines);
        lines.clear();
        for line in location.lines {
            lines.push(FunctionAndLineNumber {
                function: self.function(source, line.function, rows, index),
                line: line.line,
            });
        }
        let address = if self.ignores_builds && !lines.is_empty() { 0 } else { location.address };
        let id = index.location(rows, mapping, address, location.is_folded, &lines);
        self.lines = lines;
        remember(&mut self.locations, at, id)
    }

    fn function(&mut self, source: &dyn SymbolSource, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        if let Some(id) = translated_id(&self.functions, at) {
            return id;
        }
        let FunctionView { name, system_name, filename, start_line } = source.function(at);
        let name_id = index.string(rows, name);
        let row = FunctionRow {
            name: name_id,
            // Most functions have no separate system name, and then both are the same slice.
            system_name: if std::ptr::eq(name, system_name) { name_id } else { index.string(rows, system_name) },
            filename: index.string(rows, filename),
            start_line,
        };
        remember(&mut self.functions, at, index.function(rows, row))
    }

    fn mapping(&mut self, source: &dyn SymbolSource, at: u32, rows: &mut Rows, index: &mut Index) -> u32 {
        if let Some(id) = translated_id(&self.mappings, at) {
            return id;
        }
        let MappingView {
            memory_start,
            memory_limit,
            file_offset,
            filename,
            build_id,
            has_functions,
            has_filenames,
            has_line_numbers,
            has_inline_frames,
        } = match source.mapping(at) {
            view if self.ignores_builds => {
                MappingView { memory_start: 0, memory_limit: 0, file_offset: 0, build_id: "", ..view }
            }
            view => view,
        };
        let row = MappingRow {
            memory_start,
            memory_limit,
            file_offset,
            filename: index.string(rows, filename),
            build_id: index.string(rows, build_id),
            has_functions,
            has_filenames,
            has_line_numbers,
            has_inline_frames,
        };
        remember(&mut self.mappings, at, index.mapping(rows, row))
    }
}

fn translated_id(ids: &[u32], at: u32) -> Option<u32> {
    ids.get(at as usize).copied().filter(|id| *id != UNKNOWN)
}

fn remember(ids: &mut Vec<u32>, at: u32, id: u32) -> u32 {
    if ids.len() <= at as usize {
        ids.resize(at as usize + 1, UNKNOWN);
    }
    ids[at as usize] = id;
    id
}
