//! Tests plans, the limits that depend on a tenant's totals, and what a customer sees of its own account (docs/operations/billing.md).

use flamelake_integration_tests::pushes::random_stacks;

use super::second_use::start;
use super::*;

/// Returns the value and the source of a tenant's limit.
fn limit_of(root: &Shell, tenant: &str, name: &str) -> anyhow::Result<String> {
    let details = root.admin(&format!("tenants show {tenant}"))?;
    let limit = find(&details["limits"], "name", name);
    Ok(format!("{} by {}", limit["value"], limit["source"]).replace('"', ""))
}

#[tokio::test]
async fn a_plan_changes_all_its_tenants_and_outlasts_a_restore() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &[]).await?;
    root.admin("plans create Gold retention_period=90d max_profile_size_bytes=9")?;
    for words in ["acme --plan gold", "globex --plan GOLD retention_period=45d", "initech"] {
        root.admin(&format!("tenants create {words}"))?;
    }
    let agent = root.with_new_token("agent", "acme", "push")?;
    agent.expect_refusal(&push(0, "shop"), "max_profile_size_bytes")?;
    ensure!(root.admin("plans set gold retention_period=180d --unset max_profile_size_bytes")?["tenants"] == 2);
    agent.run(&push(0, "shop"))?;
    for (words, why) in [
        ("tenants set acme --plan silver", "does not exist"),
        ("plans set silver retention_period=9d", "does not exist"),
        ("plans set gold retention_period=6m", "means minutes"),
        ("plans set gold retention_period=9d hourly_retention_period=20d", "the tenant globex"),
        ("plans create a=b", "the name of a plan"),
        ("plans remove gold", "the tenant acme has it"),
    ] {
        root.expect_refusal(&format!("admin {words}"), why)?;
    }
    let billed = root.admin("usage")?[0]["bytes"].as_u64().context("bytes")?;
    let closed = root.admin("usage --month 2020-01 --close")?;

    server.stop().await?;
    let places = format!("--storage.filesystem.dir={} --backup.filesystem.dir=copy", server.data_folder().display());
    root.run(&format!("admin backup {places}"))?;
    std::fs::remove_dir_all(server.data_folder())?;
    root.run(&format!("admin restore {places}"))?;
    ensure!(server.data_folder().join("cluster/format-4").exists(), "the first push must be stored with its size");
    server.launch().await?;
    for (tenant, expected) in [("acme", "180d by plan"), ("globex", "45d by api"), ("initech", "30d by default")] {
        ensure!(limit_of(&root, tenant, "retention_period")? == expected, "{tenant}");
    }
    ensure!(closed == json!([]) && root.get("/api/v1/admin/usage?month=2020-01").await?["closed_at_ms"].is_i64());

    ensure!(root.admin("usage")?[0]["bytes"] == billed, "a restore bills nothing again");

    root.admin("tenants set acme --plan=")?;
    ensure!(limit_of(&root, "acme", "retention_period")? == "30d by default");
    root.erase("globex")?;
    ensure!(root.admin("plans remove gold")? == json!([]));
    Ok(())
}

#[tokio::test]
async fn nothing_of_format_4_is_written_while_a_rollback_is_possible() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &["catalog.format-max=3"]).await?;
    let agent = root.with_new_token("agent", "acme", "push")?;
    agent.run(&push(0, "shop"))?;
    for words in ["admin plans create gold", "admin usage --month last --close"] {
        root.expect_refusal(words, "storage format 4")?;
    }
    let before = root.admin("usage")?;
    ensure!(before[0]["is_estimate"] == false && before[0]["is_bytes_estimate"] == true, "{before}");
    let (_, catalog) = crate::operations::admin::admin(&server, "catalog show acme")?;
    ensure!(catalog.contains("format   2"), "{catalog}");

    server.set_flags(&["catalog.format-max=4".to_owned()]);
    server.restart().await?;
    root.expect_refusal("admin plans create gold", "catalog.upgrade-delay")?;
    server.set_flags(&["catalog.format-max=4".to_owned(), "catalog.upgrade-delay=0s".to_owned()]);
    server.restart().await?;
    agent.run(&push(1, "cart"))?;

    // After the switch, a restart does not wait for the delay again.
    server.set_flags(&["catalog.format-max=4".to_owned()]);
    server.kill_and_restart().await?;
    root.admin("plans create gold")?;
    let after = root.admin("usage --by service")?;
    let [shop, cart] = ["shop", "cart"].map(|service| find(&after, "service", service));
    ensure!(shop["bytes"] == before[0]["bytes"] && shop["is_bytes_estimate"] == true, "{after}");
    ensure!(cart["bytes"].as_u64() > Some(0) && cart["is_bytes_estimate"] == false, "{after}");
    Ok(())
}

