//! Computes the amount, such as the CPU time, that falls into each PromQL window, such as `[5m]`. The value of each profile is spread
//! evenly over the time that the profile stands for.
//!
//! The result does not depend on how processes are grouped into series. So the rates of pods that start and stop add up correctly.

use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use flamelake_model::label_name;

use super::{ProcessPushHistory, ProfilingPeriod};

/// The time allowed for a profile to reach the server after it ends. If the next profile of a process takes longer, the process counts as
/// stopped.
const DELIVERY_MS: i64 = 15_000;
/// A new process of a service counts as the replacement of an old one if it began after the old one's last profile ended. The two may
/// overlap by up to this many milliseconds.
const HANDOVER_MS: i64 = 1000;
/// Profiles count as filling a PromQL window even if they fall short by `1 / JITTER_PARTS` of its length, such as 6 seconds of 5 minutes.
/// This allows for small variations in the interval between pushes.
const JITTER_PARTS: i64 = 50;
/// The maximum number of periods over which the value of one time bucket is spread, which bounds the computation. A period is a time in
/// which one process pushed profiles without interruption.
///
/// Above this limit, the periods of each process are joined. If there are still too many, one period with their average start and length is
/// used.
const PORTIONS_MAX: usize = 16;
/// The scale of the fixed-point integers in which amounts are added: 1.0 is stored as 2^40. Integer addition has no rounding errors, so the
/// amount in a PromQL window does not depend on the other windows of the query.
const FIXED_ONE: f64 = (1_u64 << 40) as f64;

/// A time in Unix milliseconds, and the value at that time.
pub type TimedValue = (i64, f64);

/// The sliding time windows of a rate query, such as the `[5m]` of PromQL's `rate`, with the weights of the profiles in them.
///
/// The caller first learns from this which profiles it needs, and reads their plain sums per time bucket. It then passes these sums to
/// [`Self::total_per_window`].
#[derive(Debug)]
pub struct RateWindows {
    spans: Spans,
    windows: Windows,
}

impl RateWindows {
    /// Builds one window of the length `window_ms` for each time in `window_ends_ms`. `now_ms` decides which processes may still be
    /// running.
    pub fn new(processes: &[ProcessPushHistory], window_ends_ms: &[i64], window_ms: i64, now_ms: i64) -> Self {
        let spans = Spans::new(processes, now_ms);
        let windows = Windows::new(window_ends_ms, window_ms, &spans);
        Self { spans, windows }
    }

    /// Returns the time range from the first to the last push that contributes to any window. Returns `None` if no push does.
    pub fn needed_profile_times_ms(&self) -> Option<RangeInclusive<i64>> {
        self.spans.pushes_within(&self.windows).map(|(first_ms, last_ms)| first_ms..=last_ms)
    }

    /// Computes the weights for processes whose profiles are read as one sum per time bucket of `bucket_ms`. `process_indexes` refers to
    /// the processes that were passed to [`Self::new`].
    pub fn bucket_weights(&self, process_indexes: &[usize], bucket_ms: i64) -> TimeBucketWeights {
        self.spans.bucket_weights(process_indexes, bucket_ms)
    }

    /// Weighs plain sums and distributes them over the windows. Each sum comes with the weights of its processes, and with any time within
    /// its bucket. Returns the end and the total of each window that has received a value.
    pub fn total_per_window<'a>(
        &self,
        weights_and_bucket_sums: impl Iterator<Item = (&'a TimeBucketWeights, TimedValue)>,
    ) -> Vec<TimedValue> {
        self.windows.amounts(weights_and_bucket_sums)
    }
}

/// A period in which one process pushed profiles without interruption. The total value of these profiles is spread evenly over the time
/// `(from, until]`.
#[derive(Clone, Copy, Debug)]
struct Span {
    first_ms: i64,
    last_ms: i64,
    from: i64,
    until: i64,
    /// The time up to which the profiles that have arrived provide data. `until` can be later, because the last rate is extrapolated while
    /// the next profile is still expected.
    known_until: i64,
    /// For how many milliseconds the profiler was measuring. It is less than `until - from` if there are gaps between the profiles.
    measured_ms: f64,
    sum: i64,
}

