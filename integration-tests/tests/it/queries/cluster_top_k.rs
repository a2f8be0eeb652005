//! Tests promise P8 of `ARCHITECTURE.md` in a cluster. Members send only their most expensive nodes, or only the costs for a call tree that
//! the querier has cached. Either way, the flame graph must equal that of the complete tree.

use std::collections::BTreeMap;

use anyhow::ensure;
use flamelake_integration_tests::answers::{CPU, TimeRange};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::push_cpu;
use flamelake_integration_tests::{ServerOptions, now_ns};
use serde_json::{Value, json};

const SERVICES: u64 = 12;

/// Returns the folded stacks of one service. Each service has one expensive function of its own. The function `shared` is cheap in each
/// service, but the most expensive in total. The call tree is too large for the querier's cache, so members do not send it whole.
fn stacks(service: u64) -> String {
    let light = (0..600).map(|at| format!("main;light{service}_{at} {}\n", 1 + at % 3));
    light.chain([format!("main;own{service} {}\nmain;shared 100", 500 + 10 * service)]).collect()
}

#[tokio::test]
async fn a_function_that_is_light_in_every_part_is_shown() -> anyhow::Result<()> {
    let processes = [("i0", "ingester"), ("i1", "ingester"), ("front", "distributor,querier,store-gateway")];
    let who = "a_function_that_is_light_in_every_part_is_shown";
    let options = ServerOptions::new().flags(["memory.limit=2GiB", "querier.cache-bytes-max=64KiB"]);
    let Some(mut cluster) = Cluster::start(who, options, &processes).await? else {
        return Ok(());
    };
    let client = cluster.client("front");
    for service in 0..SERVICES {
        push_cpu(&client, &format!("service-{service}"), &stacks(service), now_ns()).await?;
    }
    let range = TimeRange::around_now();
    let request = json!({"profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms, "maxNodes": 3});
    let ask = async || client.json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await;

    let (status, from_local_lists) = ask().await?;
    ensure!(
        status == 200
            && from_local_lists["flamegraph"]["names"] == json!(["total", "main", "other", "shared", "own11"]),
        "{from_local_lists}"
    );
    let front = cluster.server("front");
    ensure!(front.metric("flamelake_querier_tree_rounds_total").await? > 0.0);
    ensure!(front.metric("flamelake_querier_whole_trees_total").await? == 0.0);

    // After the flush, the store-gateway in the querier's own process supplies complete trees. The result must be the same.
    cluster.flush(&["i0", "i1"]).await?;
    ensure!(ask().await? == (200, from_local_lists));
    Ok(())
}

/// Returns folded stacks that all cost about the same, so that a single member cannot determine which of them the flame graph will show.
fn flat_stacks(part: u64) -> String {
    (0..1500)
        .map(|at| format!("main;a{};b{at};main;c{} {}\n", at % 7, at % 11, 1 + (at * 7919 + part * at) % 13))
        .collect()
}

/// The total, the depth and the name of each function in a flame graph, sorted.
fn bars(graph: &Value) -> Option<Vec<(i64, usize, String)>> {
    let mut bars = Vec::new();
    for (depth, level) in graph["levels"].as_array()?.iter().enumerate().skip(1) {
        for bar in level["values"].as_array()?.chunks(4) {
            let name = graph["names"][bar[3].as_str()?.parse::<usize>().ok()?].as_str()?;
            bars.push((bar[1].as_str()?.parse().ok()?, depth, name.to_owned()));
        }
    }
    bars.retain(|(_, _, name)| name != "other");
    bars.sort();
    Some(bars)
}

#[tokio::test]
async fn a_flat_program_takes_one_round_and_gives_the_flame_graph_of_its_stacks() -> anyhow::Result<()> {
    let processes =
        [("i0", "ingester"), ("g0", "store-gateway"), ("g1", "store-gateway"), ("front", "distributor,querier")];
    let options = ServerOptions::new().flag("memory.limit=2GiB").flag("compactor.compaction-interval=1h");
    let Some(mut cluster) = Cluster::start("a_flat_program_takes_one_round", options, &processes).await? else {
        return Ok(());
    };
    let client = cluster.client("front");
    let mut totals = BTreeMap::<Vec<String>, i64>::new();
    let range = TimeRange::around_now();
    let request = json!({"profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms, "maxNodes": 500});
    for part in 0..4 {
        // The second push adds a stack that is missing from the call tree that the querier has cached.
        for stacks in [flat_stacks(part), format!("main;late{part} 90")] {
            push_cpu(&client, "shop", &stacks, now_ns()).await?;
            for (stack, value) in stacks.lines().filter_map(|line| line.split_once(' ')) {
                let path: Vec<_> = stack.split(';').map(str::to_owned).collect();
                for depth in 1..=path.len() {
                    *totals.entry(path[..depth].to_vec()).or_default() += value.parse::<i64>()?;
                }
            }
            let mut expected: Vec<_> =
                totals.iter().map(|(path, total)| (*total, path.len(), path[path.len() - 1].clone())).collect();
            expected.sort();
            let cut = expected[expected.len() - 500].0;
            expected.retain(|bar| bar.0 >= cut);
            // Query twice, because the second query uses the call trees that the first one has cached.
            for _ in 0..2 {
                let (status, answer) =
                    client.json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await?;
                ensure!(
                    status == 200 && bars(&answer["flamegraph"]) == Some(expected.clone()),
                    "part {part}: {status}"
                );
            }
        }
        cluster.flush(&["i0"]).await?;
    }
    ensure!(cluster.server("front").metric("flamelake_querier_tree_rounds_total").await? == 0.0);
    Ok(())
}
