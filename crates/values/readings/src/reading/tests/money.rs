//! Tests two situations that could falsify a cost: sampling rules that drop profiles, and two profilers that measure
//! one process.

use flamelake_query_model::coverage::merge_adjacent_summaries;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

fn read_processes(processes: Vec<ProcessCoverage>, seconds: i64) -> ProfileAggregator {
    let range = TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + seconds * 1000)).unwrap();
    let profile_type = ProfileType::parse(CPU).unwrap();
    let steps = TimeSteps::new(range, None);
    let scope = ProfileAggregationParams {
        machines: None,
        profile_type,
        steps,
        group_by: Vec::new(),
        sample_labels: SampleLabelNamesByService::default(),
    };
    ProfileAggregator::new(vec![Coverage { processes, ..Coverage::new(steps.push_summary_resolution_ms()) }], scope)
}

/// Builds a process that uses one core, with profiles of `duration` seconds that begin at the given `seconds`.
fn one_core(labels: &str, duration: i64, seconds: impl Iterator<Item = i64>, share: Option<f64>) -> ProcessCoverage {
    let mut summaries: Vec<PushSummary> =
        seconds.map(|at| PushSummary::from_single_profile(START_MS + at * 1000, duration * 1_000_000_000)).collect();
    merge_adjacent_summaries(&mut summaries, 60_000);
    let sums = (0..).zip(summaries.iter().map(|summary| summary.duration_ns)).collect();
    let annotation =
        share.map(|share| format!(r#"{{"body":{{"source":{{"probability":{share},"usageGroup":"a"}}}}}}"#));
    let labels = Labels::from_pairs(labels.split(' ').filter_map(|pair| pair.split_once('=')));
    ProcessCoverage {
        labels,
        sender: SenderKind::Process,
        summaries,
        groups: vec![GroupTotals { group: vec![annotation], sums }],
        members: Vec::new(),
    }
}

#[test]
fn rates_stand_for_the_profiles_that_sampling_rules_dropped() {
    for (seed, (share, duration, interval)) in
        (0..).zip([(0.9, 15, 15), (0.25, 15, 15), (0.05, 15, 15), (0.25, 10, 60)])
    {
        let mut random = StdRng::seed_from_u64(seed);
        // Twenty pods run for three hours, and ten more pods run only during the second hour.
        let pod = |number: i64| {
            let seconds = if number < 20 { number..10_800 } else { 3600..7200 };
            let kept: Vec<i64> = seconds.step_by(interval).filter(|_| random.random_bool(share)).collect();
            one_core(&format!("pod={number}"), duration, kept.into_iter(), Some(share))
        };
        let readings = read_processes((0..30).map(pod).collect(), 10_800);
        let cores = readings.total().value;
        assert!((cores / (20.0 + 10.0 / 3.0) - 1.0).abs() < 0.02, "seed {seed}: {cores}");
        assert_eq!(kinds(&readings), ["sampled"]);
    }
}

#[test]
fn two_sdks_in_one_pod_are_noticed() {
    let warns = |one: &str, other: &str, other_start: i64| {
        let [one, other] =
            [(one, 0), (other, other_start)].map(|(labels, at)| one_core(labels, 15, (at..at + 600).step_by(15), None));
        kinds(&read_processes(vec![one, other], other_start + 600)).contains(&"two_profilers".to_owned())
    };
    let sdk = "service_name=shop pod=a container=app pyroscope_spy=gospy hostname=a";
    for (agent, expected) in [
        ("service_name=shop pod=a hostname=node-1", true),
        ("service_name=shop k8s.pod.name=a", true),
        ("service_name=shop", true),
        ("service_name=ebpf/prod/app pod=a container=app", true),
        ("service_name=shop pod=b", false),
        ("service_name=shop k8s.pod.name=b", false),
        ("service_name=shop pod=a container=proxy", false),
        ("service_name=proxy pod=a", false),
        ("service_name=shop pod=a container=app pyroscope_spy=gospy hostname=a __session_id__=2", false),
    ] {
        assert_eq!(warns(sdk, agent, 0), expected, "{agent}");
    }
    assert!(!warns(sdk, "service_name=shop pod=a", 570), "one profiler replaces the other");
    assert!(!warns("service_name=shop region=eu pyroscope_spy=gospy", "service_name=shop region=us", 0));
}

const SDK: &str = "service_name=shop pod=a container=app pyroscope_spy=gospy hostname=a";

/// Builds a process that an eBPF profiler has seen using `percent` of a core.
fn sampled_by_ebpf(labels: &str, percent: i64, seconds: std::ops::Range<i64>) -> ProcessCoverage {
    let mut process = one_core(&format!("{labels} pyroscope_spy=ebpfspy"), 15, seconds.step_by(15), None);
    for (_, sum) in &mut process.groups[0].sums {
        *sum = *sum / 100 * percent;
    }
    ProcessCoverage { sender: SenderKind::Machine, ..process }
}

#[test]
fn an_sdk_and_an_ebpf_profiler_count_a_process_once() {
    for (sdk, ebpf, cores) in [
        (SDK, "service_name=shop pod=a hostname=node-1", 1.0),
        (SDK, "service_name=shop k8s.pod.name=a process.pid=7", 1.0),
        (SDK, "service_name=shop", 1.0),
        (SDK, "service_name=ebpf/prod/app pod=a container=app", 1.0),
        ("service_name=shop hostname=a", "service_name=shop k8s.pod.name=a k8s.node.name=node-1", 1.0),
        ("service_name=shop", "service_name=shop pod=a", 1.0),
        ("service_name=shop hostname=vm pid=7", "service_name=python host.name=vm process.pid=7", 1.0),
        (SDK, "service_name=shop pod=b", 2.0),
        (SDK, "service_name=shop pod=a container=proxy", 2.0),
        (SDK, "service_name=proxy pod=a", 2.0),
        (SDK, "service_name=shop pod=a __tenant_id__=other", 2.0),
        ("service_name=shop pod=a namespace=x", "service_name=shop pod=a k8s.namespace.name=y", 2.0),
    ] {
        let readings = read_processes(
            vec![one_core(sdk, 15, (0..600).step_by(15), None), sampled_by_ebpf(ebpf, 100, 1..600)],
            600,
        );
        assert!((readings.total().value - cores).abs() < 0.01, "{sdk} beside {ebpf}: {}", readings.total().value);
        assert_eq!(readings.filter_out_duplicates().is_some(), cores == 1.0, "{sdk} beside {ebpf}");
    }
}

#[test]
fn what_only_the_ebpf_profiler_has_seen_still_counts() {
    let sdk = |labels: &str, seconds: std::ops::Range<i64>| one_core(labels, 15, seconds.step_by(15), None);
    let in_pod =
        |pid: i64, percent: i64| sampled_by_ebpf(&format!("service_name=shop pod=a pid={pid}"), percent, 0..600);
    let of_pod = |pod: &str| sampled_by_ebpf(&format!("service_name=shop pod={pod}"), 100, 0..600);
    for (case, processes, cores) in [
        ("programs without an SDK", vec![sdk(SDK, 0..600), in_pod(1, 300), in_pod(2, 100), in_pod(3, 20)], 4.2),
        ("workers with the same labels", vec![sdk(SDK, 0..600), in_pod(1, 50), in_pod(2, 50)], 1.0),
        ("other pods", vec![sdk(SDK, 0..600), of_pod("a"), of_pod("b")], 2.0),
        (
            "an SDK in an unknown pod",
            vec![sdk("service_name=shop", 0..600), of_pod("a"), of_pod("b"), of_pod("c")],
            3.0,
        ),
        ("an SDK that runs for a while", vec![sdk(SDK, 180..420), of_pod("a")], 1.0),
    ] {
        let total = read_processes(processes, 600).total();
        assert!((total.value - cores).abs() < 0.01, "{case}: {}", total.value);
    }
}

#[test]
fn the_samples_of_the_ebpf_profiler_are_read_only_for_the_time_without_an_sdk() {
    let ebpf = sampled_by_ebpf("service_name=shop pod=a", 100, 0..600);
    let id = fingerprint_process(&ebpf.labels);
    let readings = read_processes(vec![one_core(SDK, 15, (180..420).step_by(15), None), ebpf], 600);
    let [group] = &readings.group_profiles_by_weight()[..] else { panic!("all profiles have the same weight") };
    assert_eq!(group.ranges.as_ref().unwrap()[&id], [(i64::MIN, START_MS + 179_999), (START_MS + 420_000, i64::MAX)]);
    assert_eq!(kinds(&readings), ["one_of_two_profilers"]);
}
