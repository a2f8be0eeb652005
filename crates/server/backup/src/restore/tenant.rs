//! Restores one tenant in four steps: plan, create or update the tenant's record, write the data, and verify the count. A failure does not
//! affect other tenants.

use std::collections::BTreeSet;

use flamelake_admin::{TenantRestoreRequest, TenantSettings, TenantsAndTokensSnapshot, TenantsInRestoreTarget};
use flamelake_catalog::delete_objects::{DELETE_UNDO_RECORD_FILE_NAME, DeleteUndoRecord, encode_delete_record};
use flamelake_model::TenantId;

use super::comparison::Tally;
use super::deletes::delete_key;
use super::permission::Relation;
use super::plan::{Method, Plan, RestoreMode, Scope, restoring_key};
use super::reconciler::Reconciler;
use super::transfer::{RestoreErrors, Transfer};
use super::{RestoreRequest, RestoredProfileCounts, Run, TenantOutcome};
use crate::history::PartVersion;
use crate::objects::put;
use crate::{ProgressEvent, format_timestamp};

/// The state of the destination's list of tenants and tokens while a whole installation is restored.
#[derive(Clone, Copy, Debug)]
pub(super) struct RestoredDirectory<'a> {
    /// The tenants and tokens that the destination has now.
    pub(super) records: &'a TenantsAndTokensSnapshot,
    /// Whether the destination has kept the list of tenants and tokens that it had before. That list may lack the limits of the restored
    /// tenants.
    pub(super) is_own: bool,
    /// Whether the usage records for billing were restored too. If so, they already count the restored profiles, which must not be billed
    /// again.
    pub(super) has_usage: bool,
}

