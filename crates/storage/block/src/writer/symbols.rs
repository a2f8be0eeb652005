//! Renumbers the symbols that a partition's samples use, and converts them to rows of `functions`, `frames`, `fnstacks` and `stacks`.

use std::collections::BTreeSet;

use arrow_array::builder::Int64Builder;
use arrow_array::builder::{StringBuilder, UInt32Builder};
use arrow_array::{BooleanArray, Int64Array, StringArray, UInt8Array, UInt32Array, UInt64Array};
use flamelake_symbols::{FunctionView, MappingView, SymbolSource, UNSYMBOLISED_BUILD_IDS_MAX};
use foldhash::{HashMap, HashSet};

use super::column::{Column, part_column, values};
use super::preorder::{DROPPED, Preorder};
use crate::table::mapping_flag;

/// Maps the ids of the used symbols to their row numbers in the tables.
pub(super) struct UsedSymbols<'a> {
    source: &'a dyn SymbolSource,
    stacks: Preorder,
    /// For each renumbered stack, the new id of its location.
    stack_locations: Vec<u32>,
    /// For each renumbered stack, the new id of its node in the function tree.
    stack_nodes: Vec<u32>,
    nodes: Preorder,
    /// For each renumbered node of the function tree except the root, its name id in the input symbols.
    node_names: Vec<u32>,
    /// For each renumbered location, its id in the input symbols. The new numbers follow the order in which a preorder walk of the stack
    /// tree first uses each location.
    location_order: Vec<u32>,
    functions: Functions<'a>,
}

/// The sorted rows of `functions`. Several functions may share a name.
struct Functions<'a> {
    rows: Vec<FunctionView<'a>>,
    new_of_old: NewIds,
    /// For each name id that the function tree uses, the first row of `functions` with that name.
    by_name: NewIds,
}

/// Maps the ids of the input symbols to row numbers. The ids are consecutive, so a vector is enough.
#[derive(Default)]
struct NewIds(Vec<u32>);

impl NewIds {
    /// Returns the row number of an id, or [`DROPPED`].
    fn get(&self, old: u32) -> u32 {
        self.0.get(old as usize).copied().unwrap_or(DROPPED)
    }

    /// Returns the ids that have a row number, in ascending order.
    fn old_ids(&self) -> impl Iterator<Item = u32> {
        (0..).zip(&self.0).filter(|(_, new)| **new != DROPPED).map(|(old, _)| old)
    }

    fn set(&mut self, old: u32, new: usize) {
        if self.0.len() <= old as usize {
            self.0.resize(old as usize + 1, DROPPED);
        }
        self.0[old as usize] = new as u32;
    }
}

impl<'a> UsedSymbols<'a> {
    /// `used[stack]` is true for the stacks that samples refer to.
    pub(super) fn new(source: &'a dyn SymbolSource, used: &[bool]) -> Self {
        let stacks = Preorder::new(used, |stack| source.stack_parent(stack));
        let mut stack_nodes: Vec<_> = stacks.old_of_new.iter().map(|old| source.function_node(*old)).collect();
        let mut nodes_used = vec![false; source.function_node_count() as usize];
        for node in &stack_nodes {
            nodes_used[*node as usize] = true;
        }
        let nodes = Preorder::new(&nodes_used, |node| source.function_node_parent(node));
        for node in &mut stack_nodes {
            *node = nodes.new_of_old[*node as usize];
        }
        let node_names: Vec<_> = nodes.old_of_new[1..].iter().map(|old| source.function_node_name(*old)).collect();
        let (stack_locations, location_order) = renumber_locations(source, &stacks);
        let functions = Functions::new(source, &location_order, &node_names);
        Self { source, stacks, stack_locations, stack_nodes, nodes, node_names, location_order, functions }
    }

    /// Returns the columns of `stacks`, and the new id of each old stack.
    pub(super) fn into_stack_columns(self, part: u16) -> (Vec<Column>, Vec<u32>) {
        let count = self.stacks.len();
        let columns = vec![
            part_column(part, count),
            values(UInt32Array::from_iter_values(0..count as u32)),
            values(UInt32Array::from(self.stacks.up)),
            values(UInt32Array::from(self.stacks.size)),
            values(UInt32Array::from(self.stack_locations)),
            values(UInt32Array::from(self.stack_nodes)),
        ];
        (columns, self.stacks.new_of_old)
    }

