//! Tests that requests succeed while a new member is already ready but the other processes have not yet seen it in etcd.

use std::time::Duration;

use anyhow::{bail, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::{Cluster, ProcessProxies};
use flamelake_integration_tests::wire::LinkState;
use flamelake_integration_tests::{ServerOptions, now_ns, push_cpu};

/// How long the request must stay pending before the connection to etcd is restored.
const DELAY: Duration = Duration::from_millis(300);

#[tokio::test]
async fn a_push_waits_for_news_of_the_only_ingester() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::prepare("a_push_waits_for_news", ServerOptions::new())? else { return Ok(()) };
    let ProcessProxies { etcd, bucket: _bucket, incoming: _incoming } =
        cluster.add_behind_proxies("front", "distributor").await?;
    let client = cluster.client("front");

    let refused = format!("{:?}", push_cpu(&client, "s", "main 1", now_ns()).await);
    ensure!(refused.contains("no ingester is accepting pushes"), "{refused}");

    etcd[0].set_link(LinkState::Silent);
    cluster.add("back", "ingester,querier,store-gateway").await?;
    let mut push = std::pin::pin!(push_cpu(&client, "s", "main 2", now_ns()));
    if let Ok(answer) = tokio::time::timeout(DELAY, &mut push).await {
        bail!("the push did not wait: {answer:?}");
    }
    etcd[0].set_link(LinkState::Up);
    push.await?;
    ensure!(tree_total(&query_cpu_tree(&cluster.client("back"), "{}", TimeRange::around_now()).await?) == 2);
    Ok(())
}
