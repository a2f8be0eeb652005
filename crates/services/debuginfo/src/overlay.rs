//! Adds function names for native addresses to the stored symbols of one service (a partition). Each resolved address gets its functions
//! and source lines, and the call tree is rebuilt with these function names.
//!
//! The added names form a *layer*, which is cached separately from the stored symbols, the *base*. The symbols in an ingester's memory only
//! grow, so their layer is extended with the new stacks instead of being rebuilt.

use std::sync::Arc;

use flamelake_query_engine::{CacheKey, CacheableQueryResult, Keyed, PartitionContentId};
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
use flamelake_symbols::{
    FunctionAndLineNumber, FunctionView, LocationView, MappingView, SymbolSource, SymbolTableId,
    unsymbolised_frame_name,
};
use hashbrown::HashMap;

use crate::table::FrameView;

/// The memory overhead of one string: its header, and its entries in a list and in a map.
const TEXT_BYTES: usize = 64;

/// A [`SymbolSource`] that combines the stored symbols in `base` with function names for native addresses, which come from uploaded debug
/// information.
pub(crate) struct Overlay {
    pub(crate) base: Arc<dyn SymbolSource>,
    /// The function names from uploaded debug information. They have been looked up for every stack in `base`, and possibly for newer
    /// stacks too.
    pub(crate) layer: Arc<NameLayer>,
}

/// The function names that symbol tables provide for the stacks of one partition.
#[derive(Clone, Debug)]
pub(crate) struct NameLayer {
    id: SymbolTableId,
    /// The lowest id of the functions that come from uploaded debug information. All function ids of the stored symbols are below it, so
    /// the two sets cannot collide.
    first_function: u32,
    functions: Vec<Function>,
    function_ids: HashMap<Function, u32>,
    /// The interned strings: the names in the function tree, and the linker names and file names of `functions`.
    texts: Vec<Arc<str>>,
    text_ids: HashMap<Arc<str>, u32>,
    text_bytes: usize,
    /// The locations, indexed by id. An entry is `None` until a stack uses that location.
    locations: Vec<Option<Location>>,
    /// The frames of the resolved locations.
    lines: Vec<FunctionAndLineNumber>,
    /// The function names of all locations, concatenated. Each location has a consecutive range, outermost function first.
    path_names: Vec<u32>,
    /// For each mapping, whether a symbol table has resolved any of its addresses.
    named_mappings: Vec<bool>,
    /// For each stack, the node of the function tree at which it ends.
    stack_nodes: Vec<u32>,
    /// For each stack, whether none of its frames has a function.
    is_unnamed: Vec<bool>,
    /// The parent and name of each function node.
    nodes: Vec<(u32, u32)>,
    /// Maps a parent node and a function name to the child node. A child that is stored directly after its parent has no entry, because it
    /// is found by its position.
    later_children: HashMap<(u32, u32), u32>,
}

/// A resolved function. Each field is an index into the layer's strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Function {
    name: u32,
    system_name: u32,
    filename: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Location {
    /// The start and end index of the location's frames in `NameLayer::lines`. The range is empty unless a symbol table has resolved the
    /// location.
    lines: [u32; 2],
    /// The start and end index of the location's function names in `NameLayer::path_names`.
    path: [u32; 2],
    has_function: bool,
}

/// A stored location that has not been looked up in the symbol tables yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewLocation {
    pub(crate) location: u32,
    pub(crate) mapping: u32,
    pub(crate) address: u64,
    pub(crate) has_lines: bool,
}

impl Default for NameLayer {
    fn default() -> Self {
        Self {
            id: SymbolTableId::default(),
            first_function: 0,
            functions: Vec::new(),
            function_ids: HashMap::new(),
            texts: Vec::new(),
            text_ids: HashMap::new(),
            text_bytes: 0,
            locations: Vec::new(),
            lines: Vec::new(),
            path_names: Vec::new(),
            named_mappings: Vec::new(),
            stack_nodes: vec![0],
            is_unnamed: vec![true],
            nodes: vec![(0, 0)],
            later_children: HashMap::new(),
        }
    }
}

/// Describes the addresses that were resolved, and the version of the uploaded symbols.
#[derive(Hash)]
pub(crate) enum NameLayerKey {
    /// The symbols of a block get a new id whenever they are decoded, so the partition stands for them.
    Block(PartitionContentId, Option<CacheKey>),
    /// The symbols of a head keep their id across flushes.
    Head(SymbolTableId, Option<CacheKey>),
}

