//! Keeps the decoded form of the profiles (frames) that a distributor in this process has pushed. The frames are attached to their log
//! entry, so that they need not be decoded again when the entry is applied.

use std::sync::Arc;

use flamelake_pprof::frame::ProfileFrame;
use flamelake_symbols::ProfileFingerprints;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum total encoded size of the profiles (frames) that are kept in decoded form. A decoded frame is two to three times as large. Above
/// the limit, frames are decoded from the log entry, like frames from other processes.
const BYTES_MAX: usize = 4 << 20;

/// What is attached to an entry of the write-ahead log, with one item per profile of the entry.
pub(crate) type DecodedFrames = Vec<(Arrival, Option<DecodedFrame>)>;

/// What the log does not record about a push. A replayed profile has the default.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Arrival {
    pub(crate) shard_key: u64,
    /// Whether it is certain that this process has not stored the profile before.
    pub(crate) is_new: bool,
}

/// A decoded profile that is ready to be added to the rows in memory.
#[derive(Debug)]
pub(crate) struct FingerprintedFrame {
    pub(crate) frame: Arc<ProfileFrame>,
    pub(crate) prints: ProfileFingerprints,
    pub(crate) arrival: Arrival,
}

impl FingerprintedFrame {
    /// Call this right after a profile was built or decoded. Later, it has left the CPU's cache, and another core may have to read it.
    pub(crate) fn new(frame: impl Into<Arc<ProfileFrame>>) -> Self {
        let frame = frame.into();
        Self { prints: ProfileFingerprints::of(&frame), frame, arrival: Arrival::default() }
    }
}

/// A decoded profile that counts against the [`DecodedBudget`] until it is dropped.
#[derive(Debug)]
pub(crate) struct DecodedFrame {
    pub(crate) profile: FingerprintedFrame,
    _permit: OwnedSemaphorePermit,
}

/// Limits the memory of decoded profiles whose log write is still pending.
#[derive(Debug)]
pub(crate) struct DecodedBudget(Arc<Semaphore>);

impl Default for DecodedBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BYTES_MAX)))
    }
}

impl DecodedBudget {
    /// Keeps the decoded profile if the budget has room for it.
    pub(crate) fn try_keep(&self, frame: Arc<ProfileFrame>, encoded_bytes: usize) -> Option<DecodedFrame> {
        let permit = Arc::clone(&self.0).try_acquire_many_owned(encoded_bytes.try_into().ok()?).ok()?;
        Some(DecodedFrame { profile: FingerprintedFrame::new(frame), _permit: permit })
    }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileFrameBuilder;

    use super::*;

    fn frame() -> Arc<ProfileFrame> {
        Arc::new(ProfileFrameBuilder::cpu("a").start_series(&[]).add_sample("main;work", &[1]).build())
    }

    #[test]
    fn a_frame_gives_its_bytes_back_when_it_is_dropped() {
        let budget = DecodedBudget::default();
        let kept = budget.try_keep(frame(), 100).unwrap();
        assert_eq!((&kept.profile.frame, budget.0.available_permits()), (&frame(), BYTES_MAX - 100));
        drop(kept);
        assert_eq!(budget.0.available_permits(), BYTES_MAX);
    }

    #[test]
    fn what_has_no_room_is_not_kept() {
        let budget = DecodedBudget::default();
        let kept = [BYTES_MAX - 1, 2].map(|bytes| budget.try_keep(frame(), bytes));
        assert_eq!(kept.each_ref().map(Option::is_some), [true, false]);
    }
}
