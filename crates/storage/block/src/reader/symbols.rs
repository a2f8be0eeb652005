//! The decoded symbols of a partition, as plain arrays. They are validated once, so that lookups need no checks.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow_array::types::{Int64Type, UInt8Type, UInt32Type, UInt64Type};
use arrow_array::{Array as _, BooleanArray, StringArray};
use flamelake_call_tree::top_k::CallTrie;
use flamelake_frame_names::position::is_address;
use flamelake_symbols::{FunctionAndLineNumber, FunctionView, LocationView, MappingView, SymbolSource, SymbolTableId};
use foldhash::HashMap;

use super::ReadError;
use super::table_reader::Columns;
use crate::table::mapping_flag;

/// The function tree with its names, and the tree node in which each stack ends. This is enough to build a flame graph.
#[derive(Debug)]
pub(super) struct FunctionTree {
    stack_nodes: Vec<u32>,
    trie: Arc<CallTrie>,
    /// For each function, the index of its name.
    function_names: Vec<u32>,
    /// Whether no frame is named after an address. Many queries use the tree, so its names are searched only once.
    lacks_addresses: bool,
}

/// The location tree, locations, functions and mappings of a partition.
#[derive(Debug)]
pub(super) struct LocationTable {
    stack_parents: Vec<u32>,
    stack_locations: Vec<u32>,
    locations: Vec<Location>,
    lines: Vec<FunctionAndLineNumber>,
    mappings: Vec<Mapping>,
    texts: Texts,
    functions: Vec<Function>,
}

#[derive(Debug)]
struct Location {
    mapping: u32,
    address: u64,
    is_folded: bool,
    lines_end: u32,
}

#[derive(Debug)]
struct Function {
    /// The id of the mangled name, or `None` if it equals the function's name.
    system_name: Option<u32>,
    filename: u32,
    start_line: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Mapping {
    memory_start: u64,
    memory_limit: u64,
    file_offset: u64,
    filename: u32,
    build_id: u32,
    flags: u8,
}

/// Strings concatenated in one buffer, with consecutive ids.
#[derive(Debug, Default)]
struct Texts {
    text: String,
    ends: Vec<u32>,
}

impl Texts {
    fn get(&self, id: u32) -> &str {
        let start = if id == 0 { 0 } else { self.ends[id as usize - 1] as usize };
        &self.text[start..self.ends[id as usize] as usize]
    }

    fn last(&self) -> Option<&str> {
        self.ends.len().checked_sub(1).map(|id| self.get(id as u32))
    }

    /// Appends a string and returns its id, or `None` if the buffer would exceed 4 GiB.
    fn push(&mut self, text: &str) -> Option<u32> {
        self.text.push_str(text);
        self.ends.push(u32::try_from(self.text.len()).ok()?);
        u32::try_from(self.ends.len() - 1).ok()
    }

    fn memory_bytes(&self) -> usize {
        self.text.capacity() + self.ends.capacity() * size_of::<u32>()
    }
}

/// Builds [`Texts`] in which each distinct string is stored once.
#[derive(Default)]
struct TextSet {
    texts: Texts,
    ids: HashMap<String, u32>,
    /// The id that was returned last.
    recent: Option<u32>,
}

impl TextSet {
    fn intern(&mut self, text: &str) -> Option<u32> {
        // Consecutive rows usually have the same file or binary, so try the last string before hashing. Comparing the bytes of empty
        // strings is slow on some processors, because their pointers dangle.
        let is_same = |known: &str| known.len() == text.len() && (text.is_empty() || known == text);
        if self.recent.is_some_and(|id| is_same(self.texts.get(id))) {
            return self.recent;
        }
        self.recent = self.ids.get(text).copied();
        if self.recent.is_none() {
            let id = self.texts.push(text)?;
            self.ids.insert(text.to_owned(), id);
            self.recent = Some(id);
        }
        self.recent
    }
}

/// The first size of the buffer for the names of files and binaries.
const TEXT_BYTES_MIN: usize = 64;
const NO_ROOT: &str = "the call tree has no root node";
const TOO_MUCH_TEXT: &str = "the symbol names of a partition exceed 4 GiB";

impl FunctionTree {
    fn new(stack_nodes: Vec<u32>, trie: Arc<CallTrie>, function_names: Vec<u32>) -> Self {
        let mut names = (0..trie.name_count() as u32).map(|name| trie.name_text(name));
        let lacks_addresses = !names.any(is_address);
        Self { stack_nodes, trie, function_names, lacks_addresses }
    }

