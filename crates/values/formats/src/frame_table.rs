//! Stores each stack frame of a profile once: by name, by position in the source code, or by address in a binary.

use flamelake_pprof::{
    DecodeError, FunctionId, FunctionRow, MappingId, MappingRow, ProfileHeader, ProfileTables, ProfileTablesBuilder,
    SymbolFlags,
};
use hashbrown::HashMap;

type Map<Key, Value> = HashMap<Key, Value, foldhash::fast::RandomState>;

/// A function and its position in the source code.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SourcePosition<'a> {
    pub(crate) function: &'a str,
    /// The source file. Empty = unknown.
    pub(crate) file: &'a str,
    /// First line of the function; 0 = unknown.
    pub(crate) start_line: i64,
    /// The sampled line; 0 = unknown.
    pub(crate) line: i64,
}

/// Identifies a function by the string indexes of its name and file, and by its start line and
/// column.
type FunctionKey = (u32, u32, i64, u32);

/// Interns the stack frames of one profile. The profile's size limit keeps frame ids within 32
/// bits.
#[derive(Debug)]
pub(crate) struct FrameTable {
    pub(crate) tables: ProfileTablesBuilder,
    /// The id of each function that has a file or a start line. `lines` maps such a function id and a line number to a frame id.
    functions: Map<FunctionKey, FunctionId>,
    lines: Map<(FunctionId, i64), u32>,
    /// The id of each binary's pprof mapping, keyed by path and build id. `addresses` maps such an id and an address to a frame id.
    binaries: Map<(u32, u32), MappingId>,
    addresses: Map<(MappingId, u64), u32>,
    /// Caches the results of [`Self::intern_indexed_string`] by the string's index in the input file.
    listed: Map<usize, u32>,
}

impl FrameTable {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            tables: ProfileTablesBuilder::new(bytes_max),
            functions: Map::default(),
            lines: Map::default(),
            binaries: Map::default(),
            addresses: Map::default(),
            listed: Map::default(),
        }
    }

    /// Interns a frame by name and returns its id.
    pub(crate) fn intern_name(&mut self, name: &[u8]) -> Result<u32, DecodeError> {
        self.tables.intern_location_for_line(name, 0).map(|frame| frame.0)
    }

    /// Interns a frame with a source position. Functions with the same name in different files stay distinct.
    pub(crate) fn intern_position(&mut self, position: SourcePosition<'_>) -> Result<u32, DecodeError> {
        let SourcePosition { function, file, start_line, line } = position;
        let name = self.tables.intern_string(function.as_bytes())?;
        let filename = self.tables.intern_string(file.as_bytes())?;
        self.intern_function_line(name, filename, start_line, line)
    }

    /// Like [`Self::intern_position`], for a JavaScript function that starts at `column`, counted from 1. In a
    /// minified bundle, only the column distinguishes functions.
    pub(crate) fn intern_position_with_column(
        &mut self,
        position: SourcePosition<'_>,
        column: u32,
    ) -> Result<u32, DecodeError> {
        if column == 0 || position.file.is_empty() {
            return self.intern_position(position);
        }
        let name = self.tables.intern_string(position.function.as_bytes())?;
        let filename = self.tables.intern_string(position.file.as_bytes())?;
        self.of_function((name, filename, position.start_line, column), position.line)
    }

    /// Interns a string that has the index `number` in the input file's string table. The result is
    /// cached by that index, because a small file can refer to a long string many times.
    pub(crate) fn intern_indexed_string(&mut self, number: usize, text: &str) -> Result<u32, DecodeError> {
        if let Some(known) = self.listed.get(&number) {
            return Ok(*known);
        }
        let new = self.tables.intern_string(text.as_bytes())?;
        self.listed.insert(number, new);
        Ok(new)
    }

    /// Clears the cache of [`Self::intern_indexed_string`]. Call it before switching to another string table.
    pub(crate) fn clear_indexed_strings(&mut self) {
        self.listed = Map::default();
    }

    /// Like [`Self::intern_position`], for a function name and a file name that are already interned.
    pub(crate) fn intern_function_line(
        &mut self,
        name: u32,
        filename: u32,
        start_line: i64,
        line: i64,
    ) -> Result<u32, DecodeError> {
        if filename == 0 && start_line == 0 {
            return self.tables.intern_location_by_string_index(name, line).map(|frame| frame.0);
        }
        self.of_function((name, filename, start_line, 0), line)
    }

    fn of_function(&mut self, key: FunctionKey, line: i64) -> Result<u32, DecodeError> {
        let (name, filename, start_line, column) = key;
        let function = match self.functions.get(&key) {
            Some(known) => *known,
            None => {
                let row = FunctionRow { name, filename, start_line, ..FunctionRow::default() };
                let new = self.tables.add_function(row)?;
                self.functions.insert(key, new);
                new
            }
        };
        if let Some(known) = self.lines.get(&(function, line)) {
            return Ok(*known);
        }
        let new = self.tables.add_location(MappingId::NONE, 0, std::iter::once((function, line)))?.0;
        if column > 0 {
            self.tables.set_last_location_column(column);
        }
        self.lines.insert((function, line), new);
        Ok(new)
    }

    /// Interns a frame that has no function name, given the interned path and build id of its
    /// binary. `address` is relative to the start of the binary, so all processes of a program
    /// share their stacks.
    pub(crate) fn intern_address(&mut self, filename: u32, build_id: u32, address: u64) -> Result<u32, DecodeError> {
        let mapping = match self.binaries.get(&(filename, build_id)) {
            Some(known) => *known,
            None => {
                let row = MappingRow { filename, build_id, memory_limit: i64::MAX as u64, ..MappingRow::default() };
                let new = self.tables.add_mapping(row, SymbolFlags::default())?;
                self.binaries.insert((filename, build_id), new);
                new
            }
        };
        if let Some(known) = self.addresses.get(&(mapping, address)) {
            return Ok(*known);
        }
        let new = self.tables.add_location(mapping, address, std::iter::empty())?.0;
        self.addresses.insert((mapping, address), new);
        Ok(new)
    }

    /// Adds the profile's header and returns the finished tables.
    pub(crate) fn finish(self, head: &ProfileHeader) -> Result<ProfileTables, DecodeError> {
        if self.binaries.is_empty() {
            return self.tables.finish(head);
        }
        self.tables.finish(&ProfileHeader { has_mapping: true, ..head.clone() })
    }
}
