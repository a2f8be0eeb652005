//! Opens the bucket that the configuration names.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::with_causes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, S3ConditionalPut};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::{BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig};

use crate::address_style::{AutoStyleStore, DetectedStyle};
use crate::config::FilesystemConfig;
use crate::disk::Disk;
use crate::faulty::{Faults, FaultyStore};
use crate::{
    AzureConfig, Bucket, BucketDeps, GcsConfig, RetryPolicy, S3Config, StorageConfig, StorageError, TestingConfig,
};

/// The `object_store` configuration key that requests server-side encryption.
const SERVER_SIDE_ENCRYPTION: &str = "aws_server_side_encryption";

/// A remote object store.
trait Remote: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Remote for T {}

impl Bucket {
    /// Opens the bucket that the configuration names. This sends no request, so call [`probe_put_if_absent`](Self::probe_put_if_absent)
    /// next.
    pub fn open(config: &StorageConfig, deps: BucketDeps) -> Result<Self, StorageError> {
        let retry = RetryPolicy {
            attempts_max: u32::try_from(config.attempts_max).unwrap_or(u32::MAX).max(1),
            attempt_timeout: config.request_timeout,
            hedge_after: config.hedge_after,
            ..RetryPolicy::default()
        };
        let timeout = config.request_timeout;
        let local = config.backend == "filesystem";
        let found = DetectedStyle::default();
        let remote = |retry_config: RetryConfig| -> Result<Option<Arc<dyn Remote>>, StorageError> {
            Ok(match config.backend.as_str() {
                "s3" if needs_style_detection(&config.s3) => {
                    let client = |force_path_style| {
                        s3(&S3Config { force_path_style, ..config.s3.clone() }, timeout, retry_config.clone())
                    };
                    Some(Arc::new(AutoStyleStore::new(client(true)?, client(false)?, Arc::clone(&found))))
                }
                "s3" => Some(Arc::new(s3(&config.s3, timeout, retry_config)?)),
                "gcs" => Some(Arc::new(gcs(&config.gcs, timeout, retry_config)?)),
                "azure" => Some(Arc::new(azure(&config.azure, timeout, retry_config)?)),
                _ => None,
            })
        };
        let client = remote(client_retry())?;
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
            None => (store, remote(upload_retry())?, client, retry),
        };
        let uploads = uploads.map(|store| store as Arc<dyn ObjectStore>);
        let pages = pages.map(|store| store as Arc<dyn PaginatedListStore>);
        let bucket = Self::from_store(store, retry, deps).with_uploads(uploads).with_pages(pages);
        let bucket = if config.backend == "gcs" { bucket.with_soft_delete() } else { bucket };
        let FilesystemConfig { dir, reserve_bytes } = &config.filesystem;
        let bucket = if local { bucket.with_disk(Disk::new(dir.into(), reserve_bytes.0)) } else { bucket };
        Ok(bucket.with_layout(&config.prefix, local))
    }

    /// Validates the configuration as [`open`](Self::open) does, without sending a request or creating a folder.
    pub fn check(config: &StorageConfig) -> Result<(), StorageError> {
        let prefix = config.prefix.trim_matches('/');
        object_store::path::Path::parse(prefix).map_err(|error| unusable(format!("storage.prefix: {error}")))?;
        if config.backend != "filesystem" {
            return Self::open(config, BucketDeps::default()).map(drop);
        }
        let folder = Path::new(&config.filesystem.dir);
        require("storage.filesystem.dir", &config.filesystem.dir)?;
        match folder.ancestors().find(|path| path.exists()).filter(|path| !path.is_dir()) {
            Some(file) => Err(unusable(format!(
                "the folder storage.filesystem.dir={} cannot be made: {} is a file",
                folder.display(),
                file.display()
            ))),
            None => Ok(()),
        }
    }

    /// Opens a local folder as a bucket, and creates it if necessary. Objects are written under a temporary name, synced, and linked to the
    /// final name.
    pub fn filesystem(dir: &Path, prefix: &str, deps: BucketDeps) -> Result<Self, StorageError> {
        Ok(Self::from_store(folder(dir)?, local_retry(), deps).with_layout(prefix, true))
    }
}

