//! Replaces the clients of a remote store when a file with its credentials or CA certificates changes.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use futures::future::{Either, select};
use futures::stream::BoxStream;
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::{Mutex, RwLock};
use xxhash_rust::xxh3::xxh3_128;

use super::{Remote, RemoteClients, gcs, unusable};
use crate::bucket::credentials::CredentialRenewal;
use crate::failure::Failure;
use crate::{StorageConfig, StorageError};

const TEST_TIMEOUT: Duration = Duration::from_secs(5);

type OpenFn = Box<dyn Fn(&StorageConfig) -> Result<RemoteClients, StorageError> + Send + Sync>;

/// The clients of a remote store, and what is needed to build them again.
pub(super) struct Renewal {
    config: StorageConfig,
    open: OpenFn,
    /// A hash of the credentials with which the clients were built.
    in_use: Mutex<u128>,
    pub(super) requests: Arc<ReplaceableStore>,
    pub(super) uploads: Arc<ReplaceableStore>,
}

impl Renewal {
    pub(super) fn new(config: &StorageConfig, open: OpenFn) -> Result<Self, StorageError> {
        let config = reread_secrets(config)?;
        // Hash first. If a file changes meanwhile, the next check then sees a change.
        let in_use = Mutex::new(hash_credentials(&config));
        let RemoteClients { requests, uploads } = open(&config)?;
        let replaceable = |client| Arc::new(ReplaceableStore(RwLock::new(client)));
        Ok(Self { config, open, in_use, requests: replaceable(requests), uploads: replaceable(uploads) })
    }
}

#[async_trait::async_trait]
impl CredentialRenewal for Renewal {
    /// New credentials may not be valid yet. Or a new secret may belong to a key's ID that this process does not know, because that is not
    /// in a file.
    async fn renew_if_changed(&self, test: &Path, clock: &SharedClock) -> Result<bool, StorageError> {
        let config = reread_secrets(&self.config)?;
        let credentials = hash_credentials(&config);
        if *self.in_use.lock() == credentials {
            return Ok(false);
        }
        let RemoteClients { requests, uploads } = (self.open)(&config)?;
        if let Err(error) = try_client(&*requests, test, clock).await {
            // If the old credentials are denied too, the test shows nothing, and nothing can be lost.
            let old = try_client(&*self.requests, test, clock).await;
            if !(is_denied(&error) && old.as_ref().is_err_and(is_denied)) {
                return Err(unusable(format!("the new credentials do not work: {}", Failure::new(&error))));
            }
        }
        *self.requests.0.write() = requests;
        *self.uploads.0.write() = uploads;
        *self.in_use.lock() = credentials;
        Ok(true)
    }
}

async fn try_client(client: &dyn Remote, test: &Path, clock: &SharedClock) -> Result<()> {
    match select(client.get_opts(test, GetOptions::default()), clock.sleep(TEST_TIMEOUT)).await {
        Either::Left((Ok(_) | Err(Error::NotFound { .. }), _)) => Ok(()),
        Either::Left((Err(error), _)) => Err(error),
        Either::Right(_) => Err(Error::Generic { store: "bucket", source: "it does not respond".into() }),
    }
}

fn is_denied(error: &Error) -> bool {
    matches!(error, Error::PermissionDenied { .. } | Error::Unauthenticated { .. })
}

fn reread_secrets(config: &StorageConfig) -> Result<StorageConfig, StorageError> {
    let mut config = config.clone();
    for (key, secret) in [
        ("storage.s3.access-key-id", &mut config.s3.access_key_id),
        ("storage.s3.secret-access-key", &mut config.s3.secret_access_key),
        ("storage.gcs.service-account", &mut config.gcs.service_account),
        ("storage.azure.account-key", &mut config.azure.account_key),
    ] {
        *secret = secret.reread().map_err(|error| unusable(format!("cannot read {key}-file: {error}")))?;
    }
    Ok(config)
}

/// A file that cannot be read counts as empty. Building the clients then reports it.
fn hash_credentials(config: &StorageConfig) -> u128 {
    let StorageConfig { s3, gcs, azure, .. } = config;
    let file = match config.backend.as_str() {
        "gcs" => gcs::read_configured_credentials(gcs),
        _ => std::fs::read(&s3.tls_ca_path).ok(),
    };
    let secrets = [&s3.access_key_id, &s3.secret_access_key, &gcs.service_account, &azure.account_key];
    let mut all = secrets.map(|secret| secret.expose()).join("\0").into_bytes();
    all.extend(file.unwrap_or_default());
    xxh3_128(&all)
}

/// Passes each request to the newest client. A request that has begun ends with the client that it began with.
pub(super) struct ReplaceableStore(RwLock<Arc<dyn Remote>>);

impl ReplaceableStore {
    fn client(&self) -> Arc<dyn Remote> {
        Arc::clone(&self.0.read())
    }
}

impl fmt::Debug for ReplaceableStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for ReplaceableStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&*self.client(), f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for ReplaceableStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        self.client().put_opts(location, payload, opts).await
    }

    async fn put_multipart_opts(&self, location: &Path, opts: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.client().put_multipart_opts(location, opts).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.client().get_opts(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.client().get_ranges(location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.client().delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.client().list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.client().list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.client().copy_opts(from, to, options).await
    }
}

#[async_trait::async_trait]
impl PaginatedListStore for ReplaceableStore {
    async fn list_paginated(&self, prefix: Option<&str>, opts: PaginatedListOptions) -> Result<PaginatedListResult> {
        self.client().list_paginated(prefix, opts).await
    }
}
