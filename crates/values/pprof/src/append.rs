//! Appends fields to protobuf messages that another program wrote.

use flamelake_model::varint::put_varint;

use crate::write::put_bytes;

/// Appends a field to a protobuf message.
///
/// This patches a client's profile without re-encoding it: if a scalar field occurs more than once, the last value wins.
pub fn append_field(message: &mut Vec<u8>, field: u32, value: ProtobufFieldValue<'_>) {
    match value {
        ProtobufFieldValue::Int(value) => {
            put_varint(message, u64::from(field) << 3);
            put_varint(message, value);
        }
        ProtobufFieldValue::Bytes(bytes) => put_bytes(message, field, bytes),
    }
}

/// The value of a field for [`append_field`].
#[derive(Clone, Copy, Debug)]
pub enum ProtobufFieldValue<'a> {
    /// A varint.
    Int(u64),
    /// A string or a nested message.
    Bytes(&'a [u8]),
}
