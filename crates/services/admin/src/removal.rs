//! Erases a removed tenant after its grace period (docs/design/admin.md#removing-a-tenant). Each step is recorded in the tenant's record
//! and can be repeated, so any compactor can continue after a crash.

use std::collections::BTreeSet;

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::StoredObjectMetadata;
use flamelake_wire::admin::TenantState;
use futures::future::try_join_all;
use tracing::warn;

use crate::changes::to_status;
use crate::directory::{ALL_TENANTS, State};
use crate::members::MemberRequest;
use crate::records::{Records, TenantRecord, TokenRecord};
use crate::service::AdminService;

const BY: &str = "the server";
/// The top-level folders that have a subfolder per tenant.
const FOLDERS: [&str; 3] = ["tenants", "async-queries", "pending-deletes"];
/// The top-level folders that have one object per tenant, named after it.
const INDEXES: [&str; 4] = ["findings", "recording-rules", "shared-merges", "restoring"];

/// Turns a failure to count the usage into a warning if its cause is damaged data. Retrying would not help, and billing must not keep a
/// customer's data from being erased.
fn despite_damage(tenant: &TenantId, counted: Result<(), StatusError>) -> Result<(), StatusError> {
    match counted {
        Err(error) if error.code == ErrorCode::DataLoss => {
            warn!(%tenant, error = error.message, "cannot count the final usage of a removed tenant because its data is damaged, so its reported usage stays an estimate");
            Ok(())
        }
        counted => counted,
    }
}

impl AdminService {
    fn is_due(&self, record: &TenantRecord) -> bool {
        let has_waited = record.removal.as_ref().is_some_and(|removal| removal.erase_at_ms <= self.now_ms());
        record.state == TenantState::Erasing || (record.state == TenantState::Removing && has_waited)
    }

    pub(crate) fn list_due_removals(&self) -> Vec<TenantId> {
        let state = self.deps.directory.state.read();
        let due = state.records.tenants.iter().filter(|(_, record)| self.is_due(record) || record.awaits_forgetting());
        due.flat_map(|(name, _)| TenantId::parse(name)).filter(|tenant| self.owns(tenant)).collect()
    }

    /// Performs the next steps of erasing a tenant. If the tenant has objects, at least two calls are needed, because the erasure is
    /// recorded as complete only when a listing finds nothing left.
    pub(crate) async fn erase_tenant(&self, tenant: &TenantId) -> Result<(), StatusError> {
        if self.deps.directory.find_tenant(tenant).is_some_and(|record| record.awaits_forgetting()) {
            return self.finish_erasure(tenant).await;
        }
        let begin = |record: &mut TenantRecord| {
            record.state = if self.is_due(record) { TenantState::Erasing } else { record.state };
            Ok(())
        };
        self.change_tenant(BY, "begin to erase", tenant, &begin).await?;
        let Some(TenantRecord { state: TenantState::Erasing, removal: Some(removal), .. }) =
            self.deps.directory.find_tenant(tenant)
        else {
            return Ok(());
        };
        self.require_of_members(MemberRequest::CatchUp(self.deps.directory.version())).await?;
        if removal.objects.is_none() {
            self.count_final_usage(tenant).await?;
            // A member that has not seen this step would take the vanishing catalog for a damaged one.
            self.require_of_members(MemberRequest::CatchUp(self.deps.directory.version())).await?;
        }
        if self.delete_objects(tenant).await? == 0 {
            despite_damage(tenant, self.count_erased(tenant).await)?;
            self.finish_erasure(tenant).await?;
        }
        Ok(())
    }

    /// Takes the tenant's title, limits and tokens out of the directory and its stored changes, and then writes the receipt.
    pub(crate) async fn finish_erasure(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let directory = &self.deps.directory;
        let former_access = self.find_former_access(tenant).await?;
        let action = format!("tenant {tenant}: remove its title, limits and tokens");
        let strip = |state: &State| strip_records(tenant, &former_access, state);
        // Processes read no further back than the last snapshot, so the changes before it can be rewritten.
        let snapshot_version = directory.change_with_snapshot(BY, &action, &strip).await?;
        directory.redact_changes_before(snapshot_version).await?;
        self.change(BY, &format!("tenant {tenant}: erased"), &|state| Ok(self.write_receipt(tenant, state))).await
    }

