//! The test: finds a function whose recent cost is well above its earlier minutes, the pod's peers, or earlier days.

use std::borrow::Cow;
use std::ops::Range;

use flamelake_comparison::judge::noise::quantile;

use super::grid::{Grid, Pod, PodId};
use super::minutes::{Minutes, is_daily, is_most, list_known, list_runs, lowest, median, median_with, smooth};
use super::{DAILY_SHIFT, HISTORY, MOST, QUEUE_MIN, RECENT, REPEATS, RISE, STEADY, is_crowd};
use crate::peers::{find_odd_cost, find_usual_cost};

/// An earlier episode excuses this one only if it had this share of its length.
const ALIKE_LENGTH: f64 = 0.5;
/// By how much a function must exceed an earlier day. Days differ more than the hours of one day do.
const ABOVE_OTHER_DAY: f64 = 2.0;

/// What a function's recent cost exceeds. The variants are in the order in which they are judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reference {
    /// The start of a steady climb.
    Climb,
    Past,
    Peers,
    /// The earlier day with this index.
    Day(usize),
}

/// A function whose cost in one pod is unusually high.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rise {
    pub(super) reference: Reference,
    /// The minutes of the reference in which the cost was usual.
    pub(super) calm: Range<usize>,
    pub(super) onset: usize,
    pub(super) usual: f64,
    /// The lowest of the recent costs.
    pub(super) level: f64,
}

impl Rise {
    pub(super) fn excess(&self) -> f64 {
        self.level - self.usual
    }
}

/// A pod with the costs of one function.
type PodCosts<'a> = (&'a PodId, &'a Pod, Cow<'a, [Option<f64>]>);

/// One function in all pods of one location.
pub(super) struct FunctionHistory<'a> {
    pub(super) pods: Vec<PodCosts<'a>>,
    /// For each minute, the median of the pods that ran.
    typical: Minutes,
    /// The highest cost of any pod at about this time, for each earlier day that has profiles. It comes with the day's index.
    peaks: Vec<(usize, f64)>,
    /// For how many minutes a cost must have been high.
    lasting: usize,
    pub(super) least: f64,
    /// Whether a queue is a rise too, which can be less than `least`.
    counts_threads: bool,
}

