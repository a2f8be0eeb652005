//! Input that other readers drop or reject but Flamelake keeps: invalid UTF-8, unusual type names, and incomplete stack frames.

use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::{DecodeError, PprofBuilder, PprofMetadata, ProfileTimeMetadata, series_labels};
use flamelake_testkit::{ProfileBuilder, wire};

use crate::support::{cpu_series, frame, frames_with, group_labels, limits, series, text};

fn type_ids(frame: &ProfileFrame) -> Vec<String> {
    let id = |column| series_labels(frame, &frame.groups[0], column).get("__profile_type__").unwrap().to_owned();
    (0..frame.sample_types.len()).map(id).collect()
}

#[test]
fn samples_without_a_stack_are_in_the_total() {
    let profile = ProfileBuilder::cpu().add_sample("", &[4]).folded_stacks("main;work 1").add_sample("", &[2]);
    assert_eq!(text(&frame(&profile.encode_uncompressed())), "[no stack] 6\nmain;work 1");
}

#[test]
fn bytes_that_are_no_text_are_replaced() {
    // The appended strings start at index 4, after the builder's own: "", "main.go", "cpu" and
    // "nanoseconds".
    let function = [wire::varint_field(1, 9), wire::varint_field(2, 4)].concat();
    let location = [wire::varint_field(1, 9), wire::bytes_field(4, wire::varint_field(1, 9))].concat();
    let label = [wire::varint_field(1, 5), wire::varint_field(2, 6)].concat();
    let sample =
        [wire::packed_varints_field(1, [9]), wire::packed_varints_field(2, [7]), wire::bytes_field(3, label)].concat();
    let tail = [
        wire::bytes_field(6, b"caf\xe9"),
        wire::bytes_field(6, "uri"),
        wire::bytes_field(6, b"/caf\xc3"),
        wire::bytes_field(5, function),
        wire::bytes_field(4, location),
        wire::bytes_field(2, sample),
    ];
    let frame = frame(&ProfileBuilder::cpu().append_raw_bytes(&tail.concat()).encode_uncompressed());
    assert_eq!(text(&frame), "caf\u{fffd} 7");
    assert!(group_labels(&frame, 0).contains(&("uri", "/caf\u{fffd}")));
}

#[test]
fn types_of_any_words_can_be_asked_for() {
    let types = [("cycles:u", "count"), ("cpu-clock", "count"), ("SM active.avg", "%"), ("a{b}", "x\ny")];
    let frame = frame(&ProfileBuilder::new(&types).folded_stacks("a 1 2 3 4").encode_uncompressed());
    assert_eq!(
        type_ids(&frame),
        [
            "process_cpu:cycles_u:count::",
            "process_cpu:cpu-clock:count::",
            "process_cpu:SM active.avg:%::",
            "process_cpu:a_b_:x_y::"
        ]
    );
    let series = series(&[("__name__", "my:profile"), ("service_name", "s")]);
    let frames =
        frames_with(&ProfileBuilder::cpu().folded_stacks("a 1").encode_uncompressed(), &series, &limits()).unwrap();
    assert_eq!(type_ids(&frames[0]), ["my_profile:cpu:nanoseconds:cpu:nanoseconds"]);
}

#[test]
fn a_type_that_is_listed_twice_is_one() {
    let of = |types: &[(&str, &str)], folded: &str| {
        frames_with(&ProfileBuilder::new(types).folded_stacks(folded).encode_uncompressed(), &cpu_series(), &limits())
    };
    let frames = of(&[("cpu", "ns"), ("cpu", "ns"), ("n", "count")], "a 1 1 5\nb 2 2 6").unwrap();
    assert_eq!(text(&frames[0]), "a 1 5\nb 2 6");
    let frames = of(&[("cpu", "ns"), ("cpu", "count")], "a 1 5").unwrap();
    assert_eq!(type_ids(&frames[0]), ["process_cpu:cpu:ns::", "process_cpu:cpu:count::"]);
    for types in [[("cpu", "ns"), ("cpu", "ns")], [("cycles:u", "count"), ("cycles_u", "count")]] {
        let error = of(&types, "a 1 2").unwrap_err();
        assert!(matches!(&error, DecodeError::Malformed(what) if what.contains("listed twice")), "{error}");
    }
}

#[test]
fn labels_of_one_name_are_one() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("k", "2").label("k", "1").label("k", "2");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("k", "1").label("k", "2");
        });
    let frame = frame(&profile.encode_uncompressed());
    assert_eq!(text(&frame), "a 3");
    assert!(group_labels(&frame, 0).contains(&("k", "1,2")));
}

#[test]
fn encoded_names_are_readable_and_kept_beside() {
    let rust = "_ZN4core3fmt9Formatter3pad17h0123456789abcdefE";
    let profile = ProfileBuilder::cpu().folded_stacks(&format!("main;{rust} 1\nmain;_ZN3foo3barEv 2\nmain;_start 4"));
    let frame = frame(&profile.encode_uncompressed());
    assert_eq!(text(&frame), "main;_start 4\nmain;core::fmt::Formatter::pad 1\nmain;foo::bar() 2");
    let function = frame.functions.iter().find(|f| frame.strings.get(f.name).starts_with("core::")).unwrap();
    assert_eq!(frame.strings.get(function.system_name), rust);
}

