//! Detects protobuf formats. Messages carry no type name, so the format is inferred from the
//! structure of their first field.

use flamelake_pprof::reader::{
    ProtobufReader, WIRE_TYPE_FIXED32, WIRE_TYPE_FIXED64, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT,
};

use crate::ProfileFileFormat;

/// Distinguishes pprof from OTLP by field 1. In pprof, that field (`sample_type`) contains only
/// numbers. In OTLP (`resource_profiles`), it contains only messages.
pub(super) fn format(body: &[u8]) -> Option<ProfileFileFormat> {
    // The whole body must be a valid message.
    if fields(body).any(|field| field.is_none()) {
        return None;
    }
    let mut first = None;
    let mut others = false;
    for (number, wire) in fields(body).flatten() {
        match (number, wire) {
            (1, Wire::Bytes(inner)) if first.is_none() => first = Some(inner),
            (1..=2, Wire::Bytes(_)) => {}
            _ => others = true,
        }
    }
    let inner = first?;
    if fields(inner).any(|field| field.is_none()) {
        return None;
    }
    let numbers = fields(inner).flatten().all(|(number, wire)| number <= 2 && matches!(wire, Wire::Number));
    let messages = fields(inner).flatten().all(|(_, wire)| matches!(wire, Wire::Bytes(_)));
    match (numbers, messages) {
        (true, _) => Some(ProfileFileFormat::Pprof),
        (false, true) if !others => Some(ProfileFileFormat::Otlp),
        _ => None,
    }
}

enum Wire<'a> {
    Number,
    Bytes(&'a [u8]),
}

/// Iterates over the fields of a message. At invalid data, yields one `None` and stops.
fn fields(message: &[u8]) -> impl Iterator<Item = Option<(u32, Wire<'_>)>> {
    let mut rest = ProtobufReader::new(message);
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let field = field(&mut rest);
        if field.is_none() {
            rest = ProtobufReader::new(&[]);
        }
        Some(field)
    })
}

fn field<'a>(rest: &mut ProtobufReader<'a>) -> Option<(u32, Wire<'a>)> {
    match rest.read_tag().ok()? {
        (number, WIRE_TYPE_LENGTH_DELIMITED) => Some((number, Wire::Bytes(rest.bytes().ok()?))),
        (number, wire @ (WIRE_TYPE_VARINT | WIRE_TYPE_FIXED32 | WIRE_TYPE_FIXED64)) => {
            rest.skip(number, wire).ok().map(|()| (number, Wire::Number))
        }
        _ => None,
    }
}
