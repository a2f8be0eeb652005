//! Rankings of made-up stacks. The scorecard has the recordings of real programs.

use std::collections::BTreeMap;

use flamelake_model::{MINUTE_MS, TimeRange};

use super::*;
use crate::incident::grid::{Grid, Pod, PodId};
use crate::incident::stacks::PodIntervalStacks;
use crate::incident::tests::draw_grid;

const SERVE: &str = "net/http.serverHandler.ServeHTTP";
/// The alert fires in minute 0, and is answered two minutes later.
const WINDOW: ChangeWindow = ChangeWindow { since_ms: 60 * MINUTE_MS, until_ms: 62 * MINUTE_MS };
const MINUTES: usize = 62;

/// Folded stacks with their costs.
type Stacks = Vec<(String, f64)>;
/// Returns the stacks of a pod in a minute, or `None` if it sends nothing.
type Story<'a> = &'a dyn Fn(usize, i64) -> Option<Stacks>;

/// Returns four slightly uneven handlers at some multiple of their usual traffic, and further stacks in requests.
fn serve(minute: i64, traffic: f64, further: &[(&str, f64)]) -> Option<Stacks> {
    let noise = |site: i64| 1.0 + 0.03 * (minute * 7 + site).rem_euclid(5) as f64;
    let usual = (0..24).map(|site| (format!("main.handler{};lib.step{site}", site % 4), 0.02 * traffic * noise(site)));
    let further = further.iter().filter(|(_, cost)| *cost > 0.0).map(|(stack, cost)| ((*stack).to_owned(), *cost));
    Some(usual.chain(further).map(|(stack, cost)| (format!("{SERVE};{stack}"), cost)).collect())
}

fn since(onset: i64, minute: i64, cost: f64) -> f64 {
    if minute >= onset { cost } else { 0.0 }
}

fn draw_pod(story: impl Fn(i64) -> Option<Stacks>) -> Pod {
    let minutes: Vec<_> = (0..MINUTES).map(|at| story(at as i64 - 60)).collect();
    let mut pod = Pod::without_profiles(MINUTES);
    pod.totals = minutes.iter().map(|stacks| Some(stacks.as_ref()?.iter().map(|(_, cost)| cost).sum())).collect();
    pod.is_profiled = minutes.iter().map(Option::is_some).collect();
    let zeros: Vec<_> = pod.totals.iter().map(|total| total.and(Some(0.0))).collect();
    for (at, stacks) in minutes.iter().enumerate() {
        for (stack, cost) in stacks.iter().flatten() {
            for name in stack.split(';') {
                let costs = pod.functions.entry(name.to_owned()).or_insert_with(|| zeros.clone());
                *costs[at].as_mut().unwrap() += cost;
            }
        }
    }
    pod
}

fn name_pod(number: usize) -> PodId {
    PodId { name: format!("pod-{number}"), ..PodId::default() }
}

fn draw_service(category: ProfileCategory, pods: usize, story: Story<'_>) -> Grid {
    let mut grid = draw_grid(category, |_| 0.0);
    let (title, unit) = if category == ProfileCategory::Cpu { ("CPU", "cores") } else { ("Waits", "seconds/s") };
    (grid.measure.title, grid.measure.unit) = (title.to_owned(), unit.to_owned());
    grid.span = WINDOW.span();
    grid.pods = (0..pods).map(|pod| (name_pod(pod), draw_pod(|minute| story(pod, minute)))).collect::<BTreeMap<_, _>>();
    grid
}

fn read_stacks(story: Story<'_>, pods: &[usize], span: TimeRange, total: f64) -> PodIntervalStacks {
    let mut read = PodIntervalStacks { total, ..PodIntervalStacks::default() };
    for minute in span.from_ms / MINUTE_MS..span.until_ms / MINUTE_MS {
        for (stack, cost) in pods.iter().filter_map(|pod| story(*pod, minute - 60)).flatten() {
            read.tree.add(stack.split(';'), (1e6 * cost) as i64);
        }
    }
    let names = || read.tree.names().map(str::to_owned);
    let own = names().filter(|name| name.starts_with("main.")).collect();
    let libraries = names().filter(|name| name.starts_with("lib.")).collect();
    PodIntervalStacks { own, libraries, ..read }
}