fn folder(dir: &Path) -> Result<Arc<dyn ObjectStore>, StorageError> {
    std::fs::create_dir_all(dir).map_err(|error| {
        unusable(format!("the folder storage.filesystem.dir={} cannot be made: {error}", dir.display()))
    })?;
    let store = LocalFileSystem::new_with_prefix(dir).map_err(|error| unusable(error.to_string()))?;
    Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(true)))
}

/// A local folder is never retried, because a retry could make a failed sync look successful.
fn local_retry() -> RetryPolicy {
    RetryPolicy { attempt_timeout: Duration::from_secs(300), ..RetryPolicy::once() }
}

/// Wraps the store with the faults of `testing.storage-faults`. Returns `None` if that key is empty.
fn faulty(store: &Arc<dyn ObjectStore>, config: &TestingConfig) -> Result<Option<Arc<dyn ObjectStore>>, StorageError> {
    if config.storage_faults.is_empty() {
        return Ok(None);
    }
    let faults = Faults::parse(&config.storage_faults, config.storage_faults_seed)
        .map_err(|reason| unusable(format!("testing.storage-faults: {reason}")))?;
    tracing::warn!(faults = config.storage_faults, "testing.storage-faults is set: this store fails on purpose");
    Ok(Some(Arc::new(FaultyStore::new(Arc::clone(store), faults))))
}

/// Whether the address style must be detected. AWS itself is known to accept the bucket in the host name.
fn needs_style_detection(config: &S3Config) -> bool {
    let (_, endpoint) = from_environment(config, std::env::vars_os());
    !config.force_path_style && is_of_unknown_store(&endpoint, &config.bucket_name)
}

fn is_of_unknown_store(endpoint: &str, bucket: &str) -> bool {
    let host = endpoint.split_once("://").map_or(endpoint, |(_, host)| host);
    let name = host.split([':', '/']).next().unwrap_or_default();
    let is_aws = name.ends_with(".amazonaws.com") || name.ends_with(".amazonaws.com.cn");
    !name.is_empty() && !is_aws && !host.starts_with(&format!("{bucket}."))
}

fn s3(config: &S3Config, timeout: Duration, retry_config: RetryConfig) -> Result<AmazonS3, StorageError> {
    let builder = s3_builder(config, timeout, std::env::vars_os())?;
    builder.with_retry(retry_config).build().map_err(|error| unusable(with_causes(&error)))
}

