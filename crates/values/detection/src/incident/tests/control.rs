//! The control and the name of the cause: the stacks of one pod go in, and verdicts come out.

use std::collections::BTreeSet;

use flamelake_readings::report::SourceFileLine;

use super::*;
use crate::finding::Harm;
use crate::incident::control::judge;
use crate::incident::grid::PodInterval;
use crate::incident::stacks::PodIntervalStacks;
use crate::incident::work::MainKind;

const SERVE: &str = "net/http.serverHandler.ServeHTTP";

/// Folded stacks with their costs.
type Stacks = Vec<(String, f64)>;

/// Returns the CPU time of four handlers at some multiple of their usual traffic, and further stacks in requests.
fn serve(traffic: f64, further: &[(&str, f64)]) -> Stacks {
    let usual = (0..24).map(|site| (format!("{SERVE};main.handler{};library.step{site}", site % 4), 0.02 * traffic));
    usual.chain(in_requests(further)).collect()
}

fn in_requests(stacks: &[(&str, f64)]) -> Stacks {
    stacks.iter().map(|(stack, cost)| (format!("{SERVE};{stack}"), *cost)).collect()
}

fn to_interval_stacks(stacks: Stacks, total: f64) -> PodIntervalStacks {
    let mut read = PodIntervalStacks { total, ..PodIntervalStacks::default() };
    for (stack, cost) in &stacks {
        read.tree.add(stack.split(';'), (1e6 * cost) as i64);
    }
    let outside_runtime = read.tree.names().filter(|name| !name.starts_with("runtime.")).map(str::to_owned);
    (read.own, read.libraries) = outside_runtime.partition(|name| name.starts_with("main."));
    read
}

fn draw_history(category: ProfileCategory, stacks: &dyn Fn(f64) -> Stacks) -> History {
    let minutes: Vec<_> = (0..HISTORY).map(|minute| stacks(minute as f64 - HISTORY as f64)).collect();
    let mut today = draw_grid(category, |minute| stacks(minute).iter().map(|(_, cost)| cost).sum());
    today.measure.unit = match category {
        ProfileCategory::Cpu => "cores",
        ProfileCategory::Goroutines => "count",
        _ => "seconds/s",
    }
    .to_owned();
    let functions = &mut today.pods.get_mut(&PodId::default()).unwrap().functions;
    functions.clear();
    for (minute, stacks) in minutes.iter().enumerate() {
        for (name, cost) in stacks.iter().flat_map(|(stack, cost)| stack.split(';').map(move |name| (name, cost))) {
            let costs = functions.entry(name.to_owned()).or_insert_with(|| vec![Some(0.0); HISTORY]);
            *costs[minute].as_mut().unwrap() += cost;
        }
    }
    History { today, days: Vec::new(), lasting: RECENT }
}

/// Judges the stacks of each minute. Beside any other category, the CPU time is level.
fn find_verdicts(category: ProfileCategory, stacks: impl Fn(f64) -> Stacks) -> Vec<Verdict> {
    match category {
        ProfileCategory::Cpu => find_verdicts_beside(&stacks, category, &stacks),
        _ => find_verdicts_beside(|_| serve(1.0, &[]), category, stacks),
    }
}

fn find_verdicts_beside(
    cpu: impl Fn(f64) -> Stacks,
    category: ProfileCategory,
    stacks: impl Fn(f64) -> Stacks,
) -> Vec<Verdict> {
    let history = draw_history(category, &stacks);
    let main = MainKind { history: &draw_history(ProfileCategory::Cpu, &cpu), work_in_stacks: None };
    let read = |PodInterval { span, total, .. }: &PodInterval| {
        let minutes = span.from_ms / MINUTE_MS..span.until_ms / MINUTE_MS;
        to_interval_stacks(minutes.flat_map(|minute| stacks(minute as f64 - HISTORY as f64)).collect(), *total)
    };
    let suspicion = history.list_suspicions().pop().expect("each case passes the test for a rise");
    judge(&history, main, &suspicion, &[read(&suspicion.before), read(&suspicion.now)])
}

fn summarise(verdicts: &[Verdict]) -> Vec<(Symptom, &str)> {
    verdicts.iter().map(|it| (it.symptom, it.cause.function.as_str())).collect()
}

