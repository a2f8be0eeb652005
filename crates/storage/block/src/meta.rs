//! `block.json`: the metadata that planners and readers need before they open the Parquet files of a block.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::row_origin::RowOrigin;
use flamelake_model::{TimeRange, TimestampNs, label_name};
use serde::{Deserialize, Serialize};
pub use ulid::Ulid;
use xxhash_rust::xxh3::Xxh3;

pub use crate::log_range::{LogRanges, RowTimeBounds, WriteAheadLogRange};
use crate::shard::Shard;
use crate::summary::{BlockBloomFilter, BlockSummary};

/// The first version of the block format, which every release can read.
pub const FIRST_BLOCK_VERSION: u32 = 1;
/// The version of the block format that introduced shards, which are blocks that hold only a subset of a tenant's services.
pub const BLOCK_VERSION_WITH_SHARDS: u32 = 2;
/// The version of the block format that introduced hourly sums, and log ranges that are limited to a [`RowTimeBounds`].
pub const BLOCK_VERSION_WITH_HOURLY_SUMS: u32 = 3;
/// The version of the block format that introduced the column `received_bytes` of the table `profiles`.
pub const BLOCK_VERSION_WITH_SIZES: u32 = 4;
/// The highest version of the block format that this release can read.
pub const BLOCK_VERSION_MAX: u32 = BLOCK_VERSION_WITH_SIZES;
/// Name of the metadata file in the block's folder.
pub const BLOCK_META_FILE_NAME: &str = "block.json";
/// A file up to this size is fetched whole, once, and stays in memory. `block.json` has the footers of the larger files, so that a query
/// can fetch only the pages of its services without another round trip.
pub(crate) const WHOLE_FILE_BYTES_MAX: u64 = 256 * 1024;
/// A Parquet footer is copied into `block.json` only up to this size, because every query reads `block.json`.
const FOOTER_BYTES_MAX: u64 = 256 * 1024;
/// The first bytes of `block.json`. The checksum follows, and covers everything after the next comma.
const PREFIX: &str = "{\"crc32c\":\"";

/// The labels that are always kept when profiles are replaced by hourly sums. They identify the service and the kind of
/// measurement.
pub const LABELS_KEPT_IN_HOURLY_SUMS: [&str; 12] = [
    label_name::SERVICE_NAME,
    label_name::SERVICE_NAME_COPY_LABEL,
    label_name::NAME,
    label_name::PROFILE_TYPE,
    label_name::SAMPLE_TYPE,
    label_name::SAMPLE_UNIT,
    label_name::PERIOD_TYPE,
    label_name::PERIOD_UNIT,
    label_name::EMPTY_PROFILE_TYPE_LABEL,
    label_name::GAUGE_SAMPLE_TYPES_LABEL,
    label_name::TOTALS_ONLY_LABEL,
    label_name::MACHINE_PROFILER_LABEL,
];

/// Consecutive rows of one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowRange {
    /// Number of the first row in the table's file.
    pub first: u64,
    /// Number of rows.
    pub count: u64,
}

/// For each table of a block, the range of rows that belong to one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "names are those of the tables")]
pub struct PartitionRowRanges {
    pub series: RowRange,
    pub profiles: RowRange,
    pub samples: RowRange,
    pub stacks: RowRange,
    pub fnstacks: RowRange,
    pub frames: RowRange,
    pub functions: RowRange,
    #[serde(default, skip_serializing_if = "RowRange::is_empty")]
    pub rollups: RowRange,
    #[serde(default, skip_serializing_if = "RowRange::is_empty")]
    pub rollup_samples: RowRange,
    #[serde(default, skip_serializing_if = "RowRange::is_empty")]
    pub pushes: RowRange,
    #[serde(default, skip_serializing_if = "RowRange::is_empty")]
    pub service_rollups: RowRange,
    #[serde(default, skip_serializing_if = "RowRange::is_empty")]
    pub service_samples: RowRange,
    /// The number of rows in each of the partition's eight sections of the table `pushes`. That table records when each process sent
    /// profiles, with their totals. The sections differ in what they add up and in time resolution (`docs/formats/block.md#sums`).
    #[serde(default, skip_serializing_if = "is_default")]
    pub push_sections: [u32; 8],
    /// The finest time resolution, in seconds, of this partition's precomputed sums in the table `service_rollups`. It is 0 if the
    /// partition has no such sums.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service_step_s: u32,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl RowRange {
    /// Whether the range has no rows.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// One file of a block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileMeta {
    /// Name of the file within the block's folder.
    pub name: String,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// Total number of rows.
    pub rows: u64,
    /// Offset at which the page indexes and the footer begin. They extend to the end of the file.
    pub footer_start: u64,
    /// The file is checksummed in chunks of this many bytes. At least 1.
    pub checksum_chunk_bytes: u64,
    /// The CRC-32C of each chunk as eight lower-case hex digits, concatenated.
    pub crc32c: String,
}

