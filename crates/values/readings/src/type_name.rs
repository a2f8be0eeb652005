//! Splits and classifies profile type IDs, such as `memory:inuse_space:bytes:space:bytes`. The short names that users type, such as `cpu`,
//! are handled in the module `kind`.

pub use flamelake_model::is_gauge_profile_type;

/// Whether the name is a complete five-part type ID, which can be used without fetching the list of types.
pub fn is_full_profile_type_id(name: &str) -> bool {
    name.matches(':').count() == 4
}

/// Shortens a type ID for display: `memory:inuse_space`. Queries accept the short form.
pub fn short_profile_type_name(profile_type: &str) -> String {
    profile_type.split(':').take(2).collect::<Vec<_>>().join(":")
}

/// Whether a profile type measures CPU use, in nanoseconds or as a number of samples. The Go compiler accepts these types for
/// profile-guided optimisation.
pub fn is_cpu_profile_type(profile_type: &str) -> bool {
    let parts: Vec<&str> = profile_type.split(':').collect();
    matches!(parts[..], [_, "cpu", "nanoseconds", ..] | [_, "samples", "count", "cpu", _])
}

/// The sample unit, which is the third part of a type ID.
pub fn sample_unit_of(profile_type: &str) -> String {
    spell_out_unit(profile_type.split(':').nth(2).unwrap_or_default()).to_owned()
}

/// Returns the usual name of a unit that some profilers abbreviate.
pub fn spell_out_unit(unit: &str) -> &str {
    match unit {
        "ns" => "nanoseconds",
        "us" | "\u{b5}s" | "\u{3bc}s" => "microseconds",
        "ms" => "milliseconds",
        "B" => "bytes",
        _ => unit,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::resolve_profile_types;

    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
    const COUNT: &str = "process_cpu:samples:count:cpu:nanoseconds";
    const IN_USE: &str = "memory:inuse_space:bytes:space:bytes";
    const ALLOCATED: &str = "memory:alloc_space:bytes:space:bytes";
    const GOROUTINES: &str = "goroutines:goroutine:count:goroutine:count";
    const DELAY: &str = "mutex:delay:nanoseconds:contentions:count";
    const WALL: &str = "wall:wall:nanoseconds:cpu:nanoseconds";

    #[test]
    fn names_mean_one_type() {
        let types = [CPU, COUNT, IN_USE, ALLOCATED, GOROUTINES, DELAY, WALL].map(str::to_owned);
        for (name, expected) in [
            ("cpu", CPU),
            ("CPU", CPU),
            ("samples", COUNT),
            ("memory", IN_USE),
            ("alloc", ALLOCATED),
            ("alloc_space", ALLOCATED),
            ("goroutines", GOROUTINES),
            ("gorou", GOROUTINES),
            ("mutex", DELAY),
            ("memory:inuse_space", IN_USE),
            ("wall", WALL),
        ] {
            assert_eq!(resolve_profile_types(name, &types), Ok(vec![expected.to_owned()]), "{name}");
        }
        assert_eq!(resolve_profile_types("space", &types).unwrap_err().candidates.len(), 2);
        assert_eq!(resolve_profile_types("bananas", &types), Ok(Vec::new()));
        let default = |types: &[String]| resolve_profile_types("", types).ok().map(|types| types.concat());
        assert_eq!(
            (default(&types).as_deref(), default(&types[2..4]), default(&types[2..3]).as_deref()),
            (Some(CPU), None, Some(IN_USE))
        );
        assert_eq!(short_profile_type_name(IN_USE), "memory:inuse_space");
    }

    #[test]
    fn types_are_states_or_cpu_time_or_neither() {
        for (profile_type, state, cpu) in [
            ("process_cpu:cpu:nanoseconds:cpu:nanoseconds", false, true),
            ("process_cpu:samples:count:cpu:nanoseconds", false, true),
            ("memory:inuse_space:bytes:space:bytes", true, false),
            ("memory:alloc_space:bytes:space:bytes", false, false),
            ("goroutine:goroutine:count:goroutine:count", true, false),
            ("wall:wall:nanoseconds:cpu:nanoseconds", false, false),
        ] {
            assert_eq!(
                (is_gauge_profile_type(profile_type), is_cpu_profile_type(profile_type)),
                (state, cpu),
                "{profile_type}"
            );
        }
    }
}
