//! A file gives the same profile however it is sent: by `POST /ingest` without a `format`, by `flamelake push`, or as an ad hoc upload.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use flamelake_integration_tests::answers::{TimeRange, query_tree, tree_total};
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions};
use serde_json::{Value, json};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
/// The time that one sample represents at the default rate of 100 per second.
const SAMPLE_NS: i64 = 10_000_000;

const PERF: &str = "shop  4711/4712 [001] 12.5:     250000 cpu-clock:u: \n\t 401136 work+0x10 (/bin/shop)\n\t 401200 main+0x1a (/bin/shop)\n\n\
    shop  4711/4712 [001] 12.6:     250000 cpu-clock:u: \n\t 401136 work+0x10 (/bin/shop)\n  shop.c:9\n\t 401200 main+0x1a (/bin/shop)\n\n";

/// Each case has a name, the file's content, the CPU time once it is stored, and the total that an ad hoc upload shows.
fn files() -> Vec<(&'static str, Vec<u8>, i64, i64)> {
    let utf16: Vec<u8> = "\u{feff}main;work 3\r\nmain;idle 2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let deep = format!("main;{}work 5\n", "com/acme/Handler.run;".repeat(400));
    vec![
        ("plain", b"main;work 3\nmain;idle 2\n".to_vec(), 5 * SAMPLE_NS, 5),
        ("tabs", b"\xef\xbb\xbf# by hand\r\nmain;work\t3\r\n\r\nmain;idle\t2  \r\n".to_vec(), 5 * SAMPLE_NS, 5),
        ("utf16", utf16, 5 * SAMPLE_NS, 5),
        ("decimals", b"main;work 3\nmain;idle 2.5\n".to_vec(), 55_000_000, 6),
        ("cut", b"main;work 3\nmain;idle 2\nmain;wo".to_vec(), 5 * SAMPLE_NS, 5),
        ("deep", deep.into_bytes(), 5 * SAMPLE_NS, 5),
        ("lines", b"main;work\nmain;work\nmain;idle\n".to_vec(), 3 * SAMPLE_NS, 3),
        ("perf", PERF.as_bytes().to_vec(), 500_000, 500_000),
        ("austin", b"# austin: 3.6.0\n# mode: cpu\n\nP1;T1;a.py:main:1 1500\n".to_vec(), 1_500_000, 1_500_000),
    ]
}

async fn stored_total(server: &Server, service: &str) -> anyhow::Result<i64> {
    let selector = format!("{{service_name=\"{service}\"}}");
    Ok(tree_total(&query_tree(&server.client(), CPU, &selector, TimeRange::around_now()).await?))
}

/// Runs `flamelake push` and returns its output.
fn push(server: &Server, file: &Path, service: &str) -> anyhow::Result<String> {
    let label = format!("service_name={service}");
    let output =
        Command::new(binary_path()?).args(["push", "--url", &server.url(), "--label", &label]).arg(file).output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {text}", file.display());
    Ok(text)
}

async fn upload_ad_hoc(server: &Server, name: &str, file: &[u8]) -> anyhow::Result<Value> {
    let profile = base64::engine::general_purpose::STANDARD.encode(file);
    let method = "adhocprofiles.v1.AdHocProfileService/Upload";
    let (status, answer) = server.client().json(method, &json!({"name": name, "profile": profile})).await?;
    ensure!(status == 200, "{name}: {answer}");
    let document = answer["flamebearerProfile"].as_str().with_context(|| answer.to_string())?;
    Ok(serde_json::from_str(document)?)
}

#[tokio::test]
async fn every_way_in_reads_a_file_alike() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let folder = tempfile::tempdir()?;
    for (name, file, total, shown) in files() {
        let service = format!("com.acme.{name}");
        let (status, _, answer) = server.client().post(&format!("/ingest?name={service}"), &[], file.clone()).await?;
        let answer = String::from_utf8_lossy(&answer).into_owned();
        ensure!(status == 200 && answer.is_empty() == (name != "cut"), "{name}: {status} {answer}");
        ensure!(
            stored_total(&server, &service).await? == total,
            "{name} by /ingest: {}",
            stored_total(&server, &service).await?
        );
        let path = folder.path().join(name);
        std::fs::write(&path, &file)?;
        let pushed = format!("{name}-pushed");
        let text = push(&server, &path, &pushed)?;
        ensure!(text.contains("left out") == (name == "cut"), "{text}");
        ensure!(
            stored_total(&server, &pushed).await? == total,
            "{name} by push: {}",
            stored_total(&server, &pushed).await?
        );
        let document = upload_ad_hoc(&server, name, &file).await?;
        ensure!(document["flamebearer"]["numTicks"] == json!(shown), "{name}: {document}");
    }
    let discarded = server.client().get_text("/api/v1/discarded").await?;
    ensure!(
        discarded.contains("line 3 has no count and was left out") && discarded.contains("com.acme.cut"),
        "{discarded}"
    );
    Ok(())
}

/// Checks the totals of real files in `../shared`. The expected values are the sums of the counts for folded stacks, and of the events for
/// `perf script`.
#[tokio::test]
async fn real_files_keep_their_totals() -> anyhow::Result<()> {
    let Some(files) = flamelake_testkit::shared_test_data_path_or_skip("real_files_keep_their_totals", "field/files")
    else {
        return Ok(());
    };
    let server = Server::start(ServerOptions::new().flag("distributor.ingestion-rate-limit-mb=0")).await?;
    for (file, total) in [
        ("collapsed/async-profiler-annotated.txt", 3279 * SAMPLE_NS),
        ("collapsed/async-profiler-sample1.collapsed", 185 * SAMPLE_NS),
        ("collapsed/firefox-flamegraph.txt", 152_364 * SAMPLE_NS),
        ("collapsed/fractional.txt", 3_346_180_000),
        ("collapsed/perf-vertx.txt", 285 * SAMPLE_NS),
        ("collapsed/simple-crlf.txt", 14 * SAMPLE_NS),
        ("collapsed/simple-utf16-le.txt", 14 * SAMPLE_NS),
        ("perf-script/forks.txt", 561 * 1_001_001),
        ("perf-script/iperf-stacks-pidtid-01.txt", 201 * SAMPLE_NS),
        ("perf-script/java-stacks-01.txt", 46 * SAMPLE_NS),
        ("perf-script/example-perf-stacks.txt.gz", 1315 * SAMPLE_NS),
        ("perf-script/rust-mangled.txt", 96 * 16_949_152),
        ("perf-script/simple-with-header.txt", 136 * 1_001_001),
        ("perf-script/system-wide.txt", 556 * 1_001_001),
    ] {
        let service: String = file.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
        let body = std::fs::read(files.join(file))?;
        let (status, _, answer) = server.client().post(&format!("/ingest?name={service}"), &[], body).await?;
        ensure!(status == 200 && answer.is_empty(), "{file}: {status} {}", String::from_utf8_lossy(&answer));
        ensure!(stored_total(&server, &service).await? == total, "{file}: {}", stored_total(&server, &service).await?);
        push(&server, &files.join(file), &format!("{service}-pushed"))?;
        ensure!(stored_total(&server, &format!("{service}-pushed")).await? == total, "{file} by push");
    }
    Ok(())
}
