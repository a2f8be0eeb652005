//! Tests the rates and averages of known loads that are pushed at many different intervals.

mod charts;
mod machines;
mod money;
mod workers;

use flamelake_model::process::fingerprint_process;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::{TimeRange, TimestampMs};
use flamelake_query_model::coverage::ProcessCoverage;
use proptest::prelude::*;

use super::*;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const HEAP: &str = "memory:inuse_space:bytes:space:bytes";
const START_MS: i64 = 1_800_000_000_000;

#[derive(Clone, Debug)]
struct Push {
    pod: &'static str,
    time_ms: i64,
    duration_ms: i64,
    /// The value for each value of the sample label `handler`.
    values: Vec<(&'static str, i64)>,
}

/// Simulates an agent whose process uses `cores`. Each profile lasts `duration` seconds, and one begins every
/// `interval` seconds within `seconds`.
fn agent(pod: &'static str, cores: f64, duration: i64, interval: usize, seconds: std::ops::Range<i64>) -> Vec<Push> {
    let values = vec![("", (cores * duration as f64 * 1e9) as i64)];
    let push = |time: i64| Push { pod, time_ms: time * 1000, duration_ms: duration * 1000, values: values.clone() };
    seconds.step_by(interval).map(push).collect()
}

fn snapshot(pod: &'static str, time: i64, values: &[(&'static str, i64)]) -> Push {
    Push { pod, time_ms: time * 1000, duration_ms: 0, values: values.to_vec() }
}

fn process(pod: &str) -> Labels {
    Labels::from_pairs([("service_name", "shop"), ("pod", pod)])
}

fn read(type_id: &str, pushes: &[Push], seconds: i64, group_by: &[&str], step_ms: Option<i64>) -> ProfileAggregator {
    let range = TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + seconds * 1000)).unwrap();
    let steps = TimeSteps::new(range, step_ms);
    let mut coverage = Coverage::new(steps.push_summary_resolution_ms());
    for push in pushes {
        for (at, (handler, value)) in push.values.iter().enumerate() {
            let label = |name: &&str| {
                Some(if *name == "pod" { push.pod } else { handler }.to_owned()).filter(|it| !it.is_empty())
            };
            let mut summary = PushSummary::from_single_profile(START_MS + push.time_ms, push.duration_ms * 1_000_000);
            if at > 0 {
                summary.pushes = 0;
                summary.timed_pushes = 0;
                summary.duration_ns = 0;
            }
            let groups = vec![GroupTotals { group: group_by.iter().map(label).collect(), sums: vec![(0, *value)] }];
            let processes = vec![ProcessCoverage {
                labels: process(push.pod),
                sender: SenderKind::Process,
                summaries: vec![summary],
                groups,
                members: Vec::new(),
            }];
            coverage.merge(Coverage { processes, ..Coverage::new(steps.push_summary_resolution_ms()) });
        }
    }
    let mut sample_labels = SampleLabelNamesByService::default();
    sample_labels.insert("shop", "handler");
    let group_by = group_by.iter().map(|name| (*name).to_owned()).collect();
    ProfileAggregator::new(
        vec![coverage],
        ProfileAggregationParams {
            profile_type: ProfileType::parse(type_id).unwrap(),
            steps,
            group_by,
            sample_labels,
            machines: None,
        },
    )
}

fn cores(pushes: &[Push], seconds: i64) -> f64 {
    read(CPU, pushes, seconds, &[], None).total().value
}

#[track_caller]
fn assert_near(value: f64, expected: f64, part: f64) {
    assert!((value - expected).abs() <= expected.abs() * part + 1e-9, "{value} is not {expected}");
}

fn values(readings: &ProfileAggregator) -> Vec<(String, f64)> {
    let name =
        |group: &GroupByValues| group.iter().map(|value| value.as_deref().unwrap_or("-")).collect::<Vec<_>>().join(" ");
    readings
        .values_by_label_group()
        .iter()
        .map(|(group, reading)| (name(group), (reading.value * 1e6).round() / 1e6))
        .collect()
}

fn named(expected: &[(&str, f64)]) -> Vec<(String, f64)> {
    expected.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect()
}

fn kinds(readings: &ProfileAggregator) -> Vec<String> {
    readings.caveats().into_iter().map(|note| note.kind).collect()
}

