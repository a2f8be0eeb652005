//! What has been read of one kind of measurement of a service, in a compact form from which grids are made.
//!
//! A record can move on in time. So the check that runs every minute reads only the newest minutes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use flamelake_model::{MINUTE_MS, SECOND_MS, TimeRange};
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_readings::reading::{AggregationMethod, ProcessPushHistory};
use flamelake_readings::totals::FilteredProfileAggregates;

use super::GAP_SLACK_MS;
use super::absence::SuppressionHints;
use super::gaps::measure_gaps;
use super::grid::{Gap, Grid, Measure, Pod, PodId, PodLabels};
use super::runs::Runs;

/// The shares of a function are kept for this long, because one near the threshold is soon requested again.
const UNREQUESTED_MS: i64 = 30 * MINUTE_MS;
/// A pod with this many profiles per minute begins one in every minute, even if some come late.
const FREQUENT_PER_MINUTE: f64 = 1.5;
/// The share of a function that has all samples of its pod.
const WHOLE_SHARE: f64 = u16::MAX as f64;
/// The memory of a pod or a function, besides its minutes.
const ENTRY_BYTES: usize = 128;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    #[default]
    Absent,
    /// An earlier profile stands for this minute too.
    Covered,
    /// A profile began in this minute.
    Began,
}

#[derive(Clone, Copy, Debug, Default)]
struct Minute {
    level: f64,
    /// Changes when a late profile arrives, or one is deleted.
    digest: u32,
    unprofiled_seconds: u8,
    has_shifted: bool,
    presence: Presence,
}

#[derive(Clone, Debug, Default)]
struct PodRecord {
    minutes: Vec<Minute>,
    /// Whether the pod sends so often that a minute without a profile is a gap.
    is_frequent: bool,
    /// The mean duration of its profiles.
    profile_ms: i64,
    runs: Runs,
    /// The share of each function in the samples of each minute, up to [`WHOLE_SHARE`].
    shares: BTreeMap<String, Vec<u16>>,
}

/// The totals of each pod in whole minutes, and the shares of some functions in them.
#[derive(Clone, Debug)]
pub struct Record {
    span: TimeRange,
    measure: Measure,
    is_state: bool,
    is_from_machines: bool,
    suppression_hints: SuppressionHints,
    /// The last time at which new profiles have had the same senders and suppression hints as the record.
    confirmed_ms: i64,
    pods: BTreeMap<PodId, PodRecord>,
    /// For each function that has been read, the time in which its shares are right.
    functions: BTreeMap<String, Range<i64>>,
}

impl Record {
    /// Takes the totals of each pod from `read`, which is grouped by `labels`. Returns `None` if it has no levels by the minute, as
    /// hourly sums and profiles without a duration do not.
    pub fn new(
        span: TimeRange,
        measure: Measure,
        labels: &PodLabels,
        read: &FilteredProfileAggregates,
    ) -> Option<Self> {
        let total = read.total();
        if read.readings.step_ms() != MINUTE_MS || total.profiles > 0 && total.measure == AggregationMethod::Sum {
            return None;
        }
        let mut processes_by_pod = group_by_pod(labels, read.readings.profiled_processes());
        let mut pods = BTreeMap::new();
        for (group, reading) in read.list_groups() {
            let levels = read.unbroken_values_by_time_step(group.as_ref());
            let sums = read.sample_sums_by_time_step(group.as_ref());
            let id = labels.identify(&group.unwrap_or_default());
            let processes = processes_by_pod.remove(&id).unwrap_or_default();
            let gaps = measure_gaps(span, &processes);
            let to_minute = |at: usize| Minute::new(levels[at], sums[at], gaps.get(at).copied().unwrap_or_default());
            let minutes: Vec<_> = (0..levels.len().min(sums.len())).map(to_minute).collect();
            let begun = minutes.iter().filter(|minute| minute.presence == Presence::Began).count();
            let is_frequent =
                reading.profiles as f64 >= FREQUENT_PER_MINUTE * reading.processes.max(1.0) * begun as f64;
            let profile_ms = measure_profile_ms(&processes);
            let runs = Runs::from_processes(&processes);
            pods.insert(id, PodRecord { minutes, is_frequent, profile_ms, runs, shares: BTreeMap::new() });
        }
        inherit_frequency(&mut pods);
        Some(Self {
            span,
            measure: Measure { unit: total.value_unit, ..measure },
            is_state: total.measure == AggregationMethod::Average,
            is_from_machines: read.readings.is_from_machines(),
            suppression_hints: SuppressionHints::from_processes(read.readings.profiled_processes()),
            confirmed_ms: span.until_ms,
            pods,
            functions: BTreeMap::new(),
        })
    }