/// One partition (service) of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionMeta {
    /// Index of the partition, counted from 0 without gaps. It is stored in the column `part` of every table.
    pub part: u16,
    /// Value of the label `service_name`.
    pub service_name: String,
    /// Distinct profile type ids, sorted.
    pub profile_types: Vec<String>,
    /// Time of the earliest profile, in nanoseconds.
    pub min_time_ns: i64,
    /// Time of the latest profile, in nanoseconds.
    pub max_time_ns: i64,
    /// Number of series. A series is a label set with its profile type.
    pub series: u64,
    /// Number of rows in `profiles`.
    pub profiles: u64,
    /// Number of rows in `samples`.
    pub samples: u64,
    /// Build ids of the binaries that have unsymbolised locations, that is, locations without lines (`docs/formats/debuginfo.md`). The ids
    /// are spelled as in the mappings and sorted. There are at most 1,024.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub native_build_ids: Vec<String>,
    /// The partition's rows in each table.
    #[serde(default)]
    pub tables: PartitionRowRanges,
    /// How the rows reached storage. Empty if that is unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "crate::stored_origins")]
    pub origins: Vec<RowOrigin>,
}

impl PartitionMeta {
    /// Lists origins that together describe all rows.
    pub fn list_origins(&self) -> impl Iterator<Item = RowOrigin> {
        or_unknown(&self.origins, self.time_range())
    }

    pub(crate) fn time_range(&self) -> TimeRange {
        TimeRange::covering(TimestampNs(self.min_time_ns), TimestampNs(self.max_time_ns))
    }
}

fn or_unknown(origins: &[RowOrigin], range: TimeRange) -> impl Iterator<Item = RowOrigin> {
    origins.iter().copied().chain(origins.is_empty().then(|| RowOrigin::unknown(range)))
}

/// The content of `block.json`, or its [abridged](Self::abridge_for_catalog) form in a catalog. Unknown fields are ignored, but an unknown
/// version is an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockMeta {
    /// Format version, see [`FIRST_BLOCK_VERSION`].
    pub version: u32,
    /// The block's id, which is also the name of its folder.
    pub ulid: Ulid,
    /// The tenant that owns the block.
    pub tenant: String,
    /// Time of the earliest profile, in nanoseconds.
    pub min_time_ns: i64,
    /// Time of the latest profile, in nanoseconds.
    pub max_time_ns: i64,
    /// Total size of the block's Parquet files in bytes.
    pub bytes: u64,
    /// Compaction level. 0 means that an ingester wrote the block from the rows in its memory.
    pub level: u32,
    /// The ranges of write-ahead logs that the block covers. They are used to rebuild the catalog.
    pub log_ranges: LogRanges,
    /// The subset of the tenant's services whose rows the block holds.
    #[serde(default, skip_serializing_if = "Shard::has_all_services")]
    pub shard: Shard,
    /// Whether the merge that produced this block divided its input rows among several blocks, by service or by time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_split: bool,
    /// Whether the block has [precomputed sums over whole services](crate::sums), which speed up queries of long time ranges. Partitions
    /// with too few profiles do not get them, even if this is true.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_sums: bool,
    /// Whether the block's rows are hourly sums instead of individual profiles.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_hourly: bool,
    /// The labels that the block's hourly sums keep in addition to [`LABELS_KEPT_IN_HOURLY_SUMS`], sorted. `None` if the labels
    /// are unknown, or differ between sums.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hourly_labels: Option<Vec<String>>,
    /// The blocks that were merged into this one.
    pub sources: Vec<Ulid>,
    /// Partitions in order of `part`. Empty if there is a `summary`.
    pub partitions: Vec<PartitionMeta>,
    /// A summary that replaces `partitions` in the catalog's entry if the block has many partitions. It is never
    /// written to `block.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<BlockSummary>,
    /// The Parquet files.
    #[serde(default)]
    pub files: Vec<FileMeta>,
}

/// Why a `block.json` file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MetaError {
    /// The file is truncated or was modified.
    #[error("the file is truncated or was modified: its checksum differs from the recorded value")]
    Checksum,
    /// The JSON is invalid or lacks the expected fields.
    #[error("the block metadata is invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The file was written by a newer version of Flamelake.
    #[error(
        "the block has format version {0}, but this release reads versions up to {BLOCK_VERSION_MAX}: upgrade Flamelake"
    )]
    Version(u32),
}

