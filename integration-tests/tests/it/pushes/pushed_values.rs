//! Tests how the server interprets pushed values. Empty profiles count as zero, and gauges such as heap size are averaged. Cumulative
//! values are converted to differences. An import keeps rates and averages.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use crate::operations::delete::{FLAGS, wait_for_receipt};

const SECOND: i64 = 1_000_000_000;
const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const INUSE: &str = "memory:inuse_space:bytes:space:bytes";
const ALLOC: &str = "memory:alloc_space:bytes:space:bytes";

/// A whole minute, 20 minutes ago, in Unix seconds.
fn start() -> i64 {
    now_ns() / SECOND / 60 * 60 - 1200
}

/// Pushes profiles to one series. `series` holds the values of `__name__`, `service_name` and `pod`, separated by spaces.
async fn send(client: &Client, series: &str, profiles: impl Iterator<Item = ProfileBuilder>) -> anyhow::Result<()> {
    let labels: Vec<_> = ["__name__", "service_name", "pod"].into_iter().zip(series.split(' ')).collect();
    let request = push_request(&labels, profiles.map(|profile| (profile.gzip(), "")).collect());
    Ok(push(client, &request).await??)
}

/// Builds a CPU profile that starts at `time`, lasts `seconds` and keeps `cores` cores busy.
fn cpu(time: i64, seconds: i64, cores: i64) -> ProfileBuilder {
    let profile = ProfileBuilder::cpu().time_ns(time * SECOND).duration_ns(seconds * SECOND);
    if cores == 0 { profile } else { profile.add_sample("main;work", &[cores * seconds * SECOND]) }
}

async fn reading(client: &Client, kind: &str, service: &str) -> anyhow::Result<Value> {
    let path = format!("/api/v1/readings?query={kind}{{service_name=\"{service}\"}}&from=now-40m&until=now");
    let text = client.get_text(&path).await?;
    serde_json::from_str::<Value>(&text)?.get("total").cloned().context(text)
}

async fn expect(client: &Client, kind: &str, service: &str, value: f64) -> anyhow::Result<()> {
    let total = reading(client, kind, service).await?;
    let found = total["value"].as_f64().context("a value")?;
    ensure!((found - value).abs() <= value * 0.02, "{kind} of {service} is not {value}: {total}");
    Ok(())
}

/// Returns the concatenated responses of the methods that list label names, label values, series and profile types.
async fn listings(client: &Client, start: i64) -> anyhow::Result<String> {
    let mut all = String::new();
    let request = json!({ "start": (start - 600) * 1000, "end": (start + 1200) * 1000, "name": "service_name" });
    for method in ["LabelNames", "LabelValues", "Series", "ProfileTypes"] {
        let mut request = request.clone();
        if method != "LabelValues" {
            request.as_object_mut().and_then(|request| request.remove("name"));
        }
        let (status, answer) = client.json(&format!("querier.v1.QuerierService/{method}"), &request).await?;
        ensure!(status == 200, "{method}: {answer}");
        all += &answer.to_string();
    }
    Ok(all)
}

fn command(server: &Server, arguments: &[&str]) -> anyhow::Result<String> {
    let output = std::process::Command::new(binary_path()?).args(arguments).args(["--url", &server.url()]).output()?;
    ensure!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Posts a pprof with its `sample_type_config`, and returns the body of the answer.
async fn post_form(client: &Client, query: &str, profile: ProfileBuilder, config: &Value) -> anyhow::Result<String> {
    let head =
        |name: &str| format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"{name}\"\r\n\r\n");
    let tail = format!("\r\n{}{config}\r\n--cut--\r\n", head("sample_type_config"));
    let body = [head("profile").into_bytes(), profile.gzip(), tail.into_bytes()].concat();
    let headers = [("content-type", "multipart/form-data; boundary=cut")];
    let (status, _, answer) = client.post(&format!("/ingest?{query}"), &headers, body).await?;
    let answer = String::from_utf8(answer)?;
    ensure!(status == 200, "{status}: {answer}");
    Ok(answer)
}

