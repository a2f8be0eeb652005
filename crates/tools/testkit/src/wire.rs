//! A minimal protobuf encoder that can write any message, including malformed ones.

const VARINT_BYTES_MAX: usize = 10;

/// Encodes a LEB128 varint.
pub fn varint(value: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(VARINT_BYTES_MAX);
    push_varint(&mut out, value);
    out
}

fn push_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Encodes a varint field. A negative value is written as its two's complement, which takes ten bytes.
pub fn varint_field(field_number: u32, value: i64) -> Vec<u8> {
    let mut out = Vec::with_capacity(2 * VARINT_BYTES_MAX);
    push_varint(&mut out, u64::from(field_number) << 3);
    push_varint(&mut out, value as u64);
    out
}

/// Encodes a length-delimited field: a string, bytes or a message.
pub fn bytes_field(field_number: u32, value: impl AsRef<[u8]>) -> Vec<u8> {
    let value = value.as_ref();
    let mut out = Vec::with_capacity(2 * VARINT_BYTES_MAX + value.len());
    push_varint(&mut out, u64::from(field_number) << 3 | 2);
    push_varint(&mut out, value.len() as u64);
    out.extend_from_slice(value);
    out
}

/// Encodes a packed repeated field of varints.
pub fn packed_varints_field(field_number: u32, values: impl IntoIterator<Item = u64>) -> Vec<u8> {
    let mut packed = Vec::new();
    for value in values {
        push_varint(&mut packed, value);
    }
    bytes_field(field_number, packed)
}
