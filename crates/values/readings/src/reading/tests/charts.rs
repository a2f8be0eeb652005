//! Tests the behaviour that the web UI's charts and totals rely on: late profiles, refreshes, unfinished steps, pauses
//! and uploaded files.

use super::*;
use crate::totals::{FilteredProfileAggregates, SampleFilterOutcome};

/// A process at half a core, whose profiles each begin a little later than their interval says.
fn drifting(interval: i64, seconds: i64) -> Vec<Push> {
    let mut pushes = agent("a", 0.5, interval, interval as usize, 0..seconds);
    for push in &mut pushes {
        push.time_ms = push.time_ms * 1007 / 1000 + 300;
    }
    pushes.retain(|push| push.time_ms < seconds * 1000);
    pushes
}

/// Files of 30 s with one core each, which were recorded at these seconds.
fn files(seconds: &[i64]) -> Vec<Push> {
    seconds.iter().flat_map(|second| agent("a", 1.0, 30, 30, *second..second + 1)).collect()
}

fn total(pushes: &[Push], seconds: i64) -> AggregatedProfileValue {
    read(CPU, pushes, seconds, &[], None).total()
}

#[test]
fn steps_are_flat_where_the_load_is() {
    for interval in [15, 60, 120] {
        let series = read(CPU, &drifting(interval, 3600), 3600, &[], Some(15_000)).total_value_series();
        assert!(series.iter().flatten().count() >= 239, "{interval} s: {series:?}");
        for value in series.into_iter().flatten() {
            assert_near(value, 0.5, 0.01);
        }
    }
}

#[test]
fn steps_of_the_past_are_the_same_after_a_refresh() {
    let mut pushes = drifting(15, 3600);
    for (push, at) in pushes.iter_mut().zip(1..) {
        push.values[0].1 += at % 7 * 100_000_000;
    }
    let series_at = |now: i64| {
        let known: Vec<Push> = pushes.iter().filter(|push| push.time_ms <= now * 1000).cloned().collect();
        read(CPU, &known, now, &[], Some(15_000)).total_value_series()
    };
    let first = series_at(3000);
    let second = series_at(3037);
    for (before, after) in first[..first.len() - 3].iter().zip(second) {
        assert_near(after.unwrap(), before.unwrap(), 1e-9);
    }
}

#[test]
fn a_step_that_is_not_over_counts_for_its_time_so_far() {
    let series = read(CPU, &drifting(15, 3985), 4000, &[], Some(900_000)).total_value_series();
    assert_eq!(series.len(), 5);
    assert_near(series[4].unwrap(), 0.5, 0.01);
}

#[test]
fn steps_without_profiles_have_no_value() {
    let pushes = [agent("a", 0.5, 15, 15, 0..120), agent("a", 0.5, 15, 15, 480..600)].concat();
    let series = read(CPU, &pushes, 599, &[], Some(60_000)).total_value_series();
    let minutes: Vec<usize> = (0..series.len()).filter(|minute| series[*minute].is_some()).collect();
    assert_eq!(minutes, [0, 1, 8, 9]);
}

#[test]
fn a_single_profile_shows_its_own_rate_at_its_own_time() {
    for (seconds, step_ms) in [(900, 15_000), (3600, 15_000), (86_400, 600_000)] {
        let readings = read(CPU, &files(&[seconds - 300]), seconds, &[], Some(step_ms));
        let total = readings.total();
        assert_eq!(
            (&*total.text, total.seconds, total.first_ms),
            ("1.00 cores", 30.0, START_MS + (seconds - 300) * 1000)
        );
        let steps = readings.timestamps().into_iter().zip(readings.total_value_series());
        let points: Vec<(i64, f64)> = steps.filter_map(|(time_ms, value)| Some((time_ms, value?))).collect();
        assert!(!points.is_empty());
        for (time_ms, value) in points {
            assert_near(value, 1.0, 1e-9);
            assert!((time_ms - total.first_ms).abs() <= step_ms, "{time_ms}");
        }
    }
}

