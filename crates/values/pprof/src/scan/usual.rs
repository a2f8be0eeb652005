//! Scans the strings, functions and locations that look as encoders usually write them: short, and with their fields in order.
//!
//! These are most entries of a profile. Nothing here reports an error: any other entry is left to the general code in `scan`.

use super::{RawFunction, RawLine, RawLocation, ScannedProfile, Span};
use crate::lookahead::Lookahead;
use crate::reader::{WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};

/// The tags of the fields of pprof's messages `Profile` and `Location`.
const LOCATION: u8 = tag(4, WIRE_TYPE_LENGTH_DELIMITED);
const FUNCTION: u8 = tag(5, WIRE_TYPE_LENGTH_DELIMITED);
const STRING: u8 = tag(6, WIRE_TYPE_LENGTH_DELIMITED);
const LINE: u8 = tag(4, WIRE_TYPE_LENGTH_DELIMITED);

const fn tag(number: u8, wire_type: u8) -> u8 {
    number << 3 | wire_type
}

impl ScannedProfile {
    /// Scans the entries of `message` from the offset `start`, until one is unusual or begins at `limit` or later. Returns its offset.
    #[inline(never)]
    pub(super) fn scan_usual_entries(&mut self, message: &[u8], mut start: usize, limit: usize) -> usize {
        while start < limit
            && let Some(len) = self.scan_usual_entry(message, start)
        {
            start += len;
        }
        start
    }

    /// Returns the length of the entry, or `None` if it is unusual and nothing was added.
    #[inline(always)]
    fn scan_usual_entry(&mut self, message: &[u8], start: usize) -> Option<usize> {
        let mut entry = Lookahead::new(message.get(start..)?)?;
        let tag = entry.byte();
        let end = read_end(&mut entry)?;
        // A chain of comparisons is easier for the CPU to predict than the jump table of a `match`.
        if tag == STRING {
            self.strings.push(Span { start: (start + entry.position) as u32, len: (end - entry.position) as u32 });
        } else if tag == LOCATION {
            self.scan_usual_location(entry, end)?;
        } else if tag == FUNCTION {
            self.functions.push(read_function(entry, end)?);
        } else {
            return None;
        }
        Some(end)
    }

    /// Adds a location with its lines, or nothing.
    #[inline(always)]
    fn scan_usual_location(&mut self, entry: Lookahead<'_>, end: usize) -> Option<()> {
        let lines_start = self.lines.len();
        let Some(location) = self.read_location(entry, end) else {
            self.lines.truncate(lines_start);
            self.line_columns.truncate(self.line_columns.partition_point(|(line, _)| (*line as usize) < lines_start));
            return None;
        };
        self.locations.push(location);
        Some(())
    }

    /// Reads a location, and adds its lines.
    #[inline(always)]
    fn read_location(&mut self, mut entry: Lookahead<'_>, end: usize) -> Option<RawLocation> {
        let id = if has_field(&mut entry, 1) { entry.varint()? } else { 0 };
        let mut mapping_id = if has_field(&mut entry, 2) { entry.varint()? } else { 0 };
        let address = if has_field(&mut entry, 3) { entry.long_varint()? } else { 0 };
        let lines_start = self.lines.len() as u32;
        while entry.position < end && entry.skip_if(LINE) {
            self.scan_usual_line(&mut entry)?;
        }
        // Go's encoder writes the mapping id after the lines.
        if entry.position < end && has_field(&mut entry, 2) {
            mapping_id = entry.varint()?;
        }
        let lines_end = self.lines.len() as u32;
        (entry.position == end).then_some(RawLocation {
            id,
            mapping_id,
            address,
            is_folded: false,
            lines_start,
            lines_end,
        })
    }

    #[inline(always)]
    fn scan_usual_line(&mut self, entry: &mut Lookahead<'_>) -> Option<()> {
        let end = read_end(entry)?;
        let function_id = if has_field(entry, 1) { entry.short_varint()? } else { 0 };
        let line = if has_field(entry, 2) { entry.short_varint()? as i64 } else { 0 };
        if entry.position != end && has_field(entry, 3) {
            self.add_column(entry.short_varint()?);
        }
        self.lines.push(RawLine { function_id, line });
        (entry.position == end).then_some(())
    }
}

