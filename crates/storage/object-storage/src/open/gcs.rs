//! Builds the client for Google Cloud Storage. Settings take precedence over `GOOGLE_…` variables.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flamelake_config::Secret;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::format_error_chain;
use object_store::RetryConfig;
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey};

use super::federation::Federation;
use super::{client_options, endpoint, environment, unusable};
use crate::{GcsConfig, StorageError};

pub(super) fn open(
    config: &GcsConfig,
    timeout: Duration,
    retry: RetryConfig,
    clock: &SharedClock,
) -> Result<GoogleCloudStorage, StorageError> {
    let environment = environment();
    let mut builder = builder(config, timeout, &environment)?;
    let credentials = read_credentials(&builder, &environment).unwrap_or_default();
    if let Some(federation) = Federation::from_credentials(&credentials, client_options(timeout), clock)? {
        // The client's builder would try to parse these `external_account` credentials as a service account key, and fail. A builder has no
        // method to remove a key, so create a new builder without the credentials.
        let base_url = builder.get_config_value(&GoogleConfigKey::BaseUrl);
        let config =
            GcsConfig { service_account: Secret::default(), endpoint: base_url.unwrap_or_default(), ..config.clone() };
        builder = self::builder(&config, timeout, &[])?.with_credentials(Arc::new(federation));
    }
    builder.with_retry(retry).build().map_err(|error| unusable(format_error_chain(&error)))
}

/// Returns the credentials that a client with these settings would use.
pub(super) fn read_configured_credentials(config: &GcsConfig) -> Option<Vec<u8>> {
    let environment = environment();
    read_credentials(&builder(config, Duration::ZERO, &environment).ok()?, &environment)
}

/// Returns the credentials that the client would use.
fn read_credentials(builder: &GoogleCloudStorageBuilder, environment: &[(String, String)]) -> Option<Vec<u8>> {
    use GoogleConfigKey::{ApplicationCredentials, ServiceAccount, ServiceAccountKey};
    if let Some(key) = builder.get_config_value(&ServiceAccountKey) {
        return Some(key.into_bytes());
    }
    let home = environment.iter().find(|(name, _)| name == "HOME");
    let of_gcloud = home.map(|(_, home)| format!("{home}/.config/gcloud/application_default_credentials.json"));
    let given = builder.get_config_value(&ServiceAccount).or_else(|| builder.get_config_value(&ApplicationCredentials));
    std::fs::read(given.or(of_gcloud)?).ok()
}

fn builder(
    config: &GcsConfig,
    timeout: Duration,
    environment: &[(String, String)],
) -> Result<GoogleCloudStorageBuilder, StorageError> {
    endpoint::check_bucket_name("storage.gcs.bucket-name", &config.bucket_name)?;
    let mut builder = from_environment(config, environment).with_bucket_name(&config.bucket_name);
    let mut options = client_options(timeout);
    if !config.service_account.is_empty() {
        builder = builder.with_service_account_key(config.service_account.expose());
    }
    let given = match config.endpoint.as_str() {
        "" => builder.get_config_value(&GoogleConfigKey::BaseUrl).map(|text| ("GOOGLE_BASE_URL", text)),
        text => Some(("storage.gcs.endpoint", text.to_owned())),
    };
    if let Some((key, text)) = given {
        let url = endpoint::parse(key, &text, "https")?;
        options = options.with_allow_http(url.scheme() == "http");
        builder = builder.with_base_url(endpoint::without_trailing_slash(&url));
    }
    Ok(builder.with_client_options(options))
}

/// Applies the environment variables that the configuration does not override. The client's own `from_env` always
/// treats `SERVICE_ACCOUNT` as the path of a key file, although pods and build jobs often use that variable for the
/// name of an account.
fn from_environment(config: &GcsConfig, environment: &[(String, String)]) -> GoogleCloudStorageBuilder {
    use GoogleConfigKey::{BearerToken, ServiceAccount, ServiceAccountKey};
    // Bulk deletes use the JSON API, which emulators and proxies of the XML API lack.
    let mut builder = GoogleCloudStorageBuilder::new().with_disable_bulk_delete(true);
    let mut has_account = !config.service_account.is_empty();
    for (name, value) in environment.iter().filter(|(name, _)| name.starts_with("GOOGLE_")) {
        match name.to_ascii_lowercase().parse() {
            Ok(ServiceAccount | ServiceAccountKey | BearerToken) if !config.service_account.is_empty() => {}
            Ok(key) => {
                has_account |= matches!(key, ServiceAccount | ServiceAccountKey);
                builder = builder.with_config(key, value);
            }
            Err(_) => {}
        }
    }
    match environment.iter().find(|(name, _)| name == "SERVICE_ACCOUNT") {
        Some((_, path)) if !has_account && is_key_file(Path::new(path)) => builder.with_service_account_path(path),
        _ => builder,
    }
}

fn is_key_file(path: &Path) -> bool {
    let json = || serde_json::from_slice::<serde_json::Value>(&std::fs::read(path).ok()?).ok();
    path.is_file() && json().is_some_and(|json| json.get("private_key").is_some())
}

#[cfg(test)]
mod tests {
    use GoogleConfigKey::{BaseUrl, ServiceAccount, ServiceAccountKey};

    use super::*;

    /// Returns the endpoint, the path of the key and the key that the client gets.
    fn built(config: GcsConfig, environment: &[(&str, &str)]) -> [String; 3] {
        let config = GcsConfig { bucket_name: "b".to_owned(), ..config };
        let environment: Vec<_> =
            environment.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let builder = builder(&config, Duration::from_secs(1), &environment).unwrap();
        [BaseUrl, ServiceAccount, ServiceAccountKey].map(|key| builder.get_config_value(&key).unwrap_or_default())
    }

    #[test]
    fn settings_win_over_the_environment() {
        let environment = [("GOOGLE_BASE_URL", "http://other:1"), ("GOOGLE_SERVICE_ACCOUNT", "other.json")];
        let service_account = Secret::new("ours");
        let ours = GcsConfig { endpoint: "gcs.example.org/".to_owned(), service_account, ..GcsConfig::default() };
        assert_eq!(built(ours, &environment), ["https://gcs.example.org", "", "ours"]);
        assert_eq!(built(GcsConfig::default(), &environment), ["http://other:1", "other.json", ""]);
    }

    #[test]
    fn service_account_counts_only_if_it_is_the_path_of_a_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let with = |value: &str| built(GcsConfig::default(), &[("SERVICE_ACCOUNT", value)]);
        assert_eq!(with("default"), ["", "", ""]);
        assert_eq!(with(path), ["", "", ""]);
        std::fs::write(path, r#"{"private_key": "key"}"#).unwrap();
        assert_eq!(with(path), ["", path, ""]);
    }
}
