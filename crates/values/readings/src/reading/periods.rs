//! Decides how much time each profile represents when a rate or an average is computed.
//!
//! A profile represents the time until its process pushes the next profile, unless the process paused in between. Names in this module say
//! that the profile *holds* for that time.
//!
//! The start and the end of the profiled time need a correction. Suppose that two pods run all the time, but the first push of one comes 10
//! s after that of the other. Both are counted from the earlier push, because they would otherwise add up to less than two pods.

use flamelake_model::push_summary::{CONTINUOUS_PROFILING_GAP_MAX_MS, PushSummary};

use super::steady::SteadyRun;
use super::workers::{OVERLAP_FACTOR, list_worker_intervals_ms};

/// A gap between two pushes that is longer than this is never taken for the regular push interval, even if such gaps recur. The value
/// allows for one scrape per hour.
const HOLD_MAX_MS: i64 = 75 * 60_000;
/// Two gaps between pushes count as the same regular interval if they differ by at most this factor, which allows for
/// one missed push.
const RHYTHM_FACTOR: f64 = 2.5;
/// A push may arrive slightly early. If at least this fraction of the previous profile's duration has passed, the two profiles are treated
/// as consecutive instead of overlapping.
const EARLY_PART: f64 = 0.9;
/// A process counts as running from the start of the profiled time if its first push is late by less than this fraction of its push
/// interval. For example, a process that pushes every 15 s may be up to 14.7 s late. The same rule applies at the end of the profiled time.
///
/// A whole interval would be too much, because a process that replaces another starts one interval later.
const EDGE_PART: f64 = 0.98;
/// A process with only one profile may still be running, because its next profile may not have arrived yet. That is assumed only if the
/// profiled time is at most this many push intervals long. Otherwise, the profile counts as a one-off upload.
const SINGLE_INTERVALS_MAX: i64 = 3;
/// The threshold that tells a stopped process from one whose profiles a sampling rule dropped at random. The process counts as stopped if
/// random drops would cause so long a gap with less than this probability. If the process pushes again later, the gap must be twice that
/// long to count as a pause.
const SILENCE_CHANCE: f64 = 0.005;
/// The push interval of most agents. It is assumed where profiles have no duration, and it cannot be derived from their gaps.
const USUAL_INTERVAL_MS: f64 = 15_000.0;

/// Consecutive pushes of one process within one time step of a chart, and the time that these pushes represent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProfilingPeriod {
    /// When the first profile began.
    pub first_ms: i64,
    /// When the last profile began.
    pub last_ms: i64,
    /// The start of the time that the profiles represent, in Unix milliseconds.
    pub from_ms: i64,
    /// The exclusive end of the time that the profiles represent, in Unix milliseconds. It equals `from_ms` if the profiles hold an amount,
    /// such as CPU time, but have no duration.
    pub until_ms: i64,
    /// Number of pushes.
    pub pushes: u64,
    /// The sum of the profiles' values, counting only the series that the query selects.
    pub sum: i64,
    /// The sum of the durations that the profiles state; 0 if unknown. Snapshots have it only if several processes have pushed them.
    pub duration_ns: i64,
    /// The factor that extrapolates `sum` to the whole period. For example, it is 6 for a profile of 10 s that
    /// represents a minute.
    pub(crate) weight: f64,
    /// The latest end time of any profile in this period, in Unix milliseconds.
    pub end_ms: i64,
    /// The time between two pushes of the process, in milliseconds. It is set only in the first period after the process started or resumed
    /// pushing, and is 0 in other periods.
    opening_ms: i64,
    /// The time between two pushes of the process, in milliseconds. It is set only in the last period before the process stopped or paused
    /// pushing, and is 0 in other periods.
    closing_ms: i64,
}

impl ProfilingPeriod {
    /// Returns the length of the time that the profiles represent, in milliseconds.
    pub fn represented_duration_ms(&self) -> i64 {
        self.until_ms - self.from_ms
    }

    /// Returns `sum` extrapolated over the gaps between the profiles. For example, it is six times `sum` for 10 s of every minute.
    pub fn sum_extrapolated_over_gaps(&self) -> f64 {
        self.sum as f64 * self.weight
    }

    /// Returns the running time in this period, added up over all processes that push with the same labels. For example, four workers that
    /// run for a minute give 240,000 ms.
    pub(super) fn process_ms(&self) -> f64 {
        (self.duration_ns as f64 / 1e6 * self.weight).max(self.represented_duration_ms() as f64)
    }