    /// Returns the time that the minutes cover.
    pub fn span(&self) -> TimeRange {
        self.span
    }

    /// Returns how many minutes the longest report lasts, rounded up. `None` unless profilers of machines have sent all profiles.
    pub fn find_longest_report_minutes(&self) -> Option<i64> {
        let longest_ms = self.pods.values().map(|pod| pod.profile_ms).max().filter(|_| self.is_from_machines)?;
        Some(longest_ms / MINUTE_MS + 1)
    }

    fn to_minute(&self, at_ms: i64) -> usize {
        ((at_ms - self.span.from_ms) / MINUTE_MS) as usize
    }

    /// Moves on to `span`, which must not begin earlier. The minutes from `from_ms` on are taken from `newer`, which ends with `span`.
    pub fn advance(&mut self, span: TimeRange, from_ms: i64, mut newer: Self) {
        self.move_to(span);
        if self.pods.is_empty() {
            (self.is_state, self.is_from_machines) = (newer.is_state, newer.is_from_machines);
            self.measure = newer.measure.clone();
        }
        if !newer.pods.is_empty() {
            self.follow_senders(&newer, from_ms == span.from_ms);
        }
        let (first, count) = (self.to_minute(from_ms), self.to_minute(span.until_ms));
        let first_of_newer = newer.to_minute(from_ms);
        for id in newer.pods.keys() {
            self.pods.entry(id.clone()).or_default().minutes.resize(count, Minute::default());
        }

        let mut first_change = count;
        for (id, pod) in &mut self.pods {
            let new = newer.pods.remove(id).unwrap_or_default();
            for (at, stored) in pod.minutes.iter_mut().enumerate().take(count).skip(first) {
                let minute = new.minutes.get(at - first + first_of_newer).copied().unwrap_or_default();
                if !std::mem::replace(stored, minute).has_same_profiles(minute) {
                    first_change = first_change.min(at);
                }
            }
            pod.profile_ms = pod.profile_ms.max(new.profile_ms);
            pod.is_frequent = new.is_frequent || pod.is_frequent && first > 0;
            if first == 0 {
                pod.runs = Runs::default();
            }
            pod.runs.advance(span.from_ms, new.runs);
        }
        // The time of a machine's profiler covers each of its pods, also one that has ended long ago.
        let least = if self.is_from_machines { Presence::Began } else { Presence::Covered };
        self.pods.retain(|_, pod| pod.minutes.iter().any(|minute| minute.presence >= least));
        let changed_ms = span.from_ms + first_change as i64 * MINUTE_MS;
        for known in self.functions.values_mut() {
            known.end = changed_ms.min(known.end);
        }
    }

    /// What earlier profiles have said about the senders holds until the last of them has left the record.
    fn follow_senders(&mut self, newer: &Self, is_whole: bool) {
        if is_whole || self.pods.is_empty() || self.confirmed_ms <= self.span.from_ms {
            (self.suppression_hints, self.is_from_machines) = (newer.suppression_hints, newer.is_from_machines);
        } else {
            self.suppression_hints = self.suppression_hints.join(newer.suppression_hints);
            self.is_from_machines &= newer.is_from_machines;
        }
        if (self.suppression_hints, self.is_from_machines) == (newer.suppression_hints, newer.is_from_machines) {
            self.confirmed_ms = self.span.until_ms;
        }
    }

