//! Tests what docs/operations/service.md promises a customer: its own receivers, its own encryption key, and its data to take along.

use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::pushes::{push as send_push, push_request};
use flamelake_testkit::s3_server::{S3Server, TEST_KMS_KEY_ID};
use reqwest::Method;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::second_use::start;
use super::*;
use crate::durability::s3::options as s3_options;

const SECRET: &str = "secret-of-the-hook";

/// Starts a chat that accepts everything, and repeats each request in its answer. Returns its host and port.
async fn start_chat() -> anyhow::Result<String> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let host = listener.local_addr()?.to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"}") && stream.read_buf(&mut request).await.is_ok_and(|count| count > 0) {}
            let request = String::from_utf8_lossy(&request);
            let answer = [request.lines().next(), request.lines().last()].map(Option::unwrap_or_default).join(" ");
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", answer.len());
            stream.write_all(format!("{head}\r\n\r\n{answer}").as_bytes()).await.ok();
        }
    });
    Ok(host)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_customer_sets_receivers_that_no_other_can_reach() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, mut server) = start(folder.path(), &[]).await?;
    let acme = root.with_new_token("acme-people", "acme", "query,write-settings")?;
    let beta = root.with_new_token("beta-people", "beta", "query,write-settings,admin")?;
    let host = start_chat().await?;
    std::fs::write(folder.path().join("url"), format!("http://{host}/{SECRET}\n"))?;
    let set = "receivers set #chat --url-file url --kind leak,Harm";
    acme.expect_refusal(set, "ask the operator to allow")?;
    for tenant in ["acme", "beta"] {
        root.admin(&format!("tenants create {tenant} findings_receiver_hosts={host}"))?;
    }
    beta.expect_refusal("admin tenants set beta findings_receiver_hosts=localhost", "admin")?;
    let mut shown = acme.run(set)?;
    ensure!(shown.contains("harm,leak") && shown.contains("acme-people"), "{shown}");

    ensure!(beta.get("/api/v1/findings/receivers").await?["receivers"] == json!([]));
    for words in ["receivers test #chat", "receivers remove #chat"] {
        beta.expect_refusal(words, "the tenant has no")?;
    }
    beta.expect_refusal("receivers set #chat", "needs a URL")?;
    let routes =
        [(Method::GET, ""), (Method::PUT, "/%23chat"), (Method::DELETE, "/%23chat"), (Method::POST, "/%23chat/test")];
    for (method, path) in routes {
        for tenants in ["acme", "acme|beta"] {
            let request = beta
                .client()
                .with_tenant(tenants)
                .request(method.clone(), &format!("/api/v1/findings/receivers{path}"));
            let status = request.body("{}").send().await?.status();
            ensure!(status == 403, "{method} {path} for {tenants}: {status}");
        }
    }

    shown += &server.log();
    server.kill_and_restart().await?;
    let acme = acme.at(&server.url());
    let answer = acme.run("receivers test #chat --output json")?;
    ensure!(answer.contains("POST /******** HTTP"), "{answer}");
    ensure!(answer.contains("test message from Flamelake for tenant acme"), "{answer}");
    for words in [
        "receivers --output json",
        "receivers list --output csv",
        "findings --test-receivers",
        "receivers remove #chat",
    ] {
        shown += &acme.run(words)?;
    }
    ensure!(!(shown + &server.log()).contains(SECRET));
    ensure!(acme.get("/api/v1/findings/receivers").await?["receivers"] == json!([]));
    Ok(())
}

