//! Instructions, per SDK, for enabling the kinds of profile that a service does not send.
//!
//! Backticks enclose what the user must write. scripts/check/agents-check.py holds that against recordings of services that have done so.

use flamelake_detection::overview::ProfilingSetupHint;
use flamelake_readings::topic::ProfileCategory;

/// The labels whose values name an SDK.
pub(super) const SDK_LABELS: [&str; 4] = ["pyroscope_spy", "otel.scope.name", "otel_scope_name", "runtime"];

struct Sdk {
    /// The ways to recognise this SDK. Each lists suffixes that must all be among the values of [`SDK_LABELS`].
    signatures: &'static [&'static [&'static str]],
    /// For each topic, the instruction for enabling it, or the statement that the SDK cannot record it.
    advice: &'static [(ProfileCategory, &'static str)],
}

#[rustfmt::skip]
const SDKS: [Sdk; 8] = [
    Sdk { signatures: &[&["gospy"], &["pyroscope/go"]], advice: &[
        (ProfileCategory::Cpu, "Add `ProfileCPU` to `ProfileTypes`."),
        (ProfileCategory::Waiting, "Call `runtime.SetMutexProfileFraction(5)` and `runtime.SetBlockProfileRate(10000)`, and add `ProfileMutexDuration` and `ProfileBlockDuration` to `ProfileTypes`."),
        (ProfileCategory::Allocations, "Add `ProfileAllocSpace` to `ProfileTypes`."),
        (ProfileCategory::Memory, "Add `ProfileInuseSpace` to `ProfileTypes`."),
        (ProfileCategory::Goroutines, "Add `ProfileGoroutines` to `ProfileTypes`."),
    ] },
    Sdk { signatures: &[&["pyspy"], &["pyroscope/python"]], advice: &[
        (ProfileCategory::Waiting, "Python's SDK cannot record it. With its option oncpu turned off, waiting would be shown as CPU time."),
        (ProfileCategory::Memory, "Pass `mem_enabled=True` to `pyroscope.configure`."),
    ] },
    Sdk { signatures: &[&["javaspy"], &["pyroscope/java"]], advice: &[
        (ProfileCategory::Waiting, "Set `PYROSCOPE_FORMAT=jfr` and `PYROSCOPE_PROFILER_LOCK=10ms` to record the waiting for locks. For pools and backends, see docs/agents.md#java."),
        (ProfileCategory::Allocations, "Set `PYROSCOPE_FORMAT=jfr` and `PYROSCOPE_PROFILER_ALLOC=512k`."),
        (ProfileCategory::Memory, "Set `PYROSCOPE_ALLOC_LIVE=true`, together with the profile of allocations. That shows which code keeps its newest objects, but not the size of the heap."),
    ] },
    Sdk { signatures: &[&["nodespy"], &["pyroscope/nodejs"]], advice: &[
        (ProfileCategory::Cpu, "Pass `wall: { collectCpuTime: true }` to `Pyroscope.init`."),
        (ProfileCategory::Waiting, "Call `Pyroscope.start()`, which starts all profilers."),
        (ProfileCategory::Memory, "Call `Pyroscope.start()`, which starts all profilers."),
    ] },
    Sdk { signatures: &[&["rbspy"], &["pyroscope/ruby"]], advice: &[
        (ProfileCategory::Waiting, "Ruby's SDK cannot record it. With its option oncpu turned off, waiting would be shown as CPU time."),
    ] },
    Sdk { signatures: &[&["dotnetspy"], &["pyroscope/dotnet"]], advice: &[
        (ProfileCategory::Waiting, "Set `PYROSCOPE_PROFILING_WALLTIME_ENABLED=true` and `PYROSCOPE_PROFILING_LOCK_ENABLED=true`."),
        (ProfileCategory::Allocations, "Set `PYROSCOPE_PROFILING_ALLOCATION_ENABLED=true`."),
        (ProfileCategory::Memory, "Set `PYROSCOPE_PROFILING_HEAP_ENABLED=true`."),
    ] },
    Sdk { signatures: &[&["pyroscope/rust"], &["pyroscope-rs"]], advice: &[
        (ProfileCategory::Waiting, "Rust's SDK cannot record it."),
        (ProfileCategory::Memory, "It needs jemalloc as the allocator: see docs/agents.md#rusts-heap-with-jemalloc."),
    ] },
    Sdk { signatures: &[&["datadog", "go"]], advice: &[
        (ProfileCategory::Waiting, "Pass `profiler.CPUProfile, profiler.HeapProfile, profiler.MutexProfile, profiler.BlockProfile` to `profiler.WithProfileTypes`."),
        (ProfileCategory::Memory, "Add `profiler.HeapProfile` to `profiler.WithProfileTypes`."),
        (ProfileCategory::Goroutines, "Add `profiler.GoroutineProfile` to `profiler.WithProfileTypes`."),
    ] },
];

#[rustfmt::skip]
const OTHER_PROFILERS: &[(ProfileCategory, &str)] = &[
    (ProfileCategory::Waiting, "A CPU profile does not show locks or slow backends. Turn on your profiler's wall-clock, lock or off-CPU profile."),
    (ProfileCategory::Memory, "Only a profile of the heap shows a leak."),
];

/// Whether the values of [`SDK_LABELS`] are those of a Node.js service.
pub(super) fn is_node_js(sdk_label_values: &[&str]) -> bool {
    sdk_label_values.iter().any(|value| value.ends_with("nodespy") || value.ends_with("nodejs"))
}

/// Lists the kinds of profile that the service's SDK supports but that are not in `received_categories`, each with instructions for
/// enabling it. `sdk_label_values` are the service's values of [`SDK_LABELS`], which identify the SDK.
pub(super) fn hints_for_missing_profiles(
    service: &str,
    sdk_label_values: &[&str],
    received_categories: &[ProfileCategory],
) -> Vec<ProfilingSetupHint> {
    let is_sent = |end: &&str| sdk_label_values.iter().any(|value| value.ends_with(end));
    let is_used = |sdk: &&Sdk| sdk.signatures.iter().any(|ends| ends.iter().all(is_sent));
    let advice = SDKS.iter().find(is_used).map_or(OTHER_PROFILERS, |sdk| sdk.advice);
    let describe = |&(topic, how): &(ProfileCategory, &str)| {
        let what = match topic {
            ProfileCategory::Cpu => "CPU time",
            ProfileCategory::Waiting => "waiting",
            ProfileCategory::Allocations => "allocations",
            ProfileCategory::Memory => "memory in use",
            ProfileCategory::Goroutines | ProfileCategory::Other => "goroutines",
        };
        ProfilingSetupHint { service: service.to_owned(), topic, text: format!("No profile of {what}. {how}") }
    };
    advice.iter().filter(|(topic, _)| !received_categories.contains(topic)).map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_for_the_sdk_and_for_what_is_missing() {
        let python = hints_for_missing_profiles(
            "recs",
            &["com.grafana.pyroscope/python"],
            &[ProfileCategory::Cpu, ProfileCategory::Memory],
        );
        assert!(
            python.len() == 1 && python[0].text.contains("cannot record") && !python[0].text.contains('`'),
            "{python:?}"
        );
        assert_eq!(
            hints_for_missing_profiles("shop", &["gospy"], &[ProfileCategory::Cpu, ProfileCategory::Waiting]).len(),
            3
        );
        assert_eq!(
            hints_for_missing_profiles("native", &[], &[ProfileCategory::Cpu])[0].topic,
            ProfileCategory::Waiting
        );
    }
}