/// Returns the pushes of processes with different push patterns. Each process uses one core for an hour.
fn rhythms() -> Vec<Vec<Push>> {
    vec![
        agent("10 s", 1.0, 10, 10, 3..3600),
        agent("15 s", 1.0, 15, 15, 14..3600),
        agent("60 s", 1.0, 60, 60, 41..3600),
        agent("scrape", 1.0, 10, 60, 52..3600),
        agent("rare scrape", 1.0, 30, 300, 200..3600),
        agent("import", 1.0, 900, 900, 0..3600),
        [agent("change", 1.0, 10, 10, 5..1805), agent("change", 1.0, 10, 60, 1805..3600)].concat(),
        [agent("restart", 1.0, 15, 15, 0..1500), agent("restart", 1.0, 15, 15, 1547..3600)].concat(),
    ]
}

#[test]
fn one_core_is_one_core_in_every_rhythm_range_and_step() {
    for pushes in rhythms() {
        for (seconds, step_ms) in [(3600, None), (3600, Some(1000)), (3600, Some(420_000)), (30 * 86_400, None)] {
            let readings = read(CPU, &pushes, seconds, &[], step_ms);
            let total = readings.total();
            assert_eq!((total.measure, &*total.text), (AggregationMethod::Rate, "1.00 cores"), "{}", pushes[0].pod);
            assert_eq!(total.profiles, pushes.len() as u64);
            for it in [total.value, total.per_process, total.processes] {
                assert_near(it, 1.0, 1e-9);
            }
            let series: Vec<f64> = readings.total_value_series().into_iter().flatten().collect();
            assert!(!series.is_empty());
            for value in series {
                assert_near(value, 1.0, 1e-9);
            }
            assert_eq!(readings.raw_sums_by_step().into_iter().flatten().sum::<i64>(), total.sum);
            assert_eq!(kinds(&readings), if seconds == 3600 { &[][..] } else { &["partial_coverage"] });
        }
    }
}

#[test]
fn processes_in_different_rhythms_add_up() {
    let readings = read(CPU, &rhythms().concat(), 3600, &["pod"], None);
    assert_near(readings.total().value, 8.0, 1e-9);
    let rounds = [1..2, 0..2, 0..4]
        .map(|some| read(CPU, &rhythms()[some].concat(), 3600, &[], Some(15_000)).steps_per_push_interval());
    assert_eq!(rounds, [1, 1, 4]);
    assert!(values(&readings).iter().all(|(_, cores)| *cores == 1.0), "{:?}", values(&readings));
    for value in readings.total_value_series() {
        assert_near(value.unwrap(), 8.0, 1e-9);
    }
}

#[test]
fn a_range_as_short_as_one_profile_has_all_pods() {
    let pushes = [agent("a", 1.0, 60, 60, 0..60), agent("b", 1.0, 60, 60, 20..60), agent("c", 1.0, 60, 60, 50..60)];
    assert_near(cores(&pushes.concat(), 60), 3.0, 1e-9);
    let with_upload = [agent("a", 1.0, 10, 10, 0..600), agent("upload", 1.0, 60, 60, 510..511)].concat();
    assert_near(cores(&with_upload, 600), 1.1, 1e-9);
}

#[test]
fn rows_share_one_denominator() {
    let pushes = [agent("old", 1.0, 10, 10, 0..900), agent("new", 2.0, 10, 10, 900..3600)].concat();
    let readings = read(CPU, &pushes, 3600, &["pod"], None);
    assert_eq!(values(&readings), named(&[("new", 1.5), ("old", 0.25)]));
    assert_near(readings.total().value, 1.75, 1e-9);
    let (_, old) = &readings.values_by_label_group()[1];
    assert_eq!((old.seconds, old.profiles, old.last_ms - old.first_ms), (900.0, 90, 890_000));
    assert_near(old.per_process, 1.0, 1e-9);
    assert_eq!(readings.value_series_for_group(&[Some("old".to_owned())]).iter().flatten().count(), 60);
    assert_near(cores(&[agent("a", 1.0, 10, 10, 0..10), agent("b", 1.0, 10, 10, 10..20)].concat(), 60), 1.0, 1e-9);
}

#[test]
fn a_pause_is_not_covered() {
    let pushes = [agent("a", 1.0, 10, 10, 0..600), agent("a", 3.0, 10, 10, 3000..3600)].concat();
    for seconds in [3600, 7 * 86_400] {
        let total = read(CPU, &pushes, seconds, &[], None).total();
        assert_eq!((total.seconds, &*total.text), (1200.0, "2.00 cores"));
    }
    let notes = read(CPU, &pushes, 3600, &[], None).caveats();
    assert_eq!(notes[0].text, "Profiles cover 20 min of the range of 1 h. The rate is for that time.");
}

