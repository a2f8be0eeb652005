//! Tracks the recent calls of one querier, and uses them to choose a store-gateway for each block. Any store-gateway can read any block, so
//! the choice affects only speed and cache usage.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_api::roles::ClusterMemberClient;
use flamelake_query_model::query::QueryStats;

/// How often the recorded numbers of queries and of rows read are halved, so that old queries stop affecting the choice of store-gateway.
const HALF_LIFE: Duration = Duration::from_secs(60);
/// A block with more recent queries than this is popular, and may also be read by store-gateways other than its usual one. Each of them
/// caches its own copy, which costs memory and bucket requests. The value is high enough that loading one web page does not make a block
/// popular.
const POPULAR_ABOVE: u32 = 16;
/// The load ratio at which a frequently queried block moves from its usual store-gateway to another one. With 2, the usual one must
/// recently have read at least twice as many rows as the other.
const IMBALANCE: u64 = 2;
/// The fixed cost of querying a block, expressed as a number of rows.
const BLOCK_WORK: u64 = 1000;
/// The maximum number of blocks for which recent queries are counted. When it is reached, all counts are halved at once, and blocks whose
/// count drops to 0 are forgotten.
const BLOCKS_MAX: usize = 32_768;
/// How long a store-gateway that has not answered a ping is tried only after all others. This keeps further queries from waiting for it.
const AVOID_FOR: Duration = Duration::from_secs(5);
/// Limits how often the querier repeats a slow call on a second store-gateway. Each repeat uses one permit. The querier gains a permit
/// after each interval of this length, and holds at most [`REPEATS_SAVED_MAX`].
const REPEAT_EVERY: Duration = Duration::from_secs(15);
const REPEATS_SAVED_MAX: u32 = 4;

/// The recent use of one block.
#[derive(Debug)]
struct BlockUse {
    queries: u32,
    /// The rows that the most recent query read from this block, plus `BLOCK_WORK` for the fixed cost of querying a block.
    work: u64,
}

/// Statistics of one querier's recent calls to store-gateways. Times are on the monotonic clock, and work is measured in rows read.
#[derive(Debug, Default)]
pub(super) struct GatewayCallStats {
    blocks: BTreeMap<String, BlockUse>,
    work_by_gateway: BTreeMap<String, u64>,
    silent_until: BTreeMap<String, Duration>,
    halved_at: Duration,
    /// The state of the rate limiter for repeating slow calls on a second store-gateway: the time at which all its permits are available
    /// again.
    repeats_restored_at: Duration,
}

impl GatewayCallStats {
    pub(super) fn new(now: Duration) -> Self {
        Self { halved_at: now, ..Self::default() }
    }

    /// Chooses one of `candidates` to read a block, and returns it with the expected number of rows. The first candidate must be the
    /// store-gateway that the hash ring assigns to the block.
    ///
    /// The expected rows count towards the chosen store-gateway's load at once, so that concurrent queries do not all choose the same one.
    pub(super) fn assign<T: ?Sized>(
        &mut self,
        block: &str,
        mut candidates: Vec<ClusterMemberClient<T>>,
        now: Duration,
    ) -> Option<(ClusterMemberClient<T>, u64)> {
        self.age(now);
        let is_responsive =
            |member: &ClusterMemberClient<T>| self.silent_until.get(&member.name).is_none_or(|until| now >= *until);
        if candidates.iter().any(is_responsive) {
            candidates.retain(is_responsive);
        }
        let work_of = |member: &&ClusterMemberClient<T>| self.work_by_gateway.get(&member.name).copied().unwrap_or(0);
        let owner = candidates.first()?;
        let idlest = candidates.iter().min_by_key(work_of)?;
        let used = self.blocks.entry(block.to_owned()).or_insert(BlockUse { queries: 0, work: BLOCK_WORK });
        used.queries = used.queries.saturating_add(1);
        let is_uneven = work_of(&owner) / IMBALANCE >= work_of(&idlest).saturating_add(used.work);
        let chosen = if used.queries > POPULAR_ABOVE && is_uneven { idlest } else { owner };
        let total = self.work_by_gateway.entry(chosen.name.clone()).or_default();
        *total = total.saturating_add(used.work);
        Some((chosen.clone(), used.work))
    }

