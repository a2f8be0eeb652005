//! Decides when this process may upgrade a catalog to a later format, which earlier releases cannot read
//! (docs/design/shards.md#upgrading-the-format).
//!
//! Only the upgrade needs this check. A catalog is never downgraded, and every writer keeps the format in which it
//! finds the catalog.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::CatalogConfig;
use crate::commit::{FORMAT, FORMAT_MAX};

/// Callbacks that connect the decision about formats to the members of the cluster.
pub(crate) struct ClusterFormats {
    /// Returns the highest format that all members can read, or `None` while some members may be unknown.
    pub(crate) common_format: Box<dyn Fn() -> Option<u32> + Send + Sync>,
    /// Reports that a catalog with this format exists.
    pub(crate) announce: Box<dyn Fn(u32) + Send + Sync>,
}

/// Tracks which catalog formats are stored and which formats the cluster can read. No upgrade is allowed until the
/// members can be checked.
#[derive(Default)]
pub(crate) struct FormatUpgrade {
    members: OnceLock<ClusterFormats>,
    /// The format that all members could read at the last check, and the monotonic time since which every check has had
    /// that result.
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
    pub(crate) fn set_members(&self, members: ClusterFormats) {
        // A process belongs to only one cluster, so a second call can be ignored.
        let _ = self.members.set(members);
    }

    /// Records that a catalog with this format was read or written.
    pub(crate) fn record_stored_format(&self, format: u32) {
        if format > self.stored.load(Ordering::Acquire) {
            // Announce the format before recording it. Otherwise a query on another thread could use members that
            // cannot read the format.
            self.members.get().inspect(|members| (members.announce)(format));
            self.stored.fetch_max(format, Ordering::Release);
        }
    }

    pub(crate) fn has_checked_installation(&self) -> bool {
        self.is_new.lock().is_some()
    }

    /// Records whether the installation looks new. Once any call has passed `false`, it stays that way.
    pub(crate) fn record_new_installation(&self, is_new: bool) {
        *self.is_new.lock().get_or_insert(true) &= is_new;
    }

    /// Checks the members, and returns the highest format to which a catalog may be upgraded. Call this regularly, or
    /// `catalog.upgrade-delay` never elapses.
    pub(crate) fn check(&self, config: &CatalogConfig, now: Duration) -> u32 {
        let common = self.common_format(config);
        let mut agreed = self.agreed.lock();
        let since = agreed.filter(|(format, _)| *format == common).map_or(now, |(_, since)| since);
        *agreed = Some((common, since));
        if now.saturating_sub(since) >= config.upgrade_delay {
            common
        } else {
            self.format_allowed_without_delay(config)
        }
    }

    /// Returns the format that is allowed without waiting for `catalog.upgrade-delay`. Writers use it if they check the
    /// members too rarely to measure the delay.
    pub(crate) fn format_allowed_without_delay(&self, config: &CatalogConfig) -> u32 {
        let common = self.common_format(config);
        let needs_no_delay = *self.is_new.lock() == Some(true) || config.upgrade_delay.is_zero();
        if needs_no_delay { common } else { common.min(self.stored.load(Ordering::Acquire)).max(FORMAT) }
    }

    /// Returns the highest format that all members can read and that `catalog.format-max` allows.
    pub(crate) fn common_format(&self, config: &CatalogConfig) -> u32 {
        let Some(common) = self.members.get().and_then(|members| (members.common_format)()) else { return FORMAT };
        // A member with an earlier release can have rows on its disk while the bucket is still empty, so the
        // installation does not count as new.
        if common < config.format_max.min(FORMAT_MAX) {
            self.record_new_installation(false);
        }
        common.min(config.format_max)
    }
}
