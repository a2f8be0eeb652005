//! Decides to which format this process may move a catalog, because earlier releases cannot read later formats
//! (docs/design/shards.md#upgrading-the-format).
//!
//! Only this step is guarded. A catalog never goes back, and every writer keeps to the format in which it finds the catalog.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::CatalogConfig;
use crate::commit::{FORMAT, FORMAT_MAX};

/// The members of the cluster, as far as formats are concerned.
pub(crate) struct Members {
    /// Returns the highest format that all of them read, or `None` while some may be unknown.
    pub(crate) common_format: Box<dyn Fn() -> Option<u32> + Send + Sync>,
    /// Tells them that a catalog has this format.
    pub(crate) announce: Box<dyn Fn(u32) + Send + Sync>,
}

/// What one process knows about the formats of its storage and its cluster. It allows no upgrade until it can check the members.
#[derive(Default)]
pub(crate) struct FormatUpgrade {
    members: OnceLock<Members>,
    /// The format that every check has found all members to read, and since when on the monotonic clock.
    agreed: Mutex<Option<(u32, Duration)>>,
    /// The highest format of any catalog that was read or written. It is allowed without a delay, because a rollback is already impossible.
    stored: AtomicU32,
    /// Whether the installation is new, so that there is nothing to roll back to. `None` until that is known.
    is_new: Mutex<Option<bool>>,
}

impl fmt::Debug for FormatUpgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FormatUpgrade")
    }
}

impl FormatUpgrade {
    pub(crate) fn set_members(&self, members: Members) {
        // A process has one cluster, so a second call has nothing new to say.
        let _ = self.members.set(members);
    }

    pub(crate) fn note_stored(&self, format: u32) {
        if format > self.stored.load(Ordering::Acquire) {
            // Announce first, so that a query on another thread does not go ahead before the members are filtered.
            self.members.get().inspect(|members| (members.announce)(format));
            self.stored.fetch_max(format, Ordering::Release);
        }
    }

    pub(crate) fn knows_whether_new(&self) -> bool {
        self.is_new.lock().is_some()
    }

    /// Records whether the installation looks new. Once any call has passed `false`, it stays that way.
    pub(crate) fn note_whether_new(&self, is_new: bool) {
        *self.is_new.lock().get_or_insert(true) &= is_new;
    }

    /// Checks the members, and returns the format to which a catalog may be moved. Call it regularly, or the delay never passes.
    pub(crate) fn check(&self, config: &CatalogConfig, now: Duration) -> u32 {
        let common = self.common_format(config);
        let mut agreed = self.agreed.lock();
        let since = agreed.filter(|(format, _)| *format == common).map_or(now, |(_, since)| since);
        *agreed = Some((common, since));
        if now.saturating_sub(since) >= config.upgrade_delay { common } else { self.format_at_once(config) }
    }

    /// The format that is allowed without any delay. This is for writers that check too rarely to measure one.
    pub(crate) fn format_at_once(&self, config: &CatalogConfig) -> u32 {
        let common = self.common_format(config);
        let needs_no_delay = *self.is_new.lock() == Some(true) || config.upgrade_delay.is_zero();
        if needs_no_delay { common } else { common.min(self.stored.load(Ordering::Acquire)).max(FORMAT) }
    }

    pub(crate) fn common_format(&self, config: &CatalogConfig) -> u32 {
        let Some(common) = self.members.get().and_then(|members| (members.common_format)()) else { return FORMAT };
        // A member of an earlier release can have rows on its disk while the bucket is still empty.
        if common < config.format_max.min(FORMAT_MAX) {
            self.note_whether_new(false);
        }
        common.min(config.format_max)
    }
}
