//! Exact series of one pod. The modules add stacks and peers, and the scorecard has the stories with noise.

mod control;
mod pods;

use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::topic::ProfileCategory;

use super::absence::SuppressionHints;
use super::cause::Cause;
use super::grid::{Grid, Measure, Pod, PodId};
use super::outage::find_stop;
use super::ranking::rank_verdicts;
use super::rise::{Reference, Rise};
use super::suspicion::History;
use super::verdict::{Symptom, Verdict};
use super::{HISTORY, RECENT};
use crate::finding::Finding;
use crate::overview::Badge;

/// Returns a grid with one function. `cost` takes the minute, which is -1 for the last one.
pub(super) fn draw_grid(category: ProfileCategory, cost: impl Fn(f64) -> f64) -> Grid {
    let totals: Vec<_> = (0..HISTORY).map(|minute| Some(cost(minute as f64 - HISTORY as f64))).collect();
    let functions = [("work".to_owned(), totals.clone())].into();
    let pod = Pod { functions, totals, is_profiled: vec![true; HISTORY], ..Pod::without_profiles(HISTORY) };
    Grid {
        span: TimeRange::half_open(0, HISTORY as i64 * MINUTE_MS),
        measure: Measure { kind: format!("{category:?}"), title: String::new(), category, unit: "count".to_owned() },
        is_state: category == ProfileCategory::Goroutines,
        is_from_machines: false,
        suppression_hints: SuppressionHints::default(),
        pods: [(PodId::default(), pod)].into(),
    }
}

fn test(today: Grid, lasting: usize) -> Option<Rise> {
    let suspicion = History { today, days: Vec::new(), lasting }.list_suspicions().pop()?;
    suspicion.functions.into_iter().map(|function| function.rise).next()
}

/// Returns for how many minutes a slightly uneven cost has been high.
fn find_rise(lasting: usize, factor: impl Fn(f64) -> f64) -> Option<usize> {
    let grid = draw_grid(ProfileCategory::Cpu, |minute| (1.0 + 0.02 * (minute * 7.0).rem_euclid(5.0)) * factor(minute));
    test(grid, lasting).map(|rise| HISTORY - rise.onset)
}

/// Returns for how many minutes a snapshot has climbed, and its size.
fn find_climb(size: impl Fn(f64) -> f64) -> Option<(usize, f64)> {
    let rise = test(draw_grid(ProfileCategory::Goroutines, size), RECENT)?;
    (rise.reference == Reference::Climb).then_some((HISTORY - rise.onset, rise.level))
}

fn step(minutes: f64, factor: f64) -> impl Fn(f64) -> f64 {
    move |minute| if minute >= -minutes { factor } else { 1.0 }
}

#[test]
fn spikes_and_new_levels_rise_and_noise_does_not() {
    assert_eq!(find_rise(RECENT, |_| 1.0), None);
    assert_eq!(find_rise(RECENT, step(1.0, 4.0)), None);
    assert_eq!(find_rise(1, step(1.0, 4.0)), Some(1));
    assert_eq!(find_rise(RECENT, step(20.0, 1.6)), Some(20));
}

#[test]
fn trouble_never_becomes_the_level_and_less_work_does() {
    assert_eq!(find_rise(RECENT, step(175.0, 3.0)), Some(175));
    assert_eq!(find_rise(RECENT, step(40.0, 0.3)), None);
    assert_eq!(find_rise(RECENT, |minute| 2.0 + minute / 400.0), None);
}

#[test]
fn only_a_deep_and_lasting_drop_is_a_fall() {
    let find = |grid: Grid| find_stop(&grid, &[], &[]).map(|it| (it.symptom, it.span.length_ms() / MINUTE_MS));
    let draw = |minutes, factor| draw_grid(ProfileCategory::Cpu, step(minutes, factor));
    assert_eq!(find(draw(20.0, 0.02)), Some((Symptom::Fall, 20)));
    assert_eq!(find(draw(1.0, 0.05)), None);
    assert_eq!(find(draw(40.0, 0.3)), None);
    let after_job = draw_grid(ProfileCategory::Cpu, |minute| if (-60.0..-20.0).contains(&minute) { 2.0 } else { 0.1 });
    assert_eq!(find(after_job), None);
}

#[test]
fn a_recovery_is_not_a_fall() {
    let with_incident = |minute: f64| if (-50.0..-20.0).contains(&minute) { 1500.0 } else { 100.0 };
    assert!(find_stop(&draw_grid(ProfileCategory::Cpu, with_incident), &[], &[]).is_none());
}

#[test]
fn a_climb_counts_only_once_it_has_reached_the_least_change() {
    let grow_by = |size: f64| move |minute: f64| 10.0 + size * (minute + 16.0).max(0.0) / 15.0;
    assert_eq!(find_climb(grow_by(48.0)), None);
    assert!(find_climb(grow_by(100.0)).is_some());
}

