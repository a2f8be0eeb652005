//! Opens the bucket that the configuration names.

mod azure;
mod checksums;
mod encrypting;
mod endpoint;
mod federation;
mod gcs;
mod renewal;
mod s3;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::{BackoffConfig, ClientOptions, ObjectStore, RetryConfig};

use self::renewal::Renewal;
use crate::address_style::DetectedStyle;
use crate::bucket::credentials::CredentialRenewal;
use crate::config::FilesystemConfig;
use crate::disk::Disk;
use crate::faulty::{FaultyStore, StorageFaults};
use crate::{Bucket, BucketDependencies, RetryPolicy, StorageConfig, StorageError, StorageFaultInjectionConfig};

/// A remote object store.
trait Remote: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Remote for T {}

/// The clients of one remote store, which differ in how long they retry.
struct RemoteClients {
    requests: Arc<dyn Remote>,
    uploads: Arc<dyn Remote>,
}

impl RemoteClients {
    fn open(config: &StorageConfig, found: &DetectedStyle, clock: &SharedClock) -> Result<Self, StorageError> {
        let timeout = config.request_timeout;
        let open = |retry: RetryConfig| -> Result<Arc<dyn Remote>, StorageError> {
            Ok(match config.backend.as_str() {
                "s3" => s3::open(&config.s3, timeout, &retry, found)?,
                "gcs" => Arc::new(gcs::open(&config.gcs, timeout, retry, clock)?),
                _ => Arc::new(azure::open(&config.azure, timeout, retry)?),
            })
        };
        Ok(Self { requests: open(client_retry())?, uploads: open(upload_retry())? })
    }
}

impl Bucket {
    /// Opens the bucket that the configuration names. This sends no request, so call [`probe_put_if_absent`](Self::probe_put_if_absent)
    /// next.
    pub fn open(config: &StorageConfig, deps: BucketDependencies) -> Result<Self, StorageError> {
        let retry = RetryPolicy {
            attempts_max: u32::try_from(config.attempts_max).unwrap_or(u32::MAX).max(1),
            attempt_timeout: config.request_timeout,
            hedge_after: config.hedge_after,
            ..RetryPolicy::default()
        };
        let local = config.backend == "filesystem";
        let is_remote = matches!(config.backend.as_str(), "s3" | "gcs" | "azure");
        let found = DetectedStyle::default();
        let clock = Arc::clone(&deps.clock);
        let open = Box::new(move |config: &StorageConfig| RemoteClients::open(config, &found, &clock));
        let renewal = is_remote.then(|| Renewal::new(config, open)).transpose()?.map(Arc::new);
        let client = renewal.as_ref().map(|renewal| Arc::clone(&renewal.requests));
        let store: Arc<dyn ObjectStore> = match (client.clone(), config.backend.as_str()) {
            (Some(store), _) => store,
            (None, "filesystem") => folder(config.filesystem.dir.as_ref())?,
            (None, "in-memory") => Arc::new(InMemory::new()),
            (None, other) => {
                return Err(unusable(format!(
                    "storage.backend is {other:?}; use filesystem, s3, gcs, azure or in-memory"
                )));
            }
        };
        let (store, uploads, pages, retry) = match faulty(&store, &config.testing)? {
            // With injected faults, even a local folder is retried like a remote store.
            Some(faulty) => (faulty, None, None, retry),
            None if local => (store, None, None, local_retry()),
            None => (store, renewal.as_ref().map(|renewal| Arc::clone(&renewal.uploads)), client, retry),
        };
        let uploads = uploads.map(|store| store as Arc<dyn ObjectStore>);
        let pages = pages.map(|store| store as Arc<dyn PaginatedListStore>);
        let renewal = renewal.map(|renewal| renewal as Arc<dyn CredentialRenewal>);
        let bucket = Self::from_store(store, retry, deps).with_uploads(uploads).with_pages(pages).with_renewal(renewal);
        let bucket = if config.backend == "gcs" { bucket.with_soft_delete() } else { bucket };
        let bucket = if config.backend == "azure" { bucket.with_possible_folders() } else { bucket };
        let FilesystemConfig { dir, reserve_bytes } = &config.filesystem;
        let bucket = if local { bucket.with_disk(Disk::new(dir.into(), reserve_bytes.0)) } else { bucket };
        Ok(bucket.with_layout(&config.prefix, local))
    }

    /// Validates the configuration as [`open`](Self::open) does, without sending a request or creating a folder.
    pub fn validate_config(config: &StorageConfig) -> Result<(), StorageError> {
        let prefix = config.prefix.trim_matches('/');
        object_store::path::Path::parse(prefix).map_err(|error| unusable(format!("storage.prefix: {error}")))?;
        if config.backend != "filesystem" {
            return Self::open(config, BucketDependencies::default()).map(drop);
        }
        let folder = Path::new(&config.filesystem.dir);
        require("storage.filesystem.dir", &config.filesystem.dir)?;
        match folder.ancestors().find(|path| path.exists()).filter(|path| !path.is_dir()) {
            Some(file) => Err(unusable(format!(
                "the folder storage.filesystem.dir={} cannot be created: {} is a file",
                folder.display(),
                file.display()
            ))),
            None => Ok(()),
        }
    }