    fn move_to(&mut self, span: TimeRange) {
        let dropped = self.to_minute(span.from_ms);
        self.span = span;
        let count = self.to_minute(span.until_ms);
        // A function that has not been requested for a while is no longer costly.
        let is_stale = |_: &String, known: &mut Range<i64>| known.end + UNREQUESTED_MS <= span.until_ms;
        let stale: BTreeMap<_, _> = self.functions.extract_if(.., is_stale).collect();
        for pod in self.pods.values_mut() {
            move_window(&mut pod.minutes, dropped, count);
            for function in stale.keys() {
                drop(pod.shares.remove(function));
            }
            for shares in pod.shares.values_mut() {
                move_window(shares, dropped, count);
            }
        }
    }

    /// Says which of the `functions` must be read for which time, so that they are known since `from_ms`. Those that lack only a few
    /// minutes are read apart from the others.
    pub fn list_missing(&self, functions: &BTreeSet<String>, from_ms: i64) -> Vec<(TimeRange, BTreeSet<String>)> {
        let from_ms = from_ms.max(self.span.from_ms);
        let find_start = |function: &String| {
            self.functions.get(function).filter(|known| known.contains(&from_ms)).map_or(from_ms, |known| known.end)
        };
        let missing: Vec<_> = functions.iter().filter(|function| find_start(function) < self.span.until_ms).collect();
        let latest = missing.iter().map(|function| find_start(function)).max();
        let (current, behind): (BTreeSet<String>, _) =
            missing.into_iter().cloned().partition(|function| Some(find_start(function)) == latest);
        let to_read = |names: BTreeSet<String>| {
            Some((TimeRange::half_open(names.iter().map(find_start).min()?, self.span.until_ms), names))
        };
        [current, behind].into_iter().filter_map(to_read).collect()
    }

    /// Stores the shares of `functions` in the `samples` of `span`, as [`Self::list_missing`] has asked for them.
    pub fn add_shares(
        &mut self,
        labels: &PodLabels,
        (span, functions): (TimeRange, BTreeSet<String>),
        samples: FunctionSeriesResult,
    ) {
        let (first, count) = (self.to_minute(span.from_ms), self.to_minute(self.span.until_ms));
        for (function, shares) in self.pods.values_mut().flat_map(|pod| &mut pod.shares) {
            // New minutes are still empty, which is quicker to see than whether the name is in the set.
            if shares[first..].iter().any(|share| *share > 0) && functions.contains(function) {
                shares[first..].fill(0);
            }
        }
        let all: BTreeMap<_, _> = samples
            .totals
            .iter()
            .map(|all| {
                let sums: BTreeMap<_, _> =
                    all.points.iter().map(|point| (point.timestamp, point.value as f64)).collect();
                (&all.group, (labels.identify(&all.group), sums))
            })
            .collect();
        let from_ms = self.span.from_ms;
        for series in samples.functions {
            let Some((id, sums)) = all.get(&series.group) else { continue };
            let Some(pod) = self.pods.get_mut(id) else { continue };
            let shares = pod.shares.entry(series.function).or_insert_with(|| vec![0; count]);
            for point in series.points {
                let minute = (point.timestamp.0 - from_ms).div_euclid(MINUTE_MS) as usize;
                if let (Some(share), Some(sum)) = (shares.get_mut(minute), sums.get(&point.timestamp)) {
                    *share = (WHOLE_SHARE * point.total as f64 / sum).ceil() as u16;
                }
            }
        }
        for function in functions {
            let known = self.functions.entry(function).or_insert(span.from_ms..span.from_ms);
            let is_continued = (known.start..=known.end).contains(&span.from_ms);
            *known = if is_continued { known.start } else { span.from_ms }..span.until_ms;
        }
    }

