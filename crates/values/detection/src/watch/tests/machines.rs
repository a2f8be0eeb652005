//! Tests the history of a process that a profiler of a whole machine has sampled.

use flamelake_model::push_summary::PushSummary;
use flamelake_model::sender::SenderKind;
use flamelake_model::{ProfileType, TimestampMs};
use flamelake_query_model::coverage::{Coverage, GroupTotals, ProcessCoverage};
use flamelake_readings::reading::{ProfileAggregationParams, ProfileAggregator, TimeSteps};

use super::*;

#[test]
fn the_background_checks_count_the_idle_time_too() {
    const START_MS: i64 = 1_800_000_000_000;
    const REPORT_NS: i64 = 15_000_000_000;
    let report = |second: i64| PushSummary::from_single_profile(START_MS + second * 1000, REPORT_NS);
    let worker = ProcessCoverage {
        labels: Labels::from_pairs([("service_name", "shop"), ("pod", "worker")]),
        sender: SenderKind::Machine,
        summaries: [0, 900, 3585].map(report).into(),
        groups: vec![GroupTotals {
            group: vec![Some("worker".to_owned())],
            sums: (0..3).map(|at| (at, REPORT_NS)).collect(),
        }],
        members: Vec::new(),
    };
    let range = TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + HOUR_MS)).unwrap();
    let params = ProfileAggregationParams {
        profile_type: ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap(),
        steps: TimeSteps::new(range, Some(60_000)),
        group_by: vec!["pod".to_owned()],
        sample_labels: Default::default(),
        machines: None,
    };
    let readings = ProfileAggregator::new(vec![Coverage { processes: vec![worker], ..Coverage::new(1) }], params);

    let history = ServiceUsageHistory::from_profile_values(Default::default(), &readings, false, &[]);
    let cores = history.average_resource_usage_in(TimeRange::half_open(START_MS, START_MS + HOUR_MS)).per_process / 1e9;
    assert!((cores * 3600.0 / 45.0 - 1.0).abs() <= 1e-3, "{cores}");
}
