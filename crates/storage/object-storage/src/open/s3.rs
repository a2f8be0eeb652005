//! Builds the client for AWS S3 and compatible stores. Settings take precedence over `AWS_…` variables.

use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::format_error_chain;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum, S3ConditionalPut};
use object_store::{Certificate, ClientOptions, RetryConfig};
use url::Url;

use super::checksums::{ChecksumStore, ClientVariant};
use super::encrypting::EncryptingStore;
use super::{Remote, client_options, endpoint, environment, unusable};
use crate::address_style::{AddressStyle, AutoStyleStore, DetectedStyle};
use crate::bucket::encryption::Encryption;
use crate::{S3Config, StorageError};

/// The environment variable that tells AWS SDKs whether to send checksums.
const CHECKSUM_CALCULATION: &str = "AWS_REQUEST_CHECKSUM_CALCULATION";

impl S3Config {
    /// Whether the settings alone show that requests must name the bucket in the path.
    pub fn requires_path_style(&self) -> bool {
        endpoint_of(self, &environment()).is_ok_and(|url| known_style(self, url.as_ref()) == Some(AddressStyle::Path))
    }
}

pub(super) fn open(
    config: &S3Config,
    timeout: Duration,
    retry: &RetryConfig,
    found: &DetectedStyle,
) -> Result<Arc<dyn Remote>, StorageError> {
    let clients = Clients {
        config: config.clone(),
        timeout,
        retry: retry.clone(),
        environment: environment(),
        found: Arc::clone(found),
    };
    let usual = clients.build(None)?;
    let is_aws = endpoint_of(config, &clients.environment)?.is_none();
    if is_aws || !sends_checksums(&clients.environment) {
        return Ok(usual);
    }
    Ok(Arc::new(ChecksumStore::new(usual, Box::new(move |variant| clients.build(Some(variant))))))
}

/// The settings from which all S3 clients of one store are built.
struct Clients {
    config: S3Config,
    timeout: Duration,
    retry: RetryConfig,
    environment: Vec<(String, String)>,
    found: DetectedStyle,
}

impl Clients {
    fn build(&self, variant: Option<ClientVariant>) -> Result<Arc<dyn Remote>, StorageError> {
        let mut environment = self.environment.clone();
        let mut retry = self.retry.clone();
        match variant {
            Some(ClientVariant::WithoutChecksums) => {
                environment.retain(|(name, _)| name != "AWS_CHECKSUM_ALGORITHM");
                environment.push((CHECKSUM_CALCULATION.to_owned(), "when_required".to_owned()));
                environment.push(("AWS_DISABLE_BULK_DELETE".to_owned(), "true".to_owned()));
            }
            Some(ClientVariant::WithoutRetries) => retry.max_retries = 0,
            None => {}
        }
        let encryption = parse_encryption(&self.config)?;
        let client = |style| {
            let builder = builder(&self.config, style, self.timeout, &environment)?;
            EncryptingStore::new(builder.with_retry(retry.clone()), encryption.as_ref())
                .map_err(|error| unusable(format_error_chain(&error)))
        };
        if let Some(style) = known_style(&self.config, endpoint_of(&self.config, &environment)?.as_ref()) {
            return Ok(Arc::new(client(style)?));
        }
        let found = Arc::clone(&self.found);
        Ok(Arc::new(AutoStyleStore::new(client(AddressStyle::Path)?, client(AddressStyle::Host)?, found)))
    }
}

fn sends_checksums(environment: &[(String, String)]) -> bool {
    !environment.iter().any(|(name, value)| name == CHECKSUM_CALCULATION && value.eq_ignore_ascii_case("when_required"))
}

/// Returns the endpoint of the settings or else of the environment. `None` means AWS.
fn endpoint_of(config: &S3Config, environment: &[(String, String)]) -> Result<Option<Url>, StorageError> {
    let variable = |wanted: AmazonS3ConfigKey| {
        variables(environment).find(|(_, key, _)| *key == wanted).map(|(name, _, value)| (name, value))
    };
    let given = Some(("storage.s3.endpoint", config.endpoint.as_str()))
        .filter(|(_, text)| !text.is_empty())
        .or_else(|| variable(AmazonS3ConfigKey::S3Endpoint))
        .or_else(|| variable(AmazonS3ConfigKey::Endpoint));
    let scheme = if config.insecure { "http" } else { "https" };
    given.map(|(key, text)| endpoint::parse(key, text, scheme)).transpose()
}

/// Returns the name, the configuration key and the value of each `AWS_…` variable that the client supports.
fn variables(environment: &[(String, String)]) -> impl Iterator<Item = (&str, AmazonS3ConfigKey, &str)> {
    let of_aws = environment.iter().filter(|(name, _)| name.starts_with("AWS_"));
    of_aws.filter_map(|(name, value)| {
        let key = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>().ok()?;
        Some((name.as_str(), key, value.as_str()))
    })
}