#[test]
fn only_what_outgrows_the_work_is_a_fault() {
    let find = |traffic: f64, ranking: f64| {
        find_verdicts(ProfileCategory::Cpu, |minute| {
            serve(step(6.0, traffic)(minute), &[("main.handler0;main.rank", 0.02 * step(6.0, ranking)(minute))])
        })
    };
    assert_eq!(summarise(&find(2.0, 2.0)), [(Symptom::MoreWork { is_even: true }, "")]);
    assert_eq!(summarise(&find(1.0, 30.0)), [(Symptom::Rise, "main.rank")]);
    assert_eq!(summarise(&find(2.0, 60.0)), [(Symptom::Rise, "main.rank")]);
}

#[test]
fn level_background_work_does_not_hide_more_traffic() {
    let verdicts = find_verdicts(ProfileCategory::Cpu, |minute| {
        let timers = (0..10).map(|timer| (format!("library.timer{timer}"), 0.05));
        timers.chain(serve(step(6.0, 3.0)(minute), &[])).collect()
    });
    assert_eq!(summarise(&verdicts), [(Symptom::MoreWork { is_even: false }, "")]);
}

#[test]
fn a_fading_cost_is_a_warm_up_at_any_age_unless_it_stays_high() {
    let find = |lasting: f64| {
        find_verdicts(ProfileCategory::Cpu, |minute| {
            let cost = if minute < -12.0 { 0.0 } else { lasting.max(2.0 * 0.85_f64.powf(minute + 12.0)) };
            serve(1.0, &[("main.handler0;main.fill", cost)])
        })
    };
    assert_eq!(summarise(&find(0.0)), [(Symptom::WarmUp, "main.fill")]);
    assert_eq!(summarise(&find(1.0)), [(Symptom::Rise, "main.fill")]);
}

#[test]
fn a_longer_wait_counts_only_in_requests() {
    let find = |stack: &str| {
        find_verdicts(ProfileCategory::Waiting, |minute| vec![(stack.to_owned(), step(6.0, 4.0)(minute))])
    };
    assert_eq!(summarise(&find("main.accept;library.park")), []);
    assert_eq!(summarise(&find(&format!("{SERVE};main.query;library.park"))), [(Symptom::Rise, "main.query")]);
}

#[test]
fn without_a_known_server_a_longer_wait_counts_unless_it_is_in_the_loop_of_a_thread() {
    let find = |stack: &str| {
        let cpu = |_| vec![("main.loop;main.handle".to_owned(), 0.3)];
        find_verdicts_beside(cpu, ProfileCategory::Waiting, |minute| vec![(stack.to_owned(), step(6.0, 4.0)(minute))])
    };
    assert_eq!(summarise(&find("main.loop;library.park")), []);
    assert_eq!(summarise(&find("main.loop;main.handle;library.park")), [(Symptom::Rise, "main.handle")]);
}

#[test]
fn a_thread_that_also_runs_more_is_not_idle() {
    let resume = |cost: f64| vec![("main.resume;library.park".to_owned(), cost)];
    let cpu = |minute| [serve(1.0, &[]), resume(0.01 * step(6.0, 2.0)(minute))].concat();
    let verdicts = find_verdicts_beside(cpu, ProfileCategory::Waiting, |minute| resume(step(6.0, 8.0)(minute)));
    assert_eq!(summarise(&verdicts), [(Symptom::Rise, "main.resume")]);
}

#[test]
fn the_holder_of_a_pool_comes_before_its_queue() {
    let verdicts = find_verdicts(ProfileCategory::Waiting, |minute| {
        let wait = 0.01 * step(6.0, 100.0)(minute);
        in_requests(&[
            ("main.list;sql.Query;sql.takeConnection", 4.0 * wait),
            ("main.show;sql.Query;sql.takeConnection", 4.0 * wait),
            ("main.report;sql.Query;sql.takeConnection", wait),
            ("main.report;sql.Query;sql.readRows", 3.0 * wait),
        ])
    });
    assert_eq!(summarise(&verdicts), [(Symptom::Rise, "main.report")]);
    assert_eq!(verdicts[0].cause.queue.as_deref(), Some("sql.takeConnection"));
}

#[test]
fn an_installed_program_is_its_own_code() {
    let mut stacks = to_interval_stacks(vec![("start;listen;show;render".to_owned(), 1.0)], 1.0);
    let places =
        [("start", "wiki"), ("listen", "webserver"), ("show", "wiki"), ("render", "markup")].map(|(name, package)| {
            (name.to_owned(), SourceFileLine { file: format!("/venv/lib/site-packages/{package}/{name}.py"), line: 1 })
        });
    assert!(stacks.lacks_own_code());
    stacks.adopt_installed_package(places.into());
    assert_eq!(stacks.own, BTreeSet::from(["show", "start"].map(str::to_owned)));
}

