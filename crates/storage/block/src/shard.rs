//! A tenant's services are divided into *shards* by the hash of their names (docs/design/shards.md#shards).
//!
//! A shard contains the services whose hash begins with a certain prefix. Two shards therefore either have no service
//! in common, or one contains the other.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// A subset of a tenant's services: those whose name hash begins with a given prefix. The prefix is the number `index`, written with `bits`
/// binary digits. The default is the shard of all services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "StoredShard")]
pub struct Shard {
    bits: u8,
    index: u32,
}

#[derive(Deserialize)]
struct StoredShard {
    bits: u8,
    index: u32,
}

impl TryFrom<StoredShard> for Shard {
    type Error = String;

    fn try_from(StoredShard { bits, index }: StoredShard) -> Result<Self, String> {
        Self::new(bits, index).ok_or_else(|| format!("invalid shard: index {index} with a prefix of {bits} bits"))
    }
}

impl Shard {
    /// The shard of all services.
    pub const ALL_SERVICES: Self = Self { bits: 0, index: 0 };
    /// Maximum length of a shard's hash prefix in bits. A tenant has at most `2^PREFIX_BITS_MAX` shards.
    pub const PREFIX_BITS_MAX: u8 = 16;

    /// Creates the shard of the services whose name hash begins with a prefix. The prefix has the length `prefix_bits` and the value
    /// `prefix_value`. Returns `None` if the value does not fit in that length, or if the length exceeds [`PREFIX_BITS_MAX`](Self::PREFIX_BITS_MAX).
    pub fn new(prefix_bits: u8, prefix_value: u32) -> Option<Self> {
        (prefix_bits <= Self::PREFIX_BITS_MAX && prefix_value >> prefix_bits == 0)
            .then_some(Self { bits: prefix_bits, index: prefix_value })
    }

    /// Returns the smallest shard that contains a service. The hash function is part of the stored format and must not
    /// change.
    pub fn for_service(name: &str) -> Self {
        Self { bits: Self::PREFIX_BITS_MAX, index: (xxh3_64(name.as_bytes()) >> (64 - Self::PREFIX_BITS_MAX)) as u32 }
    }

    /// Returns the length of the hash prefix in bits.
    pub fn hash_prefix_length(self) -> u8 {
        self.bits
    }

    /// Returns the hash prefix as a number.
    pub fn hash_prefix_value(self) -> u32 {
        self.index
    }

    /// Whether this is the shard of all services.
    pub fn has_all_services(&self) -> bool {
        self.bits == 0
    }

    /// Whether every service of `other` belongs to this shard.
    pub fn contains(self, other: Self) -> bool {
        self.bits <= other.bits && other.index >> (other.bits - self.bits) == self.index
    }

    /// Whether a service can belong to both shards.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other) || other.contains(self)
    }

    /// Returns all larger shards that contain this shard, the smallest first.
    pub fn ancestors(self) -> impl Iterator<Item = Self> {
        (1..=self.bits).map(move |up| Self { bits: self.bits - up, index: self.index >> up })
    }

    /// Splits the shard into `2^extra_bits` smaller shards, or into as many as [`PREFIX_BITS_MAX`](Self::PREFIX_BITS_MAX) allows. They are in ascending
    /// order.
    pub fn split(self, extra_bits: u8) -> impl Iterator<Item = Self> {
        let extra_bits = extra_bits.min(Self::PREFIX_BITS_MAX - self.bits);
        (0..1_u32 << extra_bits)
            .map(move |low| Self { bits: self.bits + extra_bits, index: self.index << extra_bits | low })
    }

    /// Returns the shards that together cover this shard except for `excluded`. This shard must contain `excluded`.
    pub fn subtract_shard(self, excluded: Self) -> impl Iterator<Item = Self> {
        // Walk up the binary tree of prefixes from `excluded`. The siblings along that path cover exactly the rest.
        let path = [excluded].into_iter().chain(excluded.ancestors()).take_while(move |step| step.bits > self.bits);
        path.map(|step| Self { index: step.index ^ 1, ..step })
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}/{}", self.index, 1_u32 << self.bits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hash of a service must never change, or queries would look for the service in the wrong blocks.
    #[test]
    fn services_stay_where_they_are() {
        assert_eq!(["", "checkout"].map(|name| Shard::for_service(name).hash_prefix_value()), [0x2d06, 0xc959]);
    }

    #[test]
    fn parts_hold_each_service_once() {
        let shard = Shard::new(1, 1).unwrap();
        let part = Shard::new(4, 0b1010).unwrap();
        for service in (0..500).map(|number| Shard::for_service(&number.to_string())) {
            let count = |parts: Vec<Shard>| parts.iter().filter(|part| part.contains(service)).count();
            let expected = usize::from(shard.contains(service));
            assert_eq!(count(shard.split(3).collect()), expected);
            assert_eq!(count(shard.subtract_shard(part).chain([part]).collect()), expected);
            assert_eq!(service.split(4).collect::<Vec<_>>(), [service]);
        }
    }

    #[test]
    fn impossible_shards_are_refused() {
        let parse = |text| serde_json::from_str::<Shard>(text).ok();
        assert_eq!(parse(r#"{"bits":2,"index":3}"#).unwrap().to_string(), "3/4");
        assert_eq!(
            [r#"{"bits":2,"index":4}"#, r#"{"bits":17,"index":0}"#, r#"{"bits":99,"index":0}"#].map(parse),
            [None; 3]
        );
    }
}