fn rank(category: ProfileCategory, pods: usize, story: Story<'_>) -> Vec<Change> {
    let grid = draw_service(category, pods, story);
    let mut candidates = if category == ProfileCategory::Cpu { grid.list_changes_of_pods(WINDOW) } else { Vec::new() };
    for shift in grid.list_shifts(WINDOW) {
        let read = |side: usize| {
            let pod = shift.pod.as_ref().filter(|_| side == 1 || !shift.is_new_pod);
            let chosen: Vec<_> = (0..pods).filter(|it| pod.is_none_or(|pod| *pod == name_pod(*it))).collect();
            read_stacks(story, &chosen, shift.spans[side], shift.totals[side])
        };
        candidates.extend(shift.list_candidates(&grid, WINDOW, &[read(0), read(1)]));
    }
    let ranked = rank_candidates(candidates.into_iter().map(|candidate| (candidate, ())).collect());
    ranked.into_iter().map(|(candidate, ())| candidate.change).collect()
}

fn list_rows(pods: usize, story: impl Fn(usize, i64) -> Option<Stacks>) -> Vec<String> {
    let write = |change: &Change| change.write_row(|ms| (ms / MINUTE_MS - 60).to_string());
    rank(ProfileCategory::Cpu, pods, &story).iter().map(write).collect()
}

#[test]
fn noise_is_no_change() {
    assert_eq!(list_rows(3, |_, minute| serve(minute, 1.0, &[])), [""; 0]);
    assert_eq!(list_rows(3, |_, minute| serve(minute, 1.0 + 0.4 * minute.rem_euclid(3) as f64, &[])), [""; 0]);
}

#[test]
fn a_change_shows_the_entry_the_deciding_function_and_where_the_time_goes() {
    let stack = "main.checkout;main.price;main.lookUp;lib.Match;lib.backtrack";
    for onset in [-20, -4, 0] {
        assert_eq!(
            list_rows(2, |_, minute| serve(minute, 1.0, &[(stack, since(onset, minute, 0.1))])),
            [format!(
                "CPU 0 → 0.100 cores per pod · main.checkout › main.lookUp › lib.Match › lib.backtrack · since {onset}"
            )]
        );
    }
}

#[test]
fn what_began_with_the_alert_comes_before_a_larger_change_that_is_older_or_recurs() {
    let list_functions = |other: &dyn Fn(i64) -> f64| {
        let story =
            |_, minute| serve(minute, 1.0, &[("main.new", since(-1, minute, 0.4)), ("main.other", other(minute))]);
        rank(ProfileCategory::Cpu, 1, &story).into_iter().map(|change| change.function).collect::<Vec<_>>()
    };
    assert_eq!(list_functions(&|minute| since(-1, minute, 0.6))[0], "main.other");
    assert_eq!(list_functions(&|minute| since(-25, minute, 0.6))[0], "main.new");
    assert_eq!(list_functions(&|minute| if minute.rem_euclid(15) < 2 { 0.6 } else { 0.0 })[0], "main.new");
}

#[test]
fn more_traffic_is_told_apart_from_code_that_outgrows_it() {
    let story = |_, minute| serve(minute, 1.0 + since(0, minute, 1.0), &[("main.retry", since(0, minute, 0.8))]);
    let kinds: Vec<_> = rank(ProfileCategory::Cpu, 2, &story).into_iter().map(|change| change.kind).collect();
    assert_eq!(kinds, [ChangeKind::Rise, ChangeKind::MoreWork]);
}

#[test]
fn one_pod_of_many_is_found_even_if_it_is_new() {
    let hot = |pod, minute| serve(minute, 1.0, &[("main.spin", if pod == 7 { since(-2, minute, 0.5) } else { 0.0 })]);
    let expected = ["CPU 0 → 0.500 cores per pod on pod-7 · main.spin · since -2"];
    assert_eq!(list_rows(40, hot), expected);
    assert_eq!(list_rows(40, |pod, minute| hot(pod, minute).filter(|_| pod != 7 || minute >= -2)), expected);
}

#[test]
fn threads_that_leave_their_pool_for_a_lock_are_a_change_although_the_total_is_level() {
    let story = |_, minute| {
        let blocked = since(0, minute, 190.0);
        let mut stacks = serve(minute, 1.0, &[("main.checkout;main.log;lib.lock", blocked)])?;
        stacks.push(("lib.worker;lib.takeTask".to_owned(), 200.0 - blocked));
        Some(stacks)
    };
    let paths: Vec<_> = rank(ProfileCategory::Waiting, 2, &story).into_iter().map(|change| change.path).collect();
    assert_eq!(paths, [["main.checkout", "main.log", "lib.lock"]]);
}

