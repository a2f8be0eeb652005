//! Tests of `perf script` output with various choices of fields.

use super::*;
use crate::shown::render;
use crate::tests::{limits, source};

fn seen(text: &str) -> String {
    assert!(is_recognised(text), "{text}");
    render(&series(text, &source("s"), limits()).unwrap().series)
}

#[test]
fn events_become_stacks() {
    let text = "# captured on: today\n\
        shop  4711/4712 [001] 12345.678901:     250000 cpu-clock:u: \n\
        \t          401136 work+0x10 (/usr/bin/shop)\n\
        \t          401200 main;x+0x1a (/usr/bin/shop)\n\
        \t    7f0000001000 [unknown] (/usr/lib/libc.so.6)\n\n\
        shop  4711/4712 [001] 12345.688901:     250000 cpu-clock:u: \n\
        \t          401136 work+0x11 (/usr/bin/shop)\n\
        \t          401200 main;x+0x1a (/usr/bin/shop)\n\
        \t    7f0000001000 [unknown] (/usr/lib/libc.so.6)\n\n\
        Web Content 12 12345.7: cycles: \n\
        \tffffffff81 std::vector<int>::push_back(int const&)+0x8 ([kernel.kallsyms])\n";
    assert_eq!(
        seen(text),
        "s process_cpu:cpu:nanoseconds\n  shop;[libc.so.6];main;x;work 500000\n\
         s process_cpu:cpu:nanoseconds\n  Web Content;std::vector<int>::push_back(int const&) 10000000\n"
    );
}

#[test]
fn other_texts_are_not_taken() {
    for text in [
        "",
        "main;a 3\n",
        "main;a\n",
        "{\"a\":1}",
        "some 12 words: of prose:\n",
        "x 1/1 5.0: c:\n\tnohex f (b)\n",
        "cpu: 5\nmain: 3\n",
        "note 5: main\n  dead end\n",
    ] {
        assert!(!is_recognised(text), "{text}");
    }
}

const CYCLES: &str = "perf:samples:count\n  shop;main;work 1\ns perf:cycles:count\n  shop;main;work 250000\n";

/// Each case is one event of the program `shop`, with the stack `main;work`.
#[test]
fn any_fields_may_be_left_out() {
    let stack = "\t          401136 work+0x10 (/usr/bin/shop)\n\t          401200 main+0x1a (/usr/bin/shop)\n\n";
    for (header, says) in [
        ("shop  4711  12345.678901:     250000 cycles:u: ", CYCLES),
        ("shop  4711/4712  [001]  12345.678901:     250000 cycles:u: ", CYCLES),
        ("shop  4711     250000 cycles:ppp: ", CYCLES),
        ("shop     250000 cycles: ", CYCLES),
        ("shop 12345.678901:     250000 cycles: ", CYCLES),
        ("shop  4711 [001]     250000 task-clock: ", "process_cpu:cpu:nanoseconds\n  shop;main;work 250000\n"),
        ("shop  4711 cpu-clock: ", "process_cpu:cpu:nanoseconds\n  shop;main;work 10000000\n"),
        ("shop cpu-clock: ", "process_cpu:cpu:nanoseconds\n  shop;main;work 10000000\n"),
        ("shop  4711 12345.678901: cycles: ", "process_cpu:cpu:nanoseconds\n  shop;main;work 10000000\n"),
        (
            "shop  4711 12345.678901:  7 cache-misses: ",
            "perf:samples:count\n  shop;main;work 1\ns perf:cache-misses:count\n  shop;main;work 7\n",
        ),
        ("shop  4711 12345.678901: cache-misses: ", "perf:samples:count\n  shop;main;work 1\n"),
        (
            "shop  4711 12345.678901:  7 cpu_core/cycles/P: ",
            "perf:samples:count\n  shop;main;work 1\ns perf:cpu_core/cycles:count\n  shop;main;work 7\n",
        ),
        ("shop  4711 12345.678901: cpu_atom/cycles/: ", "process_cpu:cpu:nanoseconds\n  shop;main;work 10000000\n"),
        (
            "shop  4711/4712  [001] 12345.678901: sched:sched_switch: prev_comm=a b prev_pid=1 ==> next_comm=c: 5",
            "perf:sched_sched_switch:count\n  shop;main;work 1\n",
        ),
    ] {
        assert_eq!(seen(&format!("{header}\n{stack}")), format!("s {says}"), "{header}");
    }
}

