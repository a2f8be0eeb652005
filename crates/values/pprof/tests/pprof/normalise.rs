//! Tests each rule of docs/compatibility/ingest.md#normalisation.

use flamelake_testkit::{ProfileBuilder, wire};

use crate::support::{frame, frames, series, text};

/// Checks that the profile normalises to the expected folded stacks.
#[track_caller]
fn check(profile: ProfileBuilder, expected: &str) {
    assert_eq!(text(&frame(&profile.encode_uncompressed())), expected);
}

#[test]
fn negative_values_count_as_none() {
    let profile = ProfileBuilder::new(&[("a", "count"), ("b", "count")]);
    check(profile.folded_stacks("x 1 0\ny 0 0\nz 5 -1\nz -1 0\nz -7 3\nx;z 0 2"), "x 1 0\nx;z 0 2\nz 5 3");
}

#[test]
fn nothing_left_is_no_frame() {
    assert!(frames(&ProfileBuilder::cpu().folded_stacks("a 0\nb -1").encode_uncompressed()).is_empty());
    assert!(frames(&ProfileBuilder::cpu().encode_uncompressed()).is_empty());
}

#[test]
fn equal_stacks_are_summed() {
    check(ProfileBuilder::cpu().folded_stacks("a;b 1\na 4\na;b 2\na;b;b 1"), "a 4\na;b 3\na;b;b 1");
}

#[test]
fn numeric_labels_do_not_part_samples() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.numeric_label("bytes", 16);
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.numeric_label("bytes", 32);
        });
    check(profile, "a 3");
}

#[test]
fn sums_stop_at_the_largest_number() {
    check(ProfileBuilder::cpu().add_sample("a", &[i64::MAX]).add_sample("a", &[9]), &format!("a {}", i64::MAX));
}

#[test]
fn only_what_samples_use_stays() {
    let frame = frame(
        &ProfileBuilder::cpu().with_unused_string("unused").folded_stacks("gone;x 0\nmain;a 1").encode_uncompressed(),
    );
    let texts: Vec<&str> = frame.strings.iter().collect();
    assert!(!texts.contains(&"unused") && !texts.contains(&"gone"), "{texts:?}");
    assert_eq!((frame.functions.len(), frame.locations.len(), frame.mappings.len()), (2, 2, 1));
}

#[test]
fn locations_that_say_nothing_keep_their_values() {
    let location = |id, more: Vec<u8>| wire::bytes_field(4, [wire::varint_field(1, id), more].concat());
    let sample =
        |id| wire::bytes_field(2, [wire::packed_varints_field(1, [id]), wire::packed_varints_field(2, [5])].concat());
    let line = |function| wire::bytes_field(4, wire::varint_field(1, function));
    let bytes = ProfileBuilder::cpu().folded_stacks("ok 1").append_raw_bytes(
        &[
            location(50, vec![]), // neither line nor address
            location(51, [wire::varint_field(2, 77), wire::varint_field(3, 9)].concat()), // unknown mapping
            location(52, line(99)), // unknown function
            location(53, [line(1), line(99)].concat()),
            location(54, wire::varint_field(3, 0x10)), // no mapping: the shared empty one
            location(55, wire::varint_field(3, 0x20)),
            sample(50),
            sample(51),
            sample(52),
            sample(53),
            sample(54),
            sample(55),
            sample(56), // unknown location
        ]
        .concat(),
    );
    let frame = frame(&bytes.encode_uncompressed());
    assert_eq!(text(&frame), " 5\n 5\n 5\n@0x10 5\n@0x20 5\n@0x9 5\nok 1\nok 5");
    assert_eq!(frame.mappings.len(), 2, "one stub for all");
}

