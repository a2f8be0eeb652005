//! The parameters and per-process totals of a comparison, which are available before any stacks are read.

use std::collections::BTreeSet;

use crate::judge::subject::Subject;
use crate::reading::Reading;

/// Maximum number of processes per side that are read to measure the spread between processes.
const PROCESSES_MAX: usize = 8;

/// The properties of a comparison that follow from its request, before any profile is read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ComparisonSetup {
    /// The unit of the stored values, such as `nanoseconds`.
    pub unit: String,
    /// Whether the sides select different series. Costs are then compared per process, so that a single canary does not
    /// look cheaper than a whole fleet.
    pub has_two_selections: bool,
    /// The kind of measurement, if it is time or allocations. Other measurements cannot have a regression.
    pub cost: Option<Subject>,
    /// If the sides are two versions of a service, how many seconds of profiles from before the baseline the table
    /// contains.
    pub history_seconds: Option<f64>,
    /// The number of further comparisons that share the chance of a false alarm with this one, such as the other benchmarks of a gate.
    pub other_comparisons: usize,
}

impl ComparisonSetup {
    /// The stored value that one sample has with most profilers.
    pub fn usual_sample(&self) -> f64 {
        self.cost.map_or(1.0, |cost| cost.usual_sample() / if self.unit == "microseconds" { 1000.0 } else { 1.0 })
    }
}

/// The totals of one side.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The display name of the side, such as its version. It may be empty.
    pub name: String,
    /// The rate or average of the whole side, or `None` if it has no profiles.
    pub reading: Option<Reading>,
    /// All processes of the side.
    pub processes: Vec<ProcessCost>,
    /// The fraction of the side's cost that the stack filter has removed.
    pub filtered_out: f64,
}

/// The cost of one process.
#[derive(Clone, Debug, Default)]
pub struct ProcessCost {
    /// Identifies the process on both sides.
    pub fingerprint: u64,
    /// The cost of the process, in any unit that all processes of the side share.
    pub cost: f64,
    /// The sum of the values stored in the profiles of the process.
    pub sum: f64,
    /// The rate or state of the process at consecutive times.
    pub levels: Vec<f64>,
}

impl Observations {
    /// Whether each process has one profile, as the runs of a benchmark have.
    pub(super) fn has_runs(&self) -> bool {
        self.reading.as_ref().is_some_and(|reading| reading.profiles == self.processes.len() as u64)
    }

    /// Returns the processes that the other side does not have. Only these add noise between processes, because the
    /// quirks of a process that is on both sides cancel out.
    pub(super) fn own_processes(&self, other: &Self) -> Vec<&ProcessCost> {
        let shared: BTreeSet<u64> = other.processes.iter().map(|process| process.fingerprint).collect();
        self.processes.iter().filter(|process| process.cost > 0.0 && !shared.contains(&process.fingerprint)).collect()
    }

    /// Returns the fingerprints of the processes whose stacks are worth reading. They are spread evenly from the cheapest to the
    /// costliest, so that the work of a comparison does not grow with the size of a fleet.
    pub fn sample_processes(&self, other: &Self) -> BTreeSet<u64> {
        let mut own = self.own_processes(other);
        if own.len() < 2 {
            return BTreeSet::new();
        }
        own.sort_by(|left, right| right.cost.total_cmp(&left.cost));
        own.iter().step_by(own.len().div_ceil(PROCESSES_MAX)).map(|process| process.fingerprint).collect()
    }

    /// Returns the fraction of one process's variance that remains in the side's mean. It is `1 / n` for `n` equally
    /// large processes that the other side lacks.
    pub(super) fn process_weight(&self, other: &Self) -> f64 {
        let whole: f64 = self.processes.iter().map(|process| process.cost.max(0.0)).sum();
        self.own_processes(other).iter().map(|process| (process.cost / whole).powi(2)).sum()
    }
}
