//! Serialises 64-bit integers as strings, as proto3 JSON requires.
//!
//! The generated code would allocate a string per integer, and flame graphs and profiles consist mostly of integers. `build.rs` rewrites
//! that code to use these wrappers.

use serde::{Serialize, Serializer};

/// Serialises as a list of decimal strings.
pub(crate) struct Decimals<'a, T>(pub(crate) &'a [T]);

/// Serialises as a decimal string.
pub(crate) struct Decimal<T>(pub(crate) T);

impl<T: itoa::Integer> Serialize for Decimal<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(itoa::Buffer::new().format(self.0))
    }
}

impl<T: itoa::Integer> Serialize for Decimals<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().copied().map(Decimal))
    }
}