impl Span {
    fn of(period: &ProfilingPeriod) -> Self {
        let ProfilingPeriod { first_ms, last_ms, sum, .. } = *period;
        // Profiles without a duration are not extrapolated over gaps. Their total is spread over the time from the first push to the last.
        let is_timed = period.represented_duration_ms() > 0;
        let (from, until) = if is_timed { (period.from_ms, period.until_ms) } else { (first_ms - 1, last_ms) };
        // Profile durations are whole nanoseconds. Rounding to nanoseconds removes the floating-point error of `weight`, so that a rate of
        // exactly 1 does not become 0.999….
        let measured_ms = ((until - from) as f64 * 1e6 / period.weight).round().max(1.0) / 1e6;
        Self { first_ms, last_ms, from, until, known_until: until, measured_ms, sum }
    }

    /// Returns the factor that extrapolates the measured value to the whole time `(from, until]`. For example, it is 6 if 10 seconds of a
    /// minute were profiled.
    fn weight(&self) -> f64 {
        (self.until - self.from) as f64 / self.measured_ms
    }

    /// Merges several periods of pushes of one process into a single period. The extrapolated total value stays the same. `spans` must not
    /// be empty.
    fn join(spans: &[Self]) -> Self {
        let from = spans.iter().fold(i64::MAX, |from, span| from.min(span.from));
        let until = spans.iter().fold(i64::MIN, |until, span| until.max(span.until));
        let sum = spans.iter().fold(0_i64, |sum, span| sum.wrapping_add(span.sum));
        let measured_ms = (until - from) as f64 / mean(spans, Self::weight);
        Self { from, until, measured_ms, sum, ..spans[0] }
    }
}

/// Pairs each span (a period in which one process pushed profiles) with its share of the total value of all spans. If the total is 0, the
/// shares are equal.
fn shares(spans: &[Span]) -> impl Iterator<Item = (&Span, f64)> {
    let size = |span: &Span| (span.sum as f64).abs();
    let total: f64 = spans.iter().map(size).sum();
    spans.iter().map(move |span| (span, if total > 0.0 { size(span) / total } else { 1.0 / spans.len() as f64 }))
}

/// Returns the weighted average of `of(span)` over all `spans`. The weight of a span is the total value of its profiles.
fn mean(spans: &[Span], of: impl Fn(&Span) -> f64) -> f64 {
    shares(spans).map(|(span, share)| of(span) * share).sum()
}

/// For each process, the periods in which it pushed profiles without interruption. The outer index is the position of the process in the
/// input of `new`.
#[derive(Debug)]
struct Spans(Vec<Vec<Span>>);

impl Spans {
    /// Builds the periods in which each process pushed profiles.
    ///
    /// A profile arrives only after it has ended, so every graph would drop near the present. To avoid that, the last period of a process
    /// is extended until its next profile is overdue. It is not extended if the process has sent only one profile, or if a new process of
    /// the service has replaced it.
    fn new(processes: &[ProcessPushHistory], now_ms: i64) -> Self {
        let mut newest_starts: HashMap<&str, i64> = HashMap::new();
        for process in processes {
            let newest = newest_starts.entry(service_of(process)).or_insert(i64::MIN);
            *newest = process.periods.first().map_or(*newest, |period| period.first_ms.max(*newest));
        }
        let spans = |process: &ProcessPushHistory| {
            let mut spans: Vec<Span> = process.periods.iter().map(Span::of).collect();
            if let (Some(span), Some(period)) = (spans.last_mut(), process.periods.last()) {
                let duration_ms = period.mean_duration_ms();
                let overdue = span.until.saturating_add(duration_ms + DELIVERY_MS);
                let is_periodic = period.duration_ns > 0 && (period.pushes > 1 || process.periods.len() > 1);
                let is_replaced = newest_starts[service_of(process)] >= span.until - HANDOVER_MS;
                if is_periodic && !is_replaced && now_ms < overdue {
                    span.until = overdue;
                }
            }
            spans
        };
        Self(processes.iter().map(spans).collect())
    }

    fn iter(&self) -> impl Iterator<Item = &Span> + Clone {
        self.0.iter().flatten()
    }

