//! Decides how much time each profile stands for.
//!
//! A profile stands for the time until the next one of its process, unless the process paused between them. The code says that it *holds*
//! for that time. At both ends of the time that has profiles, a process that was running all along counts up to the edge. Otherwise two
//! pods that push at different moments would add up to less than two.

use flamelake_model::coverage::{PushSummary, SILENCE_MAX_MS};

/// A longer gap between two pushes always counts as a pause, even if it is regular. The value allows for one scrape per
/// hour.
const HOLD_MAX_MS: i64 = 75 * 60_000;
/// Two gaps between pushes count as the same regular interval if they differ by at most this factor, which allows for
/// one missed push.
const RHYTHM_FACTOR: f64 = 2.5;
/// If the durations of profiles add up to more than this multiple of the time that they cover, they come from several
/// processes with the same labels.
const OVERLAP_FACTOR: f64 = 1.2;
/// A push that follows after at least this fraction of the previous profile's duration counts as slightly early, and
/// not as overlapping.
const EARLY_PART: f64 = 0.9;
/// A process counts as running at the start or end of the profiled time if the gap is less than this fraction of its
/// push interval. A process that replaces another starts a whole interval later.
const EDGE_PART: f64 = 0.98;
/// A running process can have just one profile in a time of up to this many intervals, since its newest may not have arrived yet.
const SINGLE_INTERVALS_MAX: i64 = 3;
/// Under a sampling rule, a process counts as stopped once a gap this long would occur with less than this probability.
/// For a gap between two of its pushes, the threshold is the square of this value.
const SILENCE_CHANCE: f64 = 0.005;
/// The interval of most agents. It is assumed for sampled profiles that have no duration.
const USUAL_INTERVAL_MS: f64 = 15_000.0;

/// Consecutive pushes of a process within one step, and the time that they stand for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ActivePeriod {
    /// When the first profile began.
    pub first_ms: i64,
    /// When the last profile began.
    pub last_ms: i64,
    /// Start of the time that the profiles stand for.
    pub from_ms: i64,
    /// The exclusive end of the time that the profiles stand for. It equals `from_ms` for amounts without a duration.
    pub until_ms: i64,
    /// Number of pushes.
    pub pushes: u64,
    /// The sum of the selected values of the profiles.
    pub sum: i64,
    /// The sum of the durations that the profiles state; 0 if unknown.
    pub duration_ns: i64,
    /// The factor that extrapolates `sum` to the whole period. For example, it is 6 for a profile of 10 s that
    /// represents a minute.
    pub weight: f64,
    /// The latest end of a profile.
    end_ms: i64,
    /// The interval of the process, if this is its first active period since a pause; otherwise 0.
    opening_ms: i64,
    /// The interval of the process, if this is its last active period before a pause; otherwise 0.
    closing_ms: i64,
}

impl ActivePeriod {
    /// The length of the time that the profiles stand for.
    pub fn held_ms(&self) -> i64 {
        self.until_ms - self.from_ms
    }

    /// The length of the period, multiplied by the number of processes that share the same labels.
    pub(super) fn process_ms(&self) -> f64 {
        (self.duration_ns as f64 / 1e6 * self.weight).max(self.held_ms() as f64)
    }

    /// Returns the number of processes with the same labels that ran at once.
    pub(super) fn count_processes(&self) -> f64 {
        self.process_ms() / self.held_ms().max(1) as f64
    }

    /// Changes the start and end of the period, and adjusts the weight so that the rate stays the same.
    fn hold(&mut self, from_ms: i64, until_ms: i64) {
        self.weight *= (until_ms - from_ms) as f64 / self.held_ms() as f64;
        self.from_ms = from_ms;
        self.until_ms = until_ms;
    }
}

/// The gaps between the pushes of one process.
struct Rhythm<'a>(&'a [PushSummary], Option<Sampled>);