fn s3_builder(
    config: &S3Config,
    timeout: Duration,
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<AmazonS3Builder, StorageError> {
    require("storage.s3.bucket-name", &config.bucket_name)?;
    let (mut builder, endpoint) = from_environment(config, environment);
    let config = &S3Config { endpoint, ..config.clone() };
    let endpoint = s3_endpoint(config);
    let allows_http = config.insecure || (!config.endpoint.is_empty() && endpoint.starts_with("http://"));
    // With plain HTTP and explicit credentials, no request uses TLS, so the machine does not need CA certificates.
    let is_plain = endpoint.starts_with("http://") && !config.access_key_id.is_empty();
    let options =
        with_ca_certificates(client_options(timeout), &config.tls_ca_path)?.with_no_system_certificates(is_plain);
    builder = builder
        .with_bucket_name(&config.bucket_name)
        .with_allow_http(allows_http)
        .with_virtual_hosted_style_request(!config.force_path_style)
        .with_conditional_put(S3ConditionalPut::ETagMatch)
        .with_client_options(options.with_allow_http(allows_http));
    if !config.region.is_empty() {
        builder = builder.with_region(&config.region);
    }
    if !config.endpoint.is_empty() {
        builder = builder.with_endpoint(endpoint);
    }
    if !config.access_key_id.is_empty() {
        builder =
            builder.with_access_key_id(&config.access_key_id).with_secret_access_key(config.secret_access_key.expose());
    }
    with_encryption(builder, config)
}

/// Applies the `AWS_…` environment variables that the configuration does not override, and returns the effective endpoint. The client's own
/// `from_env` would let them win or mix them with ours. Data could then go to another store, and the session token of another key would
/// invalidate ours.
fn from_environment(
    config: &S3Config,
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> (AmazonS3Builder, String) {
    use AmazonS3ConfigKey::{AccessKeyId, Endpoint, S3Endpoint, SecretAccessKey, Token};
    let (mut builder, mut general, mut of_s3) = (AmazonS3Builder::new(), None, None);
    let texts = environment.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    for (name, value) in texts.filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty()) {
        match name.to_ascii_lowercase().parse() {
            Ok(Endpoint) => general = Some(value),
            Ok(S3Endpoint) => of_s3 = Some(value),
            Ok(AccessKeyId | SecretAccessKey | Token) if !config.access_key_id.is_empty() => {}
            Ok(key) => builder = builder.with_config(key, value),
            Err(_) => {}
        }
    }
    let endpoint = Some(config.endpoint.clone()).filter(|endpoint| !endpoint.is_empty());
    (builder, endpoint.or(of_s3).or(general).unwrap_or_default())
}

/// Configures the server-side encryption headers, which are sent with every put.
fn with_encryption(builder: AmazonS3Builder, config: &S3Config) -> Result<AmazonS3Builder, StorageError> {
    let S3Config { sse_type, sse_kms_key_id: key, .. } = config;
    let algorithm = match (sse_type.as_str(), key.as_str()) {
        ("", "") => return Ok(builder),
        ("sse-s3", "") => "AES256",
        ("sse-kms", "") => "aws:kms",
        ("sse-kms", key) => return Ok(builder.with_sse_kms_encryption(key)),
        ("" | "sse-s3", _) => {
            let text = "storage.s3.sse.kms-key-id is set: storage.s3.sse.type must be SSE-KMS then";
            return Err(unusable(text.to_owned()));
        }
        (other, _) => {
            return Err(unusable(format!("storage.s3.sse.type is {other:?}; use SSE-S3, SSE-KMS or nothing")));
        }
    };
    let key: AmazonS3ConfigKey = SERVER_SIDE_ENCRYPTION.parse().map_err(|_| unusable("no such key".to_owned()))?;
    Ok(builder.with_config(key, algorithm))
}

/// Returns the endpoint as a URL. For virtual-hosted style, the client requires the bucket to be in the host name already.
fn s3_endpoint(config: &S3Config) -> String {
    let scheme = if config.insecure { "http" } else { "https" };
    let (scheme, host) = match config.endpoint.split_once("://") {
        Some((given, host)) => (given, host),
        None => (scheme, config.endpoint.as_str()),
    };
    let host = host.trim_end_matches('/');
    if config.force_path_style || host.starts_with(&format!("{}.", config.bucket_name)) {
        return format!("{scheme}://{host}");
    }
    format!("{scheme}://{}.{host}", config.bucket_name)
}

fn gcs(config: &GcsConfig, timeout: Duration, retry_config: RetryConfig) -> Result<impl Remote + use<>, StorageError> {
    require("storage.gcs.bucket-name", &config.bucket_name)?;
    let mut builder = GoogleCloudStorageBuilder::from_env()
        .with_bucket_name(&config.bucket_name)
        .with_client_options(client_options(timeout))
        .with_retry(retry_config);
    if !config.service_account.is_empty() {
        builder = builder.with_service_account_key(config.service_account.expose());
    }
    builder.build().map_err(|error| unusable(with_causes(&error)))
}

fn azure(
    config: &AzureConfig,
    timeout: Duration,
    retry_config: RetryConfig,
) -> Result<impl Remote + use<>, StorageError> {
    require("storage.azure.container-name", &config.container_name)?;
    let mut builder = MicrosoftAzureBuilder::from_env()
        .with_container_name(&config.container_name)
        .with_client_options(client_options(timeout))
        .with_retry(retry_config);
    if !config.account_name.is_empty() {
        builder = builder.with_account(&config.account_name);
    }
    if !config.account_key.is_empty() {
        builder = builder.with_access_key(config.account_key.expose());
    }
    if !config.endpoint.is_empty() {
        let plain = config.endpoint.starts_with("http://");
        builder = builder.with_endpoint(config.endpoint.clone()).with_allow_http(plain);
    }
    builder.build().map_err(|error| unusable(with_causes(&error)))
}

/// Trusts the CA certificates in `file`, in addition to the system's.
fn with_ca_certificates(options: ClientOptions, file: &str) -> Result<ClientOptions, StorageError> {
    if file.is_empty() {
        return Ok(options);
    }
    let wrong = |error: String| unusable(format!("storage.s3.tls-ca-path={file}: {error}"));
    let pem = std::fs::read(file).map_err(|error| wrong(error.to_string()))?;
    let authorities = Certificate::from_pem_bundle(&pem).map_err(|error| wrong(error.to_string()))?;
    if authorities.is_empty() {
        return Err(wrong("holds no certificate in PEM".to_owned()));
    }
    Ok(authorities.into_iter().fold(options, ClientOptions::with_root_certificate))
}

fn client_options(timeout: Duration) -> ClientOptions {
    ClientOptions::new()
        .with_timeout(timeout.saturating_mul(4))
        .with_connect_timeout(Duration::from_secs(5).min(timeout))
}

/// A few retries inside the client, mainly for a race that gets status 409. This crate does the remaining retries.
fn client_retry() -> RetryConfig {
    RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(20), ..RetryConfig::default() }
}

