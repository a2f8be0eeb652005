//! Tests the daily tasks of running Flamelake as a service for customers, using only the CLI. The operator creates tenants, sets limits,
//! rotates tokens, bills usage, and suspends and removes tenants.

mod second_use;
mod way_back;
mod former_customers;
mod neighbours;
mod runaway_queries;
mod expiry_bills;
mod a_month;
mod plans;
mod self_service;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{
    Client, Server, ServerOptions, avoid_midnight, cpu_profile, now_ns, push_cpu, wait_until,
};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use crate::operations::mistakes::ShiftedClock;

/// Runs CLI commands and sends requests as one user, with that user's token and server URL.
#[derive(Clone)]
struct Shell {
    url: String,
    token: String,
    folder: PathBuf,
}

impl Shell {
    fn run(&self, words: &str) -> anyhow::Result<String> {
        let mut command = flamelake_command()?;
        command
            .args(words.split(' '))
            .current_dir(&self.folder)
            .env("HOME", &self.folder)
            .env("XDG_STATE_HOME", &self.folder);
        let output = command.env("FLAMELAKE_URL", &self.url).env("FLAMELAKE_TOKEN", &self.token).output()?;
        ensure!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    fn admin(&self, words: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("admin {words} --output json"))?)?)
    }

    fn expect_refusal(&self, words: &str, why: &str) -> anyhow::Result<()> {
        let outcome = self.run(words);
        ensure!(
            outcome.as_ref().is_err_and(|error| error.to_string().contains(why)),
            "{words}: {outcome:?} lacks {why}"
        );
        Ok(())
    }

    fn with_new_token(&self, name: &str, tenants: &str, rights: &str) -> anyhow::Result<Self> {
        let token = self.run(&format!("admin tokens create {name} --for {tenants} --right {rights} --expires 90d"))?;
        Ok(Self { token: token.trim().to_owned(), ..self.clone() })
    }

    fn at(&self, url: &str) -> Self {
        Self { url: url.to_owned(), ..self.clone() }
    }

    fn client(&self) -> Client {
        Client::new(&self.url).with_authorization(&format!("Bearer {}", self.token))
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.client().get_text(path).await?)?)
    }
}

/// Writes the tokens file, the limits file and the profiles `0.pb` to `9.pb` to `folder`. Returns a shell with the operator's token, and
/// the server options.
fn prepare(folder: &Path) -> anyhow::Result<(Shell, ServerOptions)> {
    avoid_midnight();
    let shell = Shell { url: "http://127.0.0.1:1".to_owned(), token: "none".to_owned(), folder: folder.to_owned() };
    let text = shell.run("token --for * --right admin --name root")?;
    let (token, line) = text.split_once('\n').context("two lines")?;
    std::fs::write(folder.join("tokens"), line)?;
    std::fs::write(folder.join("limits"), "overrides: {acme: {ingestion_rate_mb: 7, retention_period: 40d}}")?;
    // The timestamps count forwards, because `avoid_midnight` may have returned in the first millisecond of a month.
    for number in 0..10 {
        std::fs::write(
            folder.join(format!("{number}.pb")),
            cpu_profile("main;secret_work 5", now_ns() + number * 1_000_000),
        )?;
    }
    let [tokens, limits] = [("auth.tokens-file", "tokens"), ("runtime-config.file", "limits")]
        .map(|(key, file)| format!("{key}={}", folder.join(file).display()));
    let flags = [&tokens, &limits, "auth.require-created-tenants=true", "compactor.cleanup-interval=200ms"];
    Ok((Shell { token: token.to_owned(), ..shell }, ServerOptions::new().multitenant().flags(flags)))
}

fn push(number: u32, service: &str) -> String {
    format!("push --label service_name={service} {number}.pb")
}

fn find<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    list.as_array().into_iter().flatten().find(|row| row[field] == value).unwrap_or(&Value::Null)
}

