//! Tunes how jemalloc keeps freed memory.
//!
//! By default it uses four arenas per core and returns nothing to the system for ten seconds. Under load, that was a third of all memory.
//! With these settings, threads share one arena per core, and memory that is free for a second is returned.
//!
//! `_RJEM_MALLOC_CONF` takes precedence for whatever it sets about arenas or decay.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tikv_jemalloc_ctl::{Access as _, AsName as _};
use tracing::debug;

/// How long freed memory is kept for reuse.
const DECAY_MS: isize = 1000;

/// Assigns threads to jemalloc arenas in round-robin order. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Arenas {
    count: u32,
    joined: Arc<AtomicU32>,
}

impl Arenas {
    /// Sets how soon jemalloc returns freed memory to the system. Call it before other threads are started.
    pub(crate) fn prepare() -> Self {
        let set_by_operator = std::env::var("_RJEM_MALLOC_CONF").unwrap_or_default();
        if !set_by_operator.contains("decay") {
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
        let count = if set_by_operator.contains("arena") { 0 } else { cores };
        Self { count, joined: Arc::default() }
    }

    /// Binds the calling thread to the next arena.
    pub(crate) fn join(&self) {
        if self.count > 0 {
            let arena = self.joined.fetch_add(1, Ordering::Relaxed) % self.count;
            log_failure(b"thread.arena\0".name().write(arena));
        }
    }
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
    }
}