/// The gaps between the pushes of a process whose profiles a sampling rule drops. They are random, so one gap does not
/// predict the next.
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
        // A scraped process is profiled for only a part of its interval, which then shows in the gaps.
        let seen_ms = (last.last_ms - first.first_ms) as f64 / (pushes - 1.0).max(1.0);
        let mean_ms = (if own_ms > 0.0 { own_ms } else { USUAL_INTERVAL_MS } / kept_share).max(seen_ms);
        // The number of dropped profiles in a row that has the probability `SILENCE_CHANCE`.
        let intervals = (SILENCE_CHANCE.ln() / (1.0 - kept_share).ln()).max(1.0);
        let [mean_ms, silence_ms] = [mean_ms, mean_ms * kept_share * intervals].map(|ms| (ms as i64).min(HOLD_MAX_MS));
        Some(Self { mean_ms, silence_ms })
    }
}

impl Rhythm<'_> {
    /// The mean gap inside a push summary.
    fn within(&self, at: usize) -> Option<i64> {
        let summary = self.0.get(at).filter(|summary| summary.pushes > 1)?;
        Some((summary.last_ms - summary.first_ms) / (summary.pushes - 1) as i64)
    }

    /// The gap between a push summary and the next.
    fn after(&self, at: usize) -> Option<i64> {
        Some(self.0.get(at + 1)?.first_ms - self.0[at].last_ms)
    }

    /// Whether the next push summary follows without a pause.
    fn continues(&self, at: usize) -> bool {
        let Some(gap) = self.after(at) else { return false };
        let before = self.within(at).or_else(|| self.after(at.checked_sub(1)?));
        let later = self.within(at + 1).or_else(|| self.after(at + 1));
        let is_alike = |other: i64| gap.max(other) as f64 <= gap.min(other) as f64 * RHYTHM_FACTOR;
        self.0[at + 1].first_ms <= self.0[at].end_ms.saturating_add(SILENCE_MAX_MS)
            || self.1.is_some_and(|sampled| gap <= 2 * sampled.silence_ms)
            || (gap <= HOLD_MAX_MS && before.into_iter().chain(later).any(is_alike))
    }

    /// The interval at the start of a push summary.
    fn opening(&self, at: usize) -> Option<i64> {
        self.within(at).or_else(|| self.after(at).filter(|_| self.continues(at)))
    }

    /// The push interval at the end of a push summary. If it must be taken from the two previous gaps, the shorter is
    /// used, because the longer may be a restart.
    fn closing(&self, at: usize) -> Option<i64> {
        let earlier = (0..at).rev().take(2).take_while(|earlier| self.continues(*earlier));
        self.within(at).or_else(|| earlier.filter_map(|earlier| self.after(earlier)).min())
    }
}

