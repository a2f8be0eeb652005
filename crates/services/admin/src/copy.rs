//! The directory as a backup holds it.

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_wire::admin::TenantState;
use serde::{Deserialize, Serialize};

use crate::changes::{self, News};
use crate::directory::Directory;
use crate::records::{Change, Records, TenantRecord};
use crate::settings::TenantSettings;

/// The author of the changes that a restore makes.
pub(crate) const BY_RESTORE: &str = "flamelake admin restore";

/// All tenants and tokens at one version.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DirectoryCopy {
    /// 0 if the directory has never been changed.
    version: u64,
    /// The id of that change.
    id: String,
    /// The first change that a reader needs.
    first_version: u64,
    pub(crate) records: Records,
}

impl DirectoryCopy {
    /// Fails with `DataLoss` if a server would refuse all tenants because of this directory.
    #[boxed]
    pub async fn read(bucket: &Bucket) -> Result<Self, StatusError> {
        let News { changes, damage, .. } = changes::read_after(bucket, None).await?;
        if let Some(why) = damage {
            let message = format!("the tenants and tokens cannot be read, because {why}: see docs/runbooks/storage.md");
            return Err(StatusError::new(ErrorCode::DataLoss, message));
        }
        let first_version = changes.first().map_or(0, |first| first.version);
        let id = changes.last().map(|last| last.id.clone()).unwrap_or_default();
        let directory = Directory::without_server(bucket, &SystemClock::shared())?;
        changes.into_iter().for_each(|change| directory.apply(&mut directory.state.write(), change));
        let Change { version, records, .. } = directory.snapshot();
        Ok(Self { version, id, first_version, records })
    }

    /// A tenant without a record has the default settings.
    pub fn settings_of(&self, tenant: &TenantId) -> TenantSettings {
        TenantSettings(self.records.tenants.get(tenant.as_str()).cloned().unwrap_or_default())
    }

    /// Whether the tenant that had these `settings` has been erased since.
    pub fn has_ended(&self, tenant: &TenantId, settings: &TenantSettings) -> bool {
        let now = self.settings_of(tenant);
        now.is_erased() || now.life() != settings.life()
    }

    /// Whether a token that is not revoked names the tenant.
    pub fn has_tokens_of(&self, tenant: &TenantId) -> bool {
        let mut valid = self.records.tokens.values().flatten().filter(|token| token.revoked_at_ms.is_none());
        valid.any(|token| token.tenants.iter().any(|name| name == tenant.as_str()))
    }

    /// Whether the tenant has a record.
    pub fn has_tenant(&self, tenant: &TenantId) -> bool {
        self.records.tenants.contains_key(tenant.as_str())
    }

    /// Whether both have the same tenants and tokens, whatever their versions.
    pub fn has_records_of(&self, other: &Self) -> bool {
        (&self.records.tenants, &self.records.tokens) == (&other.records.tenants, &other.records.tokens)
    }

    /// Whether the key is that of a change after this version.
    pub fn is_later_change(&self, key: &str) -> bool {
        changes::version_of(key).is_some_and(|version| version > self.version)
    }

    /// Whether the key is that of a change without which this version cannot be read.
    pub fn needs_change(&self, key: &str) -> bool {
        changes::version_of(key).is_some_and(|version| version >= self.first_version)
    }

    /// Whether `later`, which was read from `bucket`, has come from this directory by changes.
    #[boxed]
    pub async fn is_continued_by(&self, later: &Self, bucket: &Bucket) -> Result<bool, StatusError> {
        if self.version == 0 || later.version < self.version {
            return Ok(self.version == 0);
        }
        match changes::read(bucket, self.version).await {
            // Only a repair makes a directory readable without this change, and it goes on from what the servers knew.
            Err(error) if error.code == ErrorCode::DataLoss => Ok(true),
            read => Ok(read?.id == self.id),
        }
    }

    /// Notes this version outside of `admin/`, as a server does after a change.
    #[boxed]
    pub async fn write_version(&self, bucket: &Bucket) -> Result<(), StatusError> {
        changes::write_version_marker(bucket, self.version).await
    }

    /// Replaces a tenant's record with a newer one.
    pub fn set_tenant(&mut self, tenant: &TenantId, settings: &TenantSettings) {
        if self.settings_of(tenant).life() != settings.life() {
            // These tokens belong to the earlier customer of that name.
            self.drop_tokens_of(tenant);
        }
        if settings.0 != self.settings_of(tenant).0 {
            self.records.tenants.insert(tenant.to_string(), settings.0.clone());
        }
    }

    /// Records that a life has been erased, unless the directory knows that already.
    pub fn set_erased(&mut self, tenant: &TenantId, life: u64) {
        let known = self.settings_of(tenant);
        if known.life() < life || (known.life() == life && !known.is_erased()) {
            self.drop_tokens_of(tenant);
            let record = TenantRecord { life, state: TenantState::Removed, ..TenantRecord::default() };
            self.records.tenants.insert(tenant.to_string(), record);
        }
    }

    fn drop_tokens_of(&mut self, tenant: &TenantId) {
        self.records
            .tokens
            .retain(|_, token| token.iter().flat_map(|record| &record.tenants).all(|own| own != tenant.as_str()));
    }

    pub(crate) fn of(records: Records) -> Self {
        Self { records, ..Self::default() }
    }

    /// Makes these the records of the directory in `bucket`, which no server may use.
    #[boxed]
    pub async fn store(&self, bucket: &Bucket, clock: &SharedClock, action: &str) -> Result<(), StatusError> {
        let stored = Self::read(bucket).await?;
        if stored.has_records_of(self) {
            return stored.write_version(bucket).await;
        }
        let change = Change {
            version: stored.version + 1,
            is_snapshot: true,
            records: self.records.clone(),
            ..Change::default()
        };
        let directory = Directory::without_server(bucket, clock)?;
        match directory.append(BY_RESTORE, action, change).await? {
            true => directory.write_version_marker().await,
            false => Err(StatusError::unavailable(
                "a server or another restore changes the directory: stop it, and try again",
            )),
        }
    }
}
