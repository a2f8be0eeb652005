//! Tests of jemalloc's heap files, with and without names.

use std::fmt::Write as _;

use proptest::prelude::*;

use crate::ProfileFileFormat;
use crate::shown::{decode_any_format, own_costs, render_file};

const NAMED: &str = "--- symbol\nbinary=shop\n0x10 prof_backtrace\n0x1f _rjem_malloc<0000000000023910>\n\
    0x2f load<0000000000001184>--Iter::operator--\n0x3f main\n---\n--- heap\nheap_v2/1\n  t*: 2: 64 [0: 0]\n\
    @ 0x10 0x20 0x30 0x40\n  t*: 2: 64 [0: 0]\n  t0: 2: 64 [0: 0]\n";

#[test]
fn names_replace_addresses_and_the_allocator_is_left_out() {
    let heap = decode_any_format(NAMED).unwrap();
    assert_eq!((heap.warnings.len(), heap.series[0].label("__delta__")), (0, ""));
    assert_eq!(render_file(NAMED), "s memory:inuse_objects:count\n  main;load;Iter::operator-- 2\n");
}

#[test]
fn addresses_count_from_the_start_of_their_file() {
    let at = |start: u64| {
        let address = start + 0x20;
        let end = start + 0x1000;
        let text = format!(
            "heap_v2/1\n@ {address:#x}\n t*: 1: 8 [0: 0]\nMAPPED_LIBRARIES:\n{start:x}-{end:x} r-xp 00003000 fe:00 7 /my shop\n"
        );
        let heap = decode_any_format(text).unwrap();
        assert!(heap.warnings[0].contains("as inuse_space"));
        own_costs(&heap.series)["memory:inuse_space:bytes"].keys().cloned().collect::<Vec<_>>()
    };
    assert_eq!([at(0x5500_0000_0000), at(0x40_0000)], [["my shop!0x3020"], ["my shop!0x400020"]]);
}

#[test]
fn damage_is_reported() {
    assert!(render_file(format!("{NAMED}@ 0x10 0x")).ends_with("line 14 has no count and was left out"));
    assert!(render_file("heap_v2/1\n@ main\n t*: 1: 8 [0: 0]\n").ends_with("line 2 is not a list of addresses"));
    assert!(render_file("heap_v2/many\n").ends_with("it has no `heap_v2/RATE` line"));
}

proptest! {
    #[test]
    fn each_stack_is_scaled_by_its_probability(
        stacks in prop::collection::vec((1..1000_i64, 8..10_000_000_i64), 1..10),
        rate in 10..22_u32,
    ) {
        let mut text = format!("heap_v2/{}\n  t*: 1: 1 [0: 0]\n", 1 << rate);
        let mut expected = 0.0;
        for (at, (objects, size)) in stacks.iter().enumerate() {
            let counts = format!("{objects}: {} [0: 0]", objects * size);
            writeln!(text, "@ {:#x}\n  t*: {counts}\n  t3: {counts}", at % 4 + 1).unwrap();
            expected += (objects * size) as f64 / (1.0 - (-*size as f64 / f64::from(1 << rate)).exp());
        }
        let total: i64 = own_costs(&decode_any_format(text).unwrap().series)["memory:inuse_space:bytes"].values().sum();
        prop_assert!((total as f64 - expected).abs() < 11.0, "{total} {expected}");
    }
}

#[test]
fn fuzz_jemalloc() {
    crate::recorded::fuzz(ProfileFileFormat::Jemalloc, "jemalloc", &[NAMED.as_bytes()]);
}