#[tokio::test]
async fn empty_profiles_count_as_zero_and_stay_hidden() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().flags(FLAGS).high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    let heap = |at: i64| ProfileBuilder::heap().time_ns((start + 15 * at) * SECOND);
    send(&client, "process_cpu shop a", (0..3).map(|minute| cpu(start + 60 * minute, 10, 1))).await?;
    send(&client, "memory shop a", [heap(0).add_sample("main;load", &[1, 400, 1, 400])].into_iter()).await?;
    let folded = |at: i64| format!("/ingest?name=script.cpu&from={}&until={}", start + at, start + at + 10);
    client.post(&folded(0), &[], b"main;work 1000".to_vec()).await?;
    let before = listings(&client, start).await?;

    send(&client, "process_cpu shop a", (0..18).filter(|at| at % 6 != 0).map(|at| cpu(start + 10 * at, 10, 0))).await?;
    send(&client, "memory shop a", (1..4).map(|at| heap(at).add_sample("main;load", &[1, 400, 0, 0]))).await?;
    send(&client, "process_cpu asleep b", [cpu(start, 10, 0)].into_iter()).await?;
    let (status, _, answer) = client.post(&folded(10), &[], Vec::new()).await?;
    ensure!(status == 200 && answer.is_empty());
    for stage in ["head", "replayed log", "block"] {
        match stage {
            "replayed log" => drop(server.kill_and_restart().await?),
            "block" => server.flush().await?,
            _ => {}
        }
        let client = server.client();
        expect(&client, CPU, "shop", 1.0 / 6.0).await.context(stage)?;
        expect(&client, INUSE, "shop", 100.0).await.context(stage)?;
        expect(&client, CPU, "script", 0.5).await.context(stage)?;
        ensure!(reading(&client, CPU, "asleep").await?["profiles"] == 1, "{stage}");
        ensure!(listings(&client, start).await? == before, "{stage}: {before}");
    }

    let client = server.client();
    let (_, delete) = client.json("api/v1/delete", &json!({ "selector": r#"{pod="b"}"#, "profile_type": CPU })).await?;
    ensure!(wait_for_receipt(&client, delete["id"].as_str().context(delete.to_string())?).await?["profiles"] == 1);
    ensure!(reading(&client, CPU, "asleep").await?["profiles"] == 0);
    expect(&client, CPU, "shop", 1.0 / 6.0).await.context("rewritten block")?;
    ensure!(server.logged_errors().is_empty(), "{:?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn declarations_make_states() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    let pool = || ProfileBuilder::new(&[("opened", "count"), ("open", "count")]).add_sample("main;dial", &[30, 7]);
    let query = |name: &str, at: i64| format!("name={name}&from={}&until={}", start + at, start + at + 10);
    for at in [0, 10, 20] {
        let config = json!({ "open": { "aggregation": "average" }, "opened": { "aggregation": "sum" } });
        ensure!(post_form(&client, &query("pool", at), pool(), &config).await?.is_empty());
        let path = format!("/ingest?{}&aggregationType=average", query("queue.bytes", at));
        ensure!(client.post(&path, &[], b"main;hold 5".to_vec()).await?.0 == 200);
    }
    expect(&client, "open:open:count::", "pool", 7.0).await?;
    expect(&client, "open:opened:count::", "pool", 3.0).await?;
    expect(&client, "memory:samples:bytes::", "queue", 5.0).await?;
    ensure!(!listings(&client, start).await?.contains("__states__"));
    Ok(())
}

#[tokio::test]
async fn cumulative_values_count_once_on_every_route() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    for at in 1..=10 {
        let time = start + 15 * at;
        let heap = || ProfileBuilder::heap().time_ns(time * SECOND).add_sample("main;serve", &[at, 100 * at, 1, 64]);
        let query = |name: &str| format!("name={name}&format=pprof&from={}&until={time}", time - 15);
        send(&client, "memory push a", [heap()].into_iter()).await?;
        for path in [format!("/ingest?{}", query("timed")), "/ingest?name=untimed&format=pprof".to_owned()] {
            ensure!(client.post(&path, &[], heap().gzip()).await?.0 == 200);
        }
        for (service, is_cumulative) in [("declared", true), ("differences", false)] {
            let config = json!({ "alloc_space": { "cumulative": is_cumulative } });
            let answer = post_form(&client, &query(service), heap(), &config).await?;
            ensure!(answer.is_empty(), "{answer}");
        }
        let export = json!({
            "resourceProfiles": [{ "scopeProfiles": [{ "profiles": [{
                "sampleType": { "typeStrindex": 1, "unitStrindex": 2, "aggregationTemporality": 2 },
                "timeUnixNano": (time * SECOND).to_string(),
                "samples": [{ "stackIndex": 0, "values": [(100 * at).to_string()] }],
            }] }] }],
            "dictionary": { "stringTable": ["", "opened", "count"], "stackTable": [{}] },
        });
        let (status, answer) = client.json("v1development/profiles", &export).await?;
        ensure!(status == 200, "{answer}");
    }
    for (service, bytes) in
        [("push", 1000), ("timed", 1000), ("untimed", 1000), ("declared", 1000), ("differences", 5500)]
    {
        let total = reading(&client, ALLOC, service).await?;
        ensure!(total["sum"] == bytes, "{service}: {total}");
        expect(&client, INUSE, service, 64.0).await?;
    }
    let total = reading(&client, "opened", "unknown_service").await?;
    ensure!(total["sum"] == 1000, "{total}");
    Ok(())
}

#[tokio::test]
async fn push_subtracts_the_files_of_one_process() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    let folder = tempfile::tempdir()?;
    // The file names do not sort in time order. The profiled process restarts before the last profile, which resets its cumulative values.
    for (name, at, startup, served) in
        [("3", 0, 9000, 100), ("1", 1, 9000, 400), ("2", 2, 9000, 700), ("0", 3, 200, 100)]
    {
        let profile = ProfileBuilder::heap().time_ns((start + 30 * at) * SECOND);
        let profile =
            profile.add_sample("main;startup", &[1, startup, 0, 0]).add_sample("main;serve", &[served, served, 1, 64]);
        std::fs::write(folder.path().join(format!("heap.{name}.pb")), profile.gzip())?;
    }
    let path = folder.path().to_str().context("a path")?;
    let said = command(&server, &["push", path, "-l", "service_name=shop"])?;
    ensure!(said.matches("only their increase in the 30.0s").count() == 2 && said.contains("restarted"), "{said}");
    ensure!(reading(&client, ALLOC, "shop").await?["sum"] == 900);
    expect(&client, ALLOC, "shop", 10.0).await?;
    expect(&client, INUSE, "shop", 64.0).await?;

    let said = command(&server, &["push", path, "-l", "service_name=raw", "--no-subtract"])?;
    ensure!(said.matches("cumulative since the start").count() == 4, "{said}");
    ensure!(reading(&client, ALLOC, "raw").await?["sum"] == 28_500);
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_rates_and_averages() -> anyhow::Result<()> {
    let options = || ServerOptions::new().high_rate_limits();
    let (from, to) = tokio::try_join!(Server::start(options()), Server::start(options()))?;
    let client = from.client();
    let start = start() + 25;
    let folder = tempfile::tempdir()?;
    send(&client, "process_cpu steady a", (0..20).map(|at| cpu(start + 10 * at, 10, 1))).await?;
    send(&client, "process_cpu steady b", (0..8).map(|at| cpu(start + 25 * at, 25, 2))).await?;
    send(&client, "process_cpu scraped a", (0..4).map(|at| cpu(start + 60 * at, 10, 1))).await?;
    send(&client, "process_cpu bursts a", (0..24).map(|at| cpu(start - 20 + 10 * at, 10, i64::from(at % 12 == 0))))
        .await?;
    let goroutines = (0..16).map(|at| {
        let mut profile = ProfileBuilder::new(&[("goroutine", "count")]).time_ns((start - 20 + 15 * at) * SECOND);
        for (handler, count) in [("cart", 12), ("export", if at % 4 == 0 { 40 } else { 0 })] {
            profile =
                profile.add_sample_with_labels("main;serve", &[count], |sample| _ = sample.label("handler", handler));
        }
        profile
    });
    send(&client, "goroutine steady a", goroutines).await?;

    let state = folder.path().join("state").display().to_string();
    let import = ["import", "--source", &from.url(), "--from=now-40m", "--state", &state];
    command(&to, &import)?;
    ensure!(command(&to, &import)?.starts_with("imported 0 profiles"));
    for client in [from.client(), to.client()] {
        expect(&client, CPU, "steady", 3.0).await?;
        expect(&client, CPU, "scraped", 1.0).await?;
        expect(&client, CPU, "bursts", 1.0 / 12.0).await?;
        expect(&client, "goroutine:goroutine:count::", "steady", 22.0).await?;
    }
    ensure!(reading(&to.client(), CPU, "steady").await?["sum"] == 600 * SECOND);
    Ok(())
}
