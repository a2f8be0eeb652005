//! A server that stores everything in S3, including its log, needs no local files and keeps acknowledged profiles when it is killed.

use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use flamelake_integration_tests::bad_s3::{FaultyS3Proxy, Quirk};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::pushes::random_stacks;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::EtcdProcess;
use flamelake_testkit::s3_server::{S3Server, TEST_S3_ACCESS_KEY, TEST_S3_BUCKET_NAME, TEST_S3_SECRET_KEY};
use flamelake_testkit::s3_without_create::AlwaysOverwritingS3Proxy;

/// Returns options for a server that stores all its data in the S3 server at `endpoint`.
pub(crate) fn options(endpoint: &str) -> ServerOptions {
    let flags = [
        "storage.backend=s3".to_owned(),
        format!("storage.s3.endpoint={endpoint}"),
        format!("storage.s3.bucket-name={TEST_S3_BUCKET_NAME}"),
        format!("storage.s3.access-key-id={TEST_S3_ACCESS_KEY}"),
        format!("storage.s3.secret-access-key={TEST_S3_SECRET_KEY}"),
        "storage.s3.insecure=true".to_owned(),
        "storage.s3.force-path-style=true".to_owned(),
        // A short flush interval keeps the test fast. The default for a log in a bucket is 250 ms.
        "log.flush-interval=20ms".to_owned(),
    ];
    ServerOptions::new().flags(flags.iter().map(String::as_str))
}

async fn check(server: &Server, pushed: i64) -> anyhow::Result<()> {
    let range = TimeRange::around_now();
    let tree = query_cpu_tree(&server.client(), r#"{service_name="s3"}"#, range).await?;
    let series = query_cpu_sum(&server.client(), r#"{service_name="s3"}"#, range).await?;
    ensure!(tree_total(&tree) == pushed && series == pushed as f64, "{pushed} pushed, series {series}: {tree:#?}");
    Ok(())
}

#[tokio::test]
async fn everything_lies_in_the_bucket() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start("everything_lies_in_the_bucket", folder.path())? else { return Ok(()) };
    let mut server = Server::start(options(&s3.endpoint())).await?;
    let mut pushed = 0;
    for round in 0..6 {
        for number in 0..4 {
            push_cpu(&server.client(), "s3", &format!("main;f{round};g{number} 1"), now_ns()).await?;
            pushed += 1;
        }
        check(&server, pushed).await?;
        match round % 3 {
            0 => drop(server.kill_and_restart().await?),
            1 => server.flush().await?,
            _ => server.restart().await?,
        }
        check(&server, pushed).await?;
    }
    ensure!(!server.data_folder().exists(), "nothing is written to the machine");
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn a_store_that_overwrites_is_refused_or_decided_by_etcd() -> anyhow::Result<()> {
    let who = "a_store_that_overwrites";
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start(who, folder.path())? else { return Ok(()) };
    let Some(etcd) = EtcdProcess::start(who) else { return Ok(()) };
    let proxy = AlwaysOverwritingS3Proxy::start_in_front_of(&s3.endpoint())?;
    let refused = Server::start(options(proxy.endpoint())).await.err().map(|error| error.to_string());
    ensure!(refused.as_ref().is_some_and(|text| text.contains("set log.arbiter: etcd")), "{refused:?}");

    let member = |name: &str| {
        let flags = [
            "log.arbiter=etcd".to_owned(),
            format!("ring.etcd.endpoints={}", etcd.endpoint()),
            format!("ring.instance-id={name}"),
            "ring.instance-addr=127.0.0.1".to_owned(),
        ];
        options(proxy.endpoint()).flags(flags.iter().map(String::as_str))
    };
    let mut one = Server::start(member("one")).await?;
    let mut two = Server::start(member("two")).await?;
    let mut pushed = 0;
    for number in 0..12 {
        let server = if number % 2 == 0 { &one } else { &two };
        push_cpu(&server.client(), "s3", &format!("main;f{number} 1"), now_ns()).await?;
        push_cpu(&server.client(), &format!("other{number}"), "main 1", now_ns()).await?;
        pushed += 1;
        if number % 4 == 3 {
            one.flush().await?;
            check(&two, pushed).await?;
        }
    }
    // The surviving member seals and recovers the log of the killed one. Both steps use puts that etcd arbitrates.
    one.kill()?;
    while let Err(error) = check(&two, pushed).await {
        ensure!(two.logged_errors().is_empty(), "{error:#}\n{:#?}", two.logged_errors());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    one.launch().await?;
    two.kill_and_restart().await?;
    check(&two, pushed).await?;
    push_cpu(&one.client(), "s3", "main;late 1", now_ns()).await?;
    check(&two, pushed + 1).await?;
    Ok(())
}

/// Flushes and merges blocks with default settings, on a store with this quirk. The merged block is large enough to need a multipart
/// upload.
async fn merge_a_large_file(quirk: Quirk) -> anyhow::Result<()> {
    const PART_BYTES: u64 = 5 << 20;
    const FLUSHES: u64 = 16;
    // A multipart upload starts only once a Parquet row group is full, which takes 65,536 rows from several services.
    const STACKS: u64 = 4500;
    let folder = tempfile::tempdir()?;
    let Some(s3) = S3Server::start("merge_a_large_file", folder.path())? else { return Ok(()) };
    let proxy = FaultyS3Proxy::start(&s3.endpoint(), 1).await?;
    proxy.imitate(quirk);
    let mut server = Server::start(options(&proxy.endpoint())).await?;
    let time_ns = now_ns();
    for number in 0..FLUSHES {
        push_cpu(&server.client(), &format!("s{number}"), &random_stacks(number, STACKS), time_ns + number as i64)
            .await?;
        server.flush().await?;
    }
    // Restart the server, because the compactor looks for blocks to merge immediately at startup.
    server.restart().await?;
    wait_until("a merge", async || Ok(server.metric("flamelake_compactor_merges_total").await? > 0.0)).await?;
    let sizes = list_files(folder.path())?.into_iter().filter_map(|file| file.metadata().ok()).map(|it| it.len());
    let largest = sizes.max().unwrap_or_default();
    ensure!(largest > PART_BYTES, "the largest file has {largest} bytes: {}", server.log());
    let sum = query_cpu_sum(&server.client(), "{}", TimeRange::around_now()).await?;
    ensure!(sum == (FLUSHES * STACKS) as f64, "{sum}");
    ensure!(proxy.failed_requests() > 0, "the quirk was never met");
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn a_store_that_refuses_the_checksums_of_parts_needs_no_setting() -> anyhow::Result<()> {
    merge_a_large_file(Quirk::RefusesChecksumsOfParts).await
}

#[tokio::test]
async fn a_store_that_refuses_all_checksums_needs_no_setting() -> anyhow::Result<()> {
    merge_a_large_file(Quirk::RefusesAllChecksums).await
}

#[tokio::test]
async fn a_conflict_that_stores_nothing_is_repeated() -> anyhow::Result<()> {
    merge_a_large_file(Quirk::Conflicts).await
}
