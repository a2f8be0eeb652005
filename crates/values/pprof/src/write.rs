//! Encodes a builder as `google.v1.Profile`. Only symbols that samples use are written, ids are dense from 1, and `string_table[0]` is
//! empty.

use std::ops::Range;

use flamelake_model::varint::put_varint;

use crate::coverage::ProfileTimeMetadata;
use crate::id_map::ABSENT;
use crate::merge::{PprofBuilder, PprofMetadata};
use crate::reader::{ProtobufErrorMessage, ProtobufReader};
use crate::stack_tree::EMPTY_STACK;

/// The estimated encoded size of a sample without its stack, of a location without its lines, of a line, and of a function.
const ROW_BYTES: usize = 14;

impl PprofBuilder {
    /// Encodes the samples as an uncompressed pprof message, which is empty if there are no samples. Pass `meta` for a final query result.
    /// Pass `None` for a partial result, which another builder will read with [`merge_encoded`](Self::merge_encoded).
    pub fn encode(&self, meta: Option<&PprofMetadata>) -> Vec<u8> {
        if self.is_empty() { Vec::new() } else { Writer::new(self).write(meta) }
    }

    /// Estimates the size of the result of [`encode`](Self::encode). Deep stacks make it much larger than the builder.
    pub fn estimate_encoded_bytes(&self) -> usize {
        let rows = self.sample_count() + self.locations.len() + self.lines.len() + self.functions.len();
        self.tree.count_frames() * varint_bytes(self.locations.len()) + rows * ROW_BYTES + self.strings.memory_bytes()
    }
}

/// Whether [`try_append_pprof_metadata`] accepts a profile in which a location has no function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsymbolisedLocationPolicy {
    /// Such locations stay as they are.
    Keep,
    /// Such locations must be given names, so the profile has to be encoded again.
    RequireReencoding,
}

/// The metadata cannot be appended to the encoded profile. Decode the profile into a [`PprofBuilder`] and encode it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReencodingRequired;

/// Appends the profile-level fields, such as the sample type, to a pprof message that was encoded without them. This completes a query
/// result much more cheaply than decoding it and encoding it again.
///
/// # Errors
/// Returns [`ReencodingRequired`] and leaves the bytes unchanged in these cases:
/// - The profile is empty or malformed.
/// - A sample has the value 0.
/// - A location has no function, and `unsymbolised_policy` is [`UnsymbolisedLocationPolicy::RequireReencoding`].
pub fn try_append_pprof_metadata(
    encoded: &mut Vec<u8>,
    unsymbolised_policy: UnsymbolisedLocationPolicy,
    build_metadata: impl FnOnce(ProfileTimeMetadata) -> PprofMetadata,
) -> Result<(), ReencodingRequired> {
    let needs_names = unsymbolised_policy == UnsymbolisedLocationPolicy::RequireReencoding;
    let Ok(Some(TopLevelFields { coverage, coverage_bytes, strings })) = read_top_level(encoded, needs_names) else {
        return Err(ReencodingRequired);
    };
    let meta = build_metadata(coverage);
    let mut fields = Vec::new();
    let mut count = strings;
    put_meta(&mut fields, &meta, |text| {
        put_bytes(encoded, 6, text.as_bytes());
        count += 1;
        count - 1
    });
    // Remove the old time fields while inserting the new ones. Protobuf would let a later field win, but `go tool pprof` treats a repeated
    // time field as the start of a second profile.
    encoded.splice(coverage_bytes, fields);
    Ok(())
}

/// What [`try_append_pprof_metadata`] reads from an encoded pprof message before it appends the profile-level fields.
#[derive(Default)]
struct TopLevelFields {
    coverage: ProfileTimeMetadata,
    /// The byte range of the time, duration and period fields in the message. They must be adjacent, because a single splice replaces them.
    coverage_bytes: Range<usize>,
    /// The number of strings in the message's string table.
    strings: u64,
}

/// Reads the top-level fields of a message that a [`Writer`] produced, skipping the stacks. `None` if
/// [`try_append_pprof_metadata`] cannot handle the message.
fn read_top_level(encoded: &[u8], needs_names: bool) -> Result<Option<TopLevelFields>, ProtobufErrorMessage> {
    let mut reader = ProtobufReader::new(encoded);
    let mut top_level = TopLevelFields::default();
    let mut has_samples = false;
    while !reader.is_empty() {
        let start = encoded.len() - reader.rest.len();
        match reader.read_tag()? {
            (2, wire) => {
                let mut sample = reader.nested_message(wire)?;
                sample.optional_message(1)?;
                if sample.optional_message(2)?.is_none_or(|value| value.rest == [0]) {
                    return Ok(None);
                }
                has_samples = true;
            }
            (4, wire) if needs_names => {
                let mut location = reader.nested_message(wire)?;
                for field in 1..=3 {
                    location.optional_int(field)?;
                }
                if location.optional_message(4)?.is_none() {
                    return Ok(None);
                }
            }
            (number @ 3..=6, wire) => {
                reader.nested_message(wire)?;
                top_level.strings += u64::from(number == 6);
            }
            (number @ (9 | 10 | 12), wire) if [0, start].contains(&top_level.coverage_bytes.end) => {
                let TopLevelFields {
                    coverage: ProfileTimeMetadata { time_nanos, duration_nanos, period },
                    coverage_bytes: bytes,
                    ..
                } = &mut top_level;
                *match number {
                    9 => time_nanos,
                    10 => duration_nanos,
                    _ => period,
                } = reader.varint_field(wire)? as i64;
                *bytes = if bytes.end == 0 { start } else { bytes.start }..encoded.len() - reader.rest.len();
            }
            _ => return Ok(None),
        }
    }
    Ok(has_samples.then_some(top_level))
}

