//! Tests that profiles stay billed after they expire or are deleted, and that counting usage does not get more expensive as old months accumulate
//! (docs/design/admin.md#usage).

use super::second_use::start;
use super::*;
use crate::operations::delete::wait_for_receipt;

const DAY_NS: i64 = 86_400_000_000_000;
const FLAGS: [&str; 5] = [
    "validation.reject-older-than=0",
    "findings.enabled=false",
    "log.flush-interval=1ms",
    "compactor.compaction-interval=1d",
    "compactor.retention-grace=0s",
];

async fn flush(root: &Shell) -> anyhow::Result<()> {
    ensure!(root.client().post_status("/ingester/flush").await? < 300);
    Ok(())
}

#[tokio::test]
async fn an_expiry_reads_only_the_statements_of_its_own_months() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &[&FLAGS[..], &["retention-period=0"]].concat()).await?;
    let veteran = root.with_new_token("veteran", "veteran", "push")?;
    push_cpu(&veteran.client(), "shop", "main 1", now_ns() - 400 * DAY_NS).await?;
    push_cpu(&root.with_new_token("acme", "acme", "push")?.client(), "shop", "main 1", now_ns() - 5 * DAY_NS).await?;
    root.admin("usage")?;
    let months = std::fs::read_dir(server.data_folder().join("admin/usage"))?.map(|entry| Ok(entry?.file_name()));
    let oldest = months.collect::<std::io::Result<Vec<_>>>()?.into_iter().min().context("a month")?;

    // This injected fault aborts the server if usage counting accesses acme's usage record of the oldest month.
    let trap = format!("testing.storage-faults=any admin/usage/{}/acme abort-before", oldest.display());
    server.set_flags(&[trap]);
    server.restart().await?;
    let root = root.at(&server.url());
    root.admin("tenants create acme retention_period=3d")?;
    wait_until("the expiry", async || Ok(server.metric("flamelake_compactor_blocks_expired_total").await? > 0.0))
        .await?;
    let count_cleanups = async || server.metric("flamelake_compactor_cleanups_total").await;
    let before = count_cleanups().await?;
    wait_until("the count after it", async || Ok(count_cleanups().await? >= before + 2.0)).await
}

#[tokio::test]
async fn profiles_that_arrive_while_others_of_their_day_expire_are_billed() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &FLAGS).await?;
    root.admin("tenants create acme retention_period=1h")?;
    let agent = root.with_new_token("agent", "acme", "push")?;
    let mut acknowledged = 0;
    while server.metric("flamelake_compactor_blocks_expired_total").await? < 30.0 {
        let nearly_expired_ns = now_ns() - 3_599_000_000_000;
        acknowledged += u64::from(push_cpu(&agent.client(), "shop", "main 1", nearly_expired_ns).await.is_ok());
        flush(&root).await?;
    }
    expect_billed(&root, acknowledged)
}

#[tokio::test]
async fn pushes_after_a_delete_that_a_crash_has_interrupted_are_billed() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let delays = ["catalog.delete-delay=1s", "catalog.orphan-grace=4s"];
    let (root, mut server) = start(folder.path(), &[&FLAGS[..], &delays].concat()).await?;
    let agent = root.with_new_token("agent", "acme", "push,query,delete")?;
    let noon_ns = (now_ns() / DAY_NS - 3) * DAY_NS + DAY_NS / 2;
    push_cpu(&agent.client(), "shop", "main 1", noon_ns).await?;
    flush(&root).await?;

    // The delete is stored but cannot begin. In the next run, the server dies as soon as it has removed the block.
    server.set_flags(&["testing.storage-faults=write /fence.json fail".to_owned()]);
    server.restart().await?;
    let agent = agent.at(&server.url());
    agent.run(r#"admin delete create -q {service_name="shop"} --from now-5d --until now --yes"#)?;
    let listed = agent.get("/api/v1/delete").await?;
    server.kill()?;
    server.set_flags(&["testing.storage-faults=create /catalog/0 abort-after".to_owned()]);
    server.launch_and_wait_for_exit(std::time::Duration::from_secs(120)).await?;
    server.set_flags(&[]);
    server.launch().await?;
    let agent = agent.at(&server.url());
    wait_for_receipt(&agent.client(), listed["deletes"][0]["id"].as_str().context("a delete")?).await?;

    push_cpu(&agent.client(), "shop", "main 2", noon_ns + 1).await?;
    expect_billed(&root.at(&server.url()), 2)
}

/// The profiles may belong to the previous month, so this adds up both months.
fn expect_billed(root: &Shell, expected: u64) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for words in ["usage", "usage --month last"] {
        rows.extend(root.admin(words)?.as_array().cloned().unwrap_or_default());
    }
    let billed: u64 = rows.iter().filter_map(|row| row["profiles"].as_u64()).sum();
    ensure!(billed == expected && rows.iter().all(|row| row["is_estimate"] == false), "{expected}: {rows:?}");
    Ok(())
}