    /// Finds the profiles that contribute to any of the PromQL windows, and returns the times at which the first and the last of them were
    /// pushed.
    fn pushes_within(&self, windows: &Windows) -> Option<(i64, i64)> {
        let start = *windows.edges.first()?;
        let end = *windows.edges.last()?;
        let within = self.iter().filter(|span| span.until > start && span.from < end);
        Some((within.clone().map(|span| span.first_ms).min()?, within.map(|span| span.last_ms).max()?))
    }

    /// Computes the weights of the processes at the indices `members`, whose values are read as one sum per time bucket of `cell_ms`.
    fn bucket_weights(&self, members: &[usize], cell_ms: i64) -> TimeBucketWeights {
        let cell_of = |span: &Span| span.first_ms.div_euclid(cell_ms);
        let split = |index: &usize| self.0[*index].chunk_by(|span, next| cell_of(span) == cell_of(next));
        let mut portions = Vec::new();
        // Most cohorts are one process, whose spans are in order already.
        if let [only] = members {
            portions.reserve(self.0[*only].len());
            for spans in split(only) {
                match spans {
                    [span] => portions.push(Portion::of_span(cell_of(span), span, 1.0)),
                    _ => portions.extend(Portion::of_cell(cell_of(&spans[0]), &[spans])),
                }
            }
            return TimeBucketWeights { cell_ms, portions };
        }
        let mut cells: BTreeMap<i64, Vec<&[Span]>> = BTreeMap::new();
        for spans in members.iter().flat_map(split) {
            cells.entry(cell_of(&spans[0])).or_default().push(spans);
        }
        portions.extend(cells.into_iter().flat_map(|(cell, spans)| Portion::of_cell(cell, &spans)));
        TimeBucketWeights { cell_ms, portions }
    }

    /// Lists the times `(from, until]` that spans cover. Spans that follow each other without a gap are joined.
    fn list_covered_times(&self) -> Vec<(i64, i64)> {
        let mut times = Vec::<(i64, i64)>::new();
        for span in self.iter() {
            match times.last_mut() {
                Some((from, until)) if (*from..=*until).contains(&span.from) => *until = span.until.max(*until),
                _ => times.push((span.from, span.until)),
            }
        }
        times
    }
}

fn service_of(process: &ProcessPushHistory) -> &str {
    process.labels.value_or_empty(label_name::SERVICE_NAME)
}

/// A time interval that receives a part of one time bucket's value. Each millisecond in `(from, until]` receives the bucket's value divided
/// by `divisor`.
#[derive(Clone, Copy, Debug)]
struct Portion {
    cell: i64,
    from: i64,
    until: i64,
    divisor: f64,
}

impl Portion {
    /// Spreads a share of the value of the time bucket `cell` over the time of a span.
    fn of_span(cell: i64, span: &Span, share: f64) -> Self {
        Self { cell, from: span.from, until: span.until, divisor: span.measured_ms / share }
    }

    /// Decides how to spread the value of the time bucket `cell` over time. `processes` lists, for each process, the periods in which it
    /// pushed profiles during that bucket. A period whose profiles make up 30% of the total gets 30% of the value.
    fn of_cell(cell: i64, processes: &[&[Span]]) -> Vec<Self> {
        let mut spans = processes.concat();
        if spans.len() > PORTIONS_MAX {
            spans = processes.iter().map(|spans| Span::join(spans)).collect();
        }
        if spans.len() <= PORTIONS_MAX {
            return shares(&spans).map(|(span, share)| Self::of_span(cell, span, share)).collect();
        }
        let origin = spans[0].from;
        let from = origin + mean(&spans, |span| (span.from - origin) as f64).round() as i64;
        let length = mean(&spans, |span| (span.until - span.from) as f64).round().max(1.0);
        vec![Self { cell, from, until: from + length as i64, divisor: length / mean(&spans, Span::weight) }]
    }