impl Keyed for NameLayer {
    type Key = NameLayerKey;
}

impl CacheableQueryResult for NameLayer {
    fn own_bytes(&self) -> usize {
        let lists = [
            size_of_val(&self.functions[..]),
            size_of_val(&self.locations[..]),
            size_of_val(&self.lines[..]),
            size_of_val(&self.path_names[..]),
            size_of_val(&self.stack_nodes[..]),
            size_of_val(&self.is_unnamed[..]),
            size_of_val(&self.nodes[..]),
        ];
        let maps = self.function_ids.allocation_size() + self.later_children.allocation_size();
        lists.into_iter().sum::<usize>() + maps + self.text_bytes
    }
}

impl NameLayer {
    pub(crate) fn stack_count(&self) -> u32 {
        self.stack_nodes.len() as u32
    }

    /// Step 1 of adding names for new stacks: lists the locations that appear for the first time in the new stacks of `base`, the stored
    /// symbols.
    pub(crate) fn find_new_locations(&mut self, base: &dyn SymbolSource) -> Vec<NewLocation> {
        let mut found = Vec::new();
        let mut first_function = self.first_function;
        for stack in self.stack_count()..base.stack_count() {
            let location = base.stack_location(stack);
            if self.locations.len() <= location as usize {
                self.locations.resize(location as usize + 1, None);
            }
            let known = &mut self.locations[location as usize];
            if known.is_some() {
                continue;
            }
            *known = Some(Location::default());
            let LocationView { mapping, address, lines, .. } = base.location(location);
            first_function = lines.iter().map(|line| line.function + 1).fold(first_function, u32::max);
            found.push(NewLocation { location, mapping, address, has_lines: !lines.is_empty() });
        }
        // The stored symbols may have gained functions since the last call. Shift the ids of the functions from debug information, so that
        // they stay above the ids of the stored functions.
        let shift = first_function - self.first_function;
        for line in &mut self.lines {
            line.function += shift;
        }
        self.first_function = first_function;
        found
    }

    /// Step 2 of adding names for new stacks: appends a frame to a new location. All frames of a location must be added consecutively,
    /// innermost first.
    pub(crate) fn add_frame(&mut self, at: NewLocation, frame: FrameView<'_>) {
        let function = Function {
            name: self.intern(frame.function),
            system_name: self.intern(frame.system_name),
            filename: self.intern(frame.filename),
        };
        let next = self.functions.len() as u32;
        let own = *self.function_ids.entry(function).or_insert(next);
        if own == next {
            self.functions.push(function);
        }
        let start = if self.is_resolved(at) { self.get(at.location).lines[0] } else { self.lines.len() as u32 };
        self.lines.push(FunctionAndLineNumber { function: self.first_function + own, line: frame.line.into() });
        let lines = [start, self.lines.len() as u32];
        self.locations[at.location as usize] = Some(Location { lines, ..Location::default() });
        if self.named_mappings.len() <= at.mapping as usize {
            self.named_mappings.resize(at.mapping as usize + 1, false);
        }
        self.named_mappings[at.mapping as usize] = true;
    }

    /// Whether any frame has been added to the location.
    pub(crate) fn is_resolved(&self, at: NewLocation) -> bool {
        !self.lines_of(at.location).is_empty()
    }

    /// Step 3 of adding names for new stacks: adds these stacks to the function tree.
    pub(crate) async fn add_stacks(&mut self, base: &dyn SymbolSource, locations: &[NewLocation]) {
        for at in locations {
            self.add_path(base, *at);
        }
        for stack in self.stack_count()..base.stack_count() {
            let parent = base.stack_parent(stack) as usize;
            let Location { path, has_function, .. } = self.get(base.stack_location(stack));
            // If no caller of this frame has a function name, but the frame has one, attach the frame directly to the root. That drops the
            // unnamed callers, as the stored function trees do.
            let above = if self.is_unnamed[parent] && has_function { 0 } else { self.stack_nodes[parent] };
            let node = (path[0]..path[1]).fold(above, |node, at| self.child(node, self.path_names[at as usize]));
            self.stack_nodes.push(node);
            self.is_unnamed.push(self.is_unnamed[parent] && !has_function);
            if (stack as usize).is_multiple_of(LOOP_ITERATIONS_BETWEEN_YIELDS) {
                yield_to_other_tasks().await;
            }
        }
        self.stack_nodes.shrink_to_fit();
        self.nodes.shrink_to_fit();
    }