/// Writes the profile-level fields. `add_text` appends a string that is not empty to the string table, and returns its index.
fn put_meta<'a>(out: &mut Vec<u8>, meta: &'a PprofMetadata, mut add_text: impl FnMut(&'a str) -> u64) {
    let mut value_type = |(kind, unit): &'a (String, String)| {
        let [kind, unit] = [kind, unit].map(|text| if text.is_empty() { 0 } else { add_text(text) });
        let mut message = Vec::new();
        put_int(&mut message, 1, kind);
        put_int(&mut message, 2, unit);
        (kind, message)
    };
    let (default_type, sample_type) = value_type(&meta.sample_type);
    let (_, period_type) = value_type(&meta.period_type);
    put_bytes(out, 1, &sample_type);
    put_int(out, 9, meta.time_nanos as u64);
    put_int(out, 10, meta.duration_nanos as u64);
    put_bytes(out, 11, &period_type);
    put_int(out, 12, meta.period as u64);
    put_int(out, 14, default_type);
}

/// The state for encoding a [`PprofBuilder`]. Its arrays map the builder's indexes to the ids in the output. Entries that no sample uses
/// map to [`ABSENT`].
struct Writer<'a> {
    builder: &'a PprofBuilder,
    /// The samples and their callers, in preorder.
    stacks: Vec<u32>,
    locations: Vec<u32>,
    functions: Vec<u32>,
    mappings: Vec<u32>,
    strings: Vec<u32>,
    table: Vec<&'a str>,
    out: Vec<u8>,
    scratch: Vec<u8>,
    inner: Vec<u8>,
}

impl<'a> Writer<'a> {
    fn new(builder: &'a PprofBuilder) -> Self {
        let is_used = builder.tree.mark_used();
        let mut writer = Self {
            builder,
            stacks: builder.tree.list_in_preorder(&is_used),
            locations: vec![ABSENT; builder.locations.len()],
            functions: vec![ABSENT; builder.functions.len()],
            mappings: vec![ABSENT; builder.mappings.len()],
            strings: vec![ABSENT; builder.strings.len()],
            table: vec![""],
            out: Vec::with_capacity(builder.estimate_encoded_bytes()),
            scratch: Vec::new(),
            inner: Vec::new(),
        };
        for (stack, _) in builder.tree.stacks.iter().zip(is_used).skip(1).filter(|(_, is_used)| *is_used) {
            writer.locations[stack.location as usize] = 0;
        }
        for at in (0..builder.locations.len()).filter(|at| writer.locations[*at] == 0) {
            writer.mappings[builder.locations[at].mapping as usize] = 0;
            for line in builder.location_lines(at as u32) {
                writer.functions[line.function as usize] = 0;
            }
        }
        for used in [&mut writer.locations, &mut writer.functions, &mut writer.mappings] {
            assign_ids(used);
        }
        writer
    }

    fn write(mut self, meta: Option<&'a PprofMetadata>) -> Vec<u8> {
        self.samples();
        self.mappings();
        self.locations();
        self.functions();
        match meta {
            Some(meta) => put_meta(&mut self.out, meta, |text| {
                self.table.push(text);
                self.table.len() as u64 - 1
            }),
            None => self.coverage(),
        }
        for text in &self.table {
            put_bytes(&mut self.out, 6, text.as_bytes());
        }
        self.out
    }

    /// Writes the samples in preorder. The ids of shared callers are then encoded once, and copied into each sample.
    fn samples(&mut self) {
        let tree = &self.builder.tree;
        let mut path = EncodedPath::default();
        for &id in &self.stacks {
            if id != EMPTY_STACK {
                let stack = tree.stacks[id as usize];
                path.return_to(stack.parent);
                path.enter(id, self.locations[stack.location as usize]);
            }
            let value = tree.values[id as usize] as u64;
            if value == 0 {
                continue;
            }
            let ids = path.bytes();
            let value_bytes = varint_bytes(value as usize);
            // Each of the two fields has a tag of one byte, and the length of the value is one more byte.
            let sample_bytes = 1 + varint_bytes(ids.len()) + ids.len() + 2 + value_bytes;
            put_field_head(&mut self.out, 2, sample_bytes);
            put_bytes(&mut self.out, 1, ids);
            put_field_head(&mut self.out, 2, value_bytes);
            put_varint(&mut self.out, value);
        }
    }

