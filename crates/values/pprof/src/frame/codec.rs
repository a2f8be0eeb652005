//! The binary encoding of a profile frame, as sent to ingesters and stored in the write-ahead log. This layer adds no compression and no
//! checksum.
//!
//! The layout is a version byte, the header (size, id, service name, time), the strings, and then the arrays in the order of [`ProfileFrame`].
//! Numbers are LEB128. Sequences are delta-encoded, and numbers that may be negative are zigzag-encoded.
//!
//! A count precedes its items. The reader accepts it only if the remaining bytes could hold that many items, so a forged count cannot cause
//! a large allocation.

use flamelake_model::varint::unzigzag;
use flamelake_model::{ErrorCode, HasErrorCode, ProfileId};

use super::{Function, Line, Location, Mapping, ProfileFrame, SameLabelSampleRange, StringTable, ValueType, deltas};
use crate::reader::ProtobufReader;

/// The version of a frame without a size, which every release can read.
pub(super) const FIRST_VERSION: u8 = 1;
/// In this version, four little-endian bytes of [`ProfileFrame::received_bytes`] follow the version byte.
pub(super) const VERSION_WITH_SIZE: u8 = 2;

/// Why bytes could not be decoded as a profile frame, the form in which a profile is sent to an ingester.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProfileFrameError {
    /// The bytes were written by a newer release, or are not a profile frame at all.
    #[error(
        "cannot read a profile in version {found} of Flamelake's internal encoding, because this release supports only versions up to {}. If a newer release wrote the profile, upgrade this server; otherwise the data is damaged",
        VERSION_WITH_SIZE
    )]
    Version {
        /// The version byte that was read.
        found: u8,
    },
    /// The bytes are truncated or inconsistent.
    #[error("cannot read a profile in Flamelake's internal encoding, because the data is damaged: {0}")]
    Damaged(&'static str),
}

impl HasErrorCode for ProfileFrameError {
    fn code(&self) -> ErrorCode {
        ErrorCode::DataLoss
    }
}

/// The id, service name and time of a profile in the encoding that is sent to ingesters. They can be read without decoding the samples and
/// symbols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileFrameHeader<'a> {
    /// Id of the profile.
    pub id: ProfileId,
    /// The service name, by which stored data is partitioned.
    pub service_name: &'a str,
    /// Time of the profile in nanoseconds.
    pub time_ns: i64,
    /// See [`ProfileFrame::received_bytes`].
    pub received_bytes: u32,
}

impl ProfileFrame {
    /// Decodes a profile that [`encode`](Self::encode) wrote. Checks that every index is in range, but not that the stacks are distinct.
    ///
    /// # Errors
    /// If the format version is unknown or the bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, ProfileFrameError> {
        let mut input = Input::new(bytes);
        let frame = Self::decode_all(&mut input).map_err(|what| input.error(what))?;
        if input.reader.is_empty() {
            Ok(frame)
        } else {
            Err(ProfileFrameError::Damaged("unexpected bytes follow the end of the encoded profile"))
        }
    }

    /// Reads only the header.
    ///
    /// # Errors
    /// If the version is unknown or the header is damaged.
    pub fn peek_header(bytes: &[u8]) -> Result<ProfileFrameHeader<'_>, ProfileFrameError> {
        let mut input = Input::new(bytes);
        input.header().map_err(|what| input.error(what))
    }

    fn decode_all(input: &mut Input<'_>) -> Result<Self, Fault> {
        let ProfileFrameHeader { id, service_name: header_service, time_ns, received_bytes } = input.header()?;
        let duration_ns = input.signed()?;
        let period = input.signed()?;
        let strings = decode_strings(input)?;
        let texts = strings.len();
        let service_name = input.index(texts, STRING)?;
        if strings.get(service_name) != header_service {
            return Err("the service name in the header of the encoded profile differs from the one in its body");
        }
        let name = input.index(texts, STRING)?;
        let period_type = input.value_type(texts)?;
        let sample_types = input.items(2, |input| input.value_type(texts))?;
        let mappings = input.items(MAPPING_BYTES_MIN, |input| decode_mapping(input, texts))?;
        let functions = decode_functions(input, texts)?;
        let (locations, lines) = decode_locations(input, mappings.len(), functions.len())?;
        let (stack_locations, stack_ends) = decode_stacks(input, locations.len())?;
        let mut frame = Self {
            id,
            time_ns,
            duration_ns,
            period,
            received_bytes,
            strings,
            service_name,
            name,
            period_type,
            sample_types,
            mappings,
            functions,
            locations,
            lines,
            stack_locations,
            stack_ends,
            groups: Vec::new(),
            sample_stacks: Vec::new(),
            sample_values: Vec::new(),
            sample_spans: Vec::new(),
            sample_traces: Vec::new(),
        };
        frame.decode_groups(input)?;
        frame.decode_samples(input)?;
        Ok(frame)
    }

    fn decode_groups(&mut self, input: &mut Input<'_>) -> Result<(), Fault> {
        let texts = self.strings.len();
        let mut end = 0u32;
        self.groups = input.items(2, |input| {
            let labels = input.items(2, |input| Ok((input.index(texts, STRING)?, input.index(texts, STRING)?)))?;
            let samples_start = end;
            let samples = u32::try_from(input.number()?).map_err(|_| SAMPLES)?;
            end = end.checked_add(samples).ok_or(SAMPLES)?;
            Ok(SameLabelSampleRange { labels, samples_start, samples_end: end })
        })?;
        Ok(())
    }

    fn decode_samples(&mut self, input: &mut Input<'_>) -> Result<(), Fault> {
        let mut expected = 0;
        let stacks = self.stack_ends.len();
        self.sample_stacks = input.items(1, |input| {
            let stack =
                add_delta(expected, input.number()?, stacks).ok_or("a sample refers to a stack that does not exist")?;
            expected = stack + 1;
            Ok(stack)
        })?;
        let samples = self.sample_stacks.len();
        if self.groups.last().map_or(0, |group| group.samples_end as usize) != samples {
            return Err(SAMPLES);
        }
        let values = samples.checked_mul(self.sample_types.len()).ok_or(SAMPLES)?;
        self.sample_values = input.exactly(values, 1, |input| {
            i64::try_from(input.reader.read_typically_long_varint()?).map_err(|_| "a value is negative")
        })?;
        let flags = input.byte()?;
        if flags & 1 != 0 {
            self.sample_spans = input.exactly(samples, 8, |input| Ok(u64::from_le_bytes(input.array()?)))?;
        }
        if flags & 2 != 0 {
            self.sample_traces = input.exactly(samples, 16, |input| input.array())?;
        }
        if flags > 3 { Err("the flags for span and trace ids have an unknown bit set") } else { Ok(()) }
    }
}

