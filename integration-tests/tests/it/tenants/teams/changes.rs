//! A read without a tenant reads all of the caller's. A change that could mean several is refused with their list.

use anyhow::ensure;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{now_ns, wait_until};
use serde_json::json;

use super::{Platform, SPLIT, expect_refusal, post, request, total};

const RIGHTS: &str = "query,delete,write-settings";

#[tokio::test]
async fn a_change_reaches_what_a_read_has_shown_or_is_refused() -> anyhow::Result<()> {
    let grants = [
        ("lead", "ns-shop,~ns-shop-*", RIGHTS),
        ("names", "ns-shop,ns-shop-jobs", RIGHTS),
        ("bank", "~ns-bank*", RIGHTS),
    ];
    let platform = Platform::start(&[SPLIT], &grants).await?;
    let profiles = [("shop", 1), ("shop-jobs", 10), ("bank", 100)];
    push(&platform.client("operator", "pods"), &request(&profiles, now_ns())).await??;
    let changes = [
        ("settings.v1.SettingsService/Set", json!({"setting": {"name": "colour", "value": "red"}})),
        ("api/v1/findings/refresh", json!({})),
        ("api/v1/delete", json!({"selector": "{}"})),
    ];
    for token in ["lead", "names"] {
        for header in ["", "~ns-*", "ns-shop|ns-shop-jobs"] {
            let client = platform.client(token, header);
            ensure!(total(&client).await? == 11, "{token} reads {header:?}");
            for (path, body) in &changes {
                let outcome = post(&client, path, body).await;
                let goes_to_named_tenant = token == "lead" && header.is_empty() && *path != "api/v1/delete";
                if goes_to_named_tenant {
                    outcome?;
                } else {
                    expect_refusal(outcome, ": ns-shop, ns-shop-jobs")?;
                }
            }
        }
        expect_refusal(platform.admin(token, "delete create web"), "ns-shop, ns-shop-jobs; specify the tenant")?;
    }
    for (tenant, is_set) in [("ns-shop", true), ("ns-shop-jobs", false)] {
        let settings = post(&platform.client("lead", tenant), "settings.v1.SettingsService/Get", &json!({})).await?;
        ensure!(settings.to_string().contains("colour") == is_set, "{tenant}: {settings}");
    }
    for (path, body) in &changes {
        post(&platform.client("bank", ""), path, body).await?;
    }
    wait_until("only the bank's profile is deleted", async || Ok(platform.stored("~ns-*").await? == 11)).await?;

    platform.admin("operator", "tenants suspend ns-shop-jobs")?;
    ensure!(total(&platform.client("names", "")).await? == 1);
    Ok(())
}
