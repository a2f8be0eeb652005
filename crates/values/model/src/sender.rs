//! Tells the two kinds of senders apart, because a gap in their profiles means different things (docs/concepts.md#rate).
//!
//! The distributor decides the kind once, and marks the series of a profiler of a machine with a hidden label. Series that were stored
//! without that label are judged by the same rule when they are read.

use crate::label_meaning::WellKnownLabelKind;
use crate::{Labels, label_name};

/// Parts of the names that profilers of a machine give themselves: those of OpenTelemetry, Alloy, Pyroscope and Parca.
const MACHINE_PROFILERS: [&str; 2] = ["ebpf", "parca-agent"];
/// Only a profiler that samples each CPU says on which one a sample was taken.
const CPU_LABELS: [&str; 2] = ["cpu.logical_number", "cpu_logical_number"];
/// The prefix of the service names that Alloy's eBPF component uses by default.
const ALLOY_SERVICE_PREFIX: &str = "ebpf/";
/// The label and value with which Grafana's chart k8s-monitoring marks that component. Before version 1.18, Alloy does not name itself.
const ALLOY_SOURCE: (&str, &str) = ("source", "alloy/pyroscope.ebpf");

/// The names of Pyroscope's SDK for Python.
const PYTHON_SDK: [&str; 2] = ["pyspy", "com.grafana.pyroscope/python"];

/// Whether the profiler of one process sends no profile that would be empty.
pub fn skips_empty_profiles(labels: &Labels) -> bool {
    let mut names = WellKnownLabelKind::Profiler.label_names().iter().filter_map(|label| labels.get(label));
    names.any(|name| PYTHON_SDK.contains(&name))
}

/// What kind of profiler has sent a series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SenderKind {
    /// A profiler of one process, such as an SDK. A gap in its profiles is unknown time.
    #[default]
    Process,
    /// A profiler that samples a whole machine all the time, and leaves out what did not run. A gap in its profiles is zero.
    Machine,
}

impl SenderKind {
    /// Decides by the name that a profiler gives itself, such as that of its instrumentation scope in OTLP.
    pub fn from_profiler_name(name: &str) -> Self {
        let is_machine = MACHINE_PROFILERS.iter().any(|part| name.contains(part));
        if is_machine { Self::Machine } else { Self::Process }
    }

    /// Decides by the labels of a stored series.
    pub fn from_labels(labels: &Labels) -> Self {
        Self::from_label_values(|name| labels.value_or_empty(name))
    }

    /// Decides by labels in any form. `value_of` returns an empty string for a label that is absent.
    pub fn from_label_values<'a>(value_of: impl Fn(&str) -> &'a str) -> Self {
        let has = |name: &str| !value_of(name).is_empty();
        let is_machine = has(label_name::MACHINE_PROFILER_LABEL)
            || has(label_name::LABEL_MARKING_OTLP_ORIGIN) && CPU_LABELS.into_iter().any(has)
            || value_of(label_name::SERVICE_NAME).starts_with(ALLOY_SERVICE_PREFIX)
            || value_of(ALLOY_SOURCE.0) == ALLOY_SOURCE.1;
        if is_machine {
            return Self::Machine;
        }
        let names = WellKnownLabelKind::Profiler.label_names().iter().map(|label| value_of(label));
        names.map(Self::from_profiler_name).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_tell_the_kind_of_sender() {
        let kind = |text: &str| {
            SenderKind::from_labels(&Labels::from_pairs(text.split(' ').filter_map(|it| it.split_once('='))))
        };
        for machine in [
            "__machine__=true",
            "__otel__=true cpu.logical_number=0",
            "otel.scope.name=com.grafana.alloy/pyroscope.ebpf",
            "pyroscope_spy=ebpfspy",
            "service_name=ebpf/shop/cart",
            "source=alloy/pyroscope.ebpf",
        ] {
            assert_eq!(kind(machine), SenderKind::Machine, "{machine}");
        }
        for process in [
            "__otel__=true process.pid=7 thread.name=main",
            "otel.scope.name=com.grafana.alloy/pyroscope.scrape",
            "service_name=ebpf-loader pyroscope_spy=gospy",
            "source=alloy/pyroscope.java",
            "source=ebpf-events",
        ] {
            assert_eq!(kind(process), SenderKind::Process, "{process}");
        }
    }
}
