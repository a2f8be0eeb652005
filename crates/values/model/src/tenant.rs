//! The validated tenant id. Storage paths, keys and requests all include it.

use std::fmt;
use std::sync::Arc;

use crate::{ErrorCode, HasErrorCode};

/// A valid tenant id: 1 to 150 bytes of `A-Za-z0-9!-_.*'()`, not `.` or `..` (docs/compatibility/wire.md#tenants).
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TenantId(Arc<str>);

impl TenantId {
    /// Maximum length of a tenant id, in bytes.
    pub const BYTES_MAX: usize = 150;

    /// The tenant of every request while multi-tenancy is off.
    pub fn anonymous() -> Self {
        Self(Arc::from("anonymous"))
    }

    /// Validates a single id.
    pub fn parse(text: &str) -> Result<Self, TenantIdError> {
        if text.is_empty() {
            return Err(TenantIdError::Empty);
        }
        if text.len() > Self::BYTES_MAX {
            return Err(TenantIdError::TooLong { bytes: text.len() });
        }
        if let Some(char) = text.chars().find(|c| !(c.is_ascii_alphanumeric() || "!-_.*'()".contains(*c))) {
            return Err(TenantIdError::UnsupportedChar { char });
        }
        if text == "." || text == ".." {
            return Err(TenantIdError::Reserved);
        }
        Ok(Self(Arc::from(text)))
    }

    /// Parses the `a|b` list of an `X-Scope-OrgID` header into sorted, distinct ids. Metadata after a `:` is removed from each id.
    pub fn parse_list(header: &str) -> Result<Vec<Self>, TenantIdError> {
        let mut tenants = Self::split_list(header).map(Self::parse).collect::<Result<Vec<_>, _>>()?;
        tenants.sort();
        tenants.dedup();
        Ok(tenants)
    }

    /// Splits an `X-Scope-OrgID` header into its entries, without their metadata and without validating them.
    pub fn split_list(header: &str) -> impl Iterator<Item = &str> {
        header.split('|').map(|part| part.split(':').next().unwrap_or_default().trim())
    }

    /// Lists tenants for a message: the first few, and how many more there are.
    pub fn join_first_names(tenants: &[Self]) -> String {
        const LISTED_MAX: usize = 20;
        let listed = tenants.iter().take(LISTED_MAX).map(Self::as_str).collect::<Vec<_>>().join(", ");
        match tenants.len().saturating_sub(LISTED_MAX) {
            0 => listed,
            more => format!("{listed} and {more} more"),
        }
    }

    /// The id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TenantId({})", self.0)
    }
}

/// Why a tenant id is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TenantIdError {
    /// The id is empty.
    #[error("no org id")]
    Empty,
    /// The id is longer than [`TenantId::BYTES_MAX`].
    #[error("tenant id is {bytes} bytes long, at most {} are allowed", TenantId::BYTES_MAX)]
    TooLong {
        /// The length of the rejected tenant id, in bytes.
        bytes: usize,
    },
    /// A character outside the allowed set.
    #[error("tenant id contains the unsupported character {char:?}; allowed are letters, digits and !-_.*'()")]
    UnsupportedChar {
        /// The first character that is not allowed.
        char: char,
    },
    /// The id is `.` or `..`, which have a special meaning in paths.
    #[error("tenant id must not be '.' or '..'")]
    Reserved,
}

impl HasErrorCode for TenantIdError {
    fn code(&self) -> ErrorCode {
        ErrorCode::Unauthenticated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_sorted_and_unique() {
        let ids = TenantId::parse_list("b|a|b:k=v").unwrap();
        assert_eq!(ids.iter().map(TenantId::as_str).collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn bad_ids_are_refused() {
        for bad in ["", ".", "..", "a/b", "a b", "|", "a|", &"x".repeat(151)] {
            assert!(TenantId::parse_list(bad).is_err(), "{bad:?}");
        }
    }
}
