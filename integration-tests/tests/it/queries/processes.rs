//! Tests that each process counts once: workers that share their labels, a process with two profilers, and the pods of a trace.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const HEAP: &str = "memory:inuse_space:bytes:space:bytes";

/// A whole minute, 20 minutes ago, in Unix seconds.
fn start() -> i64 {
    now_ns() / SECOND / 60 * 60 - 1200
}

async fn send(client: &Client, labels: &str, profiles: impl Iterator<Item = ProfileBuilder>) -> anyhow::Result<()> {
    let labels: Vec<_> = labels.split(' ').filter_map(|label| label.split_once('=')).collect();
    Ok(push(client, &push_request(&labels, profiles.map(|profile| (profile.gzip(), "")).collect())).await??)
}

async fn get(client: &Client, path: &str) -> anyhow::Result<Value> {
    let text = client.get_text(path).await?;
    serde_json::from_str(&text).context(text)
}

async fn evaluate(client: &Client, query: &str, time: i64) -> anyhow::Result<f64> {
    let answer = get(client, &format!("/prometheus/api/v1/query?query={query}&time={time}")).await?;
    Ok(answer["data"]["result"][0]["value"][1].as_str().context(answer.to_string())?.parse()?)
}

fn expect(found: Option<f64>, expected: f64, what: &str) -> anyhow::Result<()> {
    ensure!(found.is_some_and(|found| (found / expected - 1.0).abs() < 0.01), "{what} is {found:?}, not {expected}");
    Ok(())
}

#[tokio::test]
async fn workers_with_the_same_labels_add_up_in_one_series() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    for (worker, bytes) in (0..).zip([250, 50, 50, 50]) {
        let heaps = |seconds: i64| {
            (0..40).map(move |at| {
                let profile = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 1);
                let profile = profile.time_ns((start + 15 * at + 3 * worker) * SECOND).duration_ns(seconds * SECOND);
                profile.add_sample(&format!("main;load{bytes}"), &[bytes])
            })
        };
        send(&client, "__name__=memory service_name=overlapping pod=a", heaps(15)).await?;
        send(&client, &format!("__name__=memory service_name=sessions pod=a __session_id__={worker:016x}"), heaps(0))
            .await?;
    }
    for is_flushed in [false, true] {
        if is_flushed {
            server.flush().await?;
        }
        for service in ["overlapping", "sessions"] {
            let path = format!(
                "/api/v1/readings?query={HEAP}{{service_name=\"{service}\"}}&from={start}&until={}",
                start + 600
            );
            let report = get(&client, &path).await?;
            expect(report["total"]["together"].as_f64(), 400.0, service)?;
            expect(report["total"]["value"].as_f64(), 100.0, service)?;
            for (query, bytes) in [
                (format!("sum(flamelake_profile_value{{service_name=\"{service}\"}})"), 400.0),
                (format!("min_over_time(flamelake_profile_value{{service_name=\"{service}\"}}[1m])"), 400.0),
                (format!("flamelake_function_value{{service_name=\"{service}\",function=\"load50\"}}"), 150.0),
            ] {
                expect(Some(evaluate(&client, &query, start + 301).await?), bytes, &query)?;
            }
        }
        let range = json!({ "start": start * 1000, "end": (start + 600) * 1000 });
        let (_, series) = client.json("querier.v1.QuerierService/Series", &range).await?;
        ensure!(series["labelsSet"].as_array().map(Vec::len) == Some(2), "{series}");
    }
    Ok(())
}

#[tokio::test]
async fn a_process_with_two_profilers_counts_once_except_in_the_api_of_pyroscope() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    for (labels, function) in [
        ("pod=a", "sdk"),
        ("pod=a pyroscope_spy=ebpfspy", "ebpf_beside_sdk"),
        ("pod=b pyroscope_spy=ebpfspy", "ebpf_alone"),
    ] {
        let one_core = |at: i64| {
            let profile = ProfileBuilder::cpu().time_ns((start + 15 * at) * SECOND).duration_ns(15 * SECOND);
            profile.add_sample(function, &[15 * SECOND])
        };
        send(&client, &format!("__name__=process_cpu service_name=shop {labels}"), (0..40).map(one_core)).await?;
    }
    for is_flushed in [false, true] {
        if is_flushed {
            server.flush().await?;
        }
        for (selector, parts, functions) in [
            ("service_name=\"shop\"", "series", vec![]),
            ("service_name=\"shop\"", "functions", vec!["ebpf_alone", "sdk"]),
            ("pyroscope_spy=\"ebpfspy\"", "functions", vec!["ebpf_alone", "ebpf_beside_sdk"]),
        ] {
            let path =
                format!("/api/v1/readings?query=cpu{{{selector}}}&from={start}&until={}&include={parts}", start + 600);
            let report = get(&client, &path).await?;
            expect(report["total"]["value"].as_f64(), 2.0, &path)?;
            let rows = report["functions"].as_array().into_iter().flatten();
            let mut names: Vec<_> = rows.filter_map(|row| row["function"].as_str()).collect();
            names.sort_unstable();
            ensure!(names == functions, "{report}");
        }
        for (query, expected) in [
            ("sum(rate(flamelake_profile_value[5m]))", 2e9),
            ("sum(rate(flamelake_function_self_value{function=~\"sdk|ebpf.*\"}[5m]))", 2e9),
            ("sum(increase(flamelake_profile_value[5m]))", 600e9),
        ] {
            expect(Some(evaluate(&client, query, start + 450).await?), expected, query)?;
        }
        let request =
            json!({ "profileTypeID": CPU, "labelSelector": "{}", "start": start * 1000, "end": (start + 600) * 1000 });
        let (_, answer) = client.json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await?;
        let expected = (1800 * SECOND).to_string();
        ensure!(answer["flamegraph"]["total"] == expected, "{answer}");
    }
    Ok(())
}

#[tokio::test]
async fn a_trace_is_charged_to_each_pod_and_endpoint_that_it_visits() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    let start = start();
    for (pod, visits) in
        [("a", vec![("/cart", 1, 400), ("/pay", 2, 300)]), ("b", vec![("/pay", 3, 200)]), ("c", vec![("", 4, 100)])]
    {
        let mut profile = ProfileBuilder::cpu().time_ns(start * SECOND).duration_ns(15 * SECOND);
        for (endpoint, span, ms) in visits {
            profile =
                profile.add_sample_with_labels(&format!("main.serve;main.work{span}"), &[ms * 1_000_000], |sample| {
                    sample.label("span_name", endpoint).span_id_label(span).trace_id_label([7; 16]);
                });
        }
        send(&client, &format!("__name__=process_cpu service_name=shop pod={pod}"), [profile].into_iter()).await?;
    }
    let report =
        get(&client, &format!("/api/v1/traces?id={}&from={start}&until={}", "07".repeat(16), start + 60)).await?;
    let describe = |part: &Value| {
        let functions = part["functions"].as_array().into_iter().flatten().map(|row| &row["function"]);
        let facts = [&part["pod"], &part["endpoint"], &part["text"]].into_iter().chain(functions);
        facts.filter_map(Value::as_str).filter(|fact| *fact != "main.serve").collect::<Vec<_>>().join(" ")
    };
    let parts: Vec<_> = report["parts"].as_array().into_iter().flatten().map(describe).collect();
    ensure!(
        parts
            == [
                "a /cart 400.0ms main.work1",
                "a /pay 300.0ms main.work2",
                "b /pay 200.0ms main.work3",
                "c  100.0ms main.work4"
            ],
        "{parts:?} in {report}"
    );
    Ok(())
}
