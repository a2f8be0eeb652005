//! Resolves the stacks of a processed Firefox profile through its tables of frames, functions and
//! strings. Each row is read once per profile.

use std::collections::HashMap;

use super::file::{File, Library, Thread, row};
use crate::FormatError;
use crate::json::Text;
use crate::stacks::{NO_STACK, ROOT, Stacks};

pub(super) struct StackReader<'a> {
    file: &'a File<'a>,
    /// The tables in use: those of the current thread, or the file's shared tables.
    tables: &'a Thread<'a>,
    texts: &'a [Text<'a>],
    libraries: &'a [Library<'a>],
    /// Maps each row of the file's stack table to the call tree node that was created for it. `frames` is the same kind of cache for the
    /// file's frame table.
    nodes: HashMap<usize, u32>,
    frames: HashMap<usize, u32>,
}

fn missing(table: &str, at: usize) -> FormatError {
    FormatError::malformed(format!("invalid Firefox profile: row {at} of {table} is missing or invalid"))
}

impl<'a> StackReader<'a> {
    pub(super) fn new(file: &'a File<'a>) -> Self {
        let texts = file.shared.string_array.as_deref().unwrap_or_default();
        Self { file, tables: &file.shared, texts, libraries: &file.libs, nodes: HashMap::new(), frames: HashMap::new() }
    }

    /// Switches to a thread's own tables, or to the shared tables if the thread has none.
    pub(super) fn switch_to(&mut self, thread: &'a Thread<'a>, stacks: &mut Stacks) {
        if thread.stack_table.is_none() && std::ptr::eq(self.tables, &self.file.shared) {
            return;
        }
        *self = Self::new(self.file);
        stacks.frames.clear_indexed_strings();
        if thread.stack_table.is_some() {
            self.tables = thread;
            self.texts = thread.string_array.as_deref().unwrap_or(self.texts);
            self.libraries = thread.libs.as_deref().unwrap_or(self.libraries);
        }
    }

    /// Returns the node in `stacks` for a sample's stack, and adds any missing nodes. `stack` is the sample's row index into the file's
    /// stack table.
    pub(super) fn node(&mut self, stack: f64, stacks: &mut Stacks) -> Result<u32, FormatError> {
        let Some(leaf) = row(stack) else { return Ok(stacks.child(ROOT, NO_STACK.as_bytes())?) };
        let table = self.tables.stack_table.as_ref().ok_or_else(|| missing("stackTable", leaf))?;
        let mut path = Vec::new();
        let mut next = Some(leaf);
        let mut node = ROOT;
        while let Some(at) = next {
            if let Some(known) = self.nodes.get(&at) {
                node = *known;
                break;
            }
            // A path that is longer than the table must contain a cycle.
            let frame = table.frame.row(at).filter(|_| path.len() < table.frame.0.len());
            path.push((at, frame.ok_or_else(|| missing("stackTable", at))?));
            next = match table.prefix_offset.row(at) {
                Some(0) => None,
                Some(offset) => Some(at.checked_sub(offset).ok_or_else(|| missing("stackTable", at))?),
                None => table.prefix.row(at),
            };
        }
        for (at, frame) in path.into_iter().rev() {
            let id = match self.frames.get(&frame) {
                Some(known) => *known,
                None => self.frame(frame, stacks)?,
            };
            self.frames.insert(frame, id);
            node = stacks.child_by_frame_id(node, id)?;
            self.nodes.insert(at, node);
        }
        Ok(node)
    }

    fn frame(&self, at: usize, stacks: &mut Stacks) -> Result<u32, FormatError> {
        let Thread { frame_table: frames, func_table: functions, .. } = self.tables;
        let function = frames.func.row(at).ok_or_else(|| missing("frameTable", at))?;
        let mut name = functions.name.row(function).ok_or_else(|| missing("funcTable", function))?;
        // Until a profile is symbolicated, a native function is named after its address in its library.
        let address = self.text(name)?.strip_prefix("0x").filter(|hex| hex.len() <= 16);
        if let Some(address) = address.and_then(|hex| u64::from_str_radix(hex, 16).ok()) {
            let symbol = frames.native_symbol.row(at).filter(|_| frames.flags.0.is_empty());
            let library =
                frames.lib.row(at).or_else(|| self.tables.resource_table.lib.row(functions.resource.row(function)?));
            if let Some(symbol) = symbol.and_then(|symbol| self.tables.native_symbols.name.row(symbol)) {
                name = symbol;
            } else if let Some((at, library)) = library.and_then(|at| Some((at, self.libraries.get(at)?))) {
                let path = if library.path.0.is_empty() { &library.name.0 } else { &library.path.0 };
                // Interned strings are cached by their index in the file's string table. Library paths and build ids are not in that table,
                // so give them indexes beyond its end.
                let path = stacks.frames.intern_indexed_string(self.texts.len() + 2 * at, path)?;
                let build_id =
                    stacks.frames.intern_indexed_string(self.texts.len() + 2 * at + 1, &library.code_id.0)?;
                return Ok(stacks.frames.intern_address(path, build_id, address)?);
            }
        }
        let source = functions.source.row(function).filter(|_| functions.flags.0.is_empty());
        let file = functions.file_name.row(function).or_else(|| self.file.shared.sources.filename.row(source?));
        let name = stacks.frames.intern_indexed_string(name, self.text(name)?)?;
        let Some(file) = file else { return Ok(stacks.frames.intern_function_line(name, 0, 0, 0)?) };
        let file = stacks.frames.intern_indexed_string(file, self.text(file)?)?;
        let start_line = functions.line_number.row(function).unwrap_or_default() as i64;
        let line = frames.line.row(at).filter(|line| *line > 0).map_or(start_line, |line| line as i64);
        Ok(stacks.frames.intern_function_line(name, file, start_line, line)?)
    }

    fn text(&self, at: usize) -> Result<&'a str, FormatError> {
        self.texts.get(at).map(|text| &*text.0).ok_or_else(|| missing("stringArray", at))
    }
}
