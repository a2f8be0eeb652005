//! Compares the labels that two profilers give their processes. Each profiler has its own names for them.

use flamelake_model::label_meaning::WellKnownLabelKind::{
    self, Cluster, Container, Environment, Host, Namespace, Pod, ProcessId, Region,
};
use flamelake_model::selector::quote;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, label_name};

use crate::reading::ProcessPushHistory;

const PROFILER_LABELS: &[&str] = WellKnownLabelKind::Profiler.label_names();

/// Identifies a profiler. The preferred one is the smaller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Profiler<'a> {
    pub(super) sender: SenderKind,
    /// The index of the profile type in the query.
    part: usize,
    /// The values of [`PROFILER_LABELS`].
    names: [&'a str; PROFILER_LABELS.len()],
}

impl<'a> Profiler<'a> {
    fn new(labels: &'a Labels, sender: SenderKind, part: usize) -> Self {
        let name = |at: usize| labels.get(PROFILER_LABELS[at]).filter(|name| *name != "unknown").unwrap_or_default();
        Self { sender, part, names: std::array::from_fn(name) }
    }

    pub(super) fn of_history(process: &'a ProcessPushHistory) -> Self {
        Self::new(&process.labels, process.sender, process.part)
    }
}

/// What two processes have in common, if none of their labels shows that they are different.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    /// Only the service, because one of them does not say where it runs.
    Service,
    /// The pod or the host, and also the service or the container.
    Place,
    /// The pod or the host, and the process id.
    ProcessId,
}

/// What the labels of a process say about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity<'a> {
    pub(super) labels: &'a Labels,
    pub(super) profiler: Profiler<'a>,
    pub(super) tenant: &'a str,
    pub(super) service: &'a str,
    pub(super) pod: Option<&'a str>,
    pub(super) host: Option<&'a str>,
}

impl<'a> Identity<'a> {
    pub(super) fn new(labels: &'a Labels, sender: SenderKind, part: usize) -> Self {
        Self {
            labels,
            profiler: Profiler::new(labels, sender, part),
            tenant: labels.value_or_empty(label_name::TENANT_ID),
            service: labels.value_or_empty(label_name::SERVICE_NAME),
            pod: Pod.find_label_value(labels),
            host: Host.find_label_value(labels),
        }
    }

    /// Returns a matcher for the process's profiler, if a label names it.
    pub(super) fn select_profiler(&self) -> Option<String> {
        let (label, name) = PROFILER_LABELS.iter().zip(self.profiler.names).find(|(_, name)| !name.is_empty())?;
        Some(format!("{label}={}", quote(name)))
    }

    /// Returns `None` if the two are different processes.
    pub(super) fn compare(&self, other: &Self) -> Option<Evidence> {
        let has_same_place = self.has_same_place(other);
        let agrees = |kind: WellKnownLabelKind| {
            Some(kind.find_label_value(self.labels)? == kind.find_label_value(other.labels)?)
        };
        let differs = has_same_place == Some(false)
            || [Environment, Cluster, Region, Namespace, Container, ProcessId].map(agrees).contains(&Some(false))
            || self.labels.iter().any(|label| {
                other.labels.get(&label.name).is_some_and(|value| value != &*label.value)
                    && !depends_on_profiler(&label.name)
            });
        let has_same_service = self.service == other.service;
        // A pod can hold two services, and a host can run several containers with the same name.
        let has_same_container = agrees(Container).is_some() && (self.pod.is_some() || other.pod.is_some());
        match has_same_place {
            _ if differs => None,
            Some(_) if agrees(ProcessId).is_some() => Some(Evidence::ProcessId),
            Some(_) => (has_same_service || has_same_container).then_some(Evidence::Place),
            None => has_same_service.then_some(Evidence::Service),
        }
    }

    /// In Kubernetes, an SDK reports the pod's name as the host, and an eBPF agent the node's name.
    fn has_same_place(&self, other: &Self) -> Option<bool> {
        match (self.pod, other.pod) {
            (Some(pod), Some(other_pod)) => Some(pod == other_pod),
            (Some(pod), None) => Some(other.host? == pod || other.host == self.host),
            (None, Some(pod)) => Some(self.host? == pod || other.host == self.host),
            (None, None) => Some(self.host? == other.host?),
        }
    }
}

/// Whether two profilers can give this label different values for the same process.
fn depends_on_profiler(label: &str) -> bool {
    [label_name::SERVICE_NAME, "service.name", "source"].contains(&label)
        || PROFILER_LABELS.contains(&label)
        || Host.includes_label_name(label)
        || label.starts_with("__")
        || label.starts_with("telemetry")
        || label.ends_with("scope.version")
        || label.ends_with("scope_version")
}
