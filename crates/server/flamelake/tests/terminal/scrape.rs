//! Tests `flamelake scrape` and `flamelake push URL` against a scripted program, and what commands say about refused pushes.
//!
//! `scripts/real/scrape-test.py` scrapes a real Go program through restarts, which takes too long for this suite.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use flamelake_testkit::ProfileBuilder;
use serde_json::Value;

use super::{Server, failure};

/// The cumulative bytes of successive heap profiles. The process restarts before the fourth, and then allocates nothing more.
const ALLOCATED: [i64; 4] = [100, 110, 130, 5];

/// Serves profiles to requests with the token `secret`. Returns the address, and a channel with the number of each heap request.
#[expect(clippy::disallowed_methods, reason = "the scripted program runs beside the test until its process ends")]
fn program() -> (String, Receiver<usize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, heaps) = channel();
    std::thread::spawn(move || {
        let mut heap = 0;
        let mut cpu = 0;
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
            let (status, body) = match head.split([' ', '?']).nth(1).unwrap_or_default() {
                _ if !head.contains("authorization: Bearer secret") => (401, Vec::new()),
                "/debug/pprof/cmdline" => (200, b"/srv/shop\0-v".to_vec()),
                "/debug/pprof/profile" => {
                    cpu += 1;
                    match cpu {
                        1 => (500, b"Could not enable CPU profiling: cpu profiling already in use".to_vec()),
                        _ => (200, ProfileBuilder::cpu().folded_stacks("main;work 3\n").encode_uncompressed()),
                    }
                }
                "/debug/pprof/allocs" => {
                    heap += 1;
                    let _ = sender.send(heap);
                    let bytes = ALLOCATED[heap.min(ALLOCATED.len()) - 1];
                    (
                        200,
                        ProfileBuilder::heap()
                            .duration_ns(0)
                            .add_sample("main;fill", &[1, bytes, 1, 64])
                            .encode_uncompressed(),
                    )
                }
                "/debug/pprof/goroutine" => (
                    200,
                    ProfileBuilder::new(&[("goroutine", "count")])
                        .duration_ns(0)
                        .add_sample("main", &[9])
                        .encode_uncompressed(),
                ),
                _ => (404, Vec::new()),
            };
            let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            let _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    (address, heaps)
}

fn own_cost(server: &Server, selector: &str, kind: &str) -> Value {
    let rows: Value = serde_json::from_str(&server.run(&["top", selector, "-t", kind, "--output", "json"])).unwrap();
    rows[0]["self"].clone()
}

#[test]
fn a_program_is_scraped_through_its_restart() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    let (address, heaps) = program();
    let scrape = Command::new(env!("CARGO_BIN_EXE_flamelake"))
        .args(["scrape", &address, "--interval", "1s", "--target-token", "secret", "--url", &server.url])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // Wait for one more request, which shows that the last scripted profile has been processed.
    heaps.iter().find(|number| *number > ALLOCATED.len()).unwrap();
    assert!(Command::new("kill").arg(scrape.id().to_string()).status().unwrap().success());
    let output = scrape.wait_with_output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{said}");
    for words in [
        format!("found shop at http://{address}/debug/pprof: CPU, heap, goroutine\n  no mutex profile (404"),
        format!("flame graph of shop: {}/?service=shop\n", server.url),
        "is already being profiled".to_owned(),
        "has restarted".to_owned(),
    ] {
        assert!(said.contains(&words), "{words}: {said}");
    }
    let instance = format!("instance={address}");
    let costs = ["alloc", "memory", "goroutine:goroutine"].map(|kind| own_cost(&server, &instance, kind));
    assert_eq!(costs, [35, 64, 9]);
}

#[test]
fn push_takes_one_profile_and_never_sends_the_token_of_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    let (address, _) = program();
    let (code, said) = failure(&server, &["push", &address, "--kind", "goroutine", "--token", "secret"]);
    assert!(code == Some(1) && said.contains("--target-token-file"), "{said}");
    let said = server.run(&["push", &address, "--kind", "goroutine", "--target-token", "secret", "--now"]);
    assert_eq!(
        said,
        format!("pushed http://{address}/debug/pprof/goroutine (pprof) as service_name=shop,instance={address}\n")
    );
    assert_eq!(own_cost(&server, "shop", "goroutines"), 9);
}

#[test]
fn cumulative_text_files_are_subtracted() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let files = [700, 100].map(|cycles| {
        let file = folder.path().join(format!("{cycles}.txt"));
        std::fs::write(&file, format!("--- contention:\ncycles/second=1000000000\n{cycles} 1 @ 0x1\n")).unwrap();
        file.to_str().unwrap().to_owned()
    });
    server.run(&["push", &files[0], &files[1], "-l", "service_name=shop"]);
    assert_eq!(own_cost(&server, "shop", "block"), 600);
}

fn post(server: &Server, path: &str, body: &str) -> String {
    let host = server.url.trim_start_matches("http://");
    let mut stream = TcpStream::connect(host).unwrap();
    let headers = "content-type: application/json\r\naccept: application/json, text/event-stream\r\nconnection: close";
    write!(stream, "POST {path} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn an_empty_result_names_the_refusals_of_its_service() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path());
    assert!(post(&server, "/ingest?name=shop.cpu", "<html>").starts_with("HTTP/1.1 422"));
    let (code, said) = failure(&server, &["top", "shop"]);
    assert_eq!(code, Some(3));
    assert!(said.contains("the server refused 1 profile of shop (malformed_profile): this is an HTML page"), "{said}");
    assert!(!failure(&server, &["top", "cart"]).1.contains("refused"));
    let call = r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"list_services","arguments":{}}}"#;
    let answer = post(&server, "/mcp", call);
    assert!(answer.contains(r#"the server refused 1 profile of \"shop\""#), "{answer}");
}
