//! The merges that a compactor works on at this moment.

use std::collections::BTreeMap;

use flamelake_catalog::Ulid;
use flamelake_model::TenantId;
use parking_lot::Mutex;
use serde::Serialize;

use crate::Job;

/// A merge under way.
#[derive(Clone, Debug, Serialize)]
pub struct MergeStatus {
    /// Whose blocks.
    pub tenant: String,
    /// Of the result.
    pub level: u32,
    /// What is merged.
    pub blocks: Vec<String>,
    /// Unix milliseconds.
    pub since_ms: i64,
}

/// The merges under way: one a tenant.
#[derive(Debug, Default)]
pub(crate) struct UnderWay(Mutex<BTreeMap<TenantId, MergeStatus>>);

/// Until it is dropped, a merge is under way.
#[derive(Debug)]
pub(crate) struct Working<'a> {
    of: &'a UnderWay,
    tenant: TenantId,
}

impl UnderWay {
    pub(crate) fn begin(&self, tenant: &TenantId, job: &Job, since_ms: i64) -> Working<'_> {
        let blocks = job.blocks.iter().map(Ulid::to_string).collect();
        let merge = MergeStatus { tenant: tenant.to_string(), level: job.level, blocks, since_ms };
        self.0.lock().insert(tenant.clone(), merge);
        Working { of: self, tenant: tenant.clone() }
    }

    pub(crate) fn all(&self) -> Vec<MergeStatus> {
        self.0.lock().values().cloned().collect()
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        self.of.0.lock().remove(&self.tenant);
    }
}
