//! States the change of all work with a confidence interval, and decides whether it is precise enough to be used.

use super::result::WorkChange;
use super::work::{Work, WorkSource};
use crate::judge::significance::TestResult;
use crate::judge::subject::Subject;

/// The same work takes more or less time on a shared machine, and the controls cannot distinguish that from a change of
/// work. These two constants are the standard deviations of the speed over time and between pods. With them, the
/// interval includes zero in 95 % of the comparisons of recordings under a constant load (`deploy_tests.rs`).
const SPEED_OVER_TIME: f64 = 0.1;
const SPEED_BETWEEN_PODS: f64 = 0.07;
/// An estimate is too wide to be used if the upper end of its interval is more than this many times the lower end.
const WIDTH_MAX: f64 = 2.0;

/// Estimates the change of work with its confidence interval, or returns `None` if the work is unknown.
/// `process_weight` is `1 / m + 1 / n` if the sides have `m` and `n` processes that the other side lacks.
pub(super) fn state_work(
    work: &Work<'_>,
    subject: Option<Subject>,
    process_weight: f64,
    confidence: f64,
) -> Option<WorkChange> {
    if work.source != WorkSource::Controls {
        return None;
    }
    let shares = work.list_shares();
    let by_kinds: f64 = shares.iter().map(|(kind, share)| share * kind.growth / work.unchanged).sum();
    let by_all_controls = work.kinds[0].growth / work.unchanged;

    let of_scatter: f64 = shares.iter().map(|(kind, share)| share * share * kind.variance).sum();
    // States such as goroutines are counted, and not sampled.
    let of_sampling = if subject.is_some() { work.kinds[0].sampling } else { 0.0 };
    let is_time = matches!(subject, Some(Subject::Cpu | Subject::Wall));
    let of_speed = if is_time { SPEED_OVER_TIME.powi(2) + SPEED_BETWEEN_PODS.powi(2) * process_weight } else { 0.0 };
    let error = (of_scatter + of_sampling + of_speed).sqrt();
    let [_, reach] = TestResult::from_t_test([0.0; 2], error, f64::INFINITY).interval(confidence);

    // A kind of work that grew more than the others may have become slower instead, so the interval covers both
    // estimates.
    let low = by_kinds.min(by_all_controls) / reach.exp();
    let high = by_kinds.max(by_all_controls) * reach.exp();
    Some(WorkChange { change: by_kinds - 1.0, low: low - 1.0, high: high - 1.0 })
}

impl WorkChange {
    /// Whether the estimate is precise enough to correct costs with it.
    pub(super) fn is_precise(self) -> bool {
        1.0 + self.high <= WIDTH_MAX * (1.0 + self.low)
    }
}
