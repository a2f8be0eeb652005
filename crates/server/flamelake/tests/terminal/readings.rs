//! Pushes loads whose true values are known, and reads them with the commands.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use flamelake_api::google::v1::Profile;
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::ProfileBuilder;
use prost::Message as _;
use serde_json::{Value, json};

use super::{Server, failure, push};

const SECOND: i64 = 1_000_000_000;
const DAY: i64 = 86_400 * SECOND;

/// Pushes profiles with these labels. Each profile is paired with its age in nanoseconds.
fn push_aged(server: &Server, labels: &[&str], profiles: impl IntoIterator<Item = (i64, ProfileBuilder)>) {
    let folder = tempfile::tempdir().unwrap();
    let now = SystemClock::shared().unix_nanos();
    let mut arguments = vec!["push".to_owned()];
    for (number, (age, profile)) in profiles.into_iter().enumerate() {
        let file = folder.path().join(format!("{number}.pb.gz"));
        std::fs::write(&file, profile.time_ns(now - age).gzip()).unwrap();
        arguments.push(file.to_str().unwrap().to_owned());
    }
    arguments.extend(labels.iter().map(|label| format!("--label={label}")));
    server.run(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
}

fn cpu(cores: f64, seconds: i64) -> ProfileBuilder {
    ProfileBuilder::cpu()
        .duration_ns(seconds * SECOND)
        .add_sample("main;work", &[(cores * (seconds * SECOND) as f64).round() as i64])
}

fn rows(server: &Server, arguments: &[&str]) -> Vec<Value> {
    serde_json::from_str(&server.run(&[arguments, &["--output", "json"]].concat())).unwrap()
}

fn is_near(value: &Value, truth: f64) -> bool {
    value.as_f64().is_some_and(|value| (value - truth).abs() <= truth * 1e-3)
}

#[test]
fn a_rate_comes_from_the_durations_of_the_profiles() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    push_aged(&server, &["service_name=once"], [(120 * SECOND, cpu(6.65, 60))]);
    let once = server.run(&["query", "top", "once"]);
    assert!(once.starts_with("total 6.65 cores (6.65 min in 1 profile)\n"), "{once}");
    let said = failure(&server, &["top", "once", "--output", "csv"]).1;
    assert!(said.starts_with("note: Profiles cover "), "{said}");

    // One pod is scraped for 10 s of each minute. The other one is profiled all the time, and uses half as much.
    push_aged(&server, &["service_name=shop", "pod=scraped"], (1..=5).map(|at| (at * 60 * SECOND, cpu(1.0, 10))));
    push_aged(&server, &["service_name=shop", "pod=agent"], (1..=20).map(|at| (at * 15 * SECOND, cpu(0.5, 15))));
    for command in [&["top"][..], &["flamegraph"], &["query", "series"], &["watch", "--window=1h", "--times=1"]] {
        let text = server.run(&[command, &["shop", "pod=scraped"]].concat());
        assert!(text.contains("1.00 cores"), "{command:?}: {text}");
    }
    let main = &rows(&server, &["callers", "shop", "pod=scraped", "work"])[1];
    assert!(
        main["function"] == "main" && main["total"] == 50 * SECOND && is_near(&main["total_reading"], 1.0),
        "{main}"
    );
    let pods = rows(&server, &["top", "shop", "--by", "pod"]);
    assert_eq!(
        (&pods[0]["name"], &pods[0]["value"], &pods[0]["profiles"]),
        (&json!("scraped"), &json!(50e9), &json!(5))
    );
    assert!(is_near(&pods[0]["per_process"], 1.0) && is_near(&pods[1]["per_process"], 0.5), "{pods:?}");
    let points = rows(&server, &["query", "series", "shop", "pod=scraped", "--step", "20s"]);
    assert!(points.iter().all(|point| is_near(&point["reading"], 1.0)), "{points:?}");
    assert_eq!(points.iter().map(|point| point["value"].as_f64().unwrap()).sum::<f64>(), 50e9);
    server.stop();
}

#[test]
fn tables_do_not_depend_on_the_size_of_a_flame_graph() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start_with(&folder.path().join("data"), &["--querier.max-flamegraph-nodes-default=50"]);
    let small: String = (0..20).flat_map(|h| (0..10).map(move |g| format!("main;h{h};g{g};malloc 1\n"))).collect();
    push(&server, "shop", "cpu", &format!("{small}main;big 150\nmain;walk;walk;walk 7\n"));
    let top = rows(&server, &["top", "shop"]);
    assert_eq!((&top[0]["function"], &top[0]["self"]), (&json!("malloc"), &json!(2 * SECOND)));
    assert!(top.len() == 34 && top.iter().all(|row| row["function"] != "other"), "{top:?}");
    let callers = rows(&server, &["callers", "shop", "malloc", "--depth", "1"]);
    assert!(callers.len() == 11 && callers[1..].iter().all(|row| row["total"] == SECOND / 5), "{callers:?}");
    let walk: Vec<_> =
        rows(&server, &["callers", "shop", "walk"]).iter().map(|row| json!([row["function"], row["total"]])).collect();
    assert_eq!(walk, [json!(["walk", 70_000_000]), json!(["main", 70_000_000])], "a recursive stack counts once");
    server.stop();
}

