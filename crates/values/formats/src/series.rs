//! The result of decoding any format: series of profiles that have not been validated yet.

use bytes::Bytes;
use flamelake_pprof::Tables;
use xxhash_rust::xxh3::xxh3_128;

/// The result of decoding a request body.
#[derive(Debug, Default)]
pub struct DecodedBody {
    /// The series to store.
    pub series: Vec<PushSeries>,
    /// Empty profiles for the types that the body measures without having samples. They record that a process was idle, and the response
    /// does not count them.
    pub idle: Vec<PushSeries>,
    /// Messages for the client about data that was skipped.
    pub skipped: Vec<String>,
    /// Messages for the client about data that is stored differently than it was sent.
    pub warnings: Vec<String>,
}

impl From<Vec<PushSeries>> for DecodedBody {
    fn from(series: Vec<PushSeries>) -> Self {
        Self { series, ..Self::default() }
    }
}

/// Profiles with the same labels.
#[derive(Clone, Debug, Default)]
pub struct PushSeries {
    /// The labels as sent. They may be unsorted, repeated or empty.
    pub labels: Vec<(String, String)>,
    /// Each is stored as a separate profile.
    pub profiles: Vec<RawProfile>,
}

impl PushSeries {
    /// The value of the first label with this name. Empty if the label is missing.
    pub fn label(&self, name: &str) -> &str {
        self.labels.iter().find(|(other, _)| other == name).map_or("", |(_, value)| value.as_str())
    }
}

/// A profile as received, before validation.
#[derive(Clone, Debug, Default)]
pub struct RawProfile {
    /// The profile's data.
    pub content: Content,
    /// The client's id for the profile. It can be any text, or empty.
    pub id: String,
}

/// The data of a profile.
#[derive(Clone, Debug)]
pub enum Content {
    /// A pprof message, gzip or plain.
    Pprof(Bytes),
    /// Tables that were decoded from another format.
    Tables(Box<Tables>),
}

impl Default for Content {
    fn default() -> Self {
        Self::Pprof(Bytes::new())
    }
}

impl Content {
    /// Converts to a pprof message, which stays gzipped if it arrived that way.
    pub fn into_pprof(self) -> Bytes {
        match self {
            Self::Pprof(bytes) => bytes,
            Self::Tables(tables) => tables.encode().into(),
        }
    }

    /// The size as sent, or for tables their estimated size as a pprof message.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Pprof(bytes) => bytes.len() as u64,
            Self::Tables(tables) => tables.bytes() as u64,
        }
    }

    /// A hash that is equal for equal content in the same encoding.
    pub fn hash(&self) -> u128 {
        match self {
            Self::Pprof(bytes) => xxh3_128(bytes),
            Self::Tables(tables) => tables.content_hash(),
        }
    }
}