    fn add_path(&mut self, base: &dyn SymbolSource, at: NewLocation) {
        let own_name =
            |line: &FunctionAndLineNumber| self.functions[(line.function - self.first_function) as usize].name;
        let mut names: Vec<_> = self.lines_of(at.location).iter().map(own_name).collect();
        names
            .extend(base.location(at.location).lines.iter().map(|line| self.intern(base.function(line.function).name)));
        let has_function = !names.is_empty();
        if !has_function {
            names.push(self.intern(&unsymbolised_frame_name(base.mapping(at.mapping).filename, at.address)));
        }
        let start = self.path_names.len() as u32;
        self.path_names.extend(names.into_iter().rev());
        let path = [start, self.path_names.len() as u32];
        self.locations[at.location as usize] = Some(Location { path, has_function, ..self.get(at.location) });
    }

    /// Returns the child of `parent` with this name, and creates it if it does not exist. Most nodes directly follow their parent in
    /// `nodes`, so check that position before the hash map.
    fn child(&mut self, parent: u32, name: u32) -> u32 {
        let new = self.nodes.len() as u32;
        let child = match self.nodes.get(parent as usize + 1) {
            Some(next) if *next != (parent, name) => *self.later_children.entry((parent, name)).or_insert(new),
            _ => parent + 1,
        };
        if child == new {
            self.nodes.push((parent, name));
        }
        child
    }

    fn intern(&mut self, text: &str) -> u32 {
        if let Some(id) = self.text_ids.get(text) {
            return *id;
        }
        let id = self.texts.len() as u32;
        let text = Arc::<str>::from(text);
        self.text_bytes += TEXT_BYTES + text.len();
        self.texts.push(Arc::clone(&text));
        self.text_ids.insert(text, id);
        id
    }

    fn get(&self, location: u32) -> Location {
        self.locations.get(location as usize).copied().flatten().unwrap_or_default()
    }

    fn lines_of(&self, location: u32) -> &[FunctionAndLineNumber] {
        let [start, end] = self.get(location).lines;
        &self.lines[start as usize..end as usize]
    }
}

impl SymbolSource for Overlay {
    fn table_id(&self) -> Option<SymbolTableId> {
        Some(self.layer.id)
    }

    fn stack_count(&self) -> u32 {
        self.base.stack_count()
    }

    fn stack_parent(&self, stack: u32) -> u32 {
        self.base.stack_parent(stack)
    }

    fn stack_location(&self, stack: u32) -> u32 {
        self.base.stack_location(stack)
    }

    fn function_node(&self, stack: u32) -> u32 {
        self.layer.stack_nodes[stack as usize]
    }

    fn function_node_count(&self) -> u32 {
        self.layer.nodes.len() as u32
    }

    fn function_node_parent(&self, node: u32) -> u32 {
        self.layer.nodes[node as usize].0
    }

    fn function_node_name(&self, node: u32) -> u32 {
        self.layer.nodes[node as usize].1
    }

    fn name_count(&self) -> u32 {
        self.layer.texts.len() as u32
    }

    fn name(&self, name: u32) -> &str {
        &self.layer.texts[name as usize]
    }

    fn location(&self, location: u32) -> LocationView<'_> {
        let view = self.base.location(location);
        match self.layer.lines_of(location) {
            [] => view,
            lines => LocationView { lines, ..view },
        }
    }

    fn function(&self, function: u32) -> FunctionView<'_> {
        let Some(own) = function.checked_sub(self.layer.first_function) else { return self.base.function(function) };
        let Function { name, system_name, filename } = self.layer.functions[own as usize];
        FunctionView {
            name: self.name(name),
            system_name: self.name(system_name),
            filename: self.name(filename),
            start_line: 0,
        }
    }

    fn mapping(&self, mapping: u32) -> MappingView<'_> {
        let view = self.base.mapping(mapping);
        let is_named = self.layer.named_mappings.get(mapping as usize).copied().unwrap_or_default();
        MappingView {
            has_functions: view.has_functions || is_named,
            has_filenames: view.has_filenames || is_named,
            has_line_numbers: view.has_line_numbers || is_named,
            has_inline_frames: view.has_inline_frames || is_named,
            ..view
        }
    }
}
