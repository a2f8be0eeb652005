//! The steps of one tenant's restore: plan, admit, write, count. Its faults are its own, and do not affect other tenants.

use std::collections::BTreeSet;

use flamelake_admin::{Arrival, DirectoryCopy, TargetDirectory, TenantSettings};
use flamelake_catalog::delete_objects::{UNDONE, Undone, encode};
use flamelake_model::{TenantId, TenantLife};

use super::census::Census;
use super::comparison::Tally;
use super::deletes::delete_key;
use super::permission::Relation;
use super::plan::{Manner, Method, Plan, Scope, restoring_key};
use super::transfer::{Faults, Transfer};
use super::{Restore, Restored, Run, TenantOutcome};
use crate::history::Version;
use crate::objects::put;
use crate::{Event, show_time};

/// What the restore of a whole installation has done about the directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct RestoredDirectory<'a> {
    /// The records that the storage has now.
    pub(super) records: &'a DirectoryCopy,
    /// Whether they are the storage's own, and may lack the limits of the restored tenants.
    pub(super) is_own: bool,
    /// Whether the usage records were restored too. They already include the restored profiles.
    pub(super) has_usage: bool,
}

impl Run<'_> {
    /// `installation` is `None` if the operator has named the tenant.
    pub(super) async fn restore_tenant(
        &self,
        tenant: &TenantId,
        versions: &[Version<'_>],
        directory: &TargetDirectory,
        installation: Option<RestoredDirectory<'_>>,
    ) -> TenantOutcome {
        let faults = Faults::new(self.request.report, tenant);
        let mut restored = Restored::default();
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
            let why = "no profile has come back. Either the snapshot has none that the delete has removed, or another delete matches them too";
            faults.add("undo", why);
        }
        TenantOutcome {
            target: self.request.target_of(tenant).clone(),
            restored: faults.is_empty().then_some(restored),
        }
    }

    async fn restore_version(
        &self,
        version: Version<'_>,
        directory: &TargetDirectory,
        installation: Option<RestoredDirectory<'_>>,
        faults: &Faults<'_>,
    ) -> anyhow::Result<(Restored, Scope)> {
        let tenant = faults.tenant;
        let plan = match installation {
            Some(installation) => self.plan(tenant, version, installation.records, Manner::Installation).await?,
            None => {
                let stored = DirectoryCopy::read(&self.request.storage.bucket).await?;
                let plan = self.plan(tenant, version, &stored, Manner::Named).await?;
                self.report_source(&plan, &stored);
                plan
            }
        };
        self.report_deletes(&plan);

        let settings = self.admit(&plan, directory, installation).await?;
        let target = TenantLife { tenant: plan.target.name.clone(), number: settings.life() };
        let transfer = Transfer { run: self, directory, plan: &plan, target, settings, faults };
        let tally = match plan.method {
            Method::Checkpoint => {
                let is_billed_already = installation.is_some_and(|installation| installation.has_usage);
                let damaged = Box::pin(transfer.write_checkpoint(is_billed_already)).await?;
                let census = Census::new(&transfer, damaged).await?;
                census.count().await?
            }
            Method::Additions => {
                Box::pin(transfer.add_missing()).await?;
                let census = Census::new(&transfer, BTreeSet::new()).await?;
                census.count().await?
            }
        };
        transfer.report_count(&tally);
        if faults.is_empty() {
            transfer.finish().await?;
        }
        Ok((Restored { expected: tally.expected, found: tally.found }, plan.scope))
    }

    /// Gives the target its life and limits before it has blocks that the default retention would remove. Returns its settings.
    async fn admit(
        &self,
        plan: &Plan,
        directory: &TargetDirectory,
        installation: Option<RestoredDirectory<'_>>,
    ) -> anyhow::Result<TenantSettings> {
        let Plan { snapshot, target, relation, .. } = plan;
        // A tenant that exists keeps its limits as they are. The operator may have changed them because they were wrong.
        let lacks_settings = !target.has_record && snapshot.settings != TenantSettings::default();
        let gives_settings = match installation {
            Some(installation) => installation.is_own && !target.settings.is_being_removed(),
            None => *relation == Relation::Empty || lacks_settings,
        };
        if plan.scope == Scope::Undone || !(gives_settings || *relation == Relation::Heir) {
            return Ok(target.settings.clone());
        }

        let arrival = Arrival {
            target: &target.name,
            seen: &target.settings,
            source: &snapshot.life().id(),
            settings: &snapshot.settings,
            gives_settings,
            is_suspended: self.was_suspended(plan),
            earlier_deletes: plan.earlier_deletes.clone(),
            action: format!("restore {} from the snapshot of {}", snapshot.tenant, show_time(snapshot.at_ms)),
        };
        let settings = directory.admit(&arrival).await?;
        let name = &target.name;
        self.request.report.note(format!(
            "{name}: its retention is {}. The backup has no limits from runtime-config.file, and tokens come only with a whole restore",
            settings.retention_text().unwrap_or("that of the configuration")
        ));
        if settings.is_suspended() {
            self.request
                .report
                .note(format!("{name}: it is suspended. To end that, run flamelake admin tenants resume {name}"));
        }
        if self.sign_of_use.is_some() && settings.has_unfinished_restore() {
            directory.wait_for_servers().await;
        }
        Ok(settings)
    }

    /// A tenant that comes back under its own name stays suspended if it was at any time from the snapshot to its last known state.
    fn was_suspended(&self, plan: &Plan) -> bool {
        let Plan { snapshot, target, .. } = plan;
        let versions = self.history.list_versions(snapshot.tenant.as_str());
        let backed_up = versions.iter().map(|version| &version.part.settings);
        let mut known = backed_up.chain([&target.settings].into_iter().filter(|_| target.has_record));
        let last = known.rfind(|settings| settings.life() == snapshot.settings.life());
        let is_suspended_since = target.name == snapshot.tenant && last.is_some_and(TenantSettings::is_suspended);
        snapshot.settings.is_suspended() || is_suspended_since
    }

    /// Says which snapshot and life a named tenant comes from, and what the backup cannot know.
    fn report_source(&self, plan: &Plan, stored: &DirectoryCopy) {
        let report = self.request.report;
        let Plan { snapshot, target, .. } = plan;
        let tenant = &snapshot.tenant;
        report.note(format!("{tenant}: restoring the snapshot of {}", show_time(snapshot.at_ms)));
        if let Some(lives) = self.history.describe_lives(tenant.as_str()) {
            report.note(format!("{tenant}: this is life {}, and {lives}", snapshot.settings.life()));
        }
        if target.name != *tenant && stored.settings_of(tenant).is_being_removed() {
            report.note(format!(
                "{tenant}: it is being removed, and still has all its data. To keep it, run flamelake admin tenants resume {tenant}"
            ));
        }
        if !plan.knows_all_deletes {
            let versions = self.history.list_versions(tenant.as_str());
            let last = versions.iter().rfind(|version| version.part.settings.life() == snapshot.settings.life());
            let known_ms = last.map_or(snapshot.at_ms, |version| version.date().at_ms);
            report.note(format!(
                "{tenant}: the backup knows no deletes that this life had after {}: repeat later ones",
                show_time(known_ms)
            ));
        }
        let retention = snapshot.settings.retention_text();
        if plan.relation == Relation::Itself && target.has_record && target.settings.retention_text() != retention {
            let retention = retention.unwrap_or("that of the configuration");
            report.note(format!("{tenant}: it keeps its limits. In the snapshot, its retention was {retention}"));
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
    fn report_count(&self, tally: &Tally) {
        let report = self.run.request.report;
        let Tally { expected, found, uncertain, withheld, past_retention, expired } = *tally;
        let name = &self.target.tenant;
        (report.listener)(Event::Counted {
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

    /// Records that the count was right. None of these records lets a later restore skip its own count.
    async fn finish(&self) -> anyhow::Result<()> {
        let Restore { storage, report, .. } = self.run.request;
        let Plan { snapshot, deletes, scope, .. } = self.plan;
        // From now on, no restore applies these deletes to this customer's profiles.
        for delete in deletes.iter().filter(|delete| !delete.is_applied()) {
            let key = delete_key(&self.target.tenant, delete.id, UNDONE);
            if storage.bucket.head(&key).await?.is_none() {
                let undone = Undone::new(storage.now_ms(), snapshot.at_ms);
                put(&storage.bucket, &key, encode(&undone).into(), *report).await?;
            }
        }
        match scope {
            Scope::Undone => report.note(format!(
                "{}: profiles that were pushed between the last snapshot and the delete are in no backup",
                self.target.tenant
            )),
            Scope::All if self.settings.has_unfinished_restore() => {
                self.directory.complete(&self.target, &snapshot.life().id()).await?;
            }
            Scope::All => {}
        }
        Ok(storage.bucket.delete(&restoring_key(&self.target.tenant)).await?)
    }
}
