//! The layout of blocks in a run: whether tenants are large enough for shards, who merges them, and when catalogs may get format 2.

use std::sync::Arc;
use std::time::Duration;

use flamelake_compactor::{CompactorConfig, Ownership, Seat};
use flamelake_model::TenantId;

use crate::release::Release;
use crate::world::{EPOCH_NS, World};

/// The name of the compactor that only some runs have.
pub(crate) const SECOND_COMPACTOR: &str = "c1";

/// The settings that follow from a seed. Their periods differ from those of the releases, so that all combinations occur.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout(pub(crate) u64);

impl Layout {
    /// Whether windows end during the run, and have more services than a block may have. The number of shards then grows with the tenant.
    pub(crate) fn has_shards(self) -> bool {
        self.0 % 5 < 3
    }

    pub(crate) fn has_two_compactors(self) -> bool {
        self.0 % 5 < 2 || self.0 % 10 == 3
    }

    /// In most runs with two compactors, one is slower, so that it works on with a list that the other has changed.
    pub(crate) fn extra_latency(self, name: &str) -> Duration {
        Duration::from_millis(if name == SECOND_COMPACTOR { self.0 / 5 % 4 * 60 } else { 0 })
    }

    /// The time of a frame. In some runs, the frames are in several windows, whenever they are pushed.
    pub(crate) fn time_ns(self, frame: u32) -> i64 {
        let step_ms = if self.0 % 11 < 4 { 2000 } else { 1 };
        EPOCH_NS + i64::from(frame) * step_ms * 1_000_000
    }

    /// The name under which a frame of a service is pushed.
    pub(crate) fn service(self, name: &str, frame: u32) -> String {
        if self.has_shards() { format!("{name}-{}", frame % 7) } else { name.to_owned() }
    }

    pub(crate) fn compactor_config(self, config: CompactorConfig) -> CompactorConfig {
        if !self.has_shards() {
            return config;
        }
        let first_window = Duration::from_secs(30);
        let second_window = Duration::from_secs(90);
        CompactorConfig { first_window, second_window, window_grace: Duration::ZERO, block_services_max: 3, ..config }
    }

    /// In some runs the operator allows format 2 late, so that catalogs and blocks of format 1 are moved.
    fn allows_format_2(self, now: Duration) -> bool {
        self.0 % 7 < 4 || now > Duration::from_secs(self.0 % 7 * 20 - 40)
    }
}

/// Returns the check of the members for a process's catalogs. `members` reads the ring.
pub(crate) fn common_format(
    world: &Arc<World>,
    release: Release,
    members: impl Fn() -> Option<u32> + Send + Sync + 'static,
) -> impl Fn() -> Option<u32> + Send + Sync + 'static {
    let world = Arc::clone(world);
    move || {
        if release == Release::Current && Layout(world.seed()).allows_format_2(world.now()) {
            members()
        } else {
            Some(1)
        }
    }
}

/// The duties of a compactor. Of two, either each owns one tenant and they share the merges, or both do everything and race.
#[derive(Debug)]
pub(crate) struct Duties {
    seat: Option<Seat>,
}

impl Duties {
    pub(crate) fn of(layout: Layout, name: &str) -> Self {
        let seat = Seat { index: usize::from(name == SECOND_COMPACTOR), count: 2 };
        Self { seat: layout.0.is_multiple_of(5).then_some(seat) }
    }
}

impl Ownership for Duties {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.seat.is_none_or(|seat| tenant.as_str().len() % seat.count == seat.index)
    }

    fn seat(&self) -> Option<Seat> {
        self.seat
    }
}
