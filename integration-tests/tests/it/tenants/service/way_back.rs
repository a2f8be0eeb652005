//! Tests how a restore treats tenants, tokens and billed usage (docs/design/backup.md#restoring).

use flamelake_integration_tests::faults::copy_folder;

use super::second_use::start;
use super::*;
use crate::operations::backup::{self, StorageSettings, expect_refusal, folder, list_times};

async fn push_some(holder: &Shell, count: i64) -> anyhow::Result<()> {
    for number in 0..count {
        push_cpu(&holder.client(), "shop", "main 1", now_ns() - number * 1_000_000).await?;
    }
    Ok(())
}

fn billed(root: &Shell, tenant: &str) -> anyhow::Result<u64> {
    let rows = root.admin(&format!("usage --tenant {tenant}"))?;
    Ok(rows.as_array().into_iter().flatten().filter_map(|row| row["profiles"].as_u64()).sum())
}

fn retention_days(root: &Shell, tenant: &str) -> anyhow::Result<u64> {
    Ok(root.admin(&format!("tenants show {tenant}"))?["retention_seconds"].as_u64().context("a retention")? / 86_400)
}

/// Restores into a new storage, and starts a server with the same operator on it.
async fn restore(root: &Shell, words: &str, backup: &StorageSettings) -> anyhow::Result<(Shell, Server, String)> {
    let tokens = format!("auth.tokens-file={}", root.folder.join("tokens").display());
    let mut server =
        Server::prepare(ServerOptions::new().multitenant().flags([&tokens, "compactor.cleanup-interval=200ms"]))?;
    let output = backup::run(words, &folder(&server.data_folder()), backup).await?;
    server.launch().await?;
    Ok((root.at(&server.url()), server, output))
}

#[tokio::test]
async fn a_restore_applies_later_revocations_and_removals_unless_they_are_undone() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let (root, server) = start(home.path(), &[]).await?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    root.admin("tenants create acme retention_period=400d")?;
    let [leaked, gone, paused] = [("leaked", "acme"), ("gone", "gone"), ("paused", "paused")]
        .map(|(name, tenant)| root.with_new_token(name, tenant, "push,query"));
    let holders = [leaked?, gone?, paused?];
    for holder in &holders {
        push_some(holder, 2).await?;
    }
    backup::run("backup --keep 7d", &storage, &backup).await?;
    for words in ["tokens revoke leaked", "tenants set acme retention_period=4d", "tenants remove paused --yes"] {
        root.admin(words)?;
    }
    root.erase("gone")?;
    root.admin("tenants create gone")?;
    let heir = root.with_new_token("heir", "gone", "push,query")?;
    // `--keep 0` would drop the older snapshots of the other tenants, so run it on a copy of the backup.
    let short = tempfile::tempdir()?;
    copy_folder(to.path(), short.path())?;
    let why = "gone: this run would drop 2 of the 2 profiles";
    expect_refusal("backup --keep 0", &storage, &folder(short.path()), why).await?;
    backup::run("backup --keep 7d", &storage, &backup).await?;
    let at = format!("restore --at {}", list_times(&backup).await?[0]);

    let (copy, _server, output) = restore(&root, &at, &backup).await?;
    ensure!(
        output.contains("the backup contains no changes after") && retention_days(&copy, "acme")? == 400,
        "{output}"
    );
    for holder in holders.iter().chain([&heir]) {
        ensure!(holder.at(&copy.url).total().await.is_err(), "{output}");
    }
    ensure!(copy.with_new_token("second-heir", "gone", "query")?.total().await? == 0);
    ensure!(copy.run("admin changes")?.contains("revoke"), "the audit trail is that of the newest snapshot");

    let undo = "--undo token:leaked --undo tenant:gone --undo token:gone --undo tenant:paused";
    let (copy, restored, _) = restore(&root, &format!("{at} {undo}"), &backup).await?;
    for holder in &holders {
        ensure!(holder.at(&copy.url).total().await? == 2);
    }
    ensure!(heir.at(&copy.url).total().await.is_err() && billed(&copy, "gone")? == 2);
    backup::run("backup", &folder(&restored.data_folder()), &backup).await?;
    expect_refusal("backup", &storage, &backup, "changes differs from the backup's").await
}

#[tokio::test]
async fn another_installation_does_not_reach_the_backup() -> anyhow::Result<()> {
    let [home, other_home, to] = [(); 3].map(|()| tempfile::tempdir());
    let home = home?;
    let other_home = other_home?;
    let to = to?;
    let (root, production) = start(home.path(), &[]).await?;
    let (tester, staging) = start(other_home.path(), &[]).await?;
    let storage = folder(&production.data_folder());
    let backup = folder(to.path());
    let leaked = root.with_new_token("leaked", "acme", "push,query")?;
    push_some(&leaked, 1).await?;
    backup::run("backup", &storage, &backup).await?;
    for name in ["one", "two"] {
        push_some(&tester.with_new_token(name, name, "push")?, 1).await?;
    }
    for words in ["backup", "backup one"] {
        expect_refusal(words, &folder(&staging.data_folder()), &backup, "another installation").await?;
    }
    root.admin("tokens revoke leaked")?;
    backup::run("backup", &storage, &backup).await?;
    let (copy, _server, _) = restore(&root, "restore", &backup).await?;
    ensure!(leaked.at(&copy.url).total().await.is_err() && !copy.run("admin tokens list")?.contains("two"));
    Ok(())
}

