//! Put-if-absent for object stores without conditional creates. An external arbiter decides which writer's bytes a name gets.
//!
//! 1. The writer puts its bytes under a unique name below `arbiter/`.
//! 2. The arbiter *binds* the wanted name to that staged object, unless the name is already bound.
//! 3. A writer that finds the name bound but its object absent copies the bound bytes there, even if they are another writer's. A writer
//!    that gets the binding but finds the object present has lost, because an earlier writer has already finished.
//! 4. Only when the object exists is the name released. After that, the staged object is deleted.
//!
//! All copies to a bound name therefore have the same bytes, no matter which writer makes them or how late. A crash between any two steps
//! leaves a state that the next writer of that name completes. A copy that starts after the name was released finds its source deleted.
//!
//! The arbiter must keep a binding that it has reported until the binding is released. If it loses bindings between steps 2 and 4, as a
//! wiped etcd does, two writers may win. `docs/decisions.md#6-etcd-replaces-conditional-creates-on-object-stores-that-lack-them` describes the consequences.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_runtime::boxed;

use crate::{Bucket, PutOutcome, StorageError};

/// The folder for staged objects, which hold a writer's bytes until the arbiter has decided who creates the final key.
pub(crate) const FOLDER: &str = "arbiter/";
/// The pauses between checks for an object that another writer has won the right to create.
const POLL_PAUSES_MS: [u64; 7] = [10, 20, 40, 80, 160, 320, 640];
/// Maximum number of times that one put-if-absent asks the arbiter for the right to create its key. A further attempt is needed only if the
/// object was deleted meanwhile.
const ATTEMPTS_MAX: usize = 8;

/// Decides which of several writers may create an object, for stores without conditional creates.
///
/// Each writer first stores its bytes in a temporary object. In the methods, `name` is the key to create, and `holder` is the key of a
/// writer's temporary object.
#[async_trait]
pub trait ConcurrentWriteArbiter: fmt::Debug + Send + Sync {
    /// Grants the right to create the key `name` to the writer whose temporary object is `holder`, unless another writer has that right
    /// already. Returns the key of the winner's temporary object. After an error, the right may or may not have been granted.
    async fn bind(&self, name: &str, holder: &str) -> Result<String, ConcurrentWriteArbiterError>;

    /// Withdraws the right to create the key `name`, if it belongs to the writer whose temporary object is `holder`.
    async fn release(&self, name: &str, holder: &str) -> Result<(), ConcurrentWriteArbiterError>;

    /// Lists every key that a writer currently has the right to create. Each is paired with the key of that writer's temporary object.
    async fn bindings(&self) -> Result<Vec<(String, String)>, ConcurrentWriteArbiterError>;
}

/// What [`Bucket::clean_up_after_interrupted_puts`] has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InterruptedWriteCleanupReport {
    /// The number of keys that were still reserved for a writer although their objects exist.
    pub released_keys: usize,
    /// The number of temporary objects that were deleted.
    pub deleted_objects: usize,
}

/// An error of the external service that decides between concurrent writers of an object.
pub type ConcurrentWriteArbiterError = Box<dyn Error + Send + Sync>;

impl Bucket {
    pub(crate) async fn create_by_arbiter(
        &self,
        arbiter: &dyn ConcurrentWriteArbiter,
        key: &str,
        bytes: Bytes,
    ) -> Result<PutOutcome, StorageError> {
        let own = format!("{FOLDER}{:032x}", rand::random::<u128>());
        // The staged object has the same content, so it needs the same protection.
        self.put_encrypted(&own, bytes, self.choose_encryption(key).await?).await?;
        for _ in 0..ATTEMPTS_MAX {
            let holder = arbiter.bind(key, &own).await.map_err(|source| undecided(key, source))?;
            if holder != own && self.wait_for_object(key).await? {
                self.delete_staged(&own).await;
                return Ok(PutOutcome::AlreadyExists);
            }
            let outcome = self.complete(key, &holder).await?;
            if outcome.is_some() {
                self.release_and_clean_up(arbiter, key, &holder).await;
                if holder != own {
                    self.delete_staged(&own).await;
                }
            }
            match outcome {
                Some(PutOutcome::Created) if holder == own => return Ok(PutOutcome::Created),
                Some(_) => return Ok(PutOutcome::AlreadyExists),
                // The arbiter still reserves this key for an earlier writer. That writer has finished, and its object has since been
                // deleted. Remove the reservation, and try again.
                None => arbiter.release(key, &holder).await.map_err(|source| undecided(key, source))?,
            }
        }
        Err(undecided(key, "other writers kept creating and deleting the object".into()))
    }