    /// Returns the mean duration of the profiles, or 0 if it is unknown.
    pub(crate) fn mean_duration_ms(&self) -> i64 {
        self.duration_ns / 1_000_000 / self.pushes.max(1) as i64
    }

    /// Returns the number of processes with the same labels that ran at once.
    pub(super) fn count_processes(&self) -> f64 {
        self.process_ms() / self.represented_duration_ms().max(1) as f64
    }

    /// Changes the time range that the period's profiles represent. Their `weight` is scaled by the same factor as the length of the range,
    /// so that the rate stays the same.
    fn hold(&mut self, from_ms: i64, until_ms: i64) {
        self.weight *= (until_ms - from_ms) as f64 / self.represented_duration_ms() as f64;
        self.from_ms = from_ms;
        self.until_ms = until_ms;
    }
}

/// Estimates the push interval of one process, and finds its pauses, from the gaps between its pushes. Each [`PushSummary`]
/// describes one *batch* of pushes.
struct Rhythm<'a> {
    batches: &'a [PushSummary],
    /// It is set if a sampling rule drops some of the process's profiles.
    sampled: Option<Sampled>,
    steady_runs: &'a [SteadyRun],
}

/// Estimated gaps between the stored pushes of a process, when a sampling rule drops some of its profiles at random. One gap then does not
/// predict the next, so these statistics are used instead.
#[derive(Clone, Copy)]
struct Sampled {
    mean_ms: i64,
    /// The longest gap that is still plausible for a running process.
    silence_ms: i64,
}

impl Sampled {
    fn new(summaries: &[PushSummary], kept_share: f64) -> Option<Self> {
        let first = summaries.first().filter(|_| kept_share < 1.0)?;
        let last = summaries.last()?;
        let pushes = summaries.iter().map(|summary| summary.pushes).sum::<u64>() as f64;
        let own_ms = summaries.iter().map(|summary| summary.duration_ns as f64 / 1e6).sum::<f64>() / pushes;
        // Also measure the mean gap between the pushes. A scraped process may be profiled for only 10 s of each minute, so the duration of
        // its profiles would underestimate the gap.
        let seen_ms = (last.last_ms - first.first_ms) as f64 / (pushes - 1.0).max(1.0);
        let mean_ms = (if own_ms > 0.0 { own_ms } else { USUAL_INTERVAL_MS } / kept_share).max(seen_ms);
        // Compute the longest plausible sequence of dropped profiles, which has the probability `SILENCE_CHANCE`. For example, if the
        // sampling rule keeps half of the profiles, it is about 8 profiles long.
        let intervals = (SILENCE_CHANCE.ln() / (1.0 - kept_share).ln()).max(1.0);
        let [mean_ms, silence_ms] = [mean_ms, mean_ms * kept_share * intervals].map(|ms| (ms as i64).min(HOLD_MAX_MS));
        Some(Self { mean_ms, silence_ms })
    }
}

impl Rhythm<'_> {
    /// Returns the mean time between the pushes of the batch at index `at`, in milliseconds. Returns `None` if the batch has only one push.
    fn within(&self, at: usize) -> Option<i64> {
        let summary = self.batches.get(at).filter(|summary| summary.pushes > 1)?;
        Some((summary.last_ms - summary.first_ms) / (summary.pushes - 1) as i64)
    }

    /// Returns the time from the last push of the batch at index `at` to the first push of the next batch, in milliseconds.
    fn after(&self, at: usize) -> Option<i64> {
        Some(self.batches.get(at + 1)?.first_ms - self.batches[at].last_ms)
    }

    /// Whether the process kept pushing without a pause between the batch at index `at` and the next one.
    fn continues(&self, at: usize) -> bool {
        let Some(gap) = self.after(at) else { return false };
        let before = self.within(at).or_else(|| self.after(at.checked_sub(1)?));
        let later = self.within(at + 1).or_else(|| self.after(at + 1));
        let is_alike = |other: i64| gap.max(other) as f64 <= gap.min(other) as f64 * RHYTHM_FACTOR;
        // A steady agent does not begin to profile seldom. Its process keeps dying, however regularly.
        let is_steady = || self.sampled.is_none() && self.steady_runs.iter().any(|run| run.covers(&self.batches[at]));
        self.batches[at + 1].first_ms <= self.batches[at].end_ms.saturating_add(CONTINUOUS_PROFILING_GAP_MAX_MS)
            || self.sampled.is_some_and(|sampled| gap <= 2 * sampled.silence_ms)
            || (gap <= HOLD_MAX_MS && before.into_iter().chain(later).any(is_alike) && !is_steady())
    }

    /// Estimates the push interval of the process, in milliseconds, at the start of the batch of pushes with index `at`.
    fn opening(&self, at: usize) -> Option<i64> {
        self.within(at).or_else(|| self.after(at).filter(|_| self.continues(at)))
    }

    /// Estimates the push interval of the process, in milliseconds, at the end of the batch of pushes with index `at`. If the batch has
    /// only one push, uses the shorter of the two previous gaps between batches. The longer gap may include a restart.
    fn closing(&self, at: usize) -> Option<i64> {
        let earlier = (0..at).rev().take(2).take_while(|earlier| self.continues(*earlier));
        self.within(at).or_else(|| earlier.filter_map(|earlier| self.after(earlier)).min())
    }
}