type Fault = &'static str;

const STRING: Fault = "a string index is out of range";
const SAMPLES: Fault = "the groups and the samples do not match";
const MAPPING_BYTES_MIN: usize = 6;

fn decode_strings(input: &mut Input<'_>) -> Result<StringTable, Fault> {
    let mut end = 0u32;
    let ends = input.items(1, |input| {
        let len = u32::try_from(input.number()?).map_err(|_| STRING)?;
        end = end.checked_add(len).ok_or(STRING)?;
        Ok(end)
    })?;
    let text = std::str::from_utf8(input.reader.bytes()?).map_err(|_| "a string is not valid UTF-8")?;
    if text.len() != end as usize || ends.iter().any(|end| !text.is_char_boundary(*end as usize)) {
        return Err("the text of the string table cannot be split into strings of the declared lengths");
    }
    if ends.first() != Some(&0) {
        return Err("the first entry of the string table must be the empty string, but is not");
    }
    Ok(StringTable { text: text.to_owned(), ends })
}

fn decode_mapping(input: &mut Input<'_>, texts: usize) -> Result<Mapping, Fault> {
    let mut mapping = Mapping {
        memory_start: input.number()?,
        memory_limit: input.number()?,
        file_offset: input.number()?,
        filename: input.index(texts, STRING)?,
        build_id: input.index(texts, STRING)?,
        ..Mapping::default()
    };
    let flags = input.byte()?;
    mapping.has_functions = flags & 1 != 0;
    mapping.has_filenames = flags & 2 != 0;
    mapping.has_line_numbers = flags & 4 != 0;
    mapping.has_inline_frames = flags & 8 != 0;
    Ok(mapping)
}

fn decode_functions(input: &mut Input<'_>, texts: usize) -> Result<Vec<Function>, Fault> {
    let mut functions = vec![Function::default(); input.count(4)?];
    let mut reader = input.reader;
    let mut last = Function::default();
    for function in &mut functions {
        let name = reader.varint()?;
        let system_name = reader.varint()?;
        let filename = reader.short_varint()?;
        let start_line = reader.short_varint()?;
        let name = add_delta(last.name, name, texts).ok_or(STRING)?;
        let system_name = add_delta(name, system_name, texts).ok_or(STRING)?;
        let filename = add_delta(last.filename, filename, texts).ok_or(STRING)?;
        last = Function { name, system_name, filename, start_line: unzigzag(start_line) };
        *function = last;
    }
    input.reader = reader;
    Ok(functions)
}

fn decode_locations(
    input: &mut Input<'_>,
    mappings: usize,
    functions: usize,
) -> Result<(Vec<Location>, Vec<Line>), Fault> {
    const LINES: Fault = "the profile's locations contain a different number of source lines than the profile declares";
    let mut locations = vec![Location::default(); input.count(3)?];
    let mut lines = vec![Line::default(); input.count(2)?];
    let mut reader = input.reader;
    let mut address = 0u64;
    let mut last = Line::default();
    let mut lines_end = 0;
    for location in &mut locations {
        let mapping = reader.varint()?;
        let address_delta = reader.read_typically_long_varint()?;
        let of_location = reader.varint()?;
        if mapping >= mappings as u64 {
            return Err("a location refers to a mapping that does not exist");
        }
        address = address.wrapping_add_signed(unzigzag(address_delta));
        let lines_start = lines_end;
        for _ in 0..of_location >> 1 {
            let function = reader.short_varint()?;
            let line = reader.short_varint()?;
            let function = add_delta(last.function, function, functions)
                .ok_or("a line refers to a function that does not exist")?;
            last = Line { function, line: last.line.wrapping_add(unzigzag(line)) };
            *lines.get_mut(lines_end as usize).ok_or(LINES)? = last;
            lines_end += 1;
        }
        let is_folded = of_location & 1 != 0;
        *location = Location { mapping: mapping as u32, address, is_folded, lines_start, lines_end };
    }
    input.reader = reader;
    if lines_end as usize == lines.len() { Ok((locations, lines)) } else { Err(LINES) }
}

