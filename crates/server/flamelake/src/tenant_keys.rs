//! Gives a bucket on S3 the encryption keys of its tenants. No other backend has such keys.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_admin::{TenantDirectory, TenantKeys};
use flamelake_config::TenantLimits;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SystemClock;

use crate::config::ServerSettings;

/// Loads the limits of the configuration and of the limits file.
pub(crate) fn open_limits(settings: &ServerSettings) -> anyhow::Result<TenantLimits> {
    let file = Some(&settings.runtime_config_file).filter(|file| !file.is_empty()).map(Into::into);
    let limits = TenantLimits::open(settings.limits.clone(), file)?;
    Ok(if is_s3(settings) { limits } else { limits.without_s3()? })
}

pub(crate) fn for_server(bucket: Bucket, directory: &Arc<TenantDirectory>, settings: &ServerSettings) -> Bucket {
    if !is_s3(settings) {
        return bucket;
    }
    bucket.with_tenant_keys(Arc::new(TenantKeys::of_server(Arc::clone(directory))))
}

/// For a command that writes objects of tenants without a server.
pub(crate) fn for_command(bucket: Bucket, settings: &ServerSettings) -> anyhow::Result<Bucket> {
    if !is_s3(settings) {
        return Ok(bucket);
    }
    let limits = open_limits(settings).context(
        "cannot read the limits, which may have the tenants' encryption keys: provide the file, or add --runtime-config.file= if it has no keys",
    )?;
    let keys = TenantKeys::of_command(bucket.clone(), SystemClock::shared(), Arc::new(limits));
    Ok(bucket.with_tenant_keys(Arc::new(keys)))
}

fn is_s3(settings: &ServerSettings) -> bool {
    settings.storage.backend == "s3"
}
