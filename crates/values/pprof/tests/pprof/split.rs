//! Tests that sample labels become series, while span and trace ids stay on the samples
//! (docs/compatibility/ingest.md#sample-labels).

use flamelake_pprof::{DecodeError, ProfileDecoder};
use flamelake_testkit::ProfileBuilder;

use crate::support::{ID, cpu_series, frame, frames_with, group_labels, limits, series, text};

#[test]
fn samples_are_grouped_by_their_labels() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("thread", "x");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("thread", "y");
        })
        .add_sample_with_labels("a", &[3], |s| {
            s.label("thread", "x");
        })
        .add_sample("a", &[4]);
    assert_eq!(text(&frame(&profile.encode_uncompressed())), "\na 4\n[thread=x]\na 4\n[thread=y]\na 2");
}

#[test]
fn the_order_of_labels_in_a_sample_does_not_matter() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("k", "1").label("l", "2");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("l", "2").label("k", "1");
        });
    assert_eq!(text(&frame(&profile.encode_uncompressed())), "a 3");
}

#[test]
fn ids_of_spans_and_traces_stay_on_samples() {
    let trace = 0x0102_u128.to_be_bytes();
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.span_id_label(7);
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.span_id_label(8).trace_id_label(trace);
        })
        .add_sample_with_labels("a", &[4], |s| {
            s.span_id_label(7).label("thread", "x");
        })
        .add_sample_with_labels("a", &[3], |s| {
            s.label("profile_id", "0700000000000000");
        });
    assert_eq!(
        text(&frame(&profile.encode_uncompressed())),
        "\na 2 span=8 trace=102\na 4 span=7\n[thread=x]\na 4 span=7",
        "profile_id is the old name of span_id, so those two are one sample"
    );
}

#[test]
fn ids_that_do_not_parse_are_none() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("span_id", "xyz").label("trace_id", "12");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("span_id", "+123456789abcdef");
        });
    let frame = frame(&profile.encode_uncompressed());
    assert_eq!(text(&frame), "a 3");
    assert!(frame.sample_spans.is_empty() && frame.sample_traces.is_empty());
}

#[test]
fn the_series_label_wins() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("pod", "sample");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("pod", "other");
        });
    let series = series(&[("__name__", "process_cpu"), ("service_name", "s"), ("pod", "series")]);
    let frames = frames_with(&profile.encode_uncompressed(), &series, &limits()).unwrap();
    assert_eq!(text(&frames[0]), "a 3");
    assert!(group_labels(&frames[0], 0).contains(&("pod", "series")));
}

#[test]
fn empty_labels_go_with_all_of_their_name() {
    let profile = ProfileBuilder::cpu().add_sample_with_labels("a", &[1], |s| {
        s.label("pod", "sample");
    });
    let series = series(&[("__name__", "n"), ("service_name", "s"), ("pod", ""), ("pod", "x"), ("env", "p")]);
    let frames = frames_with(&profile.encode_uncompressed(), &series, &limits()).unwrap();
    let names: Vec<&str> = group_labels(&frames[0], 0).iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["__name__", "__period_type__", "__period_unit__", "__service_name__", "env", "service_name"]);
}

#[test]
fn labels_of_the_server_replace_the_clients() {
    let series = series(&[
        ("__name__", "n"),
        ("service_name", "s"),
        ("__type__", "mine"),
        ("__profile_type__", "mine"),
        ("__service_name__", "mine"),
        ("__delta__", "false"),
        ("__order__", "enforced"),
        ("__session_id__", "kept"),
    ]);
    let frames =
        frames_with(&ProfileBuilder::cpu().folded_stacks("a 1").encode_uncompressed(), &series, &limits()).unwrap();
    let own: Vec<_> = group_labels(&frames[0], 0).into_iter().filter(|(n, _)| !n.starts_with("__period")).collect();
    assert_eq!(own, [("__name__", "n"), ("__service_name__", "s"), ("__session_id__", "kept"), ("service_name", "s")]);
}

