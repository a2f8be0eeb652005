//! Notices when two profilers measure the CPU time of one process, such as an SDK and an eBPF agent. Their profiles would count twice.
//!
//! Each profiler labels a process in its own way, so this is a guess. It leads to a warning, and changes no number.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::label_meaning::WellKnownLabelKind::{self, Container, Host, Pod, ProcessId};
use flamelake_model::label_name::SERVICE_NAME;

use super::{ProcessPushHistory, QueryResultCaveat};

/// Maximum number of profilers that are compared within one pod or service, and of processes per profiler. Without this limit, comparing
/// all pairs would take quadratic time.
const COMPARED_MAX: usize = 8;
const NAMED_MAX: usize = 5;

/// Identifies a profiler, such as an SDK or an eBPF agent. It holds the index of the profile type in the query, and the values of the
/// labels that name the profiler.
type Profiler<'a> = (usize, [&'a str; WellKnownLabelKind::Profiler.label_names().len()]);

/// Returns a warning if some processes seem to be measured twice.
pub(super) fn duplicates_note(processes: &[ProcessPushHistory]) -> Option<QueryResultCaveat> {
    let first = profiler(processes.first()?);
    if processes.iter().all(|process| profiler(process) == first) {
        return None;
    }
    let mut neighbours: BTreeMap<(usize, &str), BTreeMap<Profiler<'_>, Vec<&ProcessPushHistory>>> = BTreeMap::new();
    for process in processes {
        let keys = [place(process), Some(service(process))].into_iter().enumerate();
        for key in keys.filter_map(|(kind, value)| Some((kind, value?))) {
            let alike = neighbours.entry(key).or_default().entry(profiler(process)).or_default();
            alike.extend((alike.len() < COMPARED_MAX).then_some(process));
        }
    }
    let mut services = BTreeSet::new();
    for by_profiler in neighbours.values() {
        let lists: Vec<&Vec<&ProcessPushHistory>> = by_profiler.values().take(COMPARED_MAX).collect();
        for (at, one) in lists.iter().enumerate().flat_map(|(at, list)| list.iter().map(move |one| (at, one))) {
            for other in lists[at + 1..].iter().copied().flatten().filter(|other| are_duplicates(one, other)) {
                services.extend([service(one), service(other)]);
            }
        }
    }
    let more = if services.len() > NAMED_MAX { " and others" } else { "" };
    let names = services.iter().copied().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    let text = format!(
        "Two profilers seem to measure the same processes of {names}{more}, so their CPU time and its cost count twice. \
         Select one profiler by its labels, or switch one off."
    );
    (!services.is_empty()).then(|| QueryResultCaveat::new("two_profilers", text))
}

fn profiler(process: &ProcessPushHistory) -> Profiler<'_> {
    let value = |at: usize| {
        process.labels.get(WellKnownLabelKind::Profiler.label_names()[at]).filter(|value| *value != "unknown")
    };
    (process.part, std::array::from_fn(|at| value(at).unwrap_or_default()))
}

fn service(process: &ProcessPushHistory) -> &str {
    process.labels.value_or_empty(SERVICE_NAME)
}

fn place(process: &ProcessPushHistory) -> Option<&str> {
    Pod.find_label_value(&process.labels).or_else(|| Host.find_label_value(&process.labels))
}

fn are_duplicates(one: &ProcessPushHistory, other: &ProcessPushHistory) -> bool {
    let agrees = |meaning: WellKnownLabelKind| {
        Some(meaning.find_label_value(&one.labels)? == meaning.find_label_value(&other.labels)?)
    };
    let [pod, host, container, pid] = [Pod, Host, Container, ProcessId].map(agrees);
    // Compare the pod labels if both processes have one, and otherwise the host labels. Hosts are unreliable in Kubernetes, where an SDK
    // reports the pod's name as the host but an eBPF agent reports the node's name.
    let same_place = pod.or(host);
    let describes_profiler = |name: &str| {
        name == SERVICE_NAME
            || WellKnownLabelKind::Profiler.includes_label_name(name)
            || Host.includes_label_name(name)
            || name.starts_with("__")
            || name.ends_with("scope.version")
    };
    let mut shared = one.labels.iter().filter(|label| !describes_profiler(&label.name));
    let differs = [same_place, container, pid].contains(&Some(false))
        || shared.any(|label| other.labels.get(&label.name).is_some_and(|value| value != &*label.value));
    // If the two profilers report different service names, require stronger evidence that they measure the same process. Either the process
    // id must match, or both the pod and the container. A pod alone can hold two services, and a host can run several containers with the
    // same name.
    let is_identified = same_place == Some(true) && (pid == Some(true) || pod.is_some() && container == Some(true));
    !differs && (service(one) == service(other) || is_identified) && run_together(one, other)
}

/// Whether one process runs for most of the other's uptime. When one profiler replaces another, they overlap only briefly.
fn run_together(one: &ProcessPushHistory, other: &ProcessPushHistory) -> bool {
    let (Some(one), Some(other)) = (one.lifetime(), other.lifetime()) else { return false };
    let overlap_ms = one.1.min(other.1) - one.0.max(other.0);
    overlap_ms > 0 && overlap_ms > (one.1 - one.0).min(other.1 - other.0) / 2
}
