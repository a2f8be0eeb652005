//! A server without etcd never silently loses an acknowledged profile when its settings change or a second server starts.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::s3_server::S3Server;

use crate::operations::admin::admin;

async fn total(server: &Server) -> anyhow::Result<i64> {
    Ok(tree_total(&query_cpu_tree(&server.client(), "{}", TimeRange::around_now()).await?))
}

async fn push(server: &Server) -> anyhow::Result<()> {
    push_cpu(&server.client(), "shop", "main 1", now_ns()).await
}

#[tokio::test]
async fn settings_of_the_log_can_be_changed_and_rolled_back() -> anyhow::Result<()> {
    for change in ["log.url=file://fast-disk", "log.url=bucket", "ring.instance-id=profiles-1"] {
        for is_killed in [false, true] {
            let mut server = Server::prepare(ServerOptions::new())?;
            for start in 0..4 {
                server.set_flags(&(start % 2 == 1).then(|| change.to_owned()).into_iter().collect::<Vec<_>>());
                server.launch().await?;
                let found = total(&server).await?;
                ensure!(found == start, "{change}, killed: {is_killed}: {found} of {start}");
                push(&server).await?;
                if is_killed {
                    server.kill()?;
                } else {
                    server.stop().await?;
                }
            }
            ensure!(!server.log().contains("level=error"), "{}", server.log());
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_log_that_is_out_of_reach_is_refused_with_the_remedy() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().flag("log.url=file://disk")).await?;
    let disk = server.data_folder().with_file_name("disk");
    // After a clean shutdown, the log's disk is no longer needed.
    push(&server).await?;
    server.stop().await?;
    std::fs::remove_dir_all(&disk)?;
    server.launch().await?;
    push(&server).await?;
    server.kill()?;
    std::fs::remove_dir_all(&disk)?;
    let refusal = server.launch().await.err().context("a refusal")?.to_string();
    ensure!(refusal.contains("flamelake admin log abandon"), "{refusal}");
    let (is_done, text) = admin(&server, "log abandon")?;
    ensure!(is_done && text.contains("abandoned"), "{text}");
    server.launch().await?;
    ensure!(total(&server).await? == 1);
    Ok(())
}

#[tokio::test]
async fn a_second_server_on_a_folder_is_refused_wherever_its_log_is() -> anyhow::Result<()> {
    let first = Server::start(ServerOptions::new().flag("log.url=bucket")).await?;
    for log in ["log.url=bucket", "log.url=file://other"] {
        let options =
            ServerOptions::new().flags([log, &format!("storage.filesystem.dir={}", first.data_folder().display())]);
        let refusal = Server::start(options).await.err().context("a refusal")?.to_string();
        ensure!(refusal.contains("another server runs"), "{refusal}");
    }
    push(&first).await
}

#[tokio::test]
async fn a_second_server_on_a_bucket_takes_over_and_the_first_stops_answering() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start("a_second_server_on_a_bucket", folder.path())? else { return Ok(()) };
    let mut old = Server::start(crate::durability::s3::options(&s3.endpoint())).await?;
    let mut acknowledged = 0;
    for name in ["all", "another"] {
        push(&old).await?;
        let mut new =
            Server::prepare(crate::durability::s3::options(&s3.endpoint()).flag(&format!("ring.instance-id={name}")))?;
        new.launch_without_waiting()?;
        acknowledged += 1;
        // As in a rolling update, the old server gets pushes until it rejects them.
        while push(&old).await.is_ok() {
            acknowledged += 1;
        }
        new.wait_until_ready().await?;
        let refusal = total(&old).await.err().context("a refusal")?.to_string();
        ensure!(refusal.contains("has taken over"), "{refusal}");
        wait_until("the old one is not ready", async || Ok(old.client().get_status("/ready").await? == 503)).await?;
        ensure!(total(&new).await? == acknowledged, "beside the old one");
        old.stop().await?;
        ensure!(total(&new).await? == acknowledged, "after its stop");
        new.kill_and_restart().await?;
        ensure!(total(&new).await? == acknowledged, "after a crash");
        old = new;
    }
    Ok(())
}