    /// Corrects the recorded load of a store-gateway after a call: replaces the expected number of rows with the number that its answer
    /// reports.
    pub(super) fn record_answer(&mut self, gateway: &str, blocks: &[String], expected_work: u64, stats: &QueryStats) {
        let count = blocks.len().max(1) as u64;
        let work = stats.samples.saturating_add(stats.profiles).saturating_add(count * BLOCK_WORK);
        let total = self.work_by_gateway.entry(gateway.to_owned()).or_default();
        *total = total.saturating_add(work).saturating_sub(expected_work);
        for block in blocks {
            if let Some(used) = self.blocks.get_mut(block) {
                used.work = work / count;
            }
        }
    }

    /// Records that a store-gateway has not answered a ping, so that it is tried last for `AVOID_FOR`. Returns `false` if it was already
    /// being avoided.
    pub(super) fn record_silence(&mut self, gateway: &str, now: Duration) -> bool {
        self.silent_until.insert(gateway.to_owned(), now + AVOID_FOR).is_none_or(|until| now >= until)
    }

    /// Asks the rate limiter for permission to duplicate one slow call to another store-gateway. Returns false if the limit is reached.
    pub(super) fn try_repeat(&mut self, now: Duration) -> bool {
        let restored_at = self.repeats_restored_at.max(now) + REPEAT_EVERY;
        let is_allowed = restored_at <= now + REPEAT_EVERY * REPEATS_SAVED_MAX;
        if is_allowed {
            self.repeats_restored_at = restored_at;
        }
        is_allowed
    }

    /// Gives back the permit that was used to repeat a slow call on a second store-gateway. Call it if the second store-gateway answered
    /// first, because the repeat was then useful.
    pub(super) fn refund_repeat(&mut self) {
        self.repeats_restored_at = self.repeats_restored_at.saturating_sub(REPEAT_EVERY);
    }

    /// Makes old queries count less. Halves the query count of each block and the load of each store-gateway once per elapsed `HALF_LIFE`,
    /// and removes the entries that reach 0.
    fn age(&mut self, now: Duration) {
        let due = now.saturating_sub(self.halved_at).as_secs() / HALF_LIFE.as_secs();
        let halvings = due.max(u64::from(self.blocks.len() >= BLOCKS_MAX)).min(31);
        if halvings == 0 {
            return;
        }
        self.halved_at = now;
        self.blocks.retain(|_, used| {
            used.queries >>= halvings;
            used.queries > 0
        });
        self.work_by_gateway.retain(|_, work| {
            *work >>= halvings;
            *work > 0
        });
        self.silent_until.retain(|_, until| now < *until);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn assign(traffic: &mut GatewayCallStats, block: &str, now: Duration) -> String {
        let candidates = ["a", "b"].map(|name| ClusterMemberClient { name: name.to_owned(), api: Arc::new(()) });
        traffic.assign(block, candidates.into(), now).unwrap().0.name
    }

    #[test]
    fn a_block_returns_to_its_owner_when_it_is_no_longer_popular() {
        let mut traffic = GatewayCallStats::new(Duration::ZERO);
        let chosen: String = (0..18).map(|_| assign(&mut traffic, "0", Duration::ZERO)).collect();
        assert_eq!(chosen, "aaaaaaaaaaaaaaaabb");
        assert_eq!(assign(&mut traffic, "0", HALF_LIFE), "a");
    }

    #[test]
    fn the_number_of_remembered_blocks_is_limited() {
        let mut traffic = GatewayCallStats::new(Duration::ZERO);
        for block in 0..BLOCKS_MAX + 100 {
            assign(&mut traffic, &block.to_string(), Duration::ZERO);
            assert!(traffic.blocks.len() <= BLOCKS_MAX);
        }
    }
}
