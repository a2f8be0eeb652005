//! The result of decoding any format: series of profiles that have not been validated yet.

use bytes::Bytes;
use flamelake_pprof::{DecodeError, ProfileTables};
use xxhash_rust::xxh3::xxh3_128;

use crate::DecodeLimits;

/// The result of decoding a request body.
#[derive(Debug, Default)]
pub struct DecodedRequestBody {
    /// The series to store.
    pub series: Vec<IncomingSeries>,
    /// An empty profile for each profile type that was recorded but has no samples in the body. These profiles show that the process was
    /// idle. The response does not count them as stored.
    pub idle: Vec<IncomingSeries>,
    /// Messages for the client about data that was skipped.
    pub skipped: Vec<String>,
    /// Messages for the client about data that is stored differently than it was sent.
    pub warnings: Vec<String>,
    /// The processes of an OTLP request whose profiles are invalid.
    pub refused: Vec<RefusedProfiles>,
}

/// The profiles of one process that a decoder has refused, although it has read the rest of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedProfiles {
    /// The service of the process.
    pub service: String,
    /// The number of profiles.
    pub profiles: usize,
    /// The size of the profiles in the request.
    pub bytes: usize,
    /// What is wrong with them.
    pub message: String,
}

impl From<Vec<IncomingSeries>> for DecodedRequestBody {
    fn from(series: Vec<IncomingSeries>) -> Self {
        Self { series, ..Self::default() }
    }
}

/// The series that are decoded from one file, with a limit on their total size. The limit is needed because each thread or event kind gets
/// its own copy of shared stacks. A small file could otherwise decode to a huge result.
#[derive(Debug)]
pub(crate) struct SeriesList {
    series: Vec<IncomingSeries>,
    bytes: u64,
    bytes_max: usize,
}

impl SeriesList {
    /// Maximum total size of all series from one file, as a multiple of the size limit of one profile. The total is also capped at the size
    /// limit of a request body.
    const PER_PROFILE_MAX: usize = 8;

    pub(crate) fn new(limits: DecodeLimits) -> Self {
        let bytes_max = limits.bytes_max.saturating_mul(Self::PER_PROFILE_MAX).min(limits.body_bytes_max);
        Self { series: Vec::new(), bytes: 0, bytes_max: bytes_max.max(limits.bytes_max) }
    }

    pub(crate) fn push(&mut self, series: IncomingSeries) -> Result<(), DecodeError> {
        self.bytes += series.profiles.iter().map(|profile| profile.content.size_bytes()).sum::<u64>();
        self.series.push(series);
        if self.bytes > self.bytes_max as u64 { Err(DecodeError::TooLarge { limit: self.bytes_max }) } else { Ok(()) }
    }
}

impl From<SeriesList> for DecodedRequestBody {
    fn from(list: SeriesList) -> Self {
        list.series.into()
    }
}

/// Profiles with the same labels.
#[derive(Clone, Debug, Default)]
pub struct IncomingSeries {
    /// The labels as sent. They may be unsorted, repeated or empty.
    pub labels: Vec<(String, String)>,
    /// The profiles of the series. Each is stored separately.
    pub profiles: Vec<UnvalidatedProfile>,
}

impl IncomingSeries {
    /// The value of the first label with this name. Empty if the label is missing.
    pub fn label(&self, name: &str) -> &str {
        self.labels.iter().find(|(other, _)| other == name).map_or("", |(_, value)| value.as_str())
    }
}

/// A profile as received, before validation.
#[derive(Clone, Debug, Default)]
pub struct UnvalidatedProfile {
    /// The profile's data.
    pub content: ProfileContent,
    /// The client's id for the profile. It can be any text, or empty.
    pub id: String,
}

/// The data of a pushed profile: either pprof bytes, or tables that were decoded from another format.
#[derive(Clone, Debug)]
pub enum ProfileContent {
    /// A pprof message, gzip or plain.
    Pprof(Bytes),
    /// A profile that was decoded from a format other than pprof, as in-memory tables of samples and symbols.
    Tables(Box<ProfileTables>),
}

impl Default for ProfileContent {
    fn default() -> Self {
        Self::Pprof(Bytes::new())
    }
}

impl ProfileContent {
    /// Converts to a pprof message, which stays gzipped if it arrived that way.
    pub fn into_pprof(self) -> Bytes {
        match self {
            Self::Pprof(bytes) => bytes,
            Self::Tables(tables) => tables.encode().into(),
        }
    }

    /// Returns the profile's size in bytes. For pprof, it is the size as sent. For another format, it is the estimated size after
    /// conversion to pprof.
    pub fn size_bytes(&self) -> u64 {
        match self {
            Self::Pprof(bytes) => bytes.len() as u64,
            Self::Tables(tables) => tables.estimated_pprof_bytes() as u64,
        }
    }

    /// Returns a hash of the profile's data. Two profiles have the same hash if they have the same content and arrived in the same
    /// encoding.
    pub fn hash(&self) -> u128 {
        match self {
            Self::Pprof(bytes) => xxh3_128(bytes),
            Self::Tables(tables) => tables.content_hash(),
        }
    }
}
