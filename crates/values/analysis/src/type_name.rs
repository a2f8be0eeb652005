//! Profile types as people name them: `cpu`, `memory`, `goroutines`, or any part that only one type has; and what their values are.

pub use flamelake_model::is_state;

/// What people call the usual types, and what of a type says that it is one.
const WORDS: [(&str, &str); 12] = [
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

/// Names a whole type, which needs no list?
pub fn is_whole(name: &str) -> bool {
    name.matches(':').count() == 4
}

/// The type that a name means. The error has those that it may mean.
pub fn named(name: &str, types: &[String]) -> Result<String, Vec<String>> {
    let name = name.to_ascii_lowercase();
    let having = |part: &str| -> Vec<String> {
        types.iter().filter(|one| one.to_ascii_lowercase().contains(part)).cloned().collect()
    };
    let usual = WORDS.iter().find(|(word, _)| *word == name).map(|(_, part)| having(part)).unwrap_or_default();
    let parts = having(&name);
    // `process_cpu` is in more names than it is the name of.
    let whole = |one: &&String| one.split(':').take(2).any(|part| part.eq_ignore_ascii_case(&name));
    let exact: Vec<String> = parts.iter().filter(whole).cloned().collect();
    let one = [&usual, &parts, &exact].into_iter().find(|found| found.len() == 1).map(|found| found[0].clone());
    one.ok_or(if usual.is_empty() { parts } else { usual })
}

/// What is meant where nobody said: CPU time, or the only type.
pub fn usual(types: &[String]) -> Option<String> {
    match types {
        [one] => Some(one.clone()),
        _ => named("cpu", types).ok(),
    }
}

/// What stands for a type in a line: `memory:inuse_space`. It can be given instead of the type.
pub fn short(profile_type: &str) -> String {
    profile_type.split(':').take(2).collect::<Vec<_>>().join(":")
}

/// Does Go's compiler take it?
pub fn is_cpu(profile_type: &str) -> bool {
    let parts: Vec<&str> = profile_type.split(':').collect();
    matches!(parts[..], [_, "cpu", "nanoseconds", ..] | [_, "samples", "count", "cpu", _])
}

/// CPU time, whose sum over a range is a number of cores?
pub fn is_cpu_time(profile_type: &str) -> bool {
    profile_type.contains(":cpu:nanoseconds:")
}

/// The third part of a profile type.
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
            assert_eq!(named(name, &types).as_deref(), Ok(expected), "{name}");
        }
        assert_eq!(named("space", &types).unwrap_err().len(), 2);
        assert_eq!(named("bananas", &types), Err(Vec::new()));
        assert_eq!(
            (usual(&types).as_deref(), usual(&types[2..4]), usual(&types[2..3]).as_deref()),
            (Some(CPU), None, Some(IN_USE))
        );
        assert_eq!(short(IN_USE), "memory:inuse_space");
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
