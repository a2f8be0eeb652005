//! Carries out backups and restores on the installation and on the model, and compares the counts that they print with the model's.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::query_cpu_tree;
use flamelake_integration_tests::faults::none_if_not_found;
use flamelake_integration_tests::now_ns;

use super::installation::{BackupFolder, Installation, get_json};
use super::model::{Model, Name, Profile, RestoreSource, StorageState, StoredForm};
use super::story::{Action, Step};

impl Action {
    pub(super) fn is_backup_or_restore(&self) -> bool {
        matches!(
            self,
            Self::BackUp { .. }
                | Self::BackUpListed { .. }
                | Self::RestoreAll { .. }
                | Self::RestoreTenant { .. }
                | Self::RepairDamage { .. }
                | Self::UndoDeletes { .. }
        )
    }
}

fn to_undo_flags(ids: &[String]) -> String {
    ids.iter().map(|id| format!("--undo {id}")).collect::<Vec<_>>().join(" ")
}

fn check_restored(printed: &str, profiles: usize) -> anyhow::Result<()> {
    let count = format!("Profiles expected: {profiles}, found: {profiles}.");
    ensure!(printed.contains(&count), "the restore should end with {count:?}: {printed}");
    Ok(())
}

/// Checks the number of profiles that a backup printed for each tenant. A tenant that has never had a profile may be missing from the
/// output.
fn check_backed_up(printed: &str, names: &[Name], state: &StorageState) -> anyhow::Result<()> {
    for name in names {
        let line = printed.lines().find(|line| line.starts_with(&format!("done    {name}:")));
        let copied = line.and_then(|line| line.rsplit(' ').next()).map_or(Ok(0), str::parse)?;
        let rows = &state.tenants[name].rows;
        // A backup counts an hourly sum as one profile, and profiles of the same service and hour can share a sum.
        let sum_or_own = |(profile, form): (&Profile, &StoredForm)| match form {
            StoredForm::Summed => (profile.service, profile.age_days, None),
            StoredForm::Single => (profile.service, profile.age_days, Some(profile.number)),
        };
        let expected = rows.iter().map(sum_or_own).collect::<BTreeSet<_>>().len()..=rows.len();
        ensure!(expected.contains(&copied), "the backup should have {expected:?} profiles of {name}: {printed}");
    }
    Ok(())
}

impl Installation {
    /// Executes a step that is a backup or a restore, and applies it to the model.
    pub(super) async fn play_backup_or_restore(&mut self, step: &Step, model: &mut Model) -> anyhow::Result<()> {
        match step.action {
            Action::BackUp { keeps_history } => self.back_up(step, keeps_history, model).await,
            Action::BackUpListed { ref names, keeps_history } => {
                self.back_up_listed(step, names, keeps_history, model).await
            }
            Action::RestoreAll { snapshot, ref undone } => self.restore_all(step, snapshot, undone, model).await,
            Action::RestoreTenant { source, name, target } => {
                self.restore_tenant(step, source, name, target, model).await
            }
            Action::RepairDamage { name, index, uses_backup } => {
                self.repair_damage(step, name, index, uses_backup, model).await
            }
            Action::UndoDeletes { snapshot, name, ref ids } => {
                let words = format!("restore {name} --at {} {}", self.backups_ms[snapshot], to_undo_flags(ids));
                let printed = self.run_step(step, BackupFolder::AllTenants, &words).await?;
                check_restored(&printed, model.undo_deletes(snapshot, name, ids))
            }
            _ => anyhow::bail!("{step:?} is neither a backup nor a restore"),
        }
    }

    /// Runs a backup or restore command, with the interruption and repetition that the step specifies. Returns the output of the last run.
    async fn run_step(&self, step: &Step, place: BackupFolder, words: &str) -> anyhow::Result<String> {
        if let Some(writes) = step.interruption {
            self.run_interrupted(place, words, writes).await?;
        }
        if step.is_repeated {
            self.admin_on_backup(place, words).await?.expect_success()?;
        }
        self.admin_on_backup(place, words).await?.expect_success()
    }

    async fn back_up(&mut self, step: &Step, keeps_history: bool, model: &mut Model) -> anyhow::Result<()> {
        let before = model.snapshots.last().filter(|_| !keeps_history).into_iter().flat_map(|state| &state.tenants);
        let mut may_refuse = false;
        let mut must_refuse = false;
        for (name, old) in before {
            let new = model.live.tenants.get(name).filter(|new| new.life == old.life);
            may_refuse |= !old.rows.keys().all(|profile| new.is_some_and(|new| new.rows.contains_key(profile)));
            must_refuse |= new.is_some_and(|new| new.rows.len() * 2 < old.rows.len());
        }
        let printed = match self
            .run_step(step, BackupFolder::AllTenants, if keeps_history { "backup --keep 7d" } else { "backup" })
            .await
        {
            Ok(printed) => {
                ensure!(!must_refuse, "the backup has dropped most of a tenant without asking: {printed}");
                printed
            }
            Err(error) => {
                ensure!(may_refuse && error.to_string().contains("--replace"), "the backup fails: {error}");
                self.run_step(step, BackupFolder::AllTenants, "backup --replace").await?
            }
        };
        self.backups_ms.push(now_ns() / 1_000_000);
        model.snapshots.push(model.live.clone());
        check_backed_up(&printed, &model.live.tenants.keys().copied().collect::<Vec<_>>(), &model.live)
    }

