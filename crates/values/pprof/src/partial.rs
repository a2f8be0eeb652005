//! The part of a pprof export that some of the rows contribute. It is encoded only to be sent to another process.

use std::sync::Arc;

use crate::error::DecodeError;
use crate::merge::PprofBuilder;

/// Adding an encoded profile to a builder needs this many times its size in memory. That covers the parsed message and the growth of the
/// builder.
const MEMORY_PER_ENCODED_BYTE: usize = 6;

/// A merged profile with one value column and without metadata. The default has no samples.
#[derive(Clone, Debug)]
pub enum PartialProfile {
    /// An uncompressed `google.v1.Profile`, as another process has sent it. It is decoded only if it must be merged or truncated.
    Encoded(Vec<u8>),
    /// A profile that this process has built. A cache may share it.
    Built(Arc<PprofBuilder>),
}

impl Default for PartialProfile {
    fn default() -> Self {
        Self::Encoded(Vec::new())
    }
}

impl From<PprofBuilder> for PartialProfile {
    fn from(builder: PprofBuilder) -> Self {
        if builder.is_empty() { Self::default() } else { Self::Built(Arc::new(builder)) }
    }
}

impl PartialProfile {
    /// Adds the samples of another part.
    ///
    /// # Errors
    /// If an encoded part is not a pprof message.
    pub fn merge(&mut self, mut part: Self) -> Result<(), DecodeError> {
        // The cost of merging is that of the added part, so add the one that is clearly smaller.
        if self.is_empty() || self.memory_bytes() * 2 < part.memory_bytes() {
            std::mem::swap(self, &mut part);
        }
        if part.is_empty() {
            return Ok(());
        }
        let mut sum = std::mem::take(self).into_builder()?;
        match &part {
            Self::Encoded(bytes) => sum.merge_encoded(bytes)?,
            Self::Built(builder) => sum.merge(builder),
        }
        *self = Self::Built(Arc::new(sum));
        Ok(())
    }

    /// Returns the profile in a form that can be changed.
    ///
    /// # Errors
    /// If the part is encoded, and is not a pprof message.
    pub fn into_builder(self) -> Result<PprofBuilder, DecodeError> {
        match self {
            Self::Encoded(bytes) => {
                let mut builder = PprofBuilder::new();
                builder.merge_encoded(&bytes)?;
                Ok(builder)
            }
            Self::Built(builder) => Ok(Arc::unwrap_or_clone(builder)),
        }
    }

    /// Returns an uncompressed `google.v1.Profile`, or no bytes if there are no samples.
    pub fn encode(self) -> Vec<u8> {
        match self {
            Self::Encoded(bytes) => bytes,
            Self::Built(builder) => builder.encode(None),
        }
    }

    /// The memory that the part uses, in bytes.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Self::Encoded(bytes) => bytes.len(),
            Self::Built(builder) => builder.memory_bytes(),
        }
    }

    /// Estimates the size of the result of [`Self::encode`].
    pub fn estimate_encoded_bytes(&self) -> usize {
        match self {
            Self::Encoded(bytes) => bytes.len(),
            Self::Built(builder) => builder.estimate_encoded_bytes(),
        }
    }

    /// Estimates the further memory that is needed to add the part to a builder, or to truncate it.
    pub fn estimate_work_bytes(&self) -> usize {
        match self {
            Self::Encoded(bytes) => bytes.len() * MEMORY_PER_ENCODED_BYTE,
            Self::Built(builder) => builder.memory_bytes(),
        }
    }

    /// Estimates the further memory that is needed to merge `parts`. A lone part is neither decoded nor copied.
    pub fn estimate_merge_bytes<'a>(parts: impl Iterator<Item = &'a Self>) -> usize {
        let sizes: Vec<usize> = parts.filter(|part| !part.is_empty()).map(Self::estimate_work_bytes).collect();
        if sizes.len() > 1 { sizes.iter().sum() } else { 0 }
    }

    fn is_empty(&self) -> bool {
        matches!(self, Self::Encoded(bytes) if bytes.is_empty())
    }
}
