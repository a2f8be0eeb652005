//! Tests that selecting by span, trace or session id gives the right sums, and that responses report when a query's range or work was
//! limited.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const DAY_NS: i64 = 86_400_000_000_000;
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

/// Sends folded stacks in which a sample counts one nanosecond. Returns the answer's body.
async fn ingest(client: &Client, name: &str, from_ns: i64, folded: &str) -> anyhow::Result<String> {
    let path = format!("/ingest?name={name}&format=folded&sampleRate=1000000000&from={from_ns}");
    let (status, _, body) = client.post(&path, &[], folded.into()).await?;
    let body = String::from_utf8(body)?;
    ensure!(status == 200, "{status}: {body}");
    Ok(body)
}

#[tokio::test]
async fn ids_in_selectors_select_samples_and_make_no_series() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let client = server.client();
    let time_ns = now_ns() - 120_000_000_000;
    let profile = ProfileBuilder::cpu()
        .time_ns(time_ns)
        .add_sample_with_labels("otel", &[1], |s| _ = s.label("span_id", "b7ad6b7169203331").label("trace_id", TRACE))
        .add_sample_with_labels("dd", &[2], |s| {
            _ = s.label("span id", "4100000000000000001").label("local root span id", "52")
        })
        .add_sample_with_labels("dd", &[4], |s| _ = s.label("span id", "52").label("local root span id", "52"))
        .add_sample("rest", &[8]);
    let labels = [("__name__", "process_cpu"), ("service_name", "s")];
    push(&client, &push_request(&labels, vec![(profile.gzip(), "")])).await??;
    ingest(&client, "s{profile_id=53995c3f42cd8ad8}", time_ns, "named 16").await?;
    // Older releases stored the span ids of Datadog's tracer as series labels, which this push imitates.
    let old = ProfileBuilder::cpu().time_ns(time_ns).add_sample("old", &[32]).gzip();
    push(&client, &push_request(&[labels[0], labels[1], ("local root span id", "52")], vec![(old, "")])).await??;
    let range = TimeRange::around_now();
    for place in ["head", "block"] {
        for (selector, expected) in [
            (&*format!(r#"{{trace_id="{TRACE}"}}"#), 1),
            (r#"{span_id="b7ad6b7169203331"}"#, 1),
            (r#"{span_id!="b7ad6b7169203331"}"#, 62),
            (r#"{span_id=""}"#, 40),
            (r#"{profile_id="53995c3f42cd8ad8"}"#, 16),
            (r#"{"span id"="4100000000000000001"}"#, 2),
            (r#"{"span id"=~"52|4100000000000000001"}"#, 6),
            (r#"{"local root span id"="52"}"#, 38),
            (r#"{"local root span id"="53"}"#, 0),
        ] {
            let sums = (
                tree_total(&query_cpu_tree(&client, selector, range).await?),
                query_cpu_sum(&client, selector, range).await?,
            );
            ensure!(sums == (expected, expected as f64), "{selector} in the {place}: {sums:?}");
        }
        server.flush().await?;
    }
    let request = json!({"matchers": ["{}"], "labelNames": ["span id", "profile_id"], "start": range.start_ms, "end": range.end_ms});
    let (_, sets) = client.json("querier.v1.QuerierService/Series", &request).await?;
    ensure!(sets == json!({}), "{sets}");
    let refusal = query_cpu_tree(&client, r#"{trace_id="12345"}"#, range).await.err().context("a refusal")?;
    ensure!(format!("{refusal:#}").contains("32 hex characters"), "{refusal:#}");
    Ok(())
}

#[tokio::test]
async fn each_session_counts_once_and_large_files_are_stored() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let client = server.client();
    let time_ns = now_ns();
    for session in ["0000000000000001", "0000000000000002", "worker-3", "0000000000000002"] {
        ingest(&client, &format!("workers{{__session_id__={session}}}"), time_ns, "main;poll 1").await?;
    }
    let wide: String = (0..20_000).map(|number| format!("main;b{};a{} 1\n", number / 150, number % 150)).collect();
    ingest(&client, "wide", time_ns, &wide).await?;
    for (service, expected) in [("workers", 3), ("wide", 20_000)] {
        let sum = tree_total(
            &query_cpu_tree(&client, &format!(r#"{{service_name="{service}"}}"#), TimeRange::around_now()).await?,
        );
        ensure!(sum == expected, "{service}: {sum}");
    }
    Ok(())
}

#[tokio::test]
async fn only_the_compiler_sees_type_arguments() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let profile =
        ProfileBuilder::cpu().time_ns(now_ns()).folded_stacks("main;Mix[go.shape.int] 1\nmain;Mix[go.shape.string] 2");
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("pyroscope_spy", "gospy")];
    push(&server.client(), &push_request(&labels, vec![(profile.gzip(), "")])).await??;
    for _ in ["head", "block"] {
        let tree = query_cpu_tree(&server.client(), "{}", TimeRange::around_now()).await?;
        ensure!(tree.keys().eq(["main", "main;Mix"]), "{tree:?}");
        let TimeRange { start_ms, end_ms } = TimeRange::around_now();
        for (selector, is_pgo) in [(json!({"goPgo": {"keepLocations": 5}}), true), (json!({}), false)] {
            let request = json!({"profileTypeID": CPU, "labelSelector": "{}", "start": start_ms, "end": end_ms, "stackTraceSelector": selector});
            let (_, merged) = server.client().json("querier.v1.QuerierService/SelectMergeProfile", &request).await?;
            let texts = merged["stringTable"].as_array().context("strings")?;
            let has = ["Mix", "Mix[go.shape.int]", "Mix[go.shape.string]"].map(|name| texts.contains(&json!(name)));
            ensure!(has == [!is_pgo, is_pgo, is_pgo], "{texts:?}");
        }
        server.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_range_is_cut_with_a_word_and_refused_only_for_its_work() -> anyhow::Result<()> {
    let options = ServerOptions::new().flags(["validation.reject-older-than=0", "querier.max-query-samples=2"]);
    let server = Server::start(options).await?;
    let now = now_ns();
    push_cpu(&server.client(), "small", "a 1", now - 29 * DAY_NS).await?;
    push_cpu(&server.client(), "large", "a 1\nb 1\nc 1", now - DAY_NS).await?;
    server.flush().await?;
    let days = |days: i64| TimeRange { start_ms: (now - days * DAY_NS) / 1_000_000, end_ms: now / 1_000_000 + 60_000 };
    ensure!(tree_total(&query_cpu_tree(&server.client(), r#"{service_name="small"}"#, days(90)).await?) == 1);
    let refusal = query_cpu_tree(&server.client(), "{}", days(30)).await.err().context("a refusal")?;
    ensure!(format!("{refusal:#}").contains("about 4 samples"), "{refusal:#}");

    let http = reqwest::Client::builder().no_proxy().build()?;
    let url = server.url();
    for (length, is_cut) in [(30, false), (31, true)] {
        let TimeRange { start_ms, end_ms } = days(length);
        let rpc = json!({"profileTypeID": CPU, "labelSelector": r#"{service_name="small"}"#, "start": start_ms, "end": end_ms});
        let promql = format!("query=sum_over_time(flamelake_profile_value[{length}d])");
        for request in [
            http.get(format!("{url}/pyroscope/label-names?from=now-{length}d")),
            http.post(format!("{url}/querier.v1.QuerierService/SelectMergeStacktraces")).json(&rpc),
            http.post(format!("{url}/querier.v1.QuerierService/SelectMergeProfile")).json(&rpc),
            http.get(format!("{url}/prometheus/api/v1/query?{promql}")),
        ] {
            let response = request.send().await?.error_for_status()?;
            let path = response.url().path().to_owned();
            let header = response.headers().get("x-flamelake-range-cut");
            let sentence = header.map(|value| value.to_str().map(str::to_owned)).transpose()?;
            ensure!(
                sentence.as_ref().is_some_and(|text| text.contains("kept for 30d")) == is_cut,
                "{path}: {sentence:?}"
            );
            if path.starts_with("/prometheus") {
                ensure!(response.json::<Value>().await?["warnings"][0].as_str() == sentence.as_deref());
            }
        }
    }
    Ok(())
}
