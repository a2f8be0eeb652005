//! Scans the pprof wire format in one pass into flat arrays, which are reused between profiles. It builds no object tree.
//!
//! Tables may come in any order, repeated numbers may be packed or not, and unknown fields may appear anywhere. If a scalar field is
//! repeated, the last value wins. This module checks only the wire format; `validate` checks the content.

mod usual;

use fearless_simd::Level;

use crate::error::DecodeError;
use crate::reader::{ProtobufErrorMessage, ProtobufReader, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};
use crate::short_varints;
use crate::stack_ids::StackIds;

/// The memory of the parsed tables is checked against its limit each time this many bytes of input have been scanned.
const CHECK_EVERY_BYTES: usize = 64 << 10;
/// Maximum bytes of memory for the parsed tables per byte of input. Real profiles need up to 7. Hostile input could need far more, because
/// an empty entry of two bytes can occupy 64 bytes in memory.
const TABLE_BYTES_PER_INPUT_BYTE: usize = 10;

/// The offset and length of a string in the pprof message. An offset past the end of the message refers to a second buffer, which holds
/// strings that were added or rewritten.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) len: u32,
}

/// A pprof `ValueType`: the string indexes of a type and its unit, not yet validated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawValueType {
    pub(crate) kind: i64,
    pub(crate) unit: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawMapping {
    pub(crate) id: u64,
    pub(crate) memory_start: u64,
    pub(crate) memory_limit: u64,
    pub(crate) file_offset: u64,
    pub(crate) filename: i64,
    pub(crate) build_id: i64,
    pub(crate) has_functions: bool,
    pub(crate) has_filenames: bool,
    pub(crate) has_line_numbers: bool,
    pub(crate) has_inline_frames: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RawFunction {
    pub(crate) id: u64,
    pub(crate) name: i64,
    pub(crate) system_name: i64,
    pub(crate) filename: i64,
    pub(crate) start_line: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RawLine {
    pub(crate) function_id: u64,
    pub(crate) line: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawLocation {
    pub(crate) id: u64,
    pub(crate) mapping_id: u64,
    pub(crate) address: u64,
    pub(crate) is_folded: bool,
    pub(crate) lines_start: u32,
    pub(crate) lines_end: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawLabel {
    pub(crate) key: u32,
    /// String index of the value. 0 for a numeric label.
    pub(crate) str: u32,
}

/// A pprof `Sample`, as ranges into the profile's flat arrays of locations, values and labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawSample {
    pub(crate) locations_start: u32,
    pub(crate) locations_end: u32,
    pub(crate) values_start: u32,
    pub(crate) values_end: u32,
    pub(crate) labels_start: u32,
    pub(crate) labels_end: u32,
}

/// A pprof message that was scanned into flat arrays but not yet validated. Only the location ids
/// in stacks are resolved to indexes.
#[derive(Clone, Debug, Default)]
pub struct ScannedProfile {
    pub(crate) strings: Vec<Span>,
    pub(crate) sample_types: Vec<RawValueType>,
    pub(crate) mappings: Vec<RawMapping>,
    pub(crate) functions: Vec<RawFunction>,
    pub(crate) locations: Vec<RawLocation>,
    pub(crate) lines: Vec<RawLine>,
    /// For each line that has a column number: its index in `lines`, and the column. Columns are needed only for the source maps of
    /// JavaScript, and are not stored.
    pub(crate) line_columns: Vec<(u32, u32)>,
    pub(crate) samples: Vec<RawSample>,
    /// Location indexes, leaf first. `ABSENT` where the id matches no location.
    pub(crate) stack_locations: Vec<u32>,
    pub(crate) values: Vec<i64>,
    pub(crate) labels: Vec<RawLabel>,
    /// The index in `labels` and the value of each numeric label.
    pub(crate) label_numbers: Vec<(usize, u64)>,
    pub(crate) time_nanos: i64,
    pub(crate) duration_nanos: i64,
    pub(crate) period_type: RawValueType,
    pub(crate) period: i64,
    pub(crate) default_sample_type: i64,
    /// String index of the regular expression for the functions to remove from stacks.
    /// `keep_frames` lists the exceptions. See `prune`.
    pub(crate) drop_frames: i64,
    pub(crate) keep_frames: i64,
    stack_ids: StackIds,
}

impl RawSample {
    #[inline(always)]
    pub(crate) fn locations(&self) -> std::ops::Range<usize> {
        self.locations_start as usize..self.locations_end as usize
    }

    #[inline(always)]
    pub(crate) fn values(&self) -> std::ops::Range<usize> {
        self.values_start as usize..self.values_end as usize
    }

    #[inline(always)]
    pub(crate) fn labels(&self) -> std::ops::Range<usize> {
        self.labels_start as usize..self.labels_end as usize
    }
}

impl RawLocation {
    #[inline(always)]
    pub(crate) fn lines(&self) -> std::ops::Range<usize> {
        self.lines_start as usize..self.lines_end as usize
    }
}

impl ScannedProfile {
    /// Scans a message of less than 4 GiB, replacing the previous content and reusing its memory.
    ///
    /// # Errors
    /// [`DecodeError::Wire`] if the bytes are not a valid protobuf encoding of a profile.
    pub fn scan(&mut self, message: &[u8]) -> Result<(), DecodeError> {
        if u32::try_from(message.len()).is_err() {
            return Err(DecodeError::TooMany("bytes"));
        }
        self.clear();
        let mut at = 0;
        while at < message.len() {
            let next_check = message.len().min(at + CHECK_EVERY_BYTES);
            while at < next_check {
                at = self.scan_usual_entries(message, at, next_check);
                let mut reader = ProtobufReader::new(&message[at..]);
                self.field(&mut reader, message).map_err(|what| DecodeError::Wire { what, at })?;
                at = message.len() - reader.rest.len();
            }
            if self.table_bytes() > message.len().saturating_mul(TABLE_BYTES_PER_INPUT_BYTE) + CHECK_EVERY_BYTES {
                let what = "its tables have far more entries than a real profile of this size, and most are empty";
                return Err(DecodeError::Malformed(what.to_owned()));
            }
        }
        // Samples may come before the locations that they use, so their ids can be resolved only now.
        self.stack_ids.resolve(&mut self.stack_locations, self.locations.iter().map(|location| location.id));
        Ok(())
    }

    fn table_bytes(&self) -> usize {
        size_of_val(&self.mappings[..])
            + size_of_val(&self.functions[..])
            + size_of_val(&self.locations[..])
            + size_of_val(&self.lines[..])
            + size_of_val(&self.samples[..])
            + size_of_val(&self.labels[..])
    }

    /// Number of samples.
    pub fn sample_count(&self) -> usize {
        self.samples.len()
    }

    /// The summed capacity of the largest arrays, counted in items rather than bytes. The decoder uses it to notice that a large profile
    /// has left too much memory allocated.
    pub(crate) fn capacity_items(&self) -> usize {
        self.samples.capacity()
            + self.stack_locations.capacity()
            + self.values.capacity()
            + self.labels.capacity()
            + self.locations.capacity()
            + self.strings.capacity()
    }

    fn clear(&mut self) {
        // Destructure without `..`, so that a new field cannot be forgotten and keep data from the previous profile.
        let Self {
            strings,
            sample_types,
            mappings,
            functions,
            locations,
            lines,
            samples,
            stack_locations,
            values,
            labels,
            label_numbers,
            line_columns,
            time_nanos,
            duration_nanos,
            period_type,
            period,
            default_sample_type,
            drop_frames,
            keep_frames,
            stack_ids,
        } = self;
        strings.clear();
        label_numbers.clear();
        line_columns.clear();
        sample_types.clear();
        mappings.clear();
        functions.clear();
        locations.clear();
        lines.clear();
        samples.clear();
        stack_locations.clear();
        stack_ids.clear();
        values.clear();
        labels.clear();
        *time_nanos = 0;
        *duration_nanos = 0;
        *period = 0;
        *default_sample_type = 0;
        *drop_frames = 0;
        *keep_frames = 0;
        *period_type = RawValueType::default();
    }

    #[inline(always)]
    fn field(&mut self, reader: &mut ProtobufReader<'_>, message: &[u8]) -> Result<(), ProtobufErrorMessage> {
        let (number, wire) = reader.read_tag()?;
        // The field numbers are those of pprof's `Profile` message. Field 2 is a sample.
        if number == 2 {
            let sample = reader.nested_message(wire)?;
            self.sample(sample, message, message.len() - reader.rest.len())
        } else {
            *reader = self.rare_field(*reader, message, number, wire)?;
            Ok(())
        }
    }

    /// Reads an infrequent field, or an entry that the module `usual` has left. Returns the reader positioned after it.
    #[inline(never)]
    fn rare_field<'a>(
        &mut self,
        mut reader: ProtobufReader<'a>,
        message: &[u8],
        number: u32,
        wire: u8,
    ) -> Result<ProtobufReader<'a>, ProtobufErrorMessage> {
        match number {
            1 => {
                let mut value_type = RawValueType::default();
                value_type.merge(reader.nested_message(wire)?)?;
                self.sample_types.push(value_type);
            }
            3 => self.mappings.push(mapping(reader.nested_message(wire)?)?),
            4 => self.location(reader.nested_message(wire)?)?,
            5 => self.functions.push(function(reader.nested_message(wire)?)?),
            6 => {
                let len = reader.nested_message(wire)?.rest.len() as u32;
                let start = (message.len() - reader.rest.len()) as u32 - len;
                self.strings.push(Span { start, len });
            }
            7 => self.drop_frames = reader.varint_field(wire)? as i64,
            8 => self.keep_frames = reader.varint_field(wire)? as i64,
            9 => self.time_nanos = reader.varint_field(wire)? as i64,
            10 => self.duration_nanos = reader.varint_field(wire)? as i64,
            11 => self.period_type.merge(reader.nested_message(wire)?)?,
            12 => self.period = reader.varint_field(wire)? as i64,
            13 => reader.repeated_varints(wire, drop)?,
            14 => self.default_sample_type = reader.varint_field(wire)? as i64,
            _ => reader.skip(number, wire)?,
        }
        Ok(reader)
    }

    /// Reads a sample that ends at offset `end` in `message`.
    #[inline(always)]
    fn sample(
        &mut self,
        mut reader: ProtobufReader<'_>,
        message: &[u8],
        end: usize,
    ) -> Result<(), ProtobufErrorMessage> {
        let mut sample = RawSample {
            locations_start: self.stack_locations.len() as u32,
            values_start: self.values.len() as u32,
            labels_start: self.labels.len() as u32,
            ..RawSample::default()
        };
        while !reader.is_empty() {
            let (number, wire) = reader.read_tag()?;
            match number {
                // Field 1 holds the location ids, packed or one by one. Field 2 holds the values, and field 3 a label.
                1 if wire == WIRE_TYPE_LENGTH_DELIMITED => {
                    let len = reader.bytes()?.len();
                    self.packed_ids(&message[end - reader.rest.len() - len - 1..], len)?;
                }
                1 => {
                    self.stack_locations.push(self.stack_ids.placeholder(reader.varint_field(wire)?));
                    reader.rest = short_varints::read_unpacked(reader.rest, 1, &mut self.stack_locations);
                }
                2 => reader.repeated_varints(wire, |value| self.values.push(value as i64))?,
                3 => {
                    let (label, value) = label(reader.nested_message(wire)?)?;
                    if value != 0 && label.str == 0 {
                        self.label_numbers.push((self.labels.len(), value));
                    }
                    self.labels.push(label);
                }
                _ => reader.skip(number, wire)?,
            }
        }
        sample.locations_end = self.stack_locations.len() as u32;
        sample.values_end = self.values.len() as u32;
        sample.labels_end = self.labels.len() as u32;
        self.samples.push(sample);
        Ok(())
    }

    /// Reads the packed location ids in `bytes[1..=len]`. `bytes` also includes the data before and after them, because the vectorised
    /// decoder reads beyond both ends.
    #[inline(never)]
    fn packed_ids(&mut self, bytes: &[u8], len: usize) -> Result<(), ProtobufErrorMessage> {
        if !short_varints::read(Level::new(), bytes, len, &mut self.stack_locations) {
            let mut ids = ProtobufReader::new(&bytes[1..=len]);
            while !ids.is_empty() {
                self.stack_locations.push(self.stack_ids.placeholder(ids.varint()?));
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn location(&mut self, mut reader: ProtobufReader<'_>) -> Result<(), ProtobufErrorMessage> {
        let mut location = RawLocation { lines_start: self.lines.len() as u32, ..RawLocation::default() };
        while !reader.is_empty() {
            let (number, wire) = reader.read_tag()?;
            match number {
                1 => location.id = reader.varint_field(wire)?,
                2 => location.mapping_id = reader.varint_field(wire)?,
                3 => location.address = reader.varint_field(wire)?,
                4 => self.line(reader.nested_message(wire)?)?,
                5 => location.is_folded = reader.varint_field(wire)? != 0,
                _ => reader.skip(number, wire)?,
            }
        }
        location.lines_end = self.lines.len() as u32;
        self.locations.push(location);
        Ok(())
    }

    #[inline(always)]
    fn line(&mut self, mut reader: ProtobufReader<'_>) -> Result<(), ProtobufErrorMessage> {
        let mut line = RawLine::default();
        let mut column = 0;
        while !reader.is_empty() {
            match reader.read_tag()? {
                (1, wire) => line.function_id = reader.varint_field(wire)?,
                (2, wire) => line.line = reader.varint_field(wire)? as i64,
                (3, WIRE_TYPE_VARINT) => column = reader.varint()?,
                (number, wire) => reader.skip(number, wire)?,
            }
        }
        self.add_column(column);
        self.lines.push(line);
        Ok(())
    }

    /// Records the column of the line that is added next, if it has one.
    fn add_column(&mut self, column: u64) {
        if let Ok(column @ 1..) = u32::try_from(column) {
            self.line_columns.push((self.lines.len() as u32, column));
        }
    }
}

impl RawValueType {
    fn merge(&mut self, mut reader: ProtobufReader<'_>) -> Result<(), ProtobufErrorMessage> {
        while !reader.is_empty() {
            let (number, wire) = reader.read_tag()?;
            match number {
                1 => self.kind = reader.varint_field(wire)? as i64,
                2 => self.unit = reader.varint_field(wire)? as i64,
                _ => reader.skip(number, wire)?,
            }
        }
        Ok(())
    }
}

/// Narrows a string index to 32 bits. An index that does not fit becomes a value that is still out of range, so that validation rejects it.
fn text_index(at: i64) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}

#[inline(always)]
fn label(mut reader: ProtobufReader<'_>) -> Result<(RawLabel, u64), ProtobufErrorMessage> {
    let mut label = RawLabel {
        key: text_index(reader.optional_int(1)?.unwrap_or(0) as i64),
        str: text_index(reader.optional_int(2)?.unwrap_or(0) as i64),
    };
    let mut value = reader.optional_int(3)?.unwrap_or(0);
    while !reader.is_empty() {
        let (number, wire) = reader.read_tag()?;
        match number {
            1 => label.key = text_index(reader.varint_field(wire)? as i64),
            2 => label.str = text_index(reader.varint_field(wire)? as i64),
            3 => value = reader.varint_field(wire)?,
            4 => drop(reader.varint_field(wire)?),
            _ => reader.skip(number, wire)?,
        }
    }
    Ok((label, value))
}

fn mapping(mut reader: ProtobufReader<'_>) -> Result<RawMapping, ProtobufErrorMessage> {
    let mut mapping = RawMapping::default();
    while !reader.is_empty() {
        let (number, wire) = reader.read_tag()?;
        match number {
            1 => mapping.id = reader.varint_field(wire)?,
            2 => mapping.memory_start = reader.varint_field(wire)?,
            3 => mapping.memory_limit = reader.varint_field(wire)?,
            4 => mapping.file_offset = reader.varint_field(wire)?,
            5 => mapping.filename = reader.varint_field(wire)? as i64,
            6 => mapping.build_id = reader.varint_field(wire)? as i64,
            7 => mapping.has_functions = reader.varint_field(wire)? != 0,
            8 => mapping.has_filenames = reader.varint_field(wire)? != 0,
            9 => mapping.has_line_numbers = reader.varint_field(wire)? != 0,
            10 => mapping.has_inline_frames = reader.varint_field(wire)? != 0,
            _ => reader.skip(number, wire)?,
        }
    }
    Ok(mapping)
}

#[inline(always)]
fn function(mut reader: ProtobufReader<'_>) -> Result<RawFunction, ProtobufErrorMessage> {
    let mut function = RawFunction::default();
    while !reader.is_empty() {
        let (number, wire) = reader.read_tag()?;
        match number {
            1 => function.id = reader.varint_field(wire)?,
            2 => function.name = reader.varint_field(wire)? as i64,
            3 => function.system_name = reader.varint_field(wire)? as i64,
            4 => function.filename = reader.varint_field(wire)? as i64,
            5 => function.start_line = reader.varint_field(wire)? as i64,
            _ => reader.skip(number, wire)?,
        }
    }
    Ok(function)
}
