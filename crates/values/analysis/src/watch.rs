//! The rules of the *watch*, the background job that checks services for regressions, leaks and outliers (docs/design/findings.md).
//!
//! Each rule starts from a [`ServiceUsageHistory`], which holds the total cost of each process of a service over time. When a rule needs call
//! stacks, it passes a [`ProfileSelection`] to its caller, which reads them. The module `judge` provides the statistical tests for
//! releases, sudden changes, slow drifts and outliers.
//!
//! A false alarm does more harm than a missed problem, so the rules report nothing when in doubt.

mod fleet;
mod timeline;
mod beside;
mod requests;
mod regression;
mod search;
mod uptime;
mod leak;
mod outlier;

pub use self::fleet::IntervalIndex;
pub use self::fleet::{
    DeployedVersion, ProcessUsageHistory, ProcessUsagePoint, ProfileSelection, ReadCallTreeFn, ServiceUsageHistory,
    TimeSpan, USAGE_INTERVAL_MS, environment_name_from_labels,
};
pub use self::leak::{InsufficientHistoryError, LeakCandidateSnapshots, UsageByInterval};
pub use self::leak::{
    LEAK_WINDOW_MS, LeakCandidate, LeakCheckPlan, LeakDetectionSensitivity, LeakVerdict, ResourceLeak,
    list_leak_candidates,
};
pub use self::outlier::{CpuOutlierProcess, find_cpu_outlier_processes};
pub use self::regression::RegressionImpact;
pub use self::regression::{Regression, RegressionCause, RegressionInEnvironment, RegressionOnset};
pub use self::requests::RequestRateSeries;
pub use self::search::{REGRESSION_LOOKBACK_MS, RELEASE_OBSERVATION_MIN_MS, RegressionSearch, Rollout, RolloutOutcome};
pub use crate::judge::growth::{CostGrowth, FleetResourceUsage, NoVerdictReason};
pub use crate::judge::subject::DisplayRate;
pub use crate::judge::subject::MeasuredResource;

#[cfg(test)]
mod tests;