#[test]
fn each_process_has_its_own_interval_also_if_it_just_began() {
    let scrapes = [0, 60, 121, 180].map(|second| agent("a", 1.0, 10, 10, second..second + 1)).concat();
    assert_near(total(&scrapes, 600).seconds, 240.0, 0.01);
    let two = total(&[agent("a", 1.0, 15, 15, 0..31), agent("b", 1.0, 15, 15, 4..50)].concat(), 600);
    assert_near(two.per_process, 1.0, 1e-9);
    assert_near(two.seconds, 64.0, 1e-9);
}

#[test]
fn uploaded_files_have_their_own_rate() {
    assert_eq!([files(&[0]), files(&[0, 420])].map(|pushes| total(&pushes, 3600).seconds), [30.0, 60.0]);
    for seconds in [&[0][..], &[0, 420], &[0, 420, 1200]] {
        assert_near(total(&files(seconds), 3600).value, 1.0, 1e-9);
    }
}

#[test]
fn a_state_is_the_average_of_its_profiles_however_many_there_are() {
    let pushes = [0, 10, 20, 1000, 2000, 2010].map(|second| snapshot("a", second, &[("", 100)]));
    let total = read(HEAP, &pushes, 3000, &[], None).total();
    assert_eq!((total.sum, total.profiles, &*total.value_unit), (600, 6, "bytes"));
    assert_near(total.value, 100.0, 1e-9);
}

#[test]
fn a_rate_is_over_the_time_that_had_profiles() {
    assert_near(cores(&agent("a", 0.5, 10, 10, 0..480), 480), 0.5, 1e-9);
    // A release that ran only in the last quarter of the range still shows its full rate, not a quarter of it.
    assert_near(cores(&agent("a", 0.5, 10, 10, 360..480), 480), 0.5, 1e-9);
    // A pause does not count as profiled time, but the gaps between regular scrapes do.
    assert_eq!(total(&[agent("a", 1.0, 10, 10, 0..30), agent("a", 1.0, 10, 10, 390..410)].concat(), 480).seconds, 50.0);
    assert_eq!(total(&agent("a", 1.0, 10, 40, 0..480), 480).seconds, 480.0);
}

#[test]
fn a_profile_without_a_time_is_a_sum() {
    let total = total(&[snapshot("a", 5, &[("", 30_000_000_000)])], 48);
    assert_eq!(
        (total.measure, total.sum, total.value, total.seconds),
        (AggregationMethod::Sum, 30_000_000_000, 30e9, 0.0)
    );
    assert_eq!((&*total.value_unit, total.first_ms, total.last_ms), ("nanoseconds", START_MS + 5000, START_MS + 5000));
}

#[test]
fn few_profiles_have_their_rate_wherever_the_range_cuts_them() {
    let pushes = [agent("a", 0.5, 15, 15, 0..60), agent("b", 0.5, 15, 15, 4..60)].concat();
    for (from, until) in [(1, 16), (2, 18), (0, 14), (3, 40)] {
        let mut inside = pushes.clone();
        inside.retain(|push| (from * 1000..=until * 1000).contains(&push.time_ms));
        for push in &mut inside {
            push.time_ms -= from * 1000;
        }
        assert_near(cores(&inside, until - from), 1.0, 1e-9);
    }
    // A pause adds no profiled time, and a slightly late profile is not mistaken for a pause.
    let late = total(&[1, 62, 900].map(|second| agent("a", 1.0, 60, 60, second..second + 1)).concat(), 86_400);
    assert_near(late.value, 1.0, 1e-9);
    assert_near(late.seconds, 181.0, 0.01);
}

