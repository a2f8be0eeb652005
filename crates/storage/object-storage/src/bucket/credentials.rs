//! Lets a running process use renewed credentials. `open/renewal.rs` knows how to build the clients of each store.

use flamelake_runtime::clock::SharedClock;
use object_store::path::Path;

use super::{Bucket, health};
use crate::error::StorageError;

/// Builds the clients of a remote store again when its credentials change.
#[async_trait::async_trait]
pub(crate) trait CredentialRenewal: Send + Sync {
    /// Returns whether the credentials have changed. New ones are tried on the object `test` first. After an error, the clients stay as
    /// they are.
    async fn renew_if_changed(&self, test: &Path, clock: &SharedClock) -> Result<bool, StorageError>;
}

impl Bucket {
    /// Reads the files with the store's credentials and CA certificates again, and returns whether they have changed. After an error, the
    /// last valid ones stay in use.
    pub async fn reload_credentials(&self) -> Result<bool, StorageError> {
        let Some(renewal) = &self.inner.renewal else { return Ok(false) };
        renewal.renew_if_changed(&self.path("get", health::KEY)?, &self.inner.clock).await
    }
}
