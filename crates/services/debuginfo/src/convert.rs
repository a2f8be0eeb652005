//! Converts an ELF file to a symbol table. This is CPU-bound and holds the decompressed debug sections in memory, so run one conversion at
//! a time, and not on the async threads.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use addr2line::Context;
use addr2line::gimli::{self, EndianSlice, RunTimeEndian};
use bytes::Bytes;
use flamelake_debug_files::dwz::{
    SupplementaryDebugFileLink, debug_sup_checksum_or_build_id, find_appended_dwz_supplement_file,
};
use flamelake_rpc::RequestMemoryAccount;
use hashbrown::{HashMap, HashSet};
use object::{Object, ObjectKind, ObjectSection, ObjectSegment, ObjectSymbol, SegmentFlags, SymbolKind};

use crate::address::{BinaryLayout, ElfSegment};
use crate::error::SymbolTableConversionError;
use crate::store::{FileMetadata, StoredTable};
use crate::table::{FrameView, TableWriter};

type Reader<'a> = EndianSlice<'a, RunTimeEndian>;

/// Maximum number of addresses at which a function, inlined call or source line begins or ends, for one binary. Each takes eight bytes
/// until they are sorted.
const BOUNDARIES_MAX: usize = 32 << 20;
/// Memory is reserved from the request's budget in batches of this many addresses, at `ADDRESS_BYTES` per address. `ADDRESS_BYTES` includes
/// an allowance for the DWARF line rows that are cached during lookups.
const ADDRESSES_CHARGED: usize = 1 << 16;
const ADDRESS_BYTES: u64 = 32;
/// The number of lookups after which the `addr2line` context is recreated.
const LOOKUPS_PER_CONTEXT: usize = 1 << 16;
/// Maximum size of a symbol table.
const TABLE_BYTES_MAX: usize = 256 << 20;
/// Maximum number of frames per address. Further frames are dropped.
const DEPTH_MAX: usize = 256;
/// Maximum length of the path of a supplementary debug file. Longer paths are truncated.
const PATH_BYTES_MAX: usize = 4096;
/// The segment flag `PF_X`.
const EXECUTABLE: u32 = 1;

/// A binary's symbol table, with the information needed to use it.
#[derive(Debug)]
pub struct ConvertedSymbolTable {
    /// The contents of `symbols.parquet`.
    pub table: Vec<u8>,
    /// The number of rows in the table.
    pub rows: u64,
    /// Where the binary's code is loaded.
    pub layout: BinaryLayout,
    /// The link to a supplementary debug file (from `dwz`) that the binary refers to, if that file was not supplied.
    pub missing_supplement: Option<SupplementaryDebugFileLink>,
}

impl ConvertedSymbolTable {
    /// Returns the table's metadata and bytes for storage. The times are the start and end of the upload, in Unix milliseconds.
    pub(crate) fn into_stored(
        self,
        file: FileMetadata,
        file_bytes: u64,
        started_at_ms: i64,
        finished_at_ms: i64,
    ) -> (StoredTable, Bytes) {
        let bytes = Bytes::from(self.table);
        let table = StoredTable {
            file,
            started_at_ms,
            finished_at_ms,
            file_bytes,
            rows: self.rows,
            crc32c: format!("{:08x}", crc32c::crc32c(&bytes)),
            missing_supplement: self.missing_supplement.map(|link| link.path).unwrap_or_default(),
            layout: self.layout,
        };
        (table, bytes)
    }
}

/// The GNU build id of an ELF file, in lower-case hex.
pub fn read_elf_build_id(file: &[u8]) -> Result<Option<String>, SymbolTableConversionError> {
    Ok(object::File::parse(file)?.build_id()?.map(hex::encode))
}