    /// Returns the columns of `fnstacks`. Their arrays are moved, so call it only once.
    pub(super) fn take_function_stack_columns(&mut self, part: u16) -> Vec<Column> {
        let nodes = std::mem::take(&mut self.nodes);
        let names = std::mem::take(&mut self.node_names);
        let functions = names.iter().map(|name| self.functions.by_name.get(*name));
        vec![
            part_column(part, nodes.len()),
            values(UInt32Array::from_iter_values(0..nodes.len() as u32)),
            values(UInt32Array::from(nodes.up)),
            values(UInt32Array::from(nodes.size)),
            values(UInt32Array::from_iter_values(std::iter::once(0).chain(functions))),
        ]
    }

    pub(super) fn function_columns(&self, part: u16) -> Vec<Column> {
        let rows = &self.functions.rows;
        let mut system_names = StringBuilder::new();
        for row in rows {
            system_names.append_option((row.system_name != row.name).then_some(row.system_name));
        }
        vec![
            part_column(part, rows.len()),
            values(UInt32Array::from_iter_values(0..rows.len() as u32)),
            values(StringArray::from_iter_values(rows.iter().map(|row| row.name))),
            values(system_names.finish()),
            values(StringArray::from_iter_values(rows.iter().map(|row| row.filename))),
            values(Int64Array::from_iter_values(rows.iter().map(|row| row.start_line))),
        ]
    }

    /// Returns the sorted build ids of the binaries that have unsymbolised locations, which have no function or line. The list is cut off
    /// at `UNSYMBOLISED_BUILD_IDS_MAX` ids.
    pub(super) fn native_build_ids(&self) -> Vec<String> {
        let build_id = |old: &u32| {
            let location = self.source.location(*old);
            location.lines.is_empty().then(|| self.source.mapping(location.mapping).build_id)
        };
        let found: BTreeSet<&str> =
            self.location_order.iter().filter_map(build_id).filter(|id| !id.is_empty()).collect();
        found.into_iter().take(UNSYMBOLISED_BUILD_IDS_MAX).map(str::to_owned).collect()
    }

    /// Returns one row per line of each location. A location without lines gets one row with a null function.
    pub(super) fn frame_columns(&self, part: u16) -> Vec<Column> {
        let rows = self.location_order.iter().map(|old| self.source.location(*old).lines.len().max(1)).sum();
        let mut ids = Vec::with_capacity(rows);
        let mut inline_indexes = Vec::with_capacity(rows);
        let mut functions = UInt32Builder::with_capacity(rows);
        let mut lines = Int64Builder::with_capacity(rows);
        let mut addresses = Vec::with_capacity(rows);
        let mut folded = Vec::with_capacity(rows);
        let mut mappings = Vec::with_capacity(rows);
        for (new, old) in self.location_order.iter().enumerate() {
            let location = self.source.location(*old);
            for at in 0..location.lines.len().max(1) {
                ids.push(new as u32);
                inline_indexes.push(at as u32);
                let line = location.lines.get(at);
                functions.append_option(line.map(|line| self.functions.new_of_old.get(line.function)));
                lines.append_option(line.map(|line| line.line));
                addresses.push(location.address);
                folded.push(location.is_folded);
                mappings.push(location.mapping);
            }
        }
        let mut columns: Vec<Column> = vec![
            part_column(part, ids.len()),
            values(UInt32Array::from(ids)),
            values(UInt32Array::from(inline_indexes)),
            values(functions.finish()),
            values(lines.finish()),
            values(UInt64Array::from(addresses)),
            values(BooleanArray::from(folded)),
        ];
        columns.extend(mapping_columns(self.source, &mappings));
        columns
    }
}

