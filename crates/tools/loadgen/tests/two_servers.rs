//! Runs the load generator against two real servers, and checks its report.

#![expect(clippy::disallowed_methods, reason = "it waits for real processes")]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

const LOADGEN: &str = env!("CARGO_BIN_EXE_flamelake-loadgen");

struct Server {
    process: Child,
    url: String,
    data: PathBuf,
}

impl Server {
    fn start(data: PathBuf) -> Self {
        let beside_loadgen = || Path::new(LOADGEN).with_file_name("flamelake");
        let port = flamelake_testkit::free_port();
        let process = Command::new(std::env::var_os("FLAMELAKE_BIN").map_or_else(beside_loadgen, PathBuf::from))
            .args(["--target=all", "--server.http-listen-address=127.0.0.1", "--server.grpc-listen-address=127.0.0.1"])
            .args(["--server.grpc-listen-port=0", "--distributor.ingestion-rate-limit-mb=0", "--log.level=error"])
            .arg(format!("--server.http-listen-port={port}"))
            .arg(format!("--storage.filesystem.dir={}", data.display()))
            .stdout(Stdio::null())
            .spawn()
            .expect("cannot start the server binary: run `make test`, or set FLAMELAKE_BIN");
        Self { process, url: format!("http://127.0.0.1:{port}"), data }
    }

    async fn wait_until_ready(&self) {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let begun = Instant::now();
        while !http.get(format!("{}/ready", self.url)).send().await.is_ok_and(|response| response.status().is_success())
        {
            assert!(begun.elapsed() < Duration::from_secs(60), "the server did not become ready within 60 s");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    fn flags(&self, prefix: &str) -> [String; 3] {
        let url = &self.url;
        let pid = self.process.id();
        let data = self.data.display();
        [format!("--{prefix}url={url}"), format!("--{prefix}pid={pid}"), format!("--{prefix}data={data}")]
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

#[tokio::test]
async fn both_servers_return_the_whole_load_and_are_compared() {
    let folder = tempfile::tempdir().unwrap();
    let ours = Server::start(folder.path().join("a"));
    let reference = Server::start(folder.path().join("b"));
    ours.wait_until_ready().await;
    reference.wait_until_ready().await;
    let recording =
        flamelake_testkit::cargo_package_dir().join("../../../integration-tests/testdata/profiles/go-cpu.pb.gz");
    let json = folder.path().join("report.json");
    let output = Command::new(LOADGEN)
        .args(ours.flags(""))
        .args(reference.flags("reference-"))
        .args(["--profiles=40", "--services=2", "--pods=2", "--stacks=100", "--connections=2", "--runs=1", "--flush"])
        .args([Path::new("--cpu-recording"), recording.as_path(), Path::new("--json"), json.as_path()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let report: Value = serde_json::from_slice(&std::fs::read(json).unwrap()).unwrap();
    let ours = report["figures"].as_array().unwrap();
    let reference = report["reference_figures"].as_array().unwrap();
    let figure = |name: &str| ours.iter().find(|figure| figure["name"] == name).unwrap();
    let whole = figure("acknowledged CPU time in that flame graph");
    assert_eq!((whole["value"].as_f64(), whole["reference"].as_f64()), (Some(100.0), Some(100.0)));
    assert_eq!(figure("pushes refused")["value"], 0.0);
    assert_eq!(figure("LabelValues")["answer"], "4 values");
    assert_eq!(figure("flame graph, one service")["answer"], figure("flame graph, one service, JSON")["answer"]);
    assert!(figure("bytes at rest")["times_better"].as_f64().unwrap() > 0.0);
    assert_eq!(ours.len(), reference.len());
    for (ours, reference) in ours.iter().zip(reference).filter(|(ours, _)| ours["answer"].is_string()) {
        assert_eq!(ours["answer"], reference["answer"]);
        assert!(ours["cpu_ms"].is_number(), "{ours}");
        let answer = ours["answer"].as_str().unwrap();
        assert!(!answer.starts_with("total 0") && !answer.starts_with("0 "), "{ours}");
    }
}
