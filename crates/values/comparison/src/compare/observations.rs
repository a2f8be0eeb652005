//! The parameters and per-process totals of a comparison, which are available before any stacks are read.

use std::collections::BTreeSet;

use flamelake_readings::reading::AggregatedProfileValue;

use crate::judge::subject::MeasuredResource;

/// Maximum number of processes, in the baseline and in the candidate each, whose call stacks are read separately. Comparing these processes
/// shows how much costs vary between processes that run the same code.
const PROCESSES_MAX: usize = 8;

/// The properties of a comparison that follow from its request, before any profile is read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ComparisonParameters {
    /// The unit of the stored values, such as `nanoseconds`.
    pub unit: String,
    /// Whether the baseline and the candidate select different series, and not only different times. Costs are then compared per process,
    /// so that a single canary does not look cheaper than a whole fleet.
    pub has_two_selections: bool,
    /// What the profiles measure, if that is CPU time, wall time or allocated bytes. It is `None` for other measurements, which are not
    /// checked for regressions.
    pub cost: Option<MeasuredResource>,
    /// Whether the profiles measure time spent waiting, alone or as a part of wall-clock time.
    pub is_waiting: bool,
    /// For profiles of waiting: the CPU time of the same processes, in the baseline and in the candidate. `None` if they do not send it.
    pub cpu_time: Option<[AggregatedProfileValue; 2]>,
    /// How many seconds of profiles from before the baseline were read, to learn how the service normally varies. It is set only if two
    /// versions of a service are compared.
    pub history_seconds: Option<f64>,
    /// The number of other comparisons that are judged together with this one, such as the other benchmarks of a CI run. Each comparison
    /// gets a stricter test, so that the chance of any false alarm among them stays within the accepted limit.
    pub other_comparisons: usize,
    /// Whether each run of the baseline was recorded right beside the candidate's run at the same position, so that both met the same
    /// machine.
    pub has_paired_runs: bool,
}

impl ComparisonParameters {
    /// Whether the profiles are compared for their waits. A wall clock without a profile of CPU time is compared like CPU time.
    pub(super) fn compares_waits(&self) -> bool {
        self.is_waiting && (self.cost.is_none() || self.cpu_time.is_some())
    }

    /// Returns the resource as which the profiles are searched for the function to blame. `None` if there is no such search.
    pub fn traced_resource(&self) -> Option<MeasuredResource> {
        self.cost.or(self.is_waiting.then_some(MeasuredResource::Wall))
    }

    /// Returns the value that most profilers record for one sample, in `unit`: for example 10 ms of CPU time.
    pub fn typical_value_per_sample(&self) -> f64 {
        self.cost.map_or(1.0, |cost| cost.usual_sample() / if self.unit == "microseconds" { 1000.0 } else { 1.0 })
    }
}

/// The total cost of the baseline or of the candidate of a comparison, and the cost of each of its processes.
#[derive(Clone, Debug, Default)]
pub struct ComparisonSideCosts {
    /// The name under which the baseline or the candidate is displayed, such as its version. It may be empty.
    pub name: String,
    /// The cost of all profiles together, as a rate or an average. `None` if there are no profiles.
    pub reading: Option<AggregatedProfileValue>,
    /// The cost of each process that has profiles in this baseline or candidate.
    pub processes: Vec<ProcessCost>,
    /// The fraction of the cost that is left out because its stacks do not pass the query's stack filter.
    pub filtered_out: f64,
}

/// The cost of one process.
#[derive(Clone, Debug, Default)]
pub struct ProcessCost {
    /// Identifies the process. A process that occurs in both the baseline and the candidate has the same fingerprint in both.
    pub fingerprint: u64,
    /// The cost of the process. Any unit will do, if it is the same for all processes in the list.
    pub cost: f64,
    /// The sum of the values stored in the profiles of the process.
    pub sum: f64,
    /// The cost of the process as a time series, oldest first. Each value is a rate, or a snapshot such as memory in use.
    pub levels: Vec<f64>,
}

impl ComparisonSideCosts {
    /// Whether each process has one profile, as the runs of a benchmark have.
    pub(super) fn has_runs(&self) -> bool {
        self.reading.as_ref().is_some_and(|reading| reading.profiles == self.processes.len() as u64)
    }

    /// Returns the processes that are in `self` but not in `other`. Only these add noise to a comparison. If an unusually cheap or costly
    /// process is in both the baseline and the candidate, it affects both equally.
    pub(super) fn own_processes(&self, other: &Self) -> Vec<&ProcessCost> {
        let shared: BTreeSet<u64> = other.processes.iter().map(|process| process.fingerprint).collect();
        self.processes.iter().filter(|process| process.cost > 0.0 && !shared.contains(&process.fingerprint)).collect()
    }

    /// Chooses up to eight processes whose call stacks will be read separately, and returns their fingerprints (ids). The choice covers the
    /// range from the costliest process to the cheapest, and skips processes that also occur in `other_side`. The limit keeps a
    /// comparison fast even for a large fleet.
    pub fn choose_representative_processes(&self, other_side: &Self) -> BTreeSet<u64> {
        let mut own = self.own_processes(other_side);
        if own.len() < 2 {
            return BTreeSet::new();
        }
        own.sort_by(|left, right| right.cost.total_cmp(&left.cost));
        own.iter().step_by(own.len().div_ceil(PROCESSES_MAX)).map(|process| process.fingerprint).collect()
    }

    /// Returns the factor that converts the variance of one process's cost into the variance of the mean cost of all processes. For four
    /// equally costly processes, it is 1/4. A process that is also in `other` affects both sets of profiles equally, so it adds nothing to
    /// the factor.
    pub(super) fn process_weight(&self, other: &Self) -> f64 {
        let whole: f64 = self.processes.iter().map(|process| process.cost.max(0.0)).sum();
        self.own_processes(other).iter().map(|process| (process.cost / whole).powi(2)).sum()
    }
}
