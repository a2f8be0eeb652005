//! Tests each row of the table in docs/compatibility/ingest.md#profile-validation.

use std::time::Duration;

use flamelake_pprof::{DecodeError, ProfileLimits, RejectReason};
use flamelake_testkit::{ProfileBuilder, wire};

use crate::support::{NOW_NS, cpu_series, frame, frames_with, limits, text};

fn refusal(bytes: &[u8], limits: &ProfileLimits) -> (RejectReason, String) {
    let error = frames_with(bytes, &cpu_series(), limits).unwrap_err();
    (error.reason(), error.to_string())
}

#[track_caller]
fn check(bytes: &[u8], limits: &ProfileLimits, reason: RejectReason, words: &str) {
    let (found, message) = refusal(bytes, limits);
    assert_eq!(found, reason, "{message}");
    assert!(message.contains(words), "{message}");
}

fn malformed(bytes: &[u8], words: &str) {
    check(bytes, &limits(), RejectReason::MalformedProfile, words);
}

fn small() -> ProfileBuilder {
    ProfileBuilder::cpu().folded_stacks("main;work 5")
}

/// A small profile with extra fields appended.
fn with_tail(tail: &[Vec<u8>]) -> Vec<u8> {
    small().append_raw_bytes(&tail.concat()).encode_uncompressed()
}

#[test]
fn a_profile_needs_a_sample_type() {
    malformed(&ProfileBuilder::new(&[]).add_sample("a", &[]).encode_uncompressed(), "empty profile");
    malformed(b"", "empty profile");
}

#[test]
fn the_ends_of_the_window_are_outside() {
    let window = ProfileLimits {
        reject_older_than: Duration::from_secs(60),
        reject_newer_than: Duration::from_secs(10),
        ..limits()
    };
    let at = |offset_ns: i64| {
        frames_with(&small().time_ns(NOW_NS + offset_ns).encode_uncompressed(), &cpu_series(), &window)
    };
    let second = 1_000_000_000;
    assert!(at(-60 * second + 1).is_ok() && at(10 * second - 1).is_ok());
    for offset in [-60 * second, 10 * second, -NOW_NS + 1, i64::MAX - NOW_NS] {
        assert_eq!(at(offset).unwrap_err().reason(), RejectReason::NotInIngestionWindow, "{offset}");
    }
    let open = ProfileLimits { reject_older_than: Duration::ZERO, reject_newer_than: Duration::ZERO, ..window };
    assert!(frames_with(&small().time_ns(1).encode_uncompressed(), &cpu_series(), &open).is_ok());
}

#[test]
fn a_missing_time_is_now() {
    let window = ProfileLimits { reject_older_than: Duration::from_secs(1), ..limits() };
    for time in [0, -5] {
        let frames = frames_with(&small().time_ns(time).encode_uncompressed(), &cpu_series(), &window).unwrap();
        assert_eq!(frames[0].time_ns, NOW_NS);
    }
}

#[test]
fn the_size_limit_counts_uncompressed_bytes() {
    let bytes = small().encode_uncompressed();
    let exact = ProfileLimits { max_profile_size_bytes: bytes.len(), ..limits() };
    assert!(frames_with(&bytes, &cpu_series(), &exact).is_ok());
    assert!(frames_with(&flamelake_testkit::profile::gzip(&bytes, 6), &cpu_series(), &exact).is_ok());
    let less = ProfileLimits { max_profile_size_bytes: bytes.len() - 1, ..limits() };
    check(&bytes, &less, RejectReason::ProfileSizeLimit, "max_profile_size_bytes");
    check(
        &flamelake_testkit::profile::gzip(&bytes, 6),
        &less,
        RejectReason::ProfileSizeLimit,
        "max_profile_size_bytes",
    );
}

