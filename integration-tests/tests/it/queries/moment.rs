//! Times are compared in milliseconds. A query for the millisecond of a profile finds it with every method, in memory and in a block.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree};
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu};
use serde_json::{Value, json};

const SELECTOR: &str = "{service_name=\"moment\"}";

/// Returns the query methods that do not find the profile in `[start_ms, end_ms]`.
async fn methods_without_result(client: &Client, start_ms: i64, end_ms: i64) -> anyhow::Result<Vec<String>> {
    let values = json!({"profileTypeID": CPU, "labelSelector": SELECTOR, "start": start_ms, "end": end_ms, "step": 1.0, "maxNodes": 0});
    let labels = json!({"matchers": [SELECTOR], "start": start_ms, "end": end_ms, "name": "service_name", "labelNames": ["service_name"]});
    let heatmap = {
        let mut request = values.clone();
        request["queryType"] = json!("HEATMAP_QUERY_TYPE_INDIVIDUAL");
        request
    };
    let mut missed = Vec::new();
    for (method, request, field) in [
        ("SelectSeries", &values, "series"),
        ("SelectMergeStacktraces", &values, "flamegraph"),
        ("SelectMergeProfile", &values, "sample"),
        ("SelectHeatmap", &heatmap, "series"),
        ("ProfileTypes", &labels, "profileTypes"),
        ("LabelNames", &labels, "names"),
        ("LabelValues", &labels, "names"),
        ("Series", &labels, "labelsSet"),
    ] {
        // A heatmap requires a range of non-zero length.
        if method == "SelectHeatmap" && start_ms == end_ms {
            continue;
        }
        let (status, answer) = client.json(&format!("querier.v1.QuerierService/{method}"), request).await?;
        ensure!(status == 200, "{method}: {status} {answer}");
        let found = match &answer[field] {
            Value::Object(graph) => graph.get("total").is_some_and(|total| total == "7"),
            Value::Array(items) => !items.is_empty(),
            _ => false,
        };
        if !found {
            missed.push(method.to_owned());
        }
    }
    let question = format!("query={CPU}{SELECTOR}&from={start_ms}&until={end_ms}")
        .replace('"', "%22")
        .replace('{', "%7B")
        .replace('}', "%7D");
    let render: Value = serde_json::from_str(&client.get_text(&format!("/pyroscope/render?{question}")).await?)?;
    if render["flamebearer"]["numTicks"] != 7 {
        missed.push("render".to_owned());
    }
    Ok(missed)
}

#[tokio::test]
async fn a_profile_is_found_in_its_own_millisecond() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let client = server.client();
    let at_ms = now_ns() / 1_000_000;
    push_cpu(&client, "moment", "main;work 7", at_ms * 1_000_000 + 700_000).await?;
    for place in ["memory", "a block"] {
        for (start, end) in [(at_ms, at_ms + 5_000), (at_ms - 5_000, at_ms), (at_ms, at_ms)] {
            let missed = methods_without_result(&client, start, end).await?;
            ensure!(missed.is_empty(), "in {place}, {}..{}: {missed:?}", start - at_ms, end - at_ms);
        }
        for range in
            [TimeRange { start_ms: at_ms + 1, end_ms: at_ms + 9 }, TimeRange { start_ms: at_ms - 9, end_ms: at_ms - 1 }]
        {
            let tree = query_cpu_tree(&client, SELECTOR, range).await?;
            ensure!(tree.is_empty(), "in {place}, beside its millisecond: {tree:?}");
        }
        server.flush().await.context("flush")?;
    }
    Ok(())
}
