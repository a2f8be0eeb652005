//! What follows from the labels of a series alone. It is worked out when the series is created, so that a query reads no label for it.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::label_meaning::WellKnownLabelKind;
use crate::sender::SenderKind;
use crate::{Labels, empty_profile, is_gauge_series, label_name};

/// Stands for the id of a profile type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileTypeHash(u64);

impl ProfileTypeHash {
    /// Hashes an id as it appears in the label `__profile_type__`.
    pub fn new(id: &str) -> Self {
        Self(xxh3_64(id.as_bytes()))
    }
}

/// A set of the well-known labels that describe a thread or a CPU.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ThreadLabels(u32);

impl ThreadLabels {
    /// Yields each label with its bit in the set.
    fn list_all() -> impl Iterator<Item = (u32, &'static str)> {
        const KINDS: [WellKnownLabelKind; 2] = [WellKnownLabelKind::ThreadId, WellKnownLabelKind::Detail];
        (0..u32::BITS).map(|bit| 1 << bit).zip(WellKnownLabelKind::list_label_names(&KINDS))
    }

    fn find_in(labels: &Labels) -> Self {
        Self(Self::list_all().filter(|(_, name)| labels.get(name).is_some()).map(|(bit, _)| bit).sum())
    }

    /// Returns the labels that are in either set.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Lists the names of the labels.
    pub fn list_names(self) -> impl Iterator<Item = &'static str> {
        Self::list_all().filter(move |(bit, _)| self.0 & bit != 0).map(|(_, name)| name)
    }
}

/// Tells apart the processes that profilers of machines have sampled, and these profilers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineProcess {
    /// A hash of the service, and of the labels that say where the process runs. It is the same in every member of a cluster.
    pub number: u64,
    /// A hash of the labels that name the profiler.
    pub profiler: u64,
}

impl MachineProcess {
    fn from_labels(labels: &Labels) -> Self {
        use WellKnownLabelKind::{Cluster, Container, Host, Instance, Namespace, Pod, ProcessId, Profiler};
        let hash = |kinds: &[WellKnownLabelKind], seed: u64| {
            let chosen = labels.iter().filter(|label| kinds.iter().any(|kind| kind.includes_label_name(&label.name)));
            chosen.fold(seed, |hash, label| xxh3_64_with_seed(label.value.as_bytes(), hash))
        };
        let profiler = hash(&[Profiler], xxh3_64(labels.value_or_empty(label_name::SERVICE_NAME).as_bytes()));
        Self { number: hash(&[Cluster, Namespace, Host, Pod, Container, Instance, ProcessId], profiler), profiler }
    }
}

/// The properties of a series by which queries select it, and compute its rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeriesProperties {
    /// The profile type, also of a series of empty profiles.
    pub profile_type: ProfileTypeHash,
    /// Whether the series holds [empty profiles](empty_profile).
    pub is_empty: bool,
    /// Whether a sampling rule has removed the stacks.
    pub is_totals_only: bool,
    /// Whether a sampling rule has kept only some of the profiles.
    pub has_sampling_rule: bool,
    /// Whether the profiles are [snapshots](is_gauge_series).
    pub is_gauge: bool,
    /// Whether the rows are [hourly sums](crate::hourly).
    pub is_hourly: bool,
    /// What kind of profiler has sent the series.
    pub sender: SenderKind,
    /// The labels of threads and CPUs that a profiler of a machine has set. They never tell its processes apart.
    pub thread_labels: ThreadLabels,
    /// It is set if the profiles need no weights, because a profiler of machines has sent them, and no rule has dropped any.
    pub unweighted_process: Option<MachineProcess>,
}

impl SeriesProperties {
    /// Works out the traits of the series with these labels.
    pub fn from_labels(labels: &Labels) -> Self {
        let sender = SenderKind::from_labels(labels);
        let has_sampling_rule = labels.get(label_name::SAMPLING_RULE_LABEL).is_some();
        let is_gauge = is_gauge_series(labels);
        let is_hourly = is_series_of_hourly_sums(labels);
        let needs_weights = sender == SenderKind::Process || has_sampling_rule || is_gauge || is_hourly;
        Self {
            profile_type: ProfileTypeHash::new(empty_profile::profile_type_from_labels(labels).unwrap_or_default()),
            is_empty: empty_profile::has_empty_profile_marker(labels),
            is_totals_only: labels.get(label_name::TOTALS_ONLY_LABEL) == Some("true"),
            has_sampling_rule,
            is_gauge,
            is_hourly,
            sender,
            unweighted_process: (!needs_weights).then(|| MachineProcess::from_labels(labels)),
            thread_labels: match sender {
                SenderKind::Machine => ThreadLabels::find_in(labels),
                SenderKind::Process => ThreadLabels::default(),
            },
        }
    }
}

/// Whether the labels belong to a series of *hourly sums*, each of which merges the profiles of many processes within one hour.
pub fn is_series_of_hourly_sums(labels: &Labels) -> bool {
    labels.get(label_name::HOURLY_SUM_WEIGHT_LABEL).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

    #[test]
    fn only_a_profiler_of_a_machine_has_labels_of_threads() {
        let list = |profiler: &str| {
            let labels = [("pyroscope_spy", profiler), ("thread.id", "7"), ("thread.name", "gc"), ("pod", "a")];
            SeriesProperties::from_labels(&Labels::from_pairs(labels)).thread_labels.list_names().collect::<Vec<_>>()
        };
        assert_eq!(list("ebpf"), ["thread.id", "thread.name"]);
        assert_eq!(list("javaspy"), [""; 0]);
    }

    #[test]
    fn the_labels_of_samples_do_not_tell_the_processes_of_a_machine_apart() {
        let find = |more: &[(&'static str, &'static str)]| {
            let labels =
                [("pyroscope_spy", "ebpf"), ("pod", "a"), ("process.pid", "7")].into_iter().chain(more.to_vec());
            SeriesProperties::from_labels(&Labels::from_pairs(labels)).unweighted_process
        };
        assert_eq!(find(&[("thread.id", "8"), ("span_name", "GET /")]), find(&[]));
        for other in [("pod", "b"), ("process.pid", "8"), ("service_name", "shop")] {
            assert_ne!(find(&[other]).unwrap().number, find(&[]).unwrap().number, "{other:?}");
        }
        assert_eq!(find(&[("pyroscope_spy", "javaspy")]), None);
        assert_eq!(find(&[(label_name::SAMPLING_RULE_LABEL, "{}")]), None);
    }

    #[test]
    fn a_series_of_empty_profiles_keeps_its_type() {
        let labels = Labels::from_pairs([(label_name::PROFILE_TYPE, CPU)]);
        let empty = SeriesProperties::from_labels(&empty_profile::with_empty_profile_marker(&labels));
        assert_eq!(empty, SeriesProperties { is_empty: true, ..SeriesProperties::from_labels(&labels) });
        assert_eq!(empty.profile_type, ProfileTypeHash::new(CPU));
    }
}
