//! Tests that a small tenant's pushes go to one ingester, and that its queries do not depend on the other ingesters
//! (docs/design/pushes.md#a-tenant-lives-on-few-ingesters).

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::push_cpu;
use flamelake_integration_tests::{Client, ServerOptions, now_ns};

const INGESTERS: [&str; 3] = ["i0", "i1", "i2"];
const SERVICES: i64 = 12;

async fn push_services(client: &Client) -> anyhow::Result<()> {
    for service in 0..SERVICES {
        push_cpu(client, &format!("service-{service}"), "main;work 1", now_ns()).await?;
    }
    Ok(())
}

async fn total(client: &Client) -> anyhow::Result<i64> {
    Ok(tree_total(&query_cpu_tree(client, "{}", TimeRange::around_now()).await?))
}

/// Returns the names of the ingesters on which `metric` is above zero.
async fn with_metric(cluster: &mut Cluster, names: &[&'static str], metric: &str) -> anyhow::Result<Vec<&'static str>> {
    let mut found = Vec::new();
    for name in names {
        if cluster.server(name).metric(metric).await? > 0.0 {
            found.push(*name);
        }
    }
    Ok(found)
}

#[tokio::test]
async fn a_small_tenant_depends_on_one_ingester() -> anyhow::Result<()> {
    // Keep killed ingesters in the ring. If a query needed one of them, another ingester would answer in its place, which a metric reveals.
    let flags = ["distributor.tenant-rate-per-shard=64KiB", "ring.forget-after=1h", "ring.lease-ttl=60s"];
    let processes =
        [("i0", "ingester"), ("i1", "ingester"), ("i2", "ingester"), ("front", "distributor,querier,store-gateway")];
    let options = ServerOptions::new().multitenant().flags(flags);
    let Some(mut cluster) = Cluster::start("a_small_tenant_depends_on_one_ingester", options, &processes).await? else {
        return Ok(());
    };
    let small = cluster.server("front").tenant("small");
    let nobody = cluster.server("front").tenant("nobody");
    push_services(&small).await?;
    let once = total(&small).await?;
    let [home] = with_metric(&mut cluster, &INGESTERS, "flamelake_ingester_profiles_total").await?[..] else {
        anyhow::bail!("the tenant is not on exactly one ingester");
    };
    ensure!(once > 0 && cluster.server(home).metric("flamelake_ingester_marks_opened_total").await? == 1.0);

    let others: Vec<&str> = INGESTERS.into_iter().filter(|name| *name != home).collect();
    cluster.server(others[0]).kill()?;
    ensure!((total(&small).await?, total(&nobody).await?) == (once, 0));
    let stand_ins = "flamelake_ingester_answers_for_others_total";
    ensure!(with_metric(&mut cluster, &[home, others[1]], stand_ins).await?.is_empty(), "the dead ingester was asked");

    // The tenant's catalog still names the killed ingester, so a surviving ingester reads the rows from the killed one's write-ahead log.
    cluster.server(home).kill()?;
    ensure!(total(&small).await? == once);
    ensure!(with_metric(&mut cluster, &others[1..], stand_ins).await?.len() == 1);
    Ok(())
}
