//! Reads from the labels of an alert what it is about (docs/alerts.md#how-an-alert-finds-its-service).
//!
//! Prometheus labels a metric with the target that it has scraped. That target is often not what the metric describes: an ingress, a mesh
//! or an exporter measures other programs. The labels of such a *reporter* are left out here.

use std::collections::BTreeMap;
use std::fmt;

use flamelake_model::label_meaning::WellKnownLabelKind::{
    self, Cluster, Container, Environment, Namespace, Pod, Region,
};
use flamelake_model::label_meaning::{SERVICE_LABELS, WORKLOAD_LABELS};

/// The labels on which an alert and a profile must agree, if both have them.
pub(super) const ENVIRONMENT_KINDS: [WellKnownLabelKind; 4] = [Namespace, Cluster, Environment, Region];

/// Prometheus adds this to a metric's own label if the target has one of that name.
const EXPORTED: &str = "exported_";
/// The prefixes by which Istio, Hubble and Linkerd mark the receiver of a request.
const DESTINATIONS: [&str; 2] = ["destination_", "dst_"];
/// The labels that Prometheus usually gives to a target, besides `namespace`.
const TARGET_LABELS: [&str; 6] = ["pod", "container", "service", "job", "app", "app_kubernetes_io_name"];
/// These usually have the name of a workload.
const MORE_WORKLOAD_LABELS: [&str; 3] = ["rollout", "cronjob", "horizontalpodautoscaler"];
/// These usually have the name of a service. Tempo's service graphs have `server`.
const MORE_SERVICE_LABELS: [&str; 3] = ["canonical_service", "ingress", "server"];

/// These report on all pods, so `pod` is their own only if it has their name.
const POD_REPORTERS: [&str; 3] = ["kube-state-metrics", "kubelet", "cadvisor"];
const OTHER_REPORTERS: [&str; 2] = ["pushgateway", "kube-rbac-proxy"];
/// What is measured by the exporters whose name is `X-exporter`. A team's own program can have such a name too, so the suffix proves nothing.
#[rustfmt::skip]
const EXPORTED_PRODUCTS: [&str; 22] = [
    "node", "windows", "process", "blackbox", "snmp", "statsd", "json", "sql", "postgres", "postgresql", "mysql", "mysqld", "mongodb",
    "redis", "memcached", "kafka", "rabbitmq", "elasticsearch", "nginx", "haproxy", "cloudwatch", "dcgm",
];
/// No name in Kubernetes or DNS is longer.
const VALUE_BYTES_MAX: usize = 253;

/// One label, as the alert has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct AlertLabel<'a> {
    name: &'a str,
    pub(super) value: &'a str,
}

impl fmt::Display for AlertLabel<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

/// What a label names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClueKind {
    Workload,
    Pod,
    Service,
    Container,
}

/// The labels that describe what an alert is about.
#[derive(Debug)]
pub(super) struct Clues<'a> {
    /// Each label by its name without a prefix such as `exported_`.
    labels: BTreeMap<&'a str, AlertLabel<'a>>,
    /// The labels of the reporter.
    ignored: Vec<AlertLabel<'a>>,
}

impl<'a> Clues<'a> {
    pub(super) fn new(alert: &'a BTreeMap<String, String>) -> Self {
        let labels = alert.iter().map(|(name, value)| AlertLabel { name, value: value.trim() });
        let labels = labels.filter(|label| is_informative(*label)).map(|label| (label.name, label)).collect();
        let mut clues = Self { labels, ignored: Vec::new() };
        clues.ignore_exporter();
        clues.prefer_exported();
        clues.prefer_destination();
        clues
    }

