//! Chooses the server-side encryption of each object, so that a tenant can have its own key (docs/operations/service.md#a-key-for-each-tenant).
//!
//! The choice travels to the S3 client in the extensions of a request. All other stores ignore it. Reads need no key, because S3 stores
//! its ID with the object.
//!
//! A customer can disable its key at any time. The bucket remembers such *refused* keys, and tests them until they work again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_config::{Limits, SseType};
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::boxed;
use futures::stream::{self, StreamExt as _};
use object_store::Extensions;
use parking_lot::RwLock;
use tracing::{debug, info, warn};

use super::{Bucket, Inner};
use crate::error::StorageError;

/// The folders that have a subfolder with the content of each tenant.
const FOLDERS_OF_TENANTS: [&str; 2] = ["tenants/", "async-queries/"];
/// The one folder of a tenant that stays under the bucket's own key. An ingester reads all catalogs when it replays a log. A customer
/// who disables its key could otherwise keep every ingester from starting.
const CATALOG_FOLDER: &str = "catalog/";
/// The pause between two tests of a refused key.
const RETEST_INTERVAL: Duration = Duration::from_secs(5);
const TESTS_AT_ONCE: usize = 8;

/// Provides the limits from which a bucket takes the key of each tenant.
#[async_trait::async_trait]
pub trait TenantKeySource: Send + Sync {
    /// Returns the tenant's limits. Fails if they are not known, because an object must not be written under the wrong key.
    async fn read_limits(&self, tenant: &TenantId) -> Result<Arc<Limits>, StatusError>;
}

/// What a bucket knows of its tenants' keys.
pub(super) struct TenantKeyState {
    source: Arc<dyn TenantKeySource>,
    refused: RwLock<BTreeSet<TenantId>>,
}

/// The encryption that one request asks for, in place of that of `storage.s3.sse`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    S3,
    /// An empty ID stands for the default key.
    Kms {
        key_id: String,
    },
}

impl Encryption {
    fn from_limits(limits: &Limits) -> Option<Self> {
        match (limits.s3_sse_type, limits.s3_sse_kms_key_id.as_str()) {
            (SseType::Inherited, "") => None,
            (SseType::S3, "") => Some(Self::S3),
            (_, key_id) => Some(Self::Kms { key_id: key_id.to_owned() }),
        }
    }
}

impl Bucket {
    /// Encrypts the objects of each tenant as its limits say.
    pub fn with_tenant_keys(self, source: Arc<dyn TenantKeySource>) -> Self {
        let keys = TenantKeyState { source, refused: RwLock::default() };
        Self { inner: Arc::new(Inner { tenant_keys: Some(Arc::new(keys)), ..self.clone_inner() }) }
    }

    /// Returns a handle that writes all objects with the bucket's own encryption.
    pub fn without_tenant_keys(&self) -> Self {
        Self { inner: Arc::new(Inner { tenant_keys: None, ..self.clone_inner() }) }
    }

    /// Finds out whether the tenant's key is the cause of a failed write, and remembers if it is. An outage does not count: the store must
    /// refuse a small write with the key both before and after it has accepted the same write without the key.
    #[boxed]
    pub async fn detect_refused_key(&self, tenant: &TenantId) -> bool {
        let Some(keys) = &self.inner.tenant_keys else { return false };
        let Ok(own) = self.choose_encryption(&test_object(tenant)).await else { return false };
        if own.is_empty() || self.write_test(tenant, own.clone()).await.is_ok() {
            return false;
        }
        if self.write_test(tenant, Extensions::new()).await.is_err() {
            return false;
        }
        let Err(error @ StorageError::Other { .. }) = self.write_test(tenant, own).await else { return false };
        if keys.refused.write().insert(tenant.clone()) {
            let error = &error as &dyn std::error::Error;
            warn!(%tenant, error, "the object store refuses the tenant's encryption key, so its pushes are refused: enable the key, or correct s3_sse_kms_key_id");
        }
        true
    }

    /// Whether [`detect_refused_key`](Self::detect_refused_key) has blamed the tenant's key, and no test has passed since.
    pub fn is_key_refused(&self, tenant: &TenantId) -> bool {
        self.inner.tenant_keys.as_ref().is_some_and(|keys| keys.refused.read().contains(tenant))
    }

    /// Lists the tenants whose [key is refused](Self::is_key_refused).
    pub fn list_refused_keys(&self) -> BTreeSet<TenantId> {
        self.inner.tenant_keys.as_ref().map(|keys| keys.refused.read().clone()).unwrap_or_default()
    }

    /// Tests the refused keys again and again, and forgets each that works or is no longer set. Returns only if tenants have no keys.
    #[boxed]
    pub async fn watch_refused_keys(self) {
        let Some(keys) = &self.inner.tenant_keys else { return };
        loop {
            self.sleep(RETEST_INTERVAL).await;
            let tests = stream::iter(self.list_refused_keys()).map(|tenant| self.retest_key(keys, tenant));
            tests.buffer_unordered(TESTS_AT_ONCE).collect::<()>().await;
        }
    }

    async fn retest_key(&self, keys: &TenantKeyState, tenant: TenantId) {
        let Ok(own) = self.choose_encryption(&test_object(&tenant)).await else { return };
        if own.is_empty() || self.write_test(&tenant, own).await.is_ok() {
            keys.refused.write().remove(&tenant);
            info!(%tenant, "the tenant's encryption key is no longer refused, so its pushes are accepted again");
        }
    }

    async fn write_test(&self, tenant: &TenantId, encryption: Extensions) -> Result<(), StorageError> {
        let key = test_object(tenant);
        self.put_encrypted(&key, Bytes::from_static(b"test"), encryption).await?;
        if let Err(error) = self.delete(&key).await {
            debug!(key, error = &error as &dyn std::error::Error, "cannot delete a test object, which is harmless");
        }
        Ok(())
    }

    /// Returns the extensions for a request that writes the object `key`.
    pub(super) async fn choose_encryption(&self, key: &str) -> Result<Extensions, StorageError> {
        let mut extensions = Extensions::new();
        let Some(keys) = &self.inner.tenant_keys else { return Ok(extensions) };
        let Some(tenant) = find_owner(key) else { return Ok(extensions) };
        let limits = keys.source.read_limits(&tenant).await.map_err(|error| StorageError::Other {
            operation: "put",
            key: key.to_owned(),
            source: format!("the tenant's encryption key is not known: {error}").into(),
        })?;
        if let Some(encryption) = Encryption::from_limits(&limits) {
            extensions.insert(encryption);
        }
        Ok(extensions)
    }
}

/// The object is in the tenant's folder, because a bucket's policy can tie each key to a folder.
fn test_object(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/key-test")
}

/// Returns the tenant whose key covers the object.
fn find_owner(key: &str) -> Option<TenantId> {
    let below = FOLDERS_OF_TENANTS.iter().find_map(|folder| key.strip_prefix(folder))?;
    let (tenant, rest) = below.split_once('/')?;
    TenantId::parse(tenant).ok().filter(|_| !rest.starts_with(CATALOG_FOLDER))
}
