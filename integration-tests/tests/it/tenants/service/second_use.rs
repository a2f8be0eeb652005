//! Tests repeated use of the operator's commands: reusing a tenant name, repeating a removal, and applying the same state twice. Also tests
//! a customer that has its own admin token.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::client::plain_http_builder;

use super::*;
use crate::operations::admin::admin;

const DAY_MS: i64 = 86_400_000;

/// Starts a server that creates each tenant automatically on its first push. Returns a shell with the operator's token, and the server.
pub(super) async fn start(folder: &Path, flags: &[&str]) -> anyhow::Result<(Shell, Server)> {
    let (root, _) = prepare(folder)?;
    let tokens = format!("auth.tokens-file={}", folder.join("tokens").display());
    let options = ServerOptions::new().multitenant().flags([&tokens, "compactor.cleanup-interval=200ms"]);
    let server = Server::start(options.flags(flags.iter().copied())).await?;
    Ok((root.at(&server.url()), server))
}

impl Shell {
    pub(super) async fn put(&self, path: &str, body: Value) -> anyhow::Result<(u16, Value)> {
        let request = plain_http_builder().build()?.put(format!("{}/api/v1/admin/{path}", self.url));
        let response = request.bearer_auth(&self.token).body(body.to_string()).send().await?;
        Ok((response.status().as_u16(), serde_json::from_str(&response.text().await?)?))
    }

    pub(super) async fn total(&self) -> anyhow::Result<i64> {
        Ok(tree_total(&query_cpu_tree(&self.client(), "{}", TimeRange::around_now()).await?))
    }

    pub(super) fn erase(&self, tenant: &str) -> anyhow::Result<Value> {
        self.admin(&format!("tenants remove {tenant} --grace 0s --yes --wait"))
    }
}

/// Checks that a new tenant inherits nothing from an erased tenant of the same name. Three customers use the name `acme` in turn, and all
/// push one identical profile.
async fn expect_no_inheritance(root: &Shell, fronts: [&str; 2]) -> anyhow::Result<()> {
    let at_ns = now_ns();
    for life in 0..3 {
        ensure!(root.admin("tenants create acme")?["life"] == life);
        let customer = root.with_new_token("customer", "acme", "push,query")?;
        for front in fronts.map(|front| customer.at(front)) {
            for path in ["usage?by=service", "costs", "discarded", "cardinality"] {
                let text = front.client().get_text(&format!("/api/v1/{path}")).await?;
                ensure!(!text.contains("secret"), "{path}: {text}");
            }
            ensure!(!front.client().get_text("/metrics").await?.contains("_total{tenant=\"acme\""));
        }
        for (number, front) in (0..).zip(fronts.map(|front| customer.at(front))) {
            push_cpu(&front.client(), "shop", "main 7", at_ns).await?;
            front.run(&format!("{} --label secret_label=x", push(number, &format!("secret{life}"))))?;
            ensure!(push_cpu(&front.client(), "secret-old", "main 1", at_ns - DAY_MS * 1_000_000).await.is_err());
        }
        ensure!(customer.at(fronts[0]).total().await? == 17);
        let bill = root.admin("usage --tenant acme")?;
        let rows = bill.as_array().into_iter().flatten();
        let billed: Vec<_> = rows.map(|row| json!([row["life"], row["is_earlier_life"], row["profiles"]])).collect();
        ensure!(billed == (0..=life).map(|own| json!([own, own < life, 3])).collect::<Vec<_>>(), "{bill}");
        ensure!(root.admin("usage")? == bill);
        let own = &customer.at(fronts[1]).get("/api/v1/usage").await?["rows"];
        ensure!(own[0]["profiles"] == 3 && own[1].is_null(), "{own}");
        root.erase("acme")?;
    }
    Ok(())
}

#[tokio::test]
async fn a_name_that_is_used_again_inherits_nothing() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &[]).await?;
    expect_no_inheritance(&root, [&root.url; 2]).await?;
    // After a crash, the server replays its write-ahead log before it has loaded the tenant's record. It must still recognise a retried
    // push.
    root.admin("tenants create acme")?;
    let customer = root.with_new_token("customer", "acme", "push,query")?;
    let at_ns = now_ns();
    push_cpu(&customer.client(), "shop", "main 7", at_ns).await?;
    server.kill_and_restart().await?;
    push_cpu(&customer.client(), "shop", "main 7", at_ns).await?;
    ensure!(customer.total().await? == 7 && server.logged_errors().is_empty(), "{:?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn a_name_that_is_used_again_inherits_nothing_in_a_cluster() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let processes = [("one", "all"), ("other", "all")];
    let Some(mut cluster) = Cluster::start("a_name_that_is_used_again", options, &processes).await? else {
        return Ok(());
    };
    let [one, other] = ["one", "other"].map(|name| cluster.server(name).url());
    expect_no_inheritance(&root.at(&one), [&one, &other]).await?;
    cluster.expect_no_repairs()
}

