//! Tests that the data which one customer stores does not affect another tenant's access or results (docs/design/admin.md#tokens).

use super::second_use::start;
use super::*;
use crate::durability::old_stores::unpack_store;

#[tokio::test]
async fn the_hash_of_another_tenants_name_does_not_lock_it_out() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let other = "globex-corporation-in-production-eu";
    let (root, _server) = start(folder.path(), &[]).await?;
    let boss = root.with_new_token("boss", "acme", "admin")?;
    let agent = root.with_new_token("agent", other, "push")?.client().with_tenant(other);
    std::fs::write(folder.path().join("secret"), other)?;
    boss.admin("tokens create ci --for acme --right push --from-file secret")?;
    push_cpu(&agent, "shop", "main 1", now_ns()).await?;
    boss.admin("tokens revoke ci")?;
    push_cpu(&agent, "shop", "main 1", now_ns()).await
}

#[tokio::test]
async fn such_a_hash_from_an_earlier_release_does_not_lock_it_out_either() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let other = "team-c-in-production";
    let (root, options) = prepare(folder.path())?;
    let mut server = Server::prepare(options)?;
    unpack_store("0.3.0", &server)?;
    server.launch().await?;
    let root = root.at(&server.url());
    ensure!(root.run("admin tokens list --tenant team-a")?.contains("shadow"));
    root.admin(&format!("tenants create {other}"))?;
    let agent = root.with_new_token("agent", other, "push")?.client().with_tenant(other);
    push_cpu(&agent, "shop", "main 1", now_ns()).await
}

#[tokio::test]
async fn customers_have_their_own_names_for_tokens() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    let acme = root.with_new_token("acme-boss", "acme", "admin")?;
    let globex = root.with_new_token("globex-boss", "globex", "admin")?;
    let acme_ci = acme.with_new_token("ci", "acme", "query")?;
    let globex_ci = globex.with_new_token("ci", "globex", "query")?;
    globex_ci.total().await?;
    let last_use =
        |boss: &Shell| anyhow::Ok(find(&boss.admin("tokens list")?, "name", "ci")["last_used_at_ms"].clone());
    wait_until("the use", async || Ok(last_use(&globex)?.is_number())).await?;
    ensure!(last_use(&acme)?.is_null(), "acme sees the use of globex's token");

    root.expect_refusal("admin tokens revoke ci", "add --for")?;
    root.admin("tokens revoke ci --for acme")?;
    ensure!(acme_ci.total().await.is_err() && globex_ci.total().await.is_ok());
    root.with_new_token("ci", "initech", "push").map(drop)
}

#[tokio::test]
async fn a_customer_cannot_sign_as_the_operator() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, _server) = start(folder.path(), &[]).await?;
    let namesake = root.with_new_token("acme-boss", "acme", "admin")?.with_new_token("root", "acme", "admin")?;
    namesake.admin("tokens revoke acme-boss")?;
    let changes = root.admin("changes")?.to_string();
    ensure!(
        changes.contains(r#""root at 127.0.0.1""#) && changes.contains(r#""tenant acme: root at 127.0.0.1""#),
        "{changes}"
    );
    Ok(())
}

#[tokio::test]
async fn a_customer_cannot_fill_the_directory() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, server) = start(folder.path(), &[]).await?;
    let boss = root.with_new_token("boss", "acme", "admin")?;
    let mut statuses = Vec::new();
    for renewal in 0..110 {
        let expiry_ms = now_ns() / 1_000_000 + 86_400_000 + renewal;
        let token = json!({"tenants": ["acme"], "rights": ["push"], "expires_at_ms": expiry_ms});
        statuses.push(boss.put("tokens/ci", token).await?.0);
    }
    // The first request creates the token and the next 100 change it. Further changes exceed the limit.
    ensure!(statuses == [vec![200; 101], vec![429; 9]].concat(), "{statuses:?}");
    ensure!(list_files(&server.data_folder().join("admin/changes"))?.len() <= 103);
    Ok(())
}
