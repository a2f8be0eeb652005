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
use crate::commit::{CATALOG_FORMAT_MAX, FORMAT};

/// Callbacks through which the catalog learns which storage formats the processes of the cluster can read, and reports the formats in use.
pub(crate) struct ClusterFormats {
    /// Returns the highest catalog format that all processes of the cluster can read, or `None` while some of them may be unknown.
    pub(crate) common_format: Box<dyn Fn() -> Option<u32> + Send + Sync>,
    /// Reports that a catalog with this format exists.
    pub(crate) announce: Box<dyn Fn(u32) + Send + Sync>,
}

/// Decides to which storage format catalogs may be upgraded. It tracks which formats are in the bucket, and which formats the processes of
/// the cluster can read. The latter comes from the callbacks in `members`, and no upgrade is allowed until they are set.
#[derive(Default)]
pub(crate) struct FormatUpgrade {
    members: OnceLock<ClusterFormats>,
    /// The highest catalog format that all processes of the cluster could read at the last check. The `Duration` is the monotonic time of
    /// the check that first found this format.
    agreed: Mutex<Option<(u32, Duration)>>,
    /// The highest format of any catalog that was read or written. Other catalogs may be upgraded to it without a delay, because a rollback
    /// to an earlier release is already impossible.
    stored: AtomicU32,
    /// Whether the installation is new, so that no earlier release has written data that a rollback would need. `None` until that is known.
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
            // Call the `announce` callback first, so that the cluster's member list knows the new format before other threads see it here.
            // Otherwise such a thread could send a query to a process that cannot read the format.
            self.members.get().inspect(|members| (members.announce)(format));
            self.stored.fetch_max(format, Ordering::Release);
        }
    }

    pub(crate) fn has_checked_installation(&self) -> bool {
        self.is_new.lock().is_some()
    }

    /// Records whether the installation looks new, that is, without data from an earlier run. After one call with `false`, later calls with
    /// `true` have no effect.
    pub(crate) fn record_new_installation(&self, is_new: bool) {
        *self.is_new.lock().get_or_insert(true) &= is_new;
    }

    /// Checks which catalog formats the processes of the cluster can read, and returns the highest format to which a catalog may be
    /// upgraded. Call this regularly, or `catalog.upgrade-delay` never elapses.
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

    /// Returns the highest catalog format that may be used without waiting for `catalog.upgrade-delay`. Measuring that delay requires
    /// regular calls of `check`, so processes that do not make them use this instead.
    pub(crate) fn format_allowed_without_delay(&self, config: &CatalogConfig) -> u32 {
        let common = self.common_format(config);
        let needs_no_delay = *self.is_new.lock() == Some(true) || config.upgrade_delay.is_zero();
        if needs_no_delay { common } else { common.min(self.stored.load(Ordering::Acquire)).max(FORMAT) }
    }

    /// Whether `format` is in use, and neither `catalog.format-max` nor a known member holds it back. An incomplete list of members does
    /// not count against it, because members that cannot read a format in use get no work.
    pub(crate) fn is_in_use(&self, config: &CatalogConfig, format: u32) -> bool {
        let common = self.members.get().and_then(|members| (members.common_format)()).unwrap_or(format);
        self.stored.load(Ordering::Acquire).min(common).min(config.format_max) >= format
    }

    /// Returns the highest catalog format that all processes of the cluster can read, and that `catalog.format-max` allows.
    pub(crate) fn common_format(&self, config: &CatalogConfig) -> u32 {
        let Some(common) = self.members.get().and_then(|members| (members.common_format)()) else { return FORMAT };
        // A process that cannot read the newest allowed format runs an earlier release. That process can have rows on its disk while the
        // bucket is still empty. So the installation does not count as new, and must wait for `catalog.upgrade-delay`.
        if common < config.format_max.min(CATALOG_FORMAT_MAX) {
            self.record_new_installation(false);
        }
        common.min(config.format_max)
    }
}
