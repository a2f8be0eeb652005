//! Each pod is drawn as its last ten minutes: a digit is the cost of the blamed function, and a dot is a minute without profiles.

use flamelake_model::TimeRange;
use flamelake_readings::topic::ProfileCategory;

use super::*;
use crate::incident::absence::SuppressionHints;
use crate::incident::cause::Cause;
use crate::incident::grid::{Measure, PodId};
use crate::incident::verdict::Restarts;

const RECOVERED: RecoveryStatus = RecoveryStatus::Over(Ending::Recovered);
const GONE: RecoveryStatus = RecoveryStatus::Over(Ending::PodsGone);
const NORMAL: RecoveryStatus = RecoveryStatus::Over(Ending::NewNormal);

fn draw(pods: &[&str]) -> Grid {
    let to_pod = |(number, minutes): (usize, &&str)| {
        let costs: Vec<_> = minutes.chars().map(|cost| cost.to_digit(10).map(f64::from)).collect();
        let pod = Pod {
            is_profiled: costs.iter().map(Option::is_some).collect(),
            functions: [("spin".to_owned(), costs.clone())].into(),
            totals: costs,
            ..Pod::without_profiles(10)
        };
        (PodId { name: number.to_string(), ..PodId::default() }, pod)
    };
    let category = ProfileCategory::Cpu;
    Grid {
        span: TimeRange::half_open(-RECOVERY_WINDOW_MS, 0),
        measure: Measure { kind: "cpu".to_owned(), title: "CPU".to_owned(), category, unit: "cores".to_owned() },
        is_state: false,
        is_from_machines: false,
        suppression_hints: SuppressionHints::default(),
        pods: pods.iter().enumerate().map(to_pod).collect(),
    }
}

fn report(symptom: Symptom, before: f64, now: f64) -> Verdict {
    Verdict { before, now, cause: Cause::from_own_function("spin"), ..Verdict::new(symptom, &draw(&[]), 0) }
}

/// Judges `pods`, some `minutes` after the detector's last report.
fn judge(verdict: &Verdict, minutes: i64, pods: &[&str]) -> RecoveryStatus {
    let recent = RecentProfiles {
        until_ms: minutes * MINUTE_MS,
        grid: Some(&draw(pods)),
        is_service_heard: pods.iter().any(|pod| !pod.ends_with("..")),
        is_tenant_heard: true,
    };
    RecoveryTest::new(verdict).judge(&Finding { trouble: verdict.trouble_kind(), ..Finding::default() }, recent)
}

#[test]
fn a_rise_lasts_until_every_pod_has_recovered_or_a_day_has_passed() {
    let rise = report(Symptom::Rise, 1.0, 9.0);
    assert_eq!(judge(&rise, 5, &["9999999991"]), RECOVERED);
    assert_eq!(judge(&rise, 5, &["9999999991", "9999999999"]), RecoveryStatus::Lasts);
    assert_eq!(judge(&rise, 200, &["9999999991"]), RecoveryStatus::Lasts);
    assert_eq!(judge(&rise, 200, &["9999999111"]), RECOVERED);
    assert_eq!(judge(&rise, 1440, &["9999999999"]), NORMAL);
    assert_eq!(judge(&report(Symptom::Climb, 1.0, 9.0), 30, &["9999999999"]), NORMAL);
}

#[test]
fn missing_profiles_are_no_recovery() {
    let rise = report(Symptom::Rise, 1.0, 9.0);
    assert_eq!(judge(&rise, 5, &["99999....."]), RecoveryStatus::Unknown);
    assert_eq!(judge(&rise, 180, &[]), GONE);
    let of_one = Verdict { pods: vec!["0".to_owned()], ..rise.clone() };
    assert_eq!(judge(&of_one, 5, &["99999.....", ".....11111"]), GONE);
    assert_eq!(judge(&Verdict { is_from_machines: true, ..rise }, 5, &["99999....."]), RECOVERED);
}

#[test]
fn an_outage_lasts_until_the_service_works() {
    let silence = report(Symptom::Silence, 9.0, 0.0);
    assert_eq!(judge(&silence, 600, &[]), RecoveryStatus::Lasts);
    assert_eq!(judge(&silence, 600, &[".........9"]), RECOVERED);
    assert_eq!(judge(&silence, 1440, &[]), NORMAL);
    let fall = report(Symptom::Fall, 9.0, 0.0);
    assert_eq!(judge(&fall, 60, &["0000000001"]), RecoveryStatus::Lasts);
    assert_eq!(judge(&fall, 60, &["0000000005"]), RECOVERED);
    let restarts = report(Symptom::Breaks(Restarts { count: 3, are_certain: true, is_out_of_memory: false }), 0.0, 0.0);
    assert_eq!(judge(&restarts, 600, &["1...1....1"]), RecoveryStatus::Lasts);
    assert_eq!(judge(&restarts, 600, &["..11111111"]), RECOVERED);
}

#[test]
fn a_trouble_that_got_worse_keeps_its_first_goal() {
    let mut test = RecoveryTest::new(&report(Symptom::Rise, 3.0, 9.0));
    test.keep_stricter_goal(&RecoveryTest::new(&report(Symptom::Rise, 1.0, 3.0)));
    assert_eq!(test.goal, Goal::Below(2.0));
}

#[test]
fn the_end_is_when_the_profiles_recovered() {
    let minutes_ago = |verdict: &Verdict, pods: &[&str], ending| {
        let grid = draw(pods);
        let recent = RecentProfiles { until_ms: 0, grid: Some(&grid), is_service_heard: true, is_tenant_heard: true };
        let incident = Finding { since_ms: -HOUR_MS, seen_ms: -MINUTE_MS, ..Finding::default() };
        -RecoveryTest::new(verdict).find_end_ms(&incident, recent, ending) / MINUTE_MS
    };
    let rise = report(Symptom::Rise, 1.0, 9.0);
    assert_eq!(minutes_ago(&rise, &["9999111111", "9999999111"], Ending::Recovered), 3);
    assert_eq!(minutes_ago(&rise, &["1111111111"], Ending::Recovered), 10);
    assert_eq!(minutes_ago(&rise, &["99999....."], Ending::PodsGone), 5);
    assert_eq!(minutes_ago(&rise, &["9999999999"], Ending::NewNormal), 0);
    assert_eq!(minutes_ago(&report(Symptom::Silence, 9.0, 0.0), &["9......99."], Ending::Recovered), 3);
    assert_eq!(minutes_ago(&report(Symptom::Fall, 9.0, 0.0), &["0000000055"], Ending::Recovered), 2);
    // A quick restart leaves no minute without profiles.
    let restarts = report(Symptom::Breaks(Restarts { count: 3, are_certain: true, is_out_of_memory: false }), 0.0, 0.0);
    for minutes in [4, 25] {
        let restarts = Verdict { last_break_ms: Some(-minutes * MINUTE_MS), ..restarts.clone() };
        assert_eq!(minutes_ago(&restarts, &["1111111111"], Ending::Recovered), minutes);
    }
}
