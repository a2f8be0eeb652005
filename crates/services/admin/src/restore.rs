//! What the restore of one tenant changes in the directory and in the usage of a storage, beside any servers that use it
//! (docs/design/backup.md#into-a-running-installation).

use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::BlockMeta;
use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLife};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::admin::TenantState;

use crate::copy::{BY_RESTORE, TenantSettings};
use crate::directory::{ALL_TENANTS, Directory, State};
use crate::records::{Records, TenantRecord};
use crate::rounds::POLL_INTERVAL;
use crate::usage::credit_restored;

/// The time that a server may take to read the directory.
const READING_TIME: Duration = Duration::from_secs(2);

/// The life of a tenant into which profiles are being restored.
#[derive(Debug)]
pub struct RestoredTenant {
    directory: Arc<Directory>,
    life: TenantLife,
    record: TenantRecord,
}

impl RestoredTenant {
    /// Creates the tenant if necessary, and gives it those of the `settings` that it has not set itself.
    #[boxed]
    pub async fn admit(
        bucket: &Bucket,
        clock: &SharedClock,
        tenant: &TenantId,
        settings: &TenantSettings,
        action: &str,
    ) -> Result<Self, StatusError> {
        if tenant.as_str() == ALL_TENANTS {
            return Err(StatusError::invalid_argument("* cannot be the name of a tenant: choose another with --as"));
        }
        let directory = Directory::without_server(bucket, clock)?;
        let backed_up =
            Some(settings).filter(|it| !it.is_erased()).map(|it| it.0.clone().without_removal()).unwrap_or_default();
        let decide = |State { records, .. }: &State| {
            let known = records.tenants.get(tenant.as_str());
            let mut record = known.cloned().unwrap_or_default();
            match known.map(|known| known.state) {
                Some(TenantState::Removed) => {
                    record.begin_next_life();
                    record.state = backed_up.state;
                }
                None => record.state = backed_up.state,
                Some(_) => check_not_removed(tenant, &record)?,
            }
            if record.title.is_empty() {
                record.title.clone_from(&backed_up.title);
            }
            record.limits = backed_up.limits.clone().into_iter().chain(record.limits).collect();
            Ok(Records { tenants: [(tenant.to_string(), record)].into(), ..Records::default() })
        };
        directory.change(BY_RESTORE, &format!("tenant {tenant}: {action}"), &decide).await?;
        directory.write_version_marker().await?;
        Self::of(directory, tenant)
    }

    /// Continues with the tenant as it is.
    #[boxed]
    pub async fn continue_with(bucket: &Bucket, clock: &SharedClock, tenant: &TenantId) -> Result<Self, StatusError> {
        let directory = Directory::without_server(bucket, clock)?;
        directory.refresh().await?;
        Self::of(directory, tenant)
    }

    fn of(directory: Arc<Directory>, tenant: &TenantId) -> Result<Self, StatusError> {
        let record = directory.find_tenant(tenant).unwrap_or_default();
        check_not_removed(tenant, &record)?;
        Ok(Self { life: directory.life_of(tenant), directory, record })
    }

    /// The retention that the directory has for the tenant.
    pub fn retention(&self) -> Option<&str> {
        self.record.limits.get("retention_period").map(String::as_str)
    }

    /// Waits until each server has read the last change. One that cannot read it destroys nothing.
    pub async fn wait_for_servers(&self) {
        let age_ms = self.directory.now_ms() - self.directory.state.read().changed_at_ms;
        let age = Duration::from_millis(age_ms.max(0) as u64);
        self.directory.clock.sleep((POLL_INTERVAL + READING_TIME).saturating_sub(age)).await;
    }

    /// Fails if the tenant has been removed since the restore began.
    #[boxed]
    pub async fn check_unchanged(&self) -> Result<(), StatusError> {
        self.directory.refresh().await?;
        let now = Self::of(Arc::clone(&self.directory), &self.life.tenant)?;
        match now.life == self.life {
            true => Ok(()),
            false => Err(StatusError::new(ErrorCode::FailedPrecondition, "the tenant was removed during its restore")),
        }
    }

    /// Keeps the profiles of a block out of the tenant's bill. The block is read from `source`, and is credited once for each `log` and `seq`.
    #[boxed]
    pub async fn credit(
        &self,
        source: (&Bucket, &TenantId),
        block: &BlockMeta,
        log: &str,
        seq: u64,
    ) -> Result<(), StatusError> {
        credit_restored(&self.directory, &self.life, source, block, (log, seq)).await
    }
}

fn check_not_removed(tenant: &TenantId, record: &TenantRecord) -> Result<(), StatusError> {
    let why = match record.state {
        TenantState::Active | TenantState::Suspended => return Ok(()),
        TenantState::Removing => "is being removed: resume it, which keeps its data",
        TenantState::Erasing | TenantState::Removed => "is being erased: wait for the receipt, and try again",
    };
    Err(StatusError::new(ErrorCode::FailedPrecondition, format!("the tenant {tenant} {why}")))
}