/// Builds the symbol table of an ELF file. Fails if the file has a build id other than `build_id`, which must be lower-case hex.
pub fn convert_elf_to_symbol_table(
    file: &[u8],
    build_id: &str,
    unpacked_bytes_max: u64,
) -> Result<ConvertedSymbolTable, SymbolTableConversionError> {
    let elf = object::File::parse(file)?;
    if let Some(found) = elf.build_id()? {
        let found = hex::encode(found);
        if found != build_id {
            return Err(SymbolTableConversionError::OtherBinary { claimed: build_id.to_owned(), found });
        }
    }
    let layout = layout(&elf);
    let mut unpacked = 0;
    let sections = debug_sections(&elf, &mut unpacked, unpacked_bytes_max)?;
    let link = link_of(&elf);
    let supplement = link.as_ref().and_then(|link| open_supplement(find_appended_dwz_supplement_file(file)?, link));
    let shared = supplement.map(|elf| debug_sections(&elf, &mut unpacked, unpacked_bytes_max)).transpose()?;
    let missing_supplement = link.filter(|_| shared.is_none());
    let endian = if elf.is_little_endian() { RunTimeEndian::Little } else { RunTimeEndian::Big };
    let dwarf = sections.borrow_with_sup(shared.as_ref(), |section| EndianSlice::new(section, endian));
    let symbols = Symbols::of(&elf, &layout);
    let mut boundaries = Boundaries { addresses: symbols.boundaries(), charged: 0, layout: &layout };
    boundaries.add_units(&dwarf)?;
    let mut builder = TableBuilder {
        dwarf: Arc::new(dwarf),
        context: None,
        lookups: 0,
        symbols,
        names: HashMap::new(),
        files: HashSet::new(),
        writer: TableWriter::new()?,
        open: None,
    };
    for pair in boundaries.sorted().windows(2) {
        builder.interval(pair[0], pair[1])?;
    }
    let writer = builder.finish()?;
    let rows = writer.rows();
    if rows == 0 {
        return Err(SymbolTableConversionError::NoSymbols);
    }
    Ok(ConvertedSymbolTable { rows, table: writer.finish()?, layout, missing_supplement })
}

/// Returns an ELF file's link to its supplementary debug file, which `dwz` creates for debug information that several binaries share.
pub(crate) fn supplement_link(file: &[u8]) -> Option<SupplementaryDebugFileLink> {
    link_of(&object::File::parse(file).ok()?)
}

fn link_of(elf: &object::File<'_>) -> Option<SupplementaryDebugFileLink> {
    let mut link = SupplementaryDebugFileLink::from_elf_sections(|name| elf.section_by_name(name)?.data().ok())?;
    link.path.truncate(link.path.floor_char_boundary(PATH_BYTES_MAX));
    Some(link)
}

/// Parses a supplementary debug file. Returns `None` if its id differs from the link's, because it would then give wrong names.
fn open_supplement<'a>(file: &'a [u8], link: &SupplementaryDebugFileLink) -> Option<object::File<'a>> {
    let elf = object::File::parse(file).ok()?;
    let debug_sup = elf.section_by_name(".debug_sup").and_then(|section| section.data().ok());
    (debug_sup_checksum_or_build_id(debug_sup, elf.build_id().ok().flatten())? == link.id).then_some(elf)
}

fn layout(elf: &object::File<'_>) -> BinaryLayout {
    let segment = |segment: object::Segment<'_, '_>| {
        let (offset, file_bytes) = segment.file_range();
        let is_executable = matches!(segment.flags(), SegmentFlags::Elf { p_flags, .. } if p_flags.0 & EXECUTABLE != 0);
        ElfSegment { offset, file_bytes, address: segment.address(), memory_bytes: segment.size(), is_executable }
    };
    BinaryLayout { is_fixed: elf.kind() == ObjectKind::Executable, segments: elf.segments().map(segment).collect() }
}

/// Loads and decompresses the DWARF sections, and adds their size to `unpacked`. Fails if that total exceeds `unpacked_bytes_max`.
fn debug_sections<'a>(
    elf: &object::File<'a>,
    unpacked: &mut u64,
    unpacked_bytes_max: u64,
) -> Result<gimli::DwarfSections<Cow<'a, [u8]>>, SymbolTableConversionError> {
    gimli::DwarfSections::load(|id| {
        let Some(section) = elf.section_by_name(id.name()) else { return Ok(Cow::Borrowed(&[][..])) };
        let data = section.compressed_data()?;
        *unpacked = unpacked.saturating_add(data.uncompressed_size);
        if *unpacked > unpacked_bytes_max {
            let what = "bytes of decompressed debug sections";
            return Err(SymbolTableConversionError::TooLarge { what, found: *unpacked, max: unpacked_bytes_max });
        }
        if data.format != object::CompressionFormat::None {
            charge_memory(data.uncompressed_size)?;
        }
        Ok(data.decompress()?)
    })
}

/// Reserves memory from the budget of the request.
pub(crate) fn charge_memory(bytes: u64) -> Result<(), SymbolTableConversionError> {
    RequestMemoryAccount::current()
        .reserve_bytes(usize::try_from(bytes).unwrap_or(usize::MAX))
        .map_err(SymbolTableConversionError::Memory)
}

/// Collects the addresses at which the function, the inlined calls or the source line may change.
struct Boundaries<'a> {
    addresses: Vec<u64>,
    /// The number of addresses for which memory has been reserved from the request's budget.
    charged: usize,
    layout: &'a BinaryLayout,
}

