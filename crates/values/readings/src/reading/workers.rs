//! Tells apart *workers*: processes that push snapshots, such as heap profiles, with the same labels (docs/concepts.md#average).
//!
//! The duration of a snapshot is the push interval of its process. So snapshots that overlap in time come from different processes.

use flamelake_model::push_summary::{CONTINUOUS_PROFILING_GAP_MAX_MS, PushSummary};

use super::ProcessPushHistory;

/// If the durations of profiles add up to more than this multiple of the time that they cover, they come from several
/// processes with the same labels.
pub(super) const OVERLAP_FACTOR: f64 = 1.2;
/// Two snapshots are from different workers if they are less than this fraction of the shorter one's duration apart. Of two workers, each
/// snapshot is at most half an interval from one of the other.
const APART_PART: f64 = 2.0 / 3.0;
/// A worker's next snapshot is expected within `1 / JITTER_PARTS` of its interval before or after the end of its last one.
const JITTER_PARTS: i64 = 10;

/// Returns, for each summary of snapshots, the push interval of one worker in milliseconds. It is 0 where a single process has pushed.
pub(super) fn list_worker_intervals_ms(summaries: &[PushSummary]) -> Vec<i64> {
    let durations_ms = list_mean_durations_ms(summaries);
    // Some agents date a snapshot at the start of its interval, and others at the end. The shorter duration suits both.
    let overlaps_next = |at: usize| {
        summaries.get(at + 1).is_some_and(|next| {
            let shorter_ms = durations_ms[at].min(durations_ms[at + 1]);
            ((next.first_ms - summaries[at].last_ms) as f64) < shorter_ms as f64 * APART_PART
        })
    };
    let overlaps_within = |at: usize| {
        let PushSummary { first_ms, last_ms, end_ms, pushes, .. } = summaries[at];
        let length_ms = end_ms.max(last_ms.saturating_add(durations_ms[at])) - first_ms;
        durations_ms[at] as f64 * pushes as f64 > length_ms as f64 * OVERLAP_FACTOR
    };
    let is_shared =
        |at: usize| overlaps_within(at) || overlaps_next(at) || at.checked_sub(1).is_some_and(overlaps_next);
    (0..summaries.len()).map(|at| if is_shared(at) { durations_ms[at] } else { 0 }).collect()
}

/// The first snapshot of a process can lack a duration, and then gets that of the next snapshots.
fn list_mean_durations_ms(summaries: &[PushSummary]) -> Vec<i64> {
    let mut durations_ms = vec![0; summaries.len()];
    let mut next_timed: Option<&PushSummary> = None;
    for (summary, duration_ms) in summaries.iter().zip(&mut durations_ms).rev() {
        if summary.timed_pushes > 0 {
            next_timed = Some(summary);
        }
        let near = next_timed.filter(|next| next.first_ms - summary.last_ms <= CONTINUOUS_PROFILING_GAP_MAX_MS);
        *duration_ms = near.map_or(0, |next| next.duration_ns / 1_000_000 / next.timed_pushes as i64);
    }
    durations_ms
}

/// The snapshots that were pushed in one millisecond.
#[derive(Clone, Copy, Debug)]
struct Snapshots {
    time_ms: i64,
    /// When their workers are expected to push again.
    next_ms: i64,
    pushes: u64,
    /// How many of them no newer snapshot has replaced.
    current: u64,
}

impl Snapshots {
    fn jitter_ms(&self) -> i64 {
        (self.next_ms - self.time_ms) / JITTER_PARTS
    }
}

/// The snapshots of some workers. It turns the values of single snapshots into those of all workers together.
#[derive(Debug)]
pub struct WorkerSnapshots(Vec<Snapshots>);

impl WorkerSnapshots {
    /// Returns `None` if the `processes` never had two workers at once. Their pushes must be summarised by the millisecond.
    pub fn new(processes: &[&ProcessPushHistory]) -> Option<Self> {
        let is_shared = |process: &&ProcessPushHistory| process.periods.iter().any(|period| period.duration_ns > 0);
        if processes.len() < 2 && !processes.iter().any(is_shared) {
            return None;
        }
        let starts_ms: Vec<_> =
            processes.iter().filter_map(|process| Some(process.periods.first()?.first_ms)).collect();
        let mut all = Vec::new();
        for process in processes {
            for period in &process.periods {
                let next_ms = match period.mean_duration_ms() {
                    0 => period.until_ms,
                    interval_ms => period.first_ms.saturating_add(interval_ms),
                };
                all.push(Snapshots {
                    time_ms: period.first_ms,
                    next_ms,
                    pushes: period.pushes,
                    current: period.pushes,
                });
            }
            // A process that begins after the last push of another one has replaced it.
            if let Some(last) = all.last_mut().filter(|_| !process.periods.is_empty()) {
                last.next_ms = starts_ms.iter().copied().filter(|ms| *ms > last.time_ms).fold(last.next_ms, i64::min);
            }
        }
        all.sort_by_key(|snapshots| snapshots.time_ms);
        all.windows(2).any(|pair| pair[1].time_ms < pair[0].next_ms).then_some(Self(all))
    }

    /// Returns the longest time for which a snapshot counts, in milliseconds.
    pub fn longest_interval_ms(&self) -> i64 {
        self.0.iter().map(|snapshots| snapshots.next_ms - snapshots.time_ms).max().unwrap_or_default()
    }

    /// Returns, at the time of each push, the sum of the newest value of every worker. `values` has the pushes that have a value, sorted
    /// by time. The result has no entry while no worker has one.
    pub fn add_up(&self, values: &[(i64, f64)]) -> Vec<(i64, f64)> {
        let mut newest: Vec<(Snapshots, Option<f64>)> = Vec::new();
        let mut sums = Vec::new();
        let mut seen = 0;
        for simultaneous in self.0.chunk_by(|one, next| one.time_ms == next.time_ms) {
            let time_ms = simultaneous[0].time_ms;
            let pushes = simultaneous.iter().map(|snapshots| snapshots.pushes).sum();
            seen += simultaneous.len();
            // In the first round, a push can be the first of a worker that is just ahead of another one. If it replaced that one, each
            // worker would replace its neighbour from then on.
            let next_push_ms = self.0.get(seen).map(|next| next.time_ms).filter(|_| time_ms < self.0[0].next_ms);
            let is_due = |earlier: &Snapshots| {
                let distance_ms = earlier.next_ms.abs_diff(time_ms);
                distance_ms as i64 <= earlier.jitter_ms()
                    && next_push_ms.is_none_or(|next_push_ms| distance_ms <= earlier.next_ms.abs_diff(next_push_ms))
            };
            for _ in 0..pushes {
                let due = newest.iter_mut().map(|(earlier, _)| earlier).filter(|it| it.current > 0 && is_due(it));
                let Some(replaced) = due.min_by_key(|earlier| earlier.next_ms.abs_diff(time_ms)) else { break };
                replaced.current -= 1;
            }
            newest.retain(|(earlier, _)| earlier.current > 0 && time_ms <= earlier.next_ms + earlier.jitter_ms());

            let value = values.binary_search_by_key(&time_ms, |(at_ms, _)| *at_ms).ok().map(|at| values[at].1);
            newest.push((Snapshots { pushes, current: pushes, ..simultaneous[0] }, value));
            let shares =
                newest.iter().filter_map(|(own, value)| Some((*value)? * own.current as f64 / own.pushes as f64));
            sums.extend(shares.reduce(|sum, share| sum + share).map(|sum| (time_ms, sum)));
        }
        sums
    }
}
