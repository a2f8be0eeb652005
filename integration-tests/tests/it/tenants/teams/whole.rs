//! The tasks of a platform team, which reads all tenants at once.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use super::{Platform, SPLIT, expect_refusal, get, items, post, request, total};
use crate::causes::findings::push_regression;

const PLATFORM: (&str, &str, &str) = ("platform", "~ns-*", "query,write-settings");
const MINUTE_NS: i64 = 60_000_000_000;
const DAY_NS: i64 = 24 * 60 * MINUTE_NS;

pub(super) async fn call_tool(client: &Client, name: &str) -> anyhow::Result<String> {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": {}}});
    let request = client.request(reqwest::Method::POST, "/mcp").header("content-type", "application/json");
    let response =
        request.header("accept", "application/json, text/event-stream").body(call.to_string()).send().await?;
    let answer: Value = serde_json::from_str(&response.text().await?)?;
    Ok(answer["result"]["content"][0]["text"].as_str().with_context(|| answer.to_string())?.to_owned())
}

#[tokio::test]
async fn the_limits_of_one_tenant_do_not_cut_the_others() -> anyhow::Result<()> {
    let limits = [SPLIT, "ns-pr-1: {retention_period: 2d}", "ns-bank: {max_query_length: 15d}"];
    let platform = Platform::start(&limits, &[PLATFORM]).await?;
    let agent = platform.client("operator", "pods");
    push(&agent, &request(&[("shop", 1), ("pr-1", 10), ("bank", 100)], now_ns())).await??;
    push(&agent, &request(&[("shop", 1000)], now_ns() - 9 * DAY_NS)).await??;
    let client = platform.client("platform", "");
    let read = async |query, from| get(&client, "/api/v1/readings", &[("query", query), ("from", from)]).await;

    let whole = read("cpu{}", "now-10d").await?;
    ensure!(whole["total"]["sum"] == 1111, "{whole}");
    ensure!(whole["notes"].to_string().contains("Tenant ns-pr-1: Profiles are kept for 2d"), "{whole}");
    expect_refusal(read("cpu{}", "now-20d").await, "tenant ns-bank: the query time range exceeds")?;
    let shop = read(r#"cpu{__tenant_id__="ns-shop"}"#, "now-20d").await?;
    ensure!(shop["total"]["sum"] == 1001 && !shop["notes"].to_string().contains("range_cut"), "{shop}");
    Ok(())
}

#[tokio::test]
async fn each_tenant_pays_for_its_part_and_a_pattern_adds_them_up() -> anyhow::Result<()> {
    flamelake_integration_tests::avoid_midnight();
    let platform = Platform::start(&[SPLIT], &[PLATFORM]).await?;
    push(&platform.client("operator", "pods"), &request(&[("shop", 1), ("pr-1", 1), ("pr-2", 1)], now_ns())).await??;
    for selector in ["{}", r#"{__tenant_id__="ns-pr-1"}"#] {
        query_cpu_tree(&platform.client("platform", ""), selector, TimeRange::around_now()).await?;
    }
    let report = |flags: &str| {
        let rows: Value = serde_json::from_str(&platform.admin("operator", &format!("usage --output json {flags}"))?)?;
        anyhow::Ok(items(&rows).map(|row| json!([row["tenant"], row["profiles"], row["queries"]])).collect::<Value>())
    };
    assert_eq!(report("--tenant ~ns-pr-*")?, json!([["~ns-pr-*", 2, 3]]));
    assert_eq!(report("--tenant ~ns-pr-* --by tenant")?, json!([["ns-pr-1", 1, 2], ["ns-pr-2", 1, 1]]));
    Ok(())
}

#[tokio::test]
async fn the_first_calls_of_drilldown_accept_a_pattern() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[PLATFORM]).await?;
    let times_ns = [now_ns() - MINUTE_NS, now_ns()];
    for (namespace, time_ns) in ["shop", "bank"].into_iter().zip(times_ns) {
        push(&platform.client("operator", "pods"), &request(&[(namespace, 1)], time_ns)).await??;
    }
    for header in ["", "~ns-*"] {
        let client = platform.client("platform", header);
        post(&client, "capabilities.v1.FeatureFlagsService/GetFeatureFlags", &json!({})).await?;
        post(&client, "settings.v1.SettingsService/Get", &json!({})).await?;
        get(&client, "/api/v1/status/buildinfo", &[]).await?;
        let stats = post(&client, "querier.v1.QuerierService/GetProfileStats", &json!({})).await?;
        let expected = times_ns.map(|time_ns| (time_ns / 1_000_000).to_string());
        assert_eq!(json!([stats["oldestProfileTime"], stats["newestProfileTime"]]), json!(expected));
    }
    Ok(())
}