impl Boundaries<'_> {
    /// Adds both ends of a range. Ranges outside all executable segments are skipped, because they belong to functions that the linker has
    /// discarded.
    fn range(&mut self, start: u64, end: u64) -> Result<(), SymbolTableConversionError> {
        if start < end && self.layout.contains_code(start) {
            self.addresses.extend([start, end]);
        }
        if self.addresses.len() > self.charged {
            self.charged += ADDRESSES_CHARGED;
            charge_memory(ADDRESSES_CHARGED as u64 * ADDRESS_BYTES)?;
        }
        if self.addresses.len() > BOUNDARIES_MAX {
            self.addresses.sort_unstable();
            self.addresses.dedup();
            let found = self.addresses.len();
            if found > BOUNDARIES_MAX / 2 {
                let what = "address intervals in the debug information";
                return Err(SymbolTableConversionError::TooLarge {
                    what,
                    found: found as u64,
                    max: BOUNDARIES_MAX as u64 / 2,
                });
            }
        }
        Ok(())
    }

    /// Adds the boundaries of functions, inlined calls and line program rows. Unreadable entries are skipped.
    fn add_units(&mut self, dwarf: &gimli::Dwarf<Reader<'_>>) -> Result<(), SymbolTableConversionError> {
        let mut units = dwarf.units();
        while let Ok(Some(header)) = units.next() {
            let Ok(unit) = dwarf.unit(header) else { continue };
            self.add_lines(&unit)?;
            let mut entries = unit.entries();
            while let Ok(Some(entry)) = entries.next_dfs() {
                if !matches!(entry.tag(), gimli::DW_TAG_subprogram | gimli::DW_TAG_inlined_subroutine) {
                    continue;
                }
                let Ok(mut ranges) = dwarf.die_ranges(&unit, entry) else { continue };
                while let Ok(Some(range)) = ranges.next() {
                    self.range(range.begin, range.end)?;
                }
            }
        }
        Ok(())
    }

    fn add_lines(&mut self, unit: &gimli::Unit<Reader<'_>>) -> Result<(), SymbolTableConversionError> {
        let Some(program) = unit.line_program.clone() else { return Ok(()) };
        let mut rows = program.rows();
        let mut last = None;
        while let Ok(Some((_, row))) = rows.next_row() {
            if let Some(last) = last.replace(row.address()) {
                self.range(last, row.address())?;
            }
            if row.end_sequence() {
                last = None;
            }
        }
        Ok(())
    }

    fn sorted(mut self) -> Vec<u64> {
        self.addresses.sort_unstable();
        self.addresses.dedup();
        self.addresses
    }
}

/// The functions of the ELF symbol table as `(start, end, name)`, sorted and without overlap.
struct Symbols<'a>(Vec<(u64, u64, &'a str)>);

impl<'a> Symbols<'a> {
    fn of(elf: &object::File<'a>, layout: &BinaryLayout) -> Self {
        let mut functions: Vec<(u64, u64, &str)> = elf
            .symbols()
            .chain(elf.dynamic_symbols())
            .filter(|symbol| {
                symbol.is_definition() && symbol.kind() == SymbolKind::Text && layout.contains_code(symbol.address())
            })
            .filter_map(|symbol| Some((symbol.address(), symbol.size(), symbol.name().ok()?)))
            .filter(|(_, _, name)| !name.is_empty())
            .collect();
        // If several symbols have the same address, keep the largest, and then the first by name, so that the choice is deterministic.
        functions.sort_unstable_by_key(|(address, bytes, name)| (*address, std::cmp::Reverse(*bytes), *name));
        functions.dedup_by_key(|(address, _, _)| *address);
        let next: Vec<u64> = functions.iter().skip(1).map(|(start, _, _)| *start).chain([u64::MAX]).collect();
        let end = |start: u64, bytes: u64, next: u64| match bytes {
            // A symbol without a size, as in hand-written assembly, extends to the next symbol or the end of its segment.
            0 => layout.segments.iter().map(|one| one.address.saturating_add(one.memory_bytes)).fold(
                next,
                |end, segment| {
                    if segment > start { end.min(segment) } else { end }
                },
            ),
            _ => start.saturating_add(bytes).min(next),
        };
        let rows = functions.into_iter().zip(next);
        Self(rows.map(|((start, bytes, name), next)| (start, end(start, bytes, next), name)).collect())
    }

    fn boundaries(&self) -> Vec<u64> {
        self.0.iter().flat_map(|(start, end, _)| [*start, *end]).collect()
    }

    fn at(&self, address: u64) -> Option<&'a str> {
        let after = self.0.partition_point(|(start, _, _)| *start <= address);
        let (_, end, name) = self.0.get(after.checked_sub(1)?)?;
        (address < *end).then_some(name)
    }
}

/// One function at an address, with its source position. Its strings are reference-counted, so that frames can share them.
#[derive(Clone, PartialEq, Eq)]
struct Frame {
    /// The demangled name and the linker's name.
    names: Rc<(String, String)>,
    filename: Rc<str>,
    line: u32,
}

