//! Finds the releases of a service: when a version began to run in an environment, and which version it replaced.
//!
//! The period in which one version ran is called a *stage*.

use flamelake_model::{MINUTE_MS, TimeRange};

use super::fleet::{ServiceUsageHistory, WARM_UP_MS};

/// Maximum number of stages (periods in which one version ran). Older stages are not read, which limits the memory use.
const STAGES_MAX: usize = 200;

/// Finds the version that a release replaced. `stage` and the result are indexes into `stages`, and `is_usable` says which stages count.
///
/// The result is the earlier stage with the most running processes when `stage` began. If none was running, it is the stage that ended
/// last. It must have warmed up by then, because versions that begin together run side by side.
pub(super) fn find_predecessor(
    stages: &[VersionPeriod],
    stage: usize,
    is_usable: impl Fn(usize) -> bool,
) -> Option<usize> {
    let since_ms = stages[stage].span().from_ms;
    let last_minute = TimeRange::half_open(since_ms - MINUTE_MS, since_ms);
    let has_warmed_up = |earlier: &VersionPeriod| earlier.moment(earlier.warm_up_ms) < since_ms;
    (0..stage).filter(|earlier| has_warmed_up(&stages[*earlier]) && is_usable(*earlier)).max_by_key(|earlier| {
        let earlier = &stages[*earlier];
        (earlier.fleet.time_in(last_minute.intersection(earlier.span())), earlier.span().until_ms)
    })
}

/// A period in which one version of a service ran, until another version started. If the version is deployed again later, that is a new
/// stage.
#[derive(Debug)]
pub(super) struct VersionPeriod {
    pub(super) version: String,
    pub(super) fleet: ServiceUsageHistory,
    /// The spans in which the version had running processes. Ascending, and never empty. A periodic job has many.
    pub(super) runs: Vec<TimeRange>,
    pub(super) warm_up_ms: i64,
}

impl VersionPeriod {
    /// Divides the time in which the processes of `fleet` ran into stages, oldest first. A stage is a period in which one version ran.
    pub(super) fn list(fleet: &ServiceUsageHistory) -> Vec<Self> {
        let versions = fleet.versions();
        let mut runs: Vec<(TimeRange, &str)> =
            versions.iter().flat_map(|version| version.runs.iter().map(|run| (*run, &*version.name))).collect();
        runs.sort_unstable();
        let stage = |own: &[(TimeRange, &str)]| {
            let runs: Vec<TimeRange> = own.iter().map(|run| run.0).collect();
            let warm_up_ms = WARM_UP_MS.min(runs.iter().map(|run| run.length_ms()).sum::<i64>() / 3);
            Self { version: own[0].1.to_owned(), fleet: fleet.filter_by_version(own[0].1), runs, warm_up_ms }
        };
        let chunks: Vec<_> = runs.chunk_by(|left, right| left.1 == right.1).collect();
        chunks[chunks.len().saturating_sub(STAGES_MAX)..].iter().copied().map(stage).collect()
    }

    pub(super) fn span(&self) -> TimeRange {
        self.runs[0].join(self.runs[self.runs.len() - 1])
    }

    pub(super) fn running_ms(&self) -> i64 {
        self.runs.iter().map(|run| run.length_ms()).sum()
    }

    /// Returns the Unix time at which the stage had been running for `running_ms`, not counting pauses.
    pub(super) fn moment(&self, mut running_ms: i64) -> i64 {
        for run in &self.runs {
            if running_ms < run.length_ms() {
                return run.from_ms + running_ms;
            }
            running_ms -= run.length_ms();
        }
        self.span().until_ms
    }
}
