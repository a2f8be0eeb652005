//! Tells the bucket the encryption key of each tenant. The key is a limit, so it may be stored in the directory.

use std::sync::Arc;

use flamelake_config::{Limits, LimitsSource as _, TenantLimits};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::{Bucket, TenantKeySource};
use flamelake_runtime::clock::SharedClock;

use crate::directory::TenantDirectory;

/// The limits of the configuration and of a directory, as the source of the tenants' keys.
#[derive(Debug)]
pub struct TenantKeys {
    directory: Arc<TenantDirectory>,
    /// Whether a background task keeps the directory up to date.
    is_polled: bool,
}

impl TenantKeys {
    /// Uses the directory of a server.
    pub fn of_server(directory: Arc<TenantDirectory>) -> Self {
        Self { directory, is_polled: true }
    }

    /// Reads the directory in `bucket` before each write, because a restore changes it on its way.
    pub fn of_command(bucket: Bucket, clock: SharedClock, limits: Arc<TenantLimits>) -> Self {
        Self { directory: TenantDirectory::new(bucket, clock, limits, false), is_polled: false }
    }
}

#[async_trait::async_trait]
impl TenantKeySource for TenantKeys {
    async fn read_limits(&self, tenant: &TenantId) -> Result<Arc<Limits>, StatusError> {
        // An ingester can write blocks while it replays its log, which is before the server first reads the directory.
        if !self.is_polled || self.directory.version().is_none() {
            self.directory.refresh().await?;
        }
        Ok(self.directory.limits.for_tenant(tenant))
    }
}