    /// Returns how much of a time bucket's `value` falls into this interval up to `time_ms`. The result is a fixed-point number, scaled by
    /// `FIXED_ONE`.
    fn accrued(&self, value: f64, time_ms: i64) -> i128 {
        let elapsed = time_ms.clamp(self.from, self.until) - self.from;
        if elapsed == 0 {
            return 0;
        }
        (value * elapsed as f64 / self.divisor * FIXED_ONE) as i128
    }
}

/// For a set of processes, how the plain sum of each time bucket is weighted and spread over time.
#[derive(Debug)]
pub struct TimeBucketWeights {
    cell_ms: i64,
    /// How the value of each time bucket is spread over time, sorted by bucket.
    portions: Vec<Portion>,
}

impl TimeBucketWeights {
    /// `cursor` remembers where the last search has ended.
    fn portions_at(&self, time_ms: i64, cursor: &mut usize) -> &[Portion] {
        let cell = time_ms.div_euclid(self.cell_ms);
        let later = &self.portions[seek(&self.portions, cursor, |portion| portion.cell < cell)..];
        &later[..later.iter().take_while(|portion| portion.cell == cell).count()]
    }
}

/// Like `partition_point`, but first tries the previous result and its successor, because values mostly arrive in order of time.
fn seek<T>(sorted: &[T], cursor: &mut usize, is_before: impl Fn(&T) -> bool) -> usize {
    let is_point = |at: &usize| {
        let follows_earlier = *at == 0 || sorted.get(at - 1).is_some_and(&is_before);
        follows_earlier && !sorted.get(*at).is_some_and(&is_before)
    };
    *cursor = [*cursor, *cursor + 1].into_iter().find(is_point).unwrap_or_else(|| sorted.partition_point(&is_before));
    *cursor
}

/// The time windows over which a PromQL query computes rates, one for each evaluation time.
#[derive(Debug)]
struct Windows {
    /// The starts and ends of all windows, ascending.
    edges: Vec<i64>,
    /// For each window: its evaluation time, and the indices of its start and its end in `edges`.
    windows: Vec<(i64, usize, usize)>,
}

impl Windows {
    /// Builds one window of length `window_ms` for each evaluation time in `ends`.
    ///
    /// If a window starts in a gap without profiles, it is shifted later, at most to the start of its first profile. This happens only if
    /// the profiles then reach to about the window's end. For example, five consecutive one-minute profiles give their full rate in a
    /// five-minute window, even if they are not aligned with it.
    fn new(ends: &[i64], window_ms: i64, spans: &Spans) -> Self {
        let by_start = running_maxima(spans.list_covered_times().into_iter());
        let by_push = LazyCell::new(|| running_maxima(spans.iter().map(|span| (span.last_ms, span.known_until))));
        let start_of = |end: i64| {
            let start = end - window_ms;
            let begun = by_start.partition_point(|(from, _)| *from <= start);
            if by_start[..begun].last().is_some_and(|(_, until)| *until > start) {
                return start;
            }
            let reach = by_push[..by_push.partition_point(|(at, _)| *at <= end)].last();
            match (by_start.get(begun), reach) {
                (Some((first, _)), Some((_, reach))) if reach - first >= window_ms - window_ms / JITTER_PARTS => {
                    start.max((reach - window_ms).min(*first))
                }
                _ => start,
            }
        };
        let starts: Vec<i64> = ends.iter().copied().map(start_of).collect();
        let mut edges: Vec<i64> = starts.iter().flat_map(|start| [*start, start + window_ms]).collect();
        edges.sort_unstable();
        edges.dedup();
        let index = |time_ms: i64| edges.partition_point(|edge| *edge < time_ms);
        let windows =
            ends.iter().zip(starts).map(|(end, start)| (*end, index(start), index(start + window_ms))).collect();
        Self { edges, windows }
    }

