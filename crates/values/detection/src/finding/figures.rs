//! What the detector has measured of an incident. A finding stores these figures, and its sentences are written when it is read.

use serde::{Deserialize, Serialize};

/// A sentence lists this many pods, callers or services, and counts the rest.
const NAMES_MAX: usize = 3;

/// All that the sentences about an incident say, except its times.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct IncidentFigures {
    pub(crate) symptom: Symptom,
    /// The display name of the measurement, such as `CPU`.
    pub(crate) measure: String,
    pub(crate) unit: String,
    /// Whether threads wait. They do not where wall-clock time replaces CPU time.
    pub(crate) is_waiting: bool,
    pub(crate) before: f64,
    pub(crate) now: f64,
    /// What `before` is the cost of. `None` for an outage.
    pub(crate) reference: Option<Reference>,
    /// Whether several pods have the trouble. The costs are then those of the worst.
    pub(crate) is_of_several: bool,
    pub(crate) may_be_idle: bool,
    pub(crate) code: NamedCode,
    pub(crate) callees: Vec<String>,
    pub(crate) callers: Names,
    /// Where other requests wait.
    pub(crate) queue: Option<String>,
    pub(crate) companions: Vec<Companion>,
    /// Empty if most pods have the trouble.
    pub(crate) pods: Names,
    pub(crate) dead_pods: Names,
    /// The labels that have most of the growth.
    pub(crate) labels: Names,
    pub(crate) other_services: Names,
}

/// What has happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    /// A function has outgrown the work.
    #[default]
    Rise,
    /// A function's memory or goroutines keep climbing.
    Climb,
    /// The profiles of some pods keep breaking off.
    Breaks(Restarts),
    /// The service sends nothing.
    Silence,
    /// The service or a pod does almost nothing.
    Fall,
    /// The total has grown, and no function is to blame.
    MoreWork {
        /// Whether all the costliest call sites grew about as much as the total.
        is_even: bool,
    },
    /// One handler has grown, alike in what it calls.
    BusierHandler,
    /// A cost is fading, or the runtime of a new pod is starting.
    WarmUp,
}

/// What is known of the breaks in the profiles of some pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Restarts {
    /// The number of breaks in all these pods.
    pub count: usize,
    /// Whether most breaks are known to be restarts. Otherwise pushes may have failed.
    pub are_certain: bool,
    /// Whether a profiler has reported that its process ran out of memory.
    pub is_out_of_memory: bool,
}

/// What the cost of an incident is compared with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reference {
    Past,
    Peers,
    Version { old: String, new: String },
}

/// The code that a sentence names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NamedCode {
    /// Empty if the trouble is in the total.
    pub(crate) function: String,
    /// The function's file, if it belongs to a program that was installed as a package.
    pub(crate) file: Option<String>,
    pub(crate) is_collector: bool,
}

/// The same trouble in another kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Companion {
    pub(crate) measure: String,
    pub(crate) has_fallen: bool,
    pub(crate) code: NamedCode,
}

/// The first few names of a list, and the number of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Names {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    first: Vec<String>,
    more: usize,
}

impl Names {
    pub(crate) fn new(names: &[String]) -> Self {
        let first: Vec<_> = names.iter().take(NAMES_MAX).cloned().collect();
        Self { more: names.len() - first.len(), first }
    }

    /// Returns words such as `a, b and c`, or `None` for an empty list.
    pub(crate) fn join(&self) -> Option<String> {
        let (last, others) = self.first.split_last()?;
        Some(match (others, self.more) {
            ([], 0) => last.clone(),
            (_, 0) => format!("{} and {last}", others.join(", ")),
            (_, more) => format!("{} and {more} more", self.first.join(", ")),
        })
    }
}
