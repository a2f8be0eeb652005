//! Tests of parsing delete requests, the predicate, the fence and the stored objects.

use flamelake_block::meta::{WriteAheadLogRange, add_checksum_to_json};
use flamelake_catalog::delete_objects::{LogPositionsAtDeleteStart, verify_and_decode_record};
use flamelake_model::{ErrorCode, Labels, TimestampMs};
use flamelake_testkit::fuzz;
use flamelake_wire::deletes::DeletionReceipt;

use super::http::parse;
use super::objects::Rewritten;
use super::*;

#[test]
fn requests_are_checked() {
    let ok = |body: &str| parse(&body.to_owned().into()).map(|request| request.predicate.range);
    assert_eq!(ok(r#"{"selector": "{}"}"#).unwrap().start(), TimestampMs(i64::MIN));
    assert_eq!(ok(r#"{"selector": "{a=\"b\"}", "start": 5, "end": 7}"#).unwrap().end(), TimestampMs(7));
    for bad in [
        "",
        "{}",
        r#"{"selector": ""}"#,
        r#"{"selector": "{a="}"#,
        r#"{"selector": "{}", "start": 8, "end": 7}"#,
        r#"{"selector": "{}", "from": 5}"#,
        r#"{"selector": "{}", "profile_type": "cpu"}"#,
    ] {
        assert_eq!(ok(bad).unwrap_err().code, ErrorCode::InvalidArgument, "{bad}");
    }
}

#[test]
fn a_delete_matches_rows_by_labels_and_type() {
    let labels = |kind: &str| Labels::from_pairs([("service_name", "a"), ("__profile_type__", kind)]);
    let cpu = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
    let memory = "memory:inuse_space:bytes:space:bytes";
    let takes = |selector: &str, kind: Option<&str>| {
        DeleteRequest::parse(selector, kind, None, None)
            .unwrap()
            .predicate
            .time_range_to_delete(&flamelake_catalog::BlockMeta::default(), &labels(cpu))
            .is_some()
    };
    assert!(takes("{}", None));
    assert!(takes(r#"{service_name="a"}"#, Some(cpu)));
    assert!(!takes(r#"{service_name="a"}"#, Some(memory)));
    assert!(!takes(r#"{service_name="b"}"#, Some(cpu)));
}

#[test]
fn a_fence_separates_older_from_newer_blocks() {
    let fence = LogPositionsAtDeleteStart::new(0, 1, [("a/1".to_owned(), 10)].into());
    let range = |log: &str, from, to| WriteAheadLogRange::new(log, from, to);
    assert!(fence.may_cover_any_rows(&[range("a/1", 5, 10)]));
    assert!(!fence.may_cover_any_rows(&[range("a/1", 10, 12)]));
    assert!(!fence.may_cover_any_rows(&[range("b/1", 0, 12)]));
    assert!(fence.may_cover_any_rows(&[range("b/1", 0, 12), range("a/1", 0, 3)]));
    assert!(fence.may_cover_any_rows(&[]));
}

#[test]
fn fuzz_objects_of_deletes() {
    let stored = add_checksum_to_json(br#"{"format":1,"at_ms":5,"version":3,"logs":{"a/1":7},"waiting":[]}"#);
    assert!(
        verify_and_decode_record::<LogPositionsAtDeleteStart>(&stored).is_ok()
            && verify_and_decode_record::<Rewritten>(&stored).is_ok()
    );
    let body = br#"{"selector": "{a=\"b\"}", "start": 5, "end": 7}"#.to_vec();
    fuzz::fuzz_with_mutations("objects_of_deletes", &[stored, body], |bytes| {
        // Decode the raw bytes, and then the same bytes with a valid checksum.
        let _ = verify_and_decode_record::<LogPositionsAtDeleteStart>(bytes);
        let bytes = &add_checksum_to_json(bytes)[..];
        let _ = (
            verify_and_decode_record::<LogPositionsAtDeleteStart>(bytes),
            verify_and_decode_record::<Rewritten>(bytes),
            verify_and_decode_record::<DeletionReceipt>(bytes),
        );
        if let Ok(request) = verify_and_decode_record::<StoredDeleteRequest>(bytes) {
            let _ = request.predicate();
        }
        let _ = parse(&bytes.to_vec().into());
    });
}

#[test]
fn a_delete_cannot_spare_the_samples_of_a_span() {
    let check = |selector| DeleteRequest::parse(selector, None, None, None).unwrap().refuse_sample_ids().map(drop);
    for selector in [r#"{span_id!="b7ad6b7169203331"}"#, r#"{pod="a",trace_id=""}"#] {
        assert!(check(selector).unwrap_err().message.contains("whole profiles"), "{selector}");
    }
    assert!(check(r#"{pod!="a","span id"="7"}"#).is_ok());
}
