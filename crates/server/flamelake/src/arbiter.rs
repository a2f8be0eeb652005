//! Opens the bucket. If two processes create the same object at once, exactly one must succeed. The object store ensures that with
//! conditional puts. For a store without them, `log.arbiter` makes etcd choose the winner.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use async_trait::async_trait;
use flamelake_object_storage::{
    BUCKET_VERSIONING_WARNING, Bucket, BucketDependencies, ConcurrentWriteArbiter, ConcurrentWriteArbiterError,
    InterruptedWriteCleanupReport,
};
use flamelake_ring::EtcdUniqueNameRegistry;
use flamelake_runtime::clock::SharedClock;
use futures::future::{Either, select};
use prometheus::Registry;
use tracing::{info, warn};

use crate::config::ServerSettings;

/// The age at which the leftovers of an unfinished write to the bucket are removed. No write takes this long, so they must come from a
/// crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);
const REPORT_WAITING_EVERY: Duration = Duration::from_secs(5);

/// Opens the configured bucket without sending a request.
pub(crate) fn open_bucket(
    settings: &ServerSettings,
    clock: &SharedClock,
    registry: &Registry,
) -> anyhow::Result<Bucket> {
    let bucket = Bucket::open(&settings.storage, BucketDependencies::new(Arc::clone(clock), registry))?;
    check(settings)?;
    if settings.journal.arbiter.is_empty() {
        return Ok(bucket);
    }
    let names = EtcdUniqueNameRegistry::new(&settings.ring, Arc::clone(clock))?;
    Ok(bucket.with_put_if_absent_arbiter(Arc::new(EtcdArbiter(names))))
}

/// Refuses a `log.arbiter` that cannot work.
pub(crate) fn check(settings: &ServerSettings) -> anyhow::Result<()> {
    match settings.journal.arbiter.as_str() {
        "" => {}
        "etcd" => {
            ensure!(
                !settings.ring.etcd.endpoints.is_empty(),
                "log.arbiter is etcd, which requires ring.etcd.endpoints to be set"
            );
            ensure!(
                settings.storage.backend != "filesystem",
                "log.arbiter is etcd, but the filesystem backend needs no arbiter: leave it empty"
            );
        }
        other => bail!(
            "{other:?} is not a valid value for `log.arbiter`. Leave the setting empty, or set it to `etcd` if your object store \
         does not support conditional writes"
        ),
    }
    Ok(())
}

/// Like [`open_bucket`], for commands that inspect existing data. A missing folder is an error and is not created, because its name must be
/// wrong.
pub(crate) fn open_existing_bucket(
    settings: &ServerSettings,
    clock: &SharedClock,
    registry: &Registry,
) -> anyhow::Result<Bucket> {
    let folder = &settings.storage.filesystem.dir;
    ensure!(
        settings.storage.backend != "filesystem" || Path::new(folder).is_dir(),
        "the folder {folder} does not exist: specify the server's data folder with --storage.filesystem.dir or --config.file"
    );
    open_bucket(settings, clock, registry)
}

/// Checks that the object store supports conditional creates, before the first write. If the check is slow, it logs periodically that
/// startup is waiting.
pub(crate) async fn check_store(bucket: &Bucket, settings: &ServerSettings, clock: &SharedClock) -> anyhow::Result<()> {
    let backend = settings.storage.backend.as_str();
    if backend != "filesystem" {
        info!(backend, "checking the object store with concurrent creates below probe/");
    }
    let mut check = Box::pin(async {
        bucket
            .probe_put_if_absent()
            .await
            .context("cannot start, because the test of the bucket failed (it writes, reads, lists and deletes a few objects). Check the storage.* settings and the bucket's permissions")?;
        sweep(bucket).await;
        warn_of_versions(bucket, settings).await;
        anyhow::Ok(())
    });
    let begun = clock.monotonic();
    loop {
        if let Either::Left((result, _)) = select(&mut check, clock.sleep(REPORT_WAITING_EVERY)).await {
            return result;
        }
        let waited_seconds = clock.monotonic().saturating_sub(begun).as_secs();
        info!(
            backend,
            waited_seconds, "startup is waiting for the object store to respond to the check of conditional creates"
        );
    }
}

/// Removes the etcd entries and the objects that interrupted writes have left behind. Does nothing unless `log.arbiter` is `etcd`. After a
/// failure, the next start tries again.
async fn sweep(bucket: &Bucket) {
    match bucket.clean_up_after_interrupted_puts(ABANDONED_AFTER).await {
        Ok(InterruptedWriteCleanupReport { released_keys: 0, deleted_objects: 0 }) => {}
        Ok(InterruptedWriteCleanupReport { released_keys: names, deleted_objects: objects }) => {
            info!(names, objects, "removed the leftovers of interrupted writes from etcd and the bucket")
        }
        Err(error) => warn!(
            error = &error as &dyn std::error::Error,
            "cannot delete the unused etcd entries and bucket objects that interrupted writes left behind. The server continues, and tries again when it next starts"
        ),
    }
}

/// Warns if the bucket keeps old versions of objects. The server constantly deletes write-ahead logs and merged blocks, so their old
/// versions pile up unless a lifecycle rule removes them.
async fn warn_of_versions(bucket: &Bucket, settings: &ServerSettings) {
    if !version_id_implies_versioning(settings) {
        return;
    }
    match bucket.keeps_old_object_versions().await {
        Ok(true) => warn!("{BUCKET_VERSIONING_WARNING}"),
        Ok(false) => {}
        Err(error) => {
            warn!(
                error = &error as &dyn std::error::Error,
                "cannot determine whether the bucket has versioning enabled. If it has, deleted data keeps using space: add a lifecycle rule that removes old object versions"
            )
        }
    }
}

/// Whether, on this storage backend, an object with a version ID proves that the bucket keeps old versions. That is not true of Google
/// Cloud Storage, for example, which gives every object a version ID.
pub(crate) fn version_id_implies_versioning(settings: &ServerSettings) -> bool {
    matches!(settings.storage.backend.as_str(), "s3" | "azure")
}

#[derive(Debug)]
struct EtcdArbiter(EtcdUniqueNameRegistry);

#[async_trait]
impl ConcurrentWriteArbiter for EtcdArbiter {
    async fn bind(&self, name: &str, holder: &str) -> Result<String, ConcurrentWriteArbiterError> {
        Ok(self.0.claim_or_get_owner(name, holder).await?)
    }

    async fn release(&self, name: &str, holder: &str) -> Result<(), ConcurrentWriteArbiterError> {
        Ok(self.0.release_name(name, holder).await?)
    }

    async fn bindings(&self) -> Result<Vec<(String, String)>, ConcurrentWriteArbiterError> {
        Ok(self.0.list_names_and_claimants().await?)
    }
}