#[test]
fn named_code_keeps_its_addresses() {
    const LIBRARY: u64 = 0x7f12_0000_0000;
    let profile = |at: u64| {
        ProfileBuilder::cpu()
            .add_binary_mapping("/bin/app", "b1", 0x1000, 0x2000, true)
            .folded_stacks("main@0x1100 1")
            .add_binary_mapping("/lib/libc", "b2", 0x3000, 0x4000, false)
            .folded_stacks("@0x3100 2")
            .add_binary_mapping("/lib/libssl", "b3", at, at + 0x1000, true)
            .folded_stacks(&format!("read@{:#x} 4", at + 0x10))
            .add_binary_mapping("//anon", "", at, at + 0x1000, true)
            .folded_stacks(&format!("jit@{:#x} 8", at + 0x10))
    };
    let frame = frame(&profile(LIBRARY).encode_uncompressed());
    let place = |name: &str| {
        let mapping = frame.mappings.iter().find(|m| frame.strings.get(m.filename) == name).unwrap();
        (mapping.memory_start, mapping.memory_limit)
    };
    assert_eq!((place("/bin/app"), place("/lib/libc"), place("//anon")), ((0x1000, 0x2000), (0x3000, 0x4000), (0, 0)));
    let (start, limit) = place("/lib/libssl");
    assert_eq!(text(&frame), format!("@0x3100 2\njit 8\nmain@0x1100 1\nread@{:#x} 4", start + 0x10));
    assert_eq!(limit - start, 0x1000);
    // A process that loaded the library at another address yields the same frame.
    assert_eq!(crate::support::frame(&profile(LIBRARY + 0x5000_0000).encode_uncompressed()), frame);
}

#[test]
fn period_references_out_of_range_are_empty() {
    let bytes = ProfileBuilder::new(&[("cpu", "nanoseconds")])
        .folded_stacks("a 1")
        .append_raw_bytes(&wire::bytes_field(11, [wire::varint_field(1, 999), wire::varint_field(2, 2)].concat()))
        .encode_uncompressed();
    let frame = frame(&bytes);
    assert_eq!(frame.strings.get(frame.period_type.kind), "");
    let labels = flamelake_pprof::series_labels(&frame, &frame.groups[0], 0);
    assert_eq!(labels.get("__period_type__"), None);
    assert!(labels.get("__period_unit__").is_some());
}

#[test]
fn ids_may_be_sparse() {
    let far = u64::MAX as i64;
    let bytes = ProfileBuilder::new(&[("c", "u")])
        .folded_stacks("a 1")
        .append_raw_bytes(
            &[
                wire::bytes_field(
                    4,
                    [wire::varint_field(1, far), wire::bytes_field(4, wire::varint_field(1, far - 1))].concat(),
                ),
                wire::bytes_field(5, [wire::varint_field(1, far - 1), wire::varint_field(2, 1)].concat()),
                wire::bytes_field(
                    2,
                    [wire::packed_varints_field(1, [far as u64, 1]), wire::packed_varints_field(2, [3])].concat(),
                ),
            ]
            .concat(),
        )
        .encode_uncompressed();
    assert_eq!(text(&frame(&bytes)), "a 1\na;main.go 3");
}

#[test]
fn series_labels_name_the_type() {
    let frame = frame(&ProfileBuilder::heap().add_sample("a", &[1, 2, 3, 4]).encode_uncompressed());
    let labels = flamelake_pprof::series_labels(&frame, &frame.groups[0], 3);
    assert_eq!(
        labels.to_string(),
        r#"{__name__="process_cpu", __period_type__="space", __period_unit__="bytes", __profile_type__="process_cpu:inuse_space:bytes:space:bytes", __service_name__="s", __type__="inuse_space", __unit__="bytes", service_name="s"}"#
    );
    assert_eq!(labels, flamelake_model::Labels::from_pairs(labels.iter().map(|l| (&*l.name, &*l.value))));
    let no_period = crate::support::frames_with(
        &ProfileBuilder::new(&[("off_cpu", "nanoseconds")]).folded_stacks("a 1").encode_uncompressed(),
        &series(&[("__name__", "off_cpu"), ("service_name", "s")]),
        &crate::support::limits(),
    )
    .unwrap();
    let labels = flamelake_pprof::series_labels(&no_period[0], &no_period[0].groups[0], 0);
    assert_eq!(labels.get("__profile_type__"), Some("off_cpu:off_cpu:nanoseconds::"));
}
