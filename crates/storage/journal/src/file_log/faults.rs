//! Fault injection for the log on a disk, to test failures that real disks rarely show.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

/// Controls the disk failures that tests inject into a write-ahead log. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct LogFileFaults {
    plan: Arc<Mutex<Plan>>,
}

#[derive(Debug, Default)]
struct Plan {
    syncs: usize,
    full: bool,
}

impl LogFileFaults {
    /// Makes the next `times` syncs fail.
    pub fn fail_next_file_syncs(&self, times: usize) {
        self.plan.lock().syncs = times;
    }

    /// Sets whether writes fail because the disk is full.
    pub fn set_disk_full(&self, is_full: bool) {
        self.plan.lock().full = is_full;
    }

    pub(super) fn before_sync(&self) -> io::Result<()> {
        let mut plan = self.plan.lock();
        if plan.syncs == 0 {
            return Ok(());
        }
        plan.syncs -= 1;
        Err(io::Error::other("the sync of a log file failed, because a test injected this fault"))
    }

    pub(super) fn before_write(&self) -> io::Result<()> {
        if self.plan.lock().full { Err(io::Error::from(io::ErrorKind::StorageFull)) } else { Ok(()) }
    }
}
