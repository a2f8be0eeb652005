//! Tests of `.cpuprofile` files from V8 and compatible runtimes.

use super::*;
use crate::shown::render;
use crate::tests::{limits, source};

const NODES: &str = r#"[{"id":1,"callFrame":{"functionName":"(root)","url":"","lineNumber":-1},"hitCount":0,"children":[2,4]},
{"id":2,"callFrame":{"functionName":"main","url":"file:///shop.js","lineNumber":3},"hitCount":1,"children":[3]},
{"id":3,"callFrame":{"functionName":"","url":"file:///shop.js","lineNumber":9},"hitCount":2},
{"id":4,"callFrame":{"functionName":"(idle)","url":"","lineNumber":-1},"hitCount":1}]"#;

fn read(file: &str) -> Result<String, String> {
    let series = series(file.as_bytes(), &source("s.cpu"), limits());
    series.map(|series| render(&series)).map_err(|refused| refused.to_string())
}

fn check(file: &str, stacks: [i64; 3]) {
    let [main, anonymous, idle] = stacks;
    let main_js = "main file:///shop.js:4";
    let stacks =
        format!("  (idle) {idle}\n  {main_js} {main}\n  {main_js};(anonymous) file:///shop.js:10 {anonymous}\n");
    assert_eq!(read(file), Ok(format!("s wall:wall:nanoseconds\n{stacks}")), "{file}");
}

