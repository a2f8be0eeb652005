//! The tables that all profiles of an OTLP request share.
//!
//! They are most of a report, and consist of thousands of tiny messages. So they are scanned into flat lists that borrow their strings from
//! the request, instead of being decoded with an allocation for each.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use flamelake_model::text_repair::repair_text;
use flamelake_pprof::reader::{ProtobufErrorMessage, ProtobufReader};
use prost::Message;

use super::budget::MemoryBudget;
use super::index::at;
use super::wire::{Attribute, Function, Line, Link, Mapping};

/// The numbers of the fields that are scanned. They are the same since opentelemetry-proto 1.8.
const LOCATION_TABLE: u32 = 2;
const FUNCTION_TABLE: u32 = 3;
const STRING_TABLE: u32 = 5;
const STACK_TABLE: u32 = 7;

/// The most memory that one byte of a location or a stack can need. An empty line has two bytes, and lists grow by doubling.
const BYTES_PER_LIST_BYTE: usize = size_of::<Line>();
/// The most memory that an entry needs besides its lists. It includes what the check and the conversion keep for each.
const BYTES_PER_ENTRY: usize = 128;

/// The tables that have few entries.
#[derive(Clone, PartialEq, Message)]
struct ShortTables {
    #[prost(message, repeated, tag = "1")]
    mapping_table: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    link_table: Vec<Link>,
    #[prost(message, repeated, tag = "6")]
    attribute_table: Vec<Attribute>,
}

/// The dictionary of a request, in the newest schema. Its indexes are not checked yet.
#[derive(Default)]
pub(super) struct Dictionary<'a> {
    pub(super) mapping_table: Vec<Mapping>,
    pub(super) function_table: Vec<Function>,
    pub(super) link_table: Vec<Link>,
    pub(super) string_table: Vec<Cow<'a, str>>,
    pub(super) attribute_table: Vec<Attribute>,
    location_table: Vec<LocationRow>,
    /// The range of each stack in `indexes`.
    stack_table: Vec<Range<usize>>,
    lines: Vec<Line>,
    /// The attributes of all locations, and the locations of all stacks.
    indexes: Vec<i32>,
}

struct LocationRow {
    mapping_index: i32,
    address: u64,
    lines: Range<usize>,
    attribute_indices: Range<usize>,
}

/// A location of a [`Dictionary`].
#[derive(Clone, Copy)]
pub(super) struct Location<'a> {
    pub(super) mapping_index: i32,
    pub(super) address: u64,
    pub(super) lines: &'a [Line],
    pub(super) attribute_indices: &'a [i32],
}

impl<'a> Dictionary<'a> {
    /// Reads the field `dictionary` of a request. A string that is not UTF-8 is repaired.
    pub(super) fn scan(bytes: &'a Bytes, budget: &impl MemoryBudget) -> Result<Self, String> {
        let mut counts = [0; STACK_TABLE as usize + 1];
        let mut list_bytes = 0;
        let mut short_tables = Vec::with_capacity(bytes.len() / 8);
        // This covers the copies of the short tables and of repaired strings.
        budget.take(bytes.len())?;
        for_each_entry(bytes, |table, entry, encoded| {
            counts[table as usize] += 1;
            match table {
                LOCATION_TABLE | STACK_TABLE => list_bytes += entry.rest.len(),
                FUNCTION_TABLE | STRING_TABLE => {}
                _ => short_tables.extend_from_slice(encoded),
            }
            Ok(())
        })?;
        budget.take(counts.iter().sum::<usize>() * BYTES_PER_ENTRY + list_bytes * BYTES_PER_LIST_BYTE)?;
        let ShortTables { mapping_table, link_table, attribute_table } = budget.decode(short_tables.into())?;
        let mut tables = Self { mapping_table, link_table, attribute_table, ..Self::default() };
        tables.location_table.reserve_exact(counts[LOCATION_TABLE as usize]);
        tables.lines.reserve_exact(counts[LOCATION_TABLE as usize]);
        tables.function_table.reserve_exact(counts[FUNCTION_TABLE as usize]);
        tables.string_table.reserve_exact(counts[STRING_TABLE as usize]);
        tables.stack_table.reserve_exact(counts[STACK_TABLE as usize]);
        tables.indexes.reserve_exact(list_bytes / 4);
        for_each_entry(bytes, |table, entry, _| match table {
            LOCATION_TABLE => tables.scan_location(entry),
            FUNCTION_TABLE => scan_function(entry).map(|function| tables.function_table.push(function)),
            STACK_TABLE => tables.scan_stack(entry),
            STRING_TABLE => {
                tables.string_table.push(repair_text(entry.rest));
                Ok(())
            }
            _ => Ok(()),
        })?;
        Ok(tables)
    }