    /// Decodes the columns `stacks(fnstack)`, `fnstacks(up, function)` and `functions(name)`.
    pub(super) fn decode(
        stacks: &mut Columns<'_>,
        nodes: &mut Columns<'_>,
        functions: &Columns<'_>,
    ) -> Result<Self, ReadError> {
        let (names, function_names) = names(functions)?;
        let node_parents = parents(nodes)?;
        let mut node_names = nodes.take_numbers::<UInt32Type>("function")?;
        for (node, name) in node_names.iter_mut().enumerate().skip(1) {
            *name = *function_names.get(*name as usize).ok_or_else(|| {
                nodes.damaged(format!("call tree node {node} refers to function {name}, which does not exist"))
            })?;
        }
        // The root has no name, so its stored value is meaningless. Use 0.
        if let Some(root) = node_names.first_mut() {
            *root = 0;
        }
        let stack_nodes = stacks.take_numbers::<UInt32Type>("fnstack")?;
        if stack_nodes.is_empty() {
            return Err(stacks.damaged(NO_ROOT));
        }
        if let Some(bad) = stack_nodes.iter().position(|node| *node as usize >= node_parents.len()) {
            return Err(stacks.damaged(format!("stack {bad} refers to a call tree node that does not exist")));
        }
        let name_ends = names.ends.into_iter().map(|end| end as usize).collect();
        let trie = CallTrie::from_preorder(node_parents, node_names, names.text, name_ends);
        let trie = Arc::new(trie.ok_or_else(|| nodes.damaged("the nodes of the call tree are not in preorder"))?);
        Ok(Self::new(stack_nodes, trie, function_names))
    }

    /// Decodes only the column `functions(name)`. The tree has just its root, in which all stacks of `locations` end.
    pub(super) fn decode_names(functions: &Columns<'_>, locations: &LocationTable) -> Result<Self, ReadError> {
        let (names, function_names) = names(functions)?;
        let name_ends = names.ends.into_iter().map(|end| end as usize).collect();
        let trie = CallTrie::from_preorder(vec![0], vec![0], names.text, name_ends);
        let trie = Arc::new(trie.ok_or_else(|| functions.damaged(NO_ROOT))?);
        Ok(Self::new(vec![0; locations.stack_parents.len()], trie, function_names))
    }

    pub(super) fn stack_count(&self) -> u32 {
        self.stack_nodes.len() as u32
    }

