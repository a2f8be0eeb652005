//! Patterns in queries, tokens, limits and backups. A name with a star stays a name.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::CPU;
use flamelake_integration_tests::pushes::{push, push_cpu};
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{now_ns, wait_until};
use serde_json::{Value, json};

use super::{Platform, SPLIT, expect_refusal, request, total};
use crate::operations::admin::admin;

async fn push_three_teams(platform: &Platform) -> anyhow::Result<()> {
    let profiles = [("shop", 1), ("bank", 10), ("pr-1", 100), ("", 1000)];
    Ok(push(&platform.client("operator", "pods"), &request(&profiles, now_ns())).await??)
}

#[tokio::test]
async fn a_pattern_reads_the_active_tenants_that_the_token_allows() -> anyhow::Result<()> {
    let grants = [("platform", "~ns-*", "query"), ("shop", "ns-shop", "query"), ("star", "ns-*", "query")];
    let platform = Platform::start(&[SPLIT], &grants).await?;
    push_three_teams(&platform).await?;
    let read = async |token, tenant| total(&platform.client(token, tenant)).await;
    for (token, tenant, expected) in [
        ("platform", "", 111),
        ("platform", "~ns-*", 111),
        ("platform", "~*", 111),
        ("platform", "~ns-pr-* | ns-shop", 101),
        ("platform", "ns-*", 0),
        ("shop", "", 1),
        ("shop", "~ns-*", 1),
        ("star", "", 0),
        ("star", "~ns-*", 0),
        ("operator", "pods|~ns-*", 1111),
    ] {
        let found = read(token, tenant).await.with_context(|| format!("{token} reads {tenant}"))?;
        ensure!(found == expected, "{token} reads {tenant}: {found}");
    }
    // A tenant that gets its own pushes joins the patterns when the list of tenants is next refreshed.
    wait_until("the operator reads all tenants", async || Ok(read("operator", "").await? == 1111)).await?;
    for (token, tenant, words) in [
        ("platform", "pods|~ns-*", "does not allow the tenant pods"),
        ("platform", "~ns", "exactly one *"),
        ("shop", "~ns-pr-*", "none of the tenants"),
        ("star", "ns-shop", "does not allow"),
    ] {
        expect_refusal(read(token, tenant).await, words)?;
    }
    expect_refusal(
        push_cpu(&platform.client("operator", "~ns-s*"), "web", "main 1", now_ns()).await,
        "unauthenticated",
    )?;

    // Grafana's data source tells the tenants apart by a label.
    let query = json!({"name": "__tenant_id__", "start": 1, "end": now_ns() / 1_000_000 + 60_000});
    let (_, values) =
        platform.client("platform", "~ns-*").json("querier.v1.QuerierService/LabelValues", &query).await?;
    ensure!(values["names"] == json!(["ns-bank", "ns-pr-1", "ns-shop"]), "{values}");
    let rows = format!("/api/v1/readings?query={CPU}{{}}&groupBy=service_name&groupBy=__tenant_id__&until=now%2B1m");
    let rows: Value = serde_json::from_str(&platform.client("platform", "").get_text(&rows).await?)?;
    ensure!(rows["groups"].as_array().is_some_and(|groups| groups.len() == 3), "{rows}");

    platform.admin("operator", "tenants suspend ns-bank")?;
    ensure!(read("platform", "").await? == 101);
    expect_refusal(read("platform", "ns-bank|~ns-*").await, "suspended")
}

#[tokio::test]
async fn a_customer_cannot_widen_its_tokens() -> anyhow::Result<()> {
    let mut platform = Platform::start(&[SPLIT], &[("shop", "ns-shop", "admin"), ("star", "ns-*", "admin")]).await?;
    push_three_teams(&platform).await?;
    for customer in ["shop", "star"] {
        for tenants in ["~ns-*", "~ns-shop*", "~*", "*", "ns-shop,~ns-*", "ns-bank"] {
            let created = platform.admin(customer, &format!("tokens create wide --for {tenants} --right query"));
            expect_refusal(created, "only for other tenants")?;
        }
    }
    expect_refusal(
        platform.admin("operator", "tokens create wide --for ~ns-* --right admin"),
        "cannot be given for a pattern",
    )?;
    for (by, name, tenants, expected) in [("star", "literal", "ns-*", 0), ("operator", "all", "~ns-*", 111)] {
        let token = platform.admin(by, &format!("tokens create {name} --for {tenants} --right query"))?;
        platform.tokens.insert(name, token.trim().to_owned());
        ensure!(total(&platform.client(name, "")).await? == expected, "{name}");
    }
    ensure!(platform.admin("operator", "tokens list --tenant ns-bank")?.contains("~ns-*"));
    ensure!(!platform.admin("shop", "tokens list")?.contains("~ns-*"));
    expect_refusal(platform.admin("shop", "tokens revoke all"), "no token")
}

