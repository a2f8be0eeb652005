//! Tests of the names of kinds, with the type IDs that real agents store.

use super::*;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const SAMPLES: &str = "process_cpu:samples:count:cpu:nanoseconds";
const OTLP_WALL: &str = "wall:wall:nanoseconds:cpu:nanoseconds";
const GO_HEAP: &str = "memory:inuse_space:bytes:space:bytes";
const NODE_HEAP: &str = "memory:inuse_space:bytes:inuse_space:bytes";
const OTLP_HEAP: &str = "space:inuse_space:bytes:space:bytes";
const GO_ALLOC: &str = "memory:alloc_space:bytes:space:bytes";
const IN_TLAB: &str = "memory:alloc_in_new_tlab_bytes:bytes:space:bytes";
const OUTSIDE_TLAB: &str = "memory:alloc_outside_tlab_bytes:bytes:space:bytes";
const ALLOC_SAMPLE: &str = "memory:alloc_sample_bytes:bytes:space:bytes";
const SDK_GOROUTINES: &str = "goroutines:goroutine:count:goroutine:count";
const ALLOY_GOROUTINES: &str = "goroutine:goroutine:count:goroutine:count";
const GO_MUTEX: &str = "mutex:delay:nanoseconds:contentions:count";
const JAVA_MUTEX: &str = "mutex:delay:nanoseconds:mutex:count";
const BLOCK: &str = "block:delay:nanoseconds:contentions:count";
const ALL: [&str; 18] = [
    CPU,
    SAMPLES,
    OTLP_WALL,
    GO_HEAP,
    NODE_HEAP,
    OTLP_HEAP,
    GO_ALLOC,
    IN_TLAB,
    OUTSIDE_TLAB,
    SDK_GOROUTINES,
    ALLOY_GOROUTINES,
    GO_MUTEX,
    JAVA_MUTEX,
    BLOCK,
    "io:file_read:nanoseconds::",
    "io:file_read_bytes:bytes::",
    "gpu:power:watts::",
    "gpu:power:percent::",
];

fn owned(types: &[&str]) -> Vec<String> {
    types.iter().map(|id| (*id).to_owned()).collect()
}

fn resolve(name: &str, types: &[&str]) -> Result<Vec<String>, Vec<String>> {
    resolve_profile_types(name, &owned(types))
        .map_err(|error| error.candidates.into_iter().map(|kind| kind.name).collect())
}

#[test]
fn a_name_covers_the_types_of_all_agents() {
    for (name, expected) in [
        ("cpu", &[CPU][..]),
        ("", &[CPU]),
        ("samples", &[SAMPLES]),
        ("Memory", &[GO_HEAP, NODE_HEAP, OTLP_HEAP]),
        ("memory:inuse_space", &[GO_HEAP, NODE_HEAP]),
        ("alloc", &[GO_ALLOC, IN_TLAB, OUTSIDE_TLAB]),
        ("alloc_space", &[GO_ALLOC]),
        ("goroutines", &[SDK_GOROUTINES, ALLOY_GOROUTINES]),
        ("gorou", &[SDK_GOROUTINES, ALLOY_GOROUTINES]),
        ("mutex", &[GO_MUTEX, JAVA_MUTEX]),
        (NODE_HEAP, &[NODE_HEAP]),
        ("bananas", &[]),
    ] {
        assert_eq!(resolve(name, &ALL), Ok(owned(expected)), "{name}");
    }
    assert_eq!(resolve("delay", &ALL), Err(owned(&["mutex", "block"])));
}

#[test]
fn a_missing_kind_falls_back_only_to_its_family() {
    assert_eq!(resolve("cpu", &[SAMPLES, GO_HEAP]), Ok(owned(&[SAMPLES])));
    assert_eq!(resolve("cpu", &[OTLP_WALL, GO_HEAP]), Ok(Vec::new()));
    assert_eq!(resolve("", &[GO_HEAP, NODE_HEAP]), Ok(owned(&[GO_HEAP, NODE_HEAP])));
    assert_eq!(resolve("", &[OTLP_WALL, GO_HEAP]), Ok(owned(&[OTLP_WALL])));
    assert_eq!([conventional_profile_type_id("heap"), conventional_profile_type_id("bananas")], [GO_HEAP, CPU]);
}

#[test]
fn memory_of_a_jvm_without_live_bytes_is_its_allocations() {
    let counts = ["memory:alloc_sample_objects:count:space:bytes", "memory:live:count:objects:count", CPU];
    let live = "memory:live_bytes:bytes:objects:count";
    let native = "memory:malloc_bytes:bytes::";
    for (bytes, memory, alloc) in [
        (&[ALLOC_SAMPLE][..], &[ALLOC_SAMPLE][..], &[ALLOC_SAMPLE][..]),
        (&[IN_TLAB, OUTSIDE_TLAB, native], &[IN_TLAB, OUTSIDE_TLAB], &[IN_TLAB, OUTSIDE_TLAB]),
        (&[ALLOC_SAMPLE, live], &[live], &[ALLOC_SAMPLE]),
        (&[native], &[native], &[native]),
    ] {
        let types = [bytes, &counts].concat();
        assert_eq!([resolve("memory", &types), resolve("alloc", &types)], [Ok(owned(memory)), Ok(owned(alloc))]);
    }
    assert_eq!(resolve("heap", &[ALLOC_SAMPLE]), Ok(Vec::new()));
}

#[test]
fn every_listed_name_resolves_to_its_types() {
    let kinds = group_equivalent_profile_types(&owned(&ALL));
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name.as_str()).collect();
    assert_eq!(names[..7], ["cpu", "wall", "memory", "alloc", "goroutines", "mutex", "block"]);
    assert_eq!(
        names[7..],
        ["gpu:power:percent", "gpu:power:watts", "io:file_read", "io:file_read_bytes", "process_cpu:samples"]
    );
    for kind in kinds {
        assert_eq!(resolve(&kind.name, &ALL), Ok(kind.types));
    }
}