/// Performs the operator's tasks for one customer. `fronts` are the URLs that accept pushes and queries. `crash` kills all processes and
/// starts them again.
async fn serve_a_customer(
    root: &Shell,
    fronts: [&str; 2],
    mut crash: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let agent = root.with_new_token("acme-1", "acme", "push,query,write-settings,delete")?.at(fronts[0]);
    agent.expect_refusal(&push(0, "shop"), "has not been created")?;
    for words in
        ["create acme --title <b>Acme</b> Retention-Period=90d max_profile_size_bytes=9", "create acme", "create acme2"]
    {
        root.admin(&format!("tenants {words}"))?;
    }
    let neighbour = root.with_new_token("next/door", "acme2", "push,query")?.at(fronts[1]);
    neighbour.run(&push(0, "shop"))?;
    agent.expect_refusal(&push(0, "shop"), "max_profile_size_bytes")?;
    ensure!(agent.at(fronts[1]).get("/api/v1/discarded").await?["recent"][0]["reason"] == "profile_size_limit");
    ensure!(find(&root.admin("tenants list")?, "tenant", "acme")["refused_now"] == "profile_size_limit");
    for (words, why) in [
        ("acme retention_perod=1d", "did you mean retention_period"),
        ("acme retention_period=6m", "means minutes"),
        ("acme findings_webhook_url_file=tokens", "is a secret"),
        ("acne retention_period=9d", "does not exist"),
    ] {
        root.expect_refusal(&format!("admin tenants set {words}"), why)?;
    }
    let limits = &root.admin("tenants set acme --unset max_profile_size_bytes")?["limits"];
    let sources = ["retention_period", "ingestion_rate_mb", "max_profile_size_bytes"]
        .map(|name| &find(limits, "name", name)["source"]);
    ensure!(
        sources == ["api", "file", "default"] && find(limits, "name", "retention_period")["value"] == "90d",
        "{limits}"
    );

    for number in 0..4 {
        agent.at(fronts[number as usize % 2]).run(&format!(
            "{} --label pod={}",
            push(number, "shop"),
            number.min(2)
        ))?;
    }
    ensure!(agent.run("top shop")?.contains("secret_work"));
    ensure!(
        agent.get("/api/v1/costs").await?["services"][0]["profiles"] == 4
            && agent.get("/api/v1/cardinality").await?["series"]["active"] == 3
    );
    let metered = &root.admin("usage --tenant acme --quick")?[0];
    ensure!(metered["refused"] == json!({"profile_size_limit": 1}) && metered["is_estimate"] == true, "{metered}");
    ensure!(["bytes", "queries", "query_rows"].iter().all(|name| metered[name].as_u64() > Some(0)), "{metered}");
    let upload = json!({"name": "a.txt", "profile": "bWFpbjt3b3JrIDEK"});
    ensure!(agent.client().json("adhocprofiles.v1.AdHocProfileService/Upload", &upload).await?.0 == 200);
    ensure!(
        agent
            .client()
            .json("settings.v1.SettingsService/Set", &json!({"setting": {"name": "a", "value": "b"}}))
            .await?
            .0
            == 200
    );
    ensure!(agent.client().post_status("/api/v1/findings/refresh").await? == 200);

    let old = agent;
    let agent = root.with_new_token("acme-2", "acme", "push,query,delete")?.at(fronts[1]);
    root.admin("tokens revoke acme-1")?;
    old.expect_refusal(&push(4, "shop"), "was revoked")?;
    let refused = root.admin("refused")?;
    let tokens = root.admin("tokens list")?;
    ensure!(
        [&refused[0]["token"], &refused[0]["tenant"], &refused[0]["address"]] == ["acme-1", "acme", "127.0.0.1"],
        "{refused}"
    );
    ensure!(
        find(&tokens, "name", "acme-1")["last_used_from"] == "127.0.0.1"
            && find(&tokens, "name", "acme-2")["last_used_at_ms"].is_null(),
        "{tokens}"
    );
    root.expect_refusal("admin tokens create acme-1 --for acme --right push", "revoked or expired")?;

    // `flamelake push` gives each run a new id, so use a plain request to simulate an agent's retry.
    let at_ns = now_ns();
    push_cpu(&agent.client(), "=1+1", "main 1", at_ns).await?;
    crash().await?;
    old.expect_refusal(&push(4, "shop"), "was revoked")?;
    for stacks in ["main 1", "main 2", "main 2"] {
        push_cpu(&agent.client(), "=1+1", stacks, at_ns).await?;
    }
    let delete = crate::operations::delete::delete(&agent.at(&root.url).client(), r#"{pod="2"}"#).await?;
    wait_until("the rewrite", async || {
        Ok(agent.at(&root.url).get(&format!("/api/v1/delete/{delete}")).await?["state"] == "purging")
    })
    .await?;
    let bill = root.admin("usage --month --tenant acme --by service")?;
    ensure!(
        ["shop", "=1+1"].map(|name| &find(&bill, "service", name)["profiles"]) == [4, 2]
            && !bill.to_string().contains("true"),
        "{bill}"
    );
    ensure!(root.run("admin usage --by service --output csv")?.contains(",'=1+1,2,"));
    wait_until("the size", async || {
        Ok(root.admin("usage --tenant acme")?[0]["stored_bytes"] == root.admin("tenants show acme")?["stored_bytes"])
    })
    .await?;

    root.admin("tenants set acme max_stored_bytes=1KiB")?;
    let empty = async || {
        agent
            .client()
            .json("push.v1.PusherService/Push", &json!({"series": [{"samples": [{"rawProfile": "AA=="}]}]}))
            .await
    };
    wait_until("the limit", async || Ok(empty().await?.1.to_string().contains("(max_stored_bytes)"))).await?;
    root.admin("tenants set acme max_stored_bytes=1GiB")?;
    agent.run(&push(6, "shop"))?;

    for (words, why) in [("suspend", "is suspended"), ("remove", "was removed")] {
        ensure!(
            root.admin(&format!("tenants {words} acme"))?["removal"]
                == root.admin(&format!("tenants {words} acme"))?["removal"]
        );
        agent.expect_refusal(&push(7, "shop"), why)?;
        agent.at(fronts[0]).expect_refusal("top shop", why)?;
        root.admin("tenants resume acme")?;
        ensure!(agent.run("top shop")?.contains("secret_work"));
    }
    root.expect_refusal("admin tenants remove acme --grace 0s", "--yes")?;
    root.admin("tenants remove acme --grace 0s --yes")?;
    wait_until("the erasure", async || Ok(root.admin("tenants show acme")?["state"] != "removing")).await?;
    crash().await?;
    let removed = root.admin("tenants remove acme --wait")?;
    ensure!(
        removed["removal"]["objects"].as_u64() > Some(9) && removed["removal"]["requested_by"] == "root at 127.0.0.1",
        "{removed}"
    );
    root.expect_refusal("admin tenants resume acme", "was removed")?;
    agent.expect_refusal(&push(7, "shop"), "not known")?;
    let bill = &root.admin("usage --tenant acme")?[0];
    ensure!([&bill["profiles"], &bill["stored_bytes"]] == [7, 0], "{bill}");
    ensure!(
        neighbour.run("top shop")?.contains("secret_work")
            && root.run("admin changes")?.contains("token (erased): revoke")
    );
    Ok(())
}

/// Checks that a removed tenant leaves only its usage records. Its name can be reused and removed again, even while the processes still
/// have the old tenant cached.
fn expect_nothing_left(root: &Shell, front: &str, bucket: &Path) -> anyhow::Result<()> {
    for round in 0..2 {
        root.admin("tenants create acme")?;
        let agent = root.with_new_token("acme-1", "acme", "push,query")?.at(front);
        agent.run(&push(8 + round, &format!("fresh{round}")))?;
        ensure!(agent.run("query labels service_name")?.trim() == format!("fresh{round}"));
        root.admin("tenants remove acme --grace 0s --yes --wait")?;
    }
    let mut left = list_files(bucket)?;
    left.retain(|file| file.iter().any(|part| part == "acme"));
    ensure!(!left.is_empty() && left.iter().all(|file| file.to_string_lossy().contains("/admin/usage/")), "{left:?}");
    let bill = root.admin("usage --tenant acme")?;
    ensure!([0, 1, 2].map(|life| &bill[life]["profiles"]) == [7, 1, 1], "{bill}");
    Ok(())
}

#[tokio::test]
async fn one_process_serves_a_customer_from_start_to_end() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let mut server = Server::start(options).await?;
    let root = root.at(&server.url());
    serve_a_customer(&root, [&root.url; 2], async || server.kill_and_restart().await.map(drop)).await?;
    expect_nothing_left(&root, &root.url, &server.data_folder())?;
    ensure!(server.logged_errors().is_empty(), "{:?}", server.logged_errors());

    let tokens = root.admin("tokens list --tenant acme2")?;
    let bill = root.admin("usage")?;
    server.stop().await?;
    let places = format!("--storage.filesystem.dir={} --backup.filesystem.dir=copy", server.data_folder().display());
    root.run(&format!("admin backup {places}"))?;
    std::fs::remove_dir_all(server.data_folder())?;
    root.run(&format!("admin restore {places}"))?;
    server.launch().await?;
    ensure!((&root.admin("tokens list --tenant acme2")?[0], root.admin("usage")?) == (&tokens[0], bill));
    Ok(())
}