/// Returns whether the bucket name goes in the path or in the host name, if the settings determine that. Returns `None` if it must be
/// detected with a request.
fn known_style(config: &S3Config, endpoint: Option<&Url>) -> Option<AddressStyle> {
    let bucket = &config.bucket_name;
    // AWS has a wildcard certificate, which does not match a bucket name with dots.
    let on_aws = if bucket.contains('.') { AddressStyle::Path } else { AddressStyle::Host };
    let fits_in_host = bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_'));
    match endpoint.map(Url::domain) {
        _ if config.force_path_style || !fits_in_host => Some(AddressStyle::Path),
        None => Some(on_aws),
        // An IP address has no subdomains.
        Some(None) => Some(AddressStyle::Path),
        Some(Some(host)) if host.starts_with(&format!("{bucket}.")) => Some(AddressStyle::Host),
        Some(Some(host)) if host.ends_with(".amazonaws.com") || host.ends_with(".amazonaws.com.cn") => Some(on_aws),
        Some(Some(_)) => None,
    }
}

fn builder(
    config: &S3Config,
    style: AddressStyle,
    timeout: Duration,
    environment: &[(String, String)],
) -> Result<AmazonS3Builder, StorageError> {
    endpoint::check_bucket_name("storage.s3.bucket-name", &config.bucket_name)?;
    let url = endpoint_of(config, environment)?;
    let is_http = url.as_ref().is_some_and(|url| url.scheme() == "http");
    // With plain HTTP and explicit credentials, no request uses TLS, so the machine does not need CA certificates.
    let is_plain = is_http && !config.access_key_id.is_empty();
    let options =
        with_ca_certificates(client_options(timeout), &config.tls_ca_path)?.with_no_system_certificates(is_plain);
    let mut builder = from_environment(config, environment)
        .with_bucket_name(&config.bucket_name)
        .with_virtual_hosted_style_request(style == AddressStyle::Host)
        .with_conditional_put(S3ConditionalPut::ETagMatch)
        .with_client_options(options.with_allow_http(config.insecure || is_http));
    if !config.region.is_empty() {
        builder = builder.with_region(&config.region);
    }
    if !config.access_key_id.is_empty() {
        builder = builder
            .with_access_key_id(config.access_key_id.expose())
            .with_secret_access_key(config.secret_access_key.expose());
    }
    check_headers(&builder)?;
    match url {
        Some(url) => builder = builder.with_endpoint(endpoint_for(style, url, &config.bucket_name)?),
        None => check_aws_region(&builder)?,
    }
    Ok(builder)
}

/// Applies the `AWS_…` environment variables that the configuration does not override, except for the endpoint. The
/// client's own `from_env` would let the variables override or mix with the settings. Data could then go to another
/// store, or a session token could be sent with the wrong access key.
fn from_environment(config: &S3Config, environment: &[(String, String)]) -> AmazonS3Builder {
    use AmazonS3ConfigKey::{AccessKeyId, Endpoint, S3Endpoint, SecretAccessKey, Token};
    // Send a SHA-256 checksum by default, because buckets with Object Lock refuse uploads that have no checksum. It costs nothing extra,
    // because the request signature needs the same hash.
    let defaults = match sends_checksums(environment) {
        true => AmazonS3Builder::new().with_checksum_algorithm(Checksum::SHA256),
        false => AmazonS3Builder::new(),
    };
    variables(environment).fold(defaults, |builder, (_, key, value)| match key {
        Endpoint | S3Endpoint => builder,
        AccessKeyId | SecretAccessKey | Token if !config.access_key_id.is_empty() => builder,
        key => builder.with_config(key, value),
    })
}

fn check_headers(builder: &AmazonS3Builder) -> Result<(), StorageError> {
    for (name, key) in [
        ("storage.s3.access-key-id or AWS_ACCESS_KEY_ID", AmazonS3ConfigKey::AccessKeyId),
        ("storage.s3.region or AWS_REGION", AmazonS3ConfigKey::Region),
        ("AWS_SESSION_TOKEN", AmazonS3ConfigKey::Token),
    ] {
        endpoint::check_header(name, &builder.get_config_value(&key).unwrap_or_default())?;
    }
    Ok(())
}

/// Checks that the region is valid in a host name, because AWS endpoints contain the region.
fn check_aws_region(builder: &AmazonS3Builder) -> Result<(), StorageError> {
    let region = builder.get_config_value(&AmazonS3ConfigKey::Region).unwrap_or_default();
    if region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Ok(());
    }
    Err(unusable(format!("storage.s3.region or AWS_REGION is {region:?}: write it like eu-central-1")))
}

/// Returns the endpoint for an address style. For the virtual-hosted style, the client requires the bucket to be in the
/// host name already.
fn endpoint_for(style: AddressStyle, mut url: Url, bucket: &str) -> Result<String, StorageError> {
    let host = url.host_str().unwrap_or_default().to_owned();
    if style == AddressStyle::Host && !host.starts_with(&format!("{bucket}.")) {
        url.set_host(Some(&format!("{bucket}.{host}"))).map_err(|error| {
            unusable(format!("{bucket}.{host} is not a host name ({error}): set storage.s3.force-path-style=true"))
        })?;
    }
    Ok(endpoint::without_trailing_slash(&url).to_owned())
}