impl<'a> FunctionHistory<'a> {
    pub(super) fn new(function: &str, location: &[String], today: &'a Grid, days: &'a [Grid], lasting: usize) -> Self {
        let list_pods = |grid: &'a Grid| {
            let peers = grid.pods.iter().filter(|(id, _)| id.location == location);
            peers.map(|(id, pod)| (id, pod, pod.list_costs(function))).collect::<Vec<_>>()
        };
        let find_peak = |(index, day): (usize, &'a Grid)| {
            let costs = list_pods(day).into_iter().flat_map(|(.., costs)| smooth(&list_known(&costs), lasting));
            Some((index, costs.reduce(f64::max)?))
        };
        let pods = list_pods(today);
        let mut buffer = Vec::new();
        let find_typical = |minute: usize| median_with(&mut buffer, list_costs_in(&pods, minute));
        let typical = (0..today.count_minutes()).map(find_typical).collect();
        let peaks = days.iter().enumerate().filter_map(find_peak).collect();
        let counts_threads = today.measure.counts_threads();
        Self { pods, typical, peaks, lasting, least: today.find_least_change(), counts_threads }
    }

    /// Tests the `costs` of one pod.
    pub(super) fn find_rise(&self, pod: &Pod, costs: &[Option<f64>]) -> Option<Rise> {
        let known = list_known(costs);
        let level = lowest(&known[known.len().checked_sub(self.lasting)?..]);
        if level < self.least && !(self.counts_threads && level >= QUEUE_MIN) {
            return None;
        }
        let life = pod.working_life();
        // A pod inherits the past of those before it, so a release needs no rule of its own.
        let inherited = [&self.typical[..life.start], &costs[life.start..]].concat();
        self.compare_with_past(&inherited, level)
            .or_else(|| self.compare_with_peers(costs, life, level))
            .or_else(|| self.compare_with_days(&inherited, level))
            .filter(|rise| rise.excess() >= self.least || self.may_be_queue(rise))
    }

    /// Whether the rise is large enough for a queue. Only the stacks show whether it is one.
    pub(super) fn may_be_queue(&self, rise: &Rise) -> bool {
        self.counts_threads && is_crowd(rise.usual, rise.level)
    }

    /// Whether a rise recurs in the service. This is false for a climb, because the search for climbs already skips the usual ones.
    pub(super) fn is_usual(&self, rise: &Rise) -> bool {
        match rise.reference {
            Reference::Climb => false,
            Reference::Past => self.came_on_earlier_days(rise) || self.recurs(rise),
            Reference::Peers | Reference::Day(_) => self.came_on_earlier_days(rise),
        }
    }

    fn compare_with_past(&self, costs: &[Option<f64>], level: f64) -> Option<Rise> {
        let minutes: Vec<_> = (0..costs.len()).filter(|minute| costs[*minute].is_some()).collect();
        let values = smooth(&list_known(costs), self.lasting);
        let high = f64::midpoint(lowest(&values), level);
        let calm_runs = list_runs(values.iter().map(|value| *value < high));
        // A shorter dip does not end an episode.
        let onset = calm_runs.iter().rfind(|run| run.len() >= RECENT)?.end;
        let calm = calm_runs.into_iter().max_by_key(Range::len)?;
        let earlier = values[..onset].iter().copied();
        let rise = Rise {
            reference: Reference::Past,
            calm: minutes[calm.start]..minutes[calm.end - 1] + 1,
            onset: *minutes.get(onset)?,
            usual: median(earlier.clone())?,
            level,
        };
        (level >= RISE * quantile(earlier, MOST)).then_some(rise)
    }

    /// Whether episodes like this one recur in any pod. Also true if some pod has had this cost most of the time, as an elected leader
    /// does.
    fn recurs(&self, rise: &Rise) -> bool {
        let highest = (0..rise.onset).filter_map(|minute| list_costs_in(&self.pods, minute).reduce(f64::max));
        let peaks = smooth(&highest.into_iter().collect::<Vec<_>>(), self.lasting);
        let is_high: Vec<_> = peaks.iter().map(|peak| *peak >= f64::midpoint(rise.usual, rise.level)).collect();
        let episodes = list_runs(is_high.iter().copied());
        if is_most(episodes.iter().map(Range::len).sum(), peaks.len()) {
            return true;
        }
        let length = self.typical[rise.onset..].iter().flatten().count();
        let alike =
            episodes.iter().filter(|run| run.end < peaks.len() && run.len() as f64 >= ALIKE_LENGTH * length as f64);
        // Trouble that comes and goes also repeats itself, but only after a long calm time.
        let was_calm = episodes.first().is_some_and(|first| is_most(first.start, peaks.len()));
        alike.count() >= REPEATS && !was_calm
    }

    /// Finds a pod that has cost more than its peers since it started. If earlier days have no profiles and this has lasted for most of the
    /// history, the pod is assumed to have a different role.
    fn compare_with_peers(&self, costs: &[Option<f64>], life: Range<usize>, level: f64) -> Option<Rise> {
        // Pods that send seldom do so in different minutes.
        let find_newest = |costs: &[Option<f64>]| costs.iter().rev().take(RECENT).find_map(|cost| *cost);
        let find_usual =
            |minute: usize| find_usual_cost(self.pods.iter().filter_map(|(.., costs)| find_newest(&costs[..=minute])));
        let is_odd = |cost: f64, usual: f64| cost >= find_odd_cost(usual, self.least);
        let usual = find_usual(life.end - 1).filter(|usual| is_odd(level, *usual))?;
        let mut pairs = life.clone().filter_map(|minute| costs[minute].zip(find_usual(minute)));
        let warm_minutes = life.len().checked_sub(STEADY)?;
        let has_role = self.peaks.is_empty() && is_most(warm_minutes, HISTORY);
        let rise = Rise { reference: Reference::Peers, onset: life.start, calm: life, usual, level };
        (!has_role && pairs.all(|(cost, usual)| is_odd(cost, usual))).then_some(rise)
    }

    /// Finds an incident that is older than the history.
    fn compare_with_days(&self, costs: &[Option<f64>], level: f64) -> Option<Rise> {
        let calm_days = self.peaks.iter().filter(|(_, peak)| level >= ABOVE_OTHER_DAY * peak);
        let (day, usual) = *calm_days.min_by(|left, right| right.1.total_cmp(&left.1))?;
        let is_high = |cost: &Option<f64>| cost.is_some_and(|cost| cost >= f64::midpoint(usual, level));
        let onset = costs.iter().position(is_high)?;
        Some(Rise { reference: Reference::Day(day), calm: 0..2 * DAILY_SHIFT, onset, usual, level })
    }

    pub(super) fn came_on_earlier_days(&self, rise: &Rise) -> bool {
        let alike = self.peaks.iter().filter(|(_, peak)| *peak >= f64::midpoint(rise.usual, rise.level));
        is_daily(alike.count(), self.peaks.len())
    }
}

/// Lists the costs of the pods that ran in a minute.
fn list_costs_in(pods: &[PodCosts<'_>], minute: usize) -> impl Iterator<Item = f64> {
    pods.iter().filter_map(move |(.., costs)| costs[minute])
}
