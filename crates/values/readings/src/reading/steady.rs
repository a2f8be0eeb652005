//! Finds the agents that are known to push without long pauses.
//!
//! A pod that crashes after 15 s in every five minutes sends the same profiles as one that is profiled that seldom on purpose. Only the
//! past tells them apart. If the process or a peer has pushed steadily before, a long gap is a time in which it did not run.

use std::collections::HashMap;

use flamelake_model::push_summary::{CONTINUOUS_PROFILING_GAP_MAX_MS, PushSummary};
use flamelake_model::{Labels, MINUTE_MS, SECOND_MS, label_name};
use flamelake_query_model::coverage::ProcessCoverage;

/// Pushes are steady while they are at most this far apart. That allows for one lost push of the usual agents.
const INTERVAL_MAX_MS: i64 = 40 * SECOND_MS;
/// Steady pushes count once they have lasted this long, so that a few uploads by hand do not.
const LENGTH_MIN_MS: i64 = 5 * MINUTE_MS;
/// The durations of one agent's profiles differ by at most this fraction.
const DURATION_SLACK: f64 = 0.1;

/// The evidence that profiles of one duration are pushed steadily.
#[derive(Clone, Copy, Debug)]
pub(super) struct SteadyRun {
    /// The mean duration of the profiles, or 0 if they state none.
    profile_ms: i64,
    /// When the run had lasted long enough to count.
    known_ms: i64,
}

impl SteadyRun {
    /// Finds the first steady run of a process.
    fn find(summaries: &[PushSummary]) -> Option<Self> {
        let is_steady = |it: &PushSummary| it.last_ms - it.first_ms <= (it.pushes as i64 - 1) * INTERVAL_MAX_MS;
        let joins = |one: &PushSummary, next: &PushSummary| {
            is_steady(one) && is_steady(next) && next.first_ms - one.last_ms <= INTERVAL_MAX_MS
        };
        summaries.chunk_by(joins).filter(|run| is_steady(&run[0])).find_map(|run| {
            let known_ms = run[0].first_ms.saturating_add(LENGTH_MIN_MS);
            let summary = run.iter().find(|summary| summary.last_ms >= known_ms)?;
            Some(Self { profile_ms: measure_profile_ms(summary), known_ms })
        })
    }

    /// Whether the agent that pushed `summary` was known to be steady by then.
    pub(super) fn covers(&self, summary: &PushSummary) -> bool {
        self.known_ms <= summary.last_ms && self.has_duration(measure_profile_ms(summary))
    }

    fn has_duration(&self, profile_ms: i64) -> bool {
        self.profile_ms.abs_diff(profile_ms) as f64 <= self.profile_ms as f64 * DURATION_SLACK
    }
}

/// Lists for each process the steady runs that apply to it: its own, and those of its peers.
///
/// Peers have the same service and the same names of labels, which means that their agents are set up alike. Profiles without a duration
/// show too little of their agent, so they prove nothing about a peer.
pub(super) fn list_steady_runs(processes: &[ProcessCoverage]) -> Vec<Vec<SteadyRun>> {
    if !processes.iter().any(has_long_gap) {
        return vec![Vec::new(); processes.len()];
    }
    let own: Vec<_> = processes.iter().map(|process| SteadyRun::find(&process.summaries)).collect();
    let mut of_peers = HashMap::<_, Vec<SteadyRun>>::new();
    for (process, run) in processes.iter().zip(&own) {
        let Some(run) = run.filter(|run| run.profile_ms > 0) else { continue };
        let runs = of_peers.entry(identify_peers(&process.labels)).or_default();
        match runs.iter_mut().find(|known| known.has_duration(run.profile_ms)) {
            Some(known) => known.known_ms = known.known_ms.min(run.known_ms),
            None => runs.push(run),
        }
    }
    let list = |(process, own): (&ProcessCoverage, Option<SteadyRun>)| {
        of_peers.get(&identify_peers(&process.labels)).into_iter().flatten().copied().chain(own).collect()
    };
    processes.iter().zip(own).map(list).collect()
}

fn has_long_gap(process: &ProcessCoverage) -> bool {
    let is_long =
        |pair: &[PushSummary]| pair[1].first_ms > pair[0].end_ms.saturating_add(CONTINUOUS_PROFILING_GAP_MAX_MS);
    process.summaries.windows(2).any(is_long)
}

fn identify_peers(labels: &Labels) -> (&str, Vec<&str>) {
    (labels.value_or_empty(label_name::SERVICE_NAME), labels.iter().map(|label| &*label.name).collect())
}

fn measure_profile_ms(summary: &PushSummary) -> i64 {
    summary.duration_ns / 1_000_000 / summary.timed_pushes.max(1) as i64
}
