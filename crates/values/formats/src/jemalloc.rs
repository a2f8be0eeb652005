//! Decodes jemalloc's heap files, in the format `heap_v2` of its manual page.
//!
//! They hold addresses and the memory map of the process, but no names. `jeprof --raw URL` puts a table of names before the same text.

use std::collections::HashMap;

use flamelake_model::label_name;
use flamelake_pprof::{DecodeError, ProfileHeader};

use crate::rows::Rows;
use crate::skipped::SkippedParts;
use crate::text::lines;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams, heap_samples};

const HEADER: &str = "heap_v2/";
/// Programs that are loaded below this address are not relocated, so their runtime addresses equal
/// the addresses in the binary.
const FIXED_BELOW: u64 = 1 << 32;
/// The allocator's entry points, without prefixes such as `je_` that bundled copies of jemalloc
/// add.
const ALLOCATOR: [&str; 9] =
    ["malloc", "calloc", "realloc", "mallocx", "rallocx", "xallocx", "posix_memalign", "aligned_alloc", "memalign"];
const NO_NAMES: &str = "the file has addresses but no function names: to see names, send the output of `jeprof --collapsed PROGRAM FILE` as \
                        inuse_space (--kind inuse_space, or a name that ends in .inuse_space)";

/// A line of `/proc/self/maps`.
#[derive(Clone, Copy, Debug)]
struct Mapping<'a> {
    start: u64,
    end: u64,
    offset: u64,
    path: &'a str,
    is_allocator: bool,
}

/// The memory map and the symbol table of a heap file, which are used to resolve its addresses.
#[derive(Debug, Default)]
struct AddressBook<'a> {
    /// The memory map, sorted by start address.
    mappings: Vec<Mapping<'a>>,
    /// For each address: the frames of its function and of the functions inlined there, leaf first,
    /// and whether it is an entry point of the allocator.
    names: HashMap<u64, (Vec<u32>, bool)>,
}

