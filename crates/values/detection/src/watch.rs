//! The rules of the *background check*, the job that searches services for regressions, leaks and outliers (docs/design/findings.md).
//!
//! Each rule starts from a [`ServiceUsageHistory`], which holds the total cost of each process of a service over time. When a rule needs call
//! stacks, it passes a [`ProfileSelection`] to its caller, which reads them. The module `judge` provides the statistical tests for
//! releases, sudden changes, slow drifts and outliers.
//!
//! A false alarm does more harm than a missed problem, so the rules report nothing when in doubt.

mod fleet;
mod release;
mod builds;
mod timeline;
mod beside;
mod requests;
mod regression;
mod search;
mod uptime;
mod leak_candidates;
mod leak;
mod outlier;

pub use flamelake_comparison::judge::growth::{AverageProcessUsage, CostGrowth, NoVerdictReason};
pub use flamelake_comparison::judge::subject::{MeasuredResource, RateWithUnit};

pub use self::fleet::{
    DeployedVersion, ProcessCostInInterval, ProcessUsageHistory, ProfileSelection, ReadCallTreeFn, ReadTableFn,
    ServiceUsageHistory, USAGE_HISTORY_STEP_MS, environment_name_from_labels,
};
pub use self::leak::{
    HeldAmountByInterval, InsufficientHistoryError, LEAK_WINDOW_MS, LeakDetectionSensitivity, LeakDetector,
    LeakVerdict, ResourceLeak,
};
pub use self::leak_candidates::{LeakCandidate, LeakCandidateSnapshots, find_growing_path, list_leak_candidates};
pub use self::outlier::{CpuOutlierProcess, find_cpu_outlier_processes};
pub use self::regression::{Regression, RegressionCause, RegressionImpact, RegressionInEnvironment, RegressionOnset};
pub use self::requests::RequestRateSeries;
pub use self::search::{REGRESSION_LOOKBACK_MS, RELEASE_OBSERVATION_MIN_MS, RegressionSearch, Rollout, RolloutOutcome};

#[cfg(test)]
mod tests;
