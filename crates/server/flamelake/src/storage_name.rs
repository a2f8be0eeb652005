//! Names the storage of a server or a backup, such as `s3://bucket/prefix`. The name has no endpoint, because one object store can have
//! several addresses.

use std::path::{Path, PathBuf};

use crate::config::ServerSettings;

/// Returns the name of the storage that the keys `storage.*` select.
pub(crate) fn name_storage(settings: &ServerSettings) -> String {
    let storage = &settings.storage;
    let root = match storage.backend.as_str() {
        "s3" => format!("s3://{}", storage.s3.bucket_name),
        "gcs" => format!("gs://{}", storage.gcs.bucket_name),
        "azure" => format!("azure://{}/{}", storage.azure.account_name, storage.azure.container_name),
        _ => resolve_folder(Path::new(&storage.filesystem.dir)).display().to_string(),
    };
    format!("{root}/{}", storage.prefix.trim_matches('/')).trim_end_matches('/').to_owned()
}

/// Resolves symbolic links in the part of the path that exists. The result is thus the same whether or not the backup volume is mounted.
fn resolve_folder(folder: &Path) -> PathBuf {
    let absolute = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    let resolve = |ancestor: &Path| Some(ancestor.canonicalize().ok()?.join(absolute.strip_prefix(ancestor).ok()?));
    absolute.ancestors().find_map(resolve).unwrap_or_else(|| absolute.clone()).components().collect()
}
