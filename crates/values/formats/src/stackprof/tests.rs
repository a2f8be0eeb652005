//! Tests of stackprof files.

use super::*;
use crate::shown::{own_costs, render};
use crate::tests::{limits, source};

const FRAMES: &str = r#""frames":{"1":{"name":"main","file":"/shop.rb","line":3,"total_samples":4,"samples":1,"edges":{"2":3,"1":1}},
"18446744073709551615":{"file":"/shop.rb","total_samples":1,"samples":1},
"2":{"name":"work","file":"/shop.rb","line":9,"total_samples":3,"samples":3}}"#;
const RAW: &str = r#""raw":[1,1,1,2,1,2,3,1,18446744073709551615,1]"#;

fn read(file: &str) -> Result<String, String> {
    let series = series(file.as_bytes(), &source("s.cpu"), limits());
    series.map(|decoded| render(&decoded.series)).map_err(|refused| refused.to_string())
}

#[test]
fn the_mode_says_what_is_measured() {
    for (mode, interval, kind, value) in [
        ("cpu", "500", "process_cpu:cpu:nanoseconds", 500_000),
        ("wall", "1000", "wall:wall:nanoseconds", 1_000_000),
        ("object", "10", "memory:alloc_objects:count", 10),
        ("custom", "null", "custom:samples:count", 1),
    ] {
        let stacks = format!(
            "  (unknown) /shop.rb:0 {value}\n  main /shop.rb:3 {value}\n  main /shop.rb:3;work /shop.rb:9 {}\n",
            3 * value
        );
        let head = format!(r#""version":1.2,"mode":"{mode}","interval":{interval},"samples":5"#);
        for body in [format!("{{{head},{FRAMES},{RAW}}}"), format!("{{{head},{FRAMES}}}")] {
            assert_eq!(read(&body), Ok(format!("s {kind}\n{stacks}")), "{body}");
        }
    }
}

/// Returns the self costs in microseconds, and the number of warnings, for two samples of `main`, one of `work` and one of `main`.
fn time(mode: &str, fields: &str) -> (String, usize) {
    let file = format!(r#"{{"mode":"{mode}","interval":1000,{FRAMES},"raw":[1,1,2,2,1,2,1,1,1,1],{fields}}}"#);
    let decoded = series(file.as_bytes(), &source("s"), limits()).unwrap();
    let costs = own_costs(&decoded.series).into_values().flatten();
    let mut costs: Vec<_> = costs.map(|(name, cost)| format!("{name} {}", cost / 1000)).collect();
    costs.sort();
    (costs.join(", "), decoded.warnings.len())
}

#[test]
fn missed_samples_count_where_the_time_was_spent() {
    let pending = r#""missed_samples":70,"raw_timestamp_deltas":[1000,1000,1000,1000],"raw_sample_timestamps":[0,1000,2000,73000]"#;
    assert_eq!(time("wall", pending), ("main 3000, work 71000".to_owned(), 0));
    assert_eq!(time("cpu", pending), ("main 3000, work 71000".to_owned(), 0));
    let paused = pending.replace(r#""missed_samples":70"#, r#""missed_samples":0"#);
    assert_eq!(time("wall", &paused).0, "main 3000, work 1000");
    let old_version = r#""missed_samples":70,"raw_timestamp_deltas":[1000,1000,71000,1000]"#;
    assert_eq!(time("wall", old_version).0, "main 3000, work 71000");
    assert_eq!(time("cpu", old_version).0, "[missed samples] 70000, main 3000, work 1000");
    assert_eq!(time("wall", r#""missed_samples":70"#).0, "[missed samples] 70000, main 3000, work 1000");
}

#[test]
fn a_sample_of_cpu_time_counts_as_a_tick_of_the_kernel() {
    let with_a_wait = r#""raw_timestamp_deltas":[4010,3950,300000,8000]"#;
    assert_eq!(time("cpu", with_a_wait), ("main 12000, work 4000".to_owned(), 1));
    assert_eq!(time("cpu", r#""missed_samples":0"#), ("main 3000, work 1000".to_owned(), 1));
}

#[test]
fn lines_of_calls_are_kept() {
    let lines = r#""raw_lines":[1,4,1,2,5,11,3,1,0,1]"#;
    let seen = read(&format!(r#"{{"mode":"object",{FRAMES},{RAW},{lines}}}"#)).unwrap();
    assert!(seen.contains("  main /shop.rb:4 1\n  main /shop.rb:5;work /shop.rb:11 3\n"), "{seen}");
}

#[test]
fn numbers_may_have_a_point() {
    let seen = |raw: &str| read(&format!(r#"{{"mode":":Wall ",{FRAMES},"raw":{raw}}}"#)).unwrap();
    assert_eq!(seen("[1.0,1.0,2.0]"), seen("[1,1,2]"));
}

#[test]
fn circles_of_callers_end() {
    let frames =
        r#""frames":{"1":{"name":"a","samples":1,"edges":{"2":5}},"2":{"name":"b","samples":2,"edges":{"1":5}}}"#;
    assert_eq!(
        read(&format!(r#"{{"mode":"object",{frames}}}"#)).unwrap(),
        "s memory:alloc_objects:count\n  b 2\n  b;a 1\n"
    );
}

#[test]
fn what_is_none_is_refused() {
    for (bad, why) in [
        ("{}".to_owned(), "frames"),
        (format!(r#"{{"mode":"guess",{FRAMES}}}"#), "must be cpu, wall, object or custom"),
        (format!(r#"{{{FRAMES},"raw":[2,1]}}"#), "is truncated"),
        (format!(r#"{{{FRAMES},"raw":[18446744073709551615,1]}}"#), "is truncated"),
        (format!(r#"{{{FRAMES},"raw":[1,7,1]}}"#), "unknown frame 7"),
    ] {
        let seen = read(&bad).unwrap_err();
        assert!(seen.contains(why), "{seen}");
    }
}

#[test]
fn fuzz_stackprof() {
    let corpus = [
        format!(
            r#"{{"mode":"wall","interval":5,{FRAMES},{RAW},"raw_timestamp_deltas":[5,9],"raw_sample_timestamps":[1,70]}}"#
        ),
        format!(r#"{{"mode":"cpu","missed_samples":3,{FRAMES}}}"#),
    ];
    flamelake_testkit::fuzz::fuzz_with_mutations("stackprof", &corpus.map(String::into_bytes), |input| {
        let _ = series(input, &source("s"), limits());
    });
}

#[test]
fn without_stacks_a_function_has_the_lines_of_its_own_samples() {
    let frames =
        r#""1":{"name":"work","file":"/shop.rb","line":9,"samples":4,"lines":{"10":[5,1],"11":[2,0],"12":[3,3]}}"#;
    let seen = read(&format!(r#"{{"mode":"object","frames":{{{frames}}}}}"#)).unwrap();
    assert!(seen.ends_with("\n  work /shop.rb:10 1\n  work /shop.rb:12 3\n"), "{seen}");
}