    /// Returns the node in which each stack ends.
    pub(super) fn stack_nodes(&self) -> &[u32] {
        &self.stack_nodes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let ids = [&self.stack_nodes, &self.function_names];
        ids.iter().map(|ids| ids.capacity() * size_of::<u32>()).sum::<usize>() + self.trie.memory_bytes()
    }
}

/// Returns the distinct names in order, and the index of each function's name. Functions are sorted by name, so equal names are adjacent.
fn names(functions: &Columns<'_>) -> Result<(Texts, Vec<u32>), ReadError> {
    let parts = functions.parts::<StringArray>("name")?;
    let bytes_of = |part: &&StringArray| (part.value_offsets()[part.len()] - part.value_offsets()[0]) as usize;
    let text = String::with_capacity(parts.iter().map(bytes_of).sum());
    let mut names = Texts { text, ends: Vec::with_capacity(functions.rows()) };
    let mut of_functions = Vec::with_capacity(functions.rows());
    for part in parts {
        for text in part.iter().map(Option::unwrap_or_default) {
            match names.last().map(|last| last.cmp(text)) {
                Some(Ordering::Equal) => {}
                Some(Ordering::Greater) => return Err(functions.damaged("functions are not sorted by name")),
                _ => drop(names.push(text).ok_or_else(|| functions.damaged(TOO_MUCH_TEXT))?),
            }
            of_functions.push(names.ends.len() as u32 - 1);
        }
    }
    Ok((names, of_functions))
}

/// Calls `sink` with the name and source file of each function.
pub(super) fn each_function(
    functions: &Columns<'_>,
    sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
) -> Result<(), ReadError> {
    let names = functions.parts::<StringArray>("name")?.into_iter().flat_map(|part| part.iter());
    let files = functions.parts::<StringArray>("filename")?.into_iter().flat_map(|part| part.iter());
    for (name, file) in names.zip(files) {
        sink(name.unwrap_or_default(), file.unwrap_or_default());
    }
    Ok(())
}

/// Computes each node's parent from the column `up`, which holds the node's id minus its parent's id. The root is its own parent.
fn parents(columns: &mut Columns<'_>) -> Result<Vec<u32>, ReadError> {
    let mut parents = columns.take_numbers::<UInt32Type>("up")?;
    for (node, up) in parents.iter_mut().enumerate() {
        let is_good = if node == 0 { *up == 0 } else { *up > 0 && *up as usize <= node };
        if !is_good {
            return Err(columns.damaged(format!("call tree node {node} has the invalid parent offset {up}")));
        }
        *up = node as u32 - *up;
    }
    if parents.is_empty() {
        return Err(columns.damaged(NO_ROOT));
    }
    Ok(parents)
}

impl LocationTable {
    /// Decodes the columns `stacks(up, location)` and `functions(system_name, filename, start_line)`, and the table `frames`. Without
    /// `stacks`, the location tree stays empty.
    pub(super) fn decode(
        stacks: Option<&mut Columns<'_>>,
        frames: &Columns<'_>,
        functions: &Columns<'_>,
    ) -> Result<Self, ReadError> {
        // With a buffer, even an empty string points to memory, and callers can compare it quickly.
        let mut texts = TextSet::default();
        texts.texts.text.reserve(TEXT_BYTES_MIN);
        let functions = decode_functions(functions, &mut texts)?;
        let mut out = Self {
            stack_parents: Vec::new(),
            stack_locations: Vec::new(),
            locations: Vec::new(),
            lines: Vec::new(),
            mappings: Vec::new(),
            texts: Texts::default(),
            functions,
        };
        out.decode_frames(frames, &mut texts)?;
        out.texts = texts.texts;
        let Some(stacks) = stacks else { return Ok(out) };
        out.stack_parents = parents(stacks)?;
        out.stack_locations = stacks.take_numbers::<UInt32Type>("location")?;
        if let Some(bad) =
            out.stack_locations.iter().skip(1).position(|location| *location as usize >= out.locations.len())
        {
            return Err(stacks.damaged(format!("stack {} refers to a location that does not exist", bad + 1)));
        }
        Ok(out)
    }

    fn decode_frames(&mut self, frames: &Columns<'_>, texts: &mut TextSet) -> Result<(), ReadError> {
        let locations = frames.numbers::<UInt32Type>("location")?;
        let functions = frames.parts::<arrow_array::UInt32Array>("function")?;
        let lines = frames.parts::<arrow_array::Int64Array>("line")?;
        let addresses = frames.numbers::<UInt64Type>("address")?;
        let folded = frames.parts::<BooleanArray>("is_folded")?;
        let mappings = decode_mappings(frames, texts)?;
        let mut known = HashMap::default();
        let functions = functions.into_iter().flat_map(|part| part.iter());
        let lines = lines.into_iter().flat_map(|part| part.iter());
        let folded = folded.into_iter().flat_map(|part| part.iter());
        let rows = locations.into_iter().zip(functions.zip(lines)).zip(addresses).zip(folded).zip(mappings);
        for ((((location, (function, line)), address), is_folded), mapping) in rows {
            if location as usize == self.locations.len() {
                let next = self.mappings.len() as u32;
                let last = self.locations.last().map(|last| last.mapping);
                let same = last.filter(|last| self.mappings[*last as usize] == mapping);
                let mapping_id = same.unwrap_or_else(|| *known.entry(mapping.clone()).or_insert(next));
                if mapping_id == next {
                    self.mappings.push(mapping);
                }
                let is_folded = is_folded.unwrap_or_default();
                self.locations.push(Location {
                    mapping: mapping_id,
                    address,
                    is_folded,
                    lines_end: self.lines.len() as u32,
                });
            } else if location as usize + 1 != self.locations.len() {
                return Err(frames.damaged(format!("location {location} is out of order")));
            }
            if let Some(function) = function {
                if function as usize >= self.functions.len() {
                    return Err(frames
                        .damaged(format!("location {location} refers to function {function}, which does not exist")));
                }
                self.lines.push(FunctionAndLineNumber { function, line: line.unwrap_or_default() });
                let last = self.locations.last_mut().expect("pushed or found above");
                last.lines_end = self.lines.len() as u32;
            }
        }
        Ok(())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.stack_parents.capacity() + self.stack_locations.capacity()) * size_of::<u32>()
            + self.locations.capacity() * size_of::<Location>()
            + self.lines.capacity() * size_of::<FunctionAndLineNumber>()
            + self.mappings.capacity() * size_of::<Mapping>()
            + self.functions.capacity() * size_of::<Function>()
            + self.texts.memory_bytes()
    }
}

