//! Put-if-absent, which is the only safe way to create an object that several writers may try to create.

use std::time::Duration;

use bytes::Bytes;
use flamelake_runtime::boxed;
use object_store::path::Path;
use object_store::{Error, PutMode, PutOptions, PutPayload};

use super::{Bucket, PutOutcome};
use crate::error::StorageError;
use crate::failure::RootCause;

impl Bucket {
    /// Writes an object unless it already exists. After an error, the object may or may not have been written.
    #[boxed]
    pub async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<PutOutcome, StorageError> {
        if let Some(arbiter) = self.arbiter() {
            return self.create_by_arbiter(&*arbiter, key, bytes).await;
        }
        let path = self.path("put_if_absent", key)?;
        let extensions = self.choose_encryption(key).await?;
        let options = PutOptions { mode: PutMode::Create, extensions, ..PutOptions::default() };
        let retry = &self.inner.retry;
        let mut conflicts = 0;
        let mut waited = Duration::ZERO;
        while waited < retry.attempt_timeout {
            let attempt = || self.try_create(&path, bytes.clone(), options.clone());
            let outcome = self.request("put_if_absent", key, bytes.len() as u64, attempt).await?;
            self.count_bytes("written", bytes.len());
            self.note_change(key);
            if let Some(outcome) = outcome {
                return Ok(outcome);
            }
            if self.get_object_metadata(key).await?.is_some() {
                return Ok(PutOutcome::AlreadyExists);
            }
            conflicts += 1;
            let pause = retry.pause(conflicts, &self.inner.clock);
            self.inner.metrics.retries.with_label_values(&["put_if_absent"]).inc();
            self.sleep(pause).await;
            waited += pause.max(Duration::from_millis(1));
        }
        let reason = format!(
            "the object store rejected the creation of the object {conflicts} times with a conflict (status 409), although the object does not exist: try again"
        );
        Err(StorageError::Other { operation: "put_if_absent", key: key.to_owned(), source: reason.into() })
    }

    /// Sends one conditional create. Returns `None` for status 409, which is ambiguous: on Azure the object exists, but
    /// on S3 concurrent creates conflicted and may all have failed.
    async fn try_create(&self, path: &Path, bytes: Bytes, options: PutOptions) -> Result<Option<PutOutcome>, Error> {
        match self.inner.store.put_opts(path, PutPayload::from_bytes(bytes), options).await {
            Ok(_) => Ok(Some(PutOutcome::Created)),
            Err(error) if RootCause::from_error(&error).status() == Some(409) => Ok(None),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(Some(PutOutcome::AlreadyExists)),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flamelake_runtime::format_error_chain;
    use object_store::memory::InMemory;

    use super::*;
    use crate::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
    use crate::{BucketDependencies, RetryPolicy};

    #[tokio::test(start_paused = true)]
    async fn a_conflict_counts_only_if_the_object_exists() {
        let faults = StorageFaults::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::default(), BucketDependencies::default());
        faults.inject_into_next_requests(StorageOperation::Create, 7, StorageFault::Conflict);
        assert_eq!(bucket.put_if_absent("a", "first".into()).await.unwrap(), PutOutcome::Created);
        faults.inject_into_next_requests(StorageOperation::Create, usize::MAX, StorageFault::Conflict);
        assert_eq!(bucket.put_if_absent("a", "second".into()).await.unwrap(), PutOutcome::AlreadyExists);
        assert_eq!(bucket.get("a").await.unwrap(), "first");
        let error = format_error_chain(&bucket.put_if_absent("b", "never".into()).await.unwrap_err());
        assert!(error.contains("although the object does not exist"), "{error}");
    }
}
