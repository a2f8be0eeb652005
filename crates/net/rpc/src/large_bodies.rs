//! Admission control for large request bodies. Without it, many simultaneous uploads could fill the memory with their first halves, and
//! none could finish.
//!
//! A large body is not read until there is room for all of it beside the other large ones. Together they may reserve only half of the
//! memory for requests. So a client that declares a length and never sends the body cannot block small requests.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Bodies below this size are read at once. Larger ones first wait until there is memory for their whole length.
const LARGE_BYTES: usize = 1 << 20;
/// How long a large request body waits for memory before the request is refused.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The memory budget for the large request bodies of one port. It tracks how many bytes they have reserved.
#[derive(Debug)]
pub(crate) struct LargeBodies {
    used: Mutex<usize>,
    max: usize,
    released: Notify,
}

/// The reservation of one large body. It is held until the request is answered.
#[derive(Debug)]
pub(crate) struct LargeBodyPermit {
    bodies: Arc<LargeBodies>,
    bytes: usize,
}

impl LargeBodies {
    /// Creates the budget for large request bodies. It is half of `requests_bytes_max`, the memory limit for all requests together.
    pub(crate) fn new(requests_bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { used: Mutex::new(0), max: requests_bytes_max / 2, released: Notify::new() })
    }

    /// Returns the declared length if the body is so large that its memory must be reserved before it is read. A body of unknown length is
    /// read without a reservation.
    pub(crate) fn large_length(length: Option<u64>) -> Option<usize> {
        length.and_then(|length| usize::try_from(length).ok()).filter(|length| *length >= LARGE_BYTES)
    }

    /// Waits until `bytes` fit into the budget for large request bodies, and reserves them. Returns `None` on a timeout. A body larger than
    /// the whole budget is admitted once no other large body holds a reservation.
    pub(crate) async fn acquire(self: Arc<Self>, bytes: usize) -> Option<LargeBodyPermit> {
        let mut end = std::pin::pin!(tokio::time::sleep(WAIT_MAX));
        loop {
            let released = self.released.notified();
            if self.try_reserve(bytes) {
                return Some(LargeBodyPermit { bodies: Arc::clone(&self), bytes });
            }
            tokio::select! {
                biased;
                () = released => {}
                () = &mut end => return None,
            }
        }
    }

    fn try_reserve(&self, bytes: usize) -> bool {
        let mut used = self.used.lock();
        let fits = *used == 0 || used.saturating_add(bytes) <= self.max;
        if fits {
            *used = used.saturating_add(bytes);
        }
        fits
    }
}

impl Drop for LargeBodyPermit {
    fn drop(&mut self) {
        let mut used = self.bodies.used.lock();
        *used = used.saturating_sub(self.bytes);
        drop(used);
        self.bodies.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bodies_follow_each_other() {
        let bodies = LargeBodies::new(200);
        let permit = |bytes| Arc::clone(&bodies).acquire(bytes);
        let first = permit(60).await;
        let second = permit(40).await;
        assert!(first.is_some() && second.is_some());
        assert!(permit(1).await.is_none(), "nobody leaves");
        let (third, ()) = tokio::join!(permit(60), async { drop(first) });
        assert!(third.is_some());
        drop((second, third));
        let huge = permit(1000).await;
        assert!(huge.is_some() && permit(1).await.is_none(), "alone");
        drop(huge);
        assert_eq!(*bodies.used.lock(), 0);
    }

    #[test]
    fn only_a_told_length_waits() {
        let large = |length| LargeBodies::large_length(length);
        assert_eq!((large(None), large(Some(1000)), large(Some(1 << 20))), (None, None, Some(1 << 20)));
    }
}