fn decode_functions(functions: &Columns<'_>, texts: &mut TextSet) -> Result<Vec<Function>, ReadError> {
    let system_names = functions.parts::<StringArray>("system_name")?;
    let filenames = functions.parts::<StringArray>("filename")?;
    let start_lines = functions.numbers::<Int64Type>("start_line")?;
    let system_names = system_names.into_iter().flat_map(|part| part.iter());
    let filenames = filenames.into_iter().flat_map(|part| part.iter());
    let row = |((system_name, filename), start_line): ((Option<&str>, Option<&str>), i64)| {
        let system_name = system_name.map(|text| texts.intern(text).ok_or(())).transpose()?;
        let filename = texts.intern(filename.unwrap_or_default()).ok_or(())?;
        Ok(Function { system_name, filename, start_line })
    };
    let rows: Result<Vec<Function>, ()> = system_names.zip(filenames).zip(start_lines).map(row).collect();
    rows.map_err(|()| functions.damaged(TOO_MUCH_TEXT))
}

fn decode_mappings(frames: &Columns<'_>, texts: &mut TextSet) -> Result<Vec<Mapping>, ReadError> {
    let starts = frames.numbers::<UInt64Type>("mapping_start")?;
    let limits = frames.numbers::<UInt64Type>("mapping_limit")?;
    let offsets = frames.numbers::<UInt64Type>("mapping_offset")?;
    let flags = frames.numbers::<UInt8Type>("mapping_flags")?;
    let mut ids = |name| -> Result<Vec<u32>, ReadError> {
        let parts = frames.parts::<StringArray>(name)?;
        let texts = parts.into_iter().flat_map(|part| part.iter()).map(|text| texts.intern(text.unwrap_or_default()));
        texts.collect::<Option<Vec<u32>>>().ok_or_else(|| frames.damaged(TOO_MUCH_TEXT))
    };
    let filenames = ids("mapping_file")?;
    let build_ids = ids("mapping_build_id")?;
    let row = |at: usize| Mapping {
        memory_start: starts[at],
        memory_limit: limits[at],
        file_offset: offsets[at],
        filename: filenames[at],
        build_id: build_ids[at],
        flags: flags[at],
    };
    Ok((0..frames.rows()).map(row).collect())
}

/// The decoded symbols of one partition. The location table is present only if it was requested.
#[derive(Debug)]
pub(super) struct BlockSymbols {
    id: SymbolTableId,
    trees: Arc<FunctionTree>,
    pub(super) location_table: Option<LocationTable>,
}

impl BlockSymbols {
    pub(super) fn new(trees: Arc<FunctionTree>, location_table: Option<LocationTable>) -> Self {
        Self { id: SymbolTableId::default(), trees, location_table }
    }