#[test]
fn what_began_first_or_is_held_leads() {
    let fault = |category, function: &str, minutes: usize| Verdict {
        cause: Cause { function: function.to_owned(), is_collector: function == "collect", ..Cause::default() },
        ..Verdict::new(Symptom::Rise, &draw_grid(category, |_| 1.0), HISTORY - minutes)
    };
    let lead = |faults: [Verdict; 2]| rank_verdicts(faults.into(), &[]).remove(0).cause.function;
    assert_eq!(
        lead([fault(ProfileCategory::Cpu, "collect", 9), fault(ProfileCategory::Goroutines, "lock", 8)]),
        "lock"
    );
    assert_eq!(lead([fault(ProfileCategory::Cpu, "scan", 9), fault(ProfileCategory::Memory, "keep", 8)]), "keep");
    assert_eq!(lead([fault(ProfileCategory::Cpu, "retry", 5), fault(ProfileCategory::Waiting, "query", 20)]), "query");
    assert_eq!(
        lead([fault(ProfileCategory::Waiting, "query", 8), fault(ProfileCategory::Memory, "buffer", 8)]),
        "query"
    );
}

#[test]
fn a_service_with_long_profiles_is_silent_only_when_the_next_one_is_overdue() {
    let find = |silent_minutes: usize| {
        let mut grid = draw_grid(ProfileCategory::Cpu, |_| 1.0);
        let pod = grid.pods.get_mut(&PodId::default()).unwrap();
        let end = HISTORY - silent_minutes;
        for minute in 0..HISTORY {
            pod.is_profiled[minute] = minute < end;
            pod.totals[minute] = (minute < end && (end - minute).is_multiple_of(10)).then_some(1.0);
        }
        find_stop(&grid, &[], &[]).map(|verdict| verdict.symptom)
    };
    assert_eq!(find(10), None);
    assert_eq!(find(12), Some(Symptom::Silence));
}

#[test]
fn only_a_steady_rise_is_a_climb() {
    assert!(find_climb(|minute| 500.0 + 2.0 * minute).is_some_and(|(minutes, size)| minutes > 160 && size == 498.0));
    assert_eq!(find_climb(|minute| if minute < -20.0 { 20.0 } else { 90.0 }), None);
    assert_eq!(find_climb(|minute| 2000.0 + minute), None);
    assert_eq!(find_climb(|minute| 200.0 - 180.0 * (-(minute + 60.0).max(0.0) / 20.0).exp()), None);
}

#[test]
fn a_climb_of_fifteen_minutes_has_its_newest_size() {
    let (minutes, size) = find_climb(|minute| 250.0 + 40.0 * (minute + 16.0).max(0.0)).unwrap();
    assert!((15..=17).contains(&minutes), "{minutes} minutes");
    assert_eq!(size, 850.0);
}

#[test]
fn a_heap_that_saws_neither_climbs_nor_rises() {
    for period in [3, 7, 13, 20, 35] {
        for phase in 0..period {
            let size = |minute: f64| 200.0 + 600.0 * ((minute + f64::from(phase)) / f64::from(period)).rem_euclid(1.0);
            assert_eq!(
                test(draw_grid(ProfileCategory::Goroutines, size), RECENT),
                None,
                "period {period}, phase {phase}"
            );
        }
    }
}

#[test]
fn a_mark_is_the_first_verdict_that_goes_on_and_faults_come_first() {
    let verdict = |symptom, category, function: &str| Verdict {
        cause: Cause { function: function.to_owned(), ..Cause::default() },
        ..Verdict::new(symptom, &draw_grid(category, |_| 1.0), 0)
    };
    let badge = |verdicts: &[&Verdict], findings: &[Finding]| {
        let ranked = rank_verdicts(verdicts.iter().copied().cloned().collect(), &[]);
        Badge::choose("shop", &ranked, findings).map(|(badge, _)| (badge.kind, badge.is_fault))
    };
    let work = verdict(Symptom::MoreWork { is_even: true }, ProfileCategory::Cpu, "");
    let rise = verdict(Symptom::Rise, ProfileCategory::Cpu, "loop");
    let ended = Verdict { is_ongoing: false, ..rise.clone() };
    let waiting = verdict(Symptom::Rise, ProfileCategory::Waiting, "lock");
    let finding = [Finding { function: "loop".to_owned(), ..Finding::default() }];
    assert_eq!(badge(&[&ended], &[]), None);
    assert_eq!(badge(&[&ended, &work], &[]), Some(("work".to_owned(), false)));
    assert_eq!(badge(&[&work, &rise, &waiting], &[]), Some(("rise".to_owned(), true)));
    assert_eq!(badge(&[&rise, &waiting], &finding), Some(("waiting".to_owned(), true)));
    assert_eq!(badge(&[&work, &rise], &finding), Some(("rise".to_owned(), true)));
}
