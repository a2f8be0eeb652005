//! Tests of how the events of a trace become profiles.

use proptest::prelude::*;

use crate::ProfileFileFormat;
use crate::shown::{decode_any_format, own_costs, render_file};

const NODES: &str =
    r#"[{"id":1,"callFrame":{"functionName":"(root)"}},{"id":2,"parent":1,"callFrame":{"functionName":"work"}}]"#;

fn start(id: u32, thread: u32, source: &str) -> String {
    let name = format!(r#"{{"name":"thread_name","pid":1,"tid":{thread},"args":{{"name":"Worker"}}}}"#);
    format!(
        r#"{name},{{"name":"Profile","pid":1,"tid":{thread},"id":"{id:#x}","ts":5,"args":{{"data":{{"source":"{source}"}}}}}}"#
    )
}

fn chunk(id: u32, time: usize, nodes: &str, deltas: &[i64]) -> String {
    let data = format!(
        r#"{{"cpuProfile":{{"nodes":{nodes},"samples":{:?}}},"timeDeltas":{deltas:?}}}"#,
        vec![2; deltas.len()]
    );
    format!(r#"{{"args":{{"data":{data}}},"name":"ProfileChunk","pid":1,"tid":99,"id":"{id:#x}","ts":{time}}}"#)
}

fn events() -> String {
    let other = r#"{"name":"Profile2","id":{"local":1},"args":{"data":[1]}}"#.to_owned();
    [start(1, 7, ""), other, chunk(1, 9, NODES, &[3, 4]), start(2, 8, ""), chunk(2, 9, NODES, &[5])].join(",")
}

#[test]
fn each_worker_is_a_series() {
    let expected = "s wall:wall:nanoseconds Worker\n  work 7000\ns wall:wall:nanoseconds Worker 2\n  work 5000\n";
    let events = events();
    for text in
        [format!(r#"{{"metadata":{{}},"traceEvents":[{events}]}}"#), format!("[{events}]"), format!("[{events},\n")]
    {
        assert_eq!(render_file(text), expected);
    }
    assert_eq!(
        render_file(format!(r#"[{events},{{"na"#)),
        format!("{expected}the trace is truncated: its last events are missing")
    );
}

#[test]
fn all_workers_have_the_duration_of_the_whole_trace() {
    let series = decode_any_format(format!("[{}]", events())).unwrap().series;
    let durations: Vec<_> = series.iter().map(|one| crate::tests::frames(one)[0].duration_ns).collect();
    assert!(durations.len() == 2 && durations[0] == durations[1], "{durations:?}");
}

#[test]
fn a_thread_that_is_profiled_twice_counts_once() {
    let events =
        [start(1, 7, "SelfProfiling"), chunk(1, 9, NODES, &[3]), start(2, 7, "Internal"), chunk(2, 9, NODES, &[5])];
    assert_eq!(render_file(format!("[{}]", events.join(","))), "s wall:wall:nanoseconds Worker\n  work 5000\n");
}

#[test]
fn old_traces_and_lost_nodes_are_read() {
    let profile = format!(r#"{{"nodes":{NODES},"samples":[2],"timeDeltas":[6],"startTime":1,"endTime":7}}"#);
    let old =
        format!(r#"[{{"name":"CpuProfile","pid":1,"tid":1,"ts":3,"args":{{"data":{{"cpuProfile":{profile}}}}}}}]"#);
    assert_eq!(render_file(old), "s wall:wall:nanoseconds thread\n  work 6000\n");
    assert_eq!(
        render_file(format!("[{}]", chunk(1, 9, "[]", &[3]))),
        "s wall:wall:nanoseconds thread\n  (unknown) 3000\n"
    );
    assert!(
        render_file(format!("[{}]", chunk(1, 9, "7", &[3])))
            .starts_with("not a Chrome DevTools trace: ProfileChunk: invalid type")
    );
}

proptest! {
    #[test]
    fn chunks_in_any_order_add_up_to_the_recorded_time(
        chunks in prop::collection::vec(prop::collection::vec(1..5000_i64, 1..5), 1..8),
        turn in 0..8_usize,
    ) {
        let nodes = |at| if at == 0 { NODES } else { "[]" };
        let mut events: Vec<String> = chunks.iter().enumerate().map(|(at, own)| chunk(1, 10 + at, nodes(at), own)).collect();
        events.push(start(1, 7, ""));
        events.rotate_left(turn % chunks.len());
        let costs = own_costs(&decode_any_format(format!("[{}]", events.join(","))).unwrap().series);
        prop_assert_eq!(costs["wall:wall:nanoseconds"]["work"], chunks.concat().iter().sum::<i64>() * 1000);
    }
}

#[test]
fn fuzz_chrome_trace() {
    crate::recorded::fuzz(ProfileFileFormat::ChromeTrace, "chrome", &[format!("[{}]", events()).as_bytes()]);
}
