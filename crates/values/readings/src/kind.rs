//! Maps profile types to readable kinds of measurement, such as `cpu` or `memory`, whichever agent recorded them.
//!
//! Agents store the same measurement under different type IDs. A kind covers only types with the same meaning and the same unit, so their
//! values can be added. Types that measure something similar form the kind's *family*, but are not a part of the kind. For example, the
//! number of CPU samples is in the family of CPU time.

use std::collections::BTreeMap;

use crate::type_name::{is_full_profile_type_id, is_gauge_profile_type, short_profile_type_name, spell_out_unit};

/// A well-known kind of measurement, such as CPU time, that different agents store under different profile types.
#[derive(Debug)]
struct Known {
    /// The name of the kind, followed by its synonyms.
    names: &'static [&'static str],
    /// The ID of the profile type that most agents use for this kind. All other types of the kind have the same unit.
    usual: &'static str,
    /// The sample types that belong to this kind of measurement, such as `alloc_space`. They are written with `_` in place of `-`.
    sample_types: &'static [&'static str],
    /// Patterns for profile types that measure something similar to this kind, such as CPU samples for CPU time. Each has the form
    /// `name:sample_type`, and both parts match as prefixes. For example, `process_cpu:sample` matches `process_cpu:samples:count`.
    family: &'static [&'static str],
}

/// The known kinds, in the order in which they are listed to users.
const KNOWN: [Known; 10] = [
    Known {
        names: &["cpu"],
        usual: "process_cpu:cpu:nanoseconds:cpu:nanoseconds",
        sample_types: &["cpu", "cpu_time"],
        family: &[":cpu", "process_cpu:sample", "cpu:sample"],
    },
    Known {
        names: &["wall"],
        usual: "wall:wall:nanoseconds:wall:nanoseconds",
        sample_types: &["wall", "wall_time", "wallclock", "wall_clock"],
        family: &[":wall", "wall:sample"],
    },
    Known {
        names: &["memory", "mem", "heap"],
        usual: "memory:inuse_space:bytes:space:bytes",
        sample_types: &["inuse_space", "space", "heap_space", "heap_live_size", "inuse_bytes"],
        // A JVM profile of live objects covers only a small sample of the heap. So it counts as related to memory in use, but not as the
        // same measurement.
        family: &[":live_bytes", ":inuse_space", ":inuse_bytes"],
    },
    Known {
        names: &["alloc", "allocs", "allocations"],
        usual: "memory:alloc_space:bytes:space:bytes",
        sample_types: &[
            "alloc_space",
            "alloc_size",
            "alloc",
            "alloc_in_new_tlab_bytes",
            "alloc_outside_tlab_bytes",
            "alloc_sample_bytes",
            "allocations",
            "allocated_memory",
            "alloc_bytes",
        ],
        family: &[":alloc_space", ":alloc_bytes", ":malloc_bytes", ":allocations"],
    },
    Known {
        names: &["goroutines", "goroutine"],
        usual: "goroutines:goroutine:count:goroutine:count",
        sample_types: &["goroutine", "goroutines"],
        family: &[],
    },
    Known {
        names: &["mutex"],
        usual: "mutex:delay:nanoseconds:contentions:count",
        // The profilers for .NET, and Datadog's for Python, send the waiting for locks in the same profile as their other types.
        sample_types: &["delay", "mutex_duration", "lock_time", "lock_acquire_wait"],
        family: &["mutex:", "contentions:delay", ":lock_time", ":lock_acquire_wait"],
    },
    Known {
        names: &["block"],
        usual: "block:delay:nanoseconds:contentions:count",
        sample_types: &["delay", "block_duration"],
        family: &["block:", "contentions:delay"],
    },
    Known {
        names: &["off_cpu", "off-cpu", "offcpu", "offcpu-time"],
        usual: "off_cpu:off_cpu:nanoseconds::",
        sample_types: &["off_cpu", "offcpu", "off_cpu_time", "offcpu_time"],
        family: &[":off_cpu", ":offcpu", "off_cpu:", "offcpu:"],
    },
    Known {
        names: &["inuse_objects"],
        usual: "memory:inuse_objects:count:space:bytes",
        sample_types: &["inuse_objects", "objects", "heap_live_samples"],
        family: &[],
    },
    Known {
        names: &["alloc_objects"],
        usual: "memory:alloc_objects:count:space:bytes",
        sample_types: &["alloc_objects", "alloc_samples", "allocations", "allocs"],
        family: &[":alloc_in_new_tlab_objects", ":alloc_outside_tlab_objects", ":alloc_sample_objects"],
    },
];