#[test]
fn pods_that_die_restart_or_stop_working_are_changes() {
    let healthy = |minute, is_sent: bool| serve(minute, 1.0, &[]).filter(|_| is_sent);
    assert_eq!(
        list_rows(2, |pod, minute| healthy(minute, pod == 0 || minute < -1)),
        ["The profiles of pod-1 have stopped · since -1"]
    );
    assert_eq!(
        list_rows(2, |_, minute| healthy(minute, minute < -40)),
        ["The service has stopped sending profiles · since -40"]
    );
    assert_eq!(list_rows(2, |_, minute| healthy(minute, minute < 1)), [""; 0], "the last profiles may be on their way");
    assert_eq!(
        list_rows(2, |pod, minute| healthy(minute, pod == 0 || ![-3, -1].contains(&minute))),
        ["Profiles were interrupted on pod-1, as by a restart or failed pushes · since -2"]
    );
    assert_eq!(
        list_rows(2, |pod, minute| healthy(minute, (pod == 0) == (minute < -2))),
        ["New processes have replaced others on pod-1 · since -2"]
    );
    let hung = list_rows(2, |_, minute| serve(minute, if minute < 0 { 1.0 } else { 0.01 }, &[]));
    assert!(hung.len() == 1 && hung[0].ends_with("as with a hang or fewer requests · since 0"), "{hung:?}");
}

#[test]
fn a_pod_that_has_died_is_judged_by_its_last_minutes() {
    let story = |pod, minute| {
        let cost = if pod == 1 { since(-5, minute, 1.0) } else { 0.0 };
        serve(minute, 1.0, &[("main.spin", cost)]).filter(|_| pod == 0 || minute < -2)
    };
    let changes: Vec<_> = rank(ProfileCategory::Cpu, 2, &story).into_iter().map(|it| (it.kind, it.function)).collect();
    assert_eq!(changes, [(ChangeKind::Rise, "main.spin".to_owned()), (ChangeKind::Silence, String::new())]);
}

#[test]
fn what_a_process_does_after_its_restart_comes_second() {
    let story =
        |_, minute| serve(minute, 1.0, &[("main.load", since(0, minute, 4.0))]).filter(|_| ![-3, -1].contains(&minute));
    let kinds: Vec<_> = rank(ProfileCategory::Cpu, 1, &story).into_iter().map(|change| change.kind).collect();
    assert_eq!(kinds, [ChangeKind::Interruption, ChangeKind::Rise]);
}

#[test]
fn idle_threads_and_usual_pauses_are_no_change() {
    let story = |_, minute| {
        let mut stacks = serve(minute, 1.0, &[])?;
        stacks.push(("lib.worker;lib.takeTask".to_owned(), 10.0 + since(0, minute, 190.0)));
        stacks.push(("main.sweep;runtime.selectgo".to_owned(), 1.0 + since(0, minute, 9.0)));
        Some(stacks)
    };
    assert_eq!(rank(ProfileCategory::Waiting, 2, &story), []);
    assert_eq!(list_rows(1, |_, minute| serve(minute, 1.0, &[]).filter(|_| minute.rem_euclid(6) != 3)), [""; 0]);
}

#[test]
fn a_calm_ranking_claims_only_what_was_compared() {
    let ranking =
        ChangeRanking { service: "shop".to_owned(), unseen: vec![ProfileCategory::Waiting], ..Default::default() };
    assert_eq!(
        ChangeRanking { compared: vec!["CPU".to_owned()], ..ranking.clone() }.present().summary,
        "For shop, nothing has changed in CPU, compared with the hour before. Its profiles do not show waits for locks and backends."
    );
    assert!(!ranking.present().summary.contains("nothing has changed"));
    let young = draw_service(ProfileCategory::Cpu, 1, &|_, minute| serve(minute, 1.0, &[]).filter(|_| minute >= -1));
    assert!(!young.can_compare(WINDOW));
}

#[test]
fn a_window_stays_with_its_alert_and_has_a_limit() {
    let ends = |since_ms, until_ms| {
        ChangeWindow::new(since_ms, until_ms, 600 * MINUTE_MS).map(|it| [it.since_ms, it.until_ms]).ok()
    };
    assert_eq!(ends(None, None), Some([600 * MINUTE_MS; 2]));
    assert_eq!(ends(Some(0), None), Some([0, 150_000]));
    assert_eq!(ends(Some(i64::MAX), None), Some([600 * MINUTE_MS; 2]));
    assert_eq!(ends(Some(0), Some(121 * MINUTE_MS)), None);
    assert_eq!(ends(Some(MINUTE_MS), Some(0)), None);
}
