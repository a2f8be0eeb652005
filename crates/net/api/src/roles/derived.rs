//! Data that the server computes from profiles and stores in the bucket. Deleting the profiles must remove this data too.

use std::collections::BTreeSet;
use std::fmt::Debug;

use async_trait::async_trait;
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId, TimeRange, label_name};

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
    /// It is called several times for one delete.
    async fn erase(&self, tenant: &TenantId, deleted: &DeletedProfiles) -> Result<(), StatusError>;
}

/// The profiles that one delete request has removed.
#[derive(Clone, Debug)]
pub struct DeletedProfiles {
    /// The id of the request.
    pub id: String,
    /// The selector of the request.
    pub selector: Selector,
    /// The time range of the request.
    pub range: TimeRange,
    /// The [hashes](Self::hash_service) of the services that have lost rows. `None` if an earlier release has removed some of the rows.
    pub services: Option<BTreeSet<u32>>,
}

impl DeletedProfiles {
    /// Returns what the records of a delete store in place of a service's name, which must not outlast the delete.
    pub fn hash_service(service: &str) -> u32 {
        xxhash_rust::xxh3::xxh3_64(service.as_bytes()) as u32
    }

    /// Whether the selector matches every profile of the service, including those that have expired.
    pub fn selects_whole(&self, service: &str) -> bool {
        let mut matchers = self.selector.matchers().iter();
        matchers.all(|matcher| matcher.name() == label_name::SERVICE_NAME && matcher.matches_value(service))
    }

    /// Whether data about the service may be derived from the deleted profiles.
    pub fn concerns(&self, service: &str) -> bool {
        let has_lost_rows = self.services.as_ref().is_none_or(|hashes| hashes.contains(&Self::hash_service(service)));
        self.selects_whole(service)
            || has_lost_rows && self.selector.may_match_series_with_label(label_name::SERVICE_NAME, service)
    }
}