#[tokio::test]
async fn a_slow_push_does_not_reach_the_next_tenant_of_its_name() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    root.admin("tenants create acme")?;
    let token = root.with_new_token("first", "acme", "push")?.token;
    let body = "main;secret 5\n";
    let mut socket = BufReader::new(TcpStream::connect(root.url.trim_start_matches("http://"))?);
    let head = format!("Host: 127.0.0.1\r\nAuthorization: Bearer {token}\r\nContent-Length: {}", body.len());
    write!(
        socket.get_mut(),
        "POST /ingest?name=shop&format=folded HTTP/1.1\r\n{head}\r\nExpect: 100-continue\r\n\r\n"
    )?;
    let read_status =
        |socket: &mut BufReader<TcpStream>| socket.lines().map_while(Result::ok).find(|line| !line.is_empty());
    ensure!(read_status(&mut socket).is_some_and(|line| line.contains(" 100 ")), "the request is admitted");
    root.erase("acme")?;
    root.admin("tenants create acme")?;
    socket.get_mut().write_all(body.as_bytes())?;
    let status = read_status(&mut socket);
    ensure!(status.as_ref().is_some_and(|line| line.contains(" 403 ")), "{status:?}");
    ensure!(root.with_new_token("second", "acme", "query")?.total().await? == 0);
    Ok(())
}

#[tokio::test]
async fn a_second_removal_keeps_the_grace_period_and_the_suspension() -> anyhow::Result<()> {
    let Some(clock) = ShiftedClock::new("a_second_removal")? else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let mut server = Server::start(clock.options().multitenant()).await?;
    let root = prepare(folder.path())?.0.at(&server.url());
    let remove = |words: &str| {
        root.admin(&format!("tenants remove {words}"))?["removal"]["erase_at_ms"].as_i64().context("a time")
    };
    for words in ["create extended", "create held", "suspend held"] {
        root.admin(&format!("tenants {words}"))?;
    }
    let week = remove("extended")?;
    let held = remove("held --grace 90d")?;
    server.stop().await?;
    clock.shift(5)?;
    server.launch().await?;
    ensure!((remove("extended --grace 3d")? - week) / DAY_MS == 1, "three days from now");
    ensure!([remove("held")?, remove("held --grace 90d")?] == [held; 2]);
    root.expect_refusal("admin tenants remove held --grace 7d", "an earlier removal keeps it")?;
    for (tenant, state) in [("extended", "active"), ("held", "suspended"), ("held", "active")] {
        ensure!(root.admin(&format!("tenants resume {tenant}"))?["state"] == state);
    }
    remove("held")?;
    ensure!(root.admin("tenants suspend held")?["state"] == "removing");
    ensure!(root.admin("tenants resume held")?["state"] == "suspended");
    Ok(())
}

#[tokio::test]
async fn damage_stops_neither_the_bill_nor_a_removal() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &[]).await?;
    let agent = root.with_new_token("agent", "*", "push")?;
    for tenant in ["a", "b", "c"] {
        agent.run(&format!("{} --tenant {tenant}", push(0, "shop")))?;
    }
    root.admin("usage --tenant b")?;
    ensure!(root.client().post_status("/ingester/flush").await? == 204);
    server.stop().await?;
    let is_damaged = |path: &str| {
        (path.contains("/tenants/a/") && path.ends_with("/profiles.parquet"))
            || (path.contains("/admin/usage/") && path.contains("/b/"))
    };
    for file in list_files(&server.data_folder())?.into_iter().filter(|file| is_damaged(&file.to_string_lossy())) {
        std::fs::write(&file, vec![0; std::fs::read(&file)?.len()])?;
    }
    server.launch().await?;
    root.expect_refusal("admin usage", "count the profiles of tenant b")?;
    for _ in 0..2 {
        let bill = root.admin("usage --quick")?;
        let rows = ["a", "b", "c"].map(|tenant| find(&bill, "tenant", tenant));
        ensure!(rows.map(|row| &row["profiles"]) == [1; 3], "{bill}");
        ensure!(rows.map(|row| &row["is_estimate"]) == [true, true, false], "{bill}");
        ensure!(root.erase("a")?["state"] == "removed" && root.erase("b")?["state"] == "removed");
    }
    Ok(())
}

