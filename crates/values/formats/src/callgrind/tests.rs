//! Tests of the parts of the callgrind format, and of the units of its writers.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use proptest::prelude::*;

use crate::ProfileFileFormat;
use crate::shown::{decode_any_format, own_costs, render_file};

const COMPRESSED: &str = "# callgrind format\npositions: instr line\nevents: Ir\nob=(1) shop\nfl=(1) a.c\nfn=(1) main\n0x10 7 1\n\
    fi=(2) b.h\n+2 -3 2\ncfn=(2) (below)\ncalls=2 +9 *\n* * 40\njfn=(3) far\njump=1 +1 *\n* *\nfl=(2)\nfn=(2)\n0x40 9 0x28\ntotals: 43\n";

#[test]
fn names_and_positions_may_be_compressed() {
    let expected = "s callgrind:instructions:count\n  main a.c:7 3\n  main a.c:7;(below) b.h:9 40\n";
    assert_eq!(render_file(COMPRESSED), expected);
}

#[test]
fn a_callee_without_its_file_is_found_by_name() {
    let text = "events: Ir\nfl=b.c\nfn=work\n2 5\nfl=a.c\nfn=main\n1 1\ncfn=work\ncalls=1 2\n1 5\n";
    assert_eq!(render_file(text), "s callgrind:instructions:count\n  main a.c:1 1\n  main a.c:1;work b.c:2 5\n");
}

#[test]
fn a_function_can_be_both_called_and_an_entry() {
    let text = "events: Ir\nfn=work\n0 30\nfn=main\ncfn=work\ncalls=1 0\n0 10\n";
    assert_eq!(render_file(text), "s callgrind:instructions:count\n  main;work 10\n  work 20\n");
}

#[test]
fn parts_add_up_by_the_names_of_their_events() {
    let text = "events: A B\nfn=(1) f\n0 1 2\n\n==== NEW PROFILING FILE ====\npart: 2\nevents: B\nfn=(1) g\n0 4\n";
    assert_eq!(render_file(text), "s callgrind:A:count\n  f 1\ns callgrind:B:count\n  f 2\n  g 4\n");
}

#[test]
fn units_come_from_the_names_of_events() {
    for (header, kind, value) in [
        ("events: Time_(10ns)", "wall:wall:nanoseconds", 30),
        ("events: Time_(\u{b5}s)", "wall:wall:nanoseconds", 3000),
        ("creator: xdebug 2.9.8\nevents: Time", "wall:wall:nanoseconds", 3000),
        ("events: Time", "callgrind:Time:count", 3),
        ("events: cpu(ms)", "process_cpu:cpu:nanoseconds", 3_000_000),
        ("event: ns : Nanoseconds\nevents: ns", "wall:wall:nanoseconds", 3),
        ("event: sysTime : sysTime (elapsed us)\nevents: sysTime", "callgrind:system_call_time:nanoseconds", 3000),
        ("events: inuse_space(kB)", "memory:inuse_space:bytes", 3072),
    ] {
        assert_eq!(render_file(format!("{header}\nfn=f\n0 3\n")), format!("s {kind}\n  f {value}\n"));
    }
}

#[test]
fn damage_is_reported() {
    let many: String = (0..65).map(|at| format!(" e{at}")).collect();
    for (text, says) in [
        ("events: A\nfn=f\n0 3\ncf", "f 3\nline 4 is incomplete and was left out"),
        ("events: A\nfn=f\n0 3\nfn=g\n0 -1\n", "f 3\n1 negative self costs of the event A were left out"),
        ("events: A\nfn=f\n0 1,300\n0 1\n", "line 3: \"1,300\" is not a whole number"),
        (
            "events: A\nfn=f\n0 1 2\n0 1\n",
            "line 3: there are more measured values than event names in the `events:` line",
        ),
        ("events: A\nfn=(4)\n0 1\n", "line 2: the function id (4) is used before a line defines its name"),
        ("events: A\n0 1\nfn=f\n", "line 2: costs appear before the first `fn=` line"),
        (&format!("events:{many}\nfn=f\n"), "more than the limit of 64 event types: record fewer event types"),
    ] {
        assert!(render_file(text).ends_with(says), "{}", render_file(text));
    }
}

proptest! {
    #[test]
    fn own_costs_are_the_sums_of_their_lines(
        records in prop::collection::vec((0..6_u8, 1..1_000_000_i64, prop::option::of((0..6_u8, 0..1_000_000_i64))), 1..30),
    ) {
        let mut text = "events: A\n".to_owned();
        let mut expected = BTreeMap::new();
        for (function, own, call) in records {
            writeln!(text, "fn=({function}) f{function}\n+1 {own}").unwrap();
            if let Some((callee, inclusive)) = call {
                writeln!(text, "cfn=f{callee}\ncalls=1 0\n* {inclusive}").unwrap();
            }
            *expected.entry(format!("f{function}")).or_default() += own;
        }
        prop_assert_eq!(&own_costs(&decode_any_format(text).unwrap().series)["callgrind:A:count"], &expected);
    }
}

#[test]
fn fuzz_callgrind() {
    crate::recorded::fuzz(ProfileFileFormat::Callgrind, "xdebug", &[COMPRESSED.as_bytes()]);
}
