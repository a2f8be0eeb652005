//! Decides what is worth telling: regressions of releases, leaks and outliers (docs/design/findings.md).
//!
//! Each rule has two pure steps. The first looks at the totals of a service's processes, a [`Fleet`], and names the [`Part`]s whose stacks
//! it needs. The second judges those stacks. The caller runs the queries in between.
//!
//! A false alarm costs more than a missed finding, so every doubt is decided in favour of silence.

mod subject;
mod fleet;
mod skeleton;
mod lead;
mod release;
mod kinds;
mod witnesses;
mod moved;
mod regression;
mod life;
mod leak;
mod outlier;

pub use self::fleet::{CELL_MS, Fleet, Part, Point, Process, Span, Usage, Version};
pub use self::leak::{LEAK_WINDOW_MS, Leak, LeakPlan, LeakVerdict, Site, find_sites};
pub use self::outlier::{Episode, find_episodes};
pub use self::regression::{Growth, Judgement, Trial};
pub use self::release::{HISTORY_MS, JUDGED_AFTER_MS, LaterCheck, Obstacle, ReleasePlan, plan_later_checks};
pub use self::subject::Subject;

#[cfg(test)]
mod tests;