#[test]
fn types_become_rates_where_they_add_up() {
    let text = |id: &str, cores: f64| read(id, &agent("a", cores, 15, 15, 0..15), 60, &[], None).total().text;
    assert_eq!(
        [text(CPU, 2.0), text("block:delay:nanoseconds:contentions:count", 0.2)],
        ["2.00 cores", "0.200 threads waiting"]
    );
    assert_eq!(read(HEAP, &agent("a", 1.0, 15, 15, 0..15), 60, &[], None).total().measure, AggregationMethod::Average);
}

#[test]
fn each_value_holds_until_the_next_one() {
    let pushes = [agent("a", 0.5, 60, 60, 0..1), agent("a", 1.0, 60, 60, 60..61)].concat();
    let series = read(CPU, &pushes, 119, &[], Some(15_000)).total_value_series();
    assert_eq!(series.len(), 8);
    for (value, cores) in series.into_iter().zip([[0.5; 4], [1.0; 4]].concat()) {
        assert_near(value.unwrap(), cores, 1e-9);
    }
}

#[test]
fn a_total_of_nothing_is_nothing() {
    let total = total(&[], 48);
    assert_eq!((total.sum, total.profiles, total.value), (0, 0, 0.0));
}

/// Returns the value of each minute, rounded to two decimals.
fn round_minutes(series: Vec<Option<f64>>) -> Vec<Option<f64>> {
    series.into_iter().map(|value| Some((value? * 100.0).round() / 100.0)).collect()
}

#[test]
fn the_cost_per_process_is_flat_during_a_rollout() {
    let old = [("a", 240), ("b", 360), ("c", 480)].map(|(pod, end)| agent(pod, 2.2, 15, 15, 0..end)).concat();
    let readings = read(CPU, &old, 599, &[], Some(60_000));
    let totals = FilteredProfileAggregates { readings, samples: SampleFilterOutcome::All };
    let together = round_minutes(totals.unbroken_values_by_time_step(None));
    assert_eq!(together[3..9], [Some(6.6), Some(4.4), Some(4.4), Some(2.2), Some(2.2), None]);
    let each = round_minutes(totals.per_process_values_by_time_step());
    assert_eq!(each, [vec![Some(2.2); 8], vec![None; 2]].concat());
}

#[test]
fn a_process_that_keeps_dying_counts_only_while_it_runs() {
    let steady = |pod, end| agent(pod, 1.0, 15, 15, 0..end);
    let dying = |pod| agent(pod, 1.0, 15, 300, 900..2400);
    let minutes = |pushes: &[Push]| round_minutes(read(CPU, pushes, 2399, &[], Some(60_000)).total_value_series());

    let alone = minutes(&[steady("a", 600), dying("a")].concat());
    assert_eq!(alone[20..26], [Some(1.0), None, None, None, None, Some(1.0)]);

    // This pod has never been healthy, but its peer shows how their agent pushes.
    let with_peer = [steady("a", 2400), dying("b")].concat();
    assert_eq!(minutes(&with_peer)[20..26], [1.25, 1.0, 1.0, 1.0, 1.0, 1.25].map(Some));
    assert_near(total(&with_peer, 2399).value, 1.0 + 75.0 / 2400.0, 0.001);
}

#[test]
fn a_process_that_is_profiled_seldom_on_purpose_counts_all_the_time() {
    let seldom = |duration| agent("b", 1.0, duration, 300, 0..2400);
    for (pushes, cores) in [
        (seldom(15), 1.0),
        ([agent("a", 1.0, 15, 15, 0..2400), seldom(10)].concat(), 2.0),
        ([agent("a", 1.0, 10, 60, 0..2400), seldom(10)].concat(), 2.0),
        ([agent("b", 1.0, 10, 10, 0..600), agent("b", 1.0, 30, 300, 600..2400)].concat(), 1.0),
    ] {
        assert_eq!(round_minutes(read(CPU, &pushes, 2399, &[], Some(60_000)).total_value_series()), [Some(cores); 40]);
    }
}
