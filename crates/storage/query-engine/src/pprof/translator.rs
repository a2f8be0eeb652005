//! Copies the stacks of one partition, and the symbols that they use, into a pprof builder.
//!
//! Each pass reads the symbols in the order of their ids. Walking from each stack to its root would miss the CPU's caches at every step.

use flamelake_pprof::frame::Line;
use flamelake_pprof::{
    EMPTY_STACK, FunctionToIntern, MappingDescriptor, MappingRef, PprofBuilder, is_go_generic_instantiation,
};
use flamelake_symbols::{FunctionAndLineNumber, SymbolSource, UsedSymbols};

use crate::shown_stacks::ExportedStacks;

/// Maps the symbol ids of one partition to the ids of a pprof builder. Each symbol is translated when it is first used.
pub(super) struct SymbolTranslator<'a> {
    symbols: &'a dyn SymbolSource,
    mappings: Vec<Option<MappingRef>>,
    functions: Vec<Option<u32>>,
    locations: Vec<Option<u32>>,
    /// The lines of the location that is being translated. It is kept only to reuse its allocation.
    lines: Vec<Line>,
    /// If true, generic Go functions keep their type arguments in their names, because the Go compiler matches PGO profiles by these full
    /// names.
    is_for_compiler: bool,
}

impl<'a> SymbolTranslator<'a> {
    pub(super) fn new(symbols: &'a dyn SymbolSource, is_for_compiler: bool) -> Self {
        Self {
            symbols,
            mappings: Vec::new(),
            functions: Vec::new(),
            locations: Vec::new(),
            lines: Vec::new(),
            is_for_compiler,
        }
    }

    /// Adds `stacks` to `builder`. `used` must cover them. Each truncated stack gets a placeholder as its innermost frame.
    pub(super) fn add(&mut self, stacks: &ExportedStacks, used: &UsedSymbols, builder: &mut PprofBuilder) {
        for &function in &used.functions {
            self.function(function, builder);
        }
        let mut ids = vec![EMPTY_STACK; self.symbols.stack_count() as usize];
        for stack in &used.stacks {
            let location = self.location(stack.location, builder);
            ids[stack.id as usize] = builder.intern_stack(ids[stack.parent as usize], location);
        }
        for &(stack, value) in &stacks.whole {
            builder.add_to_stack(ids[stack as usize], value);
        }
        let mut marker = None;
        for &(stack, value) in &stacks.cut {
            let marker = *marker.get_or_insert_with(|| builder.intern_truncation_marker());
            let marked = builder.intern_stack(ids[stack as usize], marker);
            builder.add_to_stack(marked, value);
        }
    }

    /// Adds only the innermost `locations_max` locations of each stack.
    pub(super) fn add_leaves(&mut self, values: &[(u32, i64)], locations_max: usize, builder: &mut PprofBuilder) {
        let mut path = Vec::new();
        for &(mut stack, value) in values {
            path.clear();
            while stack != 0 && path.len() < locations_max {
                path.push(self.location(self.symbols.stack_location(stack), builder));
                stack = self.symbols.stack_parent(stack);
            }
            builder.add_sample(&path, value);
        }
    }

    fn location(&mut self, location: u32, builder: &mut PprofBuilder) -> u32 {
        let symbols = self.symbols;
        self.location_with(location, || symbols.location(location).lines.iter().copied(), builder)
    }

    pub(super) fn location_with<I: Iterator<Item = FunctionAndLineNumber>>(
        &mut self,
        location: u32,
        lines: impl FnOnce() -> I,
        builder: &mut PprofBuilder,
    ) -> u32 {
        if let Some(known) = slot(&mut self.locations, location) {
            return *known;
        }
        let view = self.symbols.location(location);
        let mapping = self.mapping(view.mapping, builder);
        self.lines.clear();
        for line in lines() {
            let function = self.function(line.function, builder);
            self.lines.push(Line { function, line: line.line });
        }
        let new = builder.intern_location(mapping, view.address, view.is_folded, &self.lines);
        *slot(&mut self.locations, location) = Some(new);
        new
    }

    fn mapping(&mut self, mapping: u32, builder: &mut PprofBuilder) -> MappingRef {
        if let Some(known) = slot(&mut self.mappings, mapping) {
            return *known;
        }
        let view = self.symbols.mapping(mapping);
        let new = builder.intern_mapping(MappingDescriptor {
            memory_start: view.memory_start,
            memory_limit: view.memory_limit,
            file_offset: view.file_offset,
            filename: view.filename,
            build_id: view.build_id,
            has_functions: view.has_functions,
            has_filenames: view.has_filenames,
            has_line_numbers: view.has_line_numbers,
            has_inline_frames: view.has_inline_frames,
        });
        *slot(&mut self.mappings, mapping) = Some(new);
        new
    }

    fn function(&mut self, function: u32, builder: &mut PprofBuilder) -> u32 {
        if let Some(known) = slot(&mut self.functions, function) {
            return *known;
        }
        let view = self.symbols.function(function);
        let (name, system_name) = match is_go_generic_instantiation(view.name, view.system_name) {
            true if self.is_for_compiler => (view.system_name, view.system_name),
            true => (view.name, view.name),
            false => (view.name, view.system_name),
        };
        let new = builder.intern_function(FunctionToIntern {
            name,
            system_name,
            filename: view.filename,
            start_line: view.start_line,
        });
        *slot(&mut self.functions, function) = Some(new);
        new
    }
}

pub(super) fn slot<T: Copy>(slots: &mut Vec<Option<T>>, id: u32) -> &mut Option<T> {
    let id = id as usize;
    if slots.len() <= id {
        slots.resize(id + 1, None);
    }
    &mut slots[id]
}
