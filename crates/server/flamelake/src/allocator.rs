//! Tunes how jemalloc keeps freed memory.
//!
//! By default it uses four arenas per core and returns nothing to the system for ten seconds. Under load, that was a third of all memory.
//! With these settings, threads share one arena per core, and memory that is free for a second is returned. A server that has room keeps
//! it longer, because the next flush or refresh would otherwise spend its time on page faults.
//!
//! `_RJEM_MALLOC_CONF` takes precedence for whatever it sets about arenas or decay.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::memory::resident_bytes;
use tikv_jemalloc_ctl::{Access as _, AsName as _};
use tracing::debug;

/// How long freed memory is kept for reuse.
const DECAY_MS: isize = 1000;
/// How long a server keeps it while it has room. Dashboards refresh and agents push more often than that.
const ROOMY_DECAY_MS: isize = 30_000;
/// A thread reuses freed buffers up to this size without locking its arena. The tables of most profiles are smaller.
const THREAD_CACHE_OBJECT_BYTES_MAX: usize = 128 << 10;
/// How often a server checks whether it has room.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Assigns threads to jemalloc arenas in round-robin order. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Arenas {
    count: u32,
    joined: Arc<AtomicU32>,
}

impl Arenas {
    /// Sets how soon jemalloc returns freed memory to the system. Call it before other threads are started.
    pub(crate) fn prepare() -> Self {
        if !is_set_by_operator("decay") {
            // The `arenas.*` settings apply only to jemalloc arenas that are created later. Arena 0 already exists, so set its values
            // separately.
            for (name, after_ms) in [
                (&b"arenas.dirty_decay_ms\0"[..], DECAY_MS),
                (b"arenas.muzzy_decay_ms\0", 0),
                (b"arena.0.dirty_decay_ms\0", DECAY_MS),
                (b"arena.0.muzzy_decay_ms\0", 0),
            ] {
                log_failure(name.name().write(after_ms));
            }
        }
        let cores = u32::try_from(flamelake_runtime::usable_cpu_cores()).unwrap_or(1);
        let count = if is_set_by_operator("arena") { 0 } else { cores };
        Self { count, joined: Arc::default() }
    }

    /// Binds the calling thread to the next arena, and lets it cache larger buffers.
    pub(crate) fn join(&self) {
        if self.count > 0 {
            let arena = self.joined.fetch_add(1, Ordering::Relaxed) % self.count;
            log_failure(b"thread.arena\0".name().write(arena));
            log_failure(b"thread.tcache.max\0".name().write(THREAD_CACHE_OBJECT_BYTES_MAX));
        }
    }
}

/// Keeps freed memory longer while the process is far below `memory.limit`. Never returns.
pub(crate) async fn follow_memory_use(limit_bytes: u64, clock: SharedClock) {
    if is_set_by_operator("decay") {
        return std::future::pending().await;
    }
    let mut decay_ms = DECAY_MS;
    loop {
        let wanted_ms = choose_decay_ms(decay_ms, resident_bytes().unwrap_or(u64::MAX), limit_bytes);
        if wanted_ms != decay_ms {
            decay_ms = wanted_ms;
            set_decay(decay_ms);
        }
        clock.sleep(CHECK_INTERVAL).await;
    }
}

/// Requests are refused by the resident memory, which includes freed memory. So that is returned once half of the limit is reached. Each
/// change returns all of it at once, so the way back begins a little lower.
fn choose_decay_ms(current_ms: isize, resident_bytes: u64, limit_bytes: u64) -> isize {
    let threshold = if current_ms == DECAY_MS { limit_bytes / 8 * 3 } else { limit_bytes / 2 };
    if resident_bytes < threshold { ROOMY_DECAY_MS } else { DECAY_MS }
}

fn set_decay(decay_ms: isize) {
    log_failure(b"arenas.dirty_decay_ms\0".name().write(decay_ms));
    for arena in 0..flamelake_runtime::usable_cpu_cores() {
        log_failure(format!("arena.{arena}.dirty_decay_ms\0").as_bytes().name().write(decay_ms));
    }
}

fn is_set_by_operator(word: &str) -> bool {
    std::env::var("_RJEM_MALLOC_CONF").is_ok_and(|settings| settings.contains(word))
}

/// A failed setting only costs memory, so it is logged and otherwise ignored.
fn log_failure(result: Result<(), tikv_jemalloc_ctl::Error>) {
    if let Err(error) = result {
        debug!(%error, "cannot apply a jemalloc setting");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_share_an_arena_a_core() {
        let arenas = Arenas::prepare();
        let read = |name: &[u8]| -> isize { name.name().read().unwrap() };
        assert_eq!((read(b"arenas.dirty_decay_ms\0"), read(b"arena.0.muzzy_decay_ms\0")), (DECAY_MS, 0));
        let join = || {
            arenas.join();
            let arena: u32 = b"thread.arena\0".name().read().unwrap();
            arena
        };
        let found: Vec<u32> =
            std::thread::scope(|scope| (0..2 * arenas.count).map(|_| scope.spawn(join).join().unwrap()).collect());
        let expected: Vec<u32> = (0..arenas.count).collect();
        assert_eq!(found, expected.repeat(2));
        set_decay(ROOMY_DECAY_MS);
        assert_eq!(read(format!("arena.{}.dirty_decay_ms\0", arenas.count - 1).as_bytes()), ROOMY_DECAY_MS);
    }

    #[test]
    fn freed_memory_is_kept_longer_only_far_below_the_limit() {
        let mut decay_ms = DECAY_MS;
        let is_kept_longer = [10, 39, 40, 39, 29].map(|resident_bytes| {
            decay_ms = choose_decay_ms(decay_ms, resident_bytes, 80);
            decay_ms == ROOMY_DECAY_MS
        });
        assert_eq!(is_kept_longer, [true, true, false, false, true]);
    }
}
