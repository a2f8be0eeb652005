//! The 128-bit id of a stored profile. Clients see it as a UUID.

use std::fmt;

use crate::MINUTE_MS;

/// The last bytes of the id of a profile whose client sent no time.
const WITHOUT_TIMESTAMP: [u8; 4] = *b"when";
/// How long after such a profile its retry is still recognised. Agents give up sooner.
const RETRY_DELAY_MAX_MS: i64 = 15 * MINUTE_MS;

/// Id of a profile: the client's UUID, a content hash, or random (docs/design/pushes.md#retried-profiles).
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ProfileId(pub [u8; 16]);

impl ProfileId {
    /// Parses a UUID in any common notation: with or without dashes, in braces, or after `urn:uuid:`.
    pub fn parse(text: &str) -> Option<Self> {
        uuid::Uuid::parse_str(text).ok().map(|id| Self(*id.as_bytes()))
    }

    /// Marks the id of a profile whose client sent no time. Each copy of such a profile gets the time of its own arrival.
    #[must_use]
    pub fn without_timestamp(mut self) -> Self {
        self.0[12..].copy_from_slice(&WITHOUT_TIMESTAMP);
        self
    }

    /// Returns how far the times of two copies of this profile can differ.
    pub fn copy_margin_ms(self) -> i64 {
        if self.0.ends_with(&WITHOUT_TIMESTAMP) { RETRY_DELAY_MAX_MS } else { 0 }
    }
}

impl fmt::Display for ProfileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        uuid::Uuid::from_bytes(self.0).hyphenated().fmt(f)
    }
}

impl fmt::Debug for ProfileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProfileId({self})")
    }
}
