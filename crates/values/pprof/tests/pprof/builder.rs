//! Tests of `PprofBuilder`: merging, truncation, trimming for PGO, and encoding.

use flamelake_model::{ProfileType, TimestampMs};
use flamelake_pprof::frame::Line;
use flamelake_pprof::{FunctionToIntern, GoPgoOptions, MappingDescriptor, PartialProfile, PprofBuilder, PprofMetadata};
use proptest::prelude::*;
use prost::Message;

use crate::message::Profile;

fn feed(builder: &mut PprofBuilder, folded: &str) {
    for line in folded.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (stack, value) = line.rsplit_once(' ').unwrap();
        let mapping = builder.intern_mapping(MappingDescriptor {
            filename: "app",
            has_functions: true,
            ..MappingDescriptor::default()
        });
        let mut locations = Vec::new();
        for frame in stack.split(';').rev() {
            let inner_first = frame.split(" > ").collect::<Vec<_>>().into_iter().rev();
            let lines: Vec<Line> = inner_first
                .map(|name| {
                    let function = FunctionToIntern { name, system_name: name, filename: "f.go", start_line: 1 };
                    Line { function: builder.intern_function(function), line: name.len() as i64 }
                })
                .collect();
            locations.push(builder.intern_location(mapping, 0, false, &lines));
        }
        builder.add_sample(&locations, value.parse().unwrap());
    }
}

fn built(folded: &str) -> PprofBuilder {
    let mut builder = PprofBuilder::new();
    feed(&mut builder, folded);
    builder
}

fn read(builder: &PprofBuilder) -> Profile {
    Profile::decode(builder.encode(None).as_slice()).unwrap()
}

fn folded(builder: &PprofBuilder) -> String {
    // A profile without samples encodes to zero bytes.
    if builder.is_empty() { String::new() } else { read(builder).folded().join("\n") }
}

#[test]
fn equal_stacks_are_summed() {
    let builder = built("a;b 1\na;c > d 2\na;b 4\nz 0");
    assert_eq!(folded(&builder), "a;b 5\na;c > d 2");
    let written = read(&builder);
    assert_eq!(written.functions().len(), 4, "z has no value and is not written");
    assert!(written.functions().values().all(|count| *count == 1));
}

#[test]
fn metadata_follow_the_profile_type() {
    let of = |id: &str| PprofMetadata::with_default_period(&ProfileType::parse(id).unwrap(), TimestampMs(1234));
    let written = built("a 1").encode(Some(&of("memory:inuse_space:bytes:space:bytes")));
    let profile = Profile::decode(written.as_slice()).unwrap();
    let value_type = |t: &crate::message::ValueType| format!("{}:{}", profile.text(t.kind), profile.text(t.unit));
    assert_eq!(value_type(&profile.sample_type[0]), "inuse_space:bytes");
    assert_eq!(value_type(profile.period_type.as_ref().unwrap()), "space:bytes");
    assert_eq!(profile.text(profile.default_sample_type), "inuse_space");
    assert_eq!((profile.period, profile.time_nanos, profile.duration_nanos), (524_288, 1_234_000_000, 0));
    assert_eq!(of("process_cpu:cpu:nanoseconds:cpu:nanoseconds").period, 1_000_000_000);
    assert_eq!(of("block:delay:nanoseconds::").period, 1);
    let profile = Profile::decode(built("a 1").encode(Some(&of("block:delay:nanoseconds::"))).as_slice()).unwrap();
    assert_eq!(profile.period_type, Some(crate::message::ValueType { kind: 0, unit: 0 }), "present with index 0");
}

#[test]
fn nothing_is_no_bytes() {
    assert!(PprofBuilder::new().encode(Some(&PprofMetadata::default())).is_empty());
    assert!(PprofBuilder::new().merge_encoded(&[]).is_ok());
    assert!(PprofBuilder::new().merge_encoded(&[0xff]).is_err());
}

#[test]
fn encoded_partials_merge() {
    let parts = ["a;b 1\na;c 2", "a;c 3\nx > y;z 4", ""];
    let mut merged = PprofBuilder::new();
    for part in &parts {
        merged.merge_encoded(&built(part).encode(None)).unwrap();
    }
    assert_eq!(folded(&merged), folded(&built(&parts.join("\n"))));
}

