//! Tests restoring an earlier snapshot: after a mistaken delete, from a damaged backup, and into a running installation.

use super::*;

async fn set_theme(client: &Client, value: &str) -> anyhow::Result<()> {
    client
        .json("settings.v1.SettingsService/Set", &json!({"setting": {"name": "theme", "value": value}}))
        .await
        .map(drop)
}

async fn read_theme(client: &Client) -> anyhow::Result<Value> {
    Ok(client.json("settings.v1.SettingsService/Get", &json!({})).await?.1["settings"][0]["value"].clone())
}

fn has_text(root: &Path, text: &str) -> anyhow::Result<bool> {
    Ok(list_files(root)?
        .into_iter()
        .filter_map(|file| fs::read_to_string(file).ok())
        .any(|content| content.contains(text)))
}

#[tokio::test]
async fn a_backup_does_not_follow_a_delete_of_most_profiles_unasked() -> anyhow::Result<()> {
    let server = Server::start(options().flag("compactor.compaction-interval=1h")).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for value in [1, 2, 4] {
        push(&server, "t", "shop", value).await?;
    }
    run("backup", &storage, &backup).await?;
    delete_now(&server.tenant("t"), "{}").await?;
    // The backup must notice that the old profiles are gone, even though the tenant now has more profiles than before.
    for value in 10..14 {
        push(&server, "t", "cart", value).await?;
    }
    expect_refusal("backup", &storage, &backup, "would drop 3 of the 3 profiles").await?;
    ensure!(fs::read_to_string(server.data_folder().join("last-backup.json"))?.contains(r#""failed_at_ms":1"#));
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 7);
    run("backup --replace", &storage, &backup).await?;
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 46);
    ensure!(list_times(&backup).await?.len() == 1 && !has_text(&to.path().join("tenants"), "shop")?);
    ensure!(!has_text(&to.path().join("objects/t"), r#"service_name\":\"shop"#)?);
    // A snapshot is kept until the next newer snapshot is older than the `--keep` duration.
    for (keep, snapshots) in [("7d", 2), ("7d", 3), ("1ms", 2), ("0", 1)] {
        run(&format!("backup --keep {keep}"), &storage, &backup).await?;
        ensure!(list_times(&backup).await?.len() == snapshots, "{keep}");
    }
    Ok(())
}

#[tokio::test]
async fn an_earlier_snapshot_is_restored_with_later_deletes_unless_they_are_undone() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let tenant = server.tenant("t");
    for (service, value) in [("shop", 1), ("secret", 10), ("cart", 100)] {
        push(&server, "t", service, value).await?;
    }
    set_theme(&tenant, "dark").await?;
    let document = "tenants/t/adhoc/notes";
    let plain = server.data_folder().join("tenants/t/adhoc");
    fs::create_dir_all(&plain)?;
    fs::write(server.data_folder().join(document), "first draft")?;
    run("backup --keep 7d", &storage, &backup).await?;
    let right = delete_now(&tenant, r#"{service_name="secret"}"#).await?;
    let wrong = delete_now(&tenant, r#"{service_name="cart"}"#).await?;
    push(&server, "t", "cart", 1000).await?;
    set_theme(&tenant, "light").await?;
    fs::write(server.data_folder().join(document), "the second draft")?;
    run("backup --keep 7d", &storage, &backup).await?;
    fs::remove_dir_all(&plain)?;
    ensure!(run("backup", &storage, &backup).await?.contains("--keep 0 removes them"));
    let [first, second, _] = list_times(&backup).await?[..] else { anyhow::bail!("three snapshots") };
    for check in ["catalog verify t", "blocks verify t"] {
        run(check, &backup, &Vec::new()).await?;
    }

    let expected = [
        ("restore".to_owned(), 1001, "light", None),
        (format!("restore --at {second}"), 1001, "light", Some("the second draft")),
        (format!("restore --at {first}"), 1, "dark", Some("first draft")),
        (format!("restore --undo {wrong}"), 101, "dark", Some("first draft")),
    ];
    for (words, sum, theme, notes) in expected {
        let mut copy = restore_and_start(&words, &backup, options()).await?;
        ensure!(
            (total(&copy.tenant("t")).await?, read_theme(&copy.tenant("t")).await?) == (sum, json!(theme)),
            "{words}"
        );
        ensure!(fs::read_to_string(copy.data_folder().join(document)).ok().as_deref() == notes, "{words}");
        // Neither a later push nor a lost catalog changes what the deletes have removed.
        push(&copy, "t", "secret", 20_000).await?;
        ensure!(wait_for_receipt(&copy.tenant("t"), &right).await?["profiles"] == 1, "{words}");
        ensure!(copy.logged_errors().is_empty(), "{words}: {:?}", copy.logged_errors());
        copy.stop().await?;
        fs::remove_dir_all(copy.data_folder().join("tenants/t/catalog"))?;
        copy.launch().await?;
        ensure!(total(&copy.tenant("t")).await? == sum + 20_000, "{words}");
    }
    let empty = tempfile::tempdir()?;
    for (words, why) in [
        (format!("restore --at {}", first - 2000), "the oldest snapshot is from"),
        (format!("restore --at {second} --undo {wrong}"), "choose an earlier snapshot"),
        ("restore --undo yesterday".to_owned(), "expected the id of a delete"),
    ] {
        expect_refusal(&words, &folder(empty.path()), &backup, why).await?;
    }

    // A storage that was restored to an earlier state can write its next snapshot to the same backup.
    let copy = restore_and_start(&format!("restore --undo {wrong}"), &backup, options()).await?;
    run("backup --keep 0", &folder(&copy.data_folder()), &backup).await?;
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 101);
    ensure!(list_times(&backup).await?.len() == 1 && !has_text(to.path(), "second draft")?);
    Ok(())
}

#[tokio::test]
async fn damage_in_a_backup_is_repaired_or_reported() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let record = json!({"limits": {"retention_period": "400d"}}).to_string();
    reqwest::Client::new()
        .put(format!("{}/api/v1/admin/tenants/t", server.url()))
        .body(record)
        .send()
        .await?
        .error_for_status()?;
    push(&server, "t", "shop", 3).await?;
    set_theme(&server.tenant("t"), "dark").await?;
    run("backup", &storage, &backup).await?;
    // Every backup run reads the tenant and token records, so it notices damage there. Silent damage to other files is found only with
    // `--verify`.
    for (name, words) in
        [("/admin/changes/", "backup"), ("/settings/", "backup --verify"), ("samples.parquet", "backup --verify")]
    {
        flip_a_bit(to.path(), |file| file.contains(name))?;
        expect_refusal("restore", &folder(tempfile::tempdir()?.path()), &backup, "checksum differs").await?;
        run(words, &storage, &backup).await?;
        let copy = restore_and_start("restore", &backup, options()).await?;
        ensure!(
            (total(&copy.tenant("t")).await?, read_theme(&copy.tenant("t")).await?) == (3, json!("dark")),
            "{name}"
        );
    }

    run("backup --keep 7d", &storage, &backup).await?;
    let times = list_times(&backup).await?;
    let newest = list_files(&to.path().join("snapshots"))?.into_iter().max().context("a manifest")?;
    flip_a_bit(to.path(), |file| Path::new(file) == newest)?;
    expect_refusal("restore", &folder(tempfile::tempdir()?.path()), &backup, "choose an earlier snapshot").await?;
    ensure!(
        total(&restore_and_start(&format!("restore --at {}", times[0]), &backup, options()).await?.tenant("t")).await?
            == 3
    );
    expect_refusal("backup --keep 7d", &storage, &backup, "remove it with --replace").await?;
    run("backup --replace", &storage, &backup).await?;

    flip_a_bit(&server.data_folder(), |file| file.contains("/admin/changes/"))?;
    expect_refusal("backup --replace", &storage, &backup, "tenants and tokens cannot be read").await
}

#[tokio::test]
async fn backups_at_the_same_time_take_turns() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for round in 1..=3 {
        for tenant in ["a", "b", "c"] {
            push(&server, tenant, "shop", 1).await?;
        }
        futures::future::try_join_all((0..3).map(|_| run("backup", &storage, &backup))).await?;
        ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("b")).await? == round);
    }
    Ok(())
}

