//! Finds incidents with one test, one control and one way to name the cause (docs/design/overview.md#the-detector).
//!
//! 1. `grid` holds the cost of each function, for each pod and minute. `watch_list` chooses the functions. `record` keeps
//!    what has been read for the grids, and `seams` measures how the profiles join.
//! 2. `rise` has the test, and `growth` finds a heap that climbs. `suspicion` applies both to all pods, and chooses their baselines.
//! 3. `stacks` holds a pod's stacks beside those of its baseline. `work` measures how the work has grown, `control` decides
//!    whether that explains the difference, and `cause` names it.
//! 4. `outage` finds a service that has stopped, `restarts` one that keeps restarting, and `past` the earlier moments of a range that
//!    deserve a look.
//! 5. The result is a `verdict`, from which `sentence` writes the text. It has a small `chart`.
//! 6. `recovery` decides when an incident is over, and has its own thresholds. All others are in this file.

pub(crate) mod minutes;
pub mod grid;
mod seams;
pub mod record;
pub mod watch_list;
mod rise;
mod growth;
pub mod suspicion;
pub mod stacks;
pub mod work;
pub mod control;
pub mod cause;
pub mod outage;
pub mod restarts;
pub mod past;
pub(crate) mod lead_kind;
mod chart;
pub mod verdict;
pub mod sentence;
pub mod recovery;

/// The minutes that are read before the moment that is judged.
pub const HISTORY: usize = 180;
/// The minutes for which a change must have lasted. A shorter one is a spike.
pub const RECENT: usize = 3;
/// The minutes in which a pod warms up, by which a daily job may shift, and whose stacks are compared.
pub const YOUNG: usize = (crate::watch::WARM_UP_MS / flamelake_model::MINUTE_MS) as usize;
/// The earlier days that are read. With these, a job that runs on working days is found on at least two of them.
pub const DAYS_AGO: [i64; 4] = [1, 2, 3, 7];
/// The number of earlier occurrences after which a rise counts as usual. A single earlier occurrence may have been another incident.
const REPEATS: usize = 2;
/// By how much a function must exceed its past. It is the factor by which an odd pod exceeds its peers.
const RISE: f64 = crate::peers::ODD_FACTOR;
/// By how much a function must outgrow the work.
pub(crate) const CLEAR: f64 = 2.0;
/// A service that falls, or a handler that grows, by this factor has not only changed its traffic.
pub(crate) const HUGE: f64 = 10.0;
/// The share of minutes, pods or costs that counts as "most".
pub(crate) const MOST: f64 = 2.0 / 3.0;
/// The share of a pod's usual total that a function must add.
pub(crate) const NOTABLE: f64 = 0.2;
/// The number of call sites that measure the work.
const VOTES: usize = 10;
/// The last minutes in which a climb is looked for, the longest time first.
const CLIMB_WINDOWS: [usize; 4] = [HISTORY, 60, 30, 15];
/// A cache has mostly filled after this many minutes, and a heap has been collected.
const FILLING: usize = 30;
/// The profiles of one process may leave out this much time per minute. Some agents state their times in whole seconds.
const SEAM_SLACK_MS: i64 = 2 * flamelake_model::SECOND_MS;

/// Returns the smallest change of one pod's cost that is worth an engineer's time. It is in `value_unit`, such as `cores`.
pub fn find_least_change(value_unit: &str) -> f64 {
    match value_unit {
        "cores" => 0.01,
        "seconds/s" => 0.1,
        "bytes" | "bytes/s" => f64::from(20 << 20),
        _ => 50.0,
    }
}

#[cfg(test)]
mod tests;
