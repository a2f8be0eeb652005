//! Decides three things about a simulation run: whether a tenant's blocks are split by service, which compactors merge them, and when
//! catalogs may be upgraded to format 2. A block with only some of a tenant's services is called a shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_compactor::{CompactorConfig, CompactorIndexAndCount, TenantOwnership};
use flamelake_model::TenantId;
use flamelake_testkit::ProfileFrameBuilder;

use crate::world::{EPOCH_NS, World};

/// The member name of the second compactor, which only some runs have.
pub(crate) const SECOND_COMPACTOR: &str = "c1";

/// Decides how a simulation run organises its blocks, based on the run's seed. Each setting depends on the remainder of the seed after
/// division by a small number. Other random choices use other divisors, so that all combinations occur.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout(pub(crate) u64);

impl Layout {
    /// Whether the run splits a tenant's blocks into shards, which each hold only some of the services. Such a run pushes more services
    /// than one block may hold. The number of shards then grows with the tenant's number of services.
    pub(crate) fn has_shards(self) -> bool {
        self.0 % 5 < 3
    }

    /// Encodes a profile with one stack of two functions. The leaf function is called `name`, which identifies this profile in query results.
    pub(crate) fn encode_profile(self, name: &str, number: u32, service: &str) -> Bytes {
        let frame = ProfileFrameBuilder::cpu(&self.service(service, number))
            .folded_stacks(&format!("main;{name} 1"))
            .id_from_number(u128::from(number));
        let mut bytes = Vec::new();
        frame.time_ns(self.time_ns(number)).build().encode(&mut bytes);
        bytes.into()
    }

    pub(crate) fn has_two_compactors(self) -> bool {
        self.0 % 5 < 2 || self.0 % 10 == 3
    }

    /// Returns the extra latency of a process's requests to the object store. In most runs with two compactors, the second is slower, so
    /// that it works with a block list that the first has already changed.
    pub(crate) fn extra_latency(self, name: &str) -> Duration {
        Duration::from_millis(if name == SECOND_COMPACTOR { self.0 / 5 % 4 * 60 } else { 0 })
    }

    /// Returns the timestamp of the pushed profile with the number `frame`. In some runs, the timestamps span several compaction windows,
    /// regardless of when the profiles are pushed.
    pub(crate) fn time_ns(self, frame: u32) -> i64 {
        let step_ms = if self.0 % 11 < 4 { 2000 } else { 1 };
        EPOCH_NS + i64::from(frame) * step_ms * 1_000_000
    }

    /// Returns the service name for the pushed profile with the number `frame`. Runs that split blocks by service need more services than
    /// one block may hold. They turn each `name` into seven names, such as `name-0` to `name-6`.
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

    /// Whether catalogs may have format 2 at the time `now`. Some runs allow it late, so that existing catalogs and blocks of format 1 are
    /// upgraded.
    fn allows_format_2(self, now: Duration) -> bool {
        self.0 % 7 < 4 || now > Duration::from_secs(self.0 % 7 * 20 - 40)
    }
}

/// Returns a function that reports the newest catalog format that this process may write. Once the run allows format 2, it is the
/// result of `members`: the newest format that all cluster members can read.
pub(crate) fn common_format(
    world: &Arc<World>,
    members: impl Fn() -> Option<u32> + Send + Sync + 'static,
) -> impl Fn() -> Option<u32> + Send + Sync + 'static {
    let world = Arc::clone(world);
    move || {
        if Layout(world.seed()).allows_format_2(world.now()) { members() } else { Some(1) }
    }
}

/// Decides which tenants a simulated compactor is responsible for. Runs with two compactors have two modes. In one, each compactor is
/// responsible for one tenant, and both help with the merges. In the other, both are responsible for all tenants and race with each other.
#[derive(Debug)]
pub(crate) struct CompactorOwnership {
    position: Option<CompactorIndexAndCount>,
}

impl CompactorOwnership {
    pub(crate) fn new(layout: Layout, name: &str) -> Self {
        let position = CompactorIndexAndCount { index: usize::from(name == SECOND_COMPACTOR), count: 2 };
        Self { position: layout.0.is_multiple_of(5).then_some(position) }
    }
}

impl TenantOwnership for CompactorOwnership {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.position.is_none_or(|position| tenant.as_str().len() % position.count == position.index)
    }

    fn position(&self) -> Option<CompactorIndexAndCount> {
        self.position
    }
}
