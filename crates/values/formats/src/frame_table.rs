//! Stores each stack frame of a profile once: by name, by position in the source code, or by address in a binary.

use flamelake_pprof::{DecodeError, FunctionRow, MappingRow, ProfileHead, SymbolFlags, Tables, TablesBuilder};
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

/// The name, the file, and the line and column of the start.
type FunctionKey = (u32, u32, i64, u32);

/// The tables of one profile. Their size limit keeps the ids of frames within 32 bits.
#[derive(Debug)]
pub(crate) struct FrameTable {
    pub(crate) tables: TablesBuilder,
    /// Ids of the functions that have a file or a start line. `lines` holds their frame ids by line.
    functions: Map<FunctionKey, u64>,
    lines: Map<(u64, i64), u32>,
    /// Ids of the mappings by path and build id. `addresses` holds their frame ids.
    binaries: Map<(u32, u32), u64>,
    addresses: Map<(u64, u64), u32>,
    /// The results of [`Self::listed_text`].
    listed: Map<usize, u32>,
}

impl FrameTable {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            tables: TablesBuilder::new(bytes_max),
            functions: Map::default(),
            lines: Map::default(),
            binaries: Map::default(),
            addresses: Map::default(),
            listed: Map::default(),
        }
    }

    /// Interns a frame by name and returns its id.
    pub(crate) fn named(&mut self, name: &[u8]) -> Result<u32, DecodeError> {
        self.tables.location(name, 0).map(|frame| frame as u32)
    }

    /// Interns a frame with a source position. Functions with the same name in different files stay distinct.
    pub(crate) fn at(&mut self, position: SourcePosition<'_>) -> Result<u32, DecodeError> {
        let SourcePosition { function, file, start_line, line } = position;
        let name = self.tables.text(function.as_bytes())?;
        let filename = self.tables.text(file.as_bytes())?;
        self.of_texts(name, filename, start_line, line)
    }

    /// Like [`Self::at`], for a function of JavaScript that begins at this column, counted from 1. In a bundle, only that tells it apart.
    pub(crate) fn at_column(&mut self, position: SourcePosition<'_>, column: u32) -> Result<u32, DecodeError> {
        if column == 0 || position.file.is_empty() {
            return self.at(position);
        }
        let name = self.tables.text(position.function.as_bytes())?;
        let filename = self.tables.text(position.file.as_bytes())?;
        self.of_function((name, filename, position.start_line, column), position.line)
    }

    /// Interns a text that has a number in its file. Each number is looked up once, because a small file can refer to a long text very
    /// often.
    pub(crate) fn listed_text(&mut self, number: usize, text: &str) -> Result<u32, DecodeError> {
        if let Some(known) = self.listed.get(&number) {
            return Ok(*known);
        }
        let new = self.tables.text(text.as_bytes())?;
        self.listed.insert(number, new);
        Ok(new)
    }

    /// Forgets the numbers of [`Self::listed_text`]. Call it before switching to another list of texts.
    pub(crate) fn forget_list(&mut self) {
        self.listed = Map::default();
    }

    /// Like [`Self::at`], for interned texts.
    pub(crate) fn of_texts(
        &mut self,
        name: u32,
        filename: u32,
        start_line: i64,
        line: i64,
    ) -> Result<u32, DecodeError> {
        if filename == 0 && start_line == 0 {
            return self.tables.location_of(name, line).map(|frame| frame as u32);
        }
        self.of_function((name, filename, start_line, 0), line)
    }

    fn of_function(&mut self, key: FunctionKey, line: i64) -> Result<u32, DecodeError> {
        let (name, filename, start_line, column) = key;
        let function = match self.functions.get(&key) {
            Some(known) => *known,
            None => {
                let row = FunctionRow { name, filename, start_line, ..FunctionRow::default() };
                let new = self.tables.function(row)?;
                self.functions.insert(key, new);
                new
            }
        };
        if let Some(known) = self.lines.get(&(function, line)) {
            return Ok(*known);
        }
        let new = self.tables.address(0, 0, std::iter::once((function, line)))? as u32;
        if column > 0 {
            self.tables.set_column(column);
        }
        self.lines.insert((function, line), new);
        Ok(new)
    }

    /// Interns a frame without a name, by the interned path and build id of its binary. `address` counts from the start of that binary, so
    /// all processes of a program share their stacks.
    pub(crate) fn in_binary(&mut self, filename: u32, build_id: u32, address: u64) -> Result<u32, DecodeError> {
        let mapping = match self.binaries.get(&(filename, build_id)) {
            Some(known) => *known,
            None => {
                let row = MappingRow { filename, build_id, memory_limit: i64::MAX as u64, ..MappingRow::default() };
                let new = self.tables.mapping(row, SymbolFlags::default())?;
                self.binaries.insert((filename, build_id), new);
                new
            }
        };
        if let Some(known) = self.addresses.get(&(mapping, address)) {
            return Ok(*known);
        }
        let new = self.tables.address(mapping, address, std::iter::empty())? as u32;
        self.addresses.insert((mapping, address), new);
        Ok(new)
    }

    pub(crate) fn finish(self, head: &ProfileHead) -> Result<Tables, DecodeError> {
        if self.binaries.is_empty() {
            return self.tables.finish(head);
        }
        self.tables.finish(&ProfileHead { has_mapping: true, ..head.clone() })
    }
}
