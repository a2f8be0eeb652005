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
fn two_profilers_on_one_process_are_noticed() {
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
