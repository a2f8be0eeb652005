//! The frame encoding: round trips, headers, and that no input makes the decoder panic.

use flamelake_pprof::frame::{ProfileFrame, ProfileFrameError};
use flamelake_testkit::{ProfileBuilder, ProfileFrameBuilder};
use proptest::prelude::*;

use crate::support::frame;

fn encoded(frame: &ProfileFrame) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

fn rich() -> ProfileFrame {
    ProfileFrameBuilder::new("shop", "process_cpu")
        .id_from_number(42)
        .time_ns(1_700_000_000_000_000_123)
        .duration_ns(10_000_000_000)
        .sample_types(&[("samples", "count"), ("cpu", "nanoseconds")])
        .start_series(&[("pod", "a")])
        .add_sample_with_span("main;work", &[1, 0], 77, [3; 16])
        .folded_stacks("main;work;leaf 3 4\nmain;other 0 9223372036854775807")
        .start_series(&[("pod", "b"), ("naïve", "ünïcode")])
        .folded_stacks("main 5 6")
        .build()
}

#[test]
fn frames_survive_a_round_trip() {
    for frame in [
        rich(),
        ProfileFrameBuilder::cpu("s").folded_stacks("a 1").build(),
        frame(
            &ProfileBuilder::cpu()
                .add_binary_mapping("/bin/x", "id", 0x1000, u64::MAX, false)
                .folded_stacks("@0xffffffffffffffff 1")
                .encode_uncompressed(),
        ),
        frame(&ProfileBuilder::heap().folded_stacks("a > b:-5;c 1 2 3 4").encode_uncompressed()),
        frame(&ProfileBuilder::cpu().add_sample("", &[1]).encode_uncompressed()),
    ] {
        let bytes = encoded(&frame);
        assert_eq!(ProfileFrame::decode(&bytes).as_ref(), Ok(&frame));
        let header = ProfileFrame::peek_header(&bytes).unwrap();
        assert_eq!((header.id, header.time_ns), (frame.id, frame.time_ns));
        assert_eq!(header.service_name, frame.strings.get(frame.service_name));
    }
}

#[test]
fn headers_need_only_the_start() {
    let bytes = encoded(&rich());
    assert_eq!(ProfileFrame::peek_header(&bytes[..40]).unwrap().service_name, "shop");
    assert!(ProfileFrame::peek_header(&bytes[..10]).is_err());
    assert!(ProfileFrame::peek_header(&[]).is_err());
}

#[test]
fn only_a_frame_with_a_size_needs_version_2() {
    assert_eq!(encoded(&rich())[0], 1);
    let frame = ProfileFrame { received_bytes: 70_000, ..rich() };
    let bytes = encoded(&frame);
    assert_eq!((bytes[0], ProfileFrame::decode(&bytes)), (2, Ok(frame)));
}

#[test]
fn other_versions_are_named() {
    let mut bytes = encoded(&rich());
    bytes[0] = 9;
    assert_eq!(ProfileFrame::decode(&bytes), Err(ProfileFrameError::Version { found: 9 }));
    assert_eq!(ProfileFrame::peek_header(&bytes), Err(ProfileFrameError::Version { found: 9 }));
}

#[test]
fn short_and_long_bytes_are_damaged() {
    let bytes = encoded(&rich());
    for len in 0..bytes.len() {
        assert!(ProfileFrame::decode(&bytes[..len]).is_err(), "cut at {len}");
    }
    assert_eq!(
        ProfileFrame::decode(&[bytes, vec![0]].concat()),
        Err(ProfileFrameError::Damaged("unexpected bytes follow the end of the encoded profile"))
    );
}

/// Follows every index that a reader would use, and panics if one is out of range.
pub(crate) fn walk(frame: &ProfileFrame) {
    for text in frame.strings.iter() {
        std::hint::black_box(text);
    }
    let texts = [frame.service_name, frame.name, frame.period_type.kind, frame.period_type.unit];
    assert!(texts.iter().all(|at| frame.strings.get(*at).len() < 1000));
    for location in &frame.locations {
        let _ = frame.mappings[location.mapping as usize];
        assert!(frame.location_lines(location).iter().all(|line| (line.function as usize) < frame.functions.len()));
    }
    for function in &frame.functions {
        let _ = (frame.strings.get(function.name), frame.strings.get(function.system_name));
        let _ = frame.strings.get(function.filename);
    }
    for stack in &frame.sample_stacks {
        assert!(frame.locations_of_stack(*stack).iter().all(|at| (*at as usize) < frame.locations.len()));
    }
    for group in &frame.groups {
        let _ = &frame.sample_stacks[group.samples_start as usize..group.samples_end as usize];
        for at in 0..frame.sample_types.len() {
            drop(flamelake_pprof::series_labels(frame, group, at));
        }
    }
    assert_eq!(frame.sample_values.len(), frame.sample_stacks.len() * frame.sample_types.len());
}

proptest! {
    #[test]
    fn mutated_frames_never_panic(changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6)) {
        let mut bytes = encoded(&rich());
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok(frame) = ProfileFrame::decode(&bytes) {
            walk(&frame);
        }
    }

    #[test]
    fn random_bytes_never_panic(mut bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        if let Some(first) = bytes.first_mut() {
            *first = 1;
        }
        if let Ok(frame) = ProfileFrame::decode(&bytes) {
            walk(&frame);
        }
    }
}