#[tokio::test]
async fn a_tenant_that_the_storage_has_lost_stays_in_the_backup() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for tenant in ["lost", "kept"] {
        push(&server, tenant, "shop", 5).await?;
    }
    server.stop().await?;
    run("backup", &storage, &backup).await?;
    fs::remove_dir_all(server.data_folder().join("tenants/lost"))?;
    ensure!(run("backup", &storage, &backup).await?.contains("its last backup is kept"));
    run("backup kept", &storage, &backup).await?;
    let other = Server::start(options()).await?;
    push(&other, "kept", "shop", 6).await?;
    run("backup kept --replace", &folder(&other.data_folder()), &backup).await?;
    run("restore lost", &storage, &backup).await?;
    server.launch().await?;
    ensure!(total(&server.tenant("lost")).await? == 5);
    run("backup lost", &storage, &backup).await.map(drop)
}

#[tokio::test]
async fn an_interrupted_restore_beside_a_server_continues_and_counts_each_row_once() -> anyhow::Result<()> {
    let server = Server::start(options().flag("compactor.compaction-interval=1h")).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for value in [1, 10, 100] {
        push(&server, "t", "shop", value).await?;
        push(&server, "t", "cart", 1000 * value).await?;
        server.flush().await?;
    }
    run("backup", &storage, &backup).await?;
    let id = delete_now(&server.tenant("t"), r#"{service_name="shop"}"#).await?;
    let undo = format!("restore t --undo {id}");
    // These faults kill the restore while it writes a block's tables, between `block.json` and the catalog commit, and after a commit.
    for fault in ["put samples.parquet abort-after", "put block.json abort-after", "create /catalog/ abort-after"] {
        ensure!(run(&undo, &with_fault(&storage, fault), &backup).await.is_err(), "{fault}");
    }
    for _ in 0..2 {
        run(&undo, &storage, &backup).await?;
        ensure!(total(&server.tenant("t")).await? == 111_111);
    }
    ensure!(server.tenant("t").get_text(&format!("/api/v1/delete/{id}")).await?.contains("undone_at_ms"));
    wait_for_receipt(&server.tenant("t"), &id).await?;

    // Delete the restored profiles again without taking a backup in between. This second delete can be undone too.
    let again = delete_now(&server.tenant("t"), r#"{service_name=~"shop|cart"}"#).await?;
    run(&format!("restore t --undo {again}"), &storage, &backup).await?;
    ensure!(
        total(&server.tenant("t")).await? == 111_111 && server.logged_errors().is_empty(),
        "{:?}",
        server.logged_errors()
    );
    run("backup", &storage, &backup).await?;
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 111_111);
    Ok(())
}

#[tokio::test]
async fn a_cluster_on_minio_gets_yesterdays_tenant_back_under_load() -> anyhow::Result<()> {
    let who = "a_cluster_on_minio_gets_yesterdays_tenant_back";
    let Some(minio) = TestObjectStore::start(who, ObjectStoreKind::Minio) else { return Ok(()) };
    let quick = [
        "ingester.flush-interval=2s",
        "compactor.blocks-per-merge-max=2",
        "catalog.delete-delay=10s",
        "log.flush-interval=100ms",
    ];
    let Some(mut cluster) = Cluster::prepare(who, options().flags(quick))? else { return Ok(()) };
    for name in ["a", "b"] {
        cluster.add_with_flags(name, "all", &minio.flamelake_storage_flags().collect::<Vec<_>>()).await?;
    }
    let clients = |tenant: &str| ["a", "b"].map(|name| cluster.client(name).with_tenant(tenant));
    let to = tempfile::tempdir()?;
    let [acme, other_front] = clients("acme");
    let storage = bucket(&minio);
    let backup = folder(to.path());
    let pushers = BackgroundPushers::start_on(&clients("neighbour"), 0);
    wait_until("a push of the neighbour", async || Ok(pushers.ledger().acknowledged_count() > 0)).await?;
    let is_restored = std::cell::Cell::new(false);
    let query_neighbour = async {
        while !is_restored.get() {
            for client in clients("neighbour") {
                pushers.ledger().verify_once(&client).await?;
            }
            // New profiles are acknowledged only once per log write, so more frequent queries would mostly repeat the same check.
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        anyhow::Ok(())
    };
    let story = async {
        for (service, value) in [("shop", 1), ("cart", 10), ("old", 100)] {
            push_cpu(&acme, service, &format!("main {value}"), now_ns()).await?;
        }
        run("backup --keep 7d", &storage, &backup).await?;
        let wrong = delete_now(&acme, r#"{service_name!="old"}"#).await?;
        push_cpu(&other_front, "shop", "main 1000", now_ns()).await?;
        run("backup --keep 7d", &storage, &backup).await?;
        let unchanged = run("restore acme", &storage, &backup).await?;
        ensure!(unchanged.contains("expected: 2, found: 2") && total(&acme).await? == 1100, "{unchanged}");
        run(&format!("restore acme --undo {wrong} --as yesterday"), &storage, &backup).await?;
        run(&format!("restore acme --undo {wrong}"), &storage, &backup).await?;
        for (tenant, sum) in [("acme", 1111), ("yesterday", 111)] {
            for client in clients(tenant) {
                ensure!(total(&client).await? == sum, "{tenant}");
            }
        }
        run("backup --keep 7d", &storage, &backup).await?;
        is_restored.set(true);
        anyhow::Ok(())
    };
    futures::try_join!(query_neighbour, story)?;
    let ledger = pushers.stop().await?;
    ensure!(ledger.acknowledged_count() == ledger.sent_count(), "a push of the neighbour has failed");
    cluster.expect_no_repairs()
}
