//! Pods that stop, die or restart. A life has one character for each of its last minutes, and was like the first of them before that.

use super::*;
use crate::finding::Harm;
use crate::incident::restarts::RestartSigns;

/// `#` is a minute of work, `_` an idle one, `-` one with a little work, `R` one with a new process, `F` one with a full heap,
/// and a space one without profiles.
fn draw_pods(lives: &[&str]) -> Grid {
    let draw = |(number, life): (usize, &&str)| {
        let mut pod = Pod::without_profiles(HISTORY);
        for (minute, sign) in (life[..1].repeat(HISTORY - life.len()) + life).chars().enumerate() {
            pod.is_profiled[minute] = sign != ' ';
            pod.totals[minute] = match sign {
                ' ' => None,
                '_' => Some(10.0),
                '-' => Some(60.0),
                _ => Some(300.0),
            };
            pod.gaps[minute].is_new_process = sign == 'R';
            pod.gaps[minute].is_heap_full = sign == 'F';
        }
        (PodId { name: format!("pod-{number}"), ..PodId::default() }, pod)
    };
    let mut grid =
        Grid { pods: lives.iter().enumerate().map(draw).collect(), ..draw_grid(ProfileCategory::Cpu, |_| 0.0) };
    grid.mark_stopped_pods();
    grid
}

#[test]
fn a_pod_has_stopped_if_it_alone_falls_idle_after_steady_work() {
    let find = |lives: &[&str]| draw_pods(lives).describe_idle_pods().pop().map(|it| it.pods.concat());
    assert_eq!(find(&["#", "#", "#____"]).as_deref(), Some("pod-2"));
    assert_eq!(find(&["#", "#", "#-__"]).as_deref(), Some("pod-2"), "it stopped within a minute");
    assert_eq!(find(&["#", "#", "#__"]), None, "too short");
    assert_eq!(find(&["#____", "#____"]), None, "the whole service");
    assert_eq!(find(&["_####", "#____"]), None, "a new leader");
    assert_eq!(find(&["#", "#___#####____"]), None, "a worker between two tasks");
}

#[test]
fn a_pod_is_dead_until_it_is_replaced() {
    let find = |lives: &[&str]| draw_pods(lives).list_dead_pods(0).concat();
    assert_eq!(find(&["#", "#     "]), "pod-1");
    assert_eq!(find(&["#", "#     ", " ###"]), "");
    assert_eq!(find(&["#", "#                    "]), "", "removed on purpose");
}

#[test]
fn restarts_are_a_loop_from_the_third_on_and_until_the_next_is_overdue() {
    let find = |life: &str| {
        let Symptom::Breaks(restarts) = RestartSigns::new(&draw_pods(&[life])).list_restarts().pop()?.symptom else {
            return None;
        };
        Some((restarts.count, restarts.are_certain))
    };
    assert_eq!(find("#R###R###R#"), Some((3, true)));
    assert_eq!(find("# ### ##"), Some((2, false)));
    assert_eq!(find("#R###R#"), None, "a deploy and its rollback");
    assert_eq!(find("#R##R##R####################"), None, "calm again");
    assert_eq!(find("#RRR#####"), None, "it has outlived its predecessors by far");
    assert_eq!(find("#RRR     "), Some((3, true)), "it awaits its next start");
}

#[test]
fn one_restart_is_enough_after_a_full_heap() {
    let find = |life: &str| RestartSigns::new(&draw_pods(&[life])).list_restarts().pop().map(|it| it.describe());
    assert!(find("#FR#").unwrap().contains("memory ran out"));
    assert!(find("#F  R#").unwrap().contains("memory ran out"));
    assert_eq!(find("#F###R#"), None, "the heap had room again");
    assert_eq!(find("#F##"), None);
}

#[test]
fn the_kind_that_has_seen_most_processes_counts_them() {
    let main = &draw_pods(&["#    R"]);
    let restarts = RestartSigns { others: &[draw_pods(&["#RRRRR"])], ..RestartSigns::new(main) }.list_restarts();
    assert!(restarts[0].describe().contains("restarted 5 times"), "{restarts:?}");
}

#[test]
fn a_profiler_of_a_machine_shows_restarts_only_by_new_containers() {
    let find = |life: &str| {
        let main = &Grid { is_from_machines: true, ..draw_pods(&[life]) };
        let verdict = RestartSigns::new(main).list_restarts().pop().filter(|_| main.has_gaps())?;
        Some(verdict.harm)
    };
    assert_eq!(find("#  ##  ##  #"), None, "idle now and then");
    assert_eq!(find(" #R R  R  "), Some(Some(Harm::Restarts)), "dying from its start");
}

#[test]
fn the_heaps_of_another_agent_show_the_gaps_that_a_profiler_of_a_machine_cannot() {
    let main = &Grid { is_from_machines: true, ..draw_pods(&["#  ##  ##"]) };
    let find =
        |heaps: &str| RestartSigns { others: &[draw_pods(&[heaps])], ..RestartSigns::new(main) }.list_restarts().pop();
    assert!(find("#").is_none());
    assert!(find("#  ##  ##").is_some());
}

#[test]
fn a_gap_is_no_fault_if_sampling_a_job_or_an_idle_sdk_explains_it() {
    let find = |life: &str, suppression_hints: SuppressionHints| {
        let main = &Grid { suppression_hints, ..draw_pods(&[life]) };
        RestartSigns::new(main).list_restarts().pop().or_else(|| find_stop(main, &[], &[])).map(|it| it.describe())
    };
    let [interrupted, silent] = ["#  ##  ##", "#     "];
    let sampled = SuppressionHints { dropped_share: 0.5, ..SuppressionHints::default() };
    let skipping = SuppressionHints { skips_idle_time: true, ..SuppressionHints::default() };
    for life in [interrupted, silent] {
        assert!(find(life, SuppressionHints::default()).is_some());
        assert_eq!(find(life, sampled), None);
        assert!(find(life, skipping).unwrap().contains("may only be idle"));
    }
    assert!(find(&format!("#{:20}", ""), sampled).is_some(), "too long for chance");
    assert_eq!(find(silent, SuppressionHints { is_job: true, ..SuppressionHints::default() }), None);
}

#[test]
fn gaps_count_only_since_the_server_has_listened() {
    let find = |life: &str, minutes_ago: usize| {
        let main = &draw_pods(&[life]);
        let listening_since_ms = Some((HISTORY - minutes_ago) as i64 * MINUTE_MS + 1);
        RestartSigns { listening_since_ms, ..RestartSigns::new(main) }.list_restarts().pop().is_some()
    };
    assert!(!find("# #### ####", 4));
    assert!(find("# #### ## ## #", 8));
    assert!(find("#R###R###R#", 1), "new ids are restarts in any case");
}

#[test]
fn a_service_that_was_shut_down_is_not_reported_again_on_the_next_day() {
    let find = |yesterday: &str| find_stop(&draw_pods(&[]), &[], &[yesterday, "#", "#"].map(|life| draw_pods(&[life])));
    assert!(find("#").is_some());
    assert!(find("#          ").is_none());
}
