//! Existing clients work unchanged. A test reports a skip if its client is not installed.
//!
//! The SDKs for Node, Java and Go are tested in `live_senders.rs`, gRPC clients in `grpc_clients.rs`, and DuckDB in `duckdb.rs`.
#![expect(clippy::disallowed_methods, reason = "it waits for real processes")]

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Output};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::SelectMergeProfileRequest;
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree};
use flamelake_integration_tests::client::{RpcResult, gzip};
use flamelake_integration_tests::{Protocol, Server, ServerOptions, now_ns, push_cpu};
use flamelake_testkit::tools;
use prost::Message as _;
use serde::Deserialize;

fn run(program: &str, args: &[&str]) -> anyhow::Result<Output> {
    Command::new(program).args(args).output().with_context(|| program.to_owned())
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

const BUSY: &str = r#"
import sys, time, pyroscope
pyroscope.configure(application_name="pybusy", server_address=sys.argv[1], sample_rate=100, tags={"region": "eu"})
def spin_here(until):
    n = 0
    while time.time() < until: n += 1
    return n
with pyroscope.tag_wrapper({"endpoint": "spin"}):
    spin_here(time.time() + float(sys.argv[2]))
pyroscope.shutdown()
time.sleep(1)
"#;

#[tokio::test]
async fn the_python_sdk_pushes() -> anyhow::Result<()> {
    if !tools::has_real_clock_or_report_skip("the_python_sdk_pushes") {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    let Some(python) = tools::find_python_with_module("the_python_sdk_pushes", "pyroscope") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let script = folder.path().join("busy.py");
    fs::write(&script, BUSY)?;
    let url = server.url();
    let output =
        tokio::task::spawn_blocking(move || run(&python.to_string_lossy(), &[&script.to_string_lossy(), &url, "12"]))
            .await??;
    ensure!(output.status.success(), "{}", text(&output));
    wait_for_function(&server, r#"{service_name="pybusy", region="eu"}"#, "spin_here", &text(&output)).await
}

/// Waits until `function` appears in the flame graph of the selector.
async fn wait_for_function(server: &Server, selector: &str, function: &str, client_output: &str) -> anyhow::Result<()> {
    for _ in 0..100 {
        let tree = query_cpu_tree(&server.client(), selector, TimeRange::around_now()).await?;
        if tree.keys().any(|path| path.contains(function)) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    anyhow::bail!("no profile with {function} arrived; the client said: {client_output}; server: {}", server.log())
}

/// Replays a request of the SDK, because compiling the SDK takes minutes. `scripts/real/rust-sdk-test.py` runs it for real, and records
/// the request.
#[tokio::test]
async fn the_rust_sdk_pushes() -> anyhow::Result<()> {
    #[derive(Deserialize)]
    struct Request {
        path: String,
        headers: BTreeMap<String, String>,
        sent_at_ms: i64,
    }
    let recording = flamelake_testkit::cargo_package_dir().join("testdata/rust-sdk");
    let request: Request = serde_json::from_slice(&fs::read(recording.join("request.json"))?)?;
    let headers: Vec<_> = request.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let any_age = ["validation.reject-older-than=0", "validation.reject-newer-than=0", "retention-period=0"];
    let server = Server::start(ServerOptions::new().flags(any_age)).await?;
    let (status, _, answer) =
        server.client().post(&request.path, &headers, fs::read(recording.join("body.bin"))?).await?;
    ensure!(status == 200, "{status} {}", String::from_utf8_lossy(&answer));

    let range = TimeRange { start_ms: request.sent_at_ms - 60_000, end_ms: request.sent_at_ms + 60_000 };
    let tree = query_cpu_tree(&server.client(), r#"{service_name="rustbusy", region="eu"}"#, range).await?;
    ensure!(tree.keys().any(|path| path.contains("rust_spin_here")), "{tree:#?}");
    Ok(())
}

#[tokio::test]
async fn go_tool_pprof_reads_what_is_merged() -> anyhow::Result<()> {
    if tools::find_program_or_skip_test("go_tool_pprof_reads_what_is_merged", "go", &["version"]).is_none() {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    push_cpu(&server.client(), "pprof", "main;hot_loop 70000000\nmain;cold 30000000", now_ns()).await?;
    let range = TimeRange::around_now();
    let request = SelectMergeProfileRequest {
        profile_type_id: CPU.to_owned(),
        label_selector: "{}".to_owned(),
        start: range.start_ms,
        end: range.end_ms,
        ..Default::default()
    };
    let method = "querier.v1.QuerierService/SelectMergeProfile";
    let answer: RpcResult<Profile> = server.client().call(Protocol::ConnectProto, method, &request).await;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("cpu.pb.gz");
    fs::write(&file, gzip(&answer??.encode_to_vec()))?;
    let output = run("go", &["tool", "pprof", "-top", &file.to_string_lossy()])?;
    let top = text(&output);
    ensure!(output.status.success(), "{top}");
    let line = top.lines().find(|line| line.ends_with("hot_loop")).with_context(|| top.clone())?;
    ensure!(line.trim_start().starts_with("70ms 70.00%"), "{top}");
    Ok(())
}

#[tokio::test]
async fn curl_asks() -> anyhow::Result<()> {
    if tools::find_program_or_skip_test("curl_asks", "curl", &["--version"]).is_none() {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    push_cpu(&server.client(), "curled", "main 1", now_ns()).await?;
    let range = TimeRange::around_now();
    let body = format!(r#"{{"name":"service_name","start":{},"end":"{}"}}"#, range.start_ms, range.end_ms);
    let url = format!("{}/querier.v1.QuerierService/LabelValues", server.url());
    let args = ["-sS", "--noproxy", "*", "-H", "Content-Type: application/json", "-d", &body, &url];
    let output = run("curl", &args)?;
    ensure!(String::from_utf8_lossy(&output.stdout).contains("curled"), "{}", text(&output));
    let url = format!("{}/ready", server.url());
    let output = run("curl", &["-sS", "--noproxy", "*", "-i", &url])?;
    ensure!(text(&output).starts_with("HTTP/1.1 200"), "{}", text(&output));
    Ok(())
}
