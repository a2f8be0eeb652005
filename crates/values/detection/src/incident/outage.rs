//! Finds a service that has stopped: it sends nothing, or does almost nothing.

use flamelake_comparison::judge::noise::quantile;

use super::grid::{Grid, Pod};
use super::minutes::{highest, is_daily, is_most, list_known, list_runs, median};
use super::verdict::{Symptom, Verdict};
use super::{AWAY_MAX, FALL, MOST, RECENT, REPEATS, STEADY};

/// This quantile of the minutes still shows a working service when it has been down for most of the history.
const BUSY_QUANTILE: f64 = 0.9;

/// The time for which a service has run steadily.
struct SteadyRun {
    /// The cost of all pods.
    usual: f64,
    /// The minute after the last active one.
    end: usize,
}

impl Grid {
    /// Returns `None` for a service that is meant to pause, such as a job.
    fn find_steady_run(&self) -> Option<SteadyRun> {
        let totals = self.add_up_pods();
        let peak = quantile(list_known(&totals), BUSY_QUANTILE);
        // An incident is not part of the usual, so the level is the median of the time up to the last busy minute.
        let last_busy = totals.iter().rposition(|total| total.is_some_and(|it| it >= peak / FALL));
        let busy = median(list_known(&totals[..last_busy.map_or(0, |last| last + 1)])).unwrap_or_default();
        // A nearly idle service often has no samples, so only its profiles show that it runs.
        let is_active =
            |minute: usize, least: f64| self.is_profiled(minute) && totals[minute].is_none_or(|it| it >= least);
        let find_run = |least: f64| {
            let runs = list_runs((0..totals.len()).map(|minute| is_active(minute, least)));
            let long = runs.iter().filter(|run| run.len() >= STEADY);
            let end = runs.last()?.end;
            let is_steady = is_most(long.clone().map(|run| run.len()).sum(), end - runs.first()?.start);
            let usual = median(long.flat_map(|run| list_known(&totals[run.clone()])));
            is_steady.then_some(SteadyRun { usual: usual?, end })
        };
        let was_busy_first = |_: &SteadyRun| {
            let first = totals[self.find_first_minute()..].iter().take(STEADY).flatten().copied();
            quantile(first, MOST) >= busy / FALL
        };
        let of_work = find_run(busy / FALL).filter(|run| run.usual >= self.find_least_change()).filter(was_busy_first);
        of_work.or_else(|| find_run(0.0).filter(|_| !self.skips_idle_time()))
    }

    fn has_stopped(&self, run: &SteadyRun) -> bool {
        self.is_overdue(run.end)
    }

    /// Whether profiles of the time since `minute` should have arrived by now. A profile of ten minutes arrives ten minutes after its start.
    fn is_overdue(&self, minute: usize) -> bool {
        let list_intervals = |pod: &Pod| {
            let starts: Vec<_> = (0..pod.totals.len()).filter(|minute| pod.totals[*minute].is_some()).collect();
            starts.windows(2).map(|pair| (pair[1] - pair[0]) as f64).collect::<Vec<_>>()
        };
        let interval = median(self.pods.values().flat_map(list_intervals)).unwrap_or(1.0) as usize;
        let excused = self.suppression_hints.count_dropped_max().saturating_add(interval - 1);
        (minute + RECENT).saturating_add(excused) <= self.count_minutes()
    }

    fn find_recent_cost(&self) -> f64 {
        highest(&list_known(&self.add_up_pods()[self.count_minutes().saturating_sub(RECENT)..]))
    }

    /// Whether the last minutes justify reading the history of earlier days for [`find_stop`]. `days` have a few of their minutes.
    pub fn may_have_stopped(&self, days: &[Self]) -> bool {
        let was_busier =
            |day: &Self| median(list_known(&day.add_up_pods())).is_some_and(|it| it > FALL * self.find_recent_cost());
        self.find_steady_run().is_some_and(|run| self.has_stopped(&run)) || days.iter().any(was_busier)
    }

    /// Whether a pod lacks profiles in the last minutes.
    pub(super) fn has_recent_gaps(&self) -> bool {
        let first = self.count_minutes().saturating_sub(AWAY_MAX);
        let has_gap = |flags: &[bool]| flags[first..].iter().rev().skip(1).any(|is_profiled| !is_profiled);
        self.pods.values().any(|pod| has_gap(&pod.is_profiled) && self.shows_gaps(pod))
    }
}

/// Finds a silence or a fall in the service's main kind of measurement. `others` are its other kinds, and `days` have the same hours
/// of earlier days.
pub fn find_stop(today: &Grid, others: &[Grid], days: &[Grid]) -> Option<Verdict> {
    let running: Vec<_> =
        days.iter().filter_map(|day| day.find_steady_run().filter(|run| !day.has_stopped(run))).collect();
    let is_job = days.iter().chain([today]).any(|day| day.suppression_hints.is_job);
    // If the last profiles are those of yesterday's stop, the service was shut down.
    let is_retired = today.pods.is_empty()
        && days.first().is_some_and(|day| day.find_steady_run().is_some_and(|run| day.has_stopped(&run)));
    if is_job || is_retired || is_daily(days.len() - running.len(), days.len()) {
        return None;
    }
    let now = today.find_recent_cost();
    let mut last_minutes = (0..today.count_minutes()).rev().take(RECENT - 1);
    let is_silent = !last_minutes.any(|minute| others.iter().chain([today]).any(|kind| kind.is_profiled(minute)));
    let symptom = if is_silent { Symptom::Silence } else { Symptom::Fall };
    if let Some(run) = today.find_steady_run().filter(|run| today.has_stopped(run)) {
        return Some(Verdict { before: run.usual, now, ..Verdict::new(symptom, today, run.end) });
    }

    // The stop is older than the history. A single busier day may have had an incident.
    let before = running.iter().map(|run| run.usual).reduce(f64::min)?;
    let has_fallen = running.len() >= REPEATS && before >= today.find_least_change().max(FALL * now);
    let last_busy =
        today.add_up_pods().iter().rposition(|total| total.is_some_and(|it| is_silent || FALL * it > before));
    let onset = last_busy.map_or(if is_silent { 0 } else { today.find_first_minute() }, |minute| minute + 1);
    let measure = days.first()?.measure.clone();
    let may_be_idle = days.iter().any(|day| day.suppression_hints.skips_idle_time);
    let is_onset_known = last_busy.is_some();
    let verdict = Verdict { before, now, measure, may_be_idle, is_onset_known, ..Verdict::new(symptom, today, onset) };
    ((is_silent || has_fallen) && today.is_overdue(onset)).then_some(verdict)
}