#[test]
fn an_idle_process_counts_as_zero_and_each_scrape_weighs_the_same() {
    let mut pushes = agent("a", 1.0, 10, 10, 0..600);
    for push in pushes.iter_mut().filter(|push| push.time_ms % 60_000 != 0) {
        push.values[0].1 = 0;
    }
    assert_near(cores(&pushes, 600), 1.0 / 6.0, 1e-9);
    let scrapes = [0, 1, 2].map(|at| agent("a", 1.0 + at as f64, 10, 60, at * 60..at * 60 + 1));
    assert_near(cores(&scrapes.concat(), 180), 2.0, 1e-9);
}

#[test]
fn workers_with_the_same_labels_add_up() {
    for offsets in [[0, 0, 0, 0], [0, 1, 2, 3], [0, 2, 5, 7]] {
        let pushes = offsets.map(|offset| agent("a", 1.0, 10, 10, offset..3600)).concat();
        for step_ms in [None, Some(1000)] {
            let total = read(CPU, &pushes, 3600, &[], step_ms).total();
            assert_near(total.value, 4.0, 0.005);
            assert_near(total.per_process, 1.0, 0.005);
        }
    }
}

#[test]
fn profiles_without_a_duration_show_their_sum() {
    let file = snapshot("file", 100, &[("", 7_000_000_000)]);
    let alone = read(CPU, std::slice::from_ref(&file), 3600, &[], None);
    assert_eq!((alone.total().measure, &*alone.total().text), (AggregationMethod::Sum, "7.00s"));
    assert_eq!(alone.total_value_series().into_iter().flatten().collect::<Vec<_>>(), [7e9]);
    assert_eq!((kinds(&alone), alone.group_profiles_by_weight()[0].factor), (vec!["no_duration".to_owned()], 1.0));
    let mixed = read(CPU, &[agent("a", 1.0, 10, 10, 0..700), vec![file]].concat(), 700, &["pod"], None);
    let texts: Vec<String> = mixed.values_by_label_group().into_iter().map(|(_, reading)| reading.text).collect();
    assert_eq!((&*mixed.total().text, texts), ("1.01 cores", vec!["1.00 cores".to_owned(), "7.00s".to_owned()]));
    assert_eq!(kinds(&mixed), ["no_duration"]);
    let nothing = read(CPU, &[], 60, &["pod"], None);
    assert_eq!(
        (
            nothing.total().value,
            nothing.values_by_label_group().len(),
            nothing.group_profiles_by_weight().len(),
            kinds(&nothing).len()
        ),
        (0.0, 0, 0, 0)
    );
}

#[test]
fn a_state_that_is_absent_from_a_push_is_zero() {
    let mut pushes: Vec<Push> = (0..4).map(|at| snapshot("a", at * 15, &[("cart", 12)])).collect();
    pushes[0].values.push(("export", 40));
    let readings = read(HEAP, &pushes, 60, &["handler"], Some(15_000));
    assert_eq!(values(&readings), named(&[("cart", 12.0), ("export", 10.0)]));
    assert_eq!((readings.total().value, readings.total().measure), (22.0, AggregationMethod::Average));
    let export = readings.value_series_for_group(&[Some("export".to_owned())]);
    assert_eq!(export, [Some(40.0), Some(0.0), Some(0.0), Some(0.0), None]);
    pushes.push(snapshot("a", 60, &[("", 0)]));
    assert_eq!(values(&read(HEAP, &pushes, 60, &["handler"], None)), named(&[("cart", 9.6), ("export", 8.0)]));
}

#[test]
fn a_process_does_not_count_more_because_it_pushes_more_often() {
    let often = (0..60).map(|at| snapshot("a", at * 10, &[("", 100)]));
    let pushes: Vec<Push> = often.chain((0..10).map(|at| snapshot("b", at * 60 + 7, &[("", 400)]))).collect();
    let readings = read(HEAP, &pushes, 600, &["pod"], None);
    assert_eq!(values(&readings), named(&[("a", 100.0), ("b", 400.0)]));
    let total = readings.total();
    assert_eq!((total.value, total.together, total.processes), (250.0, 500.0, 2.0));
    for value in readings.total_value_series() {
        assert_near(value.unwrap(), 250.0, 1e-9);
    }
}