#[tokio::test]
async fn the_storage_limit_does_not_wait_for_the_flush_interval() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &["ingester.flush-interval=1d"]).await?;
    root.admin("tenants create acme max_stored_bytes=50KiB")?;
    let agent = root.with_new_token("agent", "acme", "push")?.client();
    push_cpu(&agent, "shop", &random_stacks(1, 1000), now_ns()).await?;
    wait_until("the limit", async || {
        let outcome = push_cpu(&agent, "shop", "main 1", now_ns()).await;
        Ok(outcome.is_err_and(|error| error.to_string().contains("max_stored_bytes")))
    })
    .await
}

#[tokio::test]
async fn a_customer_is_warned_before_its_quota_ends() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    let customer = root.with_new_token("agent", "acme", "push,query")?;
    push_cpu(&customer.client(), "shop", &random_stacks(1, 10_000), now_ns()).await?;
    let used = root.admin("usage")?[0]["bytes"].as_u64().context("bytes")?;
    root.admin(&format!("tenants create acme monthly_quota_bytes={}", used * 6 / 5))?;
    wait_until("the warning", async || {
        push_cpu(&customer.client(), "shop", "main 1", now_ns()).await?;
        Ok(customer.get("/api/v1/discarded").await?["recent"][0]["reason"] == "quota_nearly_used")
    })
    .await?;
    ensure!(root.admin("tenants show acme")?["quota_used_bytes"].as_u64() >= Some(used));
    Ok(())
}

#[tokio::test]
async fn a_customer_sees_its_own_usage_and_audit_trail_only() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    root.admin("plans create gold")?;
    let mut owners = Vec::new();
    for tenant in ["acme", "globex"] {
        root.admin(&format!("tenants create {tenant} --plan gold"))?;
        let owner = root.with_new_token(&format!("{tenant}-owner"), tenant, "admin")?;
        owner.with_new_token("agent", tenant, "push")?.run(&push(0, tenant))?;
        owners.push(owner);
    }
    let acme = &owners[0];
    root.with_new_token("shared", "acme,globex", "query")?;
    // These changes pass a page of the list, and one of the plan's changes is a snapshot of all tenants.
    for number in 0..55 {
        root.put("tenants/globex?keep=true", json!({"title": number.to_string()})).await?;
    }
    for days in 40..46 {
        root.put("plans/gold", json!({"limits": {"retention_period": format!("{days}d")}})).await?;
    }

    let trail = acme.admin("changes")?;
    let entries = trail.as_array().context("a list")?;
    ensure!(entries.len() == 6 + 3 && entries[8]["action"] == "tenant acme: create plan=gold", "{trail}");
    ensure!(
        entries[6]["by"] == "tenant acme: acme-owner at 127.0.0.1" && entries[8]["by"] == "the operator",
        "{trail}"
    );
    let tokens = acme.admin("tokens list")?;
    ensure!(find(&tokens, "name", "agent")["created_by"] == entries[6]["by"], "{tokens}");
    ensure!(find(&root.admin("tokens list")?, "name", "acme-owner")["created_by"] == "root at 127.0.0.1");
    let usage = acme.admin("usage --by service")?;
    ensure!(find(&usage, "service", "acme")["profiles"] == 1, "{usage}");
    for seen in [&trail, &tokens, &usage].map(Value::to_string) {
        ensure!(["globex", "root", "shared"].iter().all(|secret| !seen.contains(secret)), "{seen}");
    }
    for words in
        ["usage --tenant globex", "changes --tenant globex", "usage --month last --close", "plans", "plans create own"]
    {
        acme.expect_refusal(&format!("admin {words}"), "permission")?;
    }
    ensure!(acme.run("admin usage --tenant ~*").is_err());

    // A delete names its token, which the id tells from others of that name.
    let cleaner = acme.with_new_token("root", "acme", "delete")?;
    let delete = crate::operations::delete::delete(&cleaner.client(), r#"{service_name="acme"}"#).await?;
    let tokens = acme.admin("tokens list")?;
    let id = find(&tokens, "name", "root")["id"].as_str().context("an id")?;
    ensure!(cleaner.get(&format!("/api/v1/delete/{delete}")).await?["requested_by"] == format!("root (token {id})"));

    // The next customer with this name begins with an empty trail.
    root.erase("globex")?;
    root.admin("tenants create globex")?;
    let trail = root.with_new_token("second", "globex", "admin")?.admin("changes")?;
    ensure!(trail.as_array().map(Vec::len) == Some(2), "{trail}");
    Ok(())
}
