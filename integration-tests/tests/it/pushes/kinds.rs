//! The name of a kind of measurement selects that kind from every profiler, and never another kind.

use anyhow::ensure;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use super::everyday_input::{push_and_read, run};

const SECOND: i64 = 1_000_000_000;

/// Pushes three seconds under the name of a profile and of its sample type.
async fn push_time(server: &Server, service: &str, [name, sample_type]: [&str; 2]) -> anyhow::Result<()> {
    let profile = ProfileBuilder::new(&[(sample_type, "nanoseconds")]).period("cpu", "nanoseconds", 1);
    let profile = profile.time_ns(now_ns() - 60 * SECOND).add_sample("main;reserve", &[3 * SECOND]);
    let request = push_request(&[("__name__", name), ("service_name", service)], vec![(profile.gzip(), "")]);
    Ok(push(&server.client(), &request).await??)
}

async fn rank_services(server: &Server, kind: &str) -> anyhow::Result<Value> {
    let path = format!("/api/v1/readings?query={kind}&groupBy=service_name");
    Ok(serde_json::from_str(&server.client().get_text(&path).await?)?)
}

async fn call_tool(server: &Server, name: &str, arguments: Value) -> anyhow::Result<Value> {
    let call =
        json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}});
    let headers = [("content-type", "application/json"), ("accept", "application/json, text/event-stream")];
    let (_, _, answer) = server.client().post("/mcp", &headers, call.to_string().into()).await?;
    Ok(serde_json::from_slice::<Value>(&answer)?["result"].take())
}

/// Fails unless exactly these services have three seconds each.
async fn expect_ranked(server: &Server, kind: &str, services: &[&str]) -> anyhow::Result<()> {
    let report = rank_services(server, kind).await?;
    let groups: Vec<_> = report["groups"].as_array().into_iter().flatten().collect();
    ensure!(groups.len() == services.len(), "{report}");
    for service in services {
        let group = groups.iter().find(|group| group["labels"]["service_name"] == *service);
        ensure!(group.is_some_and(|group| group["sum"] == json!(3 * SECOND)), "{service}: {report}");
    }
    Ok(())
}

#[tokio::test]
async fn time_off_the_cpu_is_one_kind_on_every_way_in() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    push_time(&server, "collector", ["off_cpu", "off_cpu"]).await?;
    push_time(&server, "alloy", ["offcpu", "offcpu"]).await?;
    let perf = b"shop 7/7 [001] 12345.678901: 3000000000 offcpu-time: \n\t401136 reserve+0x10 (/usr/bin/shop)\n";
    server.client().post("/ingest?name=perf", &[], perf.to_vec()).await?;
    server.client().post("/ingest?name=suffix.off_cpu", &[], b"main;reserve 300".to_vec()).await?;
    push_and_read(&server, "flag", b"main;reserve 3000000", &["--kind", "off_cpu", "--sample-rate", "1000000"])?;
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("file.off_cpu.folded"), "main;reserve 300")?;
    run(&server, &["push", &folder.path().to_string_lossy()])?;

    expect_ranked(&server, "off_cpu", &["collector", "alloy", "perf", "suffix", "flag", "file"]).await?;
    expect_ranked(&server, "cpu", &[]).await
}

#[tokio::test]
async fn the_locks_of_dotnet_are_ranked_and_compared_with_those_of_go() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    push_time(&server, "go", ["mutex", "delay"]).await?;
    push_time(&server, "dotnet", ["wall", "lock_time"]).await?;
    push_time(&server, "channels", ["block", "delay"]).await?;
    let arguments = json!({"service": "go", "profile_type": "mutex", "against": r#"service_name="dotnet""#});
    let compared = call_tool(&server, "compare", arguments).await?;
    ensure!(compared["structuredContent"]["before"].to_string().contains("3.00s"), "{compared}");
    expect_ranked(&server, "mutex", &["go", "dotnet"]).await
}

#[tokio::test]
async fn a_kind_that_the_service_lacks_is_never_cpu_time() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    push_time(&server, "shop", ["process_cpu", "cpu"]).await?;
    let commands = ["top shop", "flamegraph shop", "callers shop reserve", "list shop reserve", "query series shop"];
    for kind in ["off_cpu", "bananas"] {
        for command in commands {
            let words: Vec<_> = command.split(' ').chain(["-t", kind]).collect();
            let outcome = run(&server, &words).map_err(|error| error.to_string());
            ensure!(outcome.as_ref().is_err_and(|text| text.contains("process_cpu:cpu")), "{outcome:?}");
        }
        for tool in ["find_hotspots", "explore_flame_graph", "cost_over_time", "compare"] {
            let answer = call_tool(&server, tool, json!({"service": "shop", "profile_type": kind})).await?;
            ensure!(answer["isError"] == true && answer.to_string().contains("process_cpu:cpu"), "{tool}: {answer}");
        }
    }

    let side = json!({"query": "{}", "from": "now-1h"});
    let request = json!({"profile_type": "bananas", "baseline": side, "candidate": side});
    let (_, comparison) = server.client().json("api/v1/compare", &request).await?;
    for answer in [rank_services(&server, "bananas").await?, comparison] {
        ensure!(answer["code"] == "invalid_argument", "{answer}");
        ensure!(answer["message"].to_string().contains("has cpu (process_cpu:"), "{answer}");
    }
    let absent = rank_services(&server, "off_cpu").await?;
    ensure!(absent["total"]["sum"] == 0 && absent["notes"].to_string().contains("has cpu ("), "{absent}");
    Ok(())
}