    /// Returns those `functions` that cost enough for a rise in some pod of a grid, in each of its last `lasting` minutes with a profile.
    /// They must be known since `from_ms`. Before that time, each of them is assumed to cost as much as its pod.
    pub fn list_costly(
        &self,
        grid: &Grid,
        functions: &BTreeSet<String>,
        from_ms: i64,
        lasting: usize,
    ) -> BTreeSet<String> {
        let (offset, first_known) = (self.to_minute(grid.span.from_ms), self.to_minute(from_ms));
        let least = grid.find_least_change();
        let mut costly = BTreeSet::new();
        for (id, pod) in grid.pods.iter().filter(|(_, pod)| pod.is_judged()) {
            let totals = pod.totals.iter().enumerate().take(pod.stop.map_or(usize::MAX, |stop| stop.minute));
            let profiled = totals.filter_map(|(minute, total)| Some((offset + minute, (*total)?)));
            let mut recent: Vec<_> = profiled.rev().take(lasting).collect();
            if recent.len() < lasting || recent.iter().any(|(_, total)| to_cost(*total, u16::MAX) < least) {
                continue;
            }
            recent.retain(|(minute, _)| *minute >= first_known);
            if recent.is_empty() {
                return functions.clone();
            }
            for (function, shares) in self.pods.get(id).into_iter().flat_map(|pod| &pod.shares) {
                let is_costly = recent.iter().all(|(minute, total)| to_cost(*total, shares[*minute]) >= least);
                costly.extend(is_costly.then(|| functions.get(function)).flatten());
            }
        }
        costly.into_iter().cloned().collect()
    }

    /// Returns the totals of `span`, which the record must cover.
    pub fn to_grid(&self, span: TimeRange) -> Grid {
        let window = self.to_minute(span.from_ms)..self.to_minute(span.until_ms);
        let to_pod = |(id, pod): (&PodId, &PodRecord)| {
            let minutes = pod.minutes.get(window.clone())?;
            let has_profiles = minutes.iter().any(|minute| minute.presence != Presence::Absent);
            has_profiles.then(|| (id.clone(), pod.to_pod(span, minutes, self.is_from_machines)))
        };
        Grid {
            span,
            measure: self.measure.clone(),
            is_state: self.is_state,
            is_from_machines: self.is_from_machines,
            suppression_hints: self.suppression_hints,
            pods: self.pods.iter().filter_map(to_pod).collect(),
        }
    }

    /// Adds the costs of `functions` to a grid of this record. Each has the same share of its pod's total as it has of the samples.
    pub fn add_functions_to(&self, grid: &mut Grid, functions: &BTreeSet<String>) {
        let window = self.to_minute(grid.span.from_ms)..self.to_minute(grid.span.until_ms);
        for (id, pod) in &mut grid.pods {
            let known = self.pods.get(id).into_iter().flat_map(|pod| &pod.shares);
            for (function, shares) in known.filter(|(function, _)| functions.contains(*function)) {
                let shares = &shares[window.clone()];
                if shares.iter().any(|share| *share > 0) {
                    let costs = pod.totals.iter().zip(shares).map(|(total, share)| Some(to_cost((*total)?, *share)));
                    pod.functions.insert(function.clone(), costs.collect());
                }
            }
        }
    }

    /// Estimates the memory of the record.
    pub fn memory_bytes(&self) -> usize {
        let of_function = |(name, shares): (&String, &Vec<u16>)| ENTRY_BYTES + name.len() + size_of_val(&shares[..]);
        let of_pod = |pod: &PodRecord| {
            let of_shares: usize = pod.shares.iter().map(of_function).sum();
            2 * ENTRY_BYTES + size_of_val(&pod.minutes[..]) + pod.runs.memory_bytes() + of_shares
        };
        let of_names: usize = self.functions.keys().map(|name| ENTRY_BYTES + name.len()).sum();
        of_names + self.pods.values().map(of_pod).sum::<usize>()
    }
}