#[test]
fn groups_that_end_equal_are_merged() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("pod", "x");
        })
        .add_sample_with_labels("a", &[2], |s| {
            s.label("pod", "y");
        })
        .add_sample_with_labels("b", &[3], |s| {
            s.label("pod", "y");
        })
        .add_sample_with_labels("a", &[4], |s| {
            s.label("pod", "y").span_id_label(9);
        })
        .add_sample_with_labels("a", &[5], |s| {
            s.label("pod", "gone");
        })
        .encode_uncompressed();
    let mut decoder = ProfileDecoder::new();
    decoder.decode(&profile, 0).unwrap();
    decoder.validate(&limits()).unwrap();
    decoder.normalise_samples();
    assert_eq!(decoder.sample_count_after_normalising(), 5);
    let sent_labels = cpu_series();
    let mut split = decoder.group_samples_by_labels(&sent_labels).unwrap();
    // Simulate relabel rules: drop a group and drop a label.
    split.groups.retain(|group| !group.labels.iter().any(|(_, value)| value == "gone"));
    for group in &mut split.groups {
        group.labels.retain(|(name, _)| name != "pod");
    }
    let frames = decoder.build_profile_frames_for_ingesters(&split, ID).unwrap();
    assert_eq!(text(&frames[0]), "a 3\na 4 span=9\nb 3");
}

#[test]
fn a_small_profile_cannot_unfold_into_huge_labels() {
    let long = "x".repeat(2000);
    let mut profile = ProfileBuilder::cpu();
    for request in 0..40_000 {
        profile = profile.add_sample_with_labels("a", &[1], |s| {
            s.label("request", &request.to_string()).label("long", &long);
        });
    }
    let bytes = profile.encode_uncompressed();
    assert!(bytes.len() < 2 << 20);
    let mut decoder = ProfileDecoder::new();
    decoder.decode(&bytes, 0).unwrap();
    decoder.normalise_samples();
    assert_eq!(
        decoder.group_samples_by_labels(&cpu_series()).unwrap_err(),
        DecodeError::TooManyLabelBytes { limit: 64 << 20 }
    );
}

#[test]
fn each_service_is_a_frame() {
    let profile = ProfileBuilder::cpu()
        .add_sample_with_labels("shared;a", &[1], |s| {
            s.label("service_name", "x");
        })
        .add_sample_with_labels("shared;b", &[2], |s| {
            s.label("service_name", "w");
        })
        .encode_uncompressed();
    let frames = frames_with(&profile, &series(&[("__name__", "n")]), &limits()).unwrap();
    let of = |at: usize| (frames[at].strings.get(frames[at].service_name), text(&frames[at]));
    assert_eq!(of(0), ("w", "shared;b 2".to_owned()));
    assert_eq!(of(1), ("x", "shared;a 1".to_owned()));
    assert!(!frames[0].strings.iter().any(|text| text == "a"), "symbols of the other service stay out");
    let none = frames_with(
        &ProfileBuilder::cpu().folded_stacks("a 1").encode_uncompressed(),
        &series(&[("__name__", "n")]),
        &limits(),
    );
    assert_eq!(none, Err(DecodeError::NoServiceName));
}

#[test]
fn dropped_sample_types_lose_their_column() {
    let profile = ProfileBuilder::new(&[("a", "count"), ("b", "bytes"), ("c", "count")]);
    let bytes = profile.folded_stacks("x 1 2 3\ny 0 7 0").encode_uncompressed();
    let mut decoder = ProfileDecoder::new();
    decoder.decode(&bytes, 0).unwrap();
    decoder.validate(&limits()).unwrap();
    let types: Vec<String> = decoder.sample_types().map(|(kind, unit)| format!("{kind}:{unit}")).collect();
    assert_eq!(types, ["a:count", "b:bytes", "c:count"]);
    decoder.retain_sample_types(&[true, false]);
    decoder.normalise_samples();
    assert_eq!(decoder.sample_count_after_normalising(), 1, "what only the dropped column had is gone");
    let sent_labels = cpu_series();
    let split = decoder.group_samples_by_labels(&sent_labels).unwrap();
    assert_eq!(text(&decoder.build_profile_frames_for_ingesters(&split, ID).unwrap()[0]), "x 1 3");
}

#[test]
fn a_decoder_forgets_the_last_profile() {
    let mut decoder = ProfileDecoder::new();
    let big = ProfileBuilder::cpu()
        .add_sample_with_labels("a;b;c", &[1], |s| {
            s.label("k", "v").span_id_label(3);
        })
        .folded_stacks("x;y 2")
        .gzip();
    let small = ProfileBuilder::cpu().folded_stacks("q 1").encode_uncompressed();
    let once = decoder.decode_to_profile_frames(&small, &cpu_series(), &limits(), ID).unwrap();
    decoder.decode_to_profile_frames(&big, &cpu_series(), &limits(), ID).unwrap();
    assert!(decoder.decode_to_profile_frames(b"\xff", &cpu_series(), &limits(), ID).is_err());
    assert_eq!(decoder.decode_to_profile_frames(&small, &cpu_series(), &limits(), ID).unwrap(), once);
}
