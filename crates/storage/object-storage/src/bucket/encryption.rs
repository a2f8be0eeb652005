//! Chooses the server-side encryption of each object, so that a tenant can have its own key (docs/operations/service.md#a-key-for-each-tenant).
//!
//! The choice travels to the S3 client in the extensions of a request. All other stores ignore it. Reads need no key, because S3 stores
//! its ID with the object.

use std::sync::Arc;

use flamelake_config::{Limits, SseType};
use flamelake_model::{StatusError, TenantId};
use object_store::Extensions;

use super::{Bucket, Inner};
use crate::error::StorageError;

/// The folders that have a subfolder with the content of each tenant.
const FOLDERS_OF_TENANTS: [&str; 2] = ["tenants/", "async-queries/"];
/// The one folder of a tenant that stays under the bucket's own key. An ingester reads all catalogs when it replays a log. A customer
/// who disables its key could otherwise keep every ingester from starting.
const CATALOG_FOLDER: &str = "catalog/";

/// Provides the limits from which a bucket takes the key of each tenant.
#[async_trait::async_trait]
pub trait TenantKeySource: Send + Sync {
    /// Returns the tenant's limits. Fails if they are not known, because an object must not be written under the wrong key.
    async fn read_limits(&self, tenant: &TenantId) -> Result<Arc<Limits>, StatusError>;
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
        Self { inner: Arc::new(Inner { tenant_keys: Some(source), ..self.clone_inner() }) }
    }

    /// Returns the extensions for a request that writes the object `key`.
    pub(super) async fn choose_encryption(&self, key: &str) -> Result<Extensions, StorageError> {
        let mut extensions = Extensions::new();
        let Some(source) = &self.inner.tenant_keys else { return Ok(extensions) };
        let Some(tenant) = find_owner(key) else { return Ok(extensions) };
        let limits = source.read_limits(&tenant).await.map_err(|error| StorageError::Other {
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

/// Returns the tenant whose key covers the object.
fn find_owner(key: &str) -> Option<TenantId> {
    let below = FOLDERS_OF_TENANTS.iter().find_map(|folder| key.strip_prefix(folder))?;
    let (tenant, rest) = below.split_once('/')?;
    TenantId::parse(tenant).ok().filter(|_| !rest.starts_with(CATALOG_FOLDER))
}
