//! Instructions, per SDK, for enabling the kinds of profile that a service does not send.

use super::ProfilingSetupHint;
use super::topic::ProfileCategory;

/// The labels whose values name an SDK.
pub const SDK_LABELS: [&str; 3] = ["pyroscope_spy", "otel.scope.name", "otel_scope_name"];

struct Sdk {
    /// The suffixes by which this SDK is recognised in the values of [`SDK_LABELS`].
    marks: [&'static str; 2],
    /// The topics that the SDK can record, each with the instruction for enabling it.
    advice: &'static [(ProfileCategory, &'static str)],
}

#[rustfmt::skip]
const SDKS: [Sdk; 6] = [
    Sdk { marks: ["gospy", "pyroscope/go"], advice: &[
        (ProfileCategory::Cpu, "Add `ProfileCPU` to `ProfileTypes`."),
        (ProfileCategory::Waiting, "Call `runtime.SetMutexProfileFraction(5)` and `runtime.SetBlockProfileRate(10000)`, and add `ProfileMutexDuration` and `ProfileBlockDuration` to `ProfileTypes`."),
        (ProfileCategory::Allocations, "Add `ProfileAllocSpace` to `ProfileTypes`."),
        (ProfileCategory::Memory, "Add `ProfileInuseSpace` to `ProfileTypes`."),
        (ProfileCategory::Goroutines, "Add `ProfileGoroutines` to `ProfileTypes`."),
    ] },
    Sdk { marks: ["pyspy", "pyroscope/python"], advice: &[
        (ProfileCategory::Waiting, "By default, Python's SDK records only CPU time. With `oncpu=False, gil_only=False` in `pyroscope.configure`, waiting counts in the CPU profile."),
        (ProfileCategory::Memory, "Pass `mem_enabled=True` to `pyroscope.configure`."),
    ] },
    Sdk { marks: ["javaspy", "pyroscope/java"], advice: &[
        (ProfileCategory::Waiting, "Set `PYROSCOPE_FORMAT=jfr` and `PYROSCOPE_PROFILER_LOCK=10ms` for locks, and `PYROSCOPE_PROFILER_EVENT=wall` for all waiting."),
        (ProfileCategory::Allocations, "Set `PYROSCOPE_FORMAT=jfr` and `PYROSCOPE_PROFILER_ALLOC=512k`."),
        (ProfileCategory::Memory, "Set `PYROSCOPE_ALLOC_LIVE=true`, together with the profile of allocations."),
    ] },
    Sdk { marks: ["nodespy", "pyroscope/nodejs"], advice: &[
        (ProfileCategory::Cpu, "Pass `wall: { collectCpuTime: true }` to `Pyroscope.init`."),
        (ProfileCategory::Waiting, "Call `Pyroscope.startWallProfiling()`."),
        (ProfileCategory::Memory, "Call `Pyroscope.startHeapProfiling()`."),
    ] },
    Sdk { marks: ["rbspy", "pyroscope/ruby"], advice: &[
        (ProfileCategory::Waiting, "By default, Ruby's SDK records only CPU time. With `config.oncpu = false`, waiting counts in the CPU profile."),
    ] },
    Sdk { marks: ["dotnetspy", "pyroscope/dotnet"], advice: &[
        (ProfileCategory::Waiting, "Set `PYROSCOPE_PROFILING_WALLTIME_ENABLED=true` and `PYROSCOPE_PROFILING_LOCK_ENABLED=true`."),
        (ProfileCategory::Allocations, "Set `PYROSCOPE_PROFILING_ALLOCATION_ENABLED=true`."),
        (ProfileCategory::Memory, "Set `PYROSCOPE_PROFILING_HEAP_ENABLED=true`."),
    ] },
];

const OTHER_PROFILERS: &[(ProfileCategory, &str)] = &[(
    ProfileCategory::Waiting,
    "A CPU profile does not show locks or slow backends. Turn on your profiler's wall-clock, lock or off-CPU profile.",
)];

/// Lists the kinds of profile that the service's SDK supports but that are not in `received_categories`, each with instructions for
/// enabling it. `sdk_label_values` are the service's values of [`SDK_LABELS`], which identify the SDK.
pub fn hints_for_missing_profiles(
    service: &str,
    sdk_label_values: &[&str],
    received_categories: &[ProfileCategory],
) -> Vec<ProfilingSetupHint> {
    let is_used = |sdk: &&Sdk| sdk_label_values.iter().any(|mark| sdk.marks.iter().any(|end| mark.ends_with(end)));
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
        assert!(python.len() == 1 && python[0].text.contains("oncpu=False"), "{python:?}");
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
