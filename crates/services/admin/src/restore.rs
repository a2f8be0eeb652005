//! Lets a restore read and change the tenants and tokens in the storage that it restores into, even while servers use that storage
//! (docs/design/backup.md#into-a-running-installation).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogStore;
use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::admin::TenantState;

use crate::copy::RESTORE_AUTHOR;
use crate::directory::{ALL_TENANTS, State, TenantDirectory};
use crate::records::{AssignedPlan, Records, RestoreRecord, TenantRecord};
use crate::rounds::POLL_INTERVAL;
use crate::settings::TenantSettings;
use crate::usage::RestoreBillingExempter;

/// An assumed upper bound on how long a server takes to read the tenants and tokens from the bucket.
const READING_TIME: Duration = Duration::from_secs(2);

/// The tenants and tokens of the storage into which profiles are being restored.
#[derive(Debug)]
pub struct TenantsInRestoreTarget {
    directory: Arc<TenantDirectory>,
    /// When the tenants and tokens were last changed, in Unix milliseconds. Servers must have read that change before restored blocks
    /// appear.
    changed_at_ms: AtomicI64,
}

/// A request to prepare a tenant for receiving the profiles of a backup snapshot.
#[derive(Debug)]
pub struct TenantRestoreRequest<'a> {
    /// The tenant that receives the profiles.
    pub target: &'a TenantId,
    /// The settings that the target tenant had when the restore was planned. The request fails if the tenant was suspended, resumed or
    /// removed in the meantime, or if a new tenant has taken its name.
    pub seen: &'a TenantSettings,
    /// The tenant that the snapshot was taken from.
    pub source: &'a TenantLife,
    /// The source tenant's settings in the snapshot.
    pub settings: &'a TenantSettings,
    /// Whether the target inherits the source's title and limits where it has not set its own.
    pub inherits_settings: bool,
    /// Whether the target starts as suspended, if this request creates it.
    pub is_suspended: bool,
    /// The ids of the delete requests that the target tenant made before these profiles were first restored into it. These requests do not
    /// apply to the restored profiles.
    pub earlier_deletes: BTreeSet<Ulid>,
    /// The text for the audit trail.
    pub action: String,
}

impl TenantsInRestoreTarget {
    /// Reads the tenants and tokens in `bucket`. Fails if they are damaged.
    #[boxed]
    pub async fn open(bucket: &Bucket, clock: &SharedClock) -> Result<Self, StatusError> {
        let directory = TenantDirectory::without_server(bucket, clock)?;
        directory.refresh().await?;
        // Start from the time of the last stored change to the tenants and tokens. An interrupted restore may have made it moments ago, so
        // this restore must also wait until servers have read it.
        let changed_at_ms = AtomicI64::new(directory.state.read().changed_at_ms);
        Ok(Self { directory, changed_at_ms })
    }

    /// Returns the newest settings of a tenant.
    #[boxed]
    pub async fn read_settings(&self, tenant: &TenantId) -> Result<TenantSettings, StatusError> {
        self.directory.refresh().await?;
        Ok(TenantSettings(self.directory.find_tenant(tenant).unwrap_or_default()))
    }

    /// Creates the tenant that receives the restored profiles, if necessary, and records which tenant they come from. Returns the receiving
    /// tenant's new settings.
    #[boxed]
    pub async fn prepare_target_tenant(
        &self,
        request: &TenantRestoreRequest<'_>,
    ) -> Result<TenantSettings, StatusError> {
        let target = request.target;
        if target.as_str() == ALL_TENANTS {
            return Err(StatusError::invalid_argument(
                "cannot restore into a tenant named `*`, because `*` stands for all tenants in a token. Choose another name with `--as`",
            ));
        }
        let decide = |state: &State| Ok(one_tenant(target, request.apply(&state.records)?));
        self.directory.change(RESTORE_AUTHOR, &format!("tenant {target}: {}", request.action), &decide).await?;
        self.directory.write_version_marker().await?;

        let record = self.directory.find_tenant(target).unwrap_or_default();
        let seen = &request.seen.0;
        if record.life != seen.life || record.combine_limits() != seen.combine_limits() {
            self.changed_at_ms.store(self.directory.now_ms(), Ordering::Relaxed);
        }
        Ok(TenantSettings(record))
    }