/// Returns the index that is a zigzag-encoded `delta` away from `base`, if it is below `len`.
#[inline(always)]
fn add_delta(base: u32, delta: u64, len: usize) -> Option<u32> {
    let index = u64::from(base).wrapping_add_signed(unzigzag(delta));
    // `Input::count` keeps the length of every table within 32 bits.
    (index < len as u64).then_some(index as u32)
}

fn decode_stacks(input: &mut Input<'_>, locations: usize) -> Result<(Vec<u32>, Vec<u32>), Fault> {
    const STACKS: Fault = "the stacks and their lengths do not match";
    let count = input.number()?;
    let total = input.count(1)?;
    let mut end = 0u32;
    let ends = input.counted_items(count, 1, |input| {
        let len = u32::try_from(input.number()?).map_err(|_| STACKS)?;
        end = end.checked_add(len).ok_or(STACKS)?;
        Ok(end)
    })?;
    if end as usize != total {
        return Err(STACKS);
    }
    let stacks = deltas::read(&mut input.reader, total, locations)?;
    Ok((stacks, ends))
}

/// A cursor over an encoded profile. If the profile has an unknown format version, the cursor remembers that version for the error message.
struct Input<'a> {
    reader: ProtobufReader<'a>,
    unknown_version: Option<u8>,
}

impl<'a> Input<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        Self { reader: ProtobufReader::new(bytes), unknown_version: None }
    }

    fn error(&self, what: Fault) -> ProfileFrameError {
        self.unknown_version.map_or(ProfileFrameError::Damaged(what), |found| ProfileFrameError::Version { found })
    }

    fn header(&mut self) -> Result<ProfileFrameHeader<'a>, Fault> {
        let received_bytes = match self.byte()? {
            FIRST_VERSION => 0,
            VERSION_WITH_SIZE => u32::from_le_bytes(self.array()?),
            unknown => {
                self.unknown_version = Some(unknown);
                return Err("the format version of the encoded profile is not supported");
            }
        };
        let id = ProfileId(self.array()?);
        let service_name = std::str::from_utf8(self.reader.bytes()?).map_err(|_| "the service name is not UTF-8")?;
        Ok(ProfileFrameHeader { id, service_name, time_ns: self.signed()?, received_bytes })
    }

    fn byte(&mut self) -> Result<u8, Fault> {
        self.array::<1>().map(|[byte]| byte)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let (array, rest) = self.reader.rest.split_first_chunk::<N>().ok_or("the encoded profile is cut short")?;
        self.reader.rest = rest;
        Ok(*array)
    }

    #[inline(always)]
    fn number(&mut self) -> Result<u64, Fault> {
        self.reader.varint()
    }

    #[inline(always)]
    fn signed(&mut self) -> Result<i64, Fault> {
        self.reader.varint().map(unzigzag)
    }

    /// Reads an index and checks that it is below `len`.
    #[inline(always)]
    fn index(&mut self, len: usize, fault: Fault) -> Result<u32, Fault> {
        let at = self.number()?;
        if at < len as u64 && at <= u64::from(u32::MAX) { Ok(at as u32) } else { Err(fault) }
    }

    fn value_type(&mut self, texts: usize) -> Result<ValueType, Fault> {
        Ok(ValueType { kind: self.index(texts, STRING)?, unit: self.index(texts, STRING)? })
    }

    /// Reads a count and checks that the remaining bytes can hold that many items of at least `bytes_min` each.
    fn count(&mut self, bytes_min: usize) -> Result<usize, Fault> {
        let count = self.number()?;
        self.check_count(count, bytes_min)
    }

    fn check_count(&self, count: u64, bytes_min: usize) -> Result<usize, Fault> {
        let most = (self.reader.rest.len() / bytes_min).min(u32::MAX as usize);
        usize::try_from(count)
            .ok()
            .filter(|count| *count <= most)
            .ok_or("a list declares more items than the remaining bytes can hold")
    }

    fn items<T>(&mut self, bytes_min: usize, item: impl FnMut(&mut Self) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
        let count = self.number()?;
        self.counted_items(count, bytes_min, item)
    }

    fn counted_items<T>(
        &mut self,
        count: u64,
        bytes_min: usize,
        item: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        let count = self.check_count(count, bytes_min)?;
        self.exactly(count, bytes_min, item)
    }

    fn exactly<T>(
        &mut self,
        count: usize,
        bytes_min: usize,
        mut item: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        let count = self.check_count(count as u64, bytes_min)?;
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }
}