    fn scan_location(&mut self, mut entry: ProtobufReader<'_>) -> Result<(), ProtobufErrorMessage> {
        let (first_line, first_index) = (self.lines.len(), self.indexes.len());
        let (mut mapping_index, mut address) = (0, 0);
        while !entry.is_empty() {
            match entry.read_tag()? {
                (1, wire_type) => mapping_index = entry.varint_field(wire_type)? as i32,
                (2, wire_type) => address = entry.varint_field(wire_type)?,
                (3, wire_type) => self.lines.push(scan_line(entry.nested_message(wire_type)?)?),
                (4, wire_type) => entry.repeated_varints(wire_type, |index| self.indexes.push(index as i32))?,
                (field, wire_type) => entry.skip(field, wire_type)?,
            }
        }
        let (lines, attribute_indices) = (first_line..self.lines.len(), first_index..self.indexes.len());
        self.location_table.push(LocationRow { mapping_index, address, lines, attribute_indices });
        Ok(())
    }

    fn scan_stack(&mut self, mut entry: ProtobufReader<'_>) -> Result<(), ProtobufErrorMessage> {
        let first = self.indexes.len();
        while !entry.is_empty() {
            match entry.read_tag()? {
                (1, wire_type) => entry.repeated_varints(wire_type, |index| self.indexes.push(index as i32))?,
                (field, wire_type) => entry.skip(field, wire_type)?,
            }
        }
        self.stack_table.push(first..self.indexes.len());
        Ok(())
    }

    /// Adds a location without attributes.
    pub(super) fn add_location(&mut self, mapping_index: i32, address: u64, lines: impl Iterator<Item = Line>) {
        let first = self.lines.len();
        self.lines.extend(lines);
        let lines = first..self.lines.len();
        self.location_table.push(LocationRow { mapping_index, address, lines, attribute_indices: 0..0 });
    }

    /// Adds a stack, and returns its index.
    pub(super) fn add_stack(&mut self, location_indices: &[i32]) -> usize {
        self.stack_table.push(self.indexes.len()..self.indexes.len() + location_indices.len());
        self.indexes.extend_from_slice(location_indices);
        self.stack_table.len() - 1
    }

    /// Returns the string at `index`, or an empty one if the table lacks it.
    pub(super) fn text(&self, index: i32) -> &str {
        at(&self.string_table, index).map_or("", |text| text)
    }

    pub(super) fn location(&self, index: i32) -> Option<Location<'_>> {
        at(&self.location_table, index).map(|row| self.view(row))
    }

    pub(super) fn locations(&self) -> impl ExactSizeIterator<Item = Location<'_>> {
        self.location_table.iter().map(|row| self.view(row))
    }

    fn view(&self, row: &LocationRow) -> Location<'_> {
        Location {
            mapping_index: row.mapping_index,
            address: row.address,
            lines: &self.lines[row.lines.clone()],
            attribute_indices: &self.indexes[row.attribute_indices.clone()],
        }
    }

    /// Returns the locations of a stack, leaf first. A stack that does not exist has none.
    pub(super) fn stack(&self, index: i32) -> &[i32] {
        at(&self.stack_table, index).map_or(&[], |range| &self.indexes[range.clone()])
    }

    pub(super) fn stacks(&self) -> impl Iterator<Item = &[i32]> {
        self.stack_table.iter().map(|range| &self.indexes[range.clone()])
    }
}

/// Calls `visit` for each entry, with the number of its table, its content, and the whole field.
fn for_each_entry<'a>(
    bytes: &'a [u8],
    mut visit: impl FnMut(u32, ProtobufReader<'a>, &'a [u8]) -> Result<(), ProtobufErrorMessage>,
) -> Result<(), String> {
    let mut reader = ProtobufReader::new(bytes);
    let mut visit_all = || {
        while !reader.is_empty() {
            let start = reader.rest;
            match reader.read_tag()? {
                (table @ 1..=STACK_TABLE, wire_type) => {
                    let entry = reader.nested_message(wire_type)?;
                    visit(table, entry, &start[..start.len() - reader.rest.len()])?;
                }
                (field, wire_type) => reader.skip(field, wire_type)?,
            }
        }
        Ok(())
    };
    visit_all().map_err(|error: ProtobufErrorMessage| format!("cannot decode the dictionary: {error}"))
}