/// Inserts a `crc32c` field at the start of a JSON object. The checksum covers all bytes after that field.
pub fn add_checksum_to_json(json: &[u8]) -> Vec<u8> {
    let rest = json.strip_prefix(b"{").unwrap_or(json);
    let mut out = format!("{PREFIX}{:08x}\",", crc32c::crc32c(rest)).into_bytes();
    out.extend_from_slice(rest);
    out
}

/// Whether a JSON object starts with a checksum that matches the rest of it.
pub fn has_valid_json_checksum(bytes: &[u8]) -> bool {
    compare_json_checksum(bytes) == Some(true)
}

/// Whether a JSON object starts with a checksum that does not match the rest of it. Returns false for an object without a checksum.
pub fn has_wrong_json_checksum(bytes: &[u8]) -> bool {
    compare_json_checksum(bytes) == Some(false)
}

/// Returns whether the checksum at the start of a JSON object matches, or `None` if the object does not start with a checksum.
fn compare_json_checksum(bytes: &[u8]) -> Option<bool> {
    let digits = bytes.strip_prefix(PREFIX.as_bytes())?.get(..10)?;
    let rest = &bytes[PREFIX.len() + 10..];
    Some(digits == format!("{:08x}\",", crc32c::crc32c(rest)).as_bytes())
}

impl HourlySumsBlock for BlockMeta {
    fn time_bounds(&self) -> [TimestampNs; 2] {
        [TimestampNs(self.min_time_ns), TimestampNs(self.max_time_ns)]
    }

    fn hourly_sums_may_omit_label(&self, label: &str) -> bool {
        self.is_hourly
            && !LABELS_KEPT_IN_HOURLY_SUMS.contains(&label)
            && ![label_name::HOURLY_SUM_WEIGHT_LABEL, label_name::TENANT_ID].contains(&label)
            && !self.hourly_labels.iter().flatten().any(|kept| kept == label)
    }
}

impl BlockMeta {
    /// Serialises the metadata as `block.json`.
    pub fn to_json(&self) -> Vec<u8> {
        add_checksum_to_json(&serde_json::to_vec(self).expect("strings, numbers and lists always serialise"))
    }