#[test]
fn mappings_are_equal_by_pages_offset_and_binary() {
    let mut builder = PprofBuilder::new();
    let parts = |start, limit, filename, build_id| MappingDescriptor {
        memory_start: start,
        memory_limit: limit,
        filename,
        build_id,
        ..MappingDescriptor::default()
    };
    let first = builder.intern_mapping(parts(0x1000, 0x1800, "app", ""));
    let moved = builder.intern_mapping(parts(0x5000, 0x5fff, "app", ""));
    let by_id = builder.intern_mapping(parts(0x1000, 0x1800, "app", "id"));
    let same_id = builder.intern_mapping(parts(0x1000, 0x1800, "renamed", "id"));
    let larger = builder.intern_mapping(parts(0x1000, 0x2001, "app", ""));
    assert_eq!(by_id, same_id);
    let a = builder.intern_location(first, 0x1234, false, &[]);
    let b = builder.intern_location(moved, 0x5234, false, &[]);
    assert_eq!(a, b, "the same place in the binary");
    assert_ne!(a, builder.intern_location(by_id, 0x1234, false, &[]));
    assert_ne!(a, builder.intern_location(larger, 0x1234, false, &[]));
    builder.add_sample(&[a], 1);
    let written = read(&builder);
    assert_eq!((written.mapping.len(), written.location[0].address), (1, 0x1234));
}

#[test]
fn light_leaf_parts_become_other() {
    let text = "a;b;c 1\na;b 2\na;d 300\ne 4";
    let cut = |max_nodes| {
        let mut builder = built(text);
        builder.truncate(max_nodes);
        folded(&builder)
    };
    // The functions have these totals: a 303, d 300, e 4, b 3, c 1.
    assert_eq!(cut(0), "a;b 2\na;b;c 1\na;d 300\ne 4");
    assert_eq!(cut(5), cut(0));
    assert_eq!(cut(3), "a;d 300\na;other 3\ne 4");
    assert_eq!(cut(2), "a;d 300\na;other 3\nother 4");
    assert_eq!(cut(1), "a;other 303\nother 4");
    let mut builder = built(text);
    builder.truncate(2);
    let written = read(&builder);
    let last = written.function.last().unwrap();
    assert_eq!((written.text(last.name), written.text(last.system_name)), ("other".to_owned(), "other".to_owned()));
    assert_eq!(written.location.last().unwrap().mapping_id, 1);
}

#[test]
fn ties_stay_and_inlined_functions_count() {
    let mut builder = built("a 5\nb 5\nc 5\nd 1");
    builder.truncate(2);
    assert_eq!(folded(&builder), "a 5\nb 5\nc 5\nother 1");
    let mut builder = built("a;x > y 1\na;x 9");
    builder.truncate(2);
    assert_eq!(folded(&builder), "a;other 1\na;x 9", "a location goes whole");
}

#[test]
fn pgo_keeps_leaves_and_aggregates_callees() {
    let shape = |keep_locations, aggregate_callees| {
        let mut builder = PprofBuilder::with_go_pgo(Some(GoPgoOptions { keep_locations, aggregate_callees }));
        feed(&mut builder, "main;a;leaf 1\nmain;b;leaf 2\nleaf 4");
        builder
    };
    assert_eq!(folded(&shape(1, false)), "leaf 7");
    assert_eq!(folded(&shape(2, false)), "a;leaf 1\nb;leaf 2\nleaf 4");
    assert_eq!(folded(&shape(0, false)), "leaf 4\nmain;a;leaf 1\nmain;b;leaf 2");
    let written = read(&shape(1, true));
    assert_eq!((written.folded().join(""), written.location[0].line[0].line), ("leaf 7".to_owned(), 0));
    let mut merged = PprofBuilder::new();
    merged.merge_encoded(&shape(2, true).encode(None)).unwrap();
    assert_eq!(folded(&merged), folded(&shape(2, true)));
}