#[test]
fn only_many_more_waiting_requests_than_usual_are_a_pile_up() {
    let find = |stack: &str, usual: f64, now: f64| {
        let stacks = |minute: f64| vec![(stack.to_owned(), usual * step(6.0, now / usual)(minute))];
        find_verdicts(ProfileCategory::Waiting, stacks).remove(0).harm
    };
    let in_request = format!("{SERVE};main.query;library.park");
    assert_eq!(find(&in_request, 0.5, 30.0), Some(Harm::PileUp));
    assert_eq!(find(&in_request, 0.05, 3.0), None, "few");
    assert_eq!(find(&in_request, 10.0, 40.0), None, "a large pod");
    assert_eq!(find("main.startWorkers;library.park", 0.001, 30.0), None, "no requests");
}

/// Takes each stack with its threads before and in the last minutes, and returns the functions of the verdicts that have harm.
fn find_queues(category: ProfileCategory, added_cores: f64, threads: &[(&str, f64, f64)]) -> Vec<String> {
    let is_now = |minute: f64| minute >= -4.0;
    let cpu = |minute| serve(1.0, &[("main.handler0;main.rank", if is_now(minute) { added_cores } else { 0.0 })]);
    let stacks = |minute: f64| {
        let count = |before: f64, now: f64| if is_now(minute) { now } else { before };
        threads.iter().map(|(stack, before, now)| ((*stack).to_owned(), count(*before, *now))).collect()
    };
    let verdicts = find_verdicts_beside(cpu, category, stacks).into_iter();
    verdicts.filter(|it| it.harm == Some(Harm::PileUp)).map(|it| it.cause.function).collect()
}

#[test]
fn threads_that_leave_their_pool_for_one_stack_are_a_queue_in_any_code() {
    let find = |added_cores: f64, idle: [f64; 2], logging: [f64; 2]| {
        let threads = [
            ("runtime.thread;pool.run;pool.take;runtime.park", idle[0], idle[1]),
            ("runtime.thread;pool.run;server.serve;server.finish;log.write;runtime.park", logging[0], logging[1]),
            ("runtime.thread;main.tick;runtime.park", 30.0, 29.0),
        ];
        find_queues(ProfileCategory::Waiting, added_cores, &threads)
    };
    assert_eq!(find(0.0, [10.0, 0.0], [0.01, 200.0]), ["log.write"], "a pool that grows");
    assert_eq!(find(0.0, [200.0, 175.0], [1.0, 26.0]), ["log.write"], "a pool of a fixed size");
    assert_eq!(find(0.0, [10.0, 200.0], [0.01, 0.01]), [""; 0], "more idle threads");
    assert_eq!(find(0.0, [0.1, 32.0], [32.0, 0.1]), [""; 0], "a backlog is done");
    assert_eq!(find(2.0, [32.0, 0.0], [0.01, 32.0]), [""; 0], "a parallel job");
}

#[test]
fn a_few_goroutines_are_a_queue_and_their_helpers_are_not() {
    let waiting = format!("runtime.serve;{SERVE};store.write;runtime.gopark");
    let find = |requests: f64, helpers: f64| {
        let threads = [
            (waiting.as_str(), 0.1, requests),
            ("runtime.connect;client.readLoop;runtime.gopark", 0.1, helpers),
            ("main.main;runtime.gopark", 1.0, 1.0),
        ];
        find_queues(ProfileCategory::Goroutines, 0.0, &threads)
    };
    assert_eq!(find(15.0, 0.1), ["store.write"]);
    assert_eq!(find(100.0, 300.0), ["store.write"]);
    assert_eq!(find(0.1, 300.0), [""; 0]);
}

#[test]
fn cpu_time_is_harm_only_in_a_collector_that_has_most_of_it() {
    let find = |stack: &str, cores: f64| {
        let stacks =
            |minute: f64| [serve(1.0, &[]), vec![(stack.to_owned(), 0.01 * step(6.0, 100.0 * cores)(minute))]].concat();
        find_verdicts(ProfileCategory::Cpu, stacks).remove(0).harm
    };
    assert_eq!(find("runtime.gcBgMarkWorker", 1.5), Some(Harm::Exhaustion));
    assert_eq!(find("runtime.gcBgMarkWorker", 0.3), None);
    assert_eq!(find("main.retryLoop", 16.0), None);
}