#[test]
fn lines_of_source_code_and_inlined_functions_stand_between_frames() {
    let text = "shop  4711  12345.678901:     250000 cycles:u: \n\
        \t          401136 inner (inlined)\n  shop.c:9\n\
        \t          401136 work+0x10 (/usr/bin/shop)\n  shop.c:12\n\
        \t          401200 main+0x1a (/usr/bin/shop)\n  shop.c:40\n\n";
    assert_eq!(
        seen(text),
        "s perf:samples:count\n  shop;main;work;inner 1\ns perf:cycles:count\n  shop;main;work;inner 250000\n"
    );
}

#[test]
fn an_empty_line_ends_no_stack() {
    let text =
        "a 1 1.5: 9 task-clock: \n\t1f work (a)\n   \n\t2f main (a)\n\n\na 1 1.6: 9 task-clock: \n\t2f main (a)\n";
    assert_eq!(seen(text), "s process_cpu:cpu:nanoseconds\n  a;main 9\n  a;main;work 9\n");
}

#[test]
fn events_without_stacks_take_one_line() {
    let text = "            shop  4711  1.000001:     250000 cpu-clock:  401136 work+0x10 (/usr/bin/shop)\n\
        \x20             dd  4712  1.000002:     250000 cpu-clock:  401136 copy+0x10 (/usr/bin/dd)\n";
    assert_eq!(seen(text), "s process_cpu:cpu:nanoseconds\n  dd;copy 250000\n  shop;work 250000\n");
}

#[test]
fn kinds_of_events_are_never_added() {
    let event = |kind: &str, period: u32| format!("a 1 1.5: {period} {kind}: \n\t1f work (a)\n\n");
    let text = ["cycles", "instructions", "cycles"].map(|kind| event(kind, 5)).concat();
    let right =
        |kind, samples, sum| format!("s perf:samples:count\n  a;work {samples}\ns perf:{kind}:count\n  a;work {sum}\n");
    assert_eq!(seen(&text), right("cycles", 2, 10) + &right("instructions", 1, 5));
}

#[test]
fn the_header_says_how_often_was_sampled() {
    let header = "# ========\n# event : name = cpu-clock, , type = 1, size = 112, { sample_period, sample_freq } = 50, freq = 1\n#\n";
    let text = format!("{header}a 1 1.5: cpu-clock: \n\t1f work (a)\n\n");
    assert_eq!(seen(&text), "s process_cpu:cpu:nanoseconds\n  a;work 20000000\n");
}

#[test]
fn records_of_tasks_are_no_samples_and_odd_lines_are_told() {
    let text = "a 1 1.4: PERF_RECORD_FORK(2:2):(1:1)\na 1 1.5: 9 task-clock: \n\t1f work (a)\n\nWarning: 3 lost\n";
    let decoded = series(text, &source("s"), limits()).unwrap();
    assert_eq!(render(&decoded.series), "s process_cpu:cpu:nanoseconds\n  a;work 9\n");
    assert_eq!(decoded.skipped.len(), 1, "{:?}", decoded.skipped);
}

#[test]
fn warnings_may_come_first_and_paths_may_have_brackets() {
    let event = "a 1 1.5: 9 task-clock: \n\t1f work(int)+0x1 (/lib/x.so (deleted))\n\t2f main (/opt/a (1)/a)\n\n";
    assert_eq!(seen(event), seen("a 1 1.5: 9 task-clock: \n\t1f work(int)+0x1 (x.so)\n\t2f main (a)\n\n"));
    assert!(is_recognised(&format!("Warning:\nProcessed 9 events and lost 1 chunks!\n\n{event}")));
}