#[test]
fn samples_and_their_labels_are_counted() {
    let three = ProfileBuilder::cpu().folded_stacks("a 1\nb 1\nc 1").encode_uncompressed();
    let at_most = |max_samples| ProfileLimits { max_samples, ..limits() };
    assert!(frames_with(&three, &cpu_series(), &at_most(3)).is_ok());
    check(&three, &at_most(2), RejectReason::SamplesLimit, "3 samples, the limit is 2");
    let labelled = ProfileBuilder::cpu()
        .add_sample_with_labels("a", &[1], |s| {
            s.label("k", "v").numeric_label("n", 4);
        })
        .encode_uncompressed();
    let at_most = |max_sample_labels| ProfileLimits { max_sample_labels, ..limits() };
    assert!(frames_with(&labelled, &cpu_series(), &at_most(2)).is_ok());
    check(&labelled, &at_most(1), RejectReason::SampleLabelsLimit, "2 labels, the limit is 1");
}

#[test]
fn deep_stacks_lose_their_middle() {
    let bytes = ProfileBuilder::cpu().folded_stacks("a;b;c;d;e;f 1\na;b;c;d;e;g 2\na;b 4").encode_uncompressed();
    let cut = |max_depth| {
        let frames = frames_with(&bytes, &cpu_series(), &ProfileLimits { max_depth, ..limits() }).unwrap();
        text(&frames[0])
    };
    assert_eq!(cut(0), "a;b 4\na;b;c;d;e;f 1\na;b;c;d;e;g 2");
    assert_eq!(cut(6), cut(0));
    assert_eq!(cut(5), "a;b 4\na;b;[truncated];e;f 1\na;b;[truncated];e;g 2");
    assert_eq!(cut(3), "a;[truncated];f 1\na;[truncated];g 2\na;b 4");
    assert_eq!(cut(1), "[truncated];b 4\n[truncated];f 1\n[truncated];g 2");
}

#[test]
fn long_texts_lose_their_start_at_a_character() {
    let bytes = ProfileBuilder::cpu().folded_stacks("0123456789é 1").encode_uncompressed();
    let cut = |max_symbol_length| {
        let limits = ProfileLimits { max_symbol_length, ..limits() };
        text(&frames_with(&bytes, &cpu_series(), &limits).unwrap()[0])
    };
    assert_eq!(cut(11), "123456789é 1");
    assert_eq!(cut(12), "0123456789é 1");
    let bytes = ProfileBuilder::new(&[("c", "u")]).folded_stacks("éa 1").encode_uncompressed();
    let frames = frames_with(&bytes, &cpu_series(), &ProfileLimits { max_symbol_length: 2, ..limits() }).unwrap();
    assert_eq!(text(&frames[0]), "a 1");
}

#[test]
fn ids_are_not_zero() {
    malformed(&with_tail(&[wire::bytes_field(4, wire::varint_field(3, 9))]), "location id is 0");
    malformed(&with_tail(&[wire::bytes_field(5, wire::varint_field(2, 1))]), "function id is 0");
}

#[test]
fn each_sample_has_a_value_a_type() {
    malformed(&ProfileBuilder::cpu().add_sample("a", &[1, 2]).encode_uncompressed(), "sample value length mismatch");
    malformed(&ProfileBuilder::heap().add_sample("a", &[1]).encode_uncompressed(), "sample value length mismatch");
}

#[test]
fn string_zero_is_empty() {
    let table = [wire::bytes_field(6, "x"), wire::bytes_field(6, "")].concat();
    let bytes = [wire::bytes_field(1, wire::varint_field(1, 1)), table].concat();
    malformed(&bytes, "string 0 should be empty string");
}

