//! The five-part profile type id (docs/compatibility/query.md#profile-types).

use std::fmt;

use crate::{ErrorCode, HasErrorCode, Labels, empty_profile, label_name};

/// Sample types that begin with one of these prefixes are snapshots, such as memory in use, and do not add up over time (see
/// [`is_gauge_profile_type`]).
const STATE_PREFIXES: [&str; 5] = ["inuse_", "in_use_", "goroutine", "live", "retained_"];
/// Further sample types that are snapshots and do not add up over time: heap sizes, tcmalloc's heap residency, and thread counts.
const STATE_TYPES: [&str; 10] = [
    "heap",
    "inuse",
    "retained",
    "resident_space",
    "swapped_space",
    "stale_space",
    "locked_space",
    "threadcreate",
    "thread",
    "threads",
];

/// A profile type, written as `name:sample_type:sample_unit:period_type:period_unit`. The period parts may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ProfileType {
    /// The profile's name, e.g. `process_cpu` (label `__name__`).
    pub name: String,
    /// The sample type, such as `cpu` (label `__type__`).
    pub sample_type: String,
    /// The sample unit, such as `nanoseconds` (label `__unit__`).
    pub sample_unit: String,
    /// The period type, such as `cpu` (label `__period_type__`). Empty if the profile has no period type.
    pub period_type: String,
    /// The period unit, such as `nanoseconds` (label `__period_unit__`). Empty if the profile has no period type.
    pub period_unit: String,
}

impl ProfileType {
    /// Parses a five-part id, ignoring surrounding whitespace. For compatibility with other servers, a sixth part is accepted and dropped.
    /// Any part may be empty.
    pub fn parse(id: &str) -> Result<Self, ProfileTypeError> {
        let parts: Vec<&str> = id.trim().split(':').collect();
        let (5 | 6, [name, sample_type, sample_unit, period_type, period_unit, ..]) = (parts.len(), parts.as_slice())
        else {
            return Err(ProfileTypeError { parts: parts.len(), id: id.to_owned() });
        };
        Ok(Self {
            name: (*name).to_owned(),
            sample_type: (*sample_type).to_owned(),
            sample_unit: (*sample_unit).to_owned(),
            period_type: (*period_type).to_owned(),
            period_unit: (*period_unit).to_owned(),
        })
    }
}

impl fmt::Display for ProfileType {
    /// The five-part id, equal to the label `__profile_type__`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:{}:{}", self.name, self.sample_type, self.sample_unit, self.period_type, self.period_unit)
    }
}

/// Whether profiles of this type are snapshots of a state, such as memory in use, instead of amounts that add up over time.
pub fn is_gauge_profile_type(profile_type: &str) -> bool {
    let mut parts = profile_type.split(':');
    let name = parts.next().unwrap_or_default();
    let kind = parts.next().unwrap_or_default();
    // Profilers separate the words of a sample type with dashes, dots or underscores, so treat all three alike.
    let kind = kind.replace(['-', '.'], "_");
    match kind.strip_prefix("heap_").unwrap_or(&kind) {
        // tcmalloc uses `space` and `objects` for both heap and allocation profiles, so only the profile's name distinguishes them.
        "space" | "objects" => !name.replace("malloc", "").contains("alloc"),
        "size" | "samples" | "bytes" => kind.starts_with("heap_"),
        kind => STATE_TYPES.contains(&kind) || STATE_PREFIXES.iter().any(|start| kind.starts_with(start)),
    }
}

/// Whether a series holds snapshots, such as memory in use, instead of amounts that add up over time. Either its [type](is_gauge_profile_type)
/// implies this, or its client declared that the values must be averaged.
pub fn is_gauge_series(labels: &Labels) -> bool {
    let Some(id) = empty_profile::profile_type_from_labels(labels) else { return false };
    let is_own = |kind: &str| id.split(':').nth(1) == Some(kind);
    is_gauge_profile_type(id)
        || labels.get(label_name::GAUGE_SAMPLE_TYPES_LABEL).is_some_and(|declared| declared.split(':').any(is_own))
}

/// The error for a profile type id with too few or too many parts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "profile-type selection must be of the form <name>:<sample-type>:<sample-unit>:<period-type>:<period-unit>(:delta), got({parts}): {id:?}"
)]
pub struct ProfileTypeError {
    /// Number of parts in the id.
    pub parts: usize,
    /// The id as given.
    pub id: String,
}

impl HasErrorCode for ProfileTypeError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heaps_and_threads_are_states_but_allocations_are_not() {
        let states = "memory:inuse_space memory:inuse-objects memory:space memory:objects tcmalloc:space jemalloc_heap:objects \
            space:space wall:heap-space wall:heap-live-size wall:heap_live_samples memory:heap-size memory:live heap:heap \
            memory:resident_space memory:retained_objects threadcreate:threadcreate goroutine:goroutine goroutines:goroutines";
        let amounts = "memory:alloc_space memory:alloc-size memory:alloc-samples memory:allocated_objects allocs:space \
            tcmalloc_allocations:objects memory:heap_alloc_bytes memory:samples io:bytes io:size process_cpu:cpu \
            mutex:contentions heap:alloc_objects wall:thread_time";
        for (ids, expected) in [(states, true), (amounts, false)] {
            for id in ids.split_whitespace() {
                assert_eq!(is_gauge_profile_type(&format!("{id}:count::")), expected, "{id}");
            }
        }
    }

    #[test]
    fn a_declaration_makes_only_the_named_types_states() {
        let series = |kind: &str, declared: &str| {
            let id = format!("pool:{kind}:count::");
            Labels::from_pairs([
                (label_name::PROFILE_TYPE, id.as_str()),
                (label_name::GAUGE_SAMPLE_TYPES_LABEL, declared),
            ])
        };
        assert!(is_gauge_series(&series("open", "idle:open")));
        assert!(is_gauge_series(&empty_profile::with_empty_profile_marker(&series("open", "open"))));
        assert!(is_gauge_series(&series("inuse_objects", "")));
        assert!(!is_gauge_series(&series("opened", "idle:open")));
        assert!(!is_gauge_series(&series("open", "")));
    }

    #[test]
    fn an_id_that_was_copied_with_its_line_end_is_the_same() {
        let id = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
        for text in [id, &format!(" {id}\r\n"), &format!("{id}:delta ")] {
            assert_eq!(ProfileType::parse(text).unwrap().to_string(), id);
        }
        let told = ProfileType::parse("cpu").unwrap_err().to_string();
        assert!(told.ends_with(r#"got(1): "cpu""#), "{told}");
    }
}
