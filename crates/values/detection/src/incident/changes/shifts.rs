//! Finds the functions whose cost has risen, in the mean of all pods and in single pods.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use flamelake_model::TimeRange;
use flamelake_readings::function_table::FunctionCostTable;
use flamelake_readings::topic::ProfileCategory;

use super::window::{ChangeWindow, Step, find_last_minutes};
use crate::incident::grid::{Grid, Pod, PodId};
use crate::incident::minutes::{Minutes, list_known, mean, median};
use crate::incident::watch_list::WatchList;
use crate::incident::{AWAY_MAX, CLEAR, NOTABLE};

/// A change must add this share of a pod's usual total. That is half of what a fault needs.
const SHARE_MIN: f64 = NOTABLE / 2.0;
/// The share of the detector's smallest change that a ranking needs. In CPU time, that is about 20 samples in the last minutes.
const FLOOR_SHARE: f64 = 0.2;

/// The functions that have risen in one pod, or in the mean of all pods. Their stacks show how they belong together.
#[derive(Clone, Debug)]
pub struct Shift {
    /// `None` for the whole service.
    pub pod: Option<PodId>,
    /// Whether the pod is so new that its baseline is that of the other pods.
    pub is_new_pod: bool,
    /// The calm minutes before the largest rise, and the last minutes.
    pub spans: [TimeRange; 2],
    /// The mean cost of a pod in these spans.
    pub totals: [f64; 2],
    pub(super) risen: BTreeMap<String, Step>,
    /// The smallest rise that counts.
    pub(super) least: f64,
    /// The pods that have the largest rise, if it is not the whole service.
    pub(super) pods: Vec<String>,
    /// Their share of all pods.
    pub(super) share_of_pods: f64,
}

impl Grid {
    /// Whether the service has profiles both before the alert and at its time.
    pub fn can_compare(&self, window: ChangeWindow) -> bool {
        let totals = self.average(None);
        window.has_baseline(&totals) && is_current(&totals, window)
    }

    /// Returns the time that has the last minutes of all pods.
    pub fn find_compared_time(&self, window: ChangeWindow) -> Option<TimeRange> {
        let starts = self.list_current_pods(window).map(|(_, pod)| find_last_minutes(&pod.totals).start);
        Some(self.to_span(starts.min()?..self.count_minutes()))
    }

    /// Chooses the functions that cost enough for a change. `recent` has the samples of [`Self::find_compared_time`].
    pub fn choose_watch_list(&self, window: ChangeWindow, recent: &FunctionCostTable) -> WatchList {
        let first = self.list_current_pods(window).map(|(_, pod)| find_last_minutes(&pod.totals).start).min();
        let sum: f64 = list_known(&self.add_up_pods()[first.unwrap_or_default()..]).into_iter().sum();
        WatchList::from_least_share(self, recent, self.find_least_rise(&self.average(None)) / sum)
    }

    /// Returns the shift of the whole service, and that of the pod which differs most from the others.
    pub fn list_shifts(&self, window: ChangeWindow) -> Vec<Shift> {
        let names: BTreeSet<_> = self.pods.values().flat_map(|pod| pod.functions.keys()).collect();
        let means = names.into_iter().map(|name| (name.as_str(), self.average(Some(name)))).collect();
        let service = ServiceCosts { grid: self, window, totals: self.average(None), means };
        service.find_shift(None).into_iter().chain(service.find_odd_pod()).collect()
    }

    /// Lists the pods that ran at the time of the alert, or shortly before it.
    pub(super) fn list_current_pods(&self, window: ChangeWindow) -> impl Iterator<Item = (&PodId, &Pod)> {
        self.pods.iter().filter(move |(_, pod)| is_current(&pod.totals, window))
    }

    /// Returns the mean cost of all pods in each minute: that of a function, or else the total.
    pub(super) fn average(&self, function: Option<&str>) -> Minutes {
        let mut sums = vec![(0.0, 0.0); self.count_minutes()];
        for pod in self.pods.values() {
            let costs = function.map_or(Some(&pod.totals), |function| pod.functions.get(function));
            for (minute, (sum, count)) in sums.iter_mut().enumerate().filter(|(at, _)| pod.totals[*at].is_some()) {
                *sum += costs.and_then(|costs| costs[minute]).unwrap_or_default();
                *count += 1.0;
            }
        }
        sums.into_iter().map(|(sum, count)| (count > 0.0).then(|| sum / count)).collect()
    }

    /// Returns the cost against which a rise is measured. Waits include idle threads, so they are measured against one thread.
    pub(super) fn find_scale(&self, total: f64) -> f64 {
        if self.measure.category == ProfileCategory::Waiting { total.min(1.0) } else { total }
    }

