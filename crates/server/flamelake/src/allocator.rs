//! Where jemalloc keeps memory that is free again. On its own it has four arenas a core, and gives nothing back for ten seconds: under load
//! that was a third of all memory. Here threads share an arena a core, and what is free for a second goes back to the system.
//!
//! `_RJEM_MALLOC_CONF` comes first: what it says of arenas or of decay stays.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tikv_jemalloc_ctl::{Access as _, AsName as _};
use tracing::debug;

/// How long free memory waits to be used again.
const DECAY_MS: isize = 1000;

/// The arenas of the process. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Arenas {
    count: u32,
    joined: Arc<AtomicU32>,
}

impl Arenas {
    /// Call it before there are other threads.
    pub(crate) fn prepare() -> Self {
        let set_by_operator = std::env::var("_RJEM_MALLOC_CONF").unwrap_or_default();
        if !set_by_operator.contains("decay") {
            // The first is that of this thread; the others take the default when they begin.
            for (name, after_ms) in [
                (&b"arenas.dirty_decay_ms\0"[..], DECAY_MS),
                (b"arenas.muzzy_decay_ms\0", 0),
                (b"arena.0.dirty_decay_ms\0", DECAY_MS),
                (b"arena.0.muzzy_decay_ms\0", 0),
            ] {
                tell(name.name().write(after_ms));
            }
        }
        let cores = u32::try_from(flamelake_runtime::cores()).unwrap_or(1);
        let count = if set_by_operator.contains("arena") { 0 } else { cores };
        Self { count, joined: Arc::default() }
    }

    /// Gives the thread that calls this its arena.
    pub(crate) fn join(&self) {
        if self.count > 0 {
            let arena = self.joined.fetch_add(1, Ordering::Relaxed) % self.count;
            tell(b"thread.arena\0".name().write(arena));
        }
    }
}

/// Only memory is at stake.
fn tell(result: Result<(), tikv_jemalloc_ctl::Error>) {
    if let Err(error) = result {
        debug!(%error, "jemalloc takes no advice");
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
