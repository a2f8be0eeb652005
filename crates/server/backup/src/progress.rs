//! What a running transfer reports.

use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_model::TenantId;

/// Counts that rise while a transfer runs.
#[derive(Debug, Default)]
pub struct Progress {
    /// The segments of logs that were read.
    pub segments: AtomicU64,
    /// The bytes of the blocks that the target lacked, in the tenants that have begun.
    pub bytes_planned: AtomicU64,
    /// The bytes that were written.
    pub bytes: AtomicU64,
    /// The objects that were written, without checkpoints.
    pub objects: AtomicU64,
    /// The objects that were removed from the target.
    pub removed: AtomicU64,
}

pub(crate) fn count(counter: &AtomicU64, more: u64) {
    counter.fetch_add(more, Ordering::Relaxed);
}

/// News for the operator.
#[derive(Debug)]
pub enum Event {
    /// The target has the tenant.
    Done {
        /// The tenant.
        tenant: TenantId,
        /// The number of its blocks in the target.
        blocks: usize,
        /// The number of profiles in these blocks.
        profiles: u64,
    },
    /// Something was left as it is, on purpose.
    Note(String),
    /// The target lacks something that it should have. The transfer goes on with the rest.
    Fault(String),
}
