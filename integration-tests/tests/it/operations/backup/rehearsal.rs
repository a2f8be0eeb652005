//! A team practises a restore beside its running cluster, with the configuration of its servers. Its object store has a private CA.

use anyhow::ensure;
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{ServerOptions, now_ns, push_cpu};
use flamelake_testkit::certificates::TestCertificateAuthority;

use super::{StorageSettings, expect_refusal, run};

#[tokio::test]
async fn a_restore_is_rehearsed_beside_the_running_cluster() -> anyhow::Result<()> {
    let Some(authority) = TestCertificateAuthority::new("a_restore_is_rehearsed") else { return Ok(()) };
    let options = ServerOptions::new().flag("storage.prefix=live");
    let Some(mut cluster) = Cluster::prepare_with_tls("a_restore_is_rehearsed", options, &authority)? else {
        return Ok(());
    };
    cluster.add("all-0", "all").await?;
    push_cpu(&cluster.client("all-0"), "shop", "main;work 1", now_ns()).await?;
    let flags = cluster.flags();
    let shared = flags.iter().filter(|flag| flag.starts_with("storage.") || flag.starts_with("ring.etcd."));
    let storage = |prefix: &str| -> StorageSettings {
        let others = shared.clone().filter(|flag| !flag.starts_with("storage.prefix=")).cloned();
        others.chain([format!("storage.prefix={prefix}")]).collect()
    };
    let mut backup = storage("backup");
    backup.retain(|flag| flag.starts_with("storage.") && !flag.contains("tls-ca-path"));

    expect_refusal("snapshots", &Vec::new(), &backup, "set --backup.s3.tls-ca-path").await?;
    run("backup", &storage("live"), &backup).await?;
    expect_refusal("restore", &storage("live"), &backup, "all-0 is still running and uses this storage").await?;
    let restored = run("restore", &storage("rehearsal"), &backup).await?;
    ensure!(restored.contains("Profiles expected: 1, found: 1"), "{restored}");
    cluster.expect_no_errors()
}