    /// Opens a local folder as a bucket, and creates it if necessary. Objects are written under a temporary name, synced, and linked to the
    /// final name.
    pub fn open_filesystem(dir: &Path, prefix: &str, deps: BucketDependencies) -> Result<Self, StorageError> {
        Ok(Self::from_store(folder(dir)?, local_retry(), deps).with_layout(prefix, true))
    }
}

fn folder(dir: &Path) -> Result<Arc<dyn ObjectStore>, StorageError> {
    std::fs::create_dir_all(dir).map_err(|error| {
        unusable(format!("the folder storage.filesystem.dir={} cannot be created: {error}", dir.display()))
    })?;
    let store = LocalFileSystem::new_with_prefix(dir).map_err(|error| unusable(error.to_string()))?;
    Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(true)))
}

/// Returns the retry policy for a local folder. Operations are never retried, because a retry could make a failed sync
/// look successful.
fn local_retry() -> RetryPolicy {
    RetryPolicy { attempt_timeout: Duration::from_secs(300), ..RetryPolicy::single_attempt() }
}

/// Wraps the store with the faults of `testing.storage-faults`. Returns `None` if that key is empty.
fn faulty(
    store: &Arc<dyn ObjectStore>,
    config: &StorageFaultInjectionConfig,
) -> Result<Option<Arc<dyn ObjectStore>>, StorageError> {
    if config.storage_faults.is_empty() {
        return Ok(None);
    }
    let faults = StorageFaults::parse(&config.storage_faults, config.storage_faults_seed)
        .map_err(|reason| unusable(format!("testing.storage-faults: {reason}")))?;
    tracing::warn!(
        faults = config.storage_faults,
        "testing.storage-faults is set, so requests to the object store fail on purpose: remove this setting unless you are testing Flamelake"
    );
    Ok(Some(Arc::new(FaultyStore::new(Arc::clone(store), faults))))
}

/// Returns the environment variables that are not empty and are valid UTF-8.
fn environment() -> Vec<(String, String)> {
    let texts = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    texts.filter(|(_, value)| !value.is_empty()).collect()
}

fn client_options(timeout: Duration) -> ClientOptions {
    ClientOptions::new()
        .with_timeout(timeout.saturating_mul(4))
        .with_connect_timeout(Duration::from_secs(5).min(timeout))
}

/// Returns the settings for a few quick retries inside the client, after server errors and broken connections. This
/// crate does the remaining retries.
fn client_retry() -> RetryConfig {
    RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(20), ..RetryConfig::default() }
}

/// Returns the retry settings for the parts of a multipart upload. They allow many retries, so that a few seconds of throttling do not fail
/// a block merge that took hours. The retries fit within the timeout of one request.
fn upload_retry() -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(5), ..BackoffConfig::default() };
    RetryConfig { max_retries: 20, retry_timeout: Duration::from_secs(25), backoff }
}

fn require(key: &str, value: &str) -> Result<(), StorageError> {
    if value.is_empty() { Err(unusable(format!("{key} is not set"))) } else { Ok(()) }
}

