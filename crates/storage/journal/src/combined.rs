//! Combines several log stores into one, so that a server whose `log.url` has changed still reads its earlier logs
//! (docs/design/log.md#a-single-server).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_runtime::clock::SharedClock;
use ulid::Ulid;

use crate::log::{LogId, LogStore, ReplayableLog, WritableLog};
use crate::{JournalError, JournalMetrics};

/// A log store that creates new write-ahead logs in the currently configured store, and finds the logs of earlier runs in any of the
/// stores.
#[derive(Debug)]
pub struct MultiLocationLogStore {
    current: Arc<dyn LogStore>,
    /// All stores, including the current one.
    all: Vec<Arc<dyn LogStore>>,
}

impl MultiLocationLogStore {
    /// Combines the log store that is configured now with those of earlier configurations. No two stores may use the same folder or bucket.
    pub fn new(current_store: Arc<dyn LogStore>, earlier_stores: Vec<Arc<dyn LogStore>>) -> Self {
        let all = [Arc::clone(&current_store)].into_iter().chain(earlier_stores).collect();
        Self { current: current_store, all }
    }
}

#[async_trait]
impl LogStore for MultiLocationLogStore {
    fn clock(&self) -> &SharedClock {
        self.current.clock()
    }

    fn metrics(&self) -> &JournalMetrics {
        self.current.metrics()
    }

    fn flush_interval(&self) -> Duration {
        self.current.flush_interval()
    }

    fn flush_bytes(&self) -> usize {
        self.current.flush_bytes()
    }

    fn is_compressed(&self) -> bool {
        self.current.is_compressed()
    }

    fn can_restart_epoch(&self) -> bool {
        self.current.can_restart_epoch()
    }

    async fn ingesters(&self) -> Result<Vec<String>, JournalError> {
        let mut names = BTreeSet::new();
        for place in &self.all {
            names.extend(place.ingesters().await?);
        }
        Ok(names.into_iter().collect())
    }

    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError> {
        let mut epochs = BTreeSet::new();
        for place in &self.all {
            epochs.extend(place.epochs(ingester).await?);
        }
        Ok(epochs.into_iter().collect())
    }

    async fn create(&self, log: &LogId) -> Result<Box<dyn WritableLog>, JournalError> {
        self.current.create(log).await
    }

    /// Opens the log of an earlier run in the first store that has data for it.
    ///
    /// It checks for data, not just for the log's folder. If the bucket is a local folder, the disk store and the bucket store can share
    /// subfolders, so both would seem to have the log.
    async fn open_old(&self, log: &LogId) -> Result<Box<dyn ReplayableLog>, JournalError> {
        for place in &self.all {
            let old = place.open_old(log).await?;
            if old.bytes().await? > 0 {
                return Ok(old);
            }
        }
        self.current.open_old(log).await
    }
}
