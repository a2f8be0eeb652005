//! Makes this process a member of the cluster that its storage belongs to (`docs/design/members.md`). The storage holds the cluster's id, and
//! the secret with which its members authenticate each other.

mod document;
mod refresh;
mod previous_release;
mod rotate;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_ring::{ClusterStorage, Ring};
use flamelake_runtime::Backoff;
use tracing::{info, warn};

use self::document::{KEY, SecretDocument};
use self::refresh::Refresher;
pub(crate) use self::rotate::rotate;
use crate::contribution::Contribution;
use crate::process::Process;
use crate::storage_name::name_storage;

/// Reads the secret, or creates it in a new cluster. Fails if the ring belongs to another cluster. Returns the tasks that follow later
/// changes.
pub(crate) async fn adopt(process: &Process, bucket: &Bucket, ring: &Ring) -> anyhow::Result<Contribution> {
    let Process { settings, tls, clock, .. } = process;
    let Some(tls) = tls.members.clone() else { return Ok(Contribution::default()) };
    let document = wait_for_document(process, bucket, ring).await?;
    ring.bind_to_storage(ClusterStorage { cluster_id: document.cluster_id, name: name_storage(settings) })?;
    let refresher = Refresher::new(document, tls.clone(), bucket.clone(), Arc::clone(clock))?;
    let admission = previous_release::admit(refresher.subscribe(), ring.handle(), tls, Arc::clone(clock));
    let tasks = Contribution::default().with_finite_task("cluster secret", refresher.run());
    Ok(tasks.with_finite_task("members of the previous release", admission))
}

/// A process whose roles do not write blocks keeps trying. It may lack the permission to create the secret, and then waits for one that
/// has it.
async fn wait_for_document(process: &Process, bucket: &Bucket, ring: &Ring) -> anyhow::Result<SecretDocument> {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
    loop {
        match read_or_create(process, bucket, ring).await {
            Err(error) if error.is::<StorageError>() && !process.roles.writes_blocks() => {
                warn!(error = format!("{error:#}"), "startup is waiting for the cluster's secret in the bucket");
            }
            outcome => {
                return outcome.with_context(|| {
                    format!("cannot start without {KEY} in the bucket. Check the storage.* settings and the bucket's permissions")
                });
            }
        }
        process.clock.sleep(backoff.next_pause()).await;
    }
}

async fn read_or_create(process: &Process, bucket: &Bucket, ring: &Ring) -> anyhow::Result<SecretDocument> {
    if let Some(document) = SecretDocument::read(bucket).await? {
        return Ok(document);
    }
    let is_upgrade = previous_release::has_used(&ring.handle().snapshot(), &name_storage(&process.settings));
    SecretDocument::generate(is_upgrade, now_ms(&process.clock))?.create(bucket).await?;
    // Another process may have been faster, so only the stored secret counts.
    let document = SecretDocument::read(bucket).await?.context("the object is missing right after it was written")?;
    info!(cluster_id = %document.cluster_id, "the storage has got the cluster's id and secret");
    Ok(document)
}

fn now_ms(clock: &flamelake_runtime::clock::SharedClock) -> i64 {
    clock.unix_nanos() / 1_000_000
}
