//! Large bodies take turns. Many that come at once would else fill the memory with their first halves, and none would get in whole.
//!
//! A body waits unread until there is room for all of it beside other large ones. They share a half of what requests may hold, so that a length
//! that is told and never sent holds up no small request.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Smaller ones do not wait.
const LARGE_BYTES: usize = 1 << 20;
/// How long one waits.
const TURN_WITHIN: Duration = Duration::from_secs(5);

/// The large bodies of a port.
#[derive(Debug)]
pub(crate) struct LargeBodies {
    used: Mutex<usize>,
    max: usize,
    left: Notify,
}

/// Held until the request is answered.
#[derive(Debug)]
pub(crate) struct Turn {
    of: Arc<LargeBodies>,
    bytes: usize,
}

impl LargeBodies {
    /// Of requests that may hold so many bytes together.
    pub(crate) fn new(requests_bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { used: Mutex::new(0), max: requests_bytes_max / 2, left: Notify::new() })
    }

    /// Does a body of this length wait for a turn? One without a length is taken as it comes.
    pub(crate) fn is_large(length: Option<u64>) -> Option<usize> {
        length.and_then(|length| usize::try_from(length).ok()).filter(|length| *length >= LARGE_BYTES)
    }

    /// One that is larger than all may be together goes alone. `None`: it waited for too long.
    pub(crate) async fn turn(self: Arc<Self>, bytes: usize) -> Option<Turn> {
        let mut end = std::pin::pin!(tokio::time::sleep(TURN_WITHIN));
        loop {
            let left = self.left.notified();
            if self.enter(bytes) {
                return Some(Turn { of: Arc::clone(&self), bytes });
            }
            tokio::select! {
                biased;
                () = left => {}
                () = &mut end => return None,
            }
        }
    }

    fn enter(&self, bytes: usize) -> bool {
        let mut used = self.used.lock();
        let fits = *used == 0 || used.saturating_add(bytes) <= self.max;
        if fits {
            *used = used.saturating_add(bytes);
        }
        fits
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut used = self.of.used.lock();
        *used = used.saturating_sub(self.bytes);
        drop(used);
        self.of.left.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bodies_follow_each_other() {
        let bodies = LargeBodies::new(200);
        let turn = |bytes| Arc::clone(&bodies).turn(bytes);
        let (first, second) = (turn(60).await, turn(40).await);
        assert!(first.is_some() && second.is_some());
        assert!(turn(1).await.is_none(), "nobody leaves");
        let (third, ()) = tokio::join!(turn(60), async { drop(first) });
        assert!(third.is_some());
        drop((second, third));
        let huge = turn(1000).await;
        assert!(huge.is_some() && turn(1).await.is_none(), "alone");
        drop(huge);
        assert_eq!(*bodies.used.lock(), 0);
    }

    #[test]
    fn only_a_told_length_waits() {
        let large = |length| LargeBodies::is_large(length);
        assert_eq!((large(None), large(Some(1000)), large(Some(1 << 20))), (None, None, Some(1 << 20)));
    }
}