    /// Waits for the object `key` to appear, after another writer has won the right to create it. Returns false if it does not appear, for
    /// example because the winner has crashed.
    ///
    /// Waiting is better than creating the object on the winner's behalf. The winner would then find the object present, and wrongly
    /// conclude that it had lost.
    async fn wait_for_object(&self, key: &str) -> Result<bool, StorageError> {
        for pause in POLL_PAUSES_MS {
            if self.get_object_metadata(key).await?.is_some() {
                return Ok(true);
            }
            self.sleep(Duration::from_millis(pause)).await;
        }
        Ok(false)
    }

    /// Creates the object `key`, unless it exists already. It is copied from `holder`, the temporary object with the winning writer's
    /// bytes. Returns `None` if that temporary object has been deleted.
    async fn complete(&self, key: &str, holder: &str) -> Result<Option<PutOutcome>, StorageError> {
        if self.get_object_metadata(key).await?.is_some() {
            return Ok(Some(PutOutcome::AlreadyExists));
        }
        match self.copy(holder, key).await {
            Ok(()) => Ok(Some(PutOutcome::Created)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            // Do not return `OutOfSpace`, which promises callers that nothing was written. The arbiter has already chosen the bytes for
            // this key, so another writer may still create the object from them.
            Err(StorageError::OutOfSpace { key }) => {
                Err(StorageError::Other { operation: "copy", key, source: "no space left".into() })
            }
            Err(error) => Err(error),
        }
    }

    /// Cleans up once the object `key` exists. It tells the arbiter to forget which writer won the key, and deletes that writer's temporary
    /// object `holder`. If this fails, [`clean_up_after_interrupted_puts`](Self::clean_up_after_interrupted_puts) does it later.
    async fn release_and_clean_up(&self, arbiter: &dyn ConcurrentWriteArbiter, key: &str, holder: &str) {
        match arbiter.release(key, holder).await {
            Ok(()) => self.delete_staged(holder).await,
            Err(error) => tracing::debug!(
                key,
                error = &*error as &dyn Error,
                "cannot release a key in etcd after creating its object; a later cleanup will release it"
            ),
        }
    }

    async fn delete_staged(&self, holder: &str) {
        // Never delete an object outside the folder of temporary (staged) objects, even if the arbiter returned such a key.
        if !holder.starts_with(FOLDER) {
            return;
        }
        if let Err(error) = self.delete(holder).await {
            tracing::debug!(
                key = holder,
                error = &error as &dyn Error,
                "cannot delete a temporary object; a later cleanup will delete it"
            );
        }
    }

    /// Cleans up the put-if-absent calls that crashed processes left unfinished. It does nothing unless an external service, the arbiter,
    /// decides between concurrent writers.
    ///
    /// It releases the keys that the arbiter still reserves although their objects exist. It also deletes the writers' temporary objects
    /// that are older than `temporary_object_min_age`.
    #[boxed]
    pub async fn clean_up_after_interrupted_puts(
        &self,
        temporary_object_min_age: Duration,
    ) -> Result<InterruptedWriteCleanupReport, StorageError> {
        let Some(arbiter) = self.arbiter() else { return Ok(InterruptedWriteCleanupReport::default()) };
        let bindings = arbiter.bindings().await.map_err(|source| StorageError::ArbiterListing { source })?;
        let mut names = 0;
        let mut objects = 0;
        for (key, holder) in bindings {
            if self.get_object_metadata(&key).await?.is_some() {
                self.release_and_clean_up(&*arbiter, &key, &holder).await;
                names += 1;
            }
        }
        let before_ms =
            self.now_ms().saturating_sub(i64::try_from(temporary_object_min_age.as_millis()).unwrap_or(i64::MAX));
        for entry in self.list(FOLDER).await? {
            if entry.last_modified_ms < before_ms {
                self.delete_staged(&entry.key).await;
                objects += 1;
            }
        }
        Ok(InterruptedWriteCleanupReport { released_keys: names, deleted_objects: objects })
    }
}

fn undecided(key: &str, source: ConcurrentWriteArbiterError) -> StorageError {
    StorageError::Undecided { key: key.to_owned(), source }
}
