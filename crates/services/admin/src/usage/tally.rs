//! Follows an amount that is counted in blocks, so that it stays billed after its blocks are gone, and is not billed again by a restore.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// A number of profiles, and the size in which they were pushed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) profiles: u64,
    pub(super) bytes: u64,
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Self) {
        self.profiles += other.profiles;
        self.bytes += other.bytes;
    }
}

/// What the blocks of one day hold.
#[derive(Debug, Default)]
pub(super) struct ProfileCounts {
    pub(super) services: BTreeMap<String, Amount>,
    /// Whether a block was damaged or missing. Its profiles are then estimated, and their sizes are left out.
    pub(super) is_estimate: bool,
}

/// The profiles or the bytes of one service and day, as of the last count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tally {
    /// What is in blocks.
    pub(super) stored: u64,
    /// What a delete request or the retention has removed.
    pub(super) removed: u64,
    /// The part of `stored` and `removed` that came from a backup. It is not billed.
    pub(super) restored: u64,
    /// What a restore is expected to add. The restore sets it in advance, and it decreases as the profiles are counted in blocks.
    pub(super) restoring: u64,
}

/// The names under which a statement stores the tally of profiles.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Tally")]
pub(super) struct ProfileFields {
    #[serde(rename = "stored_profiles")]
    stored: u64,
    #[serde(rename = "removed_profiles")]
    removed: u64,
    #[serde(rename = "restored_profiles", default, skip_serializing_if = "is_zero")]
    restored: u64,
    #[serde(rename = "restoring_profiles", default, skip_serializing_if = "is_zero")]
    restoring: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Tally {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn billed(&self) -> u64 {
        (self.stored + self.removed).saturating_sub(self.restored)
    }

    /// Replaces what is stored. A decrease is recorded as removed, and remains billed.
    pub(super) fn set_stored(&mut self, now: u64) {
        self.removed += self.stored.saturating_sub(now);
        self.note_restored(now.saturating_sub(self.stored));
        self.stored = now;
    }

    /// Records what was lost since the last count, so that it does not cancel out against what a restore or a push adds next.
    pub(super) fn record_losses(&mut self, now: u64, is_removal_pending: bool) {
        // If blocks are being removed right now, the count that follows their removal records the loss instead.
        if now < self.stored && !is_removal_pending {
            self.set_stored(now);
        }
        // The amount may have grown since the last count. Record only what an earlier restore was expected to add. The rest was pushed, and
        // is recorded when the day is next counted.
        self.stored += self.note_restored(now.saturating_sub(self.stored));
        // What is still expected now belongs to an earlier restore that was interrupted, and will not come.
        self.restoring = 0;
    }

    /// Marks up to `gained` as restored, but no more than a restore is still expected to add. For example, if 10 profiles are new and 7 are
    /// expected, 7 are marked. Returns what was marked.
    fn note_restored(&mut self, gained: u64) -> u64 {
        let arrived = self.restoring.min(gained);
        self.restoring -= arrived;
        self.restored += arrived;
        arrived
    }
}
