//! Tracks free disk space for a bucket that is a local folder. A reserve stays free, so that a disk that refuses pushes can still be
//! cleaned up.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_runtime::clock::SharedClock;

/// Limits the disk space that is kept free to the disk's size divided by this number, so that a small volume stays usable. For example, a
/// 10 GiB disk keeps at most 0.5 GiB free.
const RESERVE_SHARE: u64 = 20;
/// The margin above which free disk space counts as plenty, so that the measurement is reused for `PLENTY_FOR_MS`. It is added to twice the
/// reserve (`storage.filesystem.reserve-bytes`): with a reserve of 1 GiB, plenty means more than 6 GiB. The disk is assumed not to fill up
/// by this margin in that time.
const PLENTY_BYTES: u64 = 4 << 30;
/// How long a measurement of the free disk space is reused if it found plenty of space. This matters because every push checks the space.
const PLENTY_FOR_MS: u64 = 1000;
/// Every block leaves `1 / CATALOG_SHARE` of the reserve free. A disk on which no catalog can be written cannot be cleaned up.
const CATALOG_SHARE: u64 = 16;
/// A block that adds profiles leaves `1 / CLEANUP_SHARE` of the reserve free, for the catalogs and for the rewrites that free space.
const CLEANUP_SHARE: u64 = 2;

/// What room is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpacePurpose {
    /// A copy whose source is deleted afterwards. It may take the room that additions leave.
    Replacement,
    /// Data that stays, such as an upload. It must leave room for merges and rewrites.
    Addition,
}

/// How much free space a bucket has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FreeSpaceLevel {
    /// The free space is below the reserve (`storage.filesystem.reserve-bytes`). New data is refused.
    Reserve,
    /// The free space is below twice the reserve. Merges stop, and the compactor tries to free space.
    Little,
    /// At least twice the reserve is free, or the bucket is not a local folder.
    Enough,
}

/// The state of a disk that has less than twice its reserve free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskShortage {
    /// The free space.
    pub available_bytes: u64,
    /// The free space below which new data is refused.
    pub reserve_bytes: u64,
}

impl DiskShortage {
    /// The free space at which the shortage ends.
    pub fn enough_bytes(self) -> u64 {
        2 * self.reserve_bytes
    }

    /// How much must be freed to end the shortage.
    pub fn missing_bytes(self) -> u64 {
        self.enough_bytes().saturating_sub(self.available_bytes)
    }
}

impl From<Option<DiskShortage>> for FreeSpaceLevel {
    fn from(shortage: Option<DiskShortage>) -> Self {
        match shortage {
            Some(shortage) if shortage.available_bytes < shortage.reserve_bytes => Self::Reserve,
            Some(_) => Self::Little,
            None => Self::Enough,
        }
    }
}

/// The disk that holds the bucket's folder.
#[derive(Debug)]
pub(crate) struct Disk {
    folder: PathBuf,
    reserve_bytes_max: u64,
    /// Until when, in monotonic milliseconds, the last measurement is reused.
    has_plenty_until_ms: AtomicU64,
    /// The size of the pushes that have arrived during a shortage.
    pub(crate) bytes_pushed_in_shortage: AtomicU64,
}

impl Disk {
    pub(crate) fn new(folder: PathBuf, reserve_bytes_max: u64) -> Self {
        Self {
            folder,
            reserve_bytes_max,
            has_plenty_until_ms: AtomicU64::new(0),
            bytes_pushed_in_shortage: AtomicU64::new(0),
        }
    }

    pub(crate) fn measure_shortage(&self, clock: &SharedClock) -> Option<DiskShortage> {
        let now_ms = u64::try_from(clock.monotonic().as_millis()).unwrap_or(u64::MAX);
        if now_ms < self.has_plenty_until_ms.load(Ordering::Relaxed) {
            return None;
        }
        // If the free space cannot be measured, assume that there is enough. Reporting low space would make the compactor delete expired
        // blocks without their grace period.
        let stats = fs4::statvfs(&self.folder).ok()?;
        let available = stats.available_space();
        let size = stats.total_space();
        if available.saturating_sub(self.reserve_bytes_max.saturating_mul(2)) > PLENTY_BYTES {
            self.has_plenty_until_ms.store(now_ms + PLENTY_FOR_MS, Ordering::Relaxed);
        }
        find_shortage(available, size, self.reserve_bytes_max)
    }

    /// Whether `bytes` of a block fit without taking the part of the reserve that blocks must leave.
    pub(crate) fn has_room_for_block(&self, bytes: u64, purpose: SpacePurpose) -> bool {
        let Ok(stats) = fs4::statvfs(&self.folder) else { return true };
        let left_bytes = stats.available_space().saturating_sub(bytes);
        let share = match purpose {
            SpacePurpose::Addition => CLEANUP_SHARE,
            SpacePurpose::Replacement => CATALOG_SHARE,
        };
        find_shortage(left_bytes, stats.total_space(), self.reserve_bytes_max)
            .is_none_or(|shortage| left_bytes >= shortage.reserve_bytes / share)
    }
}

/// Compares the free disk space with the reserve, the space that must stay free. The reserve is capped at a share of the disk's size, so it
/// is 0 on network file systems that report no size.
fn find_shortage(available_bytes: u64, size: u64, reserve_bytes_max: u64) -> Option<DiskShortage> {
    let shortage = DiskShortage { available_bytes, reserve_bytes: reserve_bytes_max.min(size / RESERVE_SHARE) };
    (shortage.missing_bytes() > 0).then_some(shortage)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify_free_space(available: u64, size: u64, reserve_bytes_max: u64) -> FreeSpaceLevel {
        find_shortage(available, size, reserve_bytes_max).into()
    }

    #[test]
    fn the_reserve_is_the_smaller_of_the_key_and_a_twentieth() {
        const GIB: u64 = 1 << 30;
        assert_eq!(classify_free_space(40, 1000, GIB), FreeSpaceLevel::Reserve);
        assert_eq!(classify_free_space(90, 1000, GIB), FreeSpaceLevel::Little);
        assert_eq!(classify_free_space(100, 1000, GIB), FreeSpaceLevel::Enough);
        // With 3 % of a large disk free, there is still enough space, and nothing needs to be deleted early.
        assert_eq!(classify_free_space(30 * GIB, 1000 * GIB, GIB), FreeSpaceLevel::Enough);
        assert_eq!(classify_free_space(GIB - 1, 1000 * GIB, GIB), FreeSpaceLevel::Reserve);
        assert_eq!(classify_free_space(0, 1000, 0), FreeSpaceLevel::Enough);
        assert_eq!(classify_free_space(0, 0, GIB), FreeSpaceLevel::Enough);
    }
}