/// Returns one active period for each push summary, with a sum of 0. No period extends far beyond `range_end_ms`.
///
/// If a sampling rule has kept only `kept_share` of the profiles, each kept profile also represents the dropped ones
/// that followed it.
pub(super) fn hold_summaries(
    summaries: &[PushSummary],
    are_states: bool,
    kept_share: f64,
    range_end_ms: i64,
) -> Vec<ActivePeriod> {
    let sampled = Sampled::new(summaries, kept_share);
    let rhythm = Rhythm(summaries, sampled);
    let measured_ms = length(&unite(summaries.iter().map(|summary| (summary.first_ms, summary.end_ms))));
    let recorded_ms: f64 = summaries.iter().map(|summary| summary.duration_ns as f64 / 1e6).sum();
    let is_alone = recorded_ms <= measured_ms as f64 * OVERLAP_FACTOR;
    let period = |(at, summary): (usize, &PushSummary)| {
        let PushSummary { first_ms, last_ms, end_ms, pushes, timed_pushes, duration_ns } = *summary;
        // A push without a duration is taken to be as long as the others of its push summary.
        let duration_ns = (duration_ns as f64 * pushes as f64 / timed_pushes.max(1) as f64) as i64;
        let duration_ns = if are_states { 0 } else { duration_ns };
        let from_ms = first_ms;
        let until_ms = first_ms;
        let opening_ms = 0;
        let closing_ms = 0;
        let mut period = ActivePeriod {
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
        // An amount without a duration stands for no time, so it has no rate.
        if duration_ns == 0 && !are_states {
            return period;
        }
        let duration_ms = duration_ns as f64 / 1e6;
        let fits = |until_ms: i64| is_alone && (until_ms - first_ms) as f64 >= duration_ms * EARLY_PART;
        let own_ms = duration_ns / 1_000_000 / pushes as i64;
        period.until_ms = if rhythm.continues(at) {
            let next_ms = summaries[at + 1].first_ms;
            if are_states || fits(next_ms) { next_ms } else { next_ms.max(end_ms) }
        } else {
            let interval_ms = sampled.map(|gaps| gaps.mean_ms).or_else(|| rhythm.closing(at)).unwrap_or(own_ms);
            period.closing_ms = sampled.map_or(interval_ms, |gaps| gaps.silence_ms);
            end_ms.max(last_ms + interval_ms).max(first_ms + 1)
        };
        if at == 0 || !rhythm.continues(at - 1) {
            period.opening_ms = sampled.map(|gaps| gaps.silence_ms).or_else(|| rhythm.opening(at)).unwrap_or(own_ms);
        }
        if !are_states {
            let weight = period.held_ms() as f64 / duration_ms;
            // Profiles that overlap ran side by side, so each counts in full.
            period.weight = if fits(period.until_ms) { weight } else { weight.max(1.0) };
        }
        period.hold(first_ms, period.until_ms.min(range_end_ms.max(last_ms).saturating_add(SILENCE_MAX_MS)));
        period
    };
    summaries.iter().enumerate().map(period).collect()
}

/// Like [`hold_summaries`], for a pool of similar processes whose profiles all have the given `weight`.
pub(super) fn hold_pool(summaries: &[PushSummary], weight: f64) -> Vec<ActivePeriod> {
    let mut periods: Vec<ActivePeriod> = Vec::with_capacity(summaries.len());
    for (at, &PushSummary { first_ms, last_ms, end_ms, pushes, duration_ns, .. }) in summaries.iter().enumerate() {
        let next_ms =
            summaries.get(at + 1).map(|next| next.first_ms).filter(|next_ms| *next_ms - end_ms <= end_ms - last_ms);
        // The last profiles of a pool's processes end at different times. Choose the end of the period so that the
        // number of processes stays the same as in the previous period.
        let even_ms = |before: &ActivePeriod| {
            first_ms + (before.held_ms() as f64 * duration_ns as f64 / before.duration_ns.max(1) as f64) as i64
        };
        let until_ms = next_ms
            .unwrap_or_else(|| periods.last().map_or(end_ms, even_ms).min(2 * end_ms - last_ms).max(last_ms + 1));
        let from_ms = first_ms;
        let sum = 0;
        let opening_ms = 0;
        let closing_ms = 0;
        periods.push(ActivePeriod {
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

/// Like [`hold_summaries`], for hourly sums. These store the time that they cover, and their durations give the number
/// of processes.
pub(super) fn hold_hourly(summaries: &[PushSummary], weight: f64) -> Vec<ActivePeriod> {
    let period = |&PushSummary { first_ms, last_ms, end_ms, pushes, duration_ns, .. }| {
        let from_ms = first_ms;
        let until_ms = if duration_ns > 0 { end_ms } else { first_ms };
        let pushes = pushes.max(1);
        let sum = 0;
        let opening_ms = 0;
        let closing_ms = 0;
        ActivePeriod {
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

/// Extends the periods of processes that were running at the start or end of the profiled time up to that boundary.
/// Returns the spans of the profiled time.
pub(super) fn extend_to_edges(periods: &mut [&mut ActivePeriod], range_end_ms: i64) -> Vec<(i64, i64)> {
    let spans = unite(periods.iter().map(|period| (period.from_ms, period.until_ms)));
    let span_of = |period: &ActivePeriod| spans.partition_point(|(from_ms, _)| *from_ms <= period.from_ms) - 1;
    // Use the measured end of each span. The last scrape represents more time than it measured, and a long profile can
    // reach beyond the range. Neither means that the other processes have stopped.
    let mut measured_ends = vec![i64::MIN; spans.len()];
    for period in periods.iter().filter(|period| period.held_ms() > 0) {
        let end_ms = &mut measured_ends[span_of(period)];
        *end_ms = period.end_ms.min(range_end_ms).max(*end_ms);
    }
    let is_near =
        |missing_ms: i64, interval_ms: i64| interval_ms > 0 && (missing_ms as f64) < interval_ms as f64 * EDGE_PART;
    for period in periods.iter_mut().filter(|period| period.held_ms() > 0) {
        let at = span_of(period);
        let (from_ms, until_ms) = spans[at];
        // A process that ran all along would have pushed again, so this is a single uploaded profile.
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