/// Checks that all objects of `bank` but its catalog have its key, and that no other object has one.
fn check_keys(s3: &S3Server, prefix: &str) -> anyhow::Result<()> {
    let keys = s3.list_keys(prefix)?;
    for folder in ["bank/blocks/", "bank/settings/", "shop/blocks/"] {
        ensure!(keys.iter().any(|key| key.contains(folder)), "no {folder} in {keys:?}");
    }
    // The server keeps deleting segments of its log.
    for key in keys.iter().filter(|key| !key.contains("/log/")) {
        let is_covered = key.contains("/tenants/bank/") && !key.contains("/catalog/");
        let found = s3.read_encryption(key)?;
        ensure!(found == if is_covered { TEST_KMS_KEY_ID } else { "" }, "{key}: {found:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_tenants_key_holds_through_a_crash_and_a_restore() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start_with_kms("a_tenants_key", &folder.path().join("s3"))? else { return Ok(()) };
    let options = s3_options(&s3.endpoint());
    let flags = options.list_flags().into_iter().filter(|flag| flag.contains("storage."));
    let store = flags.map(|flag| format!("--{}", flag.trim_start_matches('-'))).collect::<Vec<_>>().join(" ");
    let mut server = Server::start(options.multitenant().flag("storage.prefix=first")).await?;
    let root = Shell { url: server.url(), token: "none".to_owned(), folder: folder.path().to_owned() };
    root.admin(&format!("tenants create bank s3_sse_type=SSE-KMS s3_sse_kms_key_id={TEST_KMS_KEY_ID}"))?;
    let setting = json!({"setting": {"name": "theme", "value": "dark"}});
    ensure!(server.tenant("bank").json("settings.v1.SettingsService/Set", &setting).await?.0 == 200);
    for tenant in ["bank", "shop"] {
        push_cpu(&server.tenant(tenant), "till", "main 1", now_ns()).await?;
    }
    server.kill_and_restart().await?;
    let root = root.at(&server.url());
    server.flush().await?;
    ensure!(query_cpu_sum(&server.tenant("bank"), "{}", TimeRange::around_now()).await? == 1.0);
    check_keys(&s3, "first/")?;

    root.run(&format!("admin backup {store} --storage.prefix=first --backup.filesystem.dir=backup"))?;
    root.run(&format!("admin restore {store} --storage.prefix=second --backup.filesystem.dir=backup"))?;
    check_keys(&s3, "second/")
}

#[tokio::test]
async fn a_refused_key_stops_only_its_own_tenant_and_loses_nothing() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start_with_kms("a_refused_key", folder.path())? else { return Ok(()) };
    let mut server = Server::start(s3_options(&s3.endpoint()).multitenant().flag("storage.prefix=p")).await?;
    let root = Shell { url: server.url(), token: "none".to_owned(), folder: folder.path().to_owned() };
    root.admin("tenants create bank s3_sse_kms_key_id=no-such-key")?;
    for tenant in ["bank", "shop"] {
        push_cpu(&server.tenant(tenant), "till", "main 1", now_ns()).await?;
    }
    // The rows of the refused key come from a replayed log.
    server.kill_and_restart().await?;
    let root = root.at(&server.url());
    server.flush().await?;
    let is_log_empty = async || Ok(server.metric("flamelake_journal_uncovered_bytes").await? == 0.0);
    wait_until("the log has no rows that wait for blocks", is_log_empty).await?;
    let first_blocks = s3.list_keys("p/tenants/bank/blocks/")?;
    ensure!(!first_blocks.is_empty());

    let push_to = async |tenant| push_cpu(&server.tenant(tenant), "till", "main 1", now_ns()).await;
    let refusal = format!("{:?}", push_to("bank").await);
    ensure!(refusal.contains("encryption key cannot be used"), "{refusal}");
    push_to("shop").await?;
    let is_named = async || {
        let metrics = server.client().get_text("/metrics").await?;
        anyhow::Ok(metrics.contains("flamelake_ingester_flush_failing_tenants{tenant=\"bank\"} 1"))
    };
    wait_until("the metric of the alert names the tenant", is_named).await?;

    root.admin(&format!("tenants set bank s3_sse_kms_key_id={TEST_KMS_KEY_ID}"))?;
    wait_until("pushes are accepted again", async || Ok(push_to("bank").await.is_ok())).await?;
    server.flush().await?;
    let new_blocks: Vec<_> =
        s3.list_keys("p/tenants/bank/blocks/")?.into_iter().filter(|key| !first_blocks.contains(key)).collect();
    ensure!(!new_blocks.is_empty());
    for key in new_blocks {
        ensure!(s3.read_encryption(&key)? == TEST_KMS_KEY_ID, "{key}");
    }
    for tenant in ["bank", "shop"] {
        ensure!(query_cpu_sum(&server.tenant(tenant), "{}", TimeRange::around_now()).await? == 2.0, "{tenant}");
    }
    Ok(())
}

#[tokio::test]
async fn a_customer_takes_its_data_along_and_nothing_of_another() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &[]).await?;
    root.expect_refusal("admin tenants create acme s3_sse_kms_key_id=key", "require storage.backend=s3")?;
    let acme = root.with_new_token("acme-all", "acme", "push,query")?;
    let beta = root.with_new_token("neighbours-token", "neighbour", "push")?;
    let at_ns = now_ns() - 180_000_000_000;
    let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("otel.scope.name", "python")];
    send_push(&acme.client(), &push_request(&labels, vec![(cpu_profile("main 2", at_ns), "")])).await??;
    push_cpu(&acme.client(), "shop", "main 1", at_ns).await?;
    push_cpu(&beta.client(), "neighbours-service", "main 4", at_ns).await?;

    let data = server.data_folder();
    root.run(&format!(
        "admin backup acme --no-alerts --storage.filesystem.dir={} --backup.filesystem.dir=export",
        data.display()
    ))?;
    for file in list_files(&folder.path().join("export"))? {
        let text = format!("{} {}", file.display(), String::from_utf8_lossy(&std::fs::read(&file)?));
        ensure!(!text.contains("neighbour"), "{} names another customer", file.display());
    }
    let mut own = Server::prepare(ServerOptions::new().multitenant())?;
    acme.run(&format!(
        "admin restore acme --storage.filesystem.dir={} --backup.filesystem.dir=export",
        own.data_folder().display()
    ))?;
    own.launch().await?;

    std::fs::write(folder.path().join("password"), &acme.token)?;
    let source = format!("--source {} --source-user acme --source-password-file password", server.url());
    acme.at(&own.url()).run(&format!("import {source} --from 10m --tenant imported"))?;
    for tenant in ["acme", "imported"] {
        for (selector, expected) in [("{}", 3.0), (r#"{"otel.scope.name"="python"}"#, 2.0)] {
            let sum = query_cpu_sum(&own.tenant(tenant), selector, TimeRange::around_now()).await?;
            ensure!(sum == expected, "{tenant} {selector}: {sum}");
        }
    }
    Ok(())
}
