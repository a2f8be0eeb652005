//! Builds the client for Azure Blob Storage.

use std::time::Duration;

use flamelake_runtime::format_error_chain;
use object_store::RetryConfig;
use object_store::azure::{MicrosoftAzure, MicrosoftAzureBuilder};

use super::{client_options, endpoint, unusable};
use crate::{AzureConfig, StorageError};

pub(super) fn open(
    config: &AzureConfig,
    timeout: Duration,
    retry: RetryConfig,
) -> Result<MicrosoftAzure, StorageError> {
    endpoint::check_bucket_name("storage.azure.container-name", &config.container_name)?;
    let mut builder = MicrosoftAzureBuilder::from_env()
        .with_container_name(&config.container_name)
        .with_client_options(client_options(timeout))
        .with_retry(retry);
    if !config.account_name.is_empty() {
        endpoint::check_name("storage.azure.account-name", &config.account_name)?;
        builder = builder.with_account(&config.account_name);
    }
    if !config.account_key.is_empty() {
        builder = builder.with_access_key(config.account_key.expose());
    }
    if !config.endpoint.is_empty() {
        let url = endpoint::parse("storage.azure.endpoint", &config.endpoint, "https")?;
        builder = builder
            .with_endpoint(endpoint::without_trailing_slash(&url).to_owned())
            .with_allow_http(url.scheme() == "http");
    }
    builder.build().map_err(|error| unusable(format_error_chain(&error)))
}
