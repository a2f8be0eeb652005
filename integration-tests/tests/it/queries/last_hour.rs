//! Ingesters answer for the blocks that they have written, until the catalog replaces these blocks (docs/design/queries.md#the-last-hour).

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, wait_until};

use crate::operations::delete::{FLAGS, delete, wait_for_receipt};

const FROM_GATEWAYS: &str = "flamelake_querier_blocks_total";
const FROM_INGESTERS: &str = "flamelake_querier_blocks_from_ingesters_total";

fn options() -> ServerOptions {
    ServerOptions::new().answering_last_hour().flags(["findings.enabled=false", "compactor.compaction-interval=1h"])
}

/// Returns the stacks of all services, and how many blocks the store-gateways and the ingesters have answered for.
async fn query(querier: &Server) -> anyhow::Result<(String, [u64; 2])> {
    let before = [querier.metric(FROM_GATEWAYS).await?, querier.metric(FROM_INGESTERS).await?];
    let tree = query_cpu_tree(&querier.client(), "{}", TimeRange::around_now()).await?;
    let after = [querier.metric(FROM_GATEWAYS).await?, querier.metric(FROM_INGESTERS).await?];
    Ok((tree.into_keys().collect::<Vec<_>>().join(" "), [0, 1].map(|at| (after[at] - before[at]) as u64)))
}

async fn total(client: &Client) -> anyhow::Result<i64> {
    Ok(tree_total(&query_cpu_tree(client, "{}", TimeRange::around_now()).await?))
}

#[tokio::test]
async fn blocks_answer_after_a_delete_and_after_a_restart() -> anyhow::Result<()> {
    let mut server = Server::start(options().flags(FLAGS)).await?;
    let client = server.client();
    push_cpu(&client, "shop", "first 1", now_ns()).await?;
    server.flush().await?;
    push_cpu(&client, "shop", "second 1", now_ns()).await?;
    push_cpu(&client, "private", "secret 1", now_ns()).await?;
    server.flush().await?;
    let found = query(&server).await?;
    ensure!(found == ("first second secret".to_owned(), [0, 2]), "{found:?}");

    let id = delete(&client, r#"{service_name="private"}"#).await?;
    wait_for_receipt(&client, &id).await?;
    let found = query(&server).await?;
    ensure!(found == ("first second".to_owned(), [1, 1]), "{found:?}");

    server.restart().await?;
    let found = query(&server).await?;
    ensure!(found == ("first second".to_owned(), [2, 0]), "{found:?}");
    Ok(())
}

#[tokio::test]
async fn a_search_does_not_find_the_functions_of_deleted_profiles() -> anyhow::Result<()> {
    let server = Server::start(options().flags(FLAGS)).await?;
    let client = server.client();
    let time_ms = now_ns() / 1_000_000 - 60_000;
    for (stack, later_ms) in [("secret_work 1", 0), ("plain_work 1", 30_000)] {
        push_cpu(&client, "shop", stack, (time_ms + later_ms) * 1_000_000).await?;
        server.flush().await?;
    }
    let request = serde_json::json!({"selector": "{}", "start": time_ms - 1000, "end": time_ms + 1000});
    let (status, answer) = client.json("api/v1/delete", &request).await?;
    ensure!(status == 200, "{status}: {answer}");
    wait_for_receipt(&client, answer["id"].as_str().unwrap_or_default()).await?;
    let found = client.get_text("/api/v1/functions?q=_work&from=now-1h").await?;
    ensure!(found.contains("plain_work") && !found.contains("secret_work"), "{found}");
    Ok(())
}

#[tokio::test]
async fn a_cluster_counts_a_retry_once_and_loses_nothing_with_an_ingester() -> anyhow::Result<()> {
    const INGESTERS: [&str; 2] = ["ingester-0", "ingester-1"];
    let roles = [(INGESTERS[0], "ingester"), ("front", "distributor,querier,store-gateway")];
    let Some(mut cluster) = Cluster::start("last_hour", options(), &roles).await? else { return Ok(()) };
    let client = cluster.client("front");
    let time_ns = now_ns() - 60_000_000_000;
    push_cpu(&client, "shop", "retried 1", time_ns).await?;
    let once = total(&client).await?;
    cluster.flush(&INGESTERS[..1]).await?;
    let found = query(cluster.server("front")).await?;
    ensure!(found == ("retried".to_owned(), [0, 1]), "{found:?}");

    cluster.add(INGESTERS[1], "ingester").await?;
    cluster.server(INGESTERS[0]).kill()?;
    ensure!(total(&client).await? == once, "the block must answer in place of its ingester");
    wait_until("the retry", async || Ok(push_cpu(&client, "shop", "retried 1", time_ns).await.is_ok())).await?;
    cluster.flush(&INGESTERS[1..]).await?;
    ensure!(total(&client).await? == once, "two blocks have the profile");
    Ok(())
}