#[test]
fn the_call_tree_has_the_stacks_with_their_inlined_frames() {
    let stacks = built("main;a > leaf 10\nmain;b 30").to_call_tree().folded_stacks();
    assert_eq!(stacks.into_iter().collect::<Vec<_>>(), [("main;a;leaf".to_owned(), 10), ("main;b".to_owned(), 30)]);
}

#[test]
fn values_that_cancel_out_leave_no_sample() {
    assert_eq!(folded(&built("a;b 1\na;c -2\na;b -1")), "a;c -2");
    assert!(built("a 1\na -1").is_empty());
}

#[test]
fn deep_stacks_share_their_callers_until_they_are_encoded() {
    let callers: String = (0..300).map(|depth| format!("caller{depth};")).collect();
    let mut lines: Vec<String> =
        (0..2000).map(|leaf| format!("{callers}leaf{leaf} {}", 1_i64 << (leaf % 63))).collect();
    let builder = built(&lines.join("\n"));
    lines.sort();
    assert_eq!(folded(&builder), lines.join("\n"));
    let encoded = builder.encode(None).len();
    assert!(builder.memory_bytes() * 2 < encoded);
    assert!((encoded..encoded * 3 / 2).contains(&builder.estimate_encoded_bytes()));
}

#[test]
fn merging_builders_rebases_addresses() {
    let loaded_at = |start: u64| {
        let mut builder = PprofBuilder::new();
        let binary = MappingDescriptor { filename: "app", ..MappingDescriptor::default() };
        let mapping =
            builder.intern_mapping(MappingDescriptor { memory_start: start, memory_limit: start + 0x800, ..binary });
        let location = builder.intern_location(mapping, start + 0x234, false, &[]);
        builder.add_sample(&[location], 1);
        builder
    };
    let mut merged = loaded_at(0x1000);
    merged.merge(&loaded_at(0x5000));
    let written = read(&merged);
    assert_eq!((written.location.len(), written.location[0].address), (1, 0x1234));
    assert_eq!(written.sample[0].value, [2]);
}

fn folded_text() -> impl Strategy<Value = String> {
    let stack = proptest::collection::vec(prop_oneof!["[a-e]", "[a-c] > [a-c]"], 1..6);
    proptest::collection::vec((stack, 1..50i64), 0..20)
        .prop_map(|lines| lines.iter().map(|(stack, value)| format!("{} {value}\n", stack.join(";"))).collect())
}

proptest! {
    #[test]
    fn merging_does_not_depend_on_parts_or_order(a in folded_text(), b in folded_text(), c in folded_text()) {
        let merge = |parts: &[&PprofBuilder]| {
            let mut merged = PprofBuilder::new();
            for part in parts.iter() {
                merged.merge_encoded(&part.encode(None)).unwrap();
            }
            merged
        };
        let a = &built(&a);
        let b = &built(&b);
        let c = &built(&c);
        let all = folded(&merge(&[a, b, c]));
        prop_assert_eq!(&all, &folded(&merge(&[c, a, b])));
        prop_assert_eq!(&all, &folded(&merge(&[&merge(&[a, b]), c])));
    }

    #[test]
    fn built_and_encoded_parts_merge_alike(parts in proptest::collection::vec((folded_text(), any::<bool>()), 0..5)) {
        let mut merged = PartialProfile::default();
        for (text, is_sent) in &parts {
            let part = PartialProfile::from(built(text));
            let cached = part.clone();
            merged.merge(if *is_sent { PartialProfile::Encoded(part.encode()) } else { part }).unwrap();
            prop_assert_eq!(folded(&cached.into_builder().unwrap()), folded(&built(text)));
        }
        let all: String = parts.iter().map(|(text, _)| text.as_str()).collect();
        prop_assert_eq!(folded(&merged.into_builder().unwrap()), folded(&built(&all)));
    }

    #[test]
    fn truncation_keeps_the_total(text in folded_text(), max_nodes in 1..20usize) {
        let total = |builder: &PprofBuilder| read(builder).sample.iter().map(|sample| sample.value[0]).sum::<i64>();
        let mut builder = built(&text);
        let before = if builder.is_empty() { 0 } else { total(&builder) };
        builder.truncate(max_nodes);
        prop_assert_eq!(if builder.is_empty() { 0 } else { total(&builder) }, before);
    }
}