#[tokio::test]
async fn each_limit_names_its_line() -> anyhow::Result<()> {
    let limits = [
        SPLIT,
        "~ns-*: {retention_period: 14d, ingestion_rate_mb: 8, max_services_per_tenant: 5, max_query_length: 1d}",
        "~ns-pr-*: {retention_period: 2d}",
        "ns-pr-1: {ingestion_rate_mb: 1}",
        "ns-*: {max_query_concurrency: 1}",
    ];
    let platform = Platform::start(&limits, &[]).await?;
    push_three_teams(&platform).await?;
    platform.admin("operator", "tenants set ns-pr-1 max_query_length=2d")?;
    let shown = platform.admin("operator", "tenants show ns-pr-1")?;
    let rows: Vec<_> = shown
        .lines()
        .map(|line| line.split_whitespace().filter(|word| *word != "-").collect::<Vec<_>>().join(" "))
        .collect();
    for row in [
        "retention_period file ~ns-pr-* 2d",
        "ingestion_rate_mb file ns-pr-1 1",
        "max_services_per_tenant file ~ns-* 5",
        "max_query_length api 2d",
        "max_query_concurrency default 0",
    ] {
        ensure!(rows.iter().any(|found| found == row), "{row}: {shown}");
    }
    ensure!(platform.server.log().contains("is not a pattern"));
    Ok(())
}

#[tokio::test]
async fn a_regular_expression_is_explained_wherever_a_pattern_can_stand() -> anyhow::Result<()> {
    const ADVICE: &str = "is not a regular expression";
    let platform = Platform::start(&[SPLIT, "~ns-.*: {retention_period: 90d}"], &[("wide", "~ns-.*", "query")]).await?;
    push_three_teams(&platform).await?;
    for key in ["runtime-config.file", "auth.tokens-file"] {
        let log = platform.server.log();
        ensure!(log.lines().any(|line| line.contains(key) && line.contains(ADVICE)), "{key}: {log}");
    }
    expect_refusal(total(&platform.client("wide", "ns-shop")).await, "does not allow")?;
    expect_refusal(platform.stored("~ns-.*").await, ADVICE)?;
    ensure!(platform.stored("ns-shop|~ns-.*").await? == platform.stored("ns-shop").await?);
    for words in ["token", "admin tokens create other"] {
        let mut command = flamelake_command()?;
        command.args(words.split(' ')).args(["--for", "~ns-.*", "--right", "query"]);
        command.env("FLAMELAKE_URL", platform.server.url()).env("FLAMELAKE_TOKEN", &platform.tokens["operator"]);
        let text = String::from_utf8(command.output()?.stderr)?;
        ensure!(text.contains(ADVICE) && text.contains(r#"write "~ns-*""#), "{words}: {text}");
    }
    let place = platform.folder.path().join("backup");
    let (is_done, text) =
        admin(&platform.server, &format!("backup ~ns-.* --backup.filesystem.dir={}", place.display()))?;
    ensure!(!is_done && text.contains(ADVICE), "{text}");
    Ok(())
}

#[tokio::test]
async fn a_backup_takes_the_tenants_of_a_pattern() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[]).await?;
    push_three_teams(&platform).await?;
    let place = format!("--backup.filesystem.dir={}", platform.folder.path().join("backup").display());
    let run = |words: &str| admin(&platform.server, &format!("{words} {place}"));
    for words in ["backup ~nobody-*", "backup ns-*"] {
        let (is_done, text) = run(words)?;
        ensure!(!is_done && text.contains("has no tenant"), "{words}: {text}");
    }
    // The profiles are still in the write-ahead log.
    let (is_done, text) = run("backup ~ns-*")?;
    ensure!(is_done && text.matches("done    ns-").count() == 3 && !text.contains("pods"), "{text}");
    let (is_done, text) = run("snapshots ~ns-pr-* --output json")?;
    ensure!(is_done && text.contains("ns-pr-1") && !text.contains("ns-shop"), "{text}");
    let (is_done, text) = run("restore ~*-bank")?;
    ensure!(is_done && text.contains("counted ns-bank") && !text.contains("ns-shop"), "{text}");
    ensure!(!run("restore ~nobody-*")?.0 && !run("restore ~*-bank --as other")?.0);
    Ok(())
}
