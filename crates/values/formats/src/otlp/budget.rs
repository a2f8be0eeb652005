//! How the decoder of OTLP reports its memory to the caller.

use bytes::Bytes;

/// Memory that a request may use. A few bytes of OTLP can expand into large structures, so the decoder charges them while they grow.
pub trait MemoryBudget {
    /// Decodes a part of the request and charges the size of the result.
    ///
    /// # Errors
    /// The message is malformed or does not fit.
    fn decode<M: prost::Message + Default>(&self, bytes: Bytes) -> Result<M, String>;

    /// Charges bytes that are about to be allocated.
    ///
    /// # Errors
    /// They do not fit.
    fn take(&self, bytes: usize) -> Result<(), String>;
}