#[tokio::test]
async fn profiles_that_expire_before_the_daily_count_are_billed() -> anyhow::Result<()> {
    bill_expired_profiles(now_ns() - 7_200_000_000_000).await
}

/// Once a month's last block has expired, no remaining block would cause the usage of that month to be counted again.
#[tokio::test]
async fn late_profiles_of_a_month_whose_blocks_have_expired_are_billed() -> anyhow::Result<()> {
    let now = jiff::Timestamp::from_nanosecond(now_ns().into())?.in_tz("UTC")?;
    bill_expired_profiles(now_ns() - i64::from(now.day() + 1) * 86_400_000_000_000).await
}

async fn bill_expired_profiles(at_ns: i64) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) =
        start(folder.path(), &["compactor.retention-grace=0s", "validation.reject-older-than=0"]).await?;
    let agent = root.with_new_token("agent", "acme", "push")?;
    for round in 1..=2 {
        root.admin("tenants create acme retention_period=90d")?;
        for value in 1..=5 {
            push_cpu(&agent.client(), "shop", &format!("main;f{round} {value}"), at_ns).await?;
        }
        ensure!(root.client().post_status("/ingester/flush").await? == 204);
        root.admin("tenants set acme retention_period=1h")?;
        wait_until("the retention", async || {
            Ok(server.metric("flamelake_compactor_blocks_expired_total").await? == f64::from(round))
        })
        .await?;
    }
    let bill =
        root.admin(&format!("usage --month {}", jiff::Timestamp::from_nanosecond(at_ns.into())?.strftime("%Y-%m")))?;
    ensure!(bill[0]["profiles"] == 10, "{bill}");
    Ok(())
}

#[tokio::test]
async fn the_star_is_not_a_tenant() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &[]).await?;
    let all = root.with_new_token("all", "*", "push,query")?;
    root.expect_refusal("admin tenants create * retention_period=90d", "stands for all tenants")?;
    root.expect_refusal("admin tokens create mixed --for a,* --right query", "stands for all tenants")?;
    all.expect_refusal(&format!("{} --tenant *", push(0, "shop")), "stands for all tenants")?;
    // The rejected push does not create a tenant named `*`, but an earlier release may have left such a folder. It must be possible to
    // erase it.
    std::fs::create_dir_all(server.data_folder().join("tenants/*/settings"))?;
    std::fs::write(server.data_folder().join("tenants/*/settings/left"), "x")?;
    ensure!(root.erase("*")?["state"] == "removed");
    all.run(&format!("{} --tenant a", push(0, "shop")))?;
    root.with_new_token("again", "*", "query").map(drop)
}

#[tokio::test]
async fn a_customer_administers_only_its_own_tokens() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &[]).await?;
    let rival = root.with_new_token("rival-agents", "rival", "push")?;
    rival.run(&push(0, "shop"))?;
    root.with_new_token("shared", "acme,rival", "query")?;
    let old = root.with_new_token("old", "acme", "push")?;
    let own = root.with_new_token("boss", "acme", "admin")?;

    own.with_new_token("new", "acme", "push")?.run(&push(0, "shop"))?;
    own.admin("tokens revoke old")?;
    old.expect_refusal(&push(1, "shop"), "was revoked")?;
    let listed = own.admin("tokens list")?;
    ensure!(
        listed.as_array().into_iter().flatten().map(|it| &it["name"]).collect::<Vec<_>>() == ["boss", "new", "old"],
        "{listed}"
    );
    for tenants in ["*", "rival", "acme,rival"] {
        own.expect_refusal(
            &format!("admin tokens create more --for {tenants} --right query"),
            "only for other tenants",
        )?;
    }
    for name in ["rival-agents", "shared", "root"] {
        own.expect_refusal(&format!("admin tokens revoke {name}"), "was created through the admin API")?;
    }
    std::fs::write(folder.path().join("secret"), &root.token)?;
    own.expect_refusal("admin tokens create shadow --for acme --right push --from-file secret", "has this hash")?;

    let metrics = own.client().get_text("/metrics").await?;
    ensure!(metrics.contains("tenant=\"acme\"") && !metrics.contains("rival"));
    for path in ["/ingester/shutdown", "/ingester/flush", "/api/v1/admin/repair"] {
        ensure!(own.client().post_status(path).await? == 403, "{path}");
    }
    for path in ["/config", "/ring", "/compactor/status", "/api/v1/admin/tenants"] {
        ensure!(own.client().get_status(path).await? == 403, "{path}");
    }
    rival.run(&push(1, "shop"))?;
    for path in ["/ingester/shutdown", "/api/v1/admin/tenants"] {
        let is_audit =
            |line: &str| ["a request was refused", "boss", "403", path].iter().all(|word| line.contains(word));
        wait_until("the audit line", async || Ok(server.log().lines().any(is_audit))).await?;
    }
    root.admin("tenants suspend acme")?;
    own.expect_refusal("admin tokens create more --for acme --right push", "is suspended")
}

