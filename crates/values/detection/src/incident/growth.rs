//! Finds a function whose memory or goroutines keep climbing. A slow leak takes too long to pass the test for a rise.

use flamelake_model::MINUTE_MS;

use super::grid::Pod;
use super::minutes::{highest, list_known, median};
use super::rise::{FunctionHistory, Reference, Rise};
use super::{FILLING, HISTORY, NOTABLE, RECENT, RISE, STEADY};
use crate::climb::{Climb, PARTS, levels_off, measure_jitter};

/// The last minutes in which a climb is looked for, the longest time first.
const CLIMB_WINDOWS: [usize; 4] = [HISTORY, 60, 30, 15];
/// A climb stands out from the noise once it has made this share of its rise. Its onset is counted back from there.
const ONSET_SHARE: f64 = 0.1;
/// Even a large and quiet heap is collected within this many minutes.
const TOOTH_MAX: usize = 45;
/// This many older pods are enough to show what a settled one holds.
const OLDER_PODS_MAX: usize = 10;

impl FunctionHistory<'_> {
    /// Tests the snapshots of one pod: for a climb, or else for a rise.
    pub(super) fn find_growth(&self, pod: &Pod, costs: &[Option<f64>]) -> Option<Rise> {
        let climb = self.find_climb(pod, costs).filter(|climb| !self.is_usual_climb(pod, climb));
        let is_news = |rise: &Rise| self.may_be_queue(rise) || !has_filled(pod, costs, rise);
        climb.or_else(|| self.find_rise(pod, costs).filter(is_news))
    }

    /// Finds a climb that goes on at the end of the pod's life.
    fn find_climb(&self, pod: &Pod, costs: &[Option<f64>]) -> Option<Rise> {
        let life = pod.working_life();
        CLIMB_WINDOWS.into_iter().find_map(|length| {
            let window = life.end.saturating_sub(length).max(life.start)..life.end;
            let values = list_known(&costs[window.clone()]);
            let climb = Climb::measure(&values, measure_jitter(&values));
            let usual = climb.first_floor()?;
            let level = *values.last()?;
            let total = *list_known(&pod.totals[window.clone()]).first()?;
            let is_cache = levels_off([(&climb, window.len() as i64 * MINUTE_MS)], FILLING as i64 * MINUTE_MS);
            if is_cache || climb.measured_rise() < self.least || !climb.keeps_rising(self.least.max(NOTABLE * total)) {
                return None;
            }
            let low = usual + climb.rise() * ONSET_SHARE;
            let last_low = window.clone().rfind(|minute| costs[*minute].is_some_and(|cost| cost <= low))?;
            // At a steady pace, the climb up to `low` has taken this long.
            let early = ((window.end - last_low) as f64 * ONSET_SHARE).round() as usize;
            let onset = last_low.saturating_sub(early).max(window.start);
            // A heap between two collections also climbs, but not for long, and not higher than it did before.
            let earlier = highest(&list_known(&costs[..onset]));
            let is_tooth = life.end - onset <= TOOTH_MAX && level <= (1.0 + NOTABLE) * earlier;
            let calm = window.start..window.start + window.len().div_ceil(PARTS);
            (!is_tooth).then_some(Rise { reference: Reference::Climb, calm, onset, usual, level })
        })
    }

    /// Whether the pod only fills up to what older pods or earlier days had. That does not count if those pods never stopped climbing.
    fn is_usual_climb(&self, pod: &Pod, climb: &Rise) -> bool {
        let born = pod.life().start;
        let is_older = |other: &Pod| other.life().start + STEADY <= born && other.life().len() >= STEADY;
        let older: Vec<_> = self.pods.iter().filter(|(_, other, _)| is_older(other)).take(OLDER_PODS_MAX).collect();
        let settled = older.iter().filter(|(_, other, costs)| self.find_climb(other, costs).is_none());
        let peaks: Vec<_> = settled.map(|(.., costs)| highest(&list_known(costs))).collect();
        if !older.is_empty() && 2 * peaks.len() <= older.len() {
            return false;
        }
        median(peaks).is_some_and(|peak| climb.level <= (1.0 + NOTABLE) * peak) || self.came_on_earlier_days(climb)
    }
}

/// Whether the pod was still filling up in the minutes that a rise takes as its baseline.
fn has_filled(pod: &Pod, costs: &[Option<f64>], rise: &Rise) -> bool {
    let first = costs.iter().flatten().next().copied().unwrap_or_default();
    let age = rise.onset.saturating_sub(pod.life().start);
    (RECENT..FILLING).contains(&age) && rise.calm.start == pod.life().start && RISE * first < rise.usual
}
