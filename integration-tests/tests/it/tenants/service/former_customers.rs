//! Tests what an erased tenant leaves behind, and what the logs and errors say about customers and to them.

use std::path::Path;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Server, wait_until};

use super::{Shell, find, prepare, push};

/// Adds a line to the tokens file, and returns a shell with its token. The server knows the token after its next start.
fn add_line(root: &Shell, folder: &Path, tenants: &str) -> anyhow::Result<Shell> {
    let text = root.run(&format!("token --for {tenants} --right push,query,delete --name line"))?;
    let (token, line) = text.split_once('\n').context("two lines")?;
    std::fs::write(folder.join("tokens"), std::fs::read_to_string(folder.join("tokens"))? + "\n" + line)?;
    Ok(Shell { token: token.to_owned(), ..root.clone() })
}

#[tokio::test]
async fn lines_of_an_erased_tenant_do_not_reach_the_next_customer() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let [own, shared, pattern, platform] =
        ["acme", "acme,shop", "~acme*", "~*"].map(|tenants| add_line(&root, folder.path(), tenants));
    let mut server = Server::start(options).await?;
    let url = server.url();
    let (root, shared) = (root.at(&url), shared?.at(&url));
    for words in ["create acme", "create shop", "remove acme --grace 0s --yes --wait", "create acme"] {
        root.admin(&format!("tenants {words}"))?;
    }
    let next = add_line(&root, folder.path(), "acme")?;
    server.kill_and_restart().await?;

    next.run(&push(0, "new"))?;
    for former in [own?.at(&url), shared.clone(), pattern?.at(&url)] {
        for words in ["top new".to_owned(), push(1, "new")] {
            former.expect_refusal(&format!("{words} --tenant acme"), "an earlier tenant named acme")?;
        }
        ensure!(!former.run("top new").is_ok_and(|text| text.contains("secret_work")));
    }
    shared.run(&format!("{} --tenant shop", push(2, "cart")))?;
    ensure!(platform?.at(&url).run("top new --tenant acme")?.contains("secret_work"));
    Ok(())
}

#[tokio::test]
async fn the_changes_keep_no_title_limit_or_token_of_an_erased_tenant() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let mut server = Server::start(options).await?;
    let root = root.at(&server.url());
    root.admin("tenants create acme --title Hidden-Ltd findings_ignored_services=hidden-service")?;
    root.admin("tenants create shop --title Shop-Ltd")?;
    let shop = root.with_new_token("shop-agents", "shop", "push")?;
    let customer = root.with_new_token("hidden-boss", "acme", "admin")?;
    customer.with_new_token("hidden-ci", "acme", "push")?;
    customer.admin("tokens revoke hidden-ci")?;
    root.admin("tenants remove acme --grace 0s --yes --wait")?;

    let files = list_files(&server.data_folder().join("admin/changes"))?;
    let stored = files.iter().map(std::fs::read_to_string).collect::<Result<String, _>>()?;
    ensure!(!stored.to_lowercase().contains("hidden"), "{stored}");
    server.kill_and_restart().await?;
    let changes = root.run("admin changes")?;
    ensure!(
        ["tenant acme: create", "token shop-agents: create"].iter().all(|part| changes.contains(part)),
        "{changes}"
    );
    ensure!(root.admin("tenants show shop")?["title"] == "Shop-Ltd");
    shop.run(&push(0, "cart")).map(drop)
}

#[tokio::test]
async fn an_audit_line_tells_tokens_of_one_name_apart() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let server = Server::start(options).await?;
    let root = root.at(&server.url());
    root.admin("tenants create acme")?;
    let namesake = root.with_new_token("boss", "acme", "admin")?.with_new_token("root", "acme", "delete")?;
    namesake.client().json("api/v1/delete", &serde_json::json!({"selector": "{service_name=\"a\"}"})).await?;

    let id = find(&root.admin("tokens list")?, "source", "file")["id"].as_str().context("an id")?.to_owned();
    let log = server.log();
    let find_line = |path: &str| log.lines().find(|line| line.contains("audit=request") && line.contains(path));
    let (operator, customer) = find_line("/tenants/acme").zip(find_line("/api/v1/delete")).context("two lines")?;
    ensure!(operator.contains("token_source=file") && operator.contains(&id), "{operator}");
    ensure!(customer.contains("token_source=customer") && !customer.contains(&id), "{customer}");
    Ok(())
}

#[tokio::test]
async fn a_customer_gets_an_id_and_the_log_has_the_details() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let server = Server::start(options.flag("testing.storage-faults=any tenants/acme/ fail")).await?;
    let root = root.at(&server.url());
    root.admin("tenants create acme")?;
    let customer = root.with_new_token("people", "acme", "query")?;

    let error = customer.run("query labels service_name").err().context("the query needs the catalog")?.to_string();
    ensure!(!error.contains("tenants/acme"), "{error}");
    let id = error.split_once("error_id=").and_then(|(_, rest)| rest.get(..16)).with_context(|| error.clone())?;
    let has_details = |line: &str| line.contains(id) && line.contains("tenants/acme/");
    wait_until("the details", async || Ok(server.log().lines().any(has_details))).await
}
