//! Rules that set over how many ingesters the profiles of a tenant or service are spread. Distributors publish them in their member records
//! (docs/design/pushes.md#routing).

use serde::{Deserialize, Serialize};

/// A routing rule that spreads the profiles of one tenant or service over at least `shards` ingesters. It applies to profiles with
/// timestamps between `from_s` and `until_s`. A published rule is never changed or withdrawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IngesterShardingRule {
    /// Identifies the tenant or the service to which the rule applies, by its position on the hash ring
    /// ([`HashRingPosition`](crate::HashRingPosition)).
    pub key: u32,
    /// The minimum number of ingesters over which the tenant's or service's profiles are spread. It is a power of two.
    pub shards: u32,
    /// The start of the range of profile timestamps to which the rule applies, in Unix seconds (inclusive).
    pub from_s: i64,
    /// The end of the range of profile timestamps to which the rule applies, in Unix seconds (exclusive).
    pub until_s: i64,
}