    /// Builds complete symbols from function names alone. Each node of `tree` becomes a stack, and each name a function with one location.
    pub(super) fn from_names(tree: &FunctionTree) -> Self {
        let trie = Arc::clone(&tree.trie);
        let nodes = 0..trie.node_count() as u32;
        let names = 0..trie.name_count() as u32;
        let to_location = |name: u32| Location { mapping: 0, address: 0, is_folded: false, lines_end: name + 1 };
        // The only text is the empty one, with the id 0.
        let location_table = LocationTable {
            stack_parents: nodes.clone().map(|node| trie.parent_of(node)).collect(),
            stack_locations: nodes.clone().map(|node| trie.name_id_of(node)).collect(),
            locations: names.clone().map(to_location).collect(),
            lines: names.clone().map(|function| FunctionAndLineNumber { function, line: 0 }).collect(),
            mappings: vec![Mapping {
                memory_start: 0,
                memory_limit: 0,
                file_offset: 0,
                filename: 0,
                build_id: 0,
                flags: mapping_flag::FUNCTIONS,
            }],
            texts: Texts { text: String::new(), ends: vec![0] },
            functions: names.clone().map(|_| Function { system_name: None, filename: 0, start_line: 0 }).collect(),
        };
        let trees = FunctionTree::new(nodes.collect(), trie, names.collect());
        Self::new(Arc::new(trees), Some(location_table))
    }

    fn location_table(&self) -> &LocationTable {
        self.location_table.as_ref().expect("the symbols must be read with SymbolDetailLevel::Frames or more")
    }
}

impl SymbolSource for BlockSymbols {
    fn table_id(&self) -> Option<SymbolTableId> {
        Some(self.id)
    }

    fn stack_count(&self) -> u32 {
        self.trees.stack_count()
    }

    fn stack_parent(&self, stack: u32) -> u32 {
        self.location_table().stack_parents[stack as usize]
    }

    fn stack_location(&self, stack: u32) -> u32 {
        self.location_table().stack_locations[stack as usize]
    }

    fn function_node(&self, stack: u32) -> u32 {
        self.trees.stack_nodes[stack as usize]
    }

    fn function_node_count(&self) -> u32 {
        self.trees.trie.node_count() as u32
    }

    fn function_node_parent(&self, node: u32) -> u32 {
        self.trees.trie.parent_of(node)
    }

    fn function_node_name(&self, node: u32) -> u32 {
        self.trees.trie.name_id_of(node)
    }

    fn name_count(&self) -> u32 {
        self.trees.trie.name_count() as u32
    }

    fn name(&self, name: u32) -> &str {
        self.trees.trie.name_text(name)
    }

    fn is_known_to_lack_addresses(&self) -> bool {
        self.trees.lacks_addresses
    }

    fn trie(&self) -> Option<Arc<CallTrie>> {
        Some(Arc::clone(&self.trees.trie))
    }

    fn location_count(&self) -> Option<u32> {
        Some(self.location_table().locations.len() as u32)
    }

    fn location(&self, location: u32) -> LocationView<'_> {
        let location_table = self.location_table();
        let at = location as usize;
        let start = if at == 0 { 0 } else { location_table.locations[at - 1].lines_end as usize };
        let row = &location_table.locations[at];
        let lines = &location_table.lines[start..row.lines_end as usize];
        LocationView { mapping: row.mapping, address: row.address, is_folded: row.is_folded, lines }
    }

    fn function(&self, function: u32) -> FunctionView<'_> {
        let location_table = self.location_table();
        let row = &location_table.functions[function as usize];
        let name = self.trees.trie.name_text(self.trees.function_names[function as usize]);
        FunctionView {
            name,
            system_name: row.system_name.map_or(name, |id| location_table.texts.get(id)),
            filename: location_table.texts.get(row.filename),
            start_line: row.start_line,
        }
    }

    fn mapping(&self, mapping: u32) -> MappingView<'_> {
        let location_table = self.location_table();
        let row = &location_table.mappings[mapping as usize];
        let has = |bit: u8| row.flags & bit != 0;
        MappingView {
            memory_start: row.memory_start,
            memory_limit: row.memory_limit,
            file_offset: row.file_offset,
            filename: location_table.texts.get(row.filename),
            build_id: location_table.texts.get(row.build_id),
            has_functions: has(mapping_flag::FUNCTIONS),
            has_filenames: has(mapping_flag::FILENAMES),
            has_line_numbers: has(mapping_flag::LINE_NUMBERS),
            has_inline_frames: has(mapping_flag::INLINE_FRAMES),
        }
    }
}
