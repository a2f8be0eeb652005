//! With `log.format=json`, every line that the server prints is a JSON object, from its start to a fatal error.

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::Server;

fn command(folder: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    command
        .args(["--server.http-listen-address=127.0.0.1", "--server.http-listen-port=0", "--server.grpc-listen-port=0"])
        .args(["--log.format=json", &format!("--storage.filesystem.dir={}", folder.display())])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn parse(line: &str) -> Value {
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{line:?} is not JSON: {error}"))
}

#[test]
fn json_logs_contain_no_plain_text() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server { process: command(folder.path()).spawn().unwrap(), url: String::new() };
    let mut stdout = server.process.stdout.take().unwrap();
    let mut logs = BufReader::new(server.process.stderr.take().unwrap()).lines().map(|line| parse(&line.unwrap()));
    let ready = logs.find(|line| line["message"] == "ready").unwrap();
    assert!(ready["url"].as_str().unwrap().starts_with("http://127.0.0.1:"), "{ready}");
    assert!(["optimised", "local", "unoptimised"].contains(&ready["build"].as_str().unwrap()), "{ready}");

    // A second server on the same folder cannot start.
    let second = command(folder.path()).output().unwrap();
    assert_eq!(second.status.code(), Some(1));
    let last = String::from_utf8(second.stderr).unwrap().lines().map(parse).collect::<Vec<_>>().pop().unwrap();
    assert!(last["level"] == "ERROR" && last["message"].as_str().unwrap().starts_with("start: "), "{last}");

    server.stop();
    assert!(logs.any(|line| line["message"] == "stopped"));
    let mut text = String::new();
    stdout.read_to_string(&mut text).unwrap();
    assert_eq!(text, "");
}
