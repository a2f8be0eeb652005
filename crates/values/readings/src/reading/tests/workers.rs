//! Tests processes that push with the same labels.

use super::*;

const SIZES: [i64; 4] = [250, 50, 50, 50];

/// Each worker pushes every 15 seconds. They start `offset_ms` after each other.
fn workers(offset_ms: i64, seconds: std::ops::Range<i64>) -> Vec<Push> {
    let mut pushes = Vec::new();
    for second in seconds.step_by(15) {
        for (worker, size) in (0..).zip(SIZES) {
            let time_ms = second * 1000 + worker * offset_ms;
            pushes.push(Push { pod: "a", time_ms, duration_ms: 15_000, values: vec![("", size)] });
        }
    }
    pushes
}

/// Returns the value of all workers together at each push.
fn add_up(pushes: &[Push]) -> Option<Vec<f64>> {
    let readings = read(HEAP, pushes, 120, &[], Some(1));
    let process = &readings.profiled_processes()[0];
    let values: Vec<_> = process.periods.iter().map(|period| (period.first_ms, period.sum as f64)).collect();
    Some(WorkerSnapshots::new(&[process])?.add_up(&values).into_iter().map(|(_, sum)| sum).collect())
}

#[test]
fn overlapping_snapshots_are_those_of_several_processes() {
    for offset_ms in [0, 7, 3000, 3750] {
        for (seconds, part) in [(60, 0.001), (600, 0.001), (7200, 0.005)] {
            let total = read(HEAP, &workers(offset_ms, 0..seconds), seconds, &[], None).total();
            assert_near(total.per_process, 100.0, 0.0);
            assert_near(total.together, 400.0, part);
            assert_near(total.processes, 4.0, part);
        }
    }
}

#[test]
fn the_rates_of_workers_add_up_in_a_short_range() {
    let pushes: Vec<_> = [0, 3, 6, 9].into_iter().flat_map(|start| agent("a", 1.0, 15, 15, start..60)).collect();
    assert_near(cores(&pushes, 60), 4.0, 0.001);
}

#[test]
fn workers_count_only_while_they_run() {
    let mut pushes = workers(3000, 0..3000);
    pushes.retain(|push| push.values[0].1 == 250 || push.time_ms < 150_000);
    assert_near(read(HEAP, &pushes, 3000, &[], None).total().together, 250.0 + 150.0 * 0.05, 0.005);
}

#[test]
fn one_process_is_not_two_if_its_snapshots_are_dated_at_their_end() {
    let pushes = [(0, 15), (15, 15), (60, 45), (75, 15), (89, 14), (105, 16)]
        .map(|(at, lasts)| Push { duration_ms: lasts * 1000, ..snapshot("a", at, &[("", 100)]) });
    assert_near(read(HEAP, &pushes, 120, &[], None).total().together, 100.0, 0.0);
    assert_eq!(add_up(&pushes), None);
}

#[test]
fn each_worker_counts_with_its_newest_snapshot() {
    let sums = add_up(&workers(3000, 0..120)).unwrap();
    assert_eq!(sums[..3], [250.0, 300.0, 350.0]);
    assert_eq!(sums[3..], [400.0; 29]);

    let mut jittering = workers(2000, 0..120);
    for (push, late_ms) in jittering.iter_mut().zip([0, 400, 30, 900, 0, 650, 70].into_iter().cycle()) {
        push.time_ms += late_ms;
    }
    assert_eq!(add_up(&jittering).unwrap()[3..], [400.0; 29]);

    let mut stopping = workers(3000, 0..120);
    stopping.retain(|push| push.values[0].1 == 50 || push.time_ms < 60_000);
    assert_eq!(add_up(&stopping).unwrap()[16..], [150.0; 12]);
}

#[test]
fn workers_that_push_closely_after_each_other_all_count() {
    let push = |at: i64| Push { pod: "a", time_ms: at * 300, duration_ms: 15_000, values: vec![("", 1 + at % 50)] };
    assert_eq!(add_up(&(0..400).map(push).collect::<Vec<_>>()).unwrap()[49..], [1275.0; 351]);
}
