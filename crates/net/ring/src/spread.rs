//! Over how many ingesters a tenant or a service is spread. Distributors state this in their records (docs/design/pushes.md#routing).

use serde::{Deserialize, Serialize};

/// Says that the profiles of a tenant or service from a range of time go to at least `shards` ingesters. It is never changed or withdrawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Spread {
    /// The [`RingKey`](crate::RingKey) of the tenant's first ingester, or of the service.
    pub key: u32,
    /// The number of ingesters, which is a power of two.
    pub shards: u32,
    /// The inclusive start, in Unix seconds.
    pub from_s: i64,
    /// The exclusive end, in Unix seconds.
    pub until_s: i64,
}
