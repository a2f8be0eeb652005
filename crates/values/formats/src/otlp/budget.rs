//! The memory budget that the OTLP decoder charges its allocations to.

use bytes::Bytes;

/// Limits the memory that decoding one OTLP request may use. A few bytes of OTLP can expand into large structures. So the decoder subtracts
/// the size of each structure from this budget while it builds them.
pub trait MemoryBudget {
    /// Decodes a part of the request and charges the size of the result.
    ///
    /// # Errors
    /// If the message is malformed or exceeds the remaining budget.
    fn decode<M: prost::Message + Default>(&self, bytes: Bytes) -> Result<M, String>;

    /// Charges bytes that are about to be allocated.
    ///
    /// # Errors
    /// If the bytes exceed the remaining budget.
    fn take(&self, bytes: usize) -> Result<(), String>;
}
