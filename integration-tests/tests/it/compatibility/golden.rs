//! The recorded queries of `../shared/golden` get the recorded results, whether the data is in memory, in blocks or replayed from the log.

use flamelake_integration_tests::golden::GoldenScenarios;
use flamelake_integration_tests::{Server, ServerOptions};

async fn server() -> anyhow::Result<Server> {
    Server::start(ServerOptions::new().for_golden_scenarios()).await
}

#[tokio::test]
async fn as_the_checker_plays_it() -> anyhow::Result<()> {
    let server = server().await?;
    match GoldenScenarios::find("as_the_checker_plays_it")? {
        Some(golden) => golden.replay(&server).await,
        None => Ok(()),
    }
}

#[tokio::test]
async fn from_blocks_cut_after_every_push_and_after_restarts() -> anyhow::Result<()> {
    let mut server = server().await?;
    let Some(golden) = GoldenScenarios::find("from_blocks_cut_after_every_push")? else { return Ok(()) };
    golden.push(&server, Server::flush).await?;
    golden.check_queries(&server).await?;
    server.restart().await?;
    golden.check_queries(&server).await?;
    server.kill_and_restart().await?;
    golden.check_queries(&server).await
}

#[tokio::test]
async fn from_the_log_after_a_kill() -> anyhow::Result<()> {
    let mut server = server().await?;
    let Some(golden) = GoldenScenarios::find("from_the_log_after_a_kill")? else { return Ok(()) };
    golden.push(&server, async |_| Ok(())).await?;
    server.kill_and_restart().await?;
    golden.check_queries(&server).await?;
    server.restart().await?;
    golden.check_queries(&server).await
}
