//! Promise P8 between processes: a flame graph from the local top-k lists of several members is the one that whole trees give.

use anyhow::ensure;
use flamelake_integration_tests::answers::{CPU, Range};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::push_cpu;
use flamelake_integration_tests::{ServerOptions, now_ns};
use serde_json::json;

const SERVICES: u64 = 12;

/// Every service has one heavy function of its own, and `shared` is light in each but the heaviest of all.
fn stacks(service: u64) -> String {
    let light = (0..40).map(|at| format!("main;light{service}_{at} {}\n", 1 + at % 3));
    light.chain([format!("main;own{service} {}\nmain;shared 100", 500 + 10 * service)]).collect()
}

#[tokio::test]
async fn a_function_that_is_light_in_every_part_is_shown() -> anyhow::Result<()> {
    let processes = [("i0", "ingester"), ("i1", "ingester"), ("front", "distributor,querier,store-gateway")];
    let who = "a_function_that_is_light_in_every_part_is_shown";
    let Some(mut cluster) = Cluster::start(who, ServerOptions::new().flag("memory.limit=2GiB"), &processes).await?
    else {
        return Ok(());
    };
    let client = cluster.client("front");
    for service in 0..SERVICES {
        push_cpu(&client, &format!("service-{service}"), &stacks(service), now_ns()).await?;
    }
    let range = Range::around_now();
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

    // The store-gateway is in the querier's process, so the blocks arrive whole.
    cluster.flush(&["i0", "i1"]).await?;
    ensure!(ask().await? == (200, from_local_lists));
    Ok(())
}