    /// Returns the label with this name, or one with the same meaning.
    pub(super) fn find_value(&self, name: &str) -> Option<&'a str> {
        let kind = ENVIRONMENT_KINDS.into_iter().find(|kind| kind.includes_label_name(name));
        let label = self.labels.get(name).copied().or_else(|| self.find(kind?));
        label.map(|label| label.value)
    }

    pub(super) fn find(&self, kind: WellKnownLabelKind) -> Option<AlertLabel<'a>> {
        self.list(kind.label_names()).next()
    }

    /// Lists the labels that can name the service, the most reliable first.
    pub(super) fn list_names(&self) -> Vec<(ClueKind, AlertLabel<'a>)> {
        let kinds = [
            (ClueKind::Workload, &WORKLOAD_LABELS[..]),
            (ClueKind::Workload, &MORE_WORKLOAD_LABELS),
            (ClueKind::Pod, Pod.label_names()),
            (ClueKind::Service, &SERVICE_LABELS),
            (ClueKind::Service, &MORE_SERVICE_LABELS),
            (ClueKind::Container, Container.label_names()),
        ];
        kinds.into_iter().flat_map(|(kind, names)| self.list(names).map(move |label| (kind, label))).collect()
    }

    /// Says which labels were tried and which were not.
    pub(super) fn describe(&self) -> String {
        let join = |labels: &[AlertLabel<'_>]| labels.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let mut tried: Vec<_> = self.list_names().into_iter().map(|(_, label)| label).collect();
        let mut text = if tried.is_empty() {
            "It needs a label such as service, deployment or pod.".to_owned()
        } else {
            tried.extend(ENVIRONMENT_KINDS.into_iter().filter_map(|kind| self.find(kind)));
            format!("Tried the labels {}.", join(&tried))
        };
        if !self.ignored.is_empty() {
            text += &format!(" These labels only say where the metric came from: {}.", join(&self.ignored));
        }
        text
    }

    fn list(&self, names: &'static [&'static str]) -> impl Iterator<Item = AlertLabel<'a>> {
        names.iter().filter_map(|name| self.labels.get(name).copied())
    }

    fn ignore(&mut self, names: impl IntoIterator<Item = &'static str>) {
        for name in names {
            self.ignored.extend(self.labels.remove(name));
        }
    }

    /// A full disk is not about node-exporter. But kube-state-metrics can report that a pod of node-exporter keeps crashing.
    fn ignore_exporter(&mut self) {
        let scraped = self.labels.get("job").and_then(|job| find_reporter(job.value));
        let pod_reporter = scraped.filter(|reporter| POD_REPORTERS.contains(reporter));
        let names_reporter = |name: &&str| {
            let reporter = self.labels.get(name).and_then(|label| find_reporter(label.value));
            let is_reported = *name == "pod" && pod_reporter.is_some() && pod_reporter != reporter;
            reporter.is_some() && !is_reported
        };
        let names: Vec<_> = TARGET_LABELS.into_iter().filter(names_reporter).collect();
        self.ignore(names);
    }

    fn prefer_exported(&mut self) {
        let mut measured = self.list_with_prefix(EXPORTED);
        // A program can label its metrics with its own namespace or name.
        measured.retain(|name, label| self.labels.get(name).is_none_or(|target| target.value != label.value));
        // Traefik writes `name@provider`, so that label is not the target's even without a prefix.
        if !measured.contains_key("service") && self.labels.get("service").is_some_and(|it| it.value.contains('@')) {
            measured.extend(self.labels.remove_entry("service"));
        }
        if measured.keys().any(|name| TARGET_LABELS.contains(name) || *name == "namespace") {
            self.ignore(TARGET_LABELS.into_iter().chain(["namespace"]));
        }
        self.labels.append(&mut measured);
    }

    fn prefer_destination(&mut self) {
        let mut measured: BTreeMap<_, _> =
            DESTINATIONS.into_iter().flat_map(|prefix| self.list_with_prefix(prefix)).collect();
        if !list_naming_labels().any(|name| measured.contains_key(name)) {
            return;
        }
        if let Some(namespace) = measured.get("workload_namespace").or(measured.get("service_namespace")).copied() {
            measured.insert("namespace", namespace);
        }
        self.ignore(list_naming_labels());
        self.labels.append(&mut measured);
    }

    fn list_with_prefix(&self, prefix: &str) -> BTreeMap<&'a str, AlertLabel<'a>> {
        self.labels.values().filter_map(|label| Some((label.name.strip_prefix(prefix)?, *label))).collect()
    }
}

fn list_naming_labels() -> impl Iterator<Item = &'static str> {
    let lists = [&WORKLOAD_LABELS[..], &MORE_WORKLOAD_LABELS, &SERVICE_LABELS, &MORE_SERVICE_LABELS];
    lists.into_iter().flatten().copied().chain(WellKnownLabelKind::list_label_names(&[Pod, Container]))
}

/// Istio writes `unknown` for a missing value, and calls a cluster `Kubernetes` unless it has been given a name.
fn is_informative(label: AlertLabel<'_>) -> bool {
    let is_placeholder = label.value == "unknown" || (label.name, label.value) == ("destination_cluster", "Kubernetes");
    (1..=VALUE_BYTES_MAX).contains(&label.value.len()) && !is_placeholder
}

/// Returns the reporter whose name is a part of `value`, as in `prometheus-node-exporter-b7x2k`.
fn find_reporter(value: &str) -> Option<&'static str> {
    let words = format!("-{}-", value.to_ascii_lowercase().replace(['_', '/', '.'], "-"));
    let exporter = words.split_once("-exporter-").and_then(|(before, _)| before.rsplit('-').next());
    let exporter = EXPORTED_PRODUCTS.into_iter().find(|product| Some(*product) == exporter);
    exporter.or_else(|| POD_REPORTERS.into_iter().chain(OTHER_REPORTERS).find(|name| words.contains(name)))
}