/// Retries for the parts of an upload. Throttling that lasts a few seconds must not fail a merge that took hours. The retries fit within
/// the timeout of one request.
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

    #[test]
    fn endpoints_get_a_scheme_and_a_bucket() {
        let config = |endpoint: &str, force_path_style, insecure| S3Config {
            endpoint: endpoint.to_owned(),
            bucket_name: "b".to_owned(),
            force_path_style,
            insecure,
            ..S3Config::default()
        };
        assert_eq!(s3_endpoint(&config("minio:9000", true, true)), "http://minio:9000");
        assert_eq!(s3_endpoint(&config("https://s3.x.org/", false, false)), "https://b.s3.x.org");
        assert_eq!(s3_endpoint(&config("b.s3.x.org", false, false)), "https://b.s3.x.org");
    }

    #[test]
    fn only_unknown_stores_are_asked_where_the_bucket_belongs() {
        for endpoint in
            ["minio:9000", "http://10.0.0.1:9000", "https://s3.example.org/", "https://x.r2.cloudflarestorage.com"]
        {
            assert!(is_of_unknown_store(endpoint, "b"), "{endpoint}");
        }
        for endpoint in
            ["", "https://s3.eu-north-1.amazonaws.com", "s3.cn-north-1.amazonaws.com.cn:443", "b.s3.example.org"]
        {
            assert!(!is_of_unknown_store(endpoint, "b"), "{endpoint}");
        }
    }

    #[test]
    fn settings_win_over_the_environment() {
        use AmazonS3ConfigKey::{AccessKeyId, Endpoint, Region, S3Endpoint, SecretAccessKey, Token};
        const KEYS: [AmazonS3ConfigKey; 6] = [Endpoint, S3Endpoint, Region, AccessKeyId, SecretAccessKey, Token];
        let environment = [
            ("AWS_ENDPOINT_URL_S3", "http://other:1"),
            ("AWS_ENDPOINT_URL", "http://third:1"),
            ("AWS_REGION", "eu-north-1"),
            ("AWS_ACCESS_KEY_ID", "other"),
            ("AWS_SECRET_ACCESS_KEY", "other"),
            ("AWS_SESSION_TOKEN", "other"),
            ("AWS_PROFILE", ""),
        ];
        let built = |config: S3Config| {
            let config = S3Config { bucket_name: "b".to_owned(), force_path_style: true, ..config };
            let variables = environment.into_iter().map(|(name, value)| (name.into(), value.into()));
            let builder = s3_builder(&config, Duration::from_secs(1), variables).unwrap();
            KEYS.map(|key| builder.get_config_value(&key).unwrap_or_default())
        };
        let ours = S3Config {
            endpoint: "https://minio:9000".to_owned(),
            region: "home".to_owned(),
            access_key_id: "ours".to_owned(),
            secret_access_key: flamelake_config::Secret::new("secret"),
            ..S3Config::default()
        };
        assert_eq!(built(ours), ["https://minio:9000", "", "home", "ours", "secret", ""]);
        assert_eq!(built(S3Config::default()), ["http://other:1", "", "eu-north-1", "other", "other", "other"]);
    }

    #[test]
    fn encryption_is_asked_for_by_name() {
        let check = |sse_type: &str, key: &str| {
            let config = S3Config {
                bucket_name: "b".to_owned(),
                sse_type: sse_type.into(),
                sse_kms_key_id: key.to_owned(),
                ..S3Config::default()
            };
            s3(&config, Duration::from_secs(1), client_retry()).map(drop).map_err(|error| error.to_string())
        };
        for (sse_type, key) in [("", ""), ("SSE-S3", ""), ("sse-s3", ""), ("SSE-KMS", ""), ("SSE-KMS", "key")] {
            assert_eq!(check(sse_type, key), Ok(()), "{sse_type} {key}");
        }
        assert!(check("AES256", "").unwrap_err().contains("use SSE-S3, SSE-KMS or nothing"));
        assert!(check("SSE-S3", "key").unwrap_err().contains("must be SSE-KMS"));
    }

    #[test]
    fn a_wrong_backend_is_named() {
        let config = StorageConfig { backend: "floppy".into(), ..StorageConfig::default() };
        let error = Bucket::open(&config, BucketDeps::default()).unwrap_err();
        assert!(error.to_string().contains("floppy"), "{error}");
    }

    #[tokio::test]
    async fn a_store_fails_only_where_a_test_asks_for_it() {
        let mut config = StorageConfig { backend: "in-memory".into(), ..StorageConfig::default() };
        config.testing.storage_faults = "put b fail".to_owned();
        config.attempts_max = 1;
        let bucket = Bucket::open(&config, BucketDeps::default()).unwrap();
        bucket.put("a", "1".into()).await.unwrap();
        bucket.put("b", "1".into()).await.unwrap_err();
        config.testing.storage_faults = "put b".to_owned();
        let error = Bucket::open(&config, BucketDeps::default()).unwrap_err();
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
                let (mut request, mut line, mut bytes) = (String::new(), String::new(), 0);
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
        let mut config = StorageConfig { backend: "s3".into(), ..StorageConfig::default() };
        config.s3 = S3Config {
            endpoint: format!("http://{address}"),
            bucket_name: "b".to_owned(),
            force_path_style: true,
            access_key_id: "id".to_owned(),
            secret_access_key: flamelake_config::Secret::new("secret"),
            ..S3Config::default()
        };
        let bucket = Bucket::open(&config, BucketDeps::default()).unwrap();
        let mut upload = bucket.upload("merged").await.unwrap();
        upload.write("a part".into()).await.unwrap();
        upload.finish().await.unwrap();
        let asked: Vec<String> = seen.try_iter().collect();
        assert_eq!(asked.iter().filter(|request| request.contains("partNumber=1")).count(), 6, "{asked:?}");
    }
}
