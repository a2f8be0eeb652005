//! Computes the overall change in traffic with a confidence interval, and decides whether it is precise enough to correct costs with it.

use super::result::EstimatedTrafficChange;
use super::work::{SPEED_BETWEEN_PODS, SPEED_OVER_TIME, Work, WorkSource};
use crate::judge::significance::TestResult;
use crate::judge::subject::MeasuredResource;

/// An estimate of the traffic is too imprecise to be used if the upper end of its confidence interval exceeds the lower end by this factor.
const WIDTH_MAX: f64 = 2.0;

/// Estimates the overall change in traffic with its confidence interval. Returns `None` if the change is unknown.
///
/// Pods run at different speeds, which widens the interval. `process_weight` scales the variance from that source, and is smaller if more
/// processes are averaged. For example, it is `1/2 + 1/4` for 2 processes in the baseline and 4 other processes in the candidate.
pub(super) fn state_work(
    work: &Work<'_>,
    subject: Option<MeasuredResource>,
    process_weight: f64,
    confidence: f64,
) -> Option<EstimatedTrafficChange> {
    if work.source == WorkSource::CpuTime {
        let growth = work.kinds[0].growth / work.unchanged;
        let [_, reach] = TestResult::from_t_test([0.0; 2], SPEED_OVER_TIME, f64::INFINITY).interval(confidence);
        let [low, high] = [-reach, reach].map(|reach| growth * reach.exp() - 1.0);
        return Some(EstimatedTrafficChange { change: growth - 1.0, low, high });
    }
    if work.source != WorkSource::Controls {
        return None;
    }
    let shares = work.list_shares();
    let by_kinds: f64 = shares.iter().map(|(kind, share)| share * kind.growth / work.unchanged).sum();
    let by_all_controls = work.kinds[0].growth / work.unchanged;

    let of_scatter: f64 = shares.iter().map(|(kind, share)| share * share * kind.variance).sum();
    // Values such as the number of goroutines are exact counts, so they have no sampling noise.
    let of_sampling = if subject.is_some() { work.kinds[0].sampling } else { 0.0 };
    let is_time = matches!(subject, Some(MeasuredResource::Cpu | MeasuredResource::Wall));
    let of_speed = if is_time { SPEED_OVER_TIME.powi(2) + SPEED_BETWEEN_PODS.powi(2) * process_weight } else { 0.0 };
    let error = (of_scatter + of_sampling + of_speed).sqrt();
    let [_, reach] = TestResult::from_t_test([0.0; 2], error, f64::INFINITY).interval(confidence);

    // If one kind of request grew more than the others, there are two explanations. `by_kinds` assumes that these requests became more
    // frequent, and `by_all_controls` assumes that they became slower. The confidence interval covers both.
    let low = by_kinds.min(by_all_controls) / reach.exp();
    let high = by_kinds.max(by_all_controls) * reach.exp();
    Some(EstimatedTrafficChange { change: by_kinds - 1.0, low: low - 1.0, high: high - 1.0 })
}

impl EstimatedTrafficChange {
    /// Whether the estimated change in traffic is precise enough to be used for correcting costs.
    pub(super) fn is_precise(self) -> bool {
        1.0 + self.high <= WIDTH_MAX * (1.0 + self.low)
    }
}