#[tokio::test]
async fn a_cluster_serves_a_customer_from_start_to_end() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let processes = [
        ("i1", "ingester"),
        ("i2", "ingester"),
        ("b1", "backend"),
        ("b2", "backend"),
        ("f1", "distributor,querier"),
        ("f2", "distributor,querier"),
    ];
    let Some(mut cluster) = Cluster::start("a_cluster_serves_a_customer", options, &processes).await? else {
        return Ok(());
    };
    let [backend, one, other] = ["b1", "f1", "f2"].map(|name| cluster.server(name).url());
    let root = root.at(&backend);
    let crash = async || {
        for (name, _) in processes {
            cluster.server(name).kill_and_restart().await?;
        }
        Ok(())
    };
    serve_a_customer(&root, [&one, &other], crash).await?;
    expect_nothing_left(&root, &one, cluster.bucket_folder())?;
    cluster.server("f2").kill()?;
    let members = &root.get("/api/v1/admin/members").await?["members"];
    ensure!(
        processes.iter().all(|(name, _)| (find(members, "id", name)["health"]["problem"] == "") == (*name != "f2")),
        "{members}"
    );
    cluster.expect_no_repairs()
}

#[tokio::test]
async fn each_route_opens_only_to_its_right() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let server = Server::start(options).await?;
    let root = root.at(&server.url());
    let http = reqwest::Client::new();
    root.admin("tenants create b")?;
    let for_operators = "PUT tenants/a,GET tenants,GET tenants/a,PATCH tenants/a,POST tenants/a/suspend,POST tenants/a/resume,\
        DELETE tenants/a,POST tenants/a/resume,POST tenants/a/recount,GET tokens,PUT tokens/x,DELETE tokens/x,GET usage,GET refused,GET members,GET changes,POST repair,\
        GET plans,PUT plans/p,PATCH plans/p,DELETE plans/p,POST usage/close?month=2020-01";
    let routes: Vec<_> = for_operators
        .split(',')
        .map(|it| it.replace(' ', " admin/"))
        .chain(["GET usage".into(), "GET tenant_limits".into()])
        .collect();
    for (tenants, right) in ["*", "a", "b"]
        .into_iter()
        .flat_map(|it| ["admin", "push", "query", "delete", "write-settings"].map(|right| (it, right)))
    {
        let holder = root.with_new_token(&format!("{tenants}{right}"), tenants, right)?;
        for (method, path) in routes.iter().filter_map(|route| route.split_once(' ')) {
            let body = if path.contains("tokens") { r#"{"tenants":["a"],"rights":["push"]}"# } else { "" };
            // Use a different token name for each set of tenants, because the name of a revoked token stays taken.
            let url = format!("{}/api/v1/{}", root.url, path.replace("/x", &format!("/of-{tenants}")));
            let request = || anyhow::Ok(http.request(method.parse()?, &url).body(body));
            let (request, is_allowed) = match path.starts_with("admin/") {
                true if ["admin/tokens", "admin/usage", "admin/changes"].contains(&path) => {
                    (request()?, right == "admin")
                }
                // Skip this case: another customer's token is treated as missing, which a separate test covers.
                true if (path, tenants, right) == ("admin/tokens/x", "b", "admin") && method == "DELETE" => continue,
                true if path == "admin/tokens/x" => (request()?, right == "admin" && tenants != "b"),
                true => (request()?, (tenants, right) == ("*", "admin")),
                false => {
                    (request()?.header("x-scope-orgid", "a"), tenants != "b" && ["query", "admin"].contains(&right))
                }
            };
            ensure!(request.try_clone().context("a copy")?.send().await?.status() == 401, "{method} {path}");
            let status = request.bearer_auth(&holder.token).send().await?.status();
            ensure!(
                status == if is_allowed { 200 } else { 403 },
                "{method} {path} with {right} for {tenants}: {status}"
            );
        }
    }
    root.expect_refusal("top shop --tenant a", "lacks the permission query")
}

