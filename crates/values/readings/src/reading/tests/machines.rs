//! Tests the rates of processes that a profiler of a whole machine has sampled.

use flamelake_query_model::coverage::PoolMember;

use super::*;

/// The profiles of a process that used `cores` in the reports that began at `seconds`. A `duration` of 0 is Alloy's, whose reports are 15 s
/// long too.
fn sampled(pod: &str, cores: f64, duration: i64, seconds: impl Iterator<Item = i64>) -> ProcessCoverage {
    let summary = |second: i64| PushSummary::from_single_profile(START_MS + second * 1000, duration * 1_000_000_000);
    let summaries: Vec<_> = seconds.map(summary).collect();
    let sums: Vec<_> = (0..summaries.len() as u32).map(|at| (at, (cores * 15e9) as i64)).collect();
    let groups = vec![GroupTotals { group: vec![Some(pod.to_owned())], sums }];
    ProcessCoverage { labels: process(pod), sender: SenderKind::Machine, summaries, groups, members: Vec::new() }
}

/// Reads the first `seconds`, by pod. `uptime` has the seconds at which the profilers started, and at which the query runs.
fn read_machines(processes: &[ProcessCoverage], seconds: i64, uptime: Option<(i64, i64)>) -> ProfileAggregator {
    let to_ms = |second: i64| START_MS + second * 1000;
    let range = TimeRange::new(TimestampMs(START_MS), TimestampMs(to_ms(seconds))).unwrap();
    let params = ProfileAggregationParams {
        profile_type: ProfileType::parse(CPU).unwrap(),
        steps: TimeSteps::new(range, Some(60_000)),
        group_by: vec!["pod".to_owned()],
        sample_labels: SampleLabelNamesByService::default(),
        machines: uptime.map(|(since, now)| MachineUptime { since_ms: to_ms(since), now_ms: to_ms(now) }),
    };
    ProfileAggregator::new(vec![Coverage { processes: processes.to_vec(), ..Coverage::new(1) }], params)
}

const ALWAYS: Option<(i64, i64)> = Some((0, 1_000_000));

fn assert_near(found: f64, expected: f64) {
    assert!((found - expected).abs() <= expected * 1e-3, "{found} is not {expected}");
}

#[test]
fn a_gap_is_zero() {
    for duration in [15, 0] {
        let worker = sampled("worker", 1.0, duration, [600, 1200, 1800].into_iter());
        let readings = read_machines(std::slice::from_ref(&worker), 3600, ALWAYS);
        let total = readings.total();
        assert_near(total.value, 45.0 / 3600.0);
        assert_eq!((total.per_process, total.processes, total.seconds), (total.value, 1.0, 3600.0));
        assert_eq!(readings.caveats(), []);
        assert_eq!(readings.group_profiles_by_weight().len(), 1);
        let chart = readings.total_value_series();
        assert_eq!([chart[0], chart[10], chart[11], chart[59]], [0.0, 0.25, 0.0, 0.0].map(Some));

        let busy = sampled("busy", 2.0, duration, (0..3600).step_by(15));
        let by_pod = read_machines(&[busy, worker], 3600, ALWAYS).values_by_label_group();
        assert_near(by_pod[0].1.value, 2.0);
        assert_near(by_pod[1].1.value, 45.0 / 3600.0);
    }
}

#[test]
fn the_time_before_the_profilers_started_and_the_future_do_not_count() {
    let busy = sampled("busy", 2.0, 15, (3000..3300).step_by(15));
    let readings = read_machines(&[busy], 7200, Some((3000, 3307)));
    assert_near(readings.total().value, 2.0);
    assert_eq!(readings.caveats()[0].kind, "partial_coverage");
    assert_eq!(readings.total_value_series()[49..51], [None, Some(2.0)]);
}

#[test]
fn a_short_range_has_the_true_rate_whenever_the_machines_report() {
    for machines in [1, 2, 15] {
        for seconds in [20, 60, 100] {
            let of_machine = |at: i64| sampled(&at.to_string(), 1.0, 15, ((at * 7 + 3) % 15..=seconds).step_by(15));
            let all: Vec<_> = (0..machines).map(of_machine).collect();
            assert_near(read_machines(&all, seconds, ALWAYS).total().value, machines as f64);
        }
    }
}

#[test]
fn without_an_uptime_only_the_time_from_the_first_profile_to_the_last_counts() {
    let version = sampled("new", 2.0, 15, (3000..3300).step_by(15));
    assert_near(read_machines(&[version], 3600, None).total().value, 2.0);
}

#[test]
fn the_profiles_of_an_hour_make_one_sum_without_a_weight() {
    let mut worker = sampled("worker", 1.0, 15, [0, 900, 1800].into_iter());
    worker.groups[0].group.clear();
    let plan = HourlyProfileSumPlan::new(Coverage { processes: vec![worker], ..Coverage::new(3_600_000) }, &[]);
    assert_eq!(plan.sums.iter().map(|sum| (sum.percent, sum.summary.pushes)).collect::<Vec<_>>(), [(100, 3)]);
}

#[test]
fn pools_count_a_process_once_and_also_between_their_sources() {
    let pool = |name: &str, process: u64, seconds: &[i64]| {
        let mut pool = sampled(name, 1.0, 15, seconds.iter().copied());
        let mut summary = pool.summaries[0];
        for next in &pool.summaries[1..] {
            summary.absorb(next);
        }
        pool.members.push(PoolMember { process, summary });
        pool
    };
    let pools = [pool("block", 1, &[5, 600]), pool("head", 1, &[3000, 3590]), pool("other", 2, &[10, 1795])];
    let processes =
        [sampled("a", 1.0, 15, [5, 600, 3000, 3590].into_iter()), sampled("b", 1.0, 15, [10, 1795].into_iter())];
    let [pooled, single] = [&pools[..], &processes[..]].map(|entries| read_machines(entries, 3600, ALWAYS).total());
    assert_near(pooled.processes, 1.5);
    assert_eq!(pooled, single);
}
