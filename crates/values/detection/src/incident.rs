//! Finds incidents with one test, one control and one way to name the cause (docs/design/overview.md#the-detector).
//!
//! 1. `grid` holds the cost of each function, for each pod and minute. `watch_list` chooses the functions. `record` keeps
//!    what has been read for the grids, and `gaps` measures how the profiles join, and `runs` follows the ids of processes.
//!    `stopped` finds the pods that died or fell idle.
//! 2. `rise` has the test, and `growth` finds a heap that climbs. `suspicion` applies both to all pods, and chooses their baselines.
//! 3. `stacks` holds a pod's stacks beside those of its baseline. `work` measures how the work has grown, `control` decides
//!    whether that explains the difference, and `cause` names it. `installed` finds the own code of a package.
//!    `queue` finds threads that are stuck, and `harm` says whether it must wake a person.
//! 4. `outage` finds a service that has stopped, `restarts` one that keeps restarting, and `past` the earlier moments of a range that
//!    deserve a look. `absence` has the harmless reasons for a gap.
//! 5. The result is a `verdict`, from which `sentence` writes the text. It has an `extent` and a small `chart`. `ranking` puts the cause first.
//! 6. `recovery` decides when an incident is over.
//!
//! `changes` reads the same grids and stacks, but only ranks what has changed at the time of an alert. `path` serves both.
//!
//! This file has the thresholds that several steps share. The others are beside their rules.

pub(crate) mod minutes;
pub mod grid;
mod gaps;
mod runs;
pub mod record;
pub mod watch_list;
mod stopped;
mod rise;
mod growth;
pub mod suspicion;
pub mod stacks;
mod installed;
pub mod work;
pub mod control;
pub mod cause;
mod path;
mod queue;
mod harm;
mod absence;
pub mod outage;
pub mod restarts;
pub mod past;
pub(crate) mod lead_kind;
mod chart;
pub mod extent;
pub mod verdict;
pub mod ranking;
pub mod sentence;
pub mod recovery;
pub mod changes;

/// The minutes that are read before the moment that is judged.
pub const HISTORY: usize = 180;
/// The minutes for which a change must have lasted. A shorter one is a spike.
pub const RECENT: usize = 3;
/// A daily job may begin this many minutes earlier or later than on other days.
pub const DAILY_SHIFT: usize = 10;
/// The stacks of at most this many minutes are compared. They have enough samples, and more would blur a trouble that grows.
const COMPARED: usize = 10;
/// What has lasted for this many minutes is a state of the pod, and not a job or a burst.
const STEADY: usize = 10;
/// A pod that restarts is away for at most this many minutes. Kubernetes waits up to five, and the process then has to start.
const AWAY_MAX: usize = 10;
/// The earlier days that are read. With these, a job that runs on working days is found on at least two of them.
pub const DAYS_AGO: [i64; 4] = [1, 2, 3, 7];
/// The number of earlier occurrences after which a rise counts as usual. A single earlier occurrence may have been another incident.
const REPEATS: usize = 2;
/// By how much a function must exceed its past. It is the factor by which an odd pod exceeds its peers.
const RISE: f64 = crate::peers::ODD_FACTOR;
/// By how much a function must outgrow the work.
pub(crate) const CLEAR: f64 = 2.0;
/// A service or a pod has stopped working if its cost falls by this factor. The traffic of a day seldom varies as much.
pub(crate) const FALL: f64 = 10.0;
/// Code that grows by this factor counts as new, because its earlier cost explains almost none of it.
const AS_NEW: f64 = 10.0;
/// The share of minutes, pods or costs that counts as "most".
pub(crate) const MOST: f64 = 2.0 / 3.0;
/// The share of a pod's usual total that a function must add.
pub(crate) const NOTABLE: f64 = 0.2;
/// This many waiting threads are a queue. Most pools have ten connections by default.
pub(crate) const QUEUE_MIN: f64 = 10.0;
/// A cache has mostly filled after this many minutes.
const FILLING: usize = 30;
/// The profiles of one process may leave out this much time per minute. Some agents state their times in whole seconds.
const GAP_SLACK_MS: i64 = 2 * flamelake_model::SECOND_MS;

/// Whether `now` are many threads where `usual` are few.
fn is_crowd(usual: f64, now: f64) -> bool {
    now >= QUEUE_MIN.max(AS_NEW * usual)
}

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