/// Numbers the locations in the order of their first use. Returns the new location of each stack, and the old id of each new location.
fn renumber_locations(source: &dyn SymbolSource, stacks: &Preorder) -> (Vec<u32>, Vec<u32>) {
    let mut stack_locations = vec![0; stacks.len()];
    let mut new_of_old = NewIds::default();
    let mut old_of_new = Vec::new();
    for (new, stack) in stack_locations.iter_mut().zip(&stacks.old_of_new).skip(1) {
        let old = source.stack_location(*stack);
        if new_of_old.get(old) == DROPPED {
            new_of_old.set(old, old_of_new.len());
            old_of_new.push(old);
        }
        *new = new_of_old.get(old);
    }
    (stack_locations, old_of_new)
}

/// Returns the columns of `frames` that describe a mapping. `ids` has the mapping of each row, and consecutive rows mostly share it.
fn mapping_columns(source: &dyn SymbolSource, ids: &[u32]) -> Vec<Column> {
    let runs: Vec<_> = ids.chunk_by(u32::eq).map(|run| (source.mapping(run[0]), run.len())).collect();
    let mappings = || runs.iter().flat_map(|(mapping, rows)| std::iter::repeat_n(mapping, *rows));
    let number = |field: fn(&MappingView<'_>) -> u64| values(UInt64Array::from_iter_values(mappings().map(field)));
    let text = |field: for<'a> fn(&MappingView<'a>) -> &'a str| {
        let bytes = runs.iter().map(|(mapping, rows)| field(mapping).len() * rows).sum();
        let mut column = StringBuilder::with_capacity(ids.len(), bytes);
        for mapping in mappings() {
            column.append_value(field(mapping));
        }
        values(column.finish())
    };
    vec![
        number(|mapping| mapping.memory_start),
        number(|mapping| mapping.memory_limit),
        number(|mapping| mapping.file_offset),
        text(|mapping| mapping.filename),
        text(|mapping| mapping.build_id),
        values(UInt8Array::from_iter_values(mappings().map(mapping_flags))),
    ]
}

fn mapping_flags(mapping: &MappingView<'_>) -> u8 {
    let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    flag(mapping.has_functions, mapping_flag::FUNCTIONS)
        | flag(mapping.has_filenames, mapping_flag::FILENAMES)
        | flag(mapping.has_line_numbers, mapping_flag::LINE_NUMBERS)
        | flag(mapping.has_inline_frames, mapping_flag::INLINE_FRAMES)
}

impl<'a> Functions<'a> {
    fn new(source: &'a dyn SymbolSource, locations: &[u32], node_names: &[u32]) -> Self {
        let key = |view: &FunctionView<'a>| (view.name, view.system_name, view.filename, view.start_line);
        let mut used_functions = NewIds::default();
        let lines = locations.iter().flat_map(|location| source.location(*location).lines);
        for line in lines {
            used_functions.set(line.function, 0);
        }
        let mut rows: Vec<_> = used_functions.old_ids().map(|old| (source.function(old), Some(old))).collect();
        let mut is_used = vec![false; source.name_count() as usize];
        for name in node_names {
            is_used[*name as usize] = true;
        }
        let used_names = || (0..source.name_count()).filter(|name| is_used[*name as usize]);
        let named: HashSet<&str> = rows.iter().map(|(row, _)| row.name).collect();
        // The table `fnstacks` stores each node's name as a reference to a row of `functions`. If no function has a node's name, add a
        // placeholder row with that name.
        let bare: BTreeSet<&'a str> =
            used_names().map(|name| source.name(name)).filter(|name| !named.contains(name)).collect();
        rows.extend(
            bare.into_iter().map(|name| (FunctionView { name, system_name: name, filename: "", start_line: 0 }, None)),
        );
        rows.sort_unstable_by_key(|(view, old)| (key(view), *old));
        let mut new_of_old = NewIds::default();
        let mut first_rows = HashMap::with_capacity_and_hasher(rows.len(), Default::default());
        for (new, (row, old)) in rows.iter().enumerate() {
            first_rows.entry(row.name).or_insert(new);
            if let Some(old) = old {
                new_of_old.set(*old, new);
            }
        }
        let mut by_name = NewIds::default();
        for name in used_names() {
            by_name.set(name, first_rows[source.name(name)]);
        }
        Self { rows: rows.into_iter().map(|(row, _)| row).collect(), new_of_old, by_name }
    }
}