#[test]
fn addresses_stay_where_there_is_no_function() {
    let profile = ProfileBuilder::cpu().add_binary_mapping("/bin/shop", "ab12", 0x1000, 0x2000, true);
    let frame = frame(&profile.folded_stacks("main@0x1100;@0x1200 1").encode_uncompressed());
    assert_eq!(text(&frame), "main@0x1100;@0x1200 1");
    let mut places: Vec<_> = frame.mappings.iter().map(|m| (m.has_functions, m.memory_start, m.memory_limit)).collect();
    places.sort_unstable();
    assert_eq!(places, [(false, 0x1000, 0x2000), (true, 0x1000, 0x2000)]);
    assert!(frame.mappings.iter().all(|mapping| frame.strings.get(mapping.build_id) == "ab12"));
}

/// Decodes a profile with the given `drop_frames` and `keep_frames`. To get both expressions into
/// the string table, at indexes 2 and 3, they are passed as the sample type's name and unit.
fn pruned(drop: &str, keep: &str, folded: &str) -> String {
    let fields = [wire::varint_field(7, 2), wire::varint_field(8, if keep.is_empty() { 0 } else { 3 })];
    text(&frame(
        &ProfileBuilder::new(&[(drop, keep)])
            .folded_stacks(folded)
            .append_raw_bytes(&fields.concat())
            .encode_uncompressed(),
    ))
}

#[test]
fn uninteresting_frames_go_with_what_they_call() {
    for (drop, keep, folded, left) in [
        ("malloc|operator new", "", "main;work;malloc;brk 1\nmain;work 2", "main;work 3"),
        ("mall", "", "main;malloc 1", "main;malloc 1"),
        ("malloc.*", "malloc_stats", "main;malloc_stats 1\nmain;malloc_slow;x 2", "main 2\nmain;malloc_stats 1"),
        ("main|work", "", "main;work;a;work;b 1", "main;work;a 1"),
        ("main", "", "main 1", "main 1"),
        ("inner", "", "main;outer > inner;leaf 1", "main;outer 1"),
        ("outer", "", "main;outer > inner;leaf 1", "main 1"),
        ("std::sort", "", "main;std::sort(int*, int*);swap 1", "main 1"),
        ("(", "", "main;a 1", "main;a 1"),
    ] {
        assert_eq!(pruned(drop, keep, folded), left, "{drop} {keep}");
    }
}

#[test]
fn files_say_when_their_profiles_were_taken() {
    let mut coverage = ProfileTimeMetadata::default();
    for (time_nanos, duration_nanos, period) in [(0, 0, 0), (50, 10, 5), (20, 10, 7), (90, -1, 0)] {
        coverage.add(ProfileTimeMetadata { time_nanos, duration_nanos, period });
    }
    assert_eq!(coverage, ProfileTimeMetadata { time_nanos: 20, duration_nanos: 20, period: 7 });
    let mut part = PprofBuilder::new();
    let mapping =
        part.intern_mapping(flamelake_pprof::MappingDescriptor { filename: "/bin/shop", ..Default::default() });
    let location = part.intern_location(mapping, 0x10, false, &[]);
    part.add_sample(&[location], 3);
    part.merge_time_metadata(coverage);
    let mut whole = PprofBuilder::new();
    whole.merge_encoded(&part.encode(None)).unwrap();
    whole.merge_encoded(&part.encode(None)).unwrap();
    assert_eq!(whole.merged_timing(), ProfileTimeMetadata { time_nanos: 20, duration_nanos: 40, period: 7 });
    whole.name_unsymbolised_locations();
    let profile_type = flamelake_model::ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap();
    let meta = PprofMetadata::for_pprof_file(&profile_type, flamelake_model::TimestampMs(1), whole.merged_timing());
    let written = whole.encode(Some(&meta));
    let profile = <crate::message::Profile as prost::Message>::decode(written.as_slice()).unwrap();
    assert_eq!((profile.time_nanos, profile.duration_nanos, profile.period), (20, 40, 7));
    assert_eq!((profile.folded().join(""), profile.location[0].address), ("shop!0x10 6".to_owned(), 0x10));
}

#[test]
fn series_have_one_fingerprint_exactly_if_their_labels_are_equal() {
    let shop = || flamelake_testkit::ProfileFrameBuilder::cpu("shop");
    let frames = [
        shop().start_series(&[("pod", "a")]),
        shop().start_series(&[("pod", "a")]).add_sample("other", &[2]),
        shop().start_series(&[("pod", "b")]),
        shop().start_series(&[("po", "da")]),
        shop().sample_types(&[("wall", "nanoseconds")]).start_series(&[("pod", "a")]),
        shop().sample_types(&[("cpu", "count")]).start_series(&[("pod", "a")]),
        shop().period("wall", "nanoseconds", 1).start_series(&[("pod", "a")]),
    ];
    let series = frames.map(|frame| {
        let frame = frame.add_sample("main", &[1]).build();
        (series_labels(&frame, &frame.groups[0], 0), flamelake_pprof::series_fingerprint(&frame, &frame.groups[0], 0))
    });
    for (a, b) in series.iter().flat_map(|a| series.iter().map(move |b| (a, b))) {
        assert_eq!(a.0 == b.0, a.1 == b.1, "{} and {}", a.0, b.0);
    }
}
