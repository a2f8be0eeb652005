//! Tests that two CPU cores are reported to cost $744.60 a year, regardless of the profile format and of how many profiles a sampling rule
//! drops.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const TWO_CORES: f64 = 744.60;
const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

/// The start of the profiles, in Unix seconds. It is fixed, because the time of a profile decides whether a sampling rule keeps it.
const START: i64 = 1_700_000_040;

fn options() -> ServerOptions {
    ServerOptions::new().flags(["validation.reject-older-than=0", "retention-period=0"])
}

async fn read(client: &Client, query: &str) -> anyhow::Result<Value> {
    let query = query.replace('"', "%22").replace('=', "%3D");
    let rest = format!("from={START}&until={}&groupBy=service_name&include=functions,packages", START + 3000);
    let text = client.get_text(&format!("/api/v1/readings?query={query}&{rest}")).await?;
    serde_json::from_str(&text).context(text)
}

fn rows<'a>(report: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> {
    report[name].as_array().into_iter().flatten()
}

fn cost(row: &Value) -> f64 {
    row["cost_per_year"].as_f64().unwrap_or(f64::NAN)
}

fn has_note(report: &Value, kind: &str) -> bool {
    rows(report, "notes").any(|note| note["kind"] == kind)
}

/// Checks that the total cost is within 1 % of `expected`, and that the rows of each table add up to the total.
fn expect_cost(report: &Value, expected: f64) -> anyhow::Result<()> {
    let total = cost(&report["total"]);
    ensure!((total / expected - 1.0).abs() < 0.01, "{total} is not {expected}: {report}");
    for table in ["groups", "functions", "packages"] {
        let sum: f64 = rows(report, table).map(|row| cost(row.get("self").unwrap_or(row))).sum();
        ensure!((sum / total - 1.0).abs() < 1e-6, "the {table} add up to {sum}, not to {total}");
    }
    Ok(())
}

/// Pushes `count` profiles of 15 seconds, each with one core.
async fn push_one_core(client: &Client, labels: &[(&str, &str)], start: i64, count: i64) -> anyhow::Result<()> {
    let profile = |at: i64| {
        let cpu = ProfileBuilder::cpu()
            .add_sample("main.run;json.Encode", &[9 * SECOND + at])
            .add_sample("main.run", &[6 * SECOND - at]);
        (cpu.time_ns(start + at * 15 * SECOND).duration_ns(15 * SECOND).gzip(), "")
    };
    let labels = [&[("__name__", "process_cpu")], labels].concat();
    Ok(push(client, &push_request(&labels, (0..count).map(profile).collect())).await??)
}

/// Pushes a real JFR recording four times. The recording's duration is rewritten to half of its CPU time, so that it represents two busy
/// cores.
async fn push_jfr(client: &Client, start: i64) -> anyhow::Result<()> {
    let folder = flamelake_testkit::cargo_package_dir().join("testdata/profiles");
    let expected: Value = serde_json::from_slice(&std::fs::read(folder.join("expected.json"))?)?;
    let length = expected["java.jfr.gz"]["types"][CPU]["total"].as_i64().context("the CPU time of the recording")? / 2;
    let mut recording = flamelake_testkit::profile::gunzip(&std::fs::read(folder.join("java.jfr.gz"))?);
    // The header of a chunk has its size at byte 8, its start at byte 32, and its duration at byte 40.
    let mut chunks = Vec::new();
    let mut next = 0;
    while next < recording.len() {
        chunks.push(next);
        next += usize::try_from(u64::from_be_bytes(recording[next + 8..next + 16].try_into()?))?;
    }
    let each = length / i64::try_from(chunks.len())?;
    for (number, at) in (0..).zip(chunks) {
        recording[at + 32..at + 48].copy_from_slice(&[start + number * each, each].map(i64::to_be_bytes).concat());
    }
    // Push the recording once a minute, as a scraper would.
    for from in (0..4).map(|minute| start + minute * 60 * SECOND) {
        let path = format!("/ingest?name=jfr&format=jfr&from={from}&until={}", from + length);
        let (status, _, body) = client.post(&path, &[], recording.clone()).await?;
        ensure!(status == 200, "{}", String::from_utf8_lossy(&body));
    }
    Ok(())
}