#[test]
fn all_types_of_a_kind_are_states_or_none_is() {
    for known in &KNOWN {
        for sample_type in known.sample_types {
            let id = format!("{}:{sample_type}:{}::", known.names[0], parts(known.usual)[2]);
            assert!(are_equivalent_profile_types(&id, known.usual), "{id}");
        }
    }
    assert!(!are_equivalent_profile_types("allocations:space:bytes::", GO_HEAP));
}

#[test]
fn one_of_two_equal_measurements_is_preferred() {
    for (one, other, expected) in [
        (SDK_GOROUTINES, ALLOY_GOROUTINES, [true, false]),
        (IN_TLAB, ALLOC_SAMPLE, [true, false]),
        (IN_TLAB, OUTSIDE_TLAB, [false, false]),
        (CPU, SAMPLES, [false, false]),
        (CPU, CPU, [false, false]),
    ] {
        assert_eq!(
            [is_preferred_over_duplicate(one, other), is_preferred_over_duplicate(other, one)],
            expected,
            "{one} {other}"
        );
    }
    assert!(
        are_related_profile_types(CPU, SAMPLES)
            && !are_related_profile_types(CPU, OTLP_WALL)
            && !are_related_profile_types(GO_HEAP, GO_ALLOC)
    );
}

#[test]
fn time_in_another_unit_is_read_before_the_samples_beside_it() {
    let types = ["wall:samples:count:wall:microseconds", "wall:wall:microseconds:wall:microseconds"].map(str::to_owned);
    assert_eq!(resolve_profile_types("wall", &types), Ok(vec![types[1].clone()]));
}

#[test]
fn the_types_of_jfrconv_austin_and_julia_are_found_by_their_kind() {
    let other = "exceptions:samples:count::";
    for (kind, id) in [
        ("cpu", "process_cpu:cpu:count::"),
        ("alloc", "allocations:allocations:bytes::"),
        ("alloc", "allocations:allocations:count::"),
        ("cpu", "Wall time:CPU time:μs::"),
        ("wall", "Wall time:Wall time:μs::"),
        ("alloc", "Deallocated memory:Allocated memory:B::"),
        ("cpu", "events:events:count:cpu:nanoseconds"),
        ("alloc", "size:size:bytes:heap:bytes"),
    ] {
        assert_eq!(resolve_profile_types(kind, &[other.to_owned(), id.to_owned()]), Ok(vec![id.to_owned()]));
    }
}

#[test]
fn allocations_are_counted_in_objects_only_if_their_bytes_are_unknown() {
    let wall = "wall:wall:nanoseconds:cpu:nanoseconds".to_owned();
    for objects in ["memory:alloc_objects:count::", "memory:alloc_in_new_tlab_objects:count:space:bytes"] {
        let mut types = vec![wall.clone(), objects.to_owned()];
        for name in ["alloc", "allocs", "Allocations"] {
            assert_eq!(resolve_profile_types(name, &types), Ok(vec![objects.to_owned()]), "{name}");
        }
        types.push(GO_ALLOC.to_owned());
        assert_eq!(resolve_profile_types("alloc", &types), Ok(vec![GO_ALLOC.to_owned()]));
    }
    assert_eq!(resolve_profile_types("alloc", &[wall, "memory:inuse_objects:count::".to_owned()]), Ok(Vec::new()));
}

#[test]
fn mutex_finds_locks_that_share_a_profile_with_other_types() {
    for (time, count) in [
        ("wall:lock_time:nanoseconds::", "wall:lock_count:count::"),
        ("process_cpu:lock-time:nanoseconds:RealTime:Nanoseconds", "process_cpu:lock-count:count:RealTime:Nanoseconds"),
        ("process_cpu:lock-acquire-wait:nanoseconds::", "process_cpu:lock-acquire:count::"),
    ] {
        let stored = [CPU, time, count, "process_cpu:lock-release-hold:nanoseconds::"].map(str::to_owned);
        assert_eq!(resolve_profile_types("mutex", &stored), Ok(vec![time.to_owned()]));
    }
}

#[test]
fn the_locks_of_all_runtimes_are_one_kind() {
    let locks = [GO_MUTEX, JAVA_MUTEX, "wall:lock_time:nanoseconds::", "process_cpu:lock-acquire-wait:nanoseconds::"];
    let stored = [&locks[..], &[BLOCK, CPU]].concat();
    assert_eq!(resolve("mutex", &stored), Ok(owned(&locks)));
    assert_eq!(resolve("wall:lock_time", &stored), Ok(owned(&[locks[2]])));
}

#[test]
fn each_name_of_time_off_the_cpu_finds_all_its_types() {
    let waits = ["off_cpu:off_cpu:nanoseconds::", "offcpu:offcpu:nanoseconds::", "process_cpu:off-cpu:nanoseconds::"];
    let stored = [&waits[..], &[CPU]].concat();
    for name in ["off_cpu", "off-cpu", "offcpu", "offcpu-time"] {
        assert_eq!(resolve(name, &stored), Ok(owned(&waits)), "{name}");
    }
    assert_eq!(resolve("cpu", &waits), Ok(Vec::new()));
    // Releases up to 0.7.0 have stored perf's event as a count.
    let counted = ["perf:offcpu-time:count:offcpu-time:count", "perf:samples:count:offcpu-time:count"];
    assert_eq!(resolve("off_cpu", &counted), Ok(owned(&counted[..1])));
}