    /// Serialises the metadata as `block.json`, and embeds a copy of the Parquet footers of the larger files. That saves readers a round
    /// trip. `files` has the name and content of each file. The end of the content is enough, as long as it includes the footer.
    pub(crate) fn to_json_with_footers(&self, files: &[(String, Bytes)]) -> Vec<u8> {
        #[derive(Serialize)]
        struct WithFooters<'a> {
            #[serde(flatten)]
            meta: &'a BlockMeta,
            #[serde(skip_serializing_if = "BTreeMap::is_empty")]
            footers: BTreeMap<&'a str, String>,
        }
        let mut footers = BTreeMap::new();
        for (name, bytes) in files {
            let Some(file) = self.file(name).filter(|file| file.bytes > WHOLE_FILE_BYTES_MAX) else { continue };
            let length = file.bytes.saturating_sub(file.footer_start);
            if length <= FOOTER_BYTES_MAX && length <= bytes.len() as u64 {
                footers.insert(name.as_str(), BASE64.encode(&bytes[bytes.len() - length as usize..]));
            }
        }
        let with_footers = WithFooters { meta: self, footers };
        add_checksum_to_json(&serde_json::to_vec(&with_footers).expect("strings, numbers and lists always serialise"))
    }

    /// Returns the footers that are embedded in `block.json`, by file name.
    pub(crate) fn footers(&self, json: &[u8]) -> Result<BTreeMap<String, Bytes>, String> {
        #[derive(Deserialize)]
        struct Footers {
            #[serde(default)]
            footers: BTreeMap<String, String>,
        }
        let Footers { footers } = serde_json::from_slice(json).map_err(|error| format!("invalid JSON: {error}"))?;
        let decode = |(name, text): (String, String)| {
            let length = self.file(&name).and_then(|file| file.bytes.checked_sub(file.footer_start));
            match BASE64.decode(text) {
                Ok(footer) if Some(footer.len() as u64) == length => Ok((name, Bytes::from(footer))),
                _ => Err(format!(
                    "the copy of the Parquet footer of {name} in block.json is not valid Base64 or has the wrong size"
                )),
            }
        };
        footers.into_iter().map(decode).collect()
    }

    /// Parses `block.json` and checks its checksum and version.
    pub fn from_json(bytes: &[u8]) -> Result<Self, MetaError> {
        /// Other versions of the format may have different fields.
        #[derive(Deserialize)]
        struct Version {
            version: u32,
        }
        if !has_valid_json_checksum(bytes) {
            return Err(MetaError::Checksum);
        }
        let parsed = serde_json::from_slice::<Self>(bytes);
        let version = match &parsed {
            Ok(meta) => meta.version,
            Err(_) => serde_json::from_slice::<Version>(bytes)?.version,
        };
        if !(FIRST_BLOCK_VERSION..=BLOCK_VERSION_MAX).contains(&version) {
            return Err(MetaError::Version(version));
        }
        Ok(Self { summary: None, ..parsed? })
    }

    /// Whether the block stores the size in which each profile was pushed.
    pub fn has_sizes(&self) -> bool {
        self.version >= BLOCK_VERSION_WITH_SIZES
    }

    /// Number of partitions.
    pub fn partition_count(&self) -> usize {
        self.summary.as_ref().map_or(self.partitions.len(), |summary| summary.partitions)
    }

    /// Number of distinct services.
    pub fn service_count(&self) -> usize {
        self.summary.as_ref().map_or_else(|| self.service_names().len(), |summary| summary.services)
    }

    /// Number of profiles.
    pub fn profile_count(&self) -> u64 {
        self.summary.as_ref().map_or_else(|| self.sum(|part| part.profiles), |summary| summary.profiles)
    }

    /// Number of samples.
    pub fn sample_count(&self) -> u64 {
        self.summary.as_ref().map_or_else(|| self.sum(|part| part.samples), |summary| summary.samples)
    }

    /// Lists origins that together describe the rows of all services.
    pub fn list_origins(&self) -> Vec<RowOrigin> {
        if let Some(summary) = &self.summary {
            let range = TimeRange::covering(TimestampNs(self.min_time_ns), TimestampNs(self.max_time_ns));
            return or_unknown(&summary.origins, range).collect();
        }
        let mut all = Vec::new();
        for origin in self.partitions.iter().filter(|part| part.profiles > 0).flat_map(PartitionMeta::list_origins) {
            origin.add_to(&mut all);
        }
        all
    }

    /// Returns a shorter copy of the metadata for the catalog, without the list of files. If the block has more than
    /// `partitions_max` partitions, a summary replaces them.
    #[must_use]
    pub fn abridge_for_catalog(&self, partitions_max: usize) -> Self {
        let (partitions, summary) = match self.partitions.len() > partitions_max {
            true => (Vec::new(), Some(self.summarise())),
            false => (self.partitions.clone(), self.summary.clone()),
        };
        let tenant = self.tenant.clone();
        let log_ranges = self.log_ranges.clone();
        let sources = self.sources.clone();
        let hourly_labels = self.hourly_labels.clone();
        Self { tenant, log_ranges, sources, partitions, summary, hourly_labels, files: Vec::new(), ..*self }
    }

    fn summarise(&self) -> BlockSummary {
        let pairs = self
            .partitions
            .iter()
            .flat_map(|part| part.profile_types.iter().map(move |id| (part.service_name.as_str(), id.as_str())));
        let mut digest = Xxh3::new();
        let mut types = BTreeSet::new();
        for (service, id) in pairs.collect::<BTreeSet<_>>() {
            // The byte 0xff is an unambiguous separator, because it never occurs in UTF-8.
            for bytes in [service.as_bytes(), &[0xff], id.as_bytes(), &[0xff]] {
                digest.update(bytes);
            }
            types.insert(id);
        }
        let services: Vec<_> = self.service_names().into_iter().collect();
        let types: Vec<_> = types.into_iter().collect();
        // A large catalog has many summaries, so each gets at most one origin, and only if that says more than the block's times.
        let origin = self.list_origins().into_iter().reduce(RowOrigin::join);
        let origin = origin.filter(|origin| origin.log.is_some() || origin.margin_ms > 0);
        BlockSummary {
            partitions: self.partitions.len(),
            services: services.len(),
            types: types.len(),
            profiles: self.sum(|part| part.profiles),
            samples: self.sum(|part| part.samples),
            digest: format!("{:032x}", digest.digest128()),
            filter: BlockBloomFilter::new(&services, &types),
            origins: origin.into_iter().collect(),
        }
    }

    fn service_names(&self) -> BTreeSet<&str> {
        self.partitions.iter().map(|part| part.service_name.as_str()).collect()
    }

    fn sum(&self, of: fn(&PartitionMeta) -> u64) -> u64 {
        self.partitions.iter().map(of).fold(0, u64::saturating_add)
    }

    /// Looks up a file by name.
    pub fn file(&self, name: &str) -> Option<&FileMeta> {
        self.files.iter().find(|file| file.name == name)
    }
}