    /// Records that a restore is complete: `target_tenant` was verified to have all profiles of `source_tenant`.
    #[boxed]
    pub async fn mark_restore_complete(
        &self,
        target_tenant: &TenantLife,
        source_tenant: &TenantLife,
    ) -> Result<(), StatusError> {
        let decide = |state: &State| {
            let known = state
                .records
                .tenants
                .get(target_tenant.tenant.as_str())
                .filter(|record| record.life == target_tenant.number);
            let Some(mut record) = known.cloned() else { return Ok(Records::default()) };
            record.origins.entry(source_tenant.to_string()).and_modify(|origin| origin.is_complete = true);
            Ok(one_tenant(&target_tenant.tenant, record))
        };
        let action = format!("tenant {}: the restore of {source_tenant} is complete", target_tenant.tenant);
        self.directory.change(RESTORE_AUTHOR, &action, &decide).await?;
        self.directory.write_version_marker().await
    }

    /// Waits until all servers have had time to read the restored tenant's new settings, such as its retention. A server that cannot read
    /// them does no harm, because it then deletes no data.
    pub async fn wait_for_settings_propagation(&self) {
        let age_ms = self.directory.now_ms() - self.changed_at_ms.load(Ordering::Relaxed);
        let age = Duration::from_millis(age_ms.max(0) as u64);
        self.directory.clock.sleep((POLL_INTERVAL + READING_TIME).saturating_sub(age)).await;
    }

    /// Returns a [`RestoreBillingExempter`] for `target_tenant`. It records which profiles were restored, so that they are not billed
    /// as newly pushed profiles.
    pub fn billing_exempter(&self, target_tenant: TenantLife, catalog: Arc<CatalogStore>) -> RestoreBillingExempter {
        RestoreBillingExempter::new(Arc::clone(&self.directory), catalog, target_tenant)
    }
}

impl TenantRestoreRequest<'_> {
    /// Returns the new record of the tenant that receives the restored profiles.
    fn apply(&self, records: &Records) -> Result<TenantRecord, StatusError> {
        let known = records.tenants.get(self.target.as_str());
        let mut record = known.cloned().unwrap_or_default();
        if (record.life, record.state) != (self.seen.0.life, self.seen.0.state) {
            let why = format!("the state of the tenant {} has just changed: run the command again", self.target);
            return Err(StatusError::unavailable(why));
        }
        let is_created = known.is_none() || record.state == TenantState::Removed;
        if record.state == TenantState::Removed {
            record.begin_next_life();
        }
        if is_created && self.is_suspended {
            record.state = TenantState::Suspended;
        }

        let source = &self.settings.0;
        if self.inherits_settings {
            if record.title.is_empty() {
                record.title.clone_from(&source.title);
            }
            // If this storage lacks the source's plan, or has changed it, the plan's limits become the tenant's own.
            let is_offered = |plan: &AssignedPlan| records.plans.get(&plan.name) == Some(&Some(plan.limits.clone()));
            record.plan = record.plan.or_else(|| source.plan.clone().filter(is_offered));
            let inherited = if record.plan.is_some() { source.limits.clone() } else { source.combine_limits() };
            record.limits = inherited.into_iter().chain(record.limits).collect();
        }
        let mut origins = source.origins.clone();
        origins.insert(self.source.to_string(), RestoreRecord::default());
        for (life, mut origin) in origins {
            origin.earlier_deletes.extend(&self.earlier_deletes);
            record.origins.entry(life).or_insert(origin);
        }
        Ok(record)
    }
}

fn one_tenant(tenant: &TenantId, record: TenantRecord) -> Records {
    Records { tenants: [(tenant.to_string(), record)].into(), ..Records::default() }
}