/// The profile name, the sample type and the unit of a type ID.
fn parts(id: &str) -> [&str; 3] {
    let mut parts = id.split(':');
    match [(); 4].map(|()| parts.next().unwrap_or_default()) {
        // The profiler fgprof marks wall-clock time only in the period type.
        [_, "time", unit, "wallclock"] => ["wall", "wallclock", unit],
        [_, "samples", unit, "wallclock"] => ["wall", "samples", unit],
        // Julia's PProf.jl also says only in the period type what it has measured.
        [_, "events", unit, "cpu"] => ["cpu", "samples", unit],
        [name, "size", unit, "heap"] => [name, "alloc_size", unit],
        [name, sample_type, unit, _] => [name, sample_type, spell_out_unit(unit)],
    }
}

/// Writes a sample type as [`KNOWN`] does: `cpu_time` for `CPU time` and `cpu-time`.
fn normalise(sample_type: &str) -> String {
    sample_type.replace(['-', '.', ' '], "_").to_ascii_lowercase()
}

impl Known {
    fn named(name: &str) -> Option<&'static Self> {
        KNOWN.iter().find(|known| known.names.iter().any(|one| one.eq_ignore_ascii_case(name)))
    }

    fn of(id: &str) -> Option<&'static Self> {
        KNOWN.iter().find(|known| known.rank(id).is_some())
    }

    /// Looks up the profile type `id` in this kind's `sample_types`, and returns the position of its sample type. Returns `None` if the
    /// profile type is not of this kind.
    fn rank(&self, id: &str) -> Option<usize> {
        let [name, sample_type, unit] = parts(id);
        let sample_type = normalise(sample_type);
        // Both `mutex` and `block` have the sample type `delay`, so the name of the profile decides between them.
        let has_right_name = sample_type != "delay" || name == self.names[0];
        let fits = unit == parts(self.usual)[2] && has_right_name;
        // tcmalloc uses the same sample type for allocations and for memory in use, so the sample type alone cannot tell them apart. Only
        // memory in use is a snapshot. So also require that `id` is a snapshot type exactly if this kind's usual type is one.
        self.sample_types
            .iter()
            .position(|one| *one == sample_type)
            .filter(|_| fits && is_gauge_profile_type(id) == is_gauge_profile_type(self.usual))
    }

    fn has_relative(&self, id: &str) -> bool {
        let [name, sample_type, _] = parts(id);
        let mut patterns = self.family.iter().filter_map(|pattern| pattern.split_once(':'));
        patterns.any(|(names, samples)| name.starts_with(names) && normalise(sample_type).starts_with(samples))
    }
}

/// Identifies what a profile type measures. A well-known measurement, such as CPU time, is identified by its index in `KNOWN`. Any other is
/// identified by the profile name, the sample type and the unit in its type ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Measurement<'a> {
    Known(usize),
    Other([&'a str; 3]),
}

impl<'a> Measurement<'a> {
    fn of(id: &'a str) -> Self {
        KNOWN.iter().position(|known| known.rank(id).is_some()).map_or(Self::Other(parts(id)), Self::Known)
    }
}

/// A kind of measurement, and the stored types that hold it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EquivalentProfileTypes {
    /// The name of the kind, such as `cpu`. Passing it to [`resolve_profile_types`] returns `types`.
    pub name: String,
    /// The IDs of the stored profile types that hold this kind of measurement. Never empty.
    pub types: Vec<String>,
}