    /// Distributes `values` over the PromQL windows. Returns the evaluation time and the total of each window that has received any value.
    /// The timestamp of an input value is used only to find its time bucket.
    fn amounts<'a>(&self, values: impl Iterator<Item = (&'a TimeBucketWeights, TimedValue)>) -> Vec<TimedValue> {
        // One entry for each interval between two consecutive window boundaries in `edges`. It has the amount in the interval, and the
        // number of contributions to that amount.
        let mut sums = vec![(0_i128, 0_u64); self.edges.len()];
        let mut cursors = [0; 2];
        for (weights, (time_ms, value)) in values {
            self.spread(weights, (time_ms, value), &mut cursors, &mut sums);
        }
        let mut running = (0_i128, 0_u64);
        for sum in &mut sums {
            running = (running.0.wrapping_add(sum.0), running.1 + sum.1);
            *sum = running;
        }
        let amount = |&(step, start, end): &(i64, usize, usize)| {
            (sums[end].1 > sums[start].1).then(|| (step, sums[end].0.wrapping_sub(sums[start].0) as f64 / FIXED_ONE))
        };
        self.windows.iter().filter_map(amount).collect()
    }

    /// Adds one value to the `sums` of the intervals between the edges. `cursors` belong to the portions and to the edges.
    fn spread(
        &self,
        weights: &TimeBucketWeights,
        (time_ms, value): TimedValue,
        cursors: &mut [usize; 2],
        sums: &mut [(i128, u64)],
    ) {
        for portion in weights.portions_at(time_ms, &mut cursors[0]) {
            let first = seek(&self.edges, &mut cursors[1], |edge| *edge <= portion.from).max(1);
            for edge in (first..self.edges.len()).take_while(|edge| self.edges[edge - 1] < portion.until) {
                let [before, after] = [edge - 1, edge].map(|edge| portion.accrued(value, self.edges[edge]));
                sums[edge] = (sums[edge].0.wrapping_add(after.wrapping_sub(before)), sums[edge].1 + 1);
            }
        }
    }
}

/// Sorts pairs by their first number, and replaces each second number by the largest so far.
fn running_maxima(pairs: impl Iterator<Item = (i64, i64)>) -> Vec<(i64, i64)> {
    let mut pairs: Vec<(i64, i64)> = pairs.collect();
    pairs.sort_unstable();
    let mut largest = i64::MIN;
    for (_, value) in &mut pairs {
        largest = largest.max(*value);
        *value = largest;
    }
    pairs
}

#[cfg(test)]
mod tests {
    use flamelake_model::process::SampleLabelNamesByService;
    use flamelake_model::push_summary::PushSummary;
    use flamelake_model::{Labels, ProfileType, TimeRange, TimestampMs};
    use flamelake_query_model::coverage::{Coverage, GroupTotals, ProcessCoverage};

    use super::*;
    use crate::reading::{ProfileAggregationParams, ProfileAggregator, TimeSteps};

    /// A time long after all pushes, in seconds.
    const LATER: i64 = 100_000;

    /// A process that uses one unit per millisecond, and profiles `duration` seconds of every `interval`.
    fn process(start: i64, end: i64, interval: i64, duration: i64) -> ProcessCoverage {
        let summaries = (start..end)
            .step_by(interval as usize)
            .map(|at| PushSummary::from_single_profile(at * 1000, duration * 1_000_000_000));
        let summaries: Vec<PushSummary> = summaries.collect();
        let sums = (0..summaries.len() as u32).map(|at| (at, duration * 1000)).collect();
        ProcessCoverage {
            labels: Labels::default(),
            sender: Default::default(),
            summaries,
            groups: vec![GroupTotals { group: Vec::new(), sums }],
            members: Vec::new(),
        }
    }

    fn read_coverage(processes: &[ProcessCoverage]) -> ProfileAggregator {
        let scope = ProfileAggregationParams {
            profile_type: ProfileType::parse("a:b:c:d:e").unwrap(),
            steps: TimeSteps::new(TimeRange::new(TimestampMs(0), TimestampMs(LATER * 1000)).unwrap(), None),
            group_by: Vec::new(),
            machines: None,
            sample_labels: SampleLabelNamesByService::default(),
        };
        ProfileAggregator::new(vec![Coverage { processes: processes.to_vec(), ..Coverage::new(1) }], scope)
    }

