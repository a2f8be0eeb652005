//! Decides what is worth telling: regressions, leaks and outliers (docs/design/findings.md).
//!
//! Each rule starts from the totals of a service's processes, a [`Fleet`], and asks its caller for the stacks of [`Part`]s. Releases,
//! steps, drifts and outliers all get the same `trial`.
//!
//! A false alarm costs more than a missed finding, so every doubt is decided in favour of silence.

mod subject;
mod fleet;
mod names;
mod skeleton;
mod growth;
mod lead;
mod kinds;
mod witnesses;
mod moved;
mod trial;
mod timeline;
mod beside;
mod regression;
mod search;
mod sides;
mod life;
mod leak;
mod outlier;

pub use self::fleet::{
    CELL_MS, ENVIRONMENT_LABELS, Fleet, Part, Point, Process, Span, Stacks, Usage, Version, name_environment,
};
pub use self::growth::{Growth, Obstacle};
pub use self::leak::{LEAK_WINDOW_MS, Leak, LeakPlan, LeakVerdict, Site, find_sites};
pub(crate) use self::names::is_overhead;
pub use self::outlier::{Outlier, find_outliers};
pub use self::regression::{Cause, Course, Onset, Regression};
pub use self::search::{HISTORY_MS, JUDGED_AFTER_MS, Outcome, Rollout, Search};
pub(crate) use self::sides::try_sides;
pub use self::subject::Subject;

#[cfg(test)]
mod tests;