#[tokio::test]
async fn a_removed_tenant_returns_to_a_running_server_with_its_limits_and_is_billed_once() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let (root, server) = start(home.path(), &[]).await?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for tenant in ["acme", "reused"] {
        root.admin(&format!("tenants create {tenant} retention_period=400d"))?;
        push_some(&root.with_new_token(tenant, tenant, "push")?, 10).await?;
    }
    backup::run("backup acme reused", &storage, &backup).await?;
    let (copy, _server, _) = restore(&root, "restore", &backup).await?;
    ensure!((retention_days(&copy, "acme")?, billed(&copy, "acme")?) == (400, 0));

    for tenant in ["acme", "reused"] {
        root.erase(tenant)?;
    }
    root.admin("tenants create reused")?;
    let heir = root.with_new_token("heir", "reused", "push,query")?;
    expect_refusal("restore reused", &storage, &backup, "its name has new tokens").await?;
    push_some(&heir, 1).await?;
    expect_refusal("restore reused --undo tenant:reused", &storage, &backup, "already has data").await?;
    for _ in 0..2 {
        futures::try_join!(
            backup::run("restore acme", &storage, &backup),
            backup::run("restore reused --as first", &storage, &backup)
        )?;
    }
    for (tenant, bill) in [("acme", 10), ("first", 0)] {
        let holder = root.with_new_token(&format!("{tenant}-2"), tenant, "push,query")?;
        ensure!(
            (holder.total().await?, retention_days(&root, tenant)?, billed(&root, tenant)?) == (10, 400, bill),
            "{tenant}"
        );
        push_cpu(&holder.client(), "shop", "main 5", now_ns()).await?;
        ensure!((holder.total().await?, billed(&root, tenant)?) == (15, bill + 1), "{tenant}");
    }
    ensure!(heir.total().await? == 1 && server.logged_errors().is_empty(), "{:?}", server.logged_errors());
    // The backup must also drop the erased tenant that was named `reused`. That is the last copy of its profiles, so the command requires
    // `--replace`.
    expect_refusal("backup acme", &storage, &backup, "reused: this run would drop 10 of the 10 profiles").await?;
    backup::run("backup acme --replace", &storage, &backup).await.map(drop)
}

#[tokio::test]
async fn during_the_grace_period_a_restore_advises_to_resume() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let (root, server) = start(home.path(), &[]).await?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    push_some(&root.with_new_token("agent", "acme", "push")?, 1).await?;
    backup::run("backup", &storage, &backup).await?;
    root.admin("tenants remove acme --yes")?;
    expect_refusal("restore acme", &storage, &backup, "flamelake admin tenants resume acme").await?;
    ensure!(backup::run("restore acme --as copy", &storage, &backup).await?.contains("tenants resume acme"));
    Ok(())
}

#[tokio::test]
async fn a_delete_in_a_later_life_applies_to_the_snapshots_of_the_earlier_one() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let (root, server) = start(home.path(), &crate::operations::delete::FLAGS).await?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let agent = root.with_new_token("agent", "acme", "push")?;
    push_cpu(&agent.client(), "shop", "main 1", now_ns()).await?;
    push_cpu(&agent.client(), "secret", "main 1000", now_ns()).await?;
    backup::run("backup --keep 7d", &storage, &backup).await?;
    root.erase("acme")?;
    backup::run("restore acme", &storage, &backup).await?;
    let officer = root.with_new_token("officer", "acme", "delete,query")?;
    crate::operations::delete::delete(&officer.client(), r#"{service_name="secret"}"#).await?;
    backup::run("backup --keep 7d", &storage, &backup).await?;
    ensure!(backup::run("snapshots", &Vec::new(), &backup).await?.contains("life 0 with --at"));

    // Restore twice: into the live storage, which contains the delete, and into an empty one, where the delete is known only from the newer
    // snapshot.
    let words = format!("restore acme --at {} --as old", list_times(&backup).await?[0]);
    let output = backup::run(&words, &storage, &backup).await?;
    ensure!(output.contains("this is life 0") && output.contains("life 1 with --at"), "{output}");
    let (copy, _server, _) = restore(&root, &words, &backup).await?;
    for operator in [root, copy] {
        ensure!(operator.with_new_token("reader", "old", "query")?.total().await? == 1);
    }
    Ok(())
}

#[tokio::test]
async fn an_earlier_snapshot_keeps_a_later_suspension_and_a_later_tenants_retention() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let (root, server) = start(home.path(), &[]).await?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    push_some(&root.with_new_token("acme", "acme", "push")?, 1).await?;
    backup::run("backup --keep 7d", &storage, &backup).await?;
    root.admin("tenants suspend acme")?;
    root.admin("tenants create newer retention_period=400d")?;
    push_some(&root.with_new_token("newer", "newer", "push")?, 2).await?;
    backup::run("backup --keep 7d", &storage, &backup).await?;

    let at = format!("restore --at {}", list_times(&backup).await?[0]);
    let (copy, restored, output) = restore(&root, &at, &backup).await?;
    ensure!(
        output.contains("suspended") && output.contains("newer: the tenant was created after the snapshot"),
        "{output}"
    );
    ensure!(copy.admin("tenants show acme")?["state"] == "suspended" && retention_days(&copy, "newer")? == 400);
    backup::run("restore newer", &folder(&restored.data_folder()), &backup).await?;
    ensure!(copy.with_new_token("reader", "newer", "query")?.total().await? == 2);
    Ok(())
}