#[inline(always)]
fn read_function(mut entry: Lookahead<'_>, end: usize) -> Option<RawFunction> {
    let function = RawFunction {
        id: if has_field(&mut entry, 1) { entry.varint()? } else { 0 },
        name: if has_field(&mut entry, 2) { entry.varint()? as i64 } else { 0 },
        system_name: if has_field(&mut entry, 3) { entry.varint()? as i64 } else { 0 },
        filename: if has_field(&mut entry, 4) { entry.short_varint()? as i64 } else { 0 },
        start_line: if has_field(&mut entry, 5) { entry.short_varint()? as i64 } else { 0 },
    };
    (entry.position == end).then_some(function)
}

/// Reads the length of a nested message, and returns the position at which it ends. `None` if the length has more than one byte.
#[inline(always)]
fn read_end(entry: &mut Lookahead<'_>) -> Option<usize> {
    let len = entry.byte();
    (len < 0x80).then_some(entry.position + usize::from(len))
}

/// Reads the tag of the next field if it is a varint with this field number. Encoders leave out a field whose value is 0.
#[inline(always)]
fn has_field(entry: &mut Lookahead<'_>, number: u8) -> bool {
    entry.skip_if(tag(number, WIRE_TYPE_VARINT))
}

#[cfg(test)]
mod tests {
    use flamelake_model::varint::put_varint;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::lookahead::LOOKAHEAD_BYTES;
    use crate::reader::ProtobufReader;

    fn nest(tag: u8, content: &[u8]) -> Vec<u8> {
        let mut bytes = vec![tag];
        put_varint(&mut bytes, content.len() as u64);
        [&bytes, content].concat()
    }

    /// A field with a number of any length.
    fn set_field(number: u8) -> impl Strategy<Value = Vec<u8>> {
        (any::<u64>(), prop_oneof![0..64, 48..64]).prop_map(move |(value, shift)| {
            let mut bytes = vec![tag(number, WIRE_TYPE_VARINT)];
            put_varint(&mut bytes, value >> shift);
            bytes
        })
    }

    fn field(number: u8) -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![4 => set_field(number), 1 => Just(Vec::new())]
    }

    fn entry() -> impl Strategy<Value = Vec<u8>> {
        let line = (field(1), set_field(2), field(3))
            .prop_map(|(function, line, column)| nest(LINE, &[function, line, column].concat()));
        let location = ([1, 2, 3, 2].map(field), vec(line, 0..8)).prop_map(|(fields, lines)| {
            nest(LOCATION, &[fields[..3].concat(), lines.concat(), fields[3].clone()].concat())
        });
        let function = [1, 2, 3, 4, 5].map(field).prop_map(|fields| nest(FUNCTION, &fields.concat()));
        let string = vec(any::<u8>(), 0..140).prop_map(|text| nest(STRING, &text));
        prop_oneof![location, function, string]
    }

    /// Scans the first entry of `bytes` in both ways. Returns whether it is a usual one.
    fn check(bytes: &[u8]) -> bool {
        let message = [bytes, &[0; LOOKAHEAD_BYTES]].concat();
        let mut usual = ScannedProfile::default();
        let mut general = ScannedProfile::default();
        let len = usual.scan_usual_entry(&message, 0);
        if let Some(len) = len {
            let mut reader = ProtobufReader::new(&message);
            general.field(&mut reader, &message).unwrap();
            assert_eq!(len, message.len() - reader.rest.len());
        }
        assert_eq!(format!("{usual:?}"), format!("{general:?}"));
        len.is_some()
    }

    #[test]
    fn a_mapping_id_is_not_taken_for_the_missing_number_of_the_line_before_it() {
        let line = nest(LINE, &[tag(1, WIRE_TYPE_VARINT), 7]);
        assert!(!check(&nest(LOCATION, &[line, vec![tag(2, WIRE_TYPE_VARINT), 1]].concat())));
    }

    proptest! {
        #[test]
        fn short_entries_are_scanned_as_the_general_code_does(first in entry(), second in entry()) {
            let is_usual = check(&[&first[..], &second].concat());
            prop_assert_eq!(is_usual, first[1] < 0x80);
        }

        #[test]
        fn a_damaged_entry_is_scanned_alike_or_left(
            entries in [entry(), entry()],
            changes in vec((any::<prop::sample::Index>(), prop_oneof![any::<u8>(), 0..0x30_u8]), 1..4),
        ) {
            let [mut first, second] = entries;
            for (place, byte) in changes {
                *place.get_mut(&mut first) = byte;
            }
            check(&[first, second].concat());
        }
    }
}
