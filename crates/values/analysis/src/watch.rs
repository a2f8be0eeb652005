//! The rules of the *watch*, the background job that checks services for regressions, leaks and outliers (docs/design/findings.md).
//!
//! Each rule starts from a [`Fleet`], which holds the total cost of each process of a service over time. When a rule needs call stacks, it
//! passes a [`ProfileSelection`] to its caller, which reads them. The module `judge` provides the statistical tests for releases, sudden
//! changes, slow drifts and outliers.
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

pub use self::fleet::{
    CELL_MS, CellPoint, Fleet, FleetProcess, ProfileSelection, StackReader, TimeSpan, Version, name_environment,
};
pub use self::leak::{LEAK_WINDOW_MS, Leak, LeakCoverage, LeakPlan, LeakSite, LeakVerdict, find_sites};
pub use self::outlier::{Outlier, find_outliers};
pub use self::regression::{Regression, RegressionCause, RegressionCourse, RegressionOnset};
pub use self::requests::RequestSeries;
pub use self::search::{HISTORY_MS, JUDGED_AFTER_MS, RegressionSearch, Rollout, RolloutOutcome};
pub use crate::judge::growth::{CostGrowth, FleetUsage, NoVerdictReason};
pub use crate::judge::subject::Subject;

#[cfg(test)]
mod tests;
