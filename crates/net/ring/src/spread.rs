//! The number of ingesters over which a tenant or service is spread. Distributors publish it in their ring records
//! (docs/design/pushes.md#routing).

use serde::{Deserialize, Serialize};

/// A routing rule that spreads the profiles of one tenant or service over at least `shards` ingesters. It applies to profiles with
/// timestamps between `from_s` and `until_s`. A published rule is never changed or withdrawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IngesterCountRule {
    /// Identifies the tenant or the service to which the rule applies, by its position on the hash ring
    /// ([`HashRingPosition`](crate::HashRingPosition)).
    pub key: u32,
    /// The number of ingesters, which is a power of two.
    pub shards: u32,
    /// The inclusive start, in Unix seconds.
    pub from_s: i64,
    /// The exclusive end, in Unix seconds.
    pub until_s: i64,
}
