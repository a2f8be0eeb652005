//! A restore replaces the damaged blocks of a tenant, so that flame graph and chart both show each profile once.

use std::fs;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Server, now_ns, push_cpu, wait_until};

use super::{flip_a_bit, folder, run};
use crate::delete::{delete, wait_for_receipt};
use crate::repetitions::{options_for_old_profiles, total};

const DAY_MS: i64 = 86_400_000;

/// Backs up three profiles, merges them with a later one, damages `file` of the merged block, and restores. Returns what that prints.
async fn restore_over_damage(file: &str, is_lost: bool) -> anyhow::Result<String> {
    let options = options_for_old_profiles().flags(["findings.enabled=false", "compactor.cleanup-interval=200ms"]);
    let mut server = Server::prepare(options.flag("catalog.delete-delay=1s"))?;
    server.set_flags(&["compactor.compaction-interval=1h".to_owned()]);
    server.launch().await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let start_ms = (now_ns() / 1_000_000 / DAY_MS - 2) * DAY_MS;
    for (minute, service, value) in [(1, "shop", 1), (2, "shop", 10), (4, "shop", 100), (3, "cart", 1000)] {
        if service == "cart" {
            run("backup", &storage, &folder(to.path())).await?;
        }
        push_cpu(&server.client(), service, &format!("main;work {value}"), (start_ms + minute * 60_000) * 1_000_000)
            .await?;
        server.flush().await?;
    }
    server.set_flags(&[]);
    server.restart().await?;
    let blocks = server.data_folder().join("tenants/anonymous/blocks");
    wait_until("the merge and its cleanup", async || Ok(fs::read_dir(&blocks)?.count() == 1)).await?;
    let block = fs::read_dir(&blocks)?.next().context("a block")??;
    if is_lost {
        fs::remove_file(block.path().join(file))?;
    } else {
        flip_a_bit(&block.path(), |path| path.ends_with(file))?;
    }

    let printed = run("restore anonymous", &storage, &folder(to.path())).await?;
    let again = run("restore anonymous", &storage, &folder(to.path())).await?;
    ensure!(printed.contains("was replaced") && !again.contains("damaged"), "{printed}{again}");
    let client = server.client();
    let chart = query_cpu_sum(&client, "{}", TimeRange { start_ms, end_ms: start_ms + DAY_MS }).await?;
    ensure!((total(&client).await?, chart) == (111, 111.0), "{file}: the chart has {chart}: {printed}");
    let kept = server.data_folder().join("tenants/anonymous/damaged").join(block.file_name());
    ensure!(list_files(&kept)?.len() >= 3 && !block.path().exists(), "the damaged files were not moved");
    let receipt = wait_for_receipt(&client, &delete(&client, r#"{service_name="cart"}"#).await?).await?;
    ensure!(receipt.to_string().contains("tenants/anonymous/damaged/"), "{receipt}");
    Ok(printed)
}

#[tokio::test]
async fn a_changed_byte_is_found_and_the_profiles_that_the_backup_lacks_are_named() -> anyhow::Result<()> {
    let printed = restore_over_damage("samples.parquet", false).await?;
    ensure!(printed.contains(r#"did not have 1 of its 4 profiles: 1 of "cart""#), "{printed}");
    Ok(())
}

#[tokio::test]
async fn a_block_whose_profiles_cannot_be_listed_is_replaced_too() -> anyhow::Result<()> {
    let printed = restore_over_damage("profiles.parquet", true).await?;
    ensure!(printed.contains("It had 4 profiles from"), "{printed}");
    Ok(())
}
