//! What the labels of the common agents mean (docs/agents.md#what-labels-mean).
//!
//! Pyroscope's SDKs, Alloy, OpenTelemetry, Parca and Datadog each use their own label name for a pod or a version. This module is the only
//! place that lists those names. The web UI reads a JSON copy, which a test in this module generates.

use crate::Labels;

/// The name and value with which Datadog's profiler for Node.js marks the last heap of a process that has run out of memory.
pub const OUT_OF_MEMORY_LABEL: (&str, &str) = ("snapshot", "on_oom");
/// The labels that get a new value when a process restarts in the same pod. The session id of Pyroscope's Go SDK is not among them,
/// because it stays the same on one host.
pub const PROCESS_RUN_LABELS: [&str; 3] = ["runtime_id", "service.instance.id", "service_instance_id"];

/// The labels of a container's id. Kubernetes starts a new container in a pod only if the old one has ended.
pub const CONTAINER_ID_LABELS: [&str; 2] = ["container.id", "container_id"];

/// The labels that mark the pod of a Kubernetes Job. The label `job` is not among them, because Prometheus gives it to every target.
pub const JOB_LABELS: [&str; 6] =
    ["k8s.job.name", "k8s_job_name", "kube_job", "k8s.cronjob.name", "k8s_cronjob_name", "kube_cronjob"];

/// The labels by which alerts name a workload of Kubernetes. The names of its pods begin with its own.
pub const WORKLOAD_LABELS: [&str; 9] = [
    "deployment",
    "statefulset",
    "daemonset",
    "workload",
    "k8s.deployment.name",
    "k8s_deployment_name",
    "kube_deployment",
    "k8s.statefulset.name",
    "k8s_statefulset_name",
];

/// The labels by which alerts name a service, in order of preference.
pub const SERVICE_LABELS: [&str; 6] =
    ["service_name", "service.name", "service", "app", "app_kubernetes_io_name", "job"];

/// The kind of information that a label gives about a process or a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WellKnownLabelKind {
    /// The version or build of the running program.
    Version,
    /// The deployment environment, such as production.
    Environment,
    /// The Kubernetes namespace.
    Namespace,
    /// The Kubernetes cluster.
    Cluster,
    /// The cloud region.
    Region,
    /// The container within a pod. It is needed because a sidecar container can have the same service name as the main container, but runs
    /// other code.
    Container,
    /// The Kubernetes pod.
    Pod,
    /// The id of one process of a service, inside or outside Kubernetes.
    Instance,
    /// The host or node that runs the process.
    Host,
    /// The operating system's process id.
    ProcessId,
    /// The profiler that recorded the profile.
    Profiler,
    /// The id of a sample's thread or CPU core. With such a label, one process produces hundreds of series.
    ThreadId,
    /// A descriptive label on samples, such as a thread name or an exception message. Users filter by it, but its values can be numerous or
    /// long.
    Detail,
    /// A sample label that is useless for filtering, such as an object id or a sequence number. Ingestion removes it.
    Noise,
}

use WellKnownLabelKind::{
    Cluster, Container, Detail, Environment, Host, Instance, Namespace, Noise, Pod, ProcessId, Profiler, Region,
    ThreadId, Version,
};

impl WellKnownLabelKind {
    /// The labels that describe where a process is deployed. Processes that differ in one of them serve different traffic or run different
    /// programs, so they are not compared with each other.
    pub const DEPLOYMENT_LOCATION_KINDS: [Self; 5] = [Environment, Namespace, Cluster, Region, Container];
    /// The labels by which users identify a process, in order of preference.
    pub const PROCESS_IDENTITY: [Self; 3] = [Pod, Instance, Host];

    /// The label names with this meaning, in order of preference. A name with dots is also listed in its sanitised form with underscores.
    #[rustfmt::skip]
    pub const fn label_names(self) -> &'static [&'static str] {
        match self {
            Version => &[
                "service.version", "service_version", "version", "service_git_ref", "app_version", "app.kubernetes.io/version",
                "app_kubernetes_io_version", "container.image.tag", "container_image_tag", "image_tag", "git_ref", "git_commit", "git_sha",
                "commit", "release", "build",
            ],
            Environment => &[
                "env", "environment", "deployment.environment", "deployment.environment.name", "deployment_environment",
                "deployment_environment_name",
            ],
            Namespace => &["namespace", "k8s.namespace.name", "k8s_namespace_name", "kube_namespace"],
            Cluster => &["cluster", "k8s.cluster.name", "k8s_cluster_name", "kube_cluster_name"],
            Region => &["region", "cloud.region", "cloud_region"],
            // `container.name` is left out on purpose, because Docker gives each container a unique name.
            Container => &["container", "k8s.container.name", "k8s_container_name", "kube_container_name"],
            Pod => &["pod", "k8s.pod.name", "k8s_pod_name", "pod_name", "kubernetes_pod_name"],
            Instance => &["instance", "service.instance.id", "service_instance_id"],
            Host => &["hostname", "host.name", "host_name", "host", "node", "k8s.node.name", "k8s_node_name"],
            ProcessId => &["process.pid", "process_pid", "pid", "process_id"],
            Profiler => &["pyroscope_spy", "otel.scope.name", "otel_scope_name", "telemetry.distro.name", "profiler"],
            ThreadId => &["thread.id", "thread_id", "thread id", "cpu.logical_number", "cpu_logical_number"],
            Detail => &["thread.name", "thread_name", "thread name", "exception message"],
            Noise => &[
                "object id", "object generation", "object lifetime", "end_timestamp_ns", "profile_seq", "snapshot", "library_version",
            ],
        }
    }

    /// Whether a label has this meaning.
    pub fn includes_label_name(self, name: &str) -> bool {
        self.label_names().contains(&name)
    }

    /// Returns the value of the most preferred label in `labels` that has this meaning.
    pub fn find_label_value(self, labels: &Labels) -> Option<&str> {
        self.label_names().iter().find_map(|name| labels.get(name))
    }

    /// Lists the label names of several kinds, in the order of `kinds`.
    pub fn list_label_names(kinds: &[Self]) -> impl Iterator<Item = &'static str> {
        kinds.iter().flat_map(|kind| kind.label_names()).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_web_ui_has_the_same_names() {
        let filters = [
            &[Version][..],
            &[Region, Cluster, Namespace, Environment, Container],
            &WellKnownLabelKind::PROCESS_IDENTITY,
        ]
        .concat();
        let lists = serde_json::json!({"version": Version.label_names(), "filters": WellKnownLabelKind::list_label_names(&filters).collect::<Vec<_>>()});
        let path = flamelake_testkit::cargo_package_dir().join("../../../web/src/data/label-meanings.json");
        let text = format!("{lists}\n");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), text, "renew it with UPDATE_GOLDEN=1");
    }
}
