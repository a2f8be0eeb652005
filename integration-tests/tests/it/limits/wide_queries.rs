//! Queries over many services on a server with little memory wait or are rejected. Pushes continue, and the process stays within its limit.

use anyhow::ensure;
use base64::Engine as _;
use flamelake_integration_tests::answers::{CPU, TimeRange};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, push_request};
use flamelake_testkit::ProfileBuilder;
use futures::future::join_all;
use serde_json::{Value, json};

const LIMIT_MIB: u64 = 192;
const SERVICES: usize = 30;
const STACKS: usize = 250;
const DEPTH: usize = 100;

/// Generates folded stacks with 25,000 tree nodes per service. No two stacks share a node, and no two services share a function name.
fn stacks(service: usize) -> String {
    let frames: String = (0..DEPTH).map(|depth| format!(";s{service}f{depth}")).collect();
    (1..=STACKS).map(|stack| format!("s{service}root{stack}{frames} {}\n", stack + service * STACKS)).collect()
}

async fn ask(server: &Server, method: &str) -> anyhow::Result<(u16, Value)> {
    let TimeRange { start_ms, end_ms } = TimeRange::around_now();
    let request =
        json!({ "profileTypeID": CPU, "labelSelector": r#"{service_name=~"s.*"}"#, "start": start_ms, "end": end_ms });
    let request = if method == "Diff" { json!({ "left": request, "right": request }) } else { request };
    server.client().json(&format!("querier.v1.QuerierService/{method}"), &request).await
}

#[tokio::test]
async fn wide_queries_wait_or_are_refused_and_pushes_go_on() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().high_rate_limits().flag("compactor.window-grace=30d")).await?;
    let profiles: Vec<_> = (0..SERVICES).map(|service| ProfileBuilder::cpu().folded_stacks(&stacks(service))).collect();
    for _ in 0..2 {
        for (service, profile) in profiles.iter().enumerate() {
            let service = format!("s{service}");
            let labels = [("__name__", "process_cpu"), ("service_name", service.as_str())];
            let request = push_request(&labels, vec![(profile.clone().time_ns(now_ns()).gzip(), "")]);
            push(&server.client(), &request).await??;
        }
        server.flush().await?;
    }
    server.set_flags(&[format!("memory.limit={LIMIT_MIB}MiB")]);
    server.restart().await?;
    let idle = server.memory_bytes()?;
    let total = (SERVICES * STACKS * (SERVICES * STACKS + 1)).to_string();
    for (method, users) in [("SelectMergeStacktraces", 6), ("SelectMergeProfile", 3), ("Diff", 2)] {
        let pushes = async {
            loop {
                push_cpu(&server.client(), "agent", "main 1", now_ns()).await?;
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        };
        let answers = tokio::select! {
            answers = join_all((0..users).map(|_| ask(&server, method))) => answers,
            failed = pushes => return failed,
        };
        for (status, answer) in answers.into_iter().collect::<anyhow::Result<Vec<_>>>()? {
            match method {
                "SelectMergeStacktraces" => {
                    ensure!(answer["flamegraph"]["total"] == *total, "{status} {}", answer["message"])
                }
                _ => ensure!(status == 200 || answer["message"].to_string().contains("fewer services"), "{answer}"),
            }
        }
        // Measure only the growth: an idle server's memory is mostly its own executable, whose pages the kernel can reclaim.
        let grown = server.peak_memory_bytes()? - idle;
        ensure!(grown < LIMIT_MIB << 20, "{method}: the process grew by {} MiB", grown >> 20);
    }
    ensure!(
        server.metric("flamelake_query_memory_restarts_total").await? > 0.0,
        "the queries were too small to test this"
    );
    flamelake_integration_tests::wait_until("all is given back", async || {
        Ok(server.metric("flamelake_query_memory_bytes").await? == 0.0)
    })
    .await
}

/// Every stack frame is a distinct function with a long name, so a table of all functions would not fit into the server's memory.
#[tokio::test]
async fn a_ranking_of_very_many_functions_stays_within_the_limit() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().high_rate_limits().flag("compactor.window-grace=30d")).await?;
    let package = "example.org/a/package/with/a/long/path".repeat(3);
    for service in 0..SERVICES {
        let frames =
            |stack: usize| (0..40).map(|depth| format!("{package}.s{service}s{stack}f{depth}")).collect::<Vec<_>>();
        let folded: String = (0..400).map(|stack| format!("{} 1\n", frames(stack).join(";"))).collect();
        push_cpu(&server.client(), &format!("s{service}"), &folded, now_ns()).await?;
    }
    server.flush().await?;
    server.set_flags(&[format!("memory.limit={LIMIT_MIB}MiB")]);
    server.restart().await?;
    let idle = server.memory_bytes()?;
    let path = format!("/api/v1/functions/series?query={CPU}%7B%7D&from=now-1h&limit=3");
    let body = server.client().get_text(&path).await?;
    ensure!(body.contains("fewer services"), "{body}");
    let grown = server.peak_memory_bytes()? - idle;
    ensure!(grown < LIMIT_MIB << 20, "the process grew by {} MiB", grown >> 20);
    Ok(())
}

/// The file mostly repeats the same stacks, so decoding it needs little memory beyond the file itself.
#[tokio::test]
async fn the_upload_of_the_web_ui_accepts_a_large_file_that_ingest_accepts() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits().flag("memory.limit=512MiB")).await?;
    let lines: String = (0..1000).map(|at| format!("main;serve;handle;decode;f{at} 1\n")).collect();
    let file = lines.repeat((20 << 20) / lines.len());
    let (status, _, answer) = server.client().post("/ingest?name=shop.cpu", &[], file.clone().into_bytes()).await?;
    ensure!(status == 200, "{status} {}", String::from_utf8_lossy(&answer));
    let upload = json!({ "name": "large.txt", "profile": base64::engine::general_purpose::STANDARD.encode(&file) });
    let (status, answer) = server.client().json("adhocprofiles.v1.AdHocProfileService/Upload", &upload).await?;
    ensure!(status == 200, "{status} {answer}");
    let graph: Value = serde_json::from_str(answer["flamebearerProfile"].as_str().unwrap_or_default())?;
    ensure!(graph["flamebearer"]["numTicks"] == file.lines().count(), "{}", graph["flamebearer"]["numTicks"]);
    Ok(())
}
