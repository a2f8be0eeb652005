//! Lets all distributors agree on the number of ingesters over which the profiles of each service are spread
//! (docs/design/pushes.md#routing).
//!
//! A retried push must reach the same ingester as the first attempt, even through another distributor and while the number changes. So each
//! distributor publishes entries in etcd, such as "from 10:00 to 12:00, use at least 4 ingesters for this service". A profile is routed by
//! the highest number that is published for its timestamp. An entry always begins in the future, and is never withdrawn.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_ring::IngesterShardingRule;

/// A newly published number of ingesters for a service takes effect after this many seconds, so that all distributors have received it by
/// then.
const LEAD_S: i64 = 5;
/// A distributor publishes over how many ingesters a service is spread. Such an entry is valid for one to two periods of this length, and
/// expires at a multiple of it. Many entries thus expire together and can be renewed with one write to etcd.
const PERIOD_S: i64 = 3600;
/// The number of ingesters for a service changes over time. A profile whose timestamp is within this many seconds of now is routed by the
/// number that applied at that timestamp. Other profiles use the current number, so that imports of old data are spread too.
const OWN_TIME_WITHIN_S: i64 = 600;
/// Maximum number of `IngesterShardingRule` entries that one distributor publishes. They then take about 600 kB of its record in etcd.
const STATED_MAX: usize = 8192;

/// The `IngesterShardingRule` entries that one distributor knows and publishes. Each states over how many ingesters a service is spread during
/// a period. All times are in Unix seconds.
#[derive(Debug, Default)]
pub(crate) struct ShardingRules {
    /// The entries that distributors have published in etcd, each with a number of ingesters for a service. Routing uses only published
    /// entries, so that all distributors agree.
    known: BTreeSet<IngesterShardingRule>,
    own: BTreeSet<IngesterShardingRule>,
    /// The numbers of ingesters that this distributor needs but has not published yet, by the routing hash of the tenant and service.
    wanted: BTreeMap<u32, u32>,
}

impl ShardingRules {
    /// Returns over how many ingesters the profiles with the timestamp `time_s` are spread. `key` is the routing hash of their tenant and
    /// service.
    pub(crate) fn shards(&self, key: u32, time_s: i64, now_s: i64) -> u32 {
        let at = if (time_s - now_s).abs() <= OWN_TIME_WITHIN_S { time_s } else { now_s };
        let in_force = of_key(&self.known, key).filter(|rule| (rule.from_s..rule.until_s).contains(&at));
        in_force.map(|rule| rule.shards).fold(1, u32::max)
    }

    /// Records that this distributor needs to spread a service over `shards` ingesters. `key` is the routing hash of the tenant and
    /// service. Returns true if the distributor must publish this number, because the published numbers are too low or expire soon.
    pub(crate) fn require(&mut self, key: u32, shards: u32, now_s: i64) -> bool {
        let suffices = |rule: &IngesterShardingRule| {
            rule.shards >= shards && rule.from_s < now_s + OWN_TIME_WITHIN_S && rule.until_s > now_s + PERIOD_S / 2
        };
        let is_new = shards > 1 && !of_key(&self.known, key).chain(of_key(&self.own, key)).any(suffices);
        if is_new {
            self.wanted.insert(key, shards);
        }
        is_new
    }

    /// Updates which numbers of ingesters apply to each service. It adds the entries that all distributors have published in etcd
    /// (`in_ring`), and drops expired entries. Returns the entries that this distributor must publish.
    pub(crate) fn exchange(
        &mut self,
        in_ring: &BTreeSet<IngesterShardingRule>,
        now_s: i64,
    ) -> Vec<IngesterShardingRule> {
        self.known.extend(in_ring);
        for sharding_rules in [&mut self.known, &mut self.own] {
            sharding_rules.retain(|rule| rule.until_s + OWN_TIME_WITHIN_S > now_s);
        }
        let from_s = now_s + LEAD_S;
        let until_s = (now_s.div_euclid(PERIOD_S) + 2) * PERIOD_S;
        let new = std::mem::take(&mut self.wanted).into_iter().map(|(key, shards)| IngesterShardingRule {
            key,
            shards,
            from_s,
            until_s,
        });
        // When a distributor leaves, its entries disappear from etcd although they are still valid. Publish them again from this
        // distributor, so that distributors that start later see them too.
        let room = STATED_MAX.saturating_sub(self.own.len());
        self.own.extend(self.known.difference(in_ring).copied().chain(new).take(room));
        self.own.iter().copied().collect()
    }
}

fn of_key(sharding_rules: &BTreeSet<IngesterShardingRule>, key: u32) -> impl Iterator<Item = &IngesterShardingRule> {
    sharding_rules
        .range(IngesterShardingRule { key, ..IngesterShardingRule::default() }..)
        .take_while(move |rule| rule.key == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a few rounds in which each distributor publishes its statements and reads those of the others.
    fn settle(distributors: &mut [ShardingRules], now_s: i64) {
        for _ in 0..3 {
            let ring = distributors.iter().flat_map(|one| one.own.clone()).collect();
            for one in distributors.iter_mut() {
                drop(one.exchange(&ring, now_s));
            }
        }
    }

    #[test]
    fn a_repetition_is_routed_like_its_first_copy_while_the_number_rises_and_falls() {
        let mut both = [ShardingRules::default(), ShardingRules::default()];
        let mut first_copies = Vec::new();
        let mut statements = 0;
        for now_s in (0..6 * PERIOD_S).step_by(10) {
            let needed = [1, 2, 8, 2, 8, 2].get(now_s as usize / 2000).copied().unwrap_or(1);
            statements += u32::from(both[0].require(7, needed, now_s));
            first_copies.push((now_s, both[0].shards(7, now_s, now_s)));
            settle(&mut both, now_s);
            for (time_s, shards) in first_copies.iter().rev().take(60) {
                assert_eq!(both[1].shards(7, *time_s, now_s), *shards, "the profile of {time_s} at {now_s}");
            }
        }
        first_copies.dedup_by_key(|(_, shards)| *shards);
        assert_eq!((first_copies, statements), (vec![(0, 1), (2010, 2), (4010, 8), (4 * PERIOD_S, 1)], 3));
    }

    #[test]
    fn a_statement_outlives_the_restart_of_every_distributor() {
        let mut both = [ShardingRules::default(), ShardingRules::default()];
        both[0].require(7, 4, 0);
        for restarted in [1, 0, 1] {
            both[restarted] = ShardingRules::default();
            settle(&mut both, 0);
        }
        assert_eq!(both.each_ref().map(|one| (one.shards(7, 60, 60), one.shards(8, 60, 60))), [(4, 1); 2]);
        assert_eq!(both[0].shards(7, -9999, 60), 4, "an import");
    }
}