    async fn back_up_listed(
        &self,
        step: &Step,
        names: &[Name],
        keeps_history: bool,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        let flags = if keeps_history { "--keep 7d" } else { "--keep 0 --replace" };
        let printed =
            self.run_step(step, BackupFolder::ListedTenants, &format!("backup {} {flags}", names.join(" "))).await?;
        // The backup drops erased tenants, even those that this run does not list.
        model.listed.retain(|_, tenant| model.live.find_life(tenant.life).is_some());
        model.listed.extend(names.iter().map(|name| (*name, model.live.tenants[name].clone())));
        check_backed_up(&printed, names, &model.live)
    }

    async fn restore_all(
        &mut self,
        step: &Step,
        snapshot: usize,
        undone: &[String],
        model: &mut Model,
    ) -> anyhow::Result<()> {
        self.server.kill()?;
        std::fs::remove_dir_all(self.server.data_folder())?;
        // Delete the backup of listed tenants too, because it can contain tenants that were created after the restored snapshot.
        none_if_not_found(std::fs::remove_dir_all(self.backup_path(BackupFolder::ListedTenants)))?;
        model.listed.clear();

        let words = format!("restore {} {}", self.name_snapshot(snapshot), to_undo_flags(undone));
        let printed = self.run_step(step, BackupFolder::AllTenants, &words).await?;
        self.server.launch().await?;
        model.restore_all(snapshot, undone);
        check_restored(&printed, model.live.tenants.values().map(|tenant| tenant.rows.len()).sum())?;
        self.erase_later_lives(model).await
    }

    /// Checks and then erases the tenants that were created after the restored snapshot. A restore keeps their records, but they must have
    /// no profiles.
    async fn erase_later_lives(&self, model: &mut Model) -> anyhow::Result<()> {
        for (name, tenant) in model.snapshots.last().into_iter().flat_map(|state| &state.tenants) {
            if model.live.tenants.contains_key(name) {
                continue;
            }
            let shown = get_json(&self.operator(), &format!("/api/v1/admin/tenants/{name}")).await?;
            ensure!(shown["state"] == tenant.state(), "the later {name} should be {}: {shown}", tenant.state());
            if tenant.is_active() {
                let tree = query_cpu_tree(&self.as_tenant(name), "{}", self.all_time()).await?;
                ensure!(tree.is_empty(), "the new {name} has inherited {tree:?}");
            }
            self.erase(name).await?;
            model.live.erased_lives.insert(tenant.life);
        }
        Ok(())
    }

    async fn restore_tenant(
        &self,
        step: &Step,
        source: RestoreSource,
        name: Name,
        target: Name,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        let (place, at) = match source {
            RestoreSource::Snapshot(snapshot) => (BackupFolder::AllTenants, self.name_snapshot(snapshot)),
            RestoreSource::ListedTenants => (BackupFolder::ListedTenants, String::new()),
        };
        let rename = if name == target { String::new() } else { format!("--as {target}") };
        let printed = self.run_step(step, place, &format!("restore {name} {at} {rename}")).await?;
        check_restored(&printed, model.restore_tenant(source, name, target))?;

        // A tenant is restored as suspended if it was suspended in its last known state.
        if printed.contains("the tenant is suspended") {
            let customer = model.live.tenants.get(target).context("the target")?.customer;
            ensure!(model.suspended_once.contains(&customer), "it has never been suspended: {printed}");
            model.tenant(target).is_suspended = true;
        }
        Ok(())
    }

    async fn repair_damage(
        &mut self,
        step: &Step,
        name: Name,
        index: usize,
        uses_backup: bool,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        // The server stops, so that no merge replaces the block while it is chosen.
        self.server.stop().await?;
        let listed = self.admin_on_storage(&format!("blocks list {name}")).await?.expect_success()?;
        let ids: Vec<_> =
            listed.lines().filter_map(|line| line.split(' ').next().filter(|word| word.len() == 26)).collect();
        let block = ids[index % ids.len()];
        let folder = self.server.data_folder().join("tenants").join(name);
        let file = ["/samples.parquet", "/frames.parquet", "/profiles.parquet"][index / ids.len() % 3];
        crate::operations::backup::flip_a_bit(&folder.join("blocks").join(block), |path| path.ends_with(file))?;
        self.damaged_blocks.push(block.to_owned());
        self.server.launch().await?;

        let before = query_cpu_tree(&self.as_tenant(name), "{}", self.all_time()).await?;
        let stored = model.tenant(name).rows.clone();
        model.tenant(name).rows.retain(|profile, _| before.contains_key(&format!("f{}", profile.number)));
        if uses_backup {
            self.restore_tenant(step, RestoreSource::Snapshot(model.snapshots.len() - 1), name, name, model).await?;
        }
        // A restore checks only the blocks that can hold profiles of its snapshot.
        self.admin_on_storage(&format!("blocks repair {name}")).await?.expect_success()?;
        let after = query_cpu_tree(&self.as_tenant(name), "{}", self.all_time()).await?;
        ensure!(
            before.keys().all(|profile| after.contains_key(profile)),
            "readable were {before:?}, and are {after:?}"
        );
        // The repair also brings back what it finds in the blocks that the damaged one has replaced, if the cleanup has not deleted them yet.
        for (profile, form) in stored {
            if after.contains_key(&format!("f{}", profile.number)) {
                model.tenant(name).rows.entry(profile).or_insert(form);
            }
        }
        // As the runbook says, the operator deletes the damaged files, and restarts the compactor so that it merges a repaired block.
        none_if_not_found(std::fs::remove_dir_all(folder.join("damaged")))?;
        self.server.restart().await
    }

    /// Returns the `--at` flag that selects a snapshot, or an empty string for the newest snapshot, which is the default.
    fn name_snapshot(&self, snapshot: usize) -> String {
        if snapshot + 1 == self.backups_ms.len() {
            String::new()
        } else {
            format!("--at {}", self.backups_ms[snapshot])
        }
    }
}
