//! Resolves informal names of profile types, such as `cpu`, `memory` or any unambiguous part of a type ID, and classifies types.

pub use flamelake_model::is_state;

/// Informal names of common types, each with the substring that identifies the type.
const ALIASES: [(&str, &str); 12] = [
    ("cpu", ":cpu:nanoseconds:"),
    ("memory", ":inuse_space:bytes:"),
    ("mem", ":inuse_space:bytes:"),
    ("heap", ":inuse_space:bytes:"),
    ("alloc", ":alloc_space:bytes:"),
    ("allocs", ":alloc_space:bytes:"),
    ("allocations", ":alloc_space:bytes:"),
    ("goroutine", ":goroutine"),
    ("goroutines", ":goroutine"),
    ("mutex", "mutex:delay:"),
    ("block", "block:delay:"),
    ("wall", ":wall:nanoseconds:"),
];

/// Whether the name is a complete five-part type ID, which can be used without fetching the list of types.
pub fn is_full_id(name: &str) -> bool {
    name.matches(':').count() == 4
}

/// Finds the one type that an informal name refers to. If there is not exactly one, the error lists the candidates.
pub fn resolve_type(name: &str, types: &[String]) -> Result<String, Vec<String>> {
    let name = name.to_ascii_lowercase();
    let having = |part: &str| -> Vec<String> {
        types.iter().filter(|one| one.to_ascii_lowercase().contains(part)).cloned().collect()
    };
    let usual = ALIASES.iter().find(|(word, _)| *word == name).map(|(_, part)| having(part)).unwrap_or_default();
    let parts = having(&name);
    // A name can be a substring of several types. As a last resort, match it against whole parts of their IDs.
    let whole = |one: &&String| one.split(':').take(2).any(|part| part.eq_ignore_ascii_case(&name));
    let exact: Vec<String> = parts.iter().filter(whole).cloned().collect();
    let one = [&usual, &parts, &exact].into_iter().find(|found| found.len() == 1).map(|found| found[0].clone());
    one.ok_or(if usual.is_empty() { parts } else { usual })
}

/// The type to use if none was specified: the only type, or otherwise CPU time.
pub fn default_type(types: &[String]) -> Option<String> {
    match types {
        [one] => Some(one.clone()),
        _ => resolve_type("cpu", types).ok(),
    }
}

/// Shortens a type ID for display: `memory:inuse_space`. [`resolve_type`] accepts the short form.
pub fn short_name(profile_type: &str) -> String {
    profile_type.split(':').take(2).collect::<Vec<_>>().join(":")
}

/// Whether this is a CPU profile, in time or in samples, which the Go compiler accepts for profile-guided optimisation.
pub fn is_cpu(profile_type: &str) -> bool {
    let parts: Vec<&str> = profile_type.split(':').collect();
    matches!(parts[..], [_, "cpu", "nanoseconds", ..] | [_, "samples", "count", "cpu", _])
}

/// Whether the values are CPU time, so that their sum over a range can be shown as a number of cores.
pub fn is_cpu_time(profile_type: &str) -> bool {
    profile_type.contains(":cpu:nanoseconds:")
}

/// The sample unit, which is the third part of a type ID.
pub fn unit_of(profile_type: &str) -> String {
    profile_type.split(':').nth(2).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(resolve_type(name, &types).as_deref(), Ok(expected), "{name}");
        }
        assert_eq!(resolve_type("space", &types).unwrap_err().len(), 2);
        assert_eq!(resolve_type("bananas", &types), Err(Vec::new()));
        assert_eq!(
            (default_type(&types).as_deref(), default_type(&types[2..4]), default_type(&types[2..3]).as_deref()),
            (Some(CPU), None, Some(IN_USE))
        );
        assert_eq!(short_name(IN_USE), "memory:inuse_space");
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
            assert_eq!((is_state(profile_type), is_cpu(profile_type)), (state, cpu), "{profile_type}");
        }
    }
}
