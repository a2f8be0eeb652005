//! Detects protobuf formats. Messages carry no type name, so the shape of their first field decides.

use crate::Format;

/// Distinguishes pprof from OTLP by field 1. In pprof's `sample_type` it holds only numbers, and in OTLP's `resource_profiles` only
/// messages.
pub(super) fn format(body: &[u8]) -> Option<Format> {
    // The whole body must be a valid message.
    if fields(body).any(|field| field.is_none()) {
        return None;
    }
    let (mut first, mut others) = (None, false);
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
        (true, _) => Some(Format::Pprof),
        (false, true) if !others => Some(Format::Otlp),
        _ => None,
    }
}

enum Wire<'a> {
    Number,
    Bytes(&'a [u8]),
}

/// Iterates over the fields of a message. At invalid data, yields one `None` and stops.
fn fields(mut rest: &[u8]) -> impl Iterator<Item = Option<(u64, Wire<'_>)>> {
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let field = field(&mut rest);
        if field.is_none() {
            rest = &[];
        }
        Some(field)
    })
}

fn field<'a>(rest: &mut &'a [u8]) -> Option<(u64, Wire<'a>)> {
    let key = varint(rest)?;
    let wire = match key & 7 {
        0 => varint(rest).map(|_| Wire::Number)?,
        1 => take(rest, 8).map(|_| Wire::Number)?,
        2 => {
            let length = varint(rest)?;
            Wire::Bytes(take(rest, length)?)
        }
        5 => take(rest, 4).map(|_| Wire::Number)?,
        _ => return None,
    };
    (key >> 3 > 0).then_some((key >> 3, wire))
}

fn take<'a>(rest: &mut &'a [u8], length: u64) -> Option<&'a [u8]> {
    let (taken, left) = rest.split_at_checked(usize::try_from(length).ok()?)?;
    *rest = left;
    Some(taken)
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, left) = rest.split_first()?;
        *rest = left;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
