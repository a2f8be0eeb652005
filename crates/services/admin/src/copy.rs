//! A copy of the directory of tenants and tokens, for backups and restores.

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_wire::admin::TenantState;
use serde::{Deserialize, Serialize};

use crate::changes::{self, NewChanges};
use crate::directory::TenantDirectory;
use crate::records::{Change, Records, TenantRecord};
use crate::settings::TenantSettings;

/// The author that the audit trail shows when a restore changes tenants or tokens.
pub(crate) const RESTORE_AUTHOR: &str = "flamelake admin restore";

/// A copy of all tenants and tokens, as they were at one version of their stored list (the directory).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TenantsAndTokensSnapshot {
    /// The number of the last change to the tenants and tokens that this copy includes. 0 if they have never been changed.
    version: u64,
    /// The random id of the last change that this copy includes.
    id: String,
    /// The version of the oldest stored change that is needed to rebuild this copy of the tenants and tokens.
    first_version: u64,
    pub(crate) records: Records,
}

impl TenantsAndTokensSnapshot {
    /// Reads the tenants and tokens from a bucket. Fails with `DataLoss` if a stored change that is needed to rebuild them is missing or
    /// damaged.
    #[boxed]
    pub async fn read(bucket: &Bucket) -> Result<Self, StatusError> {
        let NewChanges { changes, damage, .. } = changes::read_after(bucket, None).await?;
        if let Some(why) = damage {
            let message = format!("the tenants and tokens cannot be read, because {why}: see docs/runbooks/storage.md");
            return Err(StatusError::new(ErrorCode::DataLoss, message));
        }
        let first_version = changes.first().map_or(0, |first| first.version);
        let id = changes.last().map(|last| last.id.clone()).unwrap_or_default();
        let directory = TenantDirectory::without_server(bucket, &SystemClock::shared())?;
        for change in changes {
            directory.apply(&mut directory.state.write(), change);
        }
        let Change { version, records, .. } = directory.snapshot();
        Ok(Self { version, id, first_version, records })
    }

    /// Returns a tenant's settings, or the defaults if the tenant has no record.
    pub fn tenant_settings(&self, tenant: &TenantId) -> TenantSettings {
        TenantSettings(self.records.tenants.get(tenant.as_str()).cloned().unwrap_or_default())
    }

    /// Whether the tenant's data was erased after `earlier_settings` was read.
    pub fn was_tenant_erased_since(&self, tenant: &TenantId, earlier_settings: &TenantSettings) -> bool {
        let now = self.tenant_settings(tenant);
        now.has_erasure_begun()
            || now.earlier_tenants_with_same_name() != earlier_settings.earlier_tenants_with_same_name()
    }

    /// Whether any unrevoked token lists the tenant.
    pub fn has_tokens_for_tenant(&self, tenant: &TenantId) -> bool {
        let mut valid = self.records.tokens.values().flatten().filter(|token| token.revoked_at_ms.is_none());
        valid.any(|token| token.tenants.iter().any(|name| name == tenant.as_str()))
    }

    /// Whether this copy has a record with settings for the tenant.
    pub fn has_tenant(&self, tenant: &TenantId) -> bool {
        self.records.tenants.contains_key(tenant.as_str())
    }

    /// Whether both copies have the same tenants and tokens. Their versions are ignored.
    pub fn has_same_tenants_and_tokens(&self, other: &Self) -> bool {
        self.records == other.records
    }

    /// Whether `change_object_key` names a stored change to the tenants and tokens that is newer than this copy.
    pub fn is_older_than_change(&self, change_object_key: &str) -> bool {
        changes::version_of(change_object_key).is_some_and(|version| version > self.version)
    }

    /// Whether `object_key` names a stored change that is needed to rebuild this copy of the tenants and tokens. Also true for a newer
    /// change.
    pub fn is_required_change_key(&self, object_key: &str) -> bool {
        changes::version_of(object_key).is_some_and(|version| version >= self.first_version)
    }

    /// Whether `later` is the same copy of the tenants and tokens, or was derived from this one by further changes. `later` must have been
    /// read from `change_history`, the bucket that stores those changes.
    #[boxed]
    pub async fn is_ancestor_of(&self, later: &Self, change_history: &Bucket) -> Result<bool, StatusError> {
        if self.version == 0 || later.version < self.version {
            return Ok(self.version == 0);
        }
        match changes::read(change_history, self.version).await {
            // The stored change that produced this copy is missing or damaged. Yet `later` was read successfully, so the stored tenants and
            // tokens must have been repaired since. A repair starts from the records in the servers' memory, so `later` still derives from
            // this copy.
            Err(error) if error.code == ErrorCode::DataLoss => Ok(true),
            read => Ok(read?.id == self.id),
        }
    }

    /// Writes this copy's version number to the version marker, as a server does after a change. The marker is an object outside `admin/`
    /// that reveals the loss of that folder.
    #[boxed]
    pub async fn write_version_marker(&self, bucket: &Bucket) -> Result<(), StatusError> {
        changes::write_version_marker(bucket, self.version).await
    }

    /// Replaces a tenant's record with a newer one.
    pub fn set_tenant_settings(&mut self, tenant: &TenantId, settings: &TenantSettings) {
        if self.tenant_settings(tenant).earlier_tenants_with_same_name() != settings.earlier_tenants_with_same_name() {
            // The tenant was erased and its name was reused by a new tenant, so drop the tokens of the earlier one.
            self.drop_tokens_of(tenant);
        }
        if settings.0 != self.tenant_settings(tenant).0 {
            self.records.tenants.insert(tenant.to_string(), settings.0.clone());
        }
    }

    /// Records that the tenant with this name and life number has been erased, unless that is already recorded. The life number counts the
    /// earlier tenants with the same name.
    pub fn mark_tenant_erased(&mut self, tenant: &TenantId, life_number: u64) {
        let known = self.tenant_settings(tenant);
        if known.earlier_tenants_with_same_name() < life_number
            || (known.earlier_tenants_with_same_name() == life_number && !known.has_erasure_begun())
        {
            self.drop_tokens_of(tenant);
            let record = TenantRecord { life: life_number, state: TenantState::Removed, ..TenantRecord::default() };
            self.records.tenants.insert(tenant.to_string(), record);
        }
    }

    fn drop_tokens_of(&mut self, tenant: &TenantId) {
        self.records
            .tokens
            .retain(|_, token| token.iter().flat_map(|record| &record.tenants).all(|own| own != tenant.as_str()));
    }

    pub(crate) fn from_records(records: Records) -> Self {
        Self { records, ..Self::default() }
    }

    /// Replaces the tenants and tokens in `bucket` with those of this copy. No server may be using the bucket.
    #[boxed]
    pub async fn write_to_bucket(
        &self,
        bucket: &Bucket,
        clock: &SharedClock,
        audit_log_message: &str,
    ) -> Result<(), StatusError> {
        let stored = Self::read(bucket).await?;
        if stored.has_same_tenants_and_tokens(self) {
            return stored.write_version_marker(bucket).await;
        }
        let change = Change {
            version: stored.version + 1,
            is_snapshot: true,
            records: self.records.clone(),
            ..Change::default()
        };
        let directory = TenantDirectory::without_server(bucket, clock)?;
        match directory.append(RESTORE_AUTHOR, audit_log_message, change).await? {
            true => directory.write_version_marker().await,
            false => Err(StatusError::unavailable(
                "a server or another restore is changing the tenants and tokens: stop it, and try again",
            )),
        }
    }
}
