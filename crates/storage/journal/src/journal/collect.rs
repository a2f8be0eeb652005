//! The first of the write-ahead log's three tasks. It collects pushes into groups, and each group is written as one segment.
//!
//! A group is closed when the previous write has finished and `log.flush-interval` has passed since that write began. A lone push is
//! therefore written at once, while concurrent pushes share a segment. If `log.flush-bytes` are waiting, the group is closed and encoded
//! while the previous write is still in flight. Pushes that do not fit wait for the next group, in one queue per tenant.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::fair_queue::FairQueue;
use super::{INLINE_BYTES_MAX, PendingPush, Shared};
use crate::JournalEntry;
use crate::segment::{PackedBody, Packer};

/// Upper limit of `log.flush-bytes`. Larger groups would not fit in a segment.
const FLUSH_BYTES_MAX: usize = 64 << 20;

/// A group of pushes that has been encoded and is ready to be written as one segment.
pub(super) struct Group {
    pub(super) packed: PackedBody,
    pub(super) waiting: Vec<PendingPush>,
    /// The permit to write a segment. Only one permit exists, so segments are written one at a time. It is released when this group of
    /// pushes has been written.
    pub(super) turn: OwnedSemaphorePermit,
}

pub(super) async fn run(
    shared: Arc<Shared>,
    mut queue: mpsc::Receiver<PendingPush>,
    to_write: mpsc::Sender<Group>,
    stop: CancellationToken,
) {
    let turns = Arc::new(Semaphore::new(1));
    let clock = Arc::clone(shared.store.clock());
    let interval = match shared.config.flush_interval {
        Duration::ZERO => shared.store.flush_interval(),
        interval => interval,
    };
    let flush_bytes = match shared.config.flush_bytes.as_usize() {
        0 => shared.store.flush_bytes(),
        bytes => bytes.min(FLUSH_BYTES_MAX),
    };
    let mut fair_queue = FairQueue::new();
    let mut not_before = Duration::ZERO;
    let mut packer = Packer::default();
    loop {
        if fair_queue.is_empty() {
            let Some(first) = next(&mut queue, &stop).await else { return };
            enqueue(&mut fair_queue, first);
        } else if stop.is_cancelled() {
            queue.close();
        }
        let ready = turn(&turns, &clock, not_before);
        let mut ready = std::pin::pin!(ready);
        let mut turn = gather(&mut fair_queue, &mut queue, flush_bytes, ready.as_mut()).await;
        let (waiting, packed) = pack(&mut packer, &shared, fair_queue.take(flush_bytes)).await;
        // `turn`, the permit to write, is missing if the group of pushes reached its size limit and was encoded early. The group must then
        // still wait for the previous write to finish.
        if turn.is_none() {
            turn = ready.await;
        }
        let Some(turn) = turn else { return };
        not_before = clock.monotonic() + interval;
        if to_write.send(Group { packed, waiting, turn }).await.is_err() {
            return;
        }
    }
}

fn enqueue(fair_queue: &mut FairQueue<PendingPush>, waiting: PendingPush) {
    let tenant = waiting.entry.tenant.clone();
    let bytes = waiting.entry.encoded_len();
    fair_queue.push(&tenant, bytes, waiting);
}

/// Waits for the next push. Once `stop` is cancelled, it returns the pushes that are already queued, and then `None`.
async fn next(queue: &mut mpsc::Receiver<PendingPush>, stop: &CancellationToken) -> Option<PendingPush> {
    tokio::select! {
        biased;
        waiting = queue.recv() => return waiting,
        () = stop.cancelled() => queue.close(),
    }
    queue.recv().await
}

/// Waits until the next group may be written: `not_before` has passed, and the previous write has finished.
async fn turn(turns: &Arc<Semaphore>, clock: &SharedClock, not_before: Duration) -> Option<OwnedSemaphorePermit> {
    let pause = not_before.saturating_sub(clock.monotonic());
    if !pause.is_zero() {
        clock.sleep(pause).await;
    }
    Arc::clone(turns).acquire_owned().await.ok()
}

/// Moves arriving pushes into `fair_queue` until the next segment may be written, and returns the permit to write it. If the queued pushes
/// reach `flush_bytes` first, it returns `None` at that point.
async fn gather(
    fair_queue: &mut FairQueue<PendingPush>,
    queue: &mut mpsc::Receiver<PendingPush>,
    flush_bytes: usize,
    mut ready: std::pin::Pin<&mut impl Future<Output = Option<OwnedSemaphorePermit>>>,
) -> Option<OwnedSemaphorePermit> {
    let mut open = true;
    loop {
        // Move all pushes from the channel to the fair queue, even if there are already enough for one segment. The fair queue can then
        // choose among all tenants, instead of serving the pushes in order of arrival.
        while let Ok(next) = queue.try_recv() {
            enqueue(fair_queue, next);
        }
        if fair_queue.bytes() >= flush_bytes {
            return None;
        }
        tokio::select! {
            biased;
            next = queue.recv(), if open => match next {
                Some(next) => enqueue(fair_queue, next),
                None => open = false,
            },
            turn = ready.as_mut() => return turn,
        }
    }
}

async fn pack(packer: &mut Packer, shared: &Shared, waiting: Vec<PendingPush>) -> (Vec<PendingPush>, PackedBody) {
    let bytes: usize = waiting.iter().map(|waiting| waiting.entry.encoded_len()).sum();
    // Cloning an entry is cheap, because its encoded profiles are shared instead of copied. Entries without profiles are left out of the
    // segment, because callers send them only to force a write.
    let entries = waiting.iter().map(|waiting| waiting.entry.clone());
    let entries: Vec<JournalEntry> = entries.filter(|entry| !entry.frames.is_empty()).collect();
    let ingester = shared.ingester.clone();
    let is_compressed = shared.store.is_compressed();
    let pack = move |packer: &mut Packer| {
        if is_compressed {
            packer.pack(&ingester, &entries)
        } else {
            PackedBody::without_compression(&ingester, &entries)
        }
    };
    if bytes <= INLINE_BYTES_MAX {
        return (waiting, pack(packer));
    }
    // Move the segment encoder (`packer`) into the blocking task, which must own it. The task hands it back afterwards, so that its buffers
    // are reused.
    let mut lent = std::mem::take(packer);
    let done = flamelake_runtime::spawn_blocking(move || (pack(&mut lent), lent)).await;
    let (packed, lent) = done.expect("packing does not panic, and blocking work is not cancelled");
    *packer = lent;
    (waiting, packed)
}