/// Computes how much time the pushes of one process represent. It returns one [`ProfilingPeriod`] for each summary of consecutive pushes.
/// The caller fills in each period's `sum`. No period extends far beyond `range_end_ms`, the end of the queried range.
///
/// A sampling rule may have kept only the fraction `kept_share` of the profiles. Each kept profile then also represents the dropped
/// profiles that followed it.
pub(super) fn hold_summaries(
    summaries: &[PushSummary],
    steady_runs: &[SteadyRun],
    are_states: bool,
    kept_share: f64,
    range_end_ms: i64,
) -> Vec<ProfilingPeriod> {
    let sampled = Sampled::new(summaries, kept_share);
    let rhythm = Rhythm { batches: summaries, sampled, steady_runs };
    let measured_ms = length(&unite(summaries.iter().map(|summary| (summary.first_ms, summary.end_ms))));
    let recorded_ms: f64 = summaries.iter().map(|summary| summary.duration_ns as f64 / 1e6).sum();
    let is_alone = recorded_ms <= measured_ms as f64 * OVERLAP_FACTOR;
    let worker_intervals_ms = if are_states { list_worker_intervals_ms(summaries) } else { Vec::new() };
    let period = |(at, summary): (usize, &PushSummary)| {
        let PushSummary { first_ms, last_ms, end_ms, pushes, timed_pushes, duration_ns } = *summary;
        // Some of these profiles may not state a duration. Assume that each of them lasted as long as the mean of the profiles that do
        // state one.
        let duration_ns = (duration_ns as f64 * pushes as f64 / timed_pushes.max(1) as f64) as i64;
        let (duration_ns, end_ms) = match worker_intervals_ms.get(at).copied() {
            Some(interval_ms) => (
                interval_ms.saturating_mul(1_000_000).saturating_mul(pushes as i64),
                end_ms.max(last_ms.saturating_add(interval_ms)),
            ),
            None => (duration_ns, end_ms),
        };
        let from_ms = first_ms;
        let until_ms = first_ms;
        let opening_ms = 0;
        let closing_ms = 0;
        let mut period = ProfilingPeriod {
            first_ms,
            last_ms,
            from_ms,
            until_ms,
            pushes,
            sum: 0,
            duration_ns,
            weight: 1.0,
            end_ms,
            opening_ms,
            closing_ms,
        };
        // A profile of an amount, such as CPU time, has no rate if it has no duration. Its period keeps the length 0.
        if duration_ns == 0 && !are_states {
            return period;
        }
        let duration_ms = duration_ns as f64 / 1e6;
        let is_alone = if are_states { duration_ns == 0 } else { is_alone };
        let fits = |until_ms: i64| is_alone && (until_ms - first_ms) as f64 >= duration_ms * EARLY_PART;
        let own_ms = duration_ns / 1_000_000 / pushes as i64;
        period.until_ms = if rhythm.continues(at) {
            let next_ms = summaries[at + 1].first_ms;
            if fits(next_ms) { next_ms } else { next_ms.max(end_ms) }
        } else {
            let interval_ms = sampled.map(|gaps| gaps.mean_ms).or_else(|| rhythm.closing(at)).unwrap_or(own_ms);
            period.closing_ms = sampled.map_or(interval_ms, |gaps| gaps.silence_ms);
            end_ms.max(last_ms + interval_ms).max(first_ms + 1)
        };
        if at == 0 || !rhythm.continues(at - 1) {
            period.opening_ms = sampled.map(|gaps| gaps.silence_ms).or_else(|| rhythm.opening(at)).unwrap_or(own_ms);
        }
        if !are_states {
            let weight = period.represented_duration_ms() as f64 / duration_ms;
            // Overlapping profiles come from several processes with the same labels. Each must count in full, so their weight is at least
            // 1.
            period.weight = if fits(period.until_ms) { weight } else { weight.max(1.0) };
        }
        period.hold(
            first_ms,
            period.until_ms.min(range_end_ms.max(last_ms).saturating_add(CONTINUOUS_PROFILING_GAP_MAX_MS)),
        );
        period
    };
    let mut periods: Vec<_> = summaries.iter().enumerate().map(period).collect();
    if are_states || !is_alone {
        for run in periods.chunk_by_mut(|_, next| next.opening_ms == 0) {
            mark_edges_of_each_process(run);
        }
    }
    periods
}

