//! Decides whether a fault in some code is proved to do harm (docs/design/overview.md#harm). Restarts prove their own.
//!
//! Each proof needs a size, so that a small fault does not page, and a ratio, so that a large healthy service does not either.

use flamelake_model::{HOUR_MS, MINUTE_MS};
use flamelake_readings::topic::ProfileCategory;

use super::grid::{Pod, PodInterval};
use super::minutes::{highest, list_known};
use super::verdict::{Symptom, Verdict};
use super::{FILLING, MOST, RECENT};
use crate::finding::Harm;

/// A climb is judged by what it will add within this time.
const SOON_MS: i64 = 3 * HOUR_MS;
/// A few minutes say little about hours. So a short climb is continued only for this multiple of its length, as one of [`FILLING`] minutes is.
const FORESIGHT: f64 = SOON_MS as f64 / (FILLING as i64 * MINUTE_MS) as f64;
/// This much more memory ends a small pod. Profiles do not show the real limit.
const FATAL_BYTES: f64 = (512 << 20) as f64;
/// This many more goroutines hold about as much, with their stacks and buffers.
const FATAL_GOROUTINES: f64 = 10_000.0;
/// A settled pod whose total has grown by this factor is not filling a cache.
const SWOLLEN: f64 = 3.0;
/// The collector of an idle pod can have most of very little. At this many cores, it keeps a thread from other work.
const COLLECTOR_CORES_MIN: f64 = 0.5;

/// What is known besides a verdict.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HarmSigns {
    /// Whether the verdict is about a queue.
    is_queue: bool,
    /// For how many minutes the process had run before the onset.
    age_at_onset: usize,
    /// For how many minutes the trouble has lasted in this process.
    minutes: usize,
    /// The pod's newest total, if that has risen in each minute since the onset and does not level off.
    climbing_total: Option<f64>,
    /// Whether the pod's last collections have left its heap full.
    is_heap_full: bool,
}

impl HarmSigns {
    /// Collects the signs of a trouble that began in a `pod` in the minute `onset`.
    pub(super) fn new(pod: &Pod, onset: usize, is_queue: bool) -> Self {
        let life = pod.working_life();
        let totals = list_known(&pod.totals[onset.saturating_sub(RECENT - 1).min(life.end)..life.end]);
        let steps: Vec<_> = totals.windows(2).map(|pair| pair[1] - pair[0]).collect();
        // A rise is dated from its middle, so the minutes before its onset are part of the climb.
        let keeps_pace = |step: &f64| *step >= (1.0 - MOST) * highest(&steps);
        let is_climbing = steps.len() > RECENT && steps.iter().rev().take(RECENT + 1).all(keeps_pace);
        // A new process fills its caches again. In its first minutes, the profiles still describe the old one.
        let settled = life.start..life.end.saturating_sub(RECENT);
        let start = settled.rev().find(|minute| pod.gaps[*minute].is_new_process).unwrap_or(life.start);
        Self {
            is_queue,
            age_at_onset: onset.saturating_sub(start),
            minutes: life.end.saturating_sub(onset.max(start)),
            climbing_total: totals.last().copied().filter(|_| is_climbing),
            is_heap_full: pod.has_full_heap(life.end.saturating_sub(RECENT)..life.end),
        }
    }

    /// Whether the pod's total still grows at its full pace. More work would only raise its level.
    pub(super) fn keeps_climbing(self) -> bool {
        self.climbing_total.is_some()
    }

    pub(super) fn find_harm(self, verdict: &Verdict) -> Option<Harm> {
        let (_, [before, now]) = verdict.compared.as_ref().filter(|_| verdict.kind().is_fault())?;
        let runs_out = |fatal: f64| self.is_running_out(verdict, [before, now], fatal).then_some(Harm::Exhaustion);
        match verdict.measure.category {
            _ if self.is_queue => Some(Harm::PileUp),
            ProfileCategory::Goroutines => runs_out(FATAL_GOROUTINES),
            ProfileCategory::Memory if verdict.measure.unit == "bytes" => runs_out(FATAL_BYTES),
            ProfileCategory::Cpu if verdict.cause.is_collector => {
                let takes_most = verdict.now >= COLLECTOR_CORES_MIN.max(now.total / 2.0);
                (takes_most || self.is_heap_full).then_some(Harm::Exhaustion)
            }
            _ => None,
        }
    }

    /// Whether a climb has outlasted any cache, and will soon add a `fatal` amount and as much as a healthy pod holds.
    fn is_running_out(self, verdict: &Verdict, [before, now]: [&PodInterval; 2], fatal: f64) -> bool {
        let length_ms = verdict.span.length_ms();
        let is_swollen = self.age_at_onset >= FILLING && now.total >= SWOLLEN * before.total;
        let (is_unbounded, added_soon) = match (verdict.symptom, self.climbing_total) {
            (Symptom::Climb, _) => {
                let has_lasted = self.minutes >= FILLING;
                (has_lasted || is_swollen, (now.total - before.total) * SOON_MS as f64 / length_ms as f64)
            }
            // A fast leak can end the pod before it passes the test for a climb.
            (Symptom::Rise, Some(total)) => (is_swollen, (total - before.total) * FORESIGHT),
            _ => return false,
        };
        is_unbounded && added_soon >= fatal.max(before.total)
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
            HarmSigns { age_at_onset, minutes, ..HarmSigns::default() }.find_harm(&verdict)
        };
        assert_eq!(find(0, 40, [100, 500]), Some(Harm::Exhaustion));
        assert_eq!(find(100, 12, [100, 500]), Some(Harm::Exhaustion));
        assert_eq!(find(0, 12, [100, 500]), None, "a new pod may fill a cache");
        assert_eq!(find(100, 60, [20, 80]), None, "small");
        assert_eq!(find(100, 120, [4000, 5000]), None, "slow for its size");
    }

    #[test]
    fn a_rise_is_exhaustion_while_it_keeps_a_fast_pace() {
        let find = |mebibytes: &[f64]| {
            let size = |minute: f64| *mebibytes.iter().rev().nth((-1.0 - minute) as usize).unwrap_or(&20.0);
            let mut grid = draw_grid(ProfileCategory::Memory, |minute| size(minute) * f64::from(1 << 20));
            grid.measure.unit = "bytes".to_owned();
            let (id, pod) = grid.pods.first_key_value().unwrap();
            let onset = HISTORY - RECENT;
            let intervals = [0..100, onset..HISTORY].map(|minutes| grid.to_interval(id, minutes).unwrap());
            let compared = Some((Baseline::Past, intervals));
            HarmSigns::new(pod, onset, false)
                .find_harm(&Verdict { compared, ..Verdict::new(Symptom::Rise, &grid, onset) })
        };
        assert_eq!(find(&[60.0, 100.0, 140.0, 180.0]), Some(Harm::Exhaustion));
        assert_eq!(find(&[400.0, 401.0, 402.0]), None, "one step");
        assert_eq!(find(&[200.0, 300.0, 350.0, 375.0]), None, "a cache levels off");
        assert_eq!(find(&[40.0, 60.0, 80.0, 100.0]), None, "small");
    }
}
