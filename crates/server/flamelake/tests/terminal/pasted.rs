//! Tests that commands understand times and ids as people paste them, or refuse them.

use std::process::{Command, Stdio};

use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::ProfileBuilder;
use serde_json::Value;

use super::{Server, failure, push};

const SECOND: i64 = 1_000_000_000;
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const SPAN: &str = "b7ad6b7169203331";
const UUID: &str = "0b7f3c52-91de-4a68-b3c4-5e2d8a907f11";

/// Requests a delete on a machine in `zone`. Returns the request that the server has accepted, or the usage error.
fn delete(server: &Server, zone: &str, from: &str, until: &str) -> Result<Value, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    command.args([
        "admin",
        "delete",
        "create",
        "shop",
        "--yes",
        "--from",
        from,
        "--until",
        until,
        "--url",
        &server.url,
    ]);
    let output = command.env("TZ", zone).stdin(Stdio::null()).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    match output.status.code() {
        Some(0) => Ok(serde_json::from_slice(&output.stdout).unwrap()),
        Some(2) => Err(said),
        code => panic!("{code:?}: {said}"),
    }
}

/// Pushes a profile in which a request has one sample. Returns when the profile began, in Unix seconds.
fn push_request(server: &Server, service: &str, age_s: i64, duration_s: i64) -> i64 {
    let start_s = SystemClock::shared().unix_nanos() / SECOND - age_s;
    let profile = ProfileBuilder::cpu()
        .time_ns(start_s * SECOND)
        .duration_ns(duration_s * SECOND)
        .add_sample_with_labels("main.main;main.price", &[SECOND], |sample| {
            _ = sample.label("span_id", SPAN).label("trace_id", TRACE)
        });
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("cpu.pb.gz");
    std::fs::write(&file, profile.gzip()).unwrap();
    server.run(&["push", file.to_str().unwrap(), "-l", &format!("service_name={service}")]);
    start_s
}

#[test]
fn a_delete_has_the_range_that_was_meant_or_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    let start = "Sat Nov 22 00:00:00 CST 2025";
    let end = "Sat Nov 22 09:00:00 CST 2025";
    for (zone, from, until, words) in [
        ("UTC", start, end, "2025-11-22T00:00:00-06:00 or"),
        ("UTC", "10:05-10:20", "now", "--from: \"10:05-10:20\" is the range from 10:05 to 10:20"),
        ("UTC", "2025-11-20 10:05", "10:20", "--until: \"10:20\" can mean 2025-11-20T10:20:00+00:00 or"),
        ("UTC", "0", "2025", "20:25 or 2025-01-01"),
        ("UTC", "7", "now", "without its unit"),
        ("Europe/Berlin", "2025-10-26 02:30", "now", "clocks showed this time twice"),
    ] {
        let said = delete(&server, zone, from, until).unwrap_err();
        assert!(said.contains(words), "{from} until {until}: {said}");
    }
    assert!(!server.run(&["admin", "delete", "list"]).contains("shop"));

    let request = delete(&server, "Asia/Shanghai", start, end).unwrap();
    // 2025-11-21 16:00 UTC, and nine hours later.
    assert_eq!([&request["start"], &request["end"]], [1_763_740_800_000_i64, 1_763_773_200_000]);
    server.stop();
}

#[test]
fn a_trace_is_found_in_a_line_of_a_log_and_named() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    push_request(&server, "shop", 120, 10);
    let unknown = "4bf92f3577b34da6a3ce929d0e0e4736";
    for (line, used) in [
        (format!(r#"level=warn msg="slow" request_id={UUID} trace_id={TRACE}"#), format!("trace {TRACE}")),
        (format!("{unknown} {TRACE} slow"), format!("trace {TRACE}")),
        (format!("trace_id={unknown} span_id={SPAN}"), format!("span {SPAN}")),
    ] {
        let shown = server.run(&["trace", &line]);
        assert!(shown.starts_with(&format!("Result for {used}\n")), "{line}: {shown}");
        assert!(shown.contains("main.price") && shown.contains("The text has 2 ids"), "{line}: {shown}");
    }
    let (code, said) = failure(&server, &["trace", &format!("request_id={UUID} trace_id={unknown}")]);
    assert!(code == Some(3) && said.contains(&format!("trace {unknown} has no samples")), "{code:?} {said}");
    server.stop();
}

#[test]
fn a_trace_is_found_in_the_profiles_that_last_into_the_range() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    for (service, duration_s, inside_s) in [("shop", 10, 4), ("batch", 300, 280)] {
        let start_s = push_request(&server, service, 600, duration_s);
        let after = |seconds: i64| (start_s + seconds).to_string();
        let (from, until) = (after(inside_s), after(inside_s + 1));
        let shown = server.run(&["trace", TRACE, service, "--from", &from, "--until", &until]);
        assert!(shown.contains("main.price") && shown.contains(&format!("--from {start_s}")), "{shown}");
        let too_late = failure(&server, &["trace", TRACE, service, "--from", &after(duration_s + 1)]);
        assert_eq!(too_late.0, Some(3), "{too_late:?}");
        let of_others = failure(&server, &["top", service, "--from", &from]);
        assert_eq!(of_others.0, Some(3), "other queries select profiles by their start: {of_others:?}");
        push(&server, service, "cpu", "main.main;main.idle 1\n");
        let (_, said) = failure(&server, &["top", service, &format!("trace_id={TRACE}"), "--from", &from]);
        assert!(said.contains("began before the range") && said.contains(&format!("--from {start_s}")), "{said}");
    }
    server.stop();
}
