//! Chooses the functions whose costs are read for each pod and minute.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::TimeRange;
use flamelake_readings::function_table::FunctionCostTable;

use super::grid::Grid;
use super::minutes::{list_known, lowest};
use super::{HISTORY, QUEUE_MIN, RECENT};

/// A grid has at most this many values, unless one function alone has more. That is 27 functions for 100 pods.
const VALUES_MAX: usize = 500_000;

/// The functions that cost enough to be the cause of an incident, each with its share of the service's recent cost.
#[derive(Debug)]
pub struct WatchList {
    shares: BTreeMap<String, f64>,
    length_max: usize,
}

impl Grid {
    /// Lowers the `least` cost that is worth watching to the size of a queue.
    fn include_queues(&self, least: f64) -> f64 {
        if self.measure.counts_threads() { least.min(QUEUE_MIN) } else { least }
    }

    /// Returns the time with the last `minutes` that have profiles. `None` if no running pod costs enough for an incident.
    pub fn find_recent_time(&self, minutes: usize) -> Option<TimeRange> {
        let running = self.pods.values().filter(|pod| pod.is_judged());
        let ends = running.filter_map(|pod| {
            let end = pod.working_life().end;
            (pod.totals[end.checked_sub(1)?]? >= self.include_queues(self.find_least_change())).then_some(end)
        });
        Some(self.to_span(ends.min()?.saturating_sub(minutes)..self.count_minutes()))
    }
}

impl WatchList {
    /// `recent` has the samples of [`Grid::find_recent_time`].
    pub fn new(grid: &Grid, recent: &FunctionCostTable) -> Self {
        // The table reaches back to the first pod that has stopped, so its later minutes dilute what that pod did last.
        let stops = grid.pods.values().filter_map(|pod| pod.stop);
        let minutes = RECENT + stops.map(|stop| grid.count_minutes() - stop.minute).max().unwrap_or_default();
        let highest = list_known(&grid.add_up_pods()).into_iter().rev().take(minutes).fold(0.0, f64::max);
        let total = highest * minutes as f64 / RECENT as f64;
        let of_pods: Vec<_> = grid.pods.values().map(|pod| lowest(&list_known(&pod.totals))).collect();
        let least = grid.include_queues(grid.find_least_excess(lowest(&of_pods), 1.0));
        Self::from_least_share(grid, recent, least / total)
    }

    /// Lists the functions that have at least the share `least` of the `recent` samples.
    pub(super) fn from_least_share(grid: &Grid, recent: &FunctionCostTable, least: f64) -> Self {
        let large = recent.list_total_shares().filter(|(_, share)| *share >= least);
        Self {
            shares: large.map(|(function, share)| (function.to_owned(), share)).collect(),
            length_max: (VALUES_MAX / HISTORY / grid.count_pods().max(1)).max(1),
        }
    }

    /// Whether the grid has no room for all these functions.
    pub fn is_too_long(&self) -> bool {
        self.shares.len() > self.length_max
    }

    /// Keeps the functions whose share has grown most over that in the whole `history`.
    pub fn shorten(&mut self, history: &FunctionCostTable) {
        let earlier: BTreeMap<_, _> =
            history.list_total_shares().filter(|(name, _)| self.shares.contains_key(*name)).collect();
        // The gain is weighted by the relative gain, or else the noise of large callers would hide a new function in one of many pods.
        let weigh = |(function, share): &(String, f64)| {
            let gain = share - earlier.get(function.as_str()).copied().unwrap_or_default();
            gain * gain.abs() / share
        };
        let mut ranked: Vec<_> = std::mem::take(&mut self.shares).into_iter().collect();
        ranked.sort_by(|left, right| weigh(right).total_cmp(&weigh(left)));
        self.shares = ranked.into_iter().take(self.length_max).collect();
    }

    /// Returns the names of the functions.
    pub fn into_names(self) -> BTreeSet<String> {
        self.shares.into_keys().collect()
    }
}