#[test]
fn many_agents_that_profile_all_the_time_need_one_query() {
    let pods = ["a", "b", "c", "d", "e", "f"].into_iter().zip(0..);
    let mut pushes: Vec<Push> =
        pods.flat_map(|(pod, at)| agent(pod, 0.2, 10 + at, 10 + at as usize, at..3600)).collect();
    for (at, push) in pushes.iter_mut().enumerate() {
        push.time_ms += at as i64 * 37 % 90;
    }
    pushes.remove(100);
    let readings = read(CPU, &pushes, 3600, &[], None);
    assert_near(readings.total().value, 1.2, 1e-9);
    assert_eq!(
        readings
            .group_profiles_by_weight()
            .iter()
            .map(|weight_group| weight_group.ranges.is_some())
            .collect::<Vec<_>>(),
        [false]
    );
}

/// Computes the value of some pushes from weight groups, in the same way as a table of functions does.
fn by_weight_groups(readings: &ProfileAggregator, pushes: &[Push]) -> f64 {
    let of_weight_group = |weight_group: ProfileWeightGroup| {
        let is_member = |push: &&Push| {
            let holds = |(from, to): &(i64, i64)| (*from..=*to).contains(&(START_MS + push.time_ms));
            let id = fingerprint_process(&process(push.pod));
            weight_group.ranges.as_ref().is_none_or(|all| all.get(&id).is_some_and(|ranges| ranges.iter().any(holds)))
        };
        pushes.iter().filter(is_member).map(|push| push.values[0].1 as f64).sum::<f64>() * weight_group.factor
    };
    readings.group_profiles_by_weight().into_iter().map(of_weight_group).sum()
}

#[test]
fn a_function_has_the_weight_of_its_own_profiles() {
    let all = rhythms();
    let readings = read(CPU, &all.concat(), 3600, &[], None);
    for pushes in &all {
        assert_near(by_weight_groups(&readings, pushes), 1.0, 0.03);
    }
    let few = read(CPU, &all[..4].concat(), 3600, &[], None);
    for pushes in &all[..4] {
        assert_near(by_weight_groups(&few, pushes), 1.0, 0.0005);
    }
    // A function that runs only after the change of interval.
    assert_near(by_weight_groups(&readings, &all[6][180..]), 0.5, 0.03);
}

#[test]
fn rates_have_the_unit_of_what_was_measured() {
    let unit = |id: &str| rate_unit_of(&ProfileType::parse(id).unwrap()).name;
    let ids = [CPU, "wall:cpu:nanoseconds::", "process_cpu:wall:nanoseconds::", "off_cpu:off_cpu:nanoseconds::"];
    assert_eq!(ids.map(unit), ["cores", "cores", "seconds/s", "seconds/s"]);
    assert_eq!(["memory:alloc_space:bytes::", "process_cpu:samples:count::"].map(unit), ["bytes/s", "count/s"]);
}

proptest! {
    #[test]
    fn groups_and_weight_groups_add_up_to_the_total(
        pushes in proptest::collection::vec((0_usize..3, 0_i64..3_000_000, 0_i64..4, any::<bool>(), 0_i64..1_000_000_000), 1..60),
        are_states in any::<bool>(),
        seconds in prop_oneof![Just(3000), Just(900_000)],
    ) {
        let push = |(pod, time_ms, duration, is_cart, value): (usize, i64, i64, bool, i64)| {
            let values = vec![(if is_cart { "cart" } else { "export" }, value)];
            Push { pod: ["a", "b", "c"][pod], time_ms, duration_ms: duration * 10_000, values }
        };
        let pushes: Vec<Push> = pushes.into_iter().map(push).collect();
        let readings = read(if are_states { HEAP } else { CPU }, &pushes, seconds, &["handler"], None);
        let total = readings.total();
        let groups = readings.values_by_label_group();
        prop_assert_eq!(total.sum, pushes.iter().map(|push| push.values[0].1).sum::<i64>());
        assert_near(by_weight_groups(&readings, &pushes), total.value, 1e-9);
        if groups.iter().all(|(_, group)| group.measure == total.measure) {
            assert_near(groups.iter().map(|(_, group)| group.value).sum(), total.value, 1e-9);
        }
        prop_assert!(readings.total_value_series().into_iter().flatten().all(f64::is_finite));
    }
}