impl Run<'_> {
    /// Restores one tenant from the given copies. `installation` is `None` if only selected tenants are restored.
    pub(super) async fn restore_tenant(
        &self,
        tenant: &TenantId,
        versions: &[PartVersion<'_>],
        directory: &TenantsInRestoreTarget,
        installation: Option<RestoredDirectory<'_>>,
    ) -> TenantOutcome {
        let faults = RestoreErrors::new(self.request.report, tenant);
        let mut restored = RestoredProfileCounts::default();
        let mut is_undo = false;
        for version in versions {
            match Box::pin(self.restore_version(*version, directory, installation, &faults)).await {
                Ok((count, scope)) => {
                    restored.add(count);
                    is_undo |= scope == Scope::Undone;
                }
                Err(error) => {
                    faults.add("error", &format!("{error:#}"));
                    break;
                }
            }
        }
        if is_undo && restored.expected == 0 && faults.is_empty() {
            let why = "no profile was restored. Either the snapshot does not contain the deleted profiles, or another delete matches them too";
            faults.add("undo", why);
        }
        TenantOutcome {
            target: self.request.target_of(tenant).clone(),
            restored: faults.is_empty().then_some(restored),
        }
    }

    async fn restore_version(
        &self,
        version: PartVersion<'_>,
        directory: &TenantsInRestoreTarget,
        installation: Option<RestoredDirectory<'_>>,
        faults: &RestoreErrors<'_>,
    ) -> anyhow::Result<(RestoredProfileCounts, Scope)> {
        let tenant = faults.tenant;
        let plan = match installation {
            Some(installation) => self.plan(tenant, version, installation.records, RestoreMode::Installation).await?,
            None => {
                let stored = TenantsAndTokensSnapshot::read(&self.request.storage.bucket).await?;
                let plan = self.plan(tenant, version, &stored, RestoreMode::Named).await?;
                self.report_source(&plan, &stored);
                plan
            }
        };
        self.report_deletes(&plan);

        self.check_room_for_new_tenant(&plan).await?;
        let settings = self.admit(&plan, directory, installation).await?;
        let transfer = Transfer::new(self, directory, &plan, settings, faults);
        let tally = match plan.method {
            Method::Checkpoint => {
                let is_billed_already = installation.is_some_and(|installation| installation.has_usage);
                let damaged = Box::pin(transfer.write_checkpoint(is_billed_already)).await?;
                let reconciler = Reconciler::new(&transfer, damaged).await?;
                reconciler.count().await?
            }
            Method::Additions => {
                Box::pin(transfer.add_missing()).await?;
                let reconciler = Reconciler::new(&transfer, BTreeSet::new()).await?;
                reconciler.count().await?
            }
        };
        transfer.report_count(&tally);
        transfer.count_uploads().await?;
        if faults.is_empty() {
            transfer.finish().await?;
        }
        Ok((RestoredProfileCounts { expected: tally.expected, found: tally.found }, plan.scope))
    }

    /// Creates or updates the target tenant in the list of tenants, and returns its settings. Do this before writing its blocks. Otherwise
    /// the default retention would apply to them, and could remove them.
    async fn admit(
        &self,
        plan: &Plan,
        directory: &TenantsInRestoreTarget,
        installation: Option<RestoredDirectory<'_>>,
    ) -> anyhow::Result<TenantSettings> {
        let Plan { snapshot, target, relation, .. } = plan;
        // An existing tenant keeps its current limits, because the operator may have corrected them after the snapshot.
        let lacks_settings = !target.has_record && snapshot.settings != TenantSettings::default();
        let inherits_settings = match installation {
            Some(installation) => installation.is_own && !target.settings.is_removal_pending(),
            None => *relation == Relation::Empty || lacks_settings,
        };
        if plan.scope == Scope::Undone || !(inherits_settings || *relation == Relation::RestoredFrom) {
            return Ok(target.settings.clone());
        }

        let admission = TenantRestoreRequest {
            target: &target.name,
            seen: &target.settings,
            source: &snapshot.life().id(),
            settings: &snapshot.settings,
            inherits_settings,
            is_suspended: self.was_suspended(plan),
            earlier_deletes: plan.earlier_deletes.clone(),
            action: format!("restore {} from the snapshot of {}", snapshot.tenant, format_timestamp(snapshot.at_ms)),
        };
        let settings = directory.prepare_target_tenant(&admission).await?;
        let name = &target.name;
        self.request.report.note(format!(
            "{name}: its retention is {}. Limits from runtime-config.file are not in the backup, and tokens are restored only by a full restore",
            settings.retention_period_as_text().unwrap_or("the server's configured value")
        ));
        if settings.is_suspended() {
            self.request.report.note(format!(
                "{name}: the tenant is suspended. To resume it, run flamelake admin tenants resume {name}"
            ));
        }
        if self.evidence_of_use.is_some() && settings.has_unfinished_restore() {
            directory.wait_for_settings_propagation().await;
        }
        Ok(settings)
    }

    /// Whether the restored tenant must be suspended. That is the case if it was suspended in the snapshot. If it is restored under its own
    /// name, a later suspension that is still in force counts too.
    fn was_suspended(&self, plan: &Plan) -> bool {
        let Plan { snapshot, target, .. } = plan;
        let versions = self.history.list_versions(snapshot.tenant.as_str());
        let backed_up = versions.iter().map(|version| &version.part.settings);
        let mut known = backed_up.chain([&target.settings].into_iter().filter(|_| target.has_record));
        let last = known.rfind(|settings| {
            settings.earlier_tenants_with_same_name() == snapshot.settings.earlier_tenants_with_same_name()
        });
        let is_suspended_since = target.name == snapshot.tenant && last.is_some_and(TenantSettings::is_suspended);
        snapshot.settings.is_suspended() || is_suspended_since
    }

    /// Reports which snapshot a tenant is restored from, and warns about later changes that the backup does not contain.
    fn report_source(&self, plan: &Plan, stored: &TenantsAndTokensSnapshot) {
        let report = self.request.report;
        let Plan { snapshot, target, .. } = plan;
        let tenant = &snapshot.tenant;
        report.note(format!("{tenant}: restoring the snapshot of {}", format_timestamp(snapshot.at_ms)));
        if let Some(lives) = self.history.describe_lives(tenant.as_str()) {
            report.note(format!(
                "{tenant}: this is life {}, and {lives}",
                snapshot.settings.earlier_tenants_with_same_name()
            ));
        }
        if target.name != *tenant && stored.tenant_settings(tenant).is_removal_pending() {
            report.note(format!(
                "{tenant}: the tenant is being removed, and still has all its data. To keep it, run flamelake admin tenants resume {tenant}"
            ));
        }
        if !plan.knows_all_deletes {
            let versions = self.history.list_versions(tenant.as_str());
            let last = versions.iter().rfind(|version| {
                version.part.settings.earlier_tenants_with_same_name()
                    == snapshot.settings.earlier_tenants_with_same_name()
            });
            let known_ms = last.map_or(snapshot.at_ms, |version| version.date().at_ms);
            report.note(format!(
                "{tenant}: deletes of this tenant after {} are not in the backup: repeat them",
                format_timestamp(known_ms)
            ));
        }
        let retention = snapshot.settings.retention_period_as_text();
        if plan.relation == Relation::Itself
            && target.has_record
            && target.settings.retention_period_as_text() != retention
        {
            let retention = retention.unwrap_or("the server's configured value");
            report.note(format!(
                "{tenant}: the tenant's current limits are kept. In the snapshot, its retention was {retention}"
            ));
        }
    }

    fn report_deletes(&self, plan: &Plan) {
        for delete in &plan.deletes {
            let outcome = if delete.is_applied() {
                format!("is applied. To keep its profiles, restore with --undo {}", delete.id)
            } else {
                "is not applied, because an operator has undone it".to_owned()
            };
            self.request.report.note(format!("{}: {} {outcome}", plan.snapshot.tenant, delete.describe()));
        }
    }
}

