//! With `log.arbiter: etcd`, every push leaves history in etcd. The server warns while etcd still has room. `scripts/real/etcd-quota-test.py`
//! tests that the manual's settings keep etcd below its quota.

use anyhow::ensure;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::EtcdProcess;

const QUOTA_BYTES: f64 = 262_144.0;
/// These leave about 60 % of the quota in etcd.
const PUSHES: usize = 450;

#[tokio::test]
async fn an_etcd_that_does_not_compact_is_reported_before_it_is_full() -> anyhow::Result<()> {
    let Some(mut etcd) = EtcdProcess::start("an_etcd_that_does_not_compact") else { return Ok(()) };
    etcd.restart_with_flag(&format!("--quota-backend-bytes={QUOTA_BYTES}"));
    let endpoints = format!("ring.etcd.endpoints={}", etcd.endpoint());
    let options = ServerOptions::new()
        .flags(["storage.backend=in-memory", "log.arbiter=etcd", "log.flush-interval=1ms"])
        .flags([&*endpoints, "ring.instance-addr=127.0.0.1"]);
    let server = Server::start(options).await?;
    let knows_quota = async || Ok(server.metric("flamelake_ring_etcd_quota_bytes").await? == QUOTA_BYTES);
    wait_until("the server knows the quota", knows_quota).await?;
    let has_warned = || server.log().contains("etcd uses more than half of its quota");
    ensure!(!has_warned(), "{}", server.log());

    let client = server.client();
    for number in 0..PUSHES {
        push_cpu(&client, "shop", &format!("main;f{number} 1"), now_ns()).await?;
    }
    wait_until("the server warns", async || Ok(has_warned())).await?;
    let used = server.metric("flamelake_ring_etcd_used_bytes").await?;
    ensure!(used > QUOTA_BYTES / 2.0 && used < QUOTA_BYTES, "etcd uses {used} bytes");
    push_cpu(&client, "shop", "main;late 1", now_ns()).await?;
    Ok(())
}
