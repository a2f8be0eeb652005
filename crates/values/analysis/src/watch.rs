//! Decides what is worth telling: regressions, leaks and outliers (docs/design/findings.md).
//!
//! Each rule starts from the totals of a service's processes, a [`Fleet`], and asks its caller for the stacks of [`Part`]s. Releases,
//! steps, drifts and outliers are all decided by `judge`.
//!
//! A false alarm costs more than a missed finding, so every doubt is decided in favour of silence.

mod fleet;
mod timeline;
mod beside;
mod requests;
mod regression;
mod search;
mod uptime;
mod leak;
mod outlier;

pub use self::fleet::{CELL_MS, Fleet, Part, Point, Process, Span, Stacks, Version, name_environment};
pub use self::leak::{LEAK_WINDOW_MS, Leak, LeakCoverage, LeakPlan, LeakVerdict, Site, find_sites};
pub use self::outlier::{Outlier, find_outliers};
pub use self::regression::{Cause, Course, Onset, Regression};
pub use self::requests::RequestSeries;
pub use self::search::{HISTORY_MS, JUDGED_AFTER_MS, Rollout, RolloutOutcome, Search};
pub use crate::judge::growth::{Growth, Obstacle, Usage};
pub use crate::judge::subject::Subject;

#[cfg(test)]
mod tests;