#[test]
fn a_state_covers_all_its_types_and_counts_absence_as_zero() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let goroutines = |at: i64| {
        let handler = |profile: ProfileBuilder, name: &str, count: i64| {
            profile.add_sample_with_labels(&format!("{name};runtime.gopark"), &[count], |sample| {
                _ = sample.label("handler", name)
            })
        };
        let cart = handler(ProfileBuilder::new(&[("goroutine", "count")]).period("goroutine", "count", 1), "cart", 12);
        (at * 15 * SECOND, if at == 4 { handler(cart, "export", 40) } else { cart })
    };
    push_aged(&server, &["service_name=sdk", "__name__=goroutines"], (1..=4).map(goroutines));
    push_aged(&server, &["service_name=scraped", "__name__=goroutine"], (1..=3).map(goroutines));
    assert_eq!(server.run(&["query", "types", "-t", "goroutines"]).lines().count(), 2);
    let table = |arguments: &[&str], name: &str, value: &str| -> Value {
        let rows = rows(&server, &[&["top", "-t", "goroutines"], arguments].concat());
        rows.iter().map(|row| json!([row[name], row[value]])).collect()
    };
    assert_eq!(table(&["--by", "service"], "name", "value"), json!([["sdk", 22.0], ["scraped", 12.0]]));
    assert_eq!(table(&["sdk", "--by", "handler"], "name", "value"), json!([["cart", 12.0], ["export", 10.0]]));
    assert_eq!(table(&["sdk"], "function", "self"), json!([["cart", 12], ["export", 10]]));
    assert_eq!(server.run(&["query", "labels", "service_name", "-t", "goroutines"]), "scraped\nsdk\n");

    let file = folder.path().join("goroutines.pb");
    let (code, said) = failure(&server, &["query", "pprof", "-t", "goroutines", "-o", file.to_str().unwrap()]);
    assert!(
        code == Some(0) && said.contains("only goroutines:goroutine:") && said.contains("--type: goroutine:goroutine:"),
        "{said}"
    );
    let profile = Profile::decode(std::fs::read(file).unwrap().as_slice()).unwrap();
    assert_eq!(profile.sample.iter().flat_map(|sample| &sample.value).sum::<i64>(), 22);
    server.stop();
}

#[test]
fn weeks_can_be_queried_and_a_cut_range_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start_with(&folder.path().join("data"), &["--validation.reject-older-than=0"]);
    push_aged(&server, &["service_name=shop"], [60 * SECOND, 6 * DAY, 29 * DAY].map(|age| (age, cpu(2.0, 10))));
    for (from, seconds) in [("7d", 40), ("30d", 60)] {
        let top = &rows(&server, &["top", "shop", "--from", from])[0];
        assert!(top["self"] == seconds * SECOND && is_near(&top["self_reading"], 2.0), "{from}: {top}");
        assert!(!failure(&server, &["query", "series", "shop", "--from", from]).1.contains("look back"), "{from}");
    }
    let file = folder.path().join("merged.pb");
    for command in [
        &["top"][..],
        &["flamegraph"],
        &["callers", "work"],
        &["query", "series"],
        &["query", "types"],
        &["query", "labels", "service_name"],
        &["query", "functions", "work"],
        &["query", "pprof", "-o", file.to_str().unwrap()],
    ] {
        let (code, said) = failure(&server, &[command, &["--from", "45d"]].concat());
        assert!(code == Some(0) && said.matches("Profiles are kept for 30d").count() == 1, "{command:?}: {said}");
    }
    server.stop();
}

#[test]
fn a_server_without_readings_is_named_as_the_reason() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    let running = command.args(["top", "--url", &url]).stderr(Stdio::piped()).spawn().unwrap();
    let mut connection = BufReader::new(listener.accept().unwrap().0);
    let request: Vec<String> =
        (&mut connection).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    connection.get_mut().write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n").unwrap();
    let output = running.wait_with_output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && said.contains("has no route /api/v1/readings"), "{said}");
    assert_eq!(request[0], "POST /api/v1/readings HTTP/1.1");
}
