//! The harmless reasons for which the profiles of a service can be absent (docs/design/overview.md#absence).

use flamelake_model::label_meaning::JOB_LABELS;
use flamelake_model::sender::skips_empty_profiles;
use flamelake_readings::reading::ProcessPushHistory;

/// Sampling explains a silence until the chance that it has dropped all profiles since is below this.
const SAMPLING_CHANCE_MIN: f64 = 1e-4;

/// What the labels of a service's processes say about gaps in its profiles.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct SuppressionHints {
    /// The largest share of a process's profiles that the server's sampling rules have dropped.
    pub(super) dropped_share: f64,
    /// Whether an SDK sends nothing while its process is idle.
    pub(super) skips_idle_time: bool,
    /// Whether all processes belong to jobs, which are meant to end.
    pub(super) is_job: bool,
}

impl SuppressionHints {
    pub(super) fn from_processes(processes: &[ProcessPushHistory]) -> Self {
        let is_job = |process: &ProcessPushHistory| JOB_LABELS.iter().any(|name| process.labels.get(name).is_some());
        Self {
            dropped_share: processes.iter().map(|process| 1.0 - process.kept_share).fold(0.0, f64::max),
            skips_idle_time: processes.iter().any(|process| skips_empty_profiles(&process.labels)),
            is_job: !processes.is_empty() && processes.iter().all(is_job),
        }
    }

    /// Adds the hints of `other` processes of the same service.
    pub(super) fn join(self, other: Self) -> Self {
        Self {
            dropped_share: self.dropped_share.max(other.dropped_share),
            skips_idle_time: self.skips_idle_time || other.skips_idle_time,
            is_job: self.is_job && other.is_job,
        }
    }

    pub(super) fn is_sampled(self) -> bool {
        self.dropped_share > 0.0
    }

    /// Returns for how many profiles in a row the sampling can be to blame.
    pub(super) fn count_dropped_max(self) -> usize {
        if self.is_sampled() { (SAMPLING_CHANCE_MIN.ln() / self.dropped_share.ln()).ceil() as usize } else { 0 }
    }
}