    /// Returns the smallest rise that profiles can show. Heaps swing with their collections, and short waits come in bursts, so these need
    /// as much as a fault.
    pub(super) fn find_noise_floor(&self) -> f64 {
        let is_unsteady = matches!(self.measure.category, ProfileCategory::Memory | ProfileCategory::Waiting);
        self.find_least_change() * if is_unsteady { 1.0 } else { FLOOR_SHARE }
    }

    fn find_least_rise(&self, totals: &[Option<f64>]) -> f64 {
        let usual = median(list_known(totals)).unwrap_or_default();
        self.find_noise_floor().max(SHARE_MIN * self.find_scale(usual))
    }
}

/// Whether a series reaches up to the alert. A pod that keeps restarting can be away for some minutes.
fn is_current(totals: &[Option<f64>], window: ChangeWindow) -> bool {
    let last = find_last_minutes(totals);
    !last.is_empty() && last.end + AWAY_MAX > window.find_minute_of_alert(totals.len())
}

/// The mean costs of a service's pods.
struct ServiceCosts<'a> {
    grid: &'a Grid,
    window: ChangeWindow,
    totals: Minutes,
    means: BTreeMap<&'a str, Minutes>,
}

impl ServiceCosts<'_> {
    /// Returns the costs of a function in a pod, or else its totals. A new pod inherits the past of the service.
    fn list_costs(&self, pod: Option<&Pod>, function: Option<&str>) -> Minutes {
        let of_service = function.map_or(&self.totals, |function| &self.means[function]);
        let Some(pod) = pod else { return of_service.clone() };
        let mut costs = function.map_or_else(|| pod.totals.clone(), |function| pod.list_costs(function).into_owned());
        let born = pod.life().start;
        costs[..born].copy_from_slice(&of_service[..born]);
        costs
    }

    fn find_rise(&self, pod: Option<&Pod>, function: &str, least: f64) -> Option<Step> {
        let step = self.window.find_step(&self.list_costs(pod, Some(function)), least)?;
        (step.now >= (1.0 + NOTABLE) * step.usual).then_some(step)
    }

    fn find_shift(&self, pod: Option<(&PodId, &Pod)>) -> Option<Shift> {
        let (id, pod) = pod.unzip();
        let totals = self.list_costs(pod, None);
        let least = self.grid.find_least_rise(&totals);
        let find_rise = |name: &&str| Some(((*name).to_owned(), self.find_rise(pod, name, least)?));
        let risen: BTreeMap<_, _> = self.means.keys().filter_map(find_rise).collect();
        let Range { start, end } = find_largest(&risen)?.1.baseline.clone();

        let born = pod.map_or(0, |pod| pod.life().start);
        let is_new_pod = born + 1 >= end && born > 0;
        let baseline = if is_new_pod { start..end } else { start.max(born)..end };
        let last = find_last_minutes(&totals);
        Some(Shift {
            pod: id.cloned(),
            is_new_pod,
            totals: [mean(&totals[baseline.clone()])?, self.window.measure_last_minutes(&totals)?],
            spans: [baseline, last].map(|minutes| self.grid.to_span(minutes)),
            risen,
            least,
            pods: Vec::new(),
            share_of_pods: 1.0,
        })
    }

    /// Finds the pod with the largest rise, if most other pods do not have half of it.
    fn find_odd_pod(&self) -> Option<Shift> {
        let pods: Vec<_> = self.grid.list_current_pods(self.window).collect();
        let shifts = pods.iter().filter(|_| pods.len() > 1).filter_map(|pod| self.find_shift(Some(*pod)));
        let measure = |shift: &Shift| find_largest(&shift.risen).map_or(0.0, |(_, step)| step.now - step.usual);
        let shift = shifts.max_by(|left, right| measure(left).total_cmp(&measure(right)))?;

        let (function, _) = find_largest(&shift.risen)?;
        let has_rise = |pod: &Pod| self.find_rise(Some(pod), function, measure(&shift) / CLEAR).is_some();
        let names: Vec<_> = pods.iter().filter(|(_, pod)| has_rise(pod)).map(|(id, _)| id.name.clone()).collect();
        let share_of_pods = names.len() as f64 / pods.len() as f64;
        (share_of_pods <= 0.5).then_some(Shift { pods: names, share_of_pods, ..shift })
    }
}

fn find_largest(risen: &BTreeMap<String, Step>) -> Option<(&String, &Step)> {
    risen.iter().max_by(|(_, left), (_, right)| (left.now - left.usual).total_cmp(&(right.now - right.usual)))
}
