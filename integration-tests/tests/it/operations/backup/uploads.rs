//! A restore brings back each upload and setting of a tenant, whatever the tenant has added since.

use anyhow::ensure;
use flamelake_integration_tests::Server;
use serde_json::json;

use super::{erase, flip_a_bit, folder, manage, options, push, run};
use crate::operations::size_limit::upload;

/// Tests run in the folder of their package.
const BUNDLE: &str = "testdata/bundle";

/// Gives the tenant `acme` a source map, an ad hoc profile and a setting.
async fn add_documents(server: &Server, version: &str) -> anyhow::Result<()> {
    let mut command = flamelake_integration_tests::server::flamelake_command()?;
    command.args(["debuginfo", "upload", BUNDLE, "--service", "shop", "--service-version", version]);
    let output = command.args(["--tenant", "acme", "--url", &server.url()]).output()?;
    ensure!(output.status.success(), "{output:?}");
    ensure!(upload(&server.tenant("acme"), 1).await?.0 == 200);
    let setting = json!({"setting": {"name": version, "value": "yes"}});
    ensure!(server.tenant("acme").json("settings.v1.SettingsService/Set", &setting).await?.0 == 200);
    Ok(())
}

#[tokio::test]
async fn newer_uploads_and_settings_do_not_hide_those_of_the_snapshot() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    manage(&server, "create acme").await?;
    push(&server, "acme", "shop", 1).await?;
    add_documents(&server, "last-week").await?;
    run("backup --keep 7d", &storage, &folder(to.path())).await?;
    erase(&server, "acme").await?;
    manage(&server, "create acme").await?;
    add_documents(&server, "today").await?;

    let printed = run("restore acme", &storage, &folder(to.path())).await?;
    ensure!(printed.contains("source maps expected: 2, found: 2"), "{printed}");
    for (method, list) in [
        ("debuginfo.v1alpha1.DebuginfoService/ListDebuginfo", "object"),
        ("adhocprofiles.v1.AdHocProfileService/List", "profiles"),
        ("settings.v1.SettingsService/Get", "settings"),
    ] {
        let (_, answer) = server.tenant("acme").json(method, &json!({})).await?;
        ensure!(answer[list].as_array().map(Vec::len) == Some(2), "{method}: {answer}");
    }

    // A damaged upload does not count as found, so it is copied again.
    let restored =
        std::fs::read_dir(to.path().join("tenants/acme/debuginfo"))?.flatten().map(|entry| entry.file_name());
    for id in restored {
        let table = server.data_folder().join("tenants/acme/debuginfo").join(&id).join("symbols.parquet");
        let intact = std::fs::read(&table)?;
        flip_a_bit(&server.data_folder(), |path| path == table.to_string_lossy())?;
        run("restore acme", &storage, &folder(to.path())).await?;
        ensure!(std::fs::read(&table)? == intact, "the symbols are still damaged");
    }
    Ok(())
}
