//! A dismissal turns a team's pager off. So it does what was typed, or is refused.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::now_ns;
use flamelake_integration_tests::pushes::push;
use serde_json::json;

use super::whole::call_tool;
use super::{Platform, SPLIT, expect_refusal, get, items, post, request};

#[tokio::test]
async fn a_dismissal_has_the_end_and_the_service_that_were_typed() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[("shop", "ns-shop", "query,write-settings")]).await?;
    push(&platform.client("operator", "pods"), &request(&[("shop", 1)], now_ns())).await??;
    let client = platform.client("shop", "");
    let run = |words: &str| platform.run("shop", &format!("findings {words}"));
    let dismiss = async |terms| post(&client, "api/v1/findings/dismiss-service?service=web", &terms).await;

    expect_refusal(run("--dismiss-service web --for 1H30M"), "minutes or months")?;
    expect_refusal(run("--dismiss-service web --for="), "such as 30m")?;
    expect_refusal(run("--dismiss-service web --environment="), "name an environment")?;
    expect_refusal(dismiss(json!({"duration": "30M"})).await, "minutes or months")?;
    expect_refusal(dismiss(json!({"for": "2h"})).await, "is unknown")?;
    ensure!(items(&get(&client, "/api/v1/findings", &[]).await?["dismissals"]).next().is_none());

    let list = dismiss(json!({"duration": "2h"})).await?;
    let time = |name: &str| list["dismissals"][0][name].as_i64().context("a time");
    ensure!(time("until_ms")? - time("since_ms")? == 7_200_000, "{list}");
    expect_refusal(run("--restore-service Web"), "web")?;
    for answer in [run("web")?, call_tool(&client, "list_findings").await?] {
        ensure!(answer.contains("is dismissed") && !answer.contains("No open findings."), "{answer}");
    }
    ensure!(run("--restore-service web")?.contains("No open findings."));
    ensure!(run("--dismiss-service web --environment shop --for 1h")?.contains("dismissed in the environment shop"));

    let answer = run("Web")?;
    ensure!(answer.contains(r#"Did you mean "web"?"#) && !answer.contains("No open findings"), "{answer}");
    Ok(())
}
