//! Builds the status record of a backup run. It is written to the storage, and compactors export it as metrics.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_backup::BackupReport;
use flamelake_object_storage::backup_status::{ALL_TENANTS_WILDCARD, BackupOutcome, BackupRunResult};

/// The location and the tenants of a backup run.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) place: String,
    /// The tenants to back up. A pattern has its own entry too, so that a run which finds no tenant is recorded. An empty set means all
    /// tenants.
    pub(super) tenants: BTreeSet<String>,
    pub(super) is_watched: bool,
    pub(super) began_ms: i64,
}

impl Job {
    /// Builds the status record. `outcomes` is `None` if the whole run has failed.
    pub(super) fn to_run(&self, outcomes: Option<&BackupReport>, ended_ms: i64) -> BackupRunResult {
        let common = match outcomes {
            _ if !self.is_watched => BackupOutcome::Retired,
            Some(outcomes) if !outcomes.has_shared_fault => BackupOutcome::Succeeded,
            _ => BackupOutcome::Failed,
        };
        let mut by_tenant: BTreeMap<_, _> = self.tenants.iter().map(|tenant| (tenant.clone(), common)).collect();
        if self.tenants.is_empty() {
            by_tenant.insert(ALL_TENANTS_WILDCARD.to_owned(), common);
        }
        if let Some(outcomes) = outcomes.filter(|_| self.is_watched) {
            by_tenant.extend(outcomes.erased.iter().map(|tenant| (tenant.to_string(), BackupOutcome::Retired)));
            by_tenant.extend(outcomes.failed.iter().map(|tenant| (tenant.to_string(), BackupOutcome::Failed)));
        }
        BackupRunResult {
            place: self.place.clone(),
            began_ms: self.began_ms,
            ended_ms,
            covers_all: self.tenants.is_empty() && (outcomes.is_some() || !self.is_watched),
            outcomes: by_tenant,
        }
    }
}
