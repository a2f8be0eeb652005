//! Assigns each kind of measurement to a topic, such as CPU, waiting or memory, under which the service overview shows it. Also defines the
//! filter for stacks that serve a request.

use flamelake_model::ProfileType;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::kind::{
    EquivalentProfileTypes, are_related_profile_types, conventional_profile_type_id, group_equivalent_profile_types,
};
use crate::reading::rate_unit_of;
use crate::type_name::sample_unit_of;

/// The labels that can name the endpoint, such as an HTTP route, that was being served when a sample was taken. They are in order of
/// preference.
pub const ENDPOINT_LABELS: [&str; 9] = [
    "span_name",
    "endpoint",
    "trace endpoint",
    "http.route",
    "http_route",
    "route",
    "handler",
    "controller",
    "transaction",
];

/// A stack filter that keeps only the service's own code (not libraries), and only in stacks that serve a request. It recognises such
/// stacks by the dispatch functions of common HTTP and gRPC servers.
pub const OWN_CODE_IN_HANDLERS_FILTER: &str = "own focus=role:request";
/// A stack filter that drops the time in which Node.js waits for events. Node.js runs all requests on one thread, so the rest of its wall
/// clock is what CPU time is to other runtimes.
pub const NOT_IDLE_FILTER: &str = "ignore=role:idle";

/// Returns a stack filter that selects the same stacks as `filter`, but does not hide the frames of libraries.
pub fn keep_library_frames(filter: &str) -> String {
    let terms = filter.split(' ').map(|term| if term == "own" { "focus=origin:own" } else { term });
    terms.into_iter().collect::<Vec<_>>().join(" ")
}

/// The category of a kind of measurement. An overview lists the topics in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Topic")]
pub enum ProfileCategory {
    /// Time on a CPU.
    Cpu,
    /// Time other than CPU time: waiting for locks, channels or I/O, and wall-clock time.
    Waiting,
    /// Memory that was allocated.
    Allocations,
    /// Memory in use.
    Memory,
    /// The number of goroutines.
    Goroutines,
    /// Anything else.
    Other,
}

impl ProfileCategory {
    /// Returns the topic under which the service overview shows a kind of measurement.
    pub fn from_profile_types(group: &EquivalentProfileTypes) -> Self {
        let id = &group.types[0];
        let is_like = |name: &str| are_related_profile_types(conventional_profile_type_id(name), id);
        let unit = ProfileType::parse(id).map(|id| rate_unit_of(&id).name).unwrap_or_default();
        match unit.as_str() {
            "cores" => Self::Cpu,
            "seconds/s" => Self::Waiting,
            _ if is_like("cpu") => Self::Cpu,
            _ if is_like("alloc") => Self::Allocations,
            _ if is_like("memory") => Self::Memory,
            _ if is_like("goroutines") => Self::Goroutines,
            _ => Self::Other,
        }
    }
}

/// Returns the kinds of measurement among `profile_type_ids`, sorted by topic. If a profile has both a count and another unit, the count is
/// left out. For example, a mutex profile's delay is listed, but its number of contentions is not.
pub fn group_types_for_overview(profile_type_ids: &[String]) -> Vec<EquivalentProfileTypes> {
    let is_count = |id: &str| sample_unit_of(id) == "count";
    let has_amount = |id: &str| {
        profile_type_ids.iter().any(|other| !is_count(other) && other.split(':').next() == id.split(':').next())
    };
    let mut kinds = group_equivalent_profile_types(profile_type_ids);
    kinds.retain(|kind| !(is_count(&kind.types[0]) && has_amount(&kind.types[0])));
    kinds.sort_by_key(ProfileCategory::from_profile_types);
    kinds
}

/// Returns the display name of a kind of measurement.
pub fn profile_kind_title(measurement_name: &str) -> &str {
    match measurement_name {
        "cpu" => "CPU",
        "wall" => "Wall clock",
        "mutex" => "Mutex delay",
        "block" => "Block delay",
        "off_cpu" => "Time off the CPU",
        "alloc" => "Memory allocated",
        "memory" => "Memory in use",
        "memory:live_bytes" => "Live objects",
        "memory:malloc_bytes" => "Native memory allocated",
        "goroutines" => "Goroutines",
        "wait:delay" => "Time in Object.wait",
        "sleep:delay" => "Time in Thread.sleep",
        "pinned:delay" => "Time of pinned virtual threads",
        "io:file_read" => "Time reading files",
        "io:file_read_bytes" => "Bytes read from files",
        "io:file_write" => "Time writing files",
        "io:file_write_bytes" => "Bytes written to files",
        "io:file_force" => "Time syncing files",
        "io:socket_read" => "Time reading sockets",
        "io:socket_read_bytes" => "Bytes read from sockets",
        "io:socket_write" => "Time writing sockets",
        "io:socket_write_bytes" => "Bytes written to sockets",
        "method:duration" => "Time in traced methods",
        "exceptions:exceptions" => "Exceptions",
        "timeline:timeline" => "Timeline",
        other => other,
    }
}

/// Whether a kind of measurement, such as wall-clock time, includes idle threads that wait for work. The idle time of those threads then
/// hides the waiting that slows requests down.
pub fn includes_idle_thread_time(kind: &EquivalentProfileTypes) -> bool {
    ProfileCategory::from_profile_types(kind) == ProfileCategory::Waiting && !is_lock_wait_measurement(&kind.name)
}

/// Whether the kind of measurement with this name, such as `mutex`, covers only the time spent waiting for locks.
pub fn is_lock_wait_measurement(measurement_name: &str) -> bool {
    measurement_name.starts_with("mutex") || measurement_name.split([':', '_', '-']).any(|word| word == "lock")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overview_has_amounts_by_topic_and_no_counts_beside_them() {
        let types = [
            "goroutine:goroutine:count:goroutine:count",
            "memory:inuse_objects:count:space:bytes",
            "memory:inuse_space:bytes:space:bytes",
            "mutex:contentions:count:contentions:count",
            "mutex:delay:nanoseconds:contentions:count",
            "block:delay:nanoseconds:contentions:count",
            "process_cpu:cpu:nanoseconds:cpu:nanoseconds",
            "process_cpu:samples:count:cpu:nanoseconds",
        ];
        let kinds = group_types_for_overview(&types.map(str::to_owned));
        let names: Vec<_> = kinds.iter().map(|kind| kind.name.as_str()).collect();
        assert_eq!(names, ["cpu", "mutex", "block", "memory", "goroutines"]);
        assert_eq!(kinds.iter().map(includes_idle_thread_time).collect::<Vec<_>>(), [false, false, true, false, false]);
    }

    #[test]
    fn the_web_ui_has_the_same_labels_of_endpoints() {
        let labels = include_str!("../../../../web/src/data/endpoint-labels.json");
        assert_eq!(serde_json::from_str::<Vec<String>>(labels).unwrap(), ENDPOINT_LABELS);
    }
}