impl Minute {
    fn new(level: Option<f64>, sum: Option<i64>, gap: Gap) -> Self {
        let presence = match (level, sum) {
            (None, _) => Presence::Absent,
            (Some(_), None) => Presence::Covered,
            (Some(_), Some(_)) => Presence::Began,
        };
        let sum = sum.unwrap_or_default();
        Self {
            level: level.unwrap_or_default(),
            digest: (sum ^ (sum >> u32::BITS)) as u32,
            unprofiled_seconds: (gap.unprofiled_ms as f64 / SECOND_MS as f64).round() as u8,
            has_shifted: gap.has_shifted,
            presence,
        }
    }

    fn has_same_profiles(self, other: Self) -> bool {
        (self.presence == Presence::Began, self.digest) == (other.presence == Presence::Began, other.digest)
    }
}

impl PodRecord {
    fn to_pod(&self, span: TimeRange, minutes: &[Minute], is_from_machines: bool) -> Pod {
        let is_profiled = |minute: &Minute| match minute.presence {
            Presence::Absent => false,
            Presence::Covered => !self.is_frequent && !is_from_machines,
            Presence::Began => true,
        };
        let to_gap = |minute: &Minute| Gap {
            unprofiled_ms: i64::from(minute.unprofiled_seconds) * SECOND_MS,
            has_shifted: minute.has_shifted,
            ..Gap::default()
        };
        let mut pod = Pod {
            totals: minutes.iter().map(|minute| (minute.presence == Presence::Began).then_some(minute.level)).collect(),
            is_profiled: minutes.iter().map(is_profiled).collect(),
            gaps: minutes.iter().map(to_gap).collect(),
            functions: BTreeMap::new(),
            stop: None,
        };
        self.runs.mark_minutes(span, &mut pod.gaps);
        if is_from_machines {
            for minute in pod.life() {
                pod.totals[minute].get_or_insert(0.0);
            }
        }
        pod
    }
}

fn to_cost(total: f64, share: u16) -> f64 {
    total * f64::from(share) / WHOLE_SHARE
}

fn group_by_pod<'a>(
    labels: &PodLabels,
    processes: &'a [ProcessPushHistory],
) -> BTreeMap<PodId, Vec<&'a ProcessPushHistory>> {
    let names = labels.list_names();
    let mut by_pod = BTreeMap::<PodId, Vec<&ProcessPushHistory>>::new();
    for process in processes {
        let group: Vec<_> = names.iter().map(|name| process.labels.get(name).map(str::to_owned)).collect();
        by_pod.entry(labels.identify(&group)).or_default().push(process);
    }
    by_pod
}

fn measure_profile_ms(processes: &[&ProcessPushHistory]) -> i64 {
    let periods = || processes.iter().flat_map(|process| &process.periods);
    let pushes: u64 = periods().map(|period| period.pushes).sum();
    periods().map(|period| period.duration_ns / 1_000_000).sum::<i64>() / pushes.max(1) as i64
}

/// A pod that dies after each profile seems to send seldom. Its peers, whose profiles are as long, show how often it would send.
fn inherit_frequency(pods: &mut BTreeMap<PodId, PodRecord>) {
    let lengths_ms: BTreeSet<_> = pods.values().filter(|pod| pod.is_frequent).map(|pod| pod.profile_ms).collect();
    for pod in pods.values_mut() {
        let alike = pod.profile_ms - GAP_SLACK_MS..=pod.profile_ms + GAP_SLACK_MS;
        pod.is_frequent |= lengths_ms.range(alike).next().is_some();
    }
}

fn move_window<T: Clone + Default>(values: &mut Vec<T>, dropped: usize, count: usize) {
    values.drain(..dropped.min(values.len()));
    values.resize(count, T::default());
}

#[cfg(test)]
mod tests {
    use flamelake_readings::topic::ProfileCategory;

    use super::*;

