//! Finds a function whose memory or goroutines keep climbing. A slow leak takes too long to pass the test for a rise.

use flamelake_model::MINUTE_MS;

use super::grid::Pod;
use super::minutes::{highest, list_known, median};
use super::rise::{FunctionHistory, Reference, Rise};
use super::{CLIMB_WINDOWS, FILLING, HUGE, NOTABLE, RECENT, RISE, YOUNG};
use crate::climb::{Climb, PARTS, levels_off, measure_jitter};

impl FunctionHistory<'_> {
    /// Tests the snapshots of one pod: for a climb, or else for a rise.
    pub(super) fn find_growth(&self, pod: &Pod, costs: &[Option<f64>]) -> Option<Rise> {
        let climb = self.find_climb(pod, costs).filter(|climb| !self.is_usual_climb(pod, climb));
        climb.or_else(|| self.find_rise(pod, costs).filter(|rise| !has_filled(pod, costs, rise)))
    }

    /// Finds a climb that goes on at the end of the pod's life.
    fn find_climb(&self, pod: &Pod, costs: &[Option<f64>]) -> Option<Rise> {
        let life = pod.life();
        CLIMB_WINDOWS.into_iter().find_map(|length| {
            let window = life.end.saturating_sub(length).max(life.start)..life.end;
            let values = list_known(&costs[window.clone()]);
            let climb = Climb::measure(&values, measure_jitter(&values));
            let usual = climb.first_floor()?;
            let level = *values.last()?;
            let total = *list_known(&pod.totals[window.clone()]).first()?;
            let is_cache = levels_off([(&climb, window.len() as i64 * MINUTE_MS)], FILLING as i64 * MINUTE_MS);
            if is_cache || !climb.keeps_rising(self.least.max(NOTABLE * total)) {
                return None;
            }
            let low = usual + climb.rise() / HUGE;
            let last_low = window.clone().rfind(|minute| costs[*minute].is_some_and(|cost| cost <= low))?;
            // At a steady pace, the climb up to `low` has taken this long.
            let early = ((window.end - last_low) as f64 / HUGE).round() as usize;
            let onset = last_low.saturating_sub(early).max(window.start);
            // A heap between two collections also climbs, but not for long, and not higher than it did before.
            let earlier = highest(&list_known(&costs[..onset]));
            let is_tooth = (life.end - onset) as f64 <= RISE * FILLING as f64 && level <= (1.0 + NOTABLE) * earlier;
            let calm = window.start..window.start + window.len().div_ceil(PARTS);
            (!is_tooth).then_some(Rise { reference: Reference::Climb, calm, onset, usual, level })
        })
    }

    /// Whether the pod only fills up to what older pods or earlier days had. That does not count if those pods never stopped climbing.
    fn is_usual_climb(&self, pod: &Pod, climb: &Rise) -> bool {
        let born = pod.life().start;
        let is_older = |other: &Pod| other.life().start + YOUNG <= born && other.life().len() >= YOUNG;
        let older = Vec::from_iter(self.pods.iter().filter(|(_, other, _)| is_older(other)).take(YOUNG));
        let settled = older.iter().filter(|(_, other, costs)| self.find_climb(other, costs).is_none());
        let peaks = Vec::from_iter(settled.map(|(.., costs)| highest(&list_known(costs))));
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