/// Groups profile type IDs by what they measure, such as CPU time or memory in use. The well-known kinds of measurement come first, in a
/// fixed order.
pub fn group_equivalent_profile_types(profile_types: &[String]) -> Vec<EquivalentProfileTypes> {
    let mut kinds: BTreeMap<Measurement<'_>, Vec<String>> = BTreeMap::new();
    for id in profile_types {
        kinds.entry(Measurement::of(id)).or_default().push(id.clone());
    }
    let name = |measurement: Measurement<'_>, ids: &[String]| match measurement {
        Measurement::Known(at) => KNOWN[at].names[0].to_owned(),
        Measurement::Other(parts) => {
            let short = short_profile_type_name(&ids[0]);
            let is_unique = profile_types.iter().all(|id| short_profile_type_name(id) != short || ids.contains(id));
            if is_unique { short } else { parts.join(":") }
        }
    };
    kinds
        .into_iter()
        .map(|(measurement, types)| EquivalentProfileTypes { name: name(measurement, &types), types })
        .collect()
}

/// The error for a name that matches several kinds of measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmbiguousProfileType {
    /// The kinds that the name matches.
    pub candidates: Vec<EquivalentProfileTypes>,
}

/// Returns the profile type IDs among `stored_types` that the user's input `requested_name` refers to. They all measure the same thing. The
/// list is empty if nothing matches.
///
/// `requested_name` can be a full type ID, a part of an ID, or a kind of measurement such as `cpu`. An empty name selects CPU time, or else
/// wall time, or else the only stored kind of measurement. If `requested_name` matches several kinds of measurement, the error lists them.
pub fn resolve_profile_types(
    requested_name: &str,
    stored_types: &[String],
) -> Result<Vec<String>, AmbiguousProfileType> {
    if is_full_profile_type_id(requested_name) {
        return Ok(vec![requested_name.to_owned()]);
    }
    let having =
        |rule: &dyn Fn(&str) -> bool| -> Vec<String> { stored_types.iter().filter(|id| rule(id)).cloned().collect() };
    let is_part = |id: &str| parts(id)[..2].iter().any(|part| part.eq_ignore_ascii_case(requested_name));
    let lower = requested_name.to_ascii_lowercase();
    let start = format!("{requested_name}:");
    let candidates = match Known::named(requested_name) {
        _ if requested_name.is_empty() => {
            let [cpu, wall] = ["cpu", "wall"].map(|name| resolve_profile_types(name, stored_types).unwrap_or_default());
            vec![cpu, wall, stored_types.to_vec()]
        }
        // The name of a well-known kind is not matched as a substring of type IDs. Otherwise `cpu` would find
        // `wall:wall:nanoseconds:cpu:nanoseconds`, which is wall time.
        Some(known) => {
            // Prefer a related type that measures an amount, such as time in another unit, to one that only counts
            // samples.
            let is_amount = |id: &str| known.has_relative(id) && parts(id)[2] != "count";
            let mut found =
                vec![having(&|id| known.rank(id).is_some()), having(&is_amount), having(&|id| known.has_relative(id))];
            // Some profilers, such as plain JFR, do not measure memory in use. Fall back to allocations, and then to
            // any memory type in bytes.
            if "memory".starts_with(&lower) {
                found.push(having(&|id| {
                    parts(id)[0] == "memory" && Known::of(id).is_some_and(|own| own.names[0] == "alloc")
                }));
                found.push(having(&|id| matches!(parts(id), ["memory", _, "bytes"])));
            }
            found.push(having(&is_part));
            // Some profilers, such as Vernier, count allocated objects but do not know their sizes.
            if known.names[0] == "alloc" && found.iter().all(Vec::is_empty) {
                return resolve_profile_types("alloc_objects", stored_types);
            }
            found
        }
        None => vec![
            having(&|id| requested_name.contains(':') && id.starts_with(&start)),
            having(&is_part),
            having(&|id| id.to_ascii_lowercase().contains(&lower)),
        ],
    };
    let found = candidates.into_iter().find(|found| !found.is_empty()).unwrap_or_default();
    match group_equivalent_profile_types(&found).len() {
        0 | 1 => Ok(found),
        _ => Err(AmbiguousProfileType {
            candidates: group_equivalent_profile_types(stored_types)
                .into_iter()
                .filter(|kind| kind.types.iter().any(|id| found.contains(id)))
                .collect(),
        }),
    }
}

