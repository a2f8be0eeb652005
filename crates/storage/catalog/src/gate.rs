//! Decides whether this process may move a catalog to format 2, which earlier releases cannot read (docs/design/shards.md#the-gate).
//!
//! Only this step is guarded. A catalog never goes back, and every writer keeps to the format in which it finds the catalog.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;

use crate::CatalogConfig;
use crate::commit::FORMAT_MAX;

/// Returns the highest format that all members of the cluster read.
pub(crate) type CommonFormat = Box<dyn Fn() -> u32 + Send + Sync>;

/// The gate of one process. It is closed until it knows how to check the members.
#[derive(Default)]
pub(crate) struct Gate {
    common_format: OnceLock<CommonFormat>,
    /// Since when every check has found only members that read the new format, on the monotonic clock.
    agreed_since: Mutex<Option<Duration>>,
    /// Set if waiting would not keep a rollback possible: the storage was empty, or has a catalog in the new format.
    needs_no_delay: AtomicBool,
}

impl fmt::Debug for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Gate")
    }
}

impl Gate {
    pub(crate) fn set_members(&self, common_format: CommonFormat) {
        // A process has one cluster, so a second call has nothing new to say.
        let _ = self.common_format.set(common_format);
    }

    pub(crate) fn skip_delay(&self) {
        self.needs_no_delay.store(true, Ordering::Relaxed);
    }

    /// Checks the members, and returns whether a catalog that exists may be moved. Call it regularly, or the delay never passes.
    pub(crate) fn check(&self, config: &CatalogConfig, clock: &SharedClock) -> bool {
        let (now, is_agreed) = (clock.monotonic(), self.is_agreed(config));
        let mut since = self.agreed_since.lock();
        *since = is_agreed.then(|| since.unwrap_or(now));
        since.is_some_and(|since| now.saturating_sub(since) >= config.upgrade_delay) || self.is_open_at_once(config)
    }

    /// Whether the gate is open without any delay. This is for writers that check too rarely to measure one.
    pub(crate) fn is_open_at_once(&self, config: &CatalogConfig) -> bool {
        (self.needs_no_delay.load(Ordering::Relaxed) || config.upgrade_delay.is_zero()) && self.is_agreed(config)
    }

    fn is_agreed(&self, config: &CatalogConfig) -> bool {
        config.format_max >= FORMAT_MAX && self.common_format.get().is_some_and(|format| format() >= FORMAT_MAX)
    }
}
