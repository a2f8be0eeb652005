//! The summary of a block, which the catalog stores instead of the full list of its partitions
//! (docs/design/shards.md#the-catalog-lists-blocks).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use flamelake_model::row_origin::RowOrigin;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// With 10 bits per name and 7 probes, the Bloom filter has a false positive rate of about 1 in 120.
const BITS_PER_NAME: usize = 10;
const PROBES: u64 = 7;
/// Service names and profile types are stored in the same Bloom filter. Different hash seeds keep them apart.
const SERVICE_SEED: u64 = 1;
const TYPE_SEED: u64 = 2;

/// The totals of a block's partitions, and a Bloom filter of their service names and profile types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockSummary {
    /// Number of partitions.
    pub partitions: usize,
    /// Number of distinct services.
    pub services: usize,
    /// Number of distinct profile types. It is 0 if all profiles are empty.
    pub types: usize,
    /// Number of profiles.
    pub profiles: u64,
    /// Number of samples.
    pub samples: u64,
    /// A hash of the block's services and their profile types. Two blocks with the same digest have the same services
    /// and profile types.
    pub digest: String,
    /// A Bloom filter of the block's service names and profile types.
    pub filter: BlockBloomFilter,
    /// How the rows of all partitions reached storage. Empty if that is unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "crate::stored_origins")]
    pub origins: Vec<RowOrigin>,
}

/// A Bloom filter of service names and profile types. It matches every name that it was built from, and has few false
/// positives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BlockBloomFilter(Box<[u8]>);

impl BlockBloomFilter {
    pub(crate) fn new(services: &[&str], types: &[&str]) -> Self {
        let mut filter = Self(vec![0; ((services.len() + types.len()) * BITS_PER_NAME).div_ceil(8).max(8)].into());
        for (names, seed) in [(services, SERVICE_SEED), (types, TYPE_SEED)] {
            for name in names {
                for bit in probes(name, seed, filter.0.len()) {
                    filter.0[bit / 8] |= 1 << (bit % 8);
                }
            }
        }
        filter
    }

    /// Whether the block may hold the service.
    pub fn may_have_service(&self, name: &str) -> bool {
        self.accepts(name, SERVICE_SEED)
    }

    /// Whether the block may hold the profile type.
    pub fn may_have_profile_type(&self, id: &str) -> bool {
        self.accepts(id, TYPE_SEED)
    }

    /// Returns the size of the filter in bytes.
    pub fn size_bytes(&self) -> usize {
        self.0.len()
    }

    fn accepts(&self, name: &str, seed: u64) -> bool {
        probes(name, seed, self.0.len()).all(|bit| self.0[bit / 8] & (1 << (bit % 8)) != 0)
    }
}

/// Returns the bit positions of a name in a Bloom filter of `bytes` bytes. `bytes` must not be 0.
fn probes(name: &str, seed: u64, bytes: usize) -> impl Iterator<Item = usize> + use<> {
    let hash = xxh3_64_with_seed(name.as_bytes(), seed);
    // Double hashing: the two halves of one hash give all probes. The step is made odd, so that it is never 0.
    let first = hash >> 32;
    let step = hash & 0xffff_ffff | 1;
    (0..PROBES).map(move |probe| ((first + probe * step) % (bytes as u64 * 8)) as usize)
}

impl TryFrom<String> for BlockBloomFilter {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = BASE64.decode(text).ok().filter(|bytes| !bytes.is_empty());
        bytes.map(|bytes| Self(bytes.into())).ok_or(
            "the stored index of a block's services is damaged: its Bloom filter is empty or is not valid Base64",
        )
    }
}

impl From<BlockBloomFilter> for String {
    fn from(filter: BlockBloomFilter) -> Self {
        BASE64.encode(filter.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_accepts_its_names_and_few_others() {
        let names: Vec<String> = (0..10_200).map(|number| format!("service-{number}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let (own, others) = names.split_at(200);
        let filter = BlockBloomFilter::try_from(String::from(BlockBloomFilter::new(own, &["cpu"]))).unwrap();
        assert!(own.iter().all(|name| filter.may_have_service(name)) && filter.may_have_profile_type("cpu"));
        assert!(others.iter().filter(|name| filter.may_have_service(name)).count() < 200);
        assert!(BlockBloomFilter::try_from(String::new()).is_err());
    }

    /// The encoding of the filter must never change. Otherwise, filters that are already stored would hide blocks from
    /// queries.
    #[test]
    fn the_stored_form_stays() {
        assert_eq!(String::from(BlockBloomFilter::new(&["checkout"], &["cpu"])), "mqRBAAQCAVA=");
    }
}