/// Several processes with the same labels have pushed the periods of `run` without a pause. Marks the first and the last period of each of
/// them, so that [`extend_to_edges`] treats them like processes with labels of their own.
fn mark_edges_of_each_process(run: &mut [ProfilingPeriod]) {
    let first_ms = run[0].first_ms;
    let last_ms = run[run.len() - 1].last_ms;
    for period in run {
        let interval_ms = period.mean_duration_ms();
        let is_within_round = |distance_ms: i64| (distance_ms as f64) < interval_ms as f64 * EARLY_PART;
        if is_within_round(period.first_ms - first_ms) {
            period.opening_ms = period.opening_ms.max(interval_ms);
        }
        if is_within_round(last_ms - period.last_ms) {
            period.closing_ms = period.closing_ms.max(interval_ms);
        }
    }
}

/// Returns the period of pushes of a process that a profiler of a machine has sampled. Each profile represents only its own time, because the process
/// was idle in the gaps. A sampling rule may have kept only the fraction `kept_share` of the profiles.
pub(super) fn hold_own_time(summary: &PushSummary, kept_share: f64) -> ProfilingPeriod {
    let PushSummary { first_ms, last_ms, end_ms, pushes, timed_pushes, duration_ns } = *summary;
    // Alloy does not state a duration, so assume the usual one. The duration only decides over which steps of a chart the value is spread.
    let usual_ms = USUAL_INTERVAL_MS as i64;
    let (end_ms, duration_ns) = match timed_pushes {
        0 => (last_ms.saturating_add(usual_ms), (pushes as i64).saturating_mul(usual_ms * 1_000_000)),
        _ => (end_ms.max(first_ms + 1), duration_ns),
    };
    ProfilingPeriod {
        first_ms,
        last_ms,
        from_ms: first_ms,
        until_ms: end_ms,
        pushes,
        sum: 0,
        duration_ns,
        weight: 1.0 / kept_share,
        end_ms,
        opening_ms: 0,
        closing_ms: 0,
    }
}

/// Computes how much time the pushes of a pool represent, as [`hold_summaries`] does for one process. A pool is a precomputed sum over many
/// similar processes. All its profiles have the given `weight`.
pub(super) fn hold_pool(summaries: &[PushSummary], weight: f64) -> Vec<ProfilingPeriod> {
    let mut periods: Vec<ProfilingPeriod> = Vec::with_capacity(summaries.len());
    for (at, &PushSummary { first_ms, last_ms, end_ms, pushes, duration_ns, .. }) in summaries.iter().enumerate() {
        let next_ms =
            summaries.get(at + 1).map(|next| next.first_ms).filter(|next_ms| *next_ms - end_ms <= end_ms - last_ms);
        // This sum covers many processes, which stop profiling at different times, so its last period has no clear end. Choose the end so
        // that as many processes run at once as in the previous period.
        let even_ms = |before: &ProfilingPeriod| {
            first_ms
                + (before.represented_duration_ms() as f64 * duration_ns as f64 / before.duration_ns.max(1) as f64)
                    as i64
        };
        let until_ms = next_ms
            .unwrap_or_else(|| periods.last().map_or(end_ms, even_ms).min(2 * end_ms - last_ms).max(last_ms + 1));
        let from_ms = first_ms;
        let sum = 0;
        let opening_ms = 0;
        let closing_ms = 0;
        periods.push(ProfilingPeriod {
            first_ms,
            last_ms,
            from_ms,
            until_ms,
            pushes,
            sum,
            duration_ns,
            weight,
            end_ms,
            opening_ms,
            closing_ms,
        });
    }
    periods
}