#[tokio::test]
async fn put_applies_the_desired_state() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    root.put("tenants/a", json!({"title": "A", "limits": {"retention_period": "90d", "ingestion_rate_mb": 100}}))
        .await?;
    let (_, tenant) = root.put("tenants/a", json!({"limits": {"retention_period": "90d"}})).await?;
    let sources =
        ["retention_period", "ingestion_rate_mb"].map(|name| &find(&tenant["limits"], "name", name)["source"]);
    ensure!(sources == ["api", "default"] && tenant["title"] == "", "{tenant}");

    let token = |expiry: Option<i64>| json!({"tenants": ["a"], "rights": ["push"], "expires_at_ms": expiry});
    let tomorrow = now_ns() / 1_000_000 + DAY_MS;
    for expiry in [None, Some(tomorrow), None, Some(tomorrow)] {
        let (status, stored) = root.put("tokens/agents", token(expiry)).await?;
        ensure!(status == 200 && stored["expires_at_ms"] == json!(expiry), "{stored}");
    }
    ensure!(root.put("tokens/agents", token(Some(1))).await?.0 == 400);
    root.expect_refusal("admin tokens create agents --for a --right push", "was shown only when")?;
    ensure!(root.admin("tokens list")?[0]["expires_at_ms"] == tomorrow, "a command that fails changes nothing");
    Ok(())
}

#[tokio::test]
async fn a_token_in_the_place_of_the_tenant_is_never_shown() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &[]).await?;
    let all = root.with_new_token("all", "*", "push")?.token;
    let chosen = "a-secret-that-the-operator-has-chosen";
    std::fs::write(folder.path().join("secret"), chosen)?;
    root.admin("tokens create chosen --for a --right push --from-file secret")?;
    for secret in [&all, chosen, "flk_of_another_installation_0123456789abcdef"] {
        for password in ["x", secret, &all] {
            let pair = base64::engine::general_purpose::STANDARD.encode(format!("{secret}:{password}"));
            let datadog = Client::new(&root.url).with_authorization(&format!("Basic {pair}"));
            ensure!(datadog.post_status("/profiling/v1/input").await? == 401);
        }
        ensure!(root.client().with_tenant(secret).get_status("/api/v1/usage").await? == 401);
        let shown = root.run("admin refused")? + &root.run("admin tenants list")? + &server.log();
        ensure!(shown.contains("send it as the password") && !shown.contains(secret), "{shown}");
    }
    Ok(())
}

#[tokio::test]
async fn a_retention_of_the_api_keeps_older_releases_from_the_blocks() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut server = Server::start(ServerOptions::new().multitenant().flag("catalog.format-max=2")).await?;
    let root = prepare(folder.path())?.0.at(&server.url());
    for tenant in ["idle", "plain"] {
        push_cpu(&server.tenant(tenant), "shop", "main 1", now_ns()).await?;
    }
    server.flush().await?;
    root.expect_refusal("admin tenants set idle retention_period=400d", "runtime-config.file")?;
    server.stop().await?;
    server.set_flags(&["catalog.format-max=3".to_owned()]);
    server.launch().await?;
    for tenant in ["idle", "later"] {
        root.admin(&format!("tenants create {tenant} retention_period=400d"))?;
    }
    push_cpu(&server.tenant("later"), "shop", "main 1", now_ns()).await?;
    server.flush().await?;
    for (tenant, format) in [("idle", 3), ("later", 3), ("plain", 2)] {
        let (_, text) = admin(&server, &format!("catalog show {tenant}"))?;
        ensure!(text.contains(&format!("format   {format}")), "{tenant}: {text}");
    }
    Ok(())
}
