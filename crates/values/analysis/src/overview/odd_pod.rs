//! Finds the pods that differ from the others: those that rose alone, and one that has been odd since it started.

use flamelake_model::HOUR_MS;

use super::difference::{Difference, DifferenceKind, NOW_MS};
use super::episode::{BUSY_FACTOR, Episode};
use super::history::{ALIKE, JITTER_MS, LevelHistory, PodRise, ServiceLevels, measure_growth};
use super::level::{Levels, PART_MIN, median};
use crate::peers::{find_odd_cost, find_usual_cost};
use crate::watch::{TimeSpan, WARM_UP_MS};

/// Only the largest rises of pods are examined.
const POD_RISES_MAX: usize = 20;
/// Without earlier days, a pod that has been odd for longer than this has a role of its own, such as that of a leader.
const ROLE_MS: i64 = 2 * HOUR_MS;

/// The pod with the highest cost in some time.
struct CostliestPod<'a> {
    name: &'a str,
    cost: f64,
    /// The cost that is usual among the pods.
    usual: f64,
}

impl<'a> CostliestPod<'a> {
    fn find(levels: &'a ServiceLevels, span: TimeSpan) -> Option<Self> {
        let costs = Vec::from_iter(levels.pods.iter().filter_map(|(name, pod)| Some((name.as_str(), pod.mean(span)?))));
        let usual = find_usual_cost(costs.iter().map(|(_, cost)| *cost))?;
        let (name, cost) = costs.into_iter().max_by(|left, right| left.1.total_cmp(&right.1))?;
        Some(Self { name, cost, usual })
    }
}

impl LevelHistory {
    /// Lists the pods that rose while the others did not.
    pub(super) fn list_pods_that_rose_alone(&self) -> Vec<Difference> {
        let rises = self.list_rises_of_pods();
        let mut notable = Vec::from_iter(rises.iter().filter(|rise| self.is_notable(&rise.episode)));
        notable.sort_by(|left, right| {
            let by_length = right.episode.is_lasting.cmp(&left.episode.is_lasting);
            by_length.then(right.episode.excess().total_cmp(&left.episode.excess()))
        });
        notable.into_iter().take(POD_RISES_MAX).filter_map(|rise| self.describe_lone_rise(rise, &rises)).collect()
    }

    /// Returns the difference for a `rise` that is not usual, and that the other pods do not share. `all` are the rises of all pods.
    fn describe_lone_rise(&self, rise: &PodRise<'_>, all: &[PodRise<'_>]) -> Option<Difference> {
        let own_episodes: Vec<Episode> = all.iter().filter(|it| it.pod == rise.pod).map(|it| it.episode).collect();
        let difference = self.describe_episode(&rise.episode, &own_episodes, &self.today.pods[rise.pod]);
        let expected = self.expect_from_peers(rise.pod, &difference)?;
        let is_above_peers = difference.value > expected + rise.episode.calm.margin.max(PART_MIN * expected);
        if !is_above_peers || difference.kind != DifferenceKind::Rise || self.is_usual_for_pods(&rise.episode, all) {
            return None;
        }
        let is_odd = difference.value >= find_odd_cost(expected, difference.usual + self.least_excess_of_pod());
        Some(Difference { pod: Some(rise.pod.to_owned()), is_clear: difference.is_lasting && is_odd, ..difference })
    }

    fn least_excess_of_pod(&self) -> f64 {
        BUSY_FACTOR * self.least_change
    }

    /// Returns what a pod would cost if it had grown like the others. `None` if it has no peers, or has taken over the work of one, as a new
    /// leader does.
    fn expect_from_peers(&self, pod: &str, rise: &Difference) -> Option<f64> {
        let before = rise.baseline?.truncate_to_last_ms(NOW_MS);
        let peers = || self.today.pods.iter().filter(|(name, _)| *name != pod).map(|(_, levels)| levels);
        let has_handed_over = |peer: &Levels| {
            let former = peer.mean(before).unwrap_or_default();
            let loss = former - peer.mean(rise.span).unwrap_or_default();
            former >= ALIKE * rise.value && loss >= ALIKE * rise.excess()
        };
        let has_peers = peers().any(|peer| peer.mean(before).is_some() && peer.mean(rise.span).is_some());
        if !has_peers || peers().any(has_handed_over) {
            return None;
        }
        // Peers without any cost, such as pods that do not wait, have no growth factor. They have not grown either.
        let growths = Vec::from_iter(peers().filter_map(|peer| measure_growth(peer, before, rise.span)));
        Some(rise.usual * median(&growths).max(1.0))
    }

    /// Finds a pod that has cost clearly more than the others since it warmed up. Its baseline is those other pods.
    pub(super) fn find_pod_that_was_always_odd(&self) -> Option<Difference> {
        let now = self.range.truncate_to_last_ms(JITTER_MS);
        let CostliestPod { name, cost, usual } = CostliestPod::find(&self.today, now).filter(|_| !self.is_state)?;
        let levels = &self.today.pods[name];
        let life = levels.lifetime().filter(|life| life.length_ms() >= WARM_UP_MS)?;
        let span = TimeSpan::new(life.from_ms + WARM_UP_MS - JITTER_MS, self.range.until_ms).intersection(self.range);
        let first_cost = levels.mean(TimeSpan::new(span.from_ms, span.from_ms + JITTER_MS))?;

        let is_odd = cost >= find_odd_cost(usual, usual + self.least_excess_of_pod());
        if !is_odd || first_cost < ALIKE * cost || self.has_pod_with_role(life, now) {
            return None;
        }
        Some(Difference { pod: Some(name.to_owned()), ..self.describe_rise(span, None, cost, usual) })
    }

    /// Whether it is usual that one pod costs more than the others. `life` is the lifetime of the pod that does so `now`.
    fn has_pod_with_role(&self, life: TimeSpan, now: TimeSpan) -> bool {
        let had_costly_pod = |levels: &ServiceLevels, span: TimeSpan| {
            CostliestPod::find(levels, span).is_some_and(|pod| pod.cost > (1.0 + PART_MIN) * pod.usual)
        };
        let before_its_start = TimeSpan::new(life.from_ms - NOW_MS - JITTER_MS, life.from_ms - JITTER_MS);
        had_costly_pod(&self.today, before_its_start)
            || self.holds_on_earlier_days(|day| had_costly_pod(day, now))
            || self.days.is_empty() && life.length_ms() > ROLE_MS
    }
}