fn content(text: &str) -> impl Iterator<Item = (usize, &str)> {
    lines(text)
        .map(|(at, line)| (at, line.trim()))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', '`']))
}

/// Whether the text is a jemalloc heap file, with or without the symbol table that jeprof prepends.
pub(crate) fn is_recognised(text: &str) -> bool {
    let mut lines = content(text).map(|(_, line)| line);
    lines.next().is_some_and(|first| {
        first.starts_with(HEADER) || (first == "--- symbol" && lines.any(|line| line.starts_with(HEADER)))
    })
}

/// Decodes one series with the memory in use. If jemalloc ran with `prof_accum`, it also has the allocations since the start.
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let mut lines = content(text).skip_while(|(_, line)| !line.starts_with(HEADER));
    let rate = lines.next().and_then(|(_, line)| line[HEADER.len()..].parse::<i64>().ok());
    let rate = rate.ok_or_else(|| FormatError::malformed("not a jemalloc heap file: it has no `heap_v2/RATE` line"))?;
    let counts = |line: &str| heap_samples::parse(line.strip_prefix("t*:")?, rate).map(|(values, _)| values);
    let has_allocations = content(text).filter_map(|(_, line)| counts(line)).any(|values| values[1] > 0);
    let mut rows = Rows::new(limits);
    let mut skipped = SkippedParts::default();
    let book = AddressBook::read(text, &mut rows)?;
    // `pending` holds a line with a stack until its counts have been read. They are in the following line that starts with `t*`, which
    // means all threads. Other lines with counts are ignored, because they hold totals for the whole file or for a single thread.
    let mut pending: Option<(usize, &str)> = None;
    for (at, line) in lines.take_while(|(_, line)| *line != "MAPPED_LIBRARIES:") {
        if line.starts_with(HEADER) {
            skipped.report(format!("another profile begins in line {at} and was left out: send each file separately"));
            break;
        } else if let Some(addresses) = line.strip_prefix('@') {
            if let Some((at, _)) = pending.replace((at, addresses)) {
                skipped.add_line(at);
            }
        } else if let Some(values) = counts(line)
            && let Some((at, addresses)) = pending.take()
        {
            let addresses: Option<Vec<u64>> = addresses.split_whitespace().map(hex).collect();
            let invalid =
                || FormatError::malformed(format!("not a jemalloc heap file: line {at} is not a list of addresses"));
            let stack = book.stack(&addresses.ok_or_else(invalid)?, &mut rows, limits)?;
            rows.add(stack, Vec::new(), &values[if has_allocations { 0 } else { 2 }..])?;
        }
    }
    if let Some((at, _)) = pending {
        skipped.add_line(at);
    }
    let tables =
        rows.finish(&ProfileHeader { time_nanos: source.from_ns, ..heap_samples::head(rate, has_allocations) })?;
    let mut decoded = DecodedRequestBody { skipped: skipped.messages(), ..DecodedRequestBody::default() };
    if tables.sample_count() > 0 {
        let labels: &[_] = if has_allocations { &[(label_name::CONVERT_TO_DELTAS_LABEL, "true")] } else { &[] };
        let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
        decoded.series.push(source.series_from_tables(service, "memory", labels, tables));
        decoded.warnings.extend(book.names.is_empty().then(|| NO_NAMES.to_owned()));
    }
    Ok(decoded)
}

fn hex(word: &str) -> Option<u64> {
    u64::from_str_radix(word.strip_prefix("0x").or_else(|| word.strip_prefix("0X")).unwrap_or(word), 16).ok()
}

impl<'a> AddressBook<'a> {
    fn read(text: &'a str, rows: &mut Rows) -> Result<Self, DecodeError> {
        let mut book = Self::default();
        for (_, line) in content(text).take_while(|(_, line)| !line.starts_with(HEADER)) {
            let Some((address, names)) = line.split_once(char::is_whitespace) else { continue };
            // Skip addresses without a name. For those, jeprof writes the address again in place of the name.
            let Some(address) = hex(address).filter(|_| !names.trim_start().starts_with("0x")) else { continue };
            let names = split_inlined(names.trim_start());
            let is_allocator = names
                .iter()
                .any(|name| ALLOCATOR.contains(&name.trim_start_matches("_rjem_").trim_start_matches("je_")));
            let frames =
                names.iter().rev().map(|name| rows.frames.intern_name(name.as_bytes())).collect::<Result<_, _>>()?;
            book.names.insert(address, (frames, is_allocator));
        }
        let map = content(text).skip_while(|(_, line)| *line != "MAPPED_LIBRARIES:");
        book.mappings = map.filter_map(|(_, line)| Mapping::read(line)).collect();
        book.mappings.sort_by_key(|mapping| mapping.start);
        Ok(book)
    }

    /// Resolves the addresses of a stack to frames, leaf first. The allocator's frames are omitted,
    /// so that the memory becomes the self cost of the calling function.
    fn stack(&self, addresses: &[u64], rows: &mut Rows, limits: DecodeLimits) -> Result<Vec<u32>, DecodeError> {
        // All addresses except the leaf are return addresses, which point behind the call instruction. If the call ends its function, they
        // point into the next function. Subtract 1 to get an address inside the call.
        let calls: Vec<u64> =
            addresses.iter().enumerate().map(|(at, address)| address.saturating_sub(u64::from(at > 0))).collect();
        let in_library = calls.iter().take_while(|call| self.mapping(**call).is_some_and(|(_, own)| own.is_allocator));
        let entry = calls.iter().position(|call| self.names.get(call).is_some_and(|(_, is_allocator)| *is_allocator));
        let first = in_library.count().max(entry.map_or(0, |entry| entry + 1)).min(calls.len().saturating_sub(1));
        let mut stack = Vec::new();
        for call in &calls[first..] {
            match (self.names.get(call), self.mapping(*call)) {
                (Some((frames, _)), _) => stack.extend(frames),
                (None, Some((at, mapping))) => {
                    let relative = (call - mapping.start).saturating_add(mapping.offset);
                    let path = rows.frames.intern_indexed_string(at, mapping.path)?;
                    stack.push(rows.frames.intern_address(
                        path,
                        0,
                        if *call < FIXED_BELOW { *call } else { relative },
                    )?);
                }
                (None, None) => stack.push(rows.frames.intern_name(format!("{call:#x}").as_bytes())?),
            }
            if stack.len() > limits.bytes_max {
                return Err(DecodeError::TooLarge { limit: limits.bytes_max });
            }
        }
        Ok(stack)
    }

    fn mapping(&self, address: u64) -> Option<(usize, &Mapping<'a>)> {
        let at = self.mappings.partition_point(|mapping| mapping.start <= address).checked_sub(1)?;
        Some((at, &self.mappings[at])).filter(|(_, mapping)| address < mapping.end)
    }
}

/// Splits `outer--inner` into its functions, and removes the `<address>` that jeprof appends to
/// names. The number of splits is limited to bound the work per address.
fn split_inlined(names: &str) -> Vec<&str> {
    const INLINED_MAX: usize = 256;
    let mut all = Vec::new();
    let mut start = 0;
    for (at, _) in names.match_indices("--").filter(|(at, _)| !names[..*at].ends_with("operator")).take(INLINED_MAX) {
        all.push(&names[start..at]);
        start = at + 2;
    }
    all.push(&names[start..]);
    for name in &mut all {
        let address = name.strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
        *name =
            address.filter(|(_, address)| address.len() >= 8 && hex(address).is_some()).map_or(name, |(own, _)| own);
    }
    all
}

impl<'a> Mapping<'a> {
    /// Parses `start-end permissions offset device inode path`. `None` for memory that is not
    /// backed by a file.
    fn read(line: &'a str) -> Option<Self> {
        let mut rest = line;
        let mut word = || {
            let (word, after) = rest.split_once(char::is_whitespace)?;
            rest = after.trim_start();
            Some(word)
        };
        let (start, end) = word()?.split_once('-')?;
        let _ = word()?;
        let offset = word()?;
        let _ = word()?;
        let _ = word()?;
        let is_allocator = rest.contains("libjemalloc");
        Some(Self { start: hex(start)?, end: hex(end)?, offset: hex(offset)?, path: rest, is_allocator })
    }
}

#[cfg(test)]
mod tests;