/// Returns the server-side encryption that is requested for all objects without a key of their tenant.
fn parse_encryption(config: &S3Config) -> Result<Option<Encryption>, StorageError> {
    match (config.sse_type.as_str(), config.sse_kms_key_id.as_str()) {
        ("", "") => Ok(None),
        ("sse-s3", "") => Ok(Some(Encryption::S3)),
        ("sse-kms", key_id) => Ok(Some(Encryption::Kms { key_id: key_id.to_owned() })),
        ("" | "sse-s3", _) => {
            Err(unusable("storage.s3.sse.type must be SSE-KMS if storage.s3.sse.kms-key-id is set".to_owned()))
        }
        (other, _) => Err(unusable(format!("storage.s3.sse.type is {other:?}; use SSE-S3, SSE-KMS or nothing"))),
    }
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
        return Err(wrong("the file contains no certificate in PEM format".to_owned()));
    }
    Ok(authorities.into_iter().fold(options, ClientOptions::with_root_certificate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_get_a_scheme_and_a_bucket() {
        let endpoint = |endpoint: &str, style, insecure| {
            let config = S3Config { endpoint: endpoint.to_owned(), insecure, ..S3Config::default() };
            endpoint_for(style, endpoint_of(&config, &[]).unwrap().unwrap(), "b").unwrap()
        };
        assert_eq!(endpoint("minio:9000", AddressStyle::Path, true), "http://minio:9000");
        assert_eq!(endpoint("https://s3.x.org/", AddressStyle::Host, false), "https://b.s3.x.org");
        assert_eq!(endpoint("b.s3.x.org", AddressStyle::Host, false), "https://b.s3.x.org");
    }

    #[test]
    fn the_style_is_detected_only_where_both_can_work() {
        use AddressStyle::{Host, Path};
        for (endpoint, bucket, expected) in [
            ("minio:9000", "b", None),
            ("https://s3.example.org/", "a.b", None),
            ("https://x.r2.cloudflarestorage.com", "b", None),
            ("b.s3.example.org", "b", Some(Host)),
            ("http://10.0.0.1:9000", "b", Some(Path)),
            ("http://10.0.0.1:9000", "10", Some(Path)),
            ("[fd00::1]:9000", "b", Some(Path)),
            ("ceph:7480", "tenant:b", Some(Path)),
            ("", "b", Some(Host)),
            ("https://s3.eu-north-1.amazonaws.com", "b", Some(Host)),
            ("s3.cn-north-1.amazonaws.com.cn:443", "b", Some(Host)),
            ("", "profiles.example.org", Some(Path)),
            ("https://s3.eu-north-1.amazonaws.com", "profiles.example.org", Some(Path)),
        ] {
            let config =
                S3Config { endpoint: endpoint.to_owned(), bucket_name: bucket.to_owned(), ..S3Config::default() };
            let url = endpoint_of(&config, &[]).unwrap();
            assert_eq!(known_style(&config, url.as_ref()), expected, "{endpoint} {bucket}");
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
            ("AWS_PROFILE", "other"),
        ];
        let built = |config: S3Config| {
            let config = S3Config { bucket_name: "b".to_owned(), force_path_style: true, ..config };
            let variables = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let builder = builder(&config, AddressStyle::Path, Duration::from_secs(1), &variables).unwrap();
            KEYS.map(|key| builder.get_config_value(&key).unwrap_or_default())
        };
        let ours = S3Config {
            endpoint: "https://minio:9000".to_owned(),
            region: "home".to_owned(),
            access_key_id: flamelake_config::Secret::new("ours"),
            secret_access_key: flamelake_config::Secret::new("secret"),
            ..S3Config::default()
        };
        assert_eq!(built(ours), ["https://minio:9000", "", "home", "ours", "secret", ""]);
        assert_eq!(built(S3Config::default()), ["http://other:1", "", "eu-north-1", "other", "other", "other"]);
    }

    #[test]
    fn uploads_have_a_checksum_unless_the_environment_turns_it_off() {
        let checksum = |name: &str, value: &str| {
            from_environment(&S3Config::default(), &[(name.to_owned(), value.to_owned())])
                .get_config_value(&AmazonS3ConfigKey::Checksum)
        };
        assert_eq!(checksum("AWS_REQUEST_CHECKSUM_CALCULATION", "when_supported"), Some(Checksum::SHA256.to_string()));
        assert_eq!(checksum("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED"), None);
        assert_eq!(checksum("AWS_CHECKSUM_ALGORITHM", "crc64nvme").as_deref(), Some("crc64nvme"));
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
            open(&config, Duration::from_secs(1), &RetryConfig::default(), &DetectedStyle::default())
                .map(drop)
                .map_err(|error| error.to_string())
        };
        for (sse_type, key) in [("", ""), ("SSE-S3", ""), ("sse-s3", ""), ("SSE-KMS", ""), ("SSE-KMS", "key")] {
            assert_eq!(check(sse_type, key), Ok(()), "{sse_type} {key}");
        }
        assert!(check("AES256", "").unwrap_err().contains("use SSE-S3, SSE-KMS or nothing"));
        assert!(check("SSE-S3", "key").unwrap_err().contains("must be SSE-KMS"));
    }
}