impl Frame {
    fn view(&self) -> FrameView<'_> {
        let (function, system_name) = &*self.names;
        FrameView { function, system_name, filename: &self.filename, line: self.line }
    }
}

/// The latest address range with its frames. It is not written to the table yet, because the next range may have the same frames and extend
/// it.
struct PendingInterval {
    start: u64,
    end: u64,
    frames: Vec<Frame>,
}

struct TableBuilder<'a> {
    dwarf: Arc<gimli::Dwarf<Reader<'a>>>,
    /// The `addr2line` lookup context. It caches everything that it parses, so it is recreated periodically to bound memory. `None` if the
    /// debug information is damaged, in which case the ELF symbol table is used.
    context: Option<Context<Reader<'a>>>,
    lookups: usize,
    symbols: Symbols<'a>,
    /// Caches demangled names by the linker's name.
    names: HashMap<String, Rc<(String, String)>>,
    files: HashSet<Rc<str>>,
    writer: TableWriter,
    open: Option<PendingInterval>,
}

fn name_of(
    names: &mut HashMap<String, Rc<(String, String)>>,
    linker_name: &str,
    language: Option<gimli::DwLang>,
) -> Rc<(String, String)> {
    if let Some(known) = names.get(linker_name) {
        return Rc::clone(known);
    }
    let demangled = addr2line::demangle_auto(Cow::Borrowed(linker_name), language).into_owned();
    let new = Rc::new((demangled, linker_name.to_owned()));
    names.insert(linker_name.to_owned(), Rc::clone(&new));
    new
}

fn intern(files: &mut HashSet<Rc<str>>, name: &str) -> Rc<str> {
    Rc::clone(files.get_or_insert_with(name, |name| name.into()))
}

impl TableBuilder<'_> {
    fn interval(&mut self, start: u64, end: u64) -> Result<(), SymbolTableConversionError> {
        let frames = self.frames(start);
        if let Some(open) = &mut self.open
            && open.end == start
            && open.frames == frames
        {
            open.end = end;
            return Ok(());
        }
        self.close()?;
        if !frames.is_empty() {
            self.open = Some(PendingInterval { start, end, frames });
        }
        Ok(())
    }

    /// The frames at an address, innermost first. Falls back to the ELF symbol table where the debug information has no name.
    fn frames(&mut self, address: u64) -> Vec<Frame> {
        let mut out = Vec::new();
        if self.lookups.is_multiple_of(LOOKUPS_PER_CONTEXT) {
            self.context = Context::from_arc_dwarf(Arc::clone(&self.dwarf)).ok();
        }
        self.lookups += 1;
        let Self { context, symbols, names, files, .. } = self;
        let mut found = context.as_ref().and_then(|context| context.find_frames(address).skip_all_loads().ok());
        let mut next = || found.as_mut().map_or(Ok(None), |frames| frames.next());
        let mut ahead = next();
        while let Ok(Some(frame)) = ahead
            && out.len() < DEPTH_MAX
        {
            ahead = next();
            let name = match &frame.function {
                Some(function) => function.raw_name().ok().map(|name| name_of(names, &name, function.language)),
                // The debug information has no name for this frame. If the frame is the outermost function, take the name from the ELF
                // symbol table. Otherwise it is an inlined function, and is skipped. Inlined functions lack names if the supplementary
                // debug file from `dwz` is missing.
                None if matches!(ahead, Ok(None)) => symbols.at(address).map(|name| name_of(names, name, None)),
                None => None,
            };
            let Some(names) = name else { continue };
            let location = frame.location.as_ref();
            let filename = location.and_then(|location| location.file).unwrap_or_default();
            let line = location.and_then(|location| location.line).unwrap_or_default();
            out.push(Frame { names, filename: intern(files, filename), line });
        }
        if out.is_empty()
            && let Some(name) = symbols.at(address)
        {
            out.push(Frame { names: name_of(names, name, None), filename: intern(files, ""), line: 0 });
        }
        out
    }

    fn close(&mut self) -> Result<(), SymbolTableConversionError> {
        let Some(open) = self.open.take() else { return Ok(()) };
        self.writer.add_interval(open.start, open.end, open.frames.iter().map(Frame::view))?;
        if self.writer.bytes() > TABLE_BYTES_MAX {
            let what = "bytes of the symbol table";
            let found = self.writer.bytes() as u64;
            return Err(SymbolTableConversionError::TooLarge { what, found, max: TABLE_BYTES_MAX as u64 });
        }
        Ok(())
    }

    fn finish(mut self) -> Result<TableWriter, SymbolTableConversionError> {
        self.close()?;
        Ok(self.writer)
    }
}
