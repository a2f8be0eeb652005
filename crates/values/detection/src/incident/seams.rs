//! Measures how the profiles of a pod join each other. Those of one process follow without a pause, so a restart leaves a seam.

use std::collections::BTreeMap;

use flamelake_model::MINUTE_MS;
use flamelake_model::label_meaning::PROCESS_RUN_LABELS;
use flamelake_model::sender::SenderKind;
use flamelake_readings::reading::{ProcessPushHistory, ProfilingPeriod};

use super::grid::{PodId, PodLabels, Seam};
use super::minutes::median;
use super::{RECENT, SEAM_SLACK_MS};
use crate::watch::TimeSpan;

/// Returns the seams of each pod, one for each minute. A profiler of a machine sends nothing while a process is idle, so it has none.
pub(super) fn measure_seams(
    span: TimeSpan,
    labels: &PodLabels,
    processes: &[ProcessPushHistory],
) -> BTreeMap<PodId, Vec<Seam>> {
    let names = labels.list_names();
    let mut by_pod = BTreeMap::<PodId, Vec<&ProcessPushHistory>>::new();
    for process in processes.iter().filter(|process| process.sender == SenderKind::Process) {
        let group = Vec::from_iter(names.iter().map(|name| process.labels.get(name).map(str::to_owned)));
        by_pod.entry(labels.identify(&group)).or_default().push(process);
    }
    by_pod.into_iter().map(|(id, processes)| (id, measure_pod(span, &processes))).collect()
}

fn measure_pod(span: TimeSpan, processes: &[&ProcessPushHistory]) -> Vec<Seam> {
    let mut seams = vec![Seam::default(); (span.length_ms() / MINUTE_MS) as usize];
    let to_minute = |at_ms: i64| (at_ms - span.from_ms).div_euclid(MINUTE_MS) as usize;
    let mut periods = Vec::from_iter(processes.iter().flat_map(|process| &process.periods));
    periods.sort_by_key(|period| period.first_ms);
    let interval_ms = measure_interval_ms(&periods);

    let mut last_start_ms = periods.first().map_or(0, |period| period.first_ms);
    let mut profiled_until_ms = last_start_ms;
    for period in &periods {
        let end_ms = period.end_ms.max(profiled_until_ms);
        if let Some(seam) = seams.get_mut(to_minute(period.first_ms)) {
            // Overlaps count as negative, so that jitter cancels out, and several processes in one pod leave no seam.
            seam.unprofiled_ms += end_ms - profiled_until_ms - period.duration_ns / 1_000_000;
            let elapsed = [period.first_ms - last_start_ms, period.last_ms - period.first_ms];
            seam.has_shifted |= elapsed.into_iter().any(|elapsed_ms| is_out_of_rhythm(elapsed_ms, interval_ms));
        }
        last_start_ms = period.last_ms;
        profiled_until_ms = end_ms;
    }
    for at_ms in list_new_processes(processes) {
        seams.get_mut(to_minute(at_ms)).into_iter().for_each(|seam| seam.is_new_process = true);
    }
    seams
}

/// Returns the usual time from the start of one profile to that of the next.
fn measure_interval_ms(periods: &[&ProfilingPeriod]) -> i64 {
    let between = periods.windows(2).map(|pair| (pair[1].first_ms - pair[0].last_ms) as f64);
    median(between).unwrap_or_default() as i64
}

/// Whether the time between two starts is not a whole number of intervals. Over a long pause, any rhythm drifts.
fn is_out_of_rhythm(elapsed_ms: i64, interval_ms: i64) -> bool {
    let rest_ms = elapsed_ms.checked_rem(interval_ms).unwrap_or_default();
    elapsed_ms < RECENT as i64 * MINUTE_MS && rest_ms.min(interval_ms - rest_ms) > SEAM_SLACK_MS
}

/// Lists the times at which a process with a new id began, after all earlier ones had ended.
fn list_new_processes(processes: &[&ProcessPushHistory]) -> Vec<i64> {
    let mut lives = BTreeMap::<&str, TimeSpan>::new();
    for process in processes {
        let Some(id) = PROCESS_RUN_LABELS.iter().find_map(|name| process.labels.get(name)) else { continue };
        for ProfilingPeriod { first_ms, end_ms, .. } in &process.periods {
            let life = lives.entry(id).or_insert(TimeSpan::new(*first_ms, *end_ms));
            *life = TimeSpan::new(life.from_ms.min(*first_ms), life.until_ms.max(*end_ms));
        }
    }
    let mut lives = Vec::from_iter(lives.into_values());
    lives.sort();
    let mut starts = Vec::new();
    let mut ended_ms = None;
    for life in lives {
        if ended_ms.is_some_and(|ended_ms| ended_ms <= life.from_ms + SEAM_SLACK_MS) {
            starts.push(life.from_ms);
        }
        ended_ms = ended_ms.max(Some(life.until_ms));
    }
    starts
}
