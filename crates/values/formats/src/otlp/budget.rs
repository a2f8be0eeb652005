//! The memory budget that the OTLP decoder charges its allocations to.

use bytes::Bytes;

/// Memory that a request may use. A few bytes of OTLP can expand into large structures, so the decoder charges them while they grow.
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
