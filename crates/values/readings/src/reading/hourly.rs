//! Decides which profiles are added up into one *hourly sum*, which replaces them in long-term storage (docs/design/hourly-sums.md).
//! Profiles are combined so that queries still return the same rates and averages.

use std::collections::BTreeMap;

use flamelake_model::push_summary::PushSummary;
use flamelake_model::sender::SenderKind;
use flamelake_model::{HOUR_MS, Labels};
use flamelake_query_model::coverage::Coverage;

use super::periods::{ProfilingPeriod, hold_own_time, hold_summaries};
use super::sampling::take_kept_share;
use super::steady::list_steady_runs;

/// A set of profiles from one hour that are added up and stored as a single profile. The profiles follow each other without a pause. A rate
/// query multiplies all of them by the same factor, which is called their weight.
#[derive(Clone, Debug)]
pub struct HourlyProfileSum {
    /// The factor by which a rate query multiplies the sum, in percent. For example, it is 600 for profiles of 10 s that were taken once a
    /// minute. It is stored in the label `__hourly__`.
    pub percent: u64,
    /// Describes the pushes that were added up: how many there are, when the first began, and their total duration. `end_ms` is the end of
    /// the time for which their rate applies. That can be later than the end of the last profile.
    pub summary: PushSummary,
}

/// The assignment of profiles to hourly sums, for one service and profile type.
#[derive(Debug, Default)]
pub struct HourlyProfileSumPlan {
    /// The hourly sums to create.
    pub sums: Vec<HourlyProfileSum>,
    /// Says which hourly sum each profile belongs to. For each process, it has pairs of a start time and an index into `sums`, oldest
    /// first. From that time on, the process's profiles belong to that sum.
    pub starts: BTreeMap<Labels, Vec<(i64, usize)>>,
}

impl HourlyProfileSumPlan {
    /// Decides which profiles are added up into one stored profile per hour. Profiles of different processes are combined only if the
    /// processes have equal values for all `label_names_to_keep`.
    ///
    /// `hourly_summaries` says when each process pushed. It must summarise the pushes per hour, so its `cell_ms` must be one hour. It must
    /// be grouped only by the label that records the sampling rule.
    pub fn new(hourly_summaries: Coverage, label_names_to_keep: &[String]) -> Self {
        let mut classes = BTreeMap::<_, Vec<_>>::new();
        let are_states = hourly_summaries.has_states;
        let steady_runs = list_steady_runs(&hourly_summaries.processes);
        for (mut process, steady_runs) in hourly_summaries.processes.into_iter().zip(steady_runs) {
            let kept = process.labels.only(label_names_to_keep);
            let share = take_kept_share(&mut process.groups, 0);
            let sender = if are_states { SenderKind::Process } else { process.sender };
            let periods = match sender {
                SenderKind::Process => hold_summaries(&process.summaries, &steady_runs, are_states, share, i64::MAX),
                SenderKind::Machine => {
                    process.summaries.iter().map(|summary| hold_own_time(summary, share)).collect::<Vec<_>>()
                }
            };
            for period in periods {
                let hour = period.first_ms.div_euclid(HOUR_MS);
                let class = (hour, kept.clone(), round_weight(&period, are_states), process.sender);
                classes.entry(class).or_default().push((period, process.labels.clone()));
            }
        }
        let mut plan = Self::default();
        for ((_, _, percent, sender), mut members) in classes {
            members.sort_by_key(|(period, _)| period.first_ms);
            let mut until_ms = i64::MIN;
            let runs = members.chunk_by(|(period, _), (next, _)| {
                until_ms = until_ms.max(period.until_ms);
                next.first_ms <= until_ms || percent == 0 || sender == SenderKind::Machine && !are_states
            });
            for run in runs {
                for (period, process) in run {
                    plan.starts.entry(process.clone()).or_default().push((period.first_ms, plan.sums.len()));
                }
                plan.sums.push(HourlyProfileSum { percent, summary: add_up(run, are_states) });
            }
        }
        for starts in plan.starts.values_mut() {
            starts.sort_unstable();
        }
        plan
    }
}

/// Returns the factor by which the values of the period's profiles are multiplied when a rate is computed, in percent. It is rounded by at
/// most 0.5 %, so that nearly equal factors become equal.
///
/// `are_states` is true for snapshot values such as memory in use. The result is then not a factor but a key for grouping, which is equal
/// for similar push intervals.
fn round_weight(period: &ProfilingPeriod, are_states: bool) -> u64 {
    if are_states {
        return (period.process_ms() / period.pushes as f64).log(1.25).round().max(1.0) as u64;
    }
    let step = period.weight.max(1.0).log2().floor().exp2();
    if period.represented_duration_ms() == 0 { 0 } else { ((period.weight * 100.0 / step).round() * step) as u64 }
}

fn add_up(run: &[(ProfilingPeriod, Labels)], are_states: bool) -> PushSummary {
    let mut sum = PushSummary { pushes: 0, ..PushSummary::from_single_profile(run[0].0.first_ms, 0) };
    let mut longest_ms = HOUR_MS;
    for (period, _) in run {
        let duration_ns = if are_states {
            (period.process_ms().round() as i64).saturating_mul(1_000_000)
        } else {
            period.duration_ns
        };
        sum.pushes += period.pushes;
        sum.duration_ns = sum.duration_ns.saturating_add(duration_ns);
        sum.end_ms = sum.end_ms.max(period.until_ms);
        longest_ms = longest_ms.max(period.represented_duration_ms());
    }
    // Processes push at different moments, so the profiles in one hourly sum can span more than an hour. Dividing by that longer time would
    // give too low a rate. So cap the time at one hour, or at the longest period of any one process if that is longer.
    let held_ms = if sum.duration_ns == 0 { 0 } else { longest_ms.min(sum.end_ms - sum.first_ms) };
    PushSummary { end_ms: sum.first_ms + held_ms, ..sum }
}