#[test]
fn samples_are_time() {
    let times = r#""startTime":1000,"endTime":9000,"samples":[2,3,4,3]"#;
    check(
        &format!(r#"{{"nodes":{NODES},{times},"timeDeltas":[1000,2000,3000,500]}}"#),
        [1_000_000, 2_500_000, 3_000_000],
    );
    check(
        &format!(r#"{{"nodes":{NODES},{times},"timeDeltas":[0,2000,3000,1000]}}"#),
        [2_000_000, 5_000_000, 1_000_000],
    );
    check(&format!(r#"{{"nodes":{NODES},{times}}}"#), [2_000_000, 4_000_000, 2_000_000]);
    check(&format!(r#"{{"profile":{{"nodes":{NODES},{times}}}}}"#), [2_000_000, 4_000_000, 2_000_000]);
}

#[test]
fn hits_count_where_there_are_no_samples() {
    check(&format!(r#"{{"nodes":{NODES},"startTime":1000,"endTime":9000}}"#), [2_000_000, 4_000_000, 2_000_000]);
    check(&format!(r#"{{"nodes":{NODES},"samples":[]}}"#), [1_000_000, 2_000_000, 1_000_000]);
}

#[test]
fn the_file_says_when() {
    let asked = source("s").from_ns;
    let taken = |start_us: i64, source: &IngestQueryParams| {
        let end_us = start_us + 4_000_000;
        let file = format!(r#"{{"nodes":{NODES},"startTime":{start_us},"endTime":{end_us},"samples":[2,3]}}"#);
        let frame = &crate::tests::frames(&series(file.as_bytes(), source, limits()).unwrap()[0])[0];
        (frame.time_ns, frame.duration_ns)
    };
    let silent = IngestQueryParams { has_time: false, ..source("s") };
    let at = |time_ns| (time_ns, 4_000_000_000);
    assert_eq!(taken(asked / 1000 - 3_500_000_000, &silent), at(asked - 3_500_000_000_000));
    assert_eq!(taken(asked / 1000 - 7_000_000, &source("s")), at(asked));
    // V8's own clock counts from boot, so its times are ignored.
    assert_eq!(taken(9_420_750_291_744, &silent), at(asked));
}

#[test]
fn nodes_may_name_their_parents() {
    let nodes = NODES.replace(r#","children":[2,4]"#, "").replace(r#","children":[3]"#, "");
    let nodes = nodes.replace(r#""id":2"#, r#""id":2,"parent":1"#).replace(r#""id":3"#, r#""id":3,"parent":2"#);
    let nodes = nodes.replace(r#""id":4"#, r#""id":4,"parent":1"#);
    check(&format!(r#"{{"nodes":{nodes}}}"#), [1_000_000, 2_000_000, 1_000_000]);
}

#[test]
fn old_files_hold_calls_within_calls() {
    let leaf = r#"{"functionName":"","url":"file:///shop.js","lineNumber":10,"id":3,"hitCount":2,"children":[]}"#;
    let main = format!(
        r#"{{"functionName":"main","url":"file:///shop.js","lineNumber":4,"id":2,"hitCount":1,"children":[{leaf}]}}"#
    );
    let idle = r#"{"functionName":"(idle)","url":"","lineNumber":0,"id":4,"hitCount":1,"children":[]}"#;
    let head = format!(
        r#"{{"functionName":"(root)","url":"","lineNumber":0,"id":1,"hitCount":0,"children":[{main},{idle}]}}"#
    );
    let samples = r#""samples":[2,3,4],"timestamps":[9420750291744,9420750292744,9420750294744]"#;
    check(
        &format!(r#"{{"head":{head},"startTime":9420750,"endTime":9420751,{samples}}}"#),
        [1_000_000, 2_000_000, 1_500_000],
    );
    check(&format!(r#"{{"head":{head},"startTime":1,"endTime":1.004}}"#), [1_000_000, 2_000_000, 1_000_000]);
    // Real stacks are deeper than the JSON parser's recursion limit.
    let deep = (0..500).fold(leaf.to_owned(), |inner, _| {
        format!(r#"{{"functionName":"f","url":"","lineNumber":1,"id":1,"hitCount":0,"children":[{inner}]}}"#)
    });
    assert!(read(&format!(r#"{{"head":{deep}}}"#)).unwrap().contains("f :1;f :1;(anonymous)"));
}

#[test]
fn heap_profiles_are_memory() {
    let leaf =
        r#"{"callFrame":{"functionName":"load","url":"a.js","lineNumber":6},"selfSize":4096,"id":3,"children":[]}"#;
    let main = format!(
        r#"{{"callFrame":{{"functionName":"main","url":"a.js","lineNumber":0}},"selfSize":16,"id":2,"children":[{leaf}]}}"#
    );
    let root = r#""callFrame":{"functionName":"(root)","url":"","lineNumber":-1},"selfSize":0,"id":1"#;
    for samples in ["", r#","samples":[{"size":16,"nodeId":2,"ordinal":1}]"#] {
        assert_eq!(
            read(&format!(r#"{{"head":{{{root},"children":[{main}]}}{samples}}}"#)).unwrap(),
            "s memory:inuse_space:bytes\n  main a.js:1 16\n  main a.js:1;load a.js:7 4096\n"
        );
    }
}

#[test]
fn what_is_none_is_refused() {
    for (bad, why) in [
        ("{}".to_owned(), "no nodes"),
        (format!(r#"{{"nodes":{NODES},"samples":[9],"timeDeltas":[1]}}"#), "node 9"),
        (format!(r#"{{"nodes":{NODES},"samples":[2,3],"timeDeltas":[1]}}"#), "only 1 time deltas"),
        (format!(r#"{{"nodes":{}}}"#, NODES.replace(r#""hitCount":2"#, r#""children":[2]"#)), "contains a cycle"),
        (format!(r#"{{"nodes":{}}}"#, NODES.replace("[3]", "[8]")), "node 8"),
    ] {
        let seen = read(&bad).unwrap_err();
        assert!(seen.contains(why), "{seen}");
    }
}

#[test]
fn fuzz_cpuprofile() {
    let corpus = [
        format!(r#"{{"nodes":{NODES},"startTime":1000,"samples":[2,3],"timeDeltas":[1,-2]}}"#),
        r#"{"head":{"functionName":"a","id":1,"children":[{"functionName":"b","id":2,"hitCount":2}]},"samples":[1]}"#
            .to_owned(),
    ];
    flamelake_testkit::fuzz::fuzz_with_mutations("cpuprofile", &corpus.map(String::into_bytes), |input| {
        let _ = series(input, &source("s"), limits());
    });
}

#[test]
fn own_time_is_on_the_lines_that_were_hit() {
    let file = r#"{"nodes":[{"id":1,"callFrame":{"functionName":"(root)"},"children":[2]},
        {"id":2,"callFrame":{"functionName":"price","url":"a.js","lineNumber":9,"columnNumber":14},"hitCount":4,
         "positionTicks":[{"line":14,"ticks":3},{"line":11,"ticks":1}]}],"startTime":0,"endTime":4000}"#;
    let seen = crate::shown::render_file(file);
    assert!(seen.ends_with("\n  price a.js:11 1000000\n  price a.js:14 3000000\n"), "{seen}");
}