fn unusable(reason: String) -> StorageError {
    StorageError::Unusable { reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::S3Config;

    fn s3_config(address: &str) -> S3Config {
        S3Config {
            endpoint: format!("http://{address}"),
            bucket_name: "b".to_owned(),
            access_key_id: flamelake_config::Secret::new("id"),
            secret_access_key: flamelake_config::Secret::new("secret"),
            ..S3Config::default()
        }
    }

    #[test]
    fn text_that_cannot_be_part_of_a_request_is_refused_by_its_key() {
        type Change = fn(&mut StorageConfig);
        let changes: [(&str, &str, Change); 10] = [
            ("s3", "storage.s3.endpoint", |config| config.s3.endpoint = "${S3_HOST}:9000".to_owned()),
            ("s3", "storage.s3.bucket-name", |config| config.s3.bucket_name = "my profiles".to_owned()),
            ("s3", "storage.s3.access-key-id", |config| {
                config.s3.access_key_id = flamelake_config::Secret::new("id\n")
            }),
            ("s3", "storage.s3.region", |config| config.s3.region = "eu-north-1\n".to_owned()),
            ("s3", "storage.s3.region", |config| {
                config.s3.region = "EU (Paris)".to_owned();
                config.s3.endpoint.clear();
            }),
            ("gcs", "storage.gcs.endpoint", |config| config.gcs.endpoint = "gs://b".to_owned()),
            ("gcs", "storage.gcs.bucket-name", |config| config.gcs.bucket_name = "${BUCKET}".to_owned()),
            ("azure", "storage.azure.endpoint", |config| config.azure.endpoint = "azurite:port".to_owned()),
            ("azure", "storage.azure.account-name", |config| config.azure.account_name = "${NAME}".to_owned()),
            ("azure", "storage.azure.container-name", |config| config.azure.container_name = "a b".to_owned()),
        ];
        for (backend, key, change) in changes {
            let mut config = StorageConfig { backend: backend.into(), ..StorageConfig::default() };
            config.s3 = s3_config("127.0.0.1:1");
            config.gcs.bucket_name = "b".to_owned();
            config.azure.container_name = "b".to_owned();
            change(&mut config);
            let error = Bucket::validate_config(&config).unwrap_err().to_string();
            assert!(error.contains(key), "{key}: {error}");
        }
    }

    #[test]
    fn a_folder_in_the_name_of_a_bucket_is_sent_to_the_prefix() {
        let divided = r#"set it to "shared", and put the folder "apm/data" into storage.prefix"#;
        for (name, advice) in [
            ("shared/apm/data", divided),
            ("/shared/apm/data/", divided),
            ("s3://shared/apm/data", divided),
            ("gs://shared/", r#"set it to "shared""#),
            ("https://account.blob.example.org/shared", "give only the name, and put a folder into storage.prefix"),
        ] {
            for backend in ["s3", "gcs", "azure"] {
                let mut config = StorageConfig { backend: backend.into(), ..StorageConfig::default() };
                config.s3 = s3_config("127.0.0.1:1");
                config.s3.bucket_name = name.to_owned();
                config.gcs.bucket_name = name.to_owned();
                config.azure.container_name = name.to_owned();
                let error = Bucket::validate_config(&config).unwrap_err().to_string();
                assert!(error.contains(&format!("storage.{backend}.")) && error.ends_with(advice), "{error}");
            }
        }
    }

    #[test]
    fn a_wrong_backend_is_named() {
        let config = StorageConfig { backend: "floppy".into(), ..StorageConfig::default() };
        let error = Bucket::open(&config, BucketDependencies::default()).unwrap_err();
        assert!(error.to_string().contains("floppy"), "{error}");
    }

    #[tokio::test]
    async fn a_store_fails_only_where_a_test_asks_for_it() {
        let mut config = StorageConfig { backend: "in-memory".into(), ..StorageConfig::default() };
        config.testing.storage_faults = "put b fail".to_owned();
        config.attempts_max = 1;
        let bucket = Bucket::open(&config, BucketDependencies::default()).unwrap();
        bucket.put("a", "1".into()).await.unwrap();
        bucket.put("b", "1".into()).await.unwrap_err();
        config.testing.storage_faults = "put b".to_owned();
        let error = Bucket::open(&config, BucketDependencies::default()).unwrap_err();
        assert!(error.to_string().contains("testing.storage-faults"), "{error}");
    }

    /// Starts a mock S3 server that responds with "slow down" to the first `refusals` parts. Returns its address and the request lines that
    /// it receives.
    #[expect(clippy::disallowed_methods, reason = "a server beside the test")]
    fn busy_s3(refusals: usize) -> (String, std::sync::mpsc::Receiver<String>) {
        use std::io::{BufRead as _, BufReader, Read as _, Write as _};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (asked, seen) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let mut refusals = refusals;
            for stream in listener.incoming() {
                let mut reader = BufReader::new(stream.unwrap());
                let mut request = String::new();
                let mut line = String::new();
                let mut bytes = 0;
                reader.read_line(&mut request).unwrap();
                while reader.read_line(&mut line).unwrap() > 2 {
                    if let Some(length) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                        bytes = length.trim().parse().unwrap();
                    }
                    line.clear();
                }
                std::io::copy(&mut reader.by_ref().take(bytes), &mut std::io::sink()).unwrap();
                let (status, body) = match &request {
                    part if part.contains("partNumber") && refusals > 0 => {
                        refusals -= 1;
                        ("503 Slow Down", "<Error><Code>SlowDown</Code></Error>")
                    }
                    begin if begin.contains("?uploads") => (
                        "200 OK",
                        "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
                    ),
                    end if end.starts_with("POST") => {
                        ("200 OK", "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>")
                    }
                    _ => ("200 OK", ""),
                };
                let head =
                    format!("HTTP/1.1 {status}\r\nETag: e\r\nConnection: close\r\nContent-Length: {}", body.len());
                reader.get_mut().write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
                if asked.send(request).is_err() {
                    return;
                }
            }
        });
        (address, seen)
    }

    #[tokio::test]
    async fn a_store_that_asks_to_slow_down_costs_no_upload() {
        let (address, seen) = busy_s3(5);
        let config = StorageConfig { backend: "s3".into(), s3: s3_config(&address), ..StorageConfig::default() };
        let bucket = Bucket::open(&config, BucketDependencies::default()).unwrap();
        let mut upload = bucket.start_upload("merged").await.unwrap();
        upload.write("a part".into()).await.unwrap();
        upload.finish().await.unwrap();
        let asked: Vec<String> = seen.try_iter().collect();
        assert_eq!(asked.iter().filter(|request| request.contains("partNumber=1")).count(), 6, "{asked:?}");
    }
}
