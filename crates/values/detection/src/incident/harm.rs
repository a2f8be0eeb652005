//! Decides whether a fault in some code is proved to do harm (docs/design/overview.md#harm). Restarts prove their own.
//!
//! Each proof needs a size, so that a small fault does not page, and a ratio, so that a large healthy service does not either.

use flamelake_model::{HOUR_MS, MINUTE_MS};
use flamelake_readings::topic::ProfileCategory;

use super::grid::PodInterval;
use super::verdict::{Symptom, Verdict};
use super::{AS_NEW, FILLING};
use crate::finding::Harm;

/// This many waiting requests are a queue. Most pools have ten connections by default.
const QUEUE_MIN: f64 = 10.0;
/// A climb is judged by what it will add within this time.
const SOON_MS: i64 = 3 * HOUR_MS;
/// This much more memory ends a small pod. Profiles do not show the real limit.
const FATAL_BYTES: f64 = (512 << 20) as f64;
/// This many more goroutines hold about as much, with their stacks and buffers.
const FATAL_GOROUTINES: f64 = 10_000.0;
/// A settled pod whose total has grown by this factor is not filling a cache.
const SWOLLEN: f64 = 3.0;
/// The collector of an idle pod can have most of very little. At this many cores, it keeps a thread from other work.
const COLLECTOR_CORES_MIN: f64 = 0.5;

/// What the stacks show besides a verdict.
#[derive(Clone, Copy, Debug)]
pub(super) struct HarmSigns {
    /// The cost of the code with the largest excess, before and now. Beside the holder of a pool, it has those who wait for the pool.
    pub(super) costs: [f64; 2],
    /// Whether that code serves requests.
    pub(super) is_in_requests: bool,
    /// For how many minutes the pod had run before the onset.
    pub(super) age_at_onset: usize,
}

impl HarmSigns {
    pub(super) fn find_harm(self, verdict: &Verdict) -> Option<Harm> {
        let (_, [before, now]) = verdict.compared.as_ref().filter(|_| verdict.kind().is_fault())?;
        let runs_out = |fatal: f64| self.is_running_out(verdict, [before, now], fatal).then_some(Harm::Exhaustion);
        match verdict.measure.category {
            ProfileCategory::Waiting | ProfileCategory::Goroutines if self.is_queue(verdict) => Some(Harm::PileUp),
            ProfileCategory::Goroutines => runs_out(FATAL_GOROUTINES),
            ProfileCategory::Memory if verdict.measure.unit == "bytes" => runs_out(FATAL_BYTES),
            ProfileCategory::Cpu if verdict.cause.is_collector => {
                (verdict.now >= COLLECTOR_CORES_MIN.max(now.total / 2.0)).then_some(Harm::Exhaustion)
            }
            _ => None,
        }
    }

    fn is_queue(self, verdict: &Verdict) -> bool {
        // Other units count how often threads have waited, and not how many wait.
        let counts_requests =
            verdict.measure.unit == "seconds/s" || verdict.measure.category == ProfileCategory::Goroutines;
        let [before, now] = self.costs;
        counts_requests && self.is_in_requests && now >= QUEUE_MIN.max(AS_NEW * verdict.work.max(1.0) * before)
    }

    /// Whether a climb has outlasted any cache, and will soon add a `fatal` amount and as much as a healthy pod holds.
    fn is_running_out(self, verdict: &Verdict, [before, now]: [&PodInterval; 2], fatal: f64) -> bool {
        let length_ms = verdict.span.length_ms();
        let is_unbounded = length_ms >= FILLING as i64 * MINUTE_MS
            || self.age_at_onset >= FILLING && now.total >= SWOLLEN * before.total;
        let added_soon = (now.total - before.total) * SOON_MS as f64 / length_ms as f64;
        verdict.symptom == Symptom::Climb && is_unbounded && added_soon >= fatal.max(before.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incident::HISTORY;
    use crate::incident::tests::draw_grid;
    use crate::incident::verdict::Baseline;

    #[test]
    fn a_climb_is_exhaustion_if_it_is_fast_large_and_no_cache() {
        let find = |age_at_onset: usize, minutes: usize, mebibytes: [u32; 2]| {
            let mut grid = draw_grid(ProfileCategory::Memory, |_| 1.0);
            grid.measure.unit = "bytes".to_owned();
            let costs = mebibytes.map(|size| f64::from(size) * f64::from(1 << 20));
            let compared = Some((Baseline::Past, costs.map(|total| PodInterval { total, ..PodInterval::default() })));
            let verdict = Verdict { compared, ..Verdict::new(Symptom::Climb, &grid, HISTORY - minutes) };
            HarmSigns { costs, is_in_requests: true, age_at_onset }.find_harm(&verdict)
        };
        assert_eq!(find(0, 40, [100, 500]), Some(Harm::Exhaustion));
        assert_eq!(find(100, 12, [100, 500]), Some(Harm::Exhaustion));
        assert_eq!(find(0, 12, [100, 500]), None, "a new pod may fill a cache");
        assert_eq!(find(100, 60, [20, 80]), None, "small");
        assert_eq!(find(100, 120, [4000, 5000]), None, "slow for its size");
    }
}
