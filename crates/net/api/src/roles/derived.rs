//! Data that the server computes from profiles and stores in the bucket. Deleting the profiles must remove this data too.

use std::fmt::Debug;

use async_trait::async_trait;
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId, TimeRange};

/// A stored block that may be about to lose some of its profiles. The cause is a delete request, the retention period, or the replacement
/// of old profiles by one sum per hour.
#[derive(Clone, Copy, Debug)]
pub struct BlockThatMayLoseProfiles {
    /// The block's ULID.
    pub id: u128,
    /// The time of the block's earliest profile, in Unix nanoseconds.
    pub min_time_ns: i64,
    /// The time of the block's latest profile, in Unix nanoseconds.
    pub max_time_ns: i64,
}

/// A store of data that the server computes from profiles, such as detected regressions or usage counts. It is notified when profiles are
/// removed, so that it can update or erase that data.
#[async_trait]
pub trait ProfileRemovalListener: Debug + Send + Sync {
    /// Called before profiles are removed from these blocks, while the blocks can still be read. It can be called several times for the
    /// same block.
    async fn before_removal(&self, _tenant: &TenantId, _blocks: &[BlockThatMayLoseProfiles]) {}

    /// Called after an attempt to remove profiles from these blocks, whether or not the blocks have changed. A crash can prevent this call.
    async fn after_removal(&self, _tenant: &TenantId, _blocks: &[BlockThatMayLoseProfiles]) {}

    /// Removes all stored data that may be derived from the matching profiles. Queries already exclude these profiles when it is called.
    ///
    /// It is called several times for one delete, with the same `delete_id`.
    async fn erase(
        &self,
        tenant: &TenantId,
        delete_id: &str,
        selector: &Selector,
        range: TimeRange,
    ) -> Result<(), StatusError>;
}
