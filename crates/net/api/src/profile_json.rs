//! Writes an encoded profile as proto3 JSON without decoding it. The decoded message would need two allocations for each sample.

use flamelake_model::StatusError;
use flamelake_pprof::reader::{ProtobufErrorMessage, ProtobufReader};

use self::Kind::{Bool, Message, Messages, Number, Numbers, Texts};

/// The JSON name and the type of each field of a protobuf message. The entry at index `i` describes field number `i + 1`.
type Fields = &'static [(&'static str, Kind)];

#[derive(Clone, Copy)]
enum Kind {
    Bool,
    Number { is_signed: bool },
    Numbers { is_signed: bool },
    Message(Fields),
    Messages(Fields),
    Texts,
}

const INT: Kind = Number { is_signed: true };
const UINT: Kind = Number { is_signed: false };
const VALUE_TYPE: Fields = &[("type", INT), ("unit", INT)];
const LABEL: Fields = &[("key", INT), ("str", INT), ("num", INT), ("numUnit", INT)];
const SAMPLE: Fields =
    &[("locationId", Numbers { is_signed: false }), ("value", Numbers { is_signed: true }), ("label", Messages(LABEL))];
const LINE: Fields = &[("functionId", UINT), ("line", INT)];
const LOCATION: Fields =
    &[("id", UINT), ("mappingId", UINT), ("address", UINT), ("line", Messages(LINE)), ("isFolded", Bool)];
const FUNCTION: Fields = &[("id", UINT), ("name", INT), ("systemName", INT), ("filename", INT), ("startLine", INT)];
#[rustfmt::skip]
const MAPPING: Fields = &[
    ("id", UINT), ("memoryStart", UINT), ("memoryLimit", UINT), ("fileOffset", UINT), ("filename", INT), ("buildId", INT),
    ("hasFunctions", Bool), ("hasFilenames", Bool), ("hasLineNumbers", Bool), ("hasInlineFrames", Bool),
];
#[rustfmt::skip]
const PROFILE: Fields = &[
    ("sampleType", Messages(VALUE_TYPE)), ("sample", Messages(SAMPLE)), ("mapping", Messages(MAPPING)), ("location", Messages(LOCATION)),
    ("function", Messages(FUNCTION)), ("stringTable", Texts), ("dropFrames", INT), ("keepFrames", INT), ("timeNanos", INT),
    ("durationNanos", INT), ("periodType", Message(VALUE_TYPE)), ("period", INT), ("comment", Numbers { is_signed: true }),
    ("defaultSampleType", INT),
];

/// Converts a protobuf-encoded profile to JSON. The input must come from Flamelake's own encoder, which omits default values and writes the
/// entries of each repeated field consecutively.
pub fn profile_to_json(encoded: &[u8]) -> Result<Vec<u8>, StatusError> {
    let mut writer =
        Writer { out: Vec::with_capacity(encoded.len() * 4), small: vec![[0; 8]; encoded.len().min(SMALL_MAX)] };
    writer.put_message(ProtobufReader::new(encoded), PROFILE).map_err(|fault| {
        StatusError::internal(format!("internal error: cannot convert the profile to JSON: {fault}"))
    })?;
    Ok(writer.out)
}

/// The JSON text of numbers below this value is cached. The longest such text, `"99999",` with its quotes and comma, fits into eight bytes.
const SMALL_MAX: usize = 100_000;

struct Writer {
    /// The JSON output. A comma is written after every value, and the last comma of a list or object is replaced by the closing bracket.
    out: Vec<u8>,
    /// A cache of the JSON text of small numbers, indexed by value and padded with zeros. Stacks repeat the same ids many times.
    small: Vec<[u8; 8]>,
}