impl Transfer<'_> {
    pub(super) fn report_displaced(&self, profiles: u64) {
        if profiles > 0 {
            self.run.request.report.note(format!(
                "{}: profiles that are not restored, because they are older than all stored blocks and do not fit into \
                 compactor.retention-size: {profiles}. To get them, raise that size and run the command again",
                self.target.tenant
            ));
        }
    }

    fn report_count(&self, tally: &Tally) {
        let report = self.run.request.report;
        let Tally { expected, found, uncertain, withheld, past_retention, expired, displaced } = *tally;
        let name = &self.target.tenant;
        (report.listener)(ProgressEvent::Counted {
            tenant: name.clone(),
            snapshot_ms: self.plan.snapshot.at_ms,
            expected,
            found,
        });
        if withheld > 0 {
            report.note(format!(
                "{name}: profiles that stay deleted, because an applied delete matches them too: {withheld}"
            ));
        }
        if past_retention > 0 {
            report.note(format!(
                "{name}: profiles that are older than its retention, and are hidden and removed again unless you raise it: {past_retention}"
            ));
        }
        if expired > 0 {
            report.note(format!(
                "{name}: profiles that are not expected, because its retention has removed them: {expired}"
            ));
        }
        self.report_displaced(displaced);
        if uncertain > 0 {
            let why = format!(
                "{uncertain} of {expected} profiles are not added, because hourly sums may already contain them. \
                 To get all, restore with --as NAME"
            );
            self.faults.add("sums", &why);
        }
        if found + uncertain < expected {
            let missing = expected - found - uncertain;
            self.faults.add("count", &format!("{missing} of {expected} profiles are missing"));
        }
    }

    /// Records that the restore is complete and verified. A later restore still counts the profiles again.
    async fn finish(&self) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let Plan { snapshot, deletes, scope, .. } = self.plan;
        // Mark the delete requests that were undone, so that later restores do not delete the same profiles again.
        for delete in deletes.iter().filter(|delete| !delete.is_applied()) {
            let key = delete_key(&self.target.tenant, delete.id, DELETE_UNDO_RECORD_FILE_NAME);
            if storage.bucket.get_object_metadata(&key).await?.is_none() {
                let undone = DeleteUndoRecord::new(storage.now_ms(), snapshot.at_ms);
                put(&storage.bucket, &key, encode_delete_record(&undone).into(), *report).await?;
            }
        }
        match scope {
            Scope::Undone => report.note(format!(
                "{}: profiles that were pushed between the last snapshot and the delete cannot be restored, because no backup has them",
                self.target.tenant
            )),
            Scope::All if self.settings.has_unfinished_restore() => {
                self.directory.mark_restore_complete(&self.target, &snapshot.life().id()).await?;
            }
            Scope::All => {}
        }
        Ok(storage.bucket.delete(&restoring_key(&self.target.tenant)).await?)
    }
}