/// Pushes what an eBPF profiler sends for two busy threads: 20 samples per second each, every five seconds.
async fn push_otlp(client: &Client, start: i64) -> anyhow::Result<()> {
    let profile = |at: i64| {
        json!({
            "sampleType": { "typeStrindex": 1, "unitStrindex": 2 }, "periodType": { "typeStrindex": 3, "unitStrindex": 4 },
            "period": "50000000", "timeUnixNano": (start + at * 5 * SECOND).to_string(), "durationNano": (5 * SECOND).to_string(),
            "samples": [{ "stackIndex": 1, "values": ["150"] }, { "stackIndex": 2, "values": ["50"] }],
        })
    };
    let request = json!({
        "resourceProfiles": [{
            "resource": { "attributes": [{ "key": "service.name", "value": { "stringValue": "otlp" } }] },
            "scopeProfiles": [{ "profiles": (0..48).map(profile).collect::<Vec<_>>() }],
        }],
        "dictionary": {
            "stringTable": ["", "samples", "count", "cpu", "nanoseconds", "main", "work"],
            "functionTable": [{}, { "nameStrindex": 5 }, { "nameStrindex": 6 }],
            "locationTable": [{}, { "lines": [{ "functionIndex": 1 }] }, { "lines": [{ "functionIndex": 2 }] }],
            "stackTable": [{}, { "locationIndices": [2, 1] }, { "locationIndices": [1] }],
        },
    });
    let headers = [("content-type", "application/json")];
    let (status, _, body) = client.post("/v1development/profiles", &headers, request.to_string().into_bytes()).await?;
    ensure!(status == 200, "{}", String::from_utf8_lossy(&body));
    Ok(())
}

#[tokio::test]
async fn two_cores_cost_the_same_in_pprof_jfr_and_otlp() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let client = server.client();
    let start = START * SECOND;
    for pod in ["a", "b"] {
        push_one_core(&client, &[("service_name", "pprof"), ("pod", pod)], start, 16).await?;
    }
    push_jfr(&client, start).await?;
    push_otlp(&client, start).await?;
    let wall = ProfileBuilder::new(&[("wall", "nanoseconds")])
        .add_sample("main.run", &[30 * SECOND])
        .time_ns(start)
        .duration_ns(15 * SECOND);
    push(&client, &push_request(&[("__name__", "wall"), ("service_name", "pprof")], vec![(wall.gzip(), "")])).await??;

    for service in ["pprof", "jfr", "otlp"] {
        let report = read(&client, &format!(r#"cpu{{service_name="{service}"}}"#)).await?;
        expect_cost(&report, TWO_CORES).context(service)?;
        ensure!(
            report["total"]["cost_per_year_text"] == "$740" && report["prices"]["text"] == "$0.0425 per core-hour",
            "{report}"
        );
    }
    let all = read(&client, "cpu").await?;
    expect_cost(&all, 3.0 * TWO_CORES)?;
    ensure!(!has_note(&all, "two_profilers") && !has_note(&all, "sampled"), "{all}");
    let wall = read(&client, "wall").await?;
    ensure!(
        wall["total"]["text"] == "2.00 threads waiting"
            && !wall.to_string().contains("cost_per_year")
            && wall["prices"].is_null(),
        "{wall}"
    );
    Ok(())
}

#[tokio::test]
async fn costs_follow_prices_and_sampling_rules_and_warn_of_two_profilers() -> anyhow::Result<()> {
    let options = options().flags([
        "pricing.core-hour=0.085",
        "pricing.currency=eur",
        r#"distributor.usage-groups={"few":"{service_name=\"sampled\"}"}"#,
        r#"distributor.sampling={"usage_groups":{"few":{"probability":0.2}}}"#,
    ]);
    let server = Server::start(options).await?;
    let client = server.client();
    let start = START * SECOND;
    for pod in ["a", "b"] {
        push_one_core(&client, &[("service_name", "sampled"), ("pod", pod)], start, 200).await?;
    }
    push_one_core(&client, &[("service_name", "twice"), ("pod", "a"), ("pyroscope_spy", "gospy")], start, 8).await?;
    push_one_core(&client, &[("service_name", "twice"), ("pod", "a"), ("node", "n")], start, 8).await?;
    for is_flushed in [false, true] {
        if is_flushed {
            server.flush().await?;
        }
        let sampled = read(&client, r#"cpu{service_name="sampled"}"#).await?;
        ensure!(sampled["total"]["profiles"].as_u64() < Some(120) && has_note(&sampled, "sampled"), "{sampled}");
        expect_cost(&sampled, 2.0 * TWO_CORES)?;
        let twice = read(&client, r#"cpu{service_name="twice"}"#).await?;
        ensure!(twice["total"]["cost_per_year_text"] == "€1,500" && has_note(&twice, "two_profilers"), "{twice}");
    }
    Ok(())
}