    /// Returns a record of one pod, with one of the `sums` for each minute from `first` on. The function `work` has been read.
    fn draw(first: i64, sums: &[i64]) -> Record {
        let span = TimeRange::half_open(first * MINUTE_MS, (first + sums.len() as i64) * MINUTE_MS);
        let minutes = sums.iter().map(|sum| Minute::new(Some(*sum as f64), Some(*sum), Gap::default())).collect();
        Record {
            span,
            measure: Measure {
                kind: "cpu".into(),
                title: "CPU".into(),
                category: ProfileCategory::Cpu,
                unit: "cores".into(),
            },
            is_state: false,
            is_from_machines: false,
            suppression_hints: SuppressionHints::default(),
            confirmed_ms: span.until_ms,
            pods: [(PodId::default(), PodRecord { minutes, ..PodRecord::default() })].into(),
            functions: [("work".to_owned(), span.from_ms..span.until_ms)].into(),
        }
    }

    #[test]
    fn an_excuse_ends_when_its_last_profile_has_left_the_record() {
        let mut record = Record {
            suppression_hints: SuppressionHints { dropped_share: 0.5, ..SuppressionHints::default() },
            ..draw(0, &[1; 4])
        };
        let is_sampled = [1, 2, 3, 4].map(|first| {
            let span = TimeRange::half_open(first * MINUTE_MS, (first + 4) * MINUTE_MS);
            record.advance(span, (first + 3) * MINUTE_MS, draw(first + 3, &[1]));
            record.suppression_hints.is_sampled()
        });
        assert_eq!(is_sampled, [true, true, true, false]);
    }

    #[test]
    fn functions_are_read_again_from_the_first_minute_that_changed() {
        let span = TimeRange::half_open(MINUTE_MS, 5 * MINUTE_MS);
        for (newer, first_missing) in [([12, 13, 14], 4), ([12, 99, 14], 3), ([0, 13, 14], 2)] {
            let mut record = draw(0, &[10, 11, 12, 13]);
            record.advance(span, 2 * MINUTE_MS, draw(2, &newer));

            let expected = [11, newer[0], newer[1], newer[2]].map(|sum| Some(sum as f64));
            assert_eq!(record.to_grid(span).pods[&PodId::default()].totals, expected);
            let missing = record.list_missing(&["work", "new"].map(str::to_owned).into(), 0);
            assert_eq!(
                missing.iter().map(|(span, _)| span.from_ms / MINUTE_MS).collect::<Vec<_>>(),
                [first_missing, 1]
            );
        }
    }

    #[test]
    fn a_function_that_was_read_for_the_last_minutes_still_lacks_its_history() {
        let mut record = draw(0, &[1; 6]);
        let new = BTreeSet::from(["new".to_owned()]);
        let mut read_since = |minute: i64| {
            let (span, names) = record.list_missing(&new, minute * MINUTE_MS).pop()?;
            record.add_shares(&PodLabels::default(), (span, names), FunctionSeriesResult::default());
            Some(span.from_ms / MINUTE_MS)
        };
        assert_eq!([3, 4, 3, 0, 0].map(&mut read_since), [Some(3), None, None, Some(0), None]);
    }

    #[test]
    fn a_function_is_costly_if_it_may_cost_enough_in_each_of_the_last_minutes() {
        let mut record = draw(0, &[1; 4]);
        let shares = [("busy", [0, 1, 1, 1]), ("new", [0, 0, 1, 1]), ("paused", [1, 1, 0, 1]), ("unwatched", [1; 4])];
        let shares = shares.map(|(name, shares)| (name.to_owned(), shares.map(|share| share * u16::MAX).to_vec()));
        record.pods.entry(PodId::default()).or_default().shares = shares.into();
        let grid = record.to_grid(record.span);
        let watched = ["busy", "new", "paused"].map(str::to_owned).into();

        let list =
            |minute: i64| record.list_costly(&grid, &watched, minute * MINUTE_MS, 3).into_iter().collect::<Vec<_>>();
        assert_eq!(list(0), ["busy"]);
        assert_eq!(list(2), ["busy", "new"]);
        assert_eq!(list(4), ["busy", "new", "paused"]);
    }
}