    fn mappings(&mut self) {
        for at in 0..self.mappings.len() {
            if self.mappings[at] == ABSENT {
                continue;
            }
            let mapping = self.builder.mappings[at];
            let fields = [
                self.mappings[at].into(),
                mapping.memory_start,
                mapping.memory_limit,
                mapping.file_offset,
                self.string(mapping.filename),
                self.string(mapping.build_id),
                mapping.has_functions.into(),
                mapping.has_filenames.into(),
                mapping.has_line_numbers.into(),
                mapping.has_inline_frames.into(),
            ];
            self.message(3, &fields);
        }
    }

    fn functions(&mut self) {
        for at in 0..self.functions.len() {
            if self.functions[at] == ABSENT {
                continue;
            }
            let function = self.builder.functions[at];
            let fields = [
                self.functions[at].into(),
                self.string(function.name),
                self.string(function.system_name),
                self.string(function.filename),
                function.start_line as u64,
            ];
            self.message(5, &fields);
        }
    }

    fn locations(&mut self) {
        for at in 0..self.locations.len() {
            if self.locations[at] == ABSENT {
                continue;
            }
            let location = self.builder.locations[at];
            self.scratch.clear();
            put_int(&mut self.scratch, 1, self.locations[at].into());
            put_int(&mut self.scratch, 2, self.mappings[location.mapping as usize].into());
            put_int(&mut self.scratch, 3, location.address);
            for line in self.builder.location_lines(at as u32) {
                self.inner.clear();
                put_int(&mut self.inner, 1, self.functions[line.function as usize].into());
                put_int(&mut self.inner, 2, line.line as u64);
                put_bytes(&mut self.scratch, 4, &self.inner);
            }
            put_int(&mut self.scratch, 5, location.is_folded.into());
            put_bytes(&mut self.out, 4, &self.scratch);
        }
    }

    fn coverage(&mut self) {
        let ProfileTimeMetadata { time_nanos, duration_nanos, period } = self.builder.merged_timing();
        put_int(&mut self.out, 9, time_nanos as u64);
        put_int(&mut self.out, 10, duration_nanos as u64);
        put_int(&mut self.out, 12, period as u64);
    }

    /// Writes a nested message whose varint fields are numbered from 1.
    fn message(&mut self, number: u32, fields: &[u64]) {
        self.scratch.clear();
        for (field, value) in (1..).zip(fields) {
            put_int(&mut self.scratch, field, *value);
        }
        put_bytes(&mut self.out, number, &self.scratch);
    }

    fn string(&mut self, at: u32) -> u64 {
        let text = self.builder.strings.get(at);
        if self.strings[at as usize] == ABSENT {
            self.strings[at as usize] = self.text(text) as u32;
        }
        self.strings[at as usize].into()
    }

    /// Appends a string to the string table and returns its index.
    fn text(&mut self, text: &'a str) -> u64 {
        if text.is_empty() {
            return 0;
        }
        self.table.push(text);
        self.table.len() as u64 - 1
    }
}

/// The location ids of the current stack, as varints. pprof lists the leaf first, so they grow from the end of the buffer towards its start.
#[derive(Default)]
struct EncodedPath {
    buffer: Vec<u8>,
    /// The stacks from the outermost caller to the current one, each with the length of its encoded ids.
    open: Vec<(u32, usize)>,
}

impl EncodedPath {
    fn return_to(&mut self, stack: u32) {
        while self.open.pop_if(|(last, _)| *last != stack).is_some() {}
    }

    fn enter(&mut self, stack: u32, location_id: u32) {
        let added = varint_bytes(location_id as usize);
        let length = self.bytes().len() + added;
        if length > self.buffer.len() {
            self.buffer.splice(0..0, std::iter::repeat_n(0, length));
        }
        let start = self.buffer.len() - length;
        for (at, byte) in self.buffer[start..start + added].iter_mut().enumerate() {
            let continues = if at + 1 < added { 0x80 } else { 0 };
            *byte = ((location_id >> (7 * at)) as u8 & 0x7f) | continues;
        }
        self.open.push((stack, length));
    }

    fn bytes(&self) -> &[u8] {
        let length = self.open.last().map_or(0, |(_, length)| *length);
        &self.buffer[self.buffer.len() - length..]
    }
}

fn varint_bytes(number: usize) -> usize {
    prost::encoding::encoded_len_varint(number as u64)
}

/// Assigns consecutive ids from 1 to the entries that are not [`ABSENT`].
fn assign_ids(used: &mut [u32]) {
    let mut next = 0;
    for at in used.iter_mut().filter(|at| **at != ABSENT) {
        next += 1;
        *at = next;
    }
}

/// Writes a varint field. Omits it if the value is 0, the protobuf default.
pub(crate) fn put_int(out: &mut Vec<u8>, field: u32, value: u64) {
    if value != 0 {
        put_varint(out, u64::from(field) << 3);
        put_varint(out, value);
    }
}

/// Writes a length-delimited field.
pub(crate) fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    put_field_head(out, field, bytes.len());
    out.extend_from_slice(bytes);
}

/// Writes the tag and the length of a length-delimited field.
fn put_field_head(out: &mut Vec<u8>, field: u32, length: usize) {
    put_varint(out, u64::from(field) << 3 | 2);
    put_varint(out, length as u64);
}