#[tokio::test]
async fn days_pass_for_tokens_usage_and_uploaded_files() -> anyhow::Result<()> {
    let Some(clock) = ShiftedClock::new("days_pass_for_tokens")? else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let (root, _) = prepare(folder.path())?;
    let tokens = format!("auth.tokens-file={}", folder.path().join("tokens").display());
    let mut server =
        Server::start(clock.options().multitenant().flags([&tokens, "compactor.retention-grace=0s"])).await?;
    let root = root.at(&server.url());
    let agent = root.with_new_token("agent", "a,b", "push,write-settings")?;
    for (tenant, limit) in [("a", "retention_includes_uploads=true"), ("b", "retention_period=60d")] {
        root.admin(&format!("tenants create {tenant} {limit}"))?;
        agent.run(&format!("{} --tenant {tenant}", push(0, "shop")))?;
        let upload = json!({"name": "a.txt", "profile": "bWFpbjt3b3JrIDEK"});
        ensure!(
            agent.client().with_tenant(tenant).json("adhocprofiles.v1.AdHocProfileService/Upload", &upload).await?.0
                == 200
        );
    }
    let bill = root.admin("usage")?;
    server.stop().await?;
    clock.shift(91)?;
    server.launch().await?;
    agent.expect_refusal(&format!("{} --tenant a", push(0, "shop")), "has expired")?;
    let uploads = || {
        anyhow::Ok(
            list_files(&server.data_folder())?
                .into_iter()
                .filter(|file| file.iter().any(|part| part == "adhoc"))
                .collect::<Vec<_>>(),
        )
    };
    wait_until("the retention", async || {
        Ok(uploads()?.len() == 1 && server.metric("flamelake_compactor_blocks_expired_total").await? == 2.0)
    })
    .await?;
    ensure!(uploads()?[0].to_string_lossy().contains("/tenants/b/"));
    let words = format!("usage --month {}", bill[0]["month"].as_str().context("a month")?);
    ensure!(root.admin(&words)? == bill && bill[1]["profiles"] == 1 && bill[1]["bytes"] != 0, "{bill}");
    std::fs::remove_dir_all(server.data_folder().join("admin/meters"))?;
    ensure!(root.admin(&words)? == bill);
    Ok(())
}