#[tokio::test]
async fn equal_findings_name_their_tenants_and_have_their_own_links() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[PLATFORM]).await?;
    for tenant in ["ns-shop", "ns-pr-1"] {
        push_regression(&platform.client("operator", tenant)).await?;
        platform.run("platform", &format!("findings --refresh 1d --tenant {tenant}"))?;
    }
    let client = platform.client("platform", "~ns-*");
    let lists = [platform.run("platform", "findings --tenant ~ns-*")?, call_tool(&client, "list_findings").await?];
    let services = call_tool(&client, "list_services").await?;
    for tenant in ["ns-shop", "ns-pr-1"] {
        for list in &lists {
            ensure!(list.contains(&format!("&tenant={tenant}&among=%7Ens-*")), "{list}");
            ensure!(list.lines().any(|line| line.contains("regression") && line.contains(tenant)), "{list}");
        }
        ensure!(services.contains(tenant), "{services}");
    }
    let of_one = get(&platform.client("platform", "~ns-pr-*"), "/api/v1/findings", &[]).await?;
    ensure!(of_one["findings"][0]["tenant"] == "ns-pr-1", "{of_one}");
    Ok(())
}

#[tokio::test]
async fn a_note_names_the_tenants_that_have_a_service_of_the_same_name() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[PLATFORM]).await?;
    for (tenant, service, version) in [("ns-shop", "web", "1"), ("ns-bank", "web", "2"), ("ns-bank", "vault", "1")] {
        let labels = [("__name__", "process_cpu"), ("service_name", service), ("version", version)];
        let profile = ProfileBuilder::cpu().time_ns(now_ns()).add_sample("main;work", &[1]).gzip();
        push(&platform.client("operator", tenant), &push_request(&labels, vec![(profile, "")])).await??;
    }
    let client = platform.client("platform", "");
    let overview = async |query| get(&client, "/api/v1/overview", &[("query", query)]).await;
    let has_note = |answer: &Value| answer["notes"].to_string().contains("environment of it: ns-bank, ns-shop");
    let both = overview(r#"{service_name="web"}"#).await?;
    ensure!(has_note(&both) && both["kinds"][0]["total"]["sum"] == 2, "{both}");
    for query in [r#"{service_name="vault"}"#, r#"{service_name="web",__tenant_id__="ns-bank"}"#] {
        let cpu = overview(query).await?["kinds"][0].take();
        ensure!(cpu["total"]["sum"] == 1 && cpu["to"]["labels"] == r#"__tenant_id__="ns-bank""#, "{cpu}");
    }

    let compare = async |before: &str, after: &str| {
        let side = |more: &str| json!({"query": format!(r#"{{service_name="web"{more}}}"#), "from": "now-1h"});
        post(
            &client,
            "api/v1/compare",
            &json!({"profile_type": "cpu", "baseline": side(before), "candidate": side(after)}),
        )
        .await
    };
    ensure!(has_note(&compare("", "").await?));
    ensure!(has_note(&compare(r#",version="1""#, r#",version="2""#).await?));
    ensure!(!has_note(&compare(r#",__tenant_id__="ns-shop""#, r#",__tenant_id__="ns-bank""#).await?));
    Ok(())
}

#[tokio::test]
async fn an_overview_finds_the_trouble_of_a_small_region_beside_a_large_one() -> anyhow::Result<()> {
    let platform = Platform::start(&["~*: {findings_enabled: false}"], &[]).await?;
    let end_ns = now_ns();
    for (tenant, usual_cores, recent_cores) in [("eu", 1, 4), ("us", 60, 60)] {
        let profiles = (1..120).map(|minutes_ago| {
            let cores = if minutes_ago < 15 { recent_cores } else { usual_cores };
            let profile = ProfileBuilder::cpu().time_ns(end_ns - minutes_ago * MINUTE_NS).duration_ns(MINUTE_NS);
            let profile = profile.add_sample("main.main;main.list", &[MINUTE_NS]);
            (profile.add_sample("main.main;main.price", &[cores * MINUTE_NS]).gzip(), "")
        });
        let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("pod", "shop-0")];
        push(&platform.client("operator", tenant), &push_request(&labels, profiles.collect())).await??;
    }
    let client = platform.client("operator", "eu|us");
    let overview = get(&client, "/api/v1/overview", &[("query", r#"{service_name="shop"}"#)]).await?;
    let [lead] = items(&overview["leads"]).collect::<Vec<_>>()[..] else { anyhow::bail!("not one lead: {overview}") };
    ensure!(lead["to"]["function"] == "main.price", "{lead}");
    ensure!(lead["to"]["labels"].as_str().is_some_and(|labels| labels.contains(r#"__tenant_id__="eu""#)), "{lead}");
    Ok(())
}

#[tokio::test]
async fn a_type_that_one_tenant_repeats_is_still_read_for_another() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[PLATFORM]).await?;
    let time_ns = now_ns();
    for (tenant, name, value) in [("ns-shop", "process_cpu", 1), ("ns-shop", "cpu", 1), ("ns-bank", "cpu", 10)] {
        let profile = ProfileBuilder::cpu().time_ns(time_ns).add_sample("main;work", &[value]).gzip();
        let labels = [("__name__", name), ("service_name", "web")];
        push(&platform.client("operator", tenant), &push_request(&labels, vec![(profile, "")])).await??;
    }
    for (tenant, sum) in [("ns-shop", 1), ("ns-bank", 10), ("~ns-*", 11)] {
        let report = get(&platform.client("platform", tenant), "/api/v1/readings", &[("query", "cpu{}")]).await?;
        ensure!(report["total"]["sum"] == sum, "{tenant}: {report}");
    }
    Ok(())
}

#[tokio::test]
async fn the_last_of_over_a_thousand_tenants_is_read_and_marked() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT, "~ns-*: {findings_enabled: false}"], &[PLATFORM]).await?;
    let names: Vec<_> = (0..1000).map(|number| format!("pr-{number}")).collect();
    for some in names.chunks(100) {
        let profiles: Vec<_> = some.iter().map(|name| (name.as_str(), 1)).collect();
        push(&platform.client("operator", "pods"), &request(&profiles, now_ns() - MINUTE_NS)).await??;
    }
    platform.admin("operator", "tenants create ns-shop")?;
    let end_ns = now_ns();
    let profiles = (1..180).map(|minutes_ago| {
        let price = if minutes_ago < 15 { 4 * MINUTE_NS } else { MINUTE_NS / 4 };
        let profile = ProfileBuilder::cpu().time_ns(end_ns - minutes_ago * MINUTE_NS).duration_ns(MINUTE_NS);
        (
            profile.add_sample("main.main;main.list", &[MINUTE_NS]).add_sample("main.main;main.price", &[price]).gzip(),
            "",
        )
    });
    let labels = [("__name__", "process_cpu"), ("service_name", "web"), ("namespace", "shop")];
    push(&platform.client("operator", "pods"), &push_request(&labels, profiles.collect())).await??;

    let client = platform.client("platform", "");
    let previews = query_cpu_tree(&client, r#"{__tenant_id__!="ns-shop"}"#, TimeRange::around_now()).await?;
    ensure!(tree_total(&previews) == 1000 && total(&client).await? > MINUTE_NS);
    let marks = get(&client, "/api/v1/overview/marks", &[]).await?;
    ensure!(items(&marks["marks"]).map(|mark| &mark["tenant"]).collect::<Vec<_>>() == ["ns-shop"], "{marks}");
    Ok(())
}
