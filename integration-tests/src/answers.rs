//! Runs common queries and decodes their results into forms that are easy to compare: flame graphs as trees, and time series as sums.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use flamelake_api::querier::v1::FlameGraph;
use serde_json::{Value, json};

use crate::Client;

/// Maps each call path to its (total, self) values. A path is the function names from the root down, joined by `;`, without the synthetic
/// root `total`.
pub type CallTree = BTreeMap<String, (i64, i64)>;

/// The profile type that most tests push.
pub const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

/// Decodes a flame graph by the positions of its bars, as a client would draw it. Fails if the layout is impossible
/// (docs/compatibility/query.md#flame-graph-encoding).
pub fn decode_flame_graph(graph: &FlameGraph) -> anyhow::Result<CallTree> {
    let mut tree = CallTree::new();
    let mut parents: Vec<(i64, i64, String)> = Vec::new();
    for (depth, level) in graph.levels.iter().enumerate() {
        ensure!(level.values.len() % 4 == 0, "level {depth} of the flame graph does not have four numbers per bar");
        let mut x = 0;
        let mut row = Vec::new();
        for &[offset, total, own, name] in level.values.as_chunks::<4>().0 {
            let name = graph
                .names
                .get(usize::try_from(name)?)
                .context("a bar of the flame graph has a name index that is out of range")?;
            ensure!(offset >= 0 && total >= 0, "the flame graph bar {name} has a negative offset or width");
            let start = x + offset;
            x = start + total;
            let path = if depth == 0 {
                String::new()
            } else {
                // Find the bar on the previous level that spans this bar. The bars of a level are sorted by position.
                let first = parents.partition_point(|(_, to, _)| *to < x);
                let (_, _, parent) = parents
                    .get(first)
                    .filter(|(from, _, _)| *from <= start)
                    .with_context(|| format!("the flame graph bar {name} is not within any parent bar"))?;
                if parent.is_empty() { name.clone() } else { format!("{parent};{name}") }
            };
            if depth > 0 {
                let sums = tree.entry(path.clone()).or_default();
                sums.0 += total;
                sums.1 += own;
            }
            row.push((start, x, path));
        }
        parents = row;
    }
    Ok(tree)
}

/// The time range of a query, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct TimeRange {
    /// The start, inclusive.
    pub start_ms: i64,
    /// The end, inclusive.
    pub end_ms: i64,
}

impl TimeRange {
    /// From one hour ago until ten minutes from now, which covers the profiles that most tests push.
    pub fn around_now() -> Self {
        let now_ms = crate::now_ns() / 1_000_000;
        Self { start_ms: now_ms - 3_600_000, end_ms: now_ms + 600_000 }
    }
}

/// Queries the CPU flame graph of a selector, without truncation, and returns it as a tree.
pub async fn query_cpu_tree(client: &Client, selector: &str, range: TimeRange) -> anyhow::Result<CallTree> {
    query_tree(client, CPU, selector, range).await
}

/// Queries the flame graph of a selector for one profile type, without truncation, and returns it as a tree.
pub async fn query_tree(
    client: &Client,
    profile_type: &str,
    selector: &str,
    range: TimeRange,
) -> anyhow::Result<CallTree> {
    let TimeRange { start_ms, end_ms } = range;
    let request = json!({
        "profileTypeID": profile_type, "labelSelector": selector, "start": start_ms, "end": end_ms, "maxNodes": 1_048_576,
    });
    let (status, mut answer) = client.json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await?;
    ensure!(status == 200, "SelectMergeStacktraces: {status} {answer}");
    let graph = answer.get_mut("flamegraph").map_or(Value::Null, Value::take);
    decode_flame_graph(&serde_json::from_value(graph)?)
}

/// Queries the CPU time series of a selector and returns the sum of all their points.
pub async fn query_cpu_sum(client: &Client, selector: &str, range: TimeRange) -> anyhow::Result<f64> {
    query_sum(client, CPU, selector, range).await
}

/// Queries the time series of a selector for one profile type, and returns the sum of all their points.
pub async fn query_sum(client: &Client, profile_type: &str, selector: &str, range: TimeRange) -> anyhow::Result<f64> {
    let TimeRange { start_ms, end_ms } = range;
    let request = json!({
        "profileTypeID": profile_type, "labelSelector": selector, "start": start_ms, "end": end_ms, "step": 60,
    });
    let (status, answer) = client.json("querier.v1.QuerierService/SelectSeries", &request).await?;
    ensure!(status == 200, "SelectSeries: {status} {answer}");
    let series = answer.get("series").and_then(Value::as_array).cloned().unwrap_or_default();
    let points = series.iter().filter_map(|s| s.get("points")?.as_array()).flatten();
    Ok(points.filter_map(|p| p.get("value")?.as_f64()).sum())
}

/// The total of a tree, which is the sum of all its self values.
pub fn tree_total(tree: &CallTree) -> i64 {
    tree.values().map(|(_, own)| own).sum()
}