/// Whether `name` is that of a well-known kind of measurement, such as `memory`. Such a name has a meaning even without stored profiles.
pub fn is_well_known_kind(name: &str) -> bool {
    Known::named(name).is_some()
}

/// Returns the profile type ID that most agents use for the kind of measurement `measurement_name`, such as `memory`. If the name is
/// unknown, returns the ID of CPU time.
pub fn conventional_profile_type_id(measurement_name: &str) -> &'static str {
    Known::named(measurement_name).unwrap_or(&KNOWN[0]).usual
}

/// Checks whether `stored_types` lack the well-known kind of measurement `measurement_name`, such as `memory`. If so, returns the profile
/// type ID that most agents use for it.
pub fn default_profile_type_if_absent(measurement_name: &str, stored_types: &[String]) -> Option<&'static str> {
    Known::named(measurement_name)
        .filter(|known| stored_types.iter().all(|id| known.rank(id).is_none()))
        .map(|known| known.usual)
}

/// Returns a warning if `requested_name` requests memory in use, but was resolved to `resolved_types` that measure allocations.
pub fn allocation_fallback_warning(requested_name: &str, resolved_types: &[String]) -> Option<&'static str> {
    let wants_use = Known::named(requested_name).is_some_and(|known| known.names[0] == "memory");
    (wants_use && resolved_types.first().is_some_and(|id| !is_gauge_profile_type(id))).then_some(
        "These are allocations, not memory in use, which the selection does not measure. Most allocated memory is soon freed, so they \
         do not show a leak.",
    )
}

/// Whether two profile type IDs measure the same thing in the same unit, so that their values can be added.
pub fn are_equivalent_profile_types(profile_type: &str, other_type: &str) -> bool {
    Measurement::of(profile_type) == Measurement::of(other_type)
}

/// Whether the profile type `other_type` measures something similar to the queried type `queried_type`, as CPU samples do to CPU time. A
/// user may then expect to see it in the same result.
pub fn are_related_profile_types(queried_type: &str, other_type: &str) -> bool {
    are_equivalent_profile_types(queried_type, other_type)
        || Known::of(queried_type).is_some_and(|known| known.has_relative(other_type))
}

/// Whether the two profile types are duplicate measurements of the same thing, and `profile_type` is the better one. If a process stores
/// both, only `profile_type` should be read.
pub fn is_preferred_over_duplicate(profile_type: &str, other_type: &str) -> bool {
    // The JVM reports each allocation under one of two types: inside or outside of a thread-local allocation buffer (TLAB). These types are
    // not duplicates, so both must be read.
    let is_half = |id: &str| parts(id)[1].contains("_tlab_");
    let are_halves = is_half(profile_type) && is_half(other_type) && parts(profile_type)[1] != parts(other_type)[1];
    let order = |id: &str| Known::of(id).map(|known| (id != known.usual, known.rank(id)));
    are_equivalent_profile_types(profile_type, other_type)
        && !are_halves
        && (order(profile_type), profile_type) < (order(other_type), other_type)
}

#[cfg(test)]
mod tests;
