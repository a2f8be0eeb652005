//! Tests the table layouts of different versions of the Firefox Profiler's processed format.

use proptest::prelude::*;

use crate::shown::{decode_any_format, own_costs, render_file};
use crate::{ProfileContent, ProfileFileFormat};

const META: &str = r#""meta":{"preprocessedProfileVersion":49,"interval":0.5,"startTime":1795359000000,"sampleUnits":{"threadCPUDelta":"µs"}}"#;
const TEXTS: &str = r#""stringArray":["main","draw","app.js"]"#;
const TABLES: &str = r#""stackTable":{"frame":[0,1],"prefix":[null,0]},"frameTable":{"func":[0,1],"line":[null,12]},
    "funcTable":{"name":[0,1],"resource":[-1,-1],"fileName":[null,2],"lineNumber":[null,10]}"#;
const SAMPLES: &str = r#""name":"Main","samples":{"stack":[1,0,1],"time":[10,11,12],"weight":null}"#;
const EXPECTED: &str = "s wall:wall:nanoseconds Main\n  main 500000\n  main;draw app.js:12 1000000\n";

fn file(thread: &str) -> String {
    format!(r#"{{{META},"threads":[{{{thread},{TEXTS},{TABLES}}}]}}"#)
}

fn newest() -> String {
    let tables = TABLES
        .replace(r#""prefix":[null,0]"#, r#""prefixOffset":[0,1]"#)
        .replace(r#""fileName":[null,2]"#, r#""source":[null,0]"#);
    let samples = SAMPLES.replace(r#""time":[10,11,12]"#, r#""timeDeltas":[10,1,1]"#);
    format!(r#"{{{META},"shared":{{{TEXTS},{tables},"sources":{{"filename":[2]}}}},"threads":[{{{samples}}}]}}"#)
}

#[test]
fn all_layouts_give_the_same_profile() {
    let shared_texts = format!(r#"{{{META},"shared":{{{TEXTS}}},"threads":[{{{SAMPLES},{TABLES}}}]}}"#);
    for text in [file(SAMPLES), shared_texts, newest()] {
        assert_eq!(render_file(&text), EXPECTED, "{text}");
        let ProfileContent::Tables(tables) = &decode_any_format(text).unwrap().series[0].profiles[0].content else {
            panic!("tables")
        };
        assert_eq!(tables.duration_ns(), 2_500_000);
    }
}

#[test]
fn threads_of_one_name_are_merged_although_their_tables_differ() {
    let other = TEXTS.replace("main", "idle");
    let text = format!(r#"{{{META},"threads":[{{{SAMPLES},{TEXTS},{TABLES}}},{{{SAMPLES},{other},{TABLES}}}]}}"#);
    assert_eq!(render_file(text), EXPECTED.replacen("\n", "\n  idle 500000\n  idle;draw app.js:12 1000000\n", 1));
}

#[test]
fn weights_have_the_unit_that_the_file_states() {
    for (thread, expected) in [
        (
            r#""samples":{"stack":[0],"weight":[2.5],"weightType":"tracing-ms"}"#,
            "s wall:wall:nanoseconds\n  main 2500000\n",
        ),
        (r#""samples":{"stack":[0],"weight":[64],"weightType":"bytes"}"#, "s memory:samples:bytes\n  main 64\n"),
        (
            r#""samples":{"stack":[null],"weight":[0],"threadCPUDelta":[7]}"#,
            "s process_cpu:cpu:nanoseconds\n  [no stack] 7000\n",
        ),
        (r#""nativeAllocations":{"stack":[0,0],"weight":[64,-64]}"#, "s memory:alloc_space:bytes\n  main 64\n"),
        (r#""samples":{"stack":[0],"weight":[-1]}"#, "1 samples have negative weights and were left out"),
    ] {
        assert_eq!(render_file(file(thread)), expected);
    }
}

#[test]
fn late_samples_count_as_wall_clock_time_and_pauses_do_not() {
    // The stated interval is 0.5 ms. The first sample has no gap before it, and counts as the mean of the others.
    for (gap_ms, cpu_us, total_us) in
        [(0.5, 500, 2500), (0.7, 700, 2750), (2.5, 0, 5000), (98.5, 98_500, 125_000), (98.5, 0, 2500)]
    {
        let columns = format!(r#""timeDeltas":[9,0.5,0.5,{gap_ms},0.5],"threadCPUDelta":[0,0,0,{cpu_us},0]"#);
        let text = file(&format!(r#""samples":{{"stack":[0,0,0,0,0],{columns}}}"#));
        let costs = own_costs(&decode_any_format(text).unwrap().series);
        assert_eq!(costs["wall:wall:nanoseconds"]["main"], total_us * 1000, "{columns}");
    }
}

#[test]
fn vernier_has_retained_bytes_and_counts_its_allocations() {
    for (thread, expected) in [
        (r#""samples":{"stack":[0],"weight":[64],"weightType":"bytes"}"#, "s memory:inuse_space:bytes\n  main 64\n"),
        (r#""jsAllocations":{"stack":[0,0],"weight":[1,1]}"#, "s memory:alloc_objects:count\n  main 2\n"),
    ] {
        assert_eq!(
            render_file(file(thread).replace(r#""interval""#, r#""product":"Ruby/Vernier","interval""#)),
            expected
        );
    }
}

#[test]
fn an_address_keeps_its_library_and_build_id() {
    let text = file(&format!(r#"{SAMPLES},"resourceTable":{{"lib":[0]}}"#))
        .replace("draw", "0x1a")
        .replace("[-1,-1]", "[-1,0]");
    let series =
        decode_any_format(text.replacen('{', r#"{"libs":[{"path":"/bin/shop","codeId":"ab12"}],"#, 1)).unwrap().series;
    assert_eq!(own_costs(&series)["wall:wall:nanoseconds"]["shop!0x1a"], 1_000_000);
    let frame = crate::tests::frames(&series[0]).remove(0);
    assert!(frame.mappings.iter().any(|mapping| frame.strings.get(mapping.build_id) == "ab12"));
}

#[test]
fn broken_tables_are_refused() {
    for (from, to, says) in [
        (r#""prefix":[null,0]"#, r#""prefix":[1,0]"#, "of stackTable is missing or invalid"),
        ("[1,0,1]", "[9]", "row 9 of stackTable is missing or invalid"),
        (r#""func":[0,1]"#, r#""func":[0]"#, "row 1 of frameTable is missing or invalid"),
        (r#""name":[0,1]"#, r#""name":[0,7]"#, "row 7 of stringArray is missing or invalid"),
        (r#""weight":null"#, r#""weightType":"horses""#, "is not samples, tracing-ms or bytes"),
    ] {
        assert!(render_file(file(SAMPLES).replace(from, to)).ends_with(says), "{to}");
    }
}

proptest! {
    #[test]
    fn totals_are_the_sums_of_weights_and_of_cpu_time(rows in prop::collection::vec((0..2_u8, 1..1000_i64, 1..1000_i64), 1..50)) {
        let stacks: Vec<u8> = rows.iter().map(|row| row.0).collect();
        let (weights, cpu): (Vec<i64>, Vec<i64>) = rows.iter().map(|row| (row.1, row.2)).unzip();
        let text = file(&format!(r#""samples":{{"stack":{stacks:?},"weight":{weights:?},"threadCPUDelta":{cpu:?}}}"#));
        let totals: Vec<i64> = own_costs(&decode_any_format(text).unwrap().series).values().map(|own| own.values().sum()).collect();
        prop_assert_eq!(totals, [cpu.iter().sum::<i64>() * 1000, weights.iter().sum::<i64>() * 500_000]);
    }
}

#[test]
fn fuzz_firefox() {
    crate::recorded::fuzz(ProfileFileFormat::Firefox, "samply", &[file(SAMPLES).as_bytes(), newest().as_bytes()]);
}
