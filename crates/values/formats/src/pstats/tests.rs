//! Tests of pstats files, which are written here in the marshal format of Python 2.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::ProfileFileFormat;
use crate::shown::{decode_any_format, own_costs, render_file};

fn tuple(items: &[Vec<u8>]) -> Vec<u8> {
    [&b"("[..], &(items.len() as u32).to_le_bytes(), &items.concat()].concat()
}

fn dictionary(entries: impl IntoIterator<Item = [Vec<u8>; 2]>) -> Vec<u8> {
    b"{".iter().copied().chain(entries.into_iter().flatten().flatten()).chain(*b"0").collect()
}

fn integer(number: i32) -> Vec<u8> {
    [&b"i"[..], &number.to_le_bytes()].concat()
}

fn seconds(ns: i64) -> Vec<u8> {
    [&b"g"[..], &(ns as f64 / 1e9).to_le_bytes()].concat()
}

fn text(text: &str) -> Vec<u8> {
    [&b"t"[..], &(text.len() as u32).to_le_bytes(), text.as_bytes()].concat()
}

fn key(name: &str) -> Vec<u8> {
    tuple(&[text("~"), integer(0), text(name)])
}

fn entry(name: &str, calls: i32, [own, total]: [i64; 2], callers: Vec<[Vec<u8>; 2]>) -> [Vec<u8>; 2] {
    [key(name), tuple(&[integer(calls), integer(calls), seconds(own), seconds(total), dictionary(callers)])]
}

fn caller(name: &str, total: i64) -> [Vec<u8>; 2] {
    [key(name), tuple(&[integer(1), integer(1), seconds(0), seconds(total)])]
}

#[test]
fn callers_have_times_or_only_counts() {
    let expected = "s wall:wall:nanoseconds\n  a;c 30\n  b;c 10\n";
    for callers in [vec![caller("a", 30), caller("b", 10)], vec![[key("a"), integer(3)], [key("b"), integer(1)]]] {
        let calls = if callers[0][1] == integer(3) { 4 } else { 2 };
        assert_eq!(render_file(dictionary([entry("c", calls, [40, 40], callers)])), expected);
    }
}

#[test]
fn calls_without_a_caller_are_at_the_root() {
    let file = dictionary([entry("c", 2, [40, 40], vec![caller("a", 30)])]);
    assert_eq!(render_file(file), "s wall:wall:nanoseconds\n  a;c 30\n  c 10\n");
    assert_eq!(render_file(b"{0"), "the profile holds no samples");
}

#[test]
fn the_sampling_profiler_has_an_entry_for_each_line_of_a_function() {
    let line = |line: i32| {
        let costs = tuple(&[integer(1), integer(1), seconds(20), seconds(20), dictionary([])]);
        [tuple(&[text("shop.py"), integer(line), text("price")]), costs]
    };
    let file = dictionary([line(4), line(5), [tuple(&[text("__sampled__")]), b"T".to_vec()]]);
    assert_eq!(render_file(file), "s wall:wall:nanoseconds\n  price shop.py:4 20\n  price shop.py:5 20\n");
}

#[test]
fn only_data_is_read() {
    let with = |value: &[u8]| render_file(dictionary([[key("f"), value.to_vec()]]));
    assert_eq!(
        with(b"c\0\0\0\0"),
        "not a cProfile (pstats) file: the file contains a Python code object, but only plain data is accepted"
    );
    assert!(with(b"\xa9\x01r\0\0\0\0").ends_with("a reference points to a value that does not exist"));
    assert!(with(&b")\x01".repeat(100_000)).ends_with("the Python values in the file are nested too deeply"));
    assert!(with(b"(\xff\xff\xff\x7fN").ends_with("unknown type 0x30"));
    assert!(with(b"s\xff\xff\xff\x7f").ends_with("it is cut short"));
    assert!(
        with(b"N").ends_with(
            "a function's record is malformed. Write the file again with `python -m cProfile -o FILE SCRIPT`"
        )
    );
}

proptest! {
    #[test]
    fn own_times_are_exact(
        functions in prop::collection::vec((1..1_i64 << 45, prop::collection::btree_map(0..8_u8, 0..1_i64 << 45, 0..4)), 1..8),
    ) {
        let entries = functions.iter().enumerate().map(|(at, (own, callers))| {
            let callers = callers.iter().map(|(name, total)| caller(&format!("f{name}"), *total)).collect();
            entry(&format!("f{at}"), 2, [*own, *own * 2], callers)
        });
        let expected: BTreeMap<_, _> = functions.iter().enumerate().map(|(at, (own, _))| (format!("f{at}"), *own)).collect();
        prop_assert_eq!(&own_costs(&decode_any_format(dictionary(entries)).unwrap().series)["wall:wall:nanoseconds"], &expected);
    }
}

#[test]
fn fuzz_pstats() {
    crate::recorded::fuzz(
        ProfileFileFormat::Pstats,
        "cprofile",
        &[&dictionary([entry("c", 2, [4, 4], vec![caller("a", 3)])])],
    );
}