    /// The units per millisecond of all processes together. They form one cohort if cells are longer than a millisecond.
    fn rates(processes: &[ProcessCoverage], ends: &[i64], window: i64, now: i64, cell_ms: i64) -> Vec<f64> {
        let readings = read_coverage(processes);
        let processes = readings.profiled_processes();
        let windows = RateWindows::new(processes, ends, window * 1000, now * 1000);
        let all: Vec<usize> = (0..processes.len()).collect();
        let cohorts: Vec<TimeBucketWeights> = all
            .iter()
            .map(|at| windows.bucket_weights(if cell_ms == 1 { &all[*at..=*at] } else { &all[..] }, cell_ms))
            .collect();
        let values = processes.iter().zip(&cohorts).flat_map(|(process, cohort)| {
            process.periods.iter().map(move |period| (cohort, (period.first_ms, period.sum as f64)))
        });
        let amounts = windows.total_per_window(values);
        amounts.into_iter().map(|(_, amount)| amount / (window * 1000) as f64).collect()
    }

    fn every_step(start_ms: i64, end_ms: i64, step_ms: usize) -> Vec<i64> {
        (start_ms..=end_ms).step_by(step_ms).collect()
    }

    fn rate(processes: &[ProcessCoverage], end: i64, window: i64, now: i64) -> Option<f64> {
        rates(processes, &[end * 1000], window, now, 1).first().copied()
    }

    #[test]
    fn every_rhythm_gives_the_same_rate_in_every_window() {
        let ends = every_step(400_000, 1_200_000, 7001);
        for (interval, duration) in [(10, 10), (15, 15), (60, 60), (60, 10), (15, 5)] {
            for window in [1, 47, 90, 300] {
                let found = rates(&[process(0, 1200, interval, duration)], &ends, window, LATER, 1);
                assert_eq!(found, vec![1.0; ends.len()], "{duration} s every {interval} s in {window} s");
            }
        }
    }

    #[test]
    fn processes_that_follow_each_other_add_up() {
        let old = process(0, 630, 10, 10);
        let new = process(630, 1230, 60, 10);
        let ends = every_step(300_000, 1_200_000, 5000);
        assert_eq!(rates(&[old.clone(), new], &ends, 300, LATER, 1), vec![1.0; ends.len()]);
        let old = [old];
        assert_eq!([900, 930].map(|end| rate(&old, end, 300, LATER)), [Some(0.1), None]);
    }

    #[test]
    fn a_process_keeps_its_rate_only_while_its_next_profile_is_awaited() {
        let running = [process(0, 600, 60, 60)];
        assert_eq!(rate(&running, 660, 300, 660), Some(1.0));
        assert_eq!(rate(&running, 660, 300, 675), Some(0.8));
        assert_eq!(rate(&[process(0, 600, 60, 60), process(600, 660, 60, 60)], 665, 300, 665), Some(295.0 / 300.0));
        assert_eq!(rate(&[process(600, 630, 30, 30)], 640, 300, 640), Some(0.1));
    }

    #[test]
    fn profiles_that_fill_a_window_give_their_full_rate() {
        assert_eq!(rate(&[process(0, 300, 60, 60)], 240, 300, LATER), Some(1.0));
        assert_eq!(rate(&[process(0, 600, 60, 60)], 150, 300, LATER), Some(0.5));
    }

    #[test]
    fn a_profile_without_a_duration_counts_at_its_own_time() {
        let mut mixed = process(0, 120, 60, 60);
        mixed.summaries[1] = PushSummary::from_single_profile(60_000, 0);
        let mixed = [mixed];
        assert_eq!([59, 60, 70].map(|end| rate(&mixed, end, 10, LATER)), [Some(1.0), Some(7.0), None]);
    }

    #[test]
    fn a_large_cohort_keeps_the_rate_of_its_members() {
        let fleet: Vec<_> = (0..40).map(|pod| process(pod, 3600, 60, if pod % 2 == 0 { 60 } else { 10 })).collect();
        for (members, cell_ms) in [(40, 60_000), (40, 300_000), (4, 300_000), (2, 300_000)] {
            let found = rates(&fleet[..members], &every_step(1_500_000, 2_100_000, 13_000), 300, LATER, cell_ms);
            let is_true = |rate: &f64| (rate - members as f64).abs() < 1e-6;
            assert!(found.len() == 47 && found.iter().all(is_true), "{members} in {cell_ms}: {found:?}");
        }
    }
}