/// Computes how much time each hourly sum of profiles represents, as [`hold_summaries`] does for ordinary pushes. Such a sum already
/// records that time. The total duration of its profiles shows how many processes ran in that time.
pub(super) fn hold_hourly(summaries: &[PushSummary], weight: f64) -> Vec<ProfilingPeriod> {
    let period = |&PushSummary { first_ms, last_ms, end_ms, pushes, duration_ns, .. }| {
        let from_ms = first_ms;
        let until_ms = if duration_ns > 0 { end_ms } else { first_ms };
        let pushes = pushes.max(1);
        let sum = 0;
        let opening_ms = 0;
        let closing_ms = 0;
        ProfilingPeriod {
            first_ms,
            last_ms,
            from_ms,
            until_ms,
            pushes,
            sum,
            duration_ns,
            weight,
            end_ms,
            opening_ms,
            closing_ms,
        }
    };
    summaries.iter().map(period).collect()
}

/// Returns the time spans that at least one of the `periods` covers. If a process was already running at the start of a span, or still
/// running at its end, extends its period to that edge.
///
/// For example, suppose that a process pushes every 15 s, and first pushes 10 s into a span. Its first period is then extended back to the
/// start of the span.
pub(super) fn extend_to_edges(periods: &mut [&mut ProfilingPeriod], range_end_ms: i64) -> Vec<(i64, i64)> {
    let spans = unite(periods.iter().map(|period| (period.from_ms, period.until_ms)));
    let span_of = |period: &ProfilingPeriod| spans.partition_point(|(from_ms, _)| *from_ms <= period.from_ms) - 1;
    // For each span of profiled time, find when its last profile ended, but no later than the end of the queried range. That moment decides
    // which processes were still running at the end.
    //
    // The span's own end can be much later, because a 10 s profile may represent a whole minute. Compared with that end, the other
    // processes would seem to have stopped early.
    let mut measured_ends = vec![i64::MIN; spans.len()];
    for period in periods.iter().filter(|period| period.represented_duration_ms() > 0) {
        let end_ms = &mut measured_ends[span_of(period)];
        *end_ms = period.end_ms.min(range_end_ms).max(*end_ms);
    }
    let is_near =
        |missing_ms: i64, interval_ms: i64| interval_ms > 0 && (missing_ms as f64) < interval_ms as f64 * EDGE_PART;
    for period in periods.iter_mut().filter(|period| period.represented_duration_ms() > 0) {
        let at = span_of(period);
        let (from_ms, until_ms) = spans[at];
        // If the span is several push intervals long, a running process would have pushed more than once. So treat a lone profile as a
        // one-off upload, and do not extend the time that it represents.
        let is_single = period.pushes == 1 && period.opening_ms > 0 && period.closing_ms > 0;
        if is_single && measured_ends[at] - from_ms > period.closing_ms.saturating_mul(SINGLE_INTERVALS_MAX) {
            continue;
        }
        let from_ms = if is_near(period.from_ms - from_ms, period.opening_ms) { from_ms } else { period.from_ms };
        let is_running = is_near(measured_ends[at] - period.until_ms, period.closing_ms);
        let until_ms = if is_running { until_ms } else { period.until_ms };
        period.hold(from_ms, until_ms);
    }
    spans
}

/// Returns the union of spans of time, ascending and without empty ones.
pub(super) fn unite(spans: impl IntoIterator<Item = (i64, i64)>) -> Vec<(i64, i64)> {
    let mut spans: Vec<_> = spans.into_iter().filter(|(from, until)| from < until).collect();
    spans.sort_unstable();
    spans.dedup_by(|next, span| {
        let touches = next.0 <= span.1;
        if touches {
            span.1 = span.1.max(next.1);
        }
        touches
    });
    spans.shrink_to_fit();
    spans
}

/// The total length of disjoint spans.
pub(super) fn length(spans: &[(i64, i64)]) -> i64 {
    spans.iter().map(|(from, until)| until - from).sum()
}