#[test]
fn string_indexes_are_in_range() {
    for off in [1000, -1] {
        malformed(
            &with_tail(&[wire::bytes_field(5, [wire::varint_field(1, 99), wire::varint_field(2, off)].concat())]),
            "a function's name",
        );
        malformed(
            &with_tail(&[wire::bytes_field(3, [wire::varint_field(1, 99), wire::varint_field(5, off)].concat())]),
            "a mapping's file name",
        );
        let label = |field| {
            let message = [
                wire::packed_varints_field(1, [1]),
                wire::packed_varints_field(2, [1]),
                wire::bytes_field(3, wire::varint_field(field, off)),
            ]
            .concat();
            wire::bytes_field(2, message)
        };
        malformed(&with_tail(&[label(1)]), "a sample label's key or value");
        malformed(&with_tail(&[label(2)]), "a sample label's key or value");
        let types = |field| wire::bytes_field(1, wire::varint_field(field, off));
        malformed(&ProfileBuilder::new(&[]).append_raw_bytes(&types(1)).encode_uncompressed(), "a sample type's type");
        malformed(&ProfileBuilder::new(&[]).append_raw_bytes(&types(2)).encode_uncompressed(), "a sample type's unit");
    }
}

#[test]
fn the_first_fault_in_the_order_of_the_contract_is_told() {
    let bytes = with_tail(&[wire::bytes_field(4, wire::varint_field(3, 9)), wire::bytes_field(6, [0xff])]);
    let limits = ProfileLimits { max_samples: 0, max_profile_size_bytes: 0, ..limits() };
    assert!(refusal(&bytes, &limits).1.contains("location id is 0"));
}

#[test]
fn bytes_that_are_something_else_say_what() {
    for (bytes, words) in [
        (&b"<!DOCTYPE html><html><body>404</body></html>"[..], "an HTML page"),
        (b"\n\n  <HTML>", "an HTML page"),
        (b"\xef\xbb\xbf<?xml version=\"1.0\"?>", "XML"),
        (b"{\"error\":\"not found\"}", "JSON ("),
        (b"404 page not found\n", "text (\"404 page not found\")"),
        (b"FLR\0\0\x02\0\0", "a JFR recording"),
    ] {
        for bytes in [bytes.to_vec(), flamelake_testkit::profile::gzip(bytes, 6)] {
            malformed(&bytes, words);
            malformed(&bytes, "not a pprof profile");
        }
    }
}

#[test]
fn bytes_that_are_no_message_say_where() {
    let error = frames_with(&[8, 0xff], &cpu_series(), &limits()).unwrap_err();
    assert!(matches!(error, DecodeError::Wire { at: 0, .. }), "{error}");
    let error = frames_with(&with_tail(&[vec![0x12, 0x7f]]), &cpu_series(), &limits()).unwrap_err();
    assert!(error.to_string().contains("exceeds the remaining bytes"), "{error}");
}

#[test]
fn unknown_fields_and_odd_orders_are_taken() {
    // Covers tables before samples, unpacked numbers, a group, fixed-size numbers, `doc_url`, and two times, where the last wins.
    let location = |id, function| {
        let line = wire::bytes_field(4, wire::varint_field(1, function));
        wire::bytes_field(4, [wire::varint_field(1, id), line].concat())
    };
    let function = |id, name| wire::bytes_field(5, [wire::varint_field(1, id), wire::varint_field(2, name)].concat());
    let sample = [wire::varint_field(1, 2), wire::varint_field(1, 1), wire::varint_field(2, 7)].concat();
    let bytes = [
        vec![0x83, 0x01, 0x08, 0x01, 0x84, 0x01], // group 16 with a varint inside
        vec![0x89, 0x01, 1, 2, 3, 4, 5, 6, 7, 8],
        vec![0x8d, 0x01, 1, 2, 3, 4],
        wire::varint_field(15, 3),
        wire::varint_field(9, 1),
        wire::bytes_field(6, ""),
        wire::bytes_field(6, "cpu"),
        wire::bytes_field(6, "main"),
        wire::bytes_field(6, "leaf"),
        function(1, 2),
        function(2, 3),
        location(1, 1),
        location(2, 2),
        wire::bytes_field(2, sample),
        wire::bytes_field(1, wire::varint_field(1, 1)),
        wire::varint_field(9, NOW_NS),
    ];
    let frame = frame(&bytes.concat());
    assert_eq!((text(&frame).as_str(), frame.time_ns), ("main;leaf 7", NOW_NS));
}
