//! Tracks the merges that a compactor is running.

use std::collections::BTreeMap;

use flamelake_catalog::Ulid;
use flamelake_model::TenantId;
use flamelake_wire::cluster::RunningCompaction;
use parking_lot::Mutex;

use crate::MergeInputs;

/// The merges in progress, at most one per tenant.
#[derive(Debug, Default)]
pub(crate) struct ActiveMerges(Mutex<BTreeMap<TenantId, RunningCompaction>>);

/// Keeps a merge in the list of active merges until this guard is dropped.
#[derive(Debug)]
pub(crate) struct ActiveMergeGuard<'a> {
    merges: &'a ActiveMerges,
    tenant: TenantId,
}

impl ActiveMerges {
    pub(crate) fn begin(&self, tenant: &TenantId, job: &MergeInputs, since_ms: i64) -> ActiveMergeGuard<'_> {
        let blocks = job.blocks.iter().map(Ulid::to_string).collect();
        let merge = RunningCompaction { tenant: tenant.to_string(), level: job.level, blocks, since_ms };
        self.0.lock().insert(tenant.clone(), merge);
        ActiveMergeGuard { merges: self, tenant: tenant.clone() }
    }

    pub(crate) fn all(&self) -> Vec<RunningCompaction> {
        self.0.lock().values().cloned().collect()
    }
}

impl Drop for ActiveMergeGuard<'_> {
    fn drop(&mut self) {
        self.merges.0.lock().remove(&self.tenant);
    }
}
