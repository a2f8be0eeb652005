//! Removes the folders that deletes have emptied, in an Azure account with a hierarchical namespace. Such an account
//! keeps a folder after its last object is deleted, so a removed tenant or log would be listed forever.
//!
//! Azure refuses to delete a folder that is not empty, so this cannot destroy an object.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use futures::stream::{self, StreamExt as _};
use object_store::ObjectStoreExt as _;

use super::{Bucket, REQUESTS_IN_FLIGHT_MAX};
use crate::error::StorageError;

impl Bucket {
    /// Finds out whether the store keeps empty folders, by checking whether the folder `name` is still listed in `parent`. The caller must
    /// have just deleted `keys`, which were the only objects in that folder.
    pub(crate) async fn detect_folders(&self, parent: &str, name: &str, keys: &[String]) -> Result<(), StorageError> {
        let Some(has_folders) = &self.inner.has_folders else { return Ok(()) };
        if self.list_folders(parent).await?.iter().any(|listed| listed == name) {
            has_folders.store(true, Ordering::Relaxed);
            self.remove_empty_folders(keys.iter().map(String::as_str).collect()).await;
        }
        Ok(())
    }

    /// Removes the folders of deleted objects, and then their parents, as far as they are empty.
    pub(super) async fn remove_empty_folders(&self, mut deleted: Vec<&str>) {
        if !self.inner.has_folders.as_ref().is_some_and(|has_folders| has_folders.load(Ordering::Relaxed)) {
            return;
        }
        while !deleted.is_empty() {
            let folders: BTreeSet<&str> = deleted.iter().filter_map(|key| Some(key.rsplit_once('/')?.0)).collect();
            let removals: Vec<_> = folders.into_iter().map(|folder| self.remove_folder(folder)).collect();
            let removed: Vec<_> = stream::iter(removals).buffer_unordered(REQUESTS_IN_FLIGHT_MAX).collect().await;
            deleted = removed.into_iter().flatten().collect();
        }
    }

    /// Tries to remove a folder, and returns its name if that succeeded. The store usually refuses because the folder is not empty, so a
    /// failure is neither retried nor counted as an error.
    async fn remove_folder<'a>(&self, folder: &'a str) -> Option<&'a str> {
        let path = self.path("delete", folder).ok()?;
        self.run_attempt("delete", folder, 0, self.inner.store.delete(&path)).await.ok()?;
        Some(folder)
    }
}

#[cfg(test)]
mod tests {
    use std::fmt;
    use std::sync::Arc;

    use futures::stream::BoxStream;
    use object_store::local::LocalFileSystem;
    use object_store::path::Path;
    use object_store::{
        CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
        PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
    };

    use super::*;
    use crate::{BucketDependencies, RetryPolicy};

    /// A store whose folders stay until they are deleted, which succeeds only if they are empty.
    #[derive(Debug)]
    struct Hierarchical(Arc<LocalFileSystem>);

    impl fmt::Display for Hierarchical {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("Hierarchical")
        }
    }

    #[async_trait::async_trait]
    impl ObjectStore for Hierarchical {
        async fn put_opts(&self, at: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
            self.0.put_opts(at, payload, options).await
        }
        async fn put_multipart_opts(&self, at: &Path, o: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
            self.0.put_multipart_opts(at, o).await
        }
        async fn get_opts(&self, at: &Path, options: GetOptions) -> Result<GetResult> {
            self.0.get_opts(at, options).await
        }
        fn delete_stream(&self, all: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
            let store = Arc::clone(&self.0);
            let delete = move |at: Result<Path>| {
                let at = at?;
                let path = store.path_to_filesystem(&at)?;
                let removed = if path.is_dir() { std::fs::remove_dir(path) } else { std::fs::remove_file(path) };
                removed.map(|()| at).map_err(|error| Error::Generic { store: "test", source: error.into() })
            };
            all.map(delete).boxed()
        }
        fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
            self.0.list(prefix)
        }
        async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
            self.0.list_with_delimiter(prefix).await
        }
        async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
            self.0.copy_opts(from, to, options).await
        }
    }

    #[tokio::test]
    async fn a_folder_goes_with_its_last_object() {
        let folder = tempfile::tempdir().unwrap();
        let store = Hierarchical(Arc::new(LocalFileSystem::new_with_prefix(folder.path()).unwrap()));
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        let bucket = bucket.with_possible_folders();
        bucket.probe_put_if_absent().await.unwrap();
        let keys = ["tenants/a/blocks/1/x", "tenants/a/catalog/1", "tenants/b/blocks/1/x"].map(str::to_owned);
        for key in keys.iter().map(String::as_str).chain(["tenants/b/catalog/1"]) {
            bucket.put(key, "1".into()).await.unwrap();
        }
        bucket.delete_all(&keys).await.unwrap();
        assert_eq!(bucket.list_folders("tenants/").await.unwrap(), ["b"]);
        assert_eq!(bucket.list_folders("tenants/b/").await.unwrap(), ["catalog"]);
        bucket.delete("tenants/b/catalog/1").await.unwrap();
        assert!(bucket.list_folders("").await.unwrap().is_empty());
    }
}
