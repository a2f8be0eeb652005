//! Tests promise P1 of `ARCHITECTURE.md`: a shutdown, a crash or a torn log write loses no acknowledged profile. Two servers never share a
//! folder.
#![expect(clippy::disallowed_methods, reason = "it waits for a real process")]

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree};
use flamelake_integration_tests::faults::{list_files, newest_log_file, simulate_torn_write};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};

async fn with_data() -> anyhow::Result<Server> {
    let server = Server::start(ServerOptions::new()).await?;
    for (at, folded) in ["main;a 1\nmain;b 2", "main;a 10", "main;c;d 7"].into_iter().enumerate() {
        push_cpu(&server.client(), "restart", folded, now_ns() - 60_000_000_000 + at as i64).await?;
    }
    Ok(server)
}

async fn expect_unchanged(server: &Server) -> anyhow::Result<()> {
    let tree = query_cpu_tree(&server.client(), r#"{service_name="restart"}"#, TimeRange::around_now()).await?;
    let got: Vec<String> = tree.iter().map(|(path, (total, own))| format!("{path} {total} {own}")).collect();
    let want = ["main 20 0", "main;a 11 11", "main;b 2 2", "main;c 7 0", "main;c;d 7 7"];
    ensure!(got == want, "{got:#?}");
    Ok(())
}

#[tokio::test]
async fn sigterm_ends_well_and_loses_nothing() -> anyhow::Result<()> {
    let mut server = with_data().await?;
    expect_unchanged(&server).await?;
    for _ in 0..3 {
        server.restart().await?;
        expect_unchanged(&server).await?;
    }
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn a_crash_loses_nothing_before_and_after_a_flush() -> anyhow::Result<()> {
    let mut server = with_data().await?;
    server.kill_and_restart().await?;
    expect_unchanged(&server).await?;
    server.flush().await?;
    expect_unchanged(&server).await?;
    server.kill_and_restart().await?;
    expect_unchanged(&server).await
}

#[tokio::test]
async fn a_torn_last_record_is_cut_off() -> anyhow::Result<()> {
    let mut server = with_data().await?;
    server.kill()?;
    simulate_torn_write(&newest_log_file(&server.data_folder())?, &[0x5a; 37])?;
    server.launch().await?;
    expect_unchanged(&server).await?;
    push_cpu(&server.client(), "after", "main 1", now_ns()).await?;
    server.kill_and_restart().await?;
    expect_unchanged(&server).await
}

#[tokio::test]
async fn a_second_server_on_the_same_folder_refuses_to_start() -> anyhow::Result<()> {
    let mut server = with_data().await?;
    let mut rival = server.spawn_second_process()?;
    let status = tokio::task::spawn_blocking(move || rival.wait()).await??;
    ensure!(!status.success(), "the second server ended with {status}");
    expect_unchanged(&server).await
}

/// Finder writes `.DS_Store` into each folder that it opens, and a copy to another disk adds `._NAME` for each file.
#[tokio::test]
async fn the_files_that_macos_adds_are_no_data() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new()).await?;
    push_cpu(&server.client(), "shop", "main;work 1", now_ns()).await?;
    server.flush().await?;
    push_cpu(&server.client(), "shop", "main;work 2", now_ns()).await?;
    server.kill()?;
    let old_log = newest_log_file(&server.data_folder())?.with_file_name("");
    for file in list_files(&server.data_folder())? {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        for litter in [".DS_Store".to_owned(), format!("._{name}")] {
            std::fs::write(file.with_file_name(litter), "Bud1")?;
        }
    }
    server.launch().await?;
    server.flush().await?;
    wait_until("the removal of the old log", async || Ok(!old_log.exists())).await?;
    let total = crate::durability::retries_elsewhere::total(&server.client()).await?;
    ensure!(total == 3 && server.logged_errors().is_empty(), "{total}: {}", server.log());
    Ok(())
}
