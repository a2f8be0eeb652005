//! Observes the tenant that an action does not target, to check that it stays unchanged. The model already covers profiles and billing, so
//! this module reads the tenant's record, tokens and backups.

use flamelake_integration_tests::faults::none_if_not_found;
use serde_json::{Value, json};

use super::installation::{BackupFolder, Installation, get_json};
use super::model::{Name, StorageState, other_tenant};
use super::story::Action;

impl Installation {
    /// Describes the tenant that `action` does not target. The result must be the same before and after the action. It is `None` if the
    /// action affects all tenants.
    pub(super) async fn observe_neighbour(
        &self,
        action: &Action,
        state: &StorageState,
    ) -> anyhow::Result<Option<Value>> {
        let Some(name) = self.find_subject(action).map(other_tenant) else { return Ok(None) };
        let shown = get_json(&self.operator(), &format!("/api/v1/admin/tenants/{name}")).await?;
        let tokens = get_json(&self.operator(), &format!("/api/v1/admin/tokens?tenant={name}")).await?;
        let describe =
            |token: &Value| json!([token["name"], token["rights"], token["expires_at_ms"], token["revoked_at_ms"]]);
        let mut observed = json!({
            "record": [shown["life"], shown["state"], shown["limits"]],
            "tokens": tokens["tokens"].as_array().into_iter().flatten().map(describe).collect::<Vec<_>>(),
        });
        if action.is_backup_or_restore() {
            for place in [BackupFolder::AllTenants, BackupFolder::ListedTenants] {
                observed[format!("{place:?}")] = self.observe_backup(place, name, state).await?;
            }
        }
        Ok(Some(observed))
    }

    /// Returns the tenant's snapshots and the backup status that alerts use. Snapshots of erased tenants with the same name are left out,
    /// because any backup run may drop them.
    async fn observe_backup(&self, place: BackupFolder, name: Name, state: &StorageState) -> anyhow::Result<Value> {
        if !state.tenants.contains_key(name) {
            return Ok(Value::Null);
        }
        let life = &get_json(&self.operator(), &format!("/api/v1/admin/tenants/{name}")).await?["life"];
        let mut snapshots: Vec<Value> = Vec::new();
        if self.backup_path(place).join("snapshots").exists() {
            snapshots = serde_json::from_str(
                &self.admin_on_backup(place, &format!("snapshots {name} --output json")).await?.expect_success()?,
            )?;
        }
        snapshots.retain(|snapshot| snapshot["lives"][name] == *life);
        if snapshots.is_empty() {
            return Ok(Value::Null);
        }
        let status = none_if_not_found(std::fs::read(self.server.data_folder().join("last-backup.json")))?;
        let status: Value = status.map_or(Ok(Value::Null), |bytes| serde_json::from_slice(&bytes))?;
        let folder = self.backup_path(place).canonicalize()?.display().to_string();
        Ok(json!({"snapshots": snapshots, "alerts": status["places"][folder][name]}))
    }

    /// Returns the only tenant that an action may change.
    fn find_subject(&self, action: &Action) -> Option<Name> {
        match *action {
            Action::Create(name, _)
            | Action::CreateToken(name)
            | Action::CreateOwnToken(name, _)
            | Action::ShadowNeighbour(name, _)
            | Action::Push(name, _)
            | Action::Delete(name, ..)
            | Action::Retain(name, _)
            | Action::Suspend(name)
            | Action::Remove(name)
            | Action::Resume(name)
            | Action::Erase(name)
            | Action::RepairDamage { name, .. }
            | Action::RestoreTenant { target: name, .. }
            | Action::UndoDeletes { name, .. } => Some(name),
            Action::Revoke(token) => Some(self.tokens[token].tenant),
            Action::BackUpListed { ref names, .. } => names.first().copied().filter(|_| names.len() == 1),
            Action::BackUp { .. } | Action::RestoreAll { .. } => None,
        }
    }
}
