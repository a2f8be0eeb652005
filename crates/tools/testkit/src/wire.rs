//! A minimal protobuf encoder that can write any message, including malformed ones.

/// Encodes a LEB128 varint.
pub fn varint(mut value: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(10);
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
    out
}

/// Encodes a varint field. A negative value is written as its two's complement, which takes ten bytes.
pub fn varint_field(field_number: u32, value: i64) -> Vec<u8> {
    let mut out = varint(u64::from(field_number) << 3);
    out.extend(varint(value as u64));
    out
}

/// Encodes a length-delimited field: a string, bytes or a message.
pub fn bytes_field(field_number: u32, value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = varint(u64::from(field_number) << 3 | 2);
    out.extend(varint(value.as_ref().len() as u64));
    out.extend_from_slice(value.as_ref());
    out
}

/// Encodes a packed repeated field of varints.
pub fn packed_varints_field(field_number: u32, values: impl IntoIterator<Item = u64>) -> Vec<u8> {
    bytes_field(field_number, values.into_iter().flat_map(varint).collect::<Vec<_>>())
}