impl Writer {
    fn put_message(&mut self, mut reader: ProtobufReader<'_>, fields: Fields) -> Result<(), ProtobufErrorMessage> {
        self.out.push(b'{');
        let mut open_list = 0;
        let mut seen = 0_u32;
        while !reader.is_empty() {
            let (number, wire) = reader.read_tag()?;
            let (name, kind) = *fields.get(number as usize - 1).ok_or("the profile has an unknown protobuf field")?;
            if matches!((kind, reader.rest), (Numbers { .. }, [0, ..])) {
                reader.bytes()?;
                continue;
            }
            if number != open_list {
                if seen >> number & 1 == 1 {
                    return Err(
                        "the encoded profile repeats a protobuf field in a way that cannot be converted to JSON",
                    );
                }
                self.close_list(open_list);
                let is_list = matches!(kind, Numbers { .. } | Messages(_) | Texts);
                open_list = if is_list { number } else { 0 };
                seen |= 1 << number;
                self.out.push(b'"');
                self.out.extend_from_slice(name.as_bytes());
                self.out.extend_from_slice(b"\":[");
                // A `[` was just written after the field name, in case the field is a list. Remove it if the field is not a list.
                self.out.truncate(self.out.len() - usize::from(open_list == 0));
            }
            match kind {
                Bool => self.out.extend_from_slice(if reader.varint_field(wire)? == 0 { b"false," } else { b"true," }),
                Number { is_signed } | Numbers { is_signed } => {
                    reader.repeated_varints(wire, |value| self.put_number(value, is_signed))?
                }
                Message(fields) | Messages(fields) => {
                    self.put_message(reader.nested_message(wire)?, fields)?;
                    self.out.push(b',');
                }
                Texts => {
                    let text = std::str::from_utf8(reader.bytes()?)
                        .map_err(|_| "a string of the profile is not valid UTF-8")?;
                    serde_json::to_writer(&mut self.out, text)
                        .map_err(|_| "a string of the profile cannot be written as JSON")?;
                    self.out.push(b',');
                }
            }
        }
        self.close_list(open_list);
        self.out.pop_if(|last| *last == b',');
        self.out.push(b'}');
        Ok(())
    }

    fn close_list(&mut self, open_list: u32) {
        if open_list != 0 {
            self.out.pop();
            self.out.extend_from_slice(b"],");
        }
    }

    #[inline(always)]
    fn put_number(&mut self, value: u64, is_signed: bool) {
        let Some(text) = self.small.get(value as usize).filter(|text| text[0] != 0) else {
            return self.put_new_number(value, is_signed);
        };
        self.out.extend_from_slice(text);
        self.out.truncate(self.out.len() - u64::from_le_bytes(*text).leading_zeros() as usize / 8);
    }

    fn put_new_number(&mut self, value: u64, is_signed: bool) {
        let start = self.out.len();
        let mut digits = itoa::Buffer::new();
        self.out.push(b'"');
        self.out
            .extend_from_slice(if is_signed { digits.format(value as i64) } else { digits.format(value) }.as_bytes());
        self.out.extend_from_slice(b"\",");
        if let Some(text) = self.small.get_mut(value as usize) {
            text[..self.out.len() - start].copy_from_slice(&self.out[start..]);
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use serde_json::json;

    use super::profile_to_json;
    use crate::google::v1::Profile;

    #[test]
    fn every_field_is_written_as_the_generated_code_writes_it() {
        let full = json!({
            "sampleType": [{"type": 1, "unit": 2}, {}], "periodType": {}, "period": 7, "comment": [0, -1], "defaultSampleType": 3,
            "sample": [{"locationId": (0..100_010).chain(0..100_010).collect::<Vec<_>>(), "value": [i64::MIN, 0]},
                       {"label": [{"key": 1, "str": 2, "num": -3, "numUnit": 4}]}, {}],
            "mapping": [{"id": 1, "memoryStart": u64::MAX, "memoryLimit": 3, "fileOffset": 4, "filename": 5, "buildId": 6,
                         "hasFunctions": true, "hasLineNumbers": true}, {"hasFilenames": true}, {"hasInlineFrames": true}],
            "location": [{"id": 1, "mappingId": 2, "address": u64::MAX, "line": [{"functionId": 1, "line": -1}, {}], "isFolded": true}],
            "function": [{"id": 1, "name": 2, "systemName": 3, "filename": 4, "startLine": -5}],
            "stringTable": ["", "a\"\\\n\u{1}ü,"], "dropFrames": 1, "keepFrames": 2, "timeNanos": i64::MAX, "durationNanos": -4,
        });
        for profile in [full, json!({})].map(|it| serde_json::from_value::<Profile>(it).unwrap()) {
            assert!(profile_to_json(&profile.encode_to_vec()).unwrap() == serde_json::to_vec(&profile).unwrap());
        }
        assert_eq!(profile_to_json(b"\x12\x02\x0a\x00").unwrap(), br#"{"sample":[{}]}"#);
        assert!(profile_to_json(b"\x48\x01\x48\x02").is_err());
    }
}