#[tokio::test]
async fn usage_is_counted_although_nobody_reads_it() -> anyhow::Result<()> {
    let Some(clock) = ShiftedClock::new("usage_is_counted")? else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let mut server = Server::start(clock.options()).await?;
    let shell = prepare(folder.path())?.0.at(&server.url());
    shell.run(&push(0, "shop"))?;
    server.stop().await?;
    clock.shift(3)?;
    server.launch().await?;
    let statement = || {
        list_files(&server.data_folder().join("admin/usage"))
            .ok()?
            .into_iter()
            .find(|it| it.extension() == Some("json".as_ref()))
    };
    wait_until("the daily count", async || Ok(statement().is_some())).await?;
    let path = statement().context("a statement")?;
    let month = path.iter().flat_map(|part| part.to_str()?.get(..7)).rfind(|part| part.starts_with("20"));
    server.stop().await?;
    for lost in ["admin/meters", "tenants"] {
        std::fs::remove_dir_all(server.data_folder().join(lost))?;
    }
    server.launch().await?;
    let bill = shell.admin(&format!("usage --month {}", month.context("a month")?))?;
    ensure!(bill[0]["profiles"] == 1, "{bill}");
    Ok(())
}

#[tokio::test]
async fn several_tenants_are_grouped_and_filtered_by_their_label() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    // Both tenants have a process with the same labels. Tenant a profiles it all the time, and tenant b for a sixth of the time.
    for (tenant, seconds) in [("a", 60), ("b", 10)] {
        let profile = |minute: i64| {
            ProfileBuilder::cpu()
                .add_sample(&format!("main;of_{tenant}"), &[6_000_000_000])
                .time_ns((now_ns() / 60_000_000_000 - minute) * 60_000_000_000)
        };
        let profiles = (5..15)
            .map(|minute| (profile(minute).duration_ns(seconds * 1_000_000_000).encode_uncompressed(), ""))
            .collect();
        let request = flamelake_integration_tests::push_request(
            &[("__name__", "process_cpu"), ("service_name", "shop")],
            profiles,
        );
        flamelake_integration_tests::pushes::push(&server.tenant(tenant), &request).await??;
    }
    push_cpu(&server.tenant("c"), "shop", "main 1", now_ns()).await?;
    let both = server.tenant("a|b|idle");
    let get = async |path: &str| anyhow::Ok(serde_json::from_str::<Value>(&both.get_text(path).await?)?);
    let all = get("/api/v1/readings?query=cpu{}&groupBy=__tenant_id__&include=functions").await?;
    for (at, tenant, cores) in [(0, "b", 0.6), (1, "a", 0.1)] {
        let one = get(&format!(r#"/api/v1/readings?query=cpu{{__tenant_id__=~"{tenant}|c"}}"#)).await?;
        ensure!(all["groups"][at]["labels"]["__tenant_id__"] == tenant, "{all}");
        let values = [&all["groups"][at], &all["functions"][at]["self"], &one["total"]]
            .map(|it| it["value"].as_f64().unwrap_or(0.0));
        ensure!(values.iter().all(|value| (value / cores - 1.0).abs() < 0.01), "{tenant}: {values:?}");
    }
    let range =
        json!({"name": "__tenant_id__", "start": now_ns() / 1_000_000 - 3_600_000, "end": now_ns() / 1_000_000});
    ensure!(both.json("querier.v1.QuerierService/LabelValues", &range).await?.1["names"] == json!(["a", "b"]));
    ensure!(
        get("/api/v1/cardinality").await?["series"]["active"] == 2
            && get("/api/v1/costs").await?["services"][0]["profiles"] == 20
    );
    for path in ["findings", "releases", "discarded", "usage"] {
        ensure!(both.get_status(&format!("/api/v1/{path}")).await? == 200, "{path}");
    }
    Ok(())
}
