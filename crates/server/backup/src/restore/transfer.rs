//! The state that is shared by the steps which write and verify one snapshot of one tenant.

use std::cell::RefCell;
use std::collections::BTreeSet;

use anyhow::ensure;
use flamelake_admin::{RestoreBillingExempter, TenantSettings, TenantsInRestoreTarget};
use flamelake_block::meta::Ulid;
use flamelake_model::{TenantId, TenantLife};

use super::Run;
use super::plan::Plan;
use crate::ProgressReporter;

/// Collects the errors in the restore of one tenant. The restore continues with the tenant's other data, and fails at the end.
#[derive(Debug)]
pub(super) struct RestoreErrors<'a> {
    report: ProgressReporter<'a>,
    pub(super) tenant: &'a TenantId,
    /// The items for which an error was reported. Several steps can hit the same damaged block, which is reported only once.
    subjects: RefCell<BTreeSet<String>>,
}

impl<'a> RestoreErrors<'a> {
    pub(super) fn new(report: ProgressReporter<'a>, tenant: &'a TenantId) -> Self {
        Self { report, tenant, subjects: RefCell::default() }
    }

    pub(super) fn add(&self, subject: &str, text: &str) {
        if self.subjects.borrow_mut().insert(subject.to_owned()) {
            self.report.fault(format!("{}: {text}", self.tenant));
        }
    }

    pub(super) fn add_block(&self, block: Ulid, error: &anyhow::Error) {
        self.add(&block.to_string(), &format!("block {block}: {error:#}"));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.subjects.borrow().is_empty()
    }
}

/// The restore of one snapshot into one tenant, after it has been planned and the tenant's record has been written.
#[derive(Debug)]
pub(super) struct Transfer<'a> {
    pub(super) run: &'a Run<'a>,
    pub(super) directory: &'a TenantsInRestoreTarget,
    pub(super) plan: &'a Plan,
    /// The tenant that receives the profiles.
    pub(super) target: TenantLife,
    pub(super) settings: TenantSettings,
    pub(super) faults: &'a RestoreErrors<'a>,
    /// The target's blocks in which every byte has been checked.
    pub(super) verified_blocks: RefCell<BTreeSet<Ulid>>,
    /// The snapshot's blocks that are not restored, because `compactor.retention-size` has displaced them and they do not fit.
    pub(super) displaced_blocks: RefCell<BTreeSet<Ulid>>,
}

impl<'a> Transfer<'a> {
    pub(super) fn new(
        run: &'a Run<'a>,
        directory: &'a TenantsInRestoreTarget,
        plan: &'a Plan,
        settings: TenantSettings,
        faults: &'a RestoreErrors<'a>,
    ) -> Self {
        let target = TenantLife { tenant: plan.target.name.clone(), number: settings.earlier_tenants_with_same_name() };
        let verified_blocks = RefCell::default();
        let displaced_blocks = RefCell::default();
        Self { run, directory, plan, target, settings, faults, verified_blocks, displaced_blocks }
    }

    pub(super) fn new_restore_credit(&self) -> RestoreBillingExempter {
        self.directory.billing_exempter(self.target.clone(), self.run.request.storage.catalog.clone())
    }

    /// Fails if the target tenant has been erased since its restore began.
    pub(super) async fn check_life(&self) -> anyhow::Result<()> {
        let now = self.directory.read_settings(&self.target.tenant).await?;
        ensure!(
            now.earlier_tenants_with_same_name() == self.target.number && !now.has_erasure_begun(),
            "the restore has stopped, because the target tenant was removed during its restore"
        );
        Ok(())
    }
}