fn scan_line(mut entry: ProtobufReader<'_>) -> Result<Line, ProtobufErrorMessage> {
    let mut line = Line::default();
    while !entry.is_empty() {
        match entry.read_tag()? {
            (1, wire_type) => line.function_index = entry.varint_field(wire_type)? as i32,
            (2, wire_type) => line.line = entry.varint_field(wire_type)? as i64,
            (field, wire_type) => entry.skip(field, wire_type)?,
        }
    }
    Ok(line)
}

fn scan_function(mut entry: ProtobufReader<'_>) -> Result<Function, ProtobufErrorMessage> {
    let mut function = Function::default();
    while !entry.is_empty() {
        match entry.read_tag()? {
            (1, wire_type) => function.name_strindex = entry.varint_field(wire_type)? as i32,
            (2, wire_type) => function.system_name_strindex = entry.varint_field(wire_type)? as i32,
            (3, wire_type) => function.filename_strindex = entry.varint_field(wire_type)? as i32,
            (4, wire_type) => function.start_line = entry.varint_field(wire_type)? as i64,
            (field, wire_type) => entry.skip(field, wire_type)?,
        }
    }
    Ok(function)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::otlp::tests::Unlimited;
    use crate::otlp::wire;

    fn any_dictionary() -> impl Strategy<Value = wire::Dictionary> {
        let line = any::<(i32, i64)>().prop_map(|(function_index, line)| Line { function_index, line });
        let location = (any::<(i32, u64)>(), vec(line, 0..3), vec(any::<i32>(), 0..3)).prop_map(
            |((mapping_index, address), lines, attribute_indices)| wire::Location {
                mapping_index,
                address,
                lines,
                attribute_indices,
            },
        );
        let function = any::<([i32; 3], i64)>().prop_map(|([name, system_name, file], start_line)| Function {
            name_strindex: name,
            system_name_strindex: system_name,
            filename_strindex: file,
            start_line,
        });
        let stack = vec(any::<i32>(), 0..5).prop_map(|location_indices| wire::Stack { location_indices });
        (vec(location, 0..5), vec(function, 0..5), vec(".{0,5}", 0..5), vec(stack, 0..5)).prop_map(
            |(location_table, function_table, string_table, stack_table)| wire::Dictionary {
                location_table,
                function_table,
                string_table,
                stack_table,
                ..wire::Dictionary::default()
            },
        )
    }

    fn to_message(tables: &Dictionary<'_>) -> wire::Dictionary {
        let location = |it: Location<'_>| wire::Location {
            mapping_index: it.mapping_index,
            address: it.address,
            lines: it.lines.to_vec(),
            attribute_indices: it.attribute_indices.to_vec(),
        };
        wire::Dictionary {
            mapping_table: tables.mapping_table.clone(),
            location_table: tables.locations().map(location).collect(),
            function_table: tables.function_table.clone(),
            link_table: tables.link_table.clone(),
            string_table: tables.string_table.iter().map(ToString::to_string).collect(),
            attribute_table: tables.attribute_table.clone(),
            stack_table: tables.stacks().map(|stack| wire::Stack { location_indices: stack.to_vec() }).collect(),
        }
    }

    proptest! {
        #[test]
        fn the_scan_agrees_with_prost_also_after_a_byte_has_changed(
            sent in any_dictionary(),
            change in proptest::option::of(any::<(prop::sample::Index, u8)>()),
        ) {
            let mut bytes = sent.encode_to_vec();
            if let Some((at, byte)) = change.filter(|_| !bytes.is_empty()) {
                *at.get_mut(&mut bytes) = byte;
            }
            let bytes = Bytes::from(bytes);
            let scanned = Dictionary::scan(&bytes, &Unlimited).map(|tables| to_message(&tables));
            if let Ok(decoded) = wire::Dictionary::decode(bytes.clone()) {
                prop_assert_eq!(scanned, Ok(decoded));
            }
        }
    }
}