    /// Flushes the tenant's last rows into blocks, counts its final usage, and records the number and size of its objects.
    async fn count_final_usage(&self, tenant: &TenantId) -> Result<(), StatusError> {
        self.deps.ingesters.confirm().await.map_err(|(_, error)| error)?;
        try_join_all(self.deps.ingesters.all_ingesters().iter().map(|member| member.api.purge_log())).await?;
        despite_damage(tenant, self.recount(tenant).await)?;
        let objects = self.list_objects(tenant).await?;
        let note = |record: &mut TenantRecord| {
            if let Some(removal) = record.removal.as_mut().filter(|removal| removal.objects.is_none()) {
                removal.objects = Some(objects.len());
                removal.bytes = objects.iter().map(|entry| entry.bytes).sum();
            }
            Ok(())
        };
        self.change_tenant(BY, "logs purged and usage counted", tenant, &note).await
    }

    async fn list_objects(&self, tenant: &TenantId) -> Result<Vec<StoredObjectMetadata>, StatusError> {
        let mut objects = Vec::new();
        for folder in FOLDERS {
            objects.extend(self.bucket.list(&format!("{folder}/{tenant}/")).await.map_err(to_status)?);
        }
        for index in INDEXES {
            objects.extend(self.bucket.get_object_metadata(&format!("{index}/{tenant}")).await.map_err(to_status)?);
        }
        Ok(objects)
    }

    /// Deletes all objects of the tenant, and returns their number.
    pub(crate) async fn delete_objects(&self, tenant: &TenantId) -> Result<usize, StatusError> {
        let keys: Vec<_> = self.list_objects(tenant).await?.into_iter().map(|entry| entry.key).collect();
        // The tenant's name may have been reused since the erasure began, and the new tenant's objects must not be deleted. Sending
        // `Forget` to the cluster members fails if the name was reused. It is sent after the listing, so its success proves that all listed
        // objects belong to the erased tenant.
        self.deps.directory.refresh().await?;
        self.require_of_members(MemberRequest::Forget(tenant.to_string())).await?;
        // Delete the blocks first. If the catalog went first, it would look lost, and a repair would rebuild it from the remaining blocks.
        let (blocks, others): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| key.split('/').nth(2) == Some("blocks"));
        self.bucket.delete_all(&blocks).await.map_err(to_status)?;
        self.bucket.delete_all(&others).await.map_err(to_status)?;
        Ok(blocks.len() + others.len())
    }

    /// Returns the record that marks the tenant as removed.
    fn write_receipt(&self, tenant: &TenantId, State { records, .. }: &State) -> Records {
        let Some(mut record) = find_unfinished(tenant, records) else { return Records::default() };
        if let Some(receipt) = record.removal.as_mut().filter(|_| record.state == TenantState::Erasing) {
            receipt.done_at_ms = Some(self.now_ms());
            receipt.kept = self.bucket.warning_if_deletes_are_recoverable().map(str::to_owned);
        }
        let record = TenantRecord { state: TenantState::Removed, is_forgotten: true, ..record };
        Records { tenants: [(tenant.to_string(), record)].into(), ..Records::default() }
    }
}

/// Returns the tenant's record, unless another process has finished the erasure.
fn find_unfinished(tenant: &TenantId, records: &Records) -> Option<TenantRecord> {
    let record = records.tenants.get(tenant.as_str())?;
    (record.state == TenantState::Erasing || record.awaits_forgetting()).then(|| record.clone())
}

/// Returns the records that leave of the tenant only what its receipt needs, and that take it out of all tokens.
fn strip_records(tenant: &TenantId, former_access: &BTreeSet<String>, State { records, .. }: &State) -> Records {
    let Some(TenantRecord { life, state, removal, former_access: known, .. }) = find_unfinished(tenant, records) else {
        return Records::default();
    };
    let without_tenant = |(name, token): (&String, &Option<TokenRecord>)| {
        let names_it = |token: &&TokenRecord| {
            token.tenants != [ALL_TENANTS] && token.tenants.iter().any(|own| own == tenant.as_str())
        };
        let mut token = token.as_ref().filter(names_it)?.clone();
        // Also remove the entry `*` from the token's list of tenants. Earlier Flamelake releases allowed a tenant with that name. If it
        // became the only entry, the token would grant access to all tenants.
        token.tenants.retain(|own| own != tenant.as_str() && own != ALL_TENANTS);
        Some((name.clone(), Some(token).filter(|token| !token.tenants.is_empty())))
    };
    let record =
        TenantRecord { life, state, removal, former_access: &known | former_access, ..TenantRecord::default() };
    Records {
        tenants: [(tenant.to_string(), record)].into(),
        tokens: records.tokens.iter().filter_map(without_tenant).collect(),
        ..Records::default()
    }
}
