//! Tests of Go's profiles as text, and of dumps as they appear in logs.

use std::fmt::Write as _;

use proptest::prelude::*;

use crate::ProfileFileFormat;
use crate::shown::{decode_any_format, own_costs, render_file};
use crate::tests::frames;

const DUMP: &str = "goroutine 7 gp=0xc0 m=nil [chan receive, 3 minutes]:\nmain.(*Cart).wait[...]({0x1?, 0x2}, 0x3)\n\
    \tC:/my src/a.go:20 +0x1d fp=0x1 sp=0x2 pc=0x3\n...5 frames elided...\nmain.run(...)\n\tb.go:4\nruntime.goexit({})\n\tasm.s:1 +0x1\n\
    created by main.main in goroutine 1\n\tb.go:9 +0x5\n";
const STACK: &str =
    "s goroutines:goroutine:count\n  main.run b.go:4;[truncated];main.(*Cart).wait C:/my src/a.go:20 1\n";

#[test]
fn a_dump_may_be_part_of_a_log() {
    let prefixed: String = DUMP.lines().map(|line| format!("2026-12-23T10:00:01Z stderr F {line}\n")).collect();
    let scheduler = "SIGQUIT: quit\ngoroutine 0 [idle]:\nruntime.futex()\n\tsys.s:5 +0x1\n";
    for text in [DUMP.to_owned(), prefixed, format!("{{\"level\":\"info\"}}\n{scheduler}\n{DUMP}exit status 2\n")] {
        assert_eq!(render_file(&text), STACK, "{text}");
    }
    assert_eq!(
        render_file(DUMP.repeat(2)),
        format!("{STACK}1 goroutines appear more than once and were counted once: send each dump separately")
    );
}

#[test]
fn labels_and_states_become_labels() {
    let text = "goroutine profile: total 1\n1 @ 0x1\n# labels: {\"a\":\"x, \\\"y\\\"\", \"b\":\"\\u00e4\"}\n#\t0x1\tf+0x1\ta.go:1\n";
    for (text, wanted) in [
        (text, &["a", "x, \"y\"", "b", "\u{e4}"][..]),
        ("goroutine 1 [select labels:{\"a\": \"x]\"}]:\nf()\n\ta.go:1\n", &["x]", "goroutine_state", "select"]),
        ("goroutine 1 [IO wait] {a: x}:\nf()\n\ta.go:1\n", &["a", "x", "IO wait"]),
    ] {
        let frame = frames(&decode_any_format(text).unwrap().series[0]).remove(0);
        let texts: Vec<&str> = (0..frame.strings.len() as u32).map(|at| frame.strings.get(at)).collect();
        assert!(wanted.iter().all(|own| texts.contains(own)), "{texts:?}");
    }
}

#[test]
fn other_profiles_and_bare_addresses_are_read() {
    assert_eq!(
        render_file("threadcreate profile: total 4\n4 @ 0x0 0x0\n#\t0x0\n"),
        "s threadcreate:threadcreate:count\n  [no stack] 4\n"
    );
    assert_eq!(render_file("goroutine profile: total 2\n2 @ 0x1 0x2\n"), "s goroutines:goroutine:count\n  0x2;0x1 2\n");
    let idle = decode_any_format("--- mutex:\ncycles/second=1000\nsampling period=0\n").unwrap();
    assert_eq!((idle.series.len(), idle.idle.len()), (0, 1));
    assert!(render_file("--- mutex:\n5 1 @ 0x1\n").ends_with("it has no valid `cycles/second` line"));
    assert!(render_file("goroutine profile: total 2\n2 @ 0x1\n3").ends_with("line 3 has no count and was left out"));
}

#[test]
fn counters_declare_that_they_are_cumulative() {
    let delta = |text: &str| decode_any_format(text).unwrap().series[0].label("__delta__").to_owned();
    assert_eq!(delta("heap profile: 1: 8 [2: 16] @ heap/2\n1: 8 [2: 16] @ 0x1\n"), "true");
    assert_eq!(delta(DUMP), "");
}

proptest! {
    #[test]
    fn a_profile_and_a_dump_of_the_same_goroutines_agree(
        stacks in prop::collection::vec((prop::collection::vec("[a-c]\\.(\\(\\*T\\)\\.)?[f-h]", 1..4), 1..4_i64), 1..8),
    ) {
        let mut profile = "goroutine profile: total 1\n".to_owned();
        let mut dump = String::new();
        let mut id = 0;
        for (stack, count) in &stacks {
            writeln!(profile, "{count} @ 0x1").unwrap();
            for name in stack.iter() {
                writeln!(profile, "#\t0x1\t{name}+0x1f\t\ta.go:3").unwrap();
            }
            for _ in 0..*count {
                id += 1;
                writeln!(dump, "\ngoroutine {id} [select]:").unwrap();
                for name in stack.iter() {
                    writeln!(dump, "{name}(0x1)\n\ta.go:3 +0x1f").unwrap();
                }
            }
        }
        let total: i64 = own_costs(&decode_any_format(&dump).unwrap().series)["goroutines:goroutine:count"].values().sum();
        prop_assert_eq!((render_file(profile), total), (render_file(dump), id));
    }
}

#[test]
fn fuzz_go_text() {
    crate::recorded::fuzz(ProfileFileFormat::GoText, "go-", &[DUMP.as_bytes()]);
}
