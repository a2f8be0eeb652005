//! Tests of speedscope files as various profilers write them.

use super::*;
use crate::shown::render;
use crate::tests::{limits, source};

fn file(profiles: &str) -> String {
    let frames = r#"[{"name":"a"},{"name":"b"},{"name":"run","file":"a.py","line":3},{"name":"run","file":"b.py","line":null,"col":1}]"#;
    format!(r#"{{"$schema":"{SCHEMA}","shared":{{"frames":{frames}}},"profiles":[{profiles}]}}"#)
}

fn sampled_in(unit: &str, samples: &str, weights: &str) -> String {
    format!(
        r#"{{"type":"sampled","name":"t","unit":"{unit}","startValue":0,"endValue":1,"samples":{samples},"weights":{weights}}}"#
    )
}

fn evented_of(events: &[(char, f64, u32)]) -> String {
    let event = |(kind, at, frame): &(char, f64, u32)| format!(r#"{{"type":"{kind}","at":{at},"frame":{frame}}}"#);
    let events: Vec<String> = events.iter().map(event).collect();
    format!(
        r#"{{"type":"evented","name":"t","unit":"milliseconds","startValue":0,"endValue":9,"events":[{}]}}"#,
        events.join(",")
    )
}

fn read(name: &str, profiles: &str) -> Result<String, String> {
    series(file(profiles).as_bytes(), &source(name), limits())
        .map(|series| render(&series))
        .map_err(|refused| refused.to_string())
}

fn check(name: &str, profiles: &str, expected: &str) {
    assert_eq!(read(name, profiles).as_deref(), Ok(expected), "{name} {profiles}");
}

#[test]
fn weights_are_exact_in_the_unit_of_the_file() {
    for (unit, weights, expected) in [
        ("nanoseconds", "[5,5]", 10),
        ("microseconds", "[0.25,1]", 1250),
        ("milliseconds", "[1.000001,2]", 3_000_001),
        ("seconds", "[0.001,0.0005]", 1_500_000),
    ] {
        let expected = format!("s wall:wall:nanoseconds t\n  a {expected}\n");
        check("s", &sampled_in(unit, "[[0],[0]]", weights), &expected);
        let mut fast = source("s");
        fast.sample_rate = 1000;
        let file = file(&sampled_in(unit, "[[0],[0]]", weights));
        assert_eq!(render(&series(file.as_bytes(), &fast, limits()).unwrap()), expected, "{unit}");
    }
    check("s", &sampled_in("bytes", "[[0],[0,1]]", "[2048,1024]"), "s memory:samples:bytes t\n  a 2048\n  a;b 1024\n");
    // Weights without a unit are sample counts, and the request gives the period.
    check("s", &sampled_in("none", "[[0],[0]]", "[2,0.5]"), "s process_cpu:cpu:nanoseconds t\n  a 25000000\n");
    assert!(read("s", &sampled_in("horses", "[[0]]", "[1]")).unwrap_err().contains("seconds, bytes"));
}

#[test]
fn numbers_and_words_may_be_spelled_otherwise() {
    let plain = "s wall:wall:nanoseconds t\n  a 5\n  a;b 7\n";
    check("s", &sampled_in("Nanoseconds ", "[[0.0],[\"0\",1]]", "[5.0,\"7\"]"), plain);
    check("s", &sampled_in("nanoseconds", "[[0],[0,1]]", "[5,7]").replace("sampled", "Sampled"), plain);
}

#[test]
fn what_the_name_says_counts_where_the_unit_allows_it() {
    for (name, unit, expected) in [
        ("s.cpu", "seconds", "s process_cpu:cpu:nanoseconds t\n  a 1000000000\n"),
        ("com.acme.shop", "seconds", "com.acme.shop wall:wall:nanoseconds t\n  a 1000000000\n"),
        ("s.mutex_duration", "seconds", "s mutex:delay:nanoseconds t\n  a 1000000000\n"),
        ("s.alloc_space", "seconds", "s wall:wall:nanoseconds t\n  a 1000000000\n"),
        ("s.alloc_space", "bytes", "s memory:alloc_space:bytes t\n  a 1\n"),
        ("s.cpu", "bytes", "s memory:samples:bytes t\n  a 1\n"),
        ("s.goroutines", "none", "s goroutine:goroutines:count t\n  a 1\n"),
    ] {
        check(name, &sampled_in(unit, "[[0]]", "[1]"), expected);
    }
}

#[test]
fn threads_have_the_type_that_one_alone_would_have() {
    let thread = |name: &str, unit: &str| sampled_in(unit, "[[0]]", "[1]").replace(r#""t""#, &format!("{name:?}"));
    let two = |unit: &str| [thread("t", unit), thread("u", unit)].join(",");
    check(
        "s",
        &two("seconds"),
        "s wall:wall:nanoseconds t\n  a 1000000000\ns wall:wall:nanoseconds u\n  a 1000000000\n",
    );
    check(
        "s",
        &two("none"),
        "s process_cpu:cpu:nanoseconds t\n  a 10000000\ns process_cpu:cpu:nanoseconds u\n  a 10000000\n",
    );
    for name in ["s.cpu", "s.cpu{service_name=s}"] {
        for (profiles, threads) in [(thread("t", "seconds"), 1), (two("seconds"), 2)] {
            let seen = read(name, &profiles).unwrap();
            assert_eq!(seen.matches("s process_cpu:cpu:nanoseconds").count(), threads, "{seen}");
        }
    }
    // Threads with the same name become one series, even if their units differ.
    let same = [thread("t", "seconds"), thread("t", "milliseconds")].join(",");
    check("s", &same, "s wall:wall:nanoseconds t\n  a 1001000000\n");
}

#[test]
fn frames_keep_their_places() {
    let expected = "s wall:wall:nanoseconds t\n  a;run (a.py) a.py:3 2\n  a;run (b.py) b.py:0 1\n";
    check("s", &sampled_in("nanoseconds", "[[0,2],[0,3]]", "[2,1]"), expected);
}

#[test]
fn samples_without_frames_keep_their_value() {
    let expected = "s wall:wall:nanoseconds t\n  [no stack] 5\n  a 2\n";
    check("s", &sampled_in("nanoseconds", "[[0],[]]", "[2,5]"), expected);
}

#[test]
fn frames_close_in_any_order() {
    let stacks = |stacks: &str| format!("s wall:wall:nanoseconds t\n{stacks}");
    let ordered = [('O', 0.0, 0), ('O', 0.0, 1), ('O', 1.0, 2), ('C', 2.0, 2), ('C', 2.0, 1), ('C', 3.0, 0)];
    let expected = stacks("  a 1000000\n  a;b 1000000\n  a;b;run a.py:3 1000000\n");
    check("s", &evented_of(&ordered), &expected);
    let mut swapped = ordered;
    swapped.swap(3, 4);
    check("s", &evented_of(&swapped), &expected);
    // A caller closes slightly before its callee, which stays open until its own event.
    let late = [('O', 0.0, 0), ('O', 1.0, 1), ('C', 2.0, 0), ('C', 2.5, 1)];
    check("s", &evented_of(&late), &stacks("  a 1000000\n  a;b 1000000\n  b 500000\n"));
    // A frame of zero length with swapped events, and frames that never close.
    let odd = [('O', 0.0, 0), ('C', 1.0, 1), ('O', 1.0, 1), ('O', 8.0, 1)];
    check("s", &evented_of(&odd), &stacks("  a 8000000\n  a;b 1000000\n"));
    let unopened = [('O', 0.0, 0), ('C', 1.0, 1), ('C', 2.0, 0)];
    assert_eq!(
        read("s", &evented_of(&unopened)).unwrap_err(),
        "the speedscope profile closes frame 1, which is not open"
    );
}

#[test]
fn old_and_odd_files_are_read() {
    let expected = "s wall:wall:nanoseconds t\n  a 33000000\n";
    let quoted = sampled_in("milliseconds", "[[0],[0]]", "[30,3]")
        .replace(r#""startValue":0,"endValue":1"#, r#""startValue":"2.596964","endValue":"35,596964""#);
    check("s", &quoted, expected);
    let plain = file(&quoted);
    let bytes = |text: &str| series(text.as_bytes(), &source("s"), limits()).map(|series| render(&series));
    assert_eq!(bytes(&format!("\u{feff}{plain}")).unwrap(), expected);
    assert_eq!(bytes(&plain.replace(&format!("\"$schema\":{SCHEMA:?},"), "")).unwrap(), expected);
    assert!(bytes(&plain.replace("speedscope", "other")).is_err());
    let nameless = plain.replace(r#""name":"t""#, r#""name":null"#);
    assert_eq!(bytes(&nameless).unwrap(), expected.replace(" t\n", "\n"));
}

#[test]
fn a_thread_that_was_mostly_idle_lasts_as_long_as_the_recording() {
    let quiet = sampled_in("seconds", "[[0]]", "[1]");
    let busy = quiet.replace(r#""endValue":1"#, r#""endValue":4"#).replace("[1]", "[4]");
    let busy = busy.replacen(r#""name":""#, r#""name":"busy "#, 1);
    let seconds = |source: &IngestQueryParams| {
        let series = series(file(&format!("{quiet},{busy}")).as_bytes(), source, limits()).unwrap();
        series.iter().map(|one| crate::tests::frames(one)[0].duration_ns / 1_000_000_000).collect::<Vec<_>>()
    };
    let asked = source("s");
    assert_eq!(
        seconds(&IngestQueryParams { has_time: false, ..source("s") }),
        [0, 0],
        "a sum of samples is no duration"
    );
    assert_eq!(seconds(&IngestQueryParams { until_ns: asked.from_ns + 15_000_000_000, ..asked }), [15, 15]);
}

#[test]
fn threads_that_start_late_have_the_time_of_the_whole_recording() {
    let thread = |name: &str, start: u32, end: u32| {
        evented_of(&[('O', start.into(), 0), ('C', end.into(), 0)])
            .replace(r#""startValue":0,"endValue":9"#, &format!(r#""startValue":{start},"endValue":{end}"#))
            .replace(r#""name":"t""#, &format!(r#""name":"{name}""#))
    };
    let threads = [thread("late", 12, 26), thread("main", 2, 20), thread("brief", 18, 19)].join(",");
    let series = series(file(&threads).as_bytes(), &source("s"), limits()).unwrap();
    let heads = series.iter().map(|one| crate::tests::frames(one).remove(0));
    assert_eq!(
        heads.map(|head| (head.time_ns, head.duration_ns)).collect::<Vec<_>>(),
        [(source("s").from_ns, 24_000_000); 3]
    );
}

#[test]
fn the_bytes_of_memray_are_in_use_unless_the_request_says_otherwise() {
    let memray = file(&sampled_in("bytes", "[[0]]", "[64]")).replacen('{', r#"{"exporter":"memray@1.21.0","#, 1);
    for (name, kind) in [("s", "inuse_space"), ("s.alloc_space", "alloc_space")] {
        let stored = render(&series(memray.as_bytes(), &source(name), limits()).unwrap());
        assert_eq!(stored, format!("s memory:{kind}:bytes t\n  a 64\n"));
    }
}

#[test]
fn the_stated_kind_of_memory_applies_to_bytes_and_objects() {
    let profiles = [sampled_in("bytes", "[[0]]", "[64]"), sampled_in("none", "[[0]]", "[2]")].join(",");
    let memray = file(&profiles).replacen('{', r#"{"exporter":"memray@1.21.0","#, 1);
    for (name, kind) in [("s.alloc_space", "alloc"), ("s.alloc_objects", "alloc"), ("s.inuse_space", "inuse")] {
        let stored = render(&series(memray.as_bytes(), &source(name), limits()).unwrap());
        assert_eq!(stored, format!("s memory:{kind}_space:bytes t\n  a 64\ns memory:{kind}_objects:count t\n  a 2\n"));
    }
}

#[test]
fn the_file_says_when_and_how_often() {
    let now = 1_795_359_600.0;
    let profile = sampled_in("seconds", "[[0],[0]]", "[0.002,0.004]");
    let head = |start: f64, source: &IngestQueryParams| {
        let profile = profile
            .replace(r#""startValue":0,"endValue":1"#, &format!(r#""startValue":{start},"endValue":{}"#, start + 5.0));
        let series = crate::decode_profile_body(&file(&profile).into(), "", None, source, limits()).unwrap().series;
        let frame = &crate::tests::frames(&series[0])[0];
        (frame.time_ns, frame.duration_ns, frame.period)
    };
    let asked = source("s").from_ns;
    let silent = IngestQueryParams { has_time: false, ..source("s") };
    let at = |time_ns| (time_ns, 5_000_000_000, 2_000_000);
    assert_eq!(head(0.0, &silent), at(asked));
    assert_eq!(head(now - 7.0, &silent), at(asked - 7_000_000_000));
    // Just within the tenant's one-hour ingestion window, and then outside it.
    assert_eq!(head(now - 3500.0, &silent), at(asked - 3_500_000_000_000));
    assert_eq!(head(now - 7200.0, &silent), at(asked));
    assert_eq!(head(now - 7.0, &source("s")), at(asked), "the request says when");
}

#[test]
fn allocations_are_counted_and_never_time() {
    let allocations = sampled_in("none", "[[0],[0,1]]", "[40,9]");
    let memray = file(&allocations).replacen('{', r#"{"exporter":"memray@1.21.0","#, 1);
    let expected = "s memory:inuse_objects:count t\n  a 40\n  a;b 9\n";
    for name in ["s", "s.cpu"] {
        assert_eq!(render(&series(memray.as_bytes(), &source(name), limits()).unwrap()), expected);
    }
    let named = read("s", &allocations.replace(r#""name":"t""#, r#""name":"Allocations""#)).unwrap();
    assert!(named.starts_with("s memory:alloc_objects:count Allocations"), "{named}");
}

#[test]
fn the_pseudo_frames_of_dotnet_trace_have_no_cost() {
    let events = [('O', 0.0, 0), ('O', 0.0, 1), ('C', 2.0, 1), ('O', 2.0, 2), ('C', 3.0, 2), ('C', 3.0, 0)];
    let text = file(&evented_of(&events)).replacen(r#""b""#, r#""CPU_TIME""#, 1);
    let text = text.replacen(r#""run""#, r#""UNMANAGED_CODE_TIME""#, 1);
    assert_eq!(crate::shown::render_file(text), "s wall:wall:nanoseconds t\n  a 3000000\n");
}
