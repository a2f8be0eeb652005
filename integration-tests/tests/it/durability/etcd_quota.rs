//! With `log.arbiter: etcd`, every push leaves history in etcd. The server warns while etcd still has room. `scripts/real/etcd-quota-test.py`
//! tests that the manual's settings keep etcd below its quota.

use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::{EtcdProcess, cargo_package_dir, tools};
use serde_json::json;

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

#[tokio::test]
async fn the_commands_of_the_runbook_free_a_full_etcd() -> anyhow::Result<()> {
    let who = "the_commands_of_the_runbook_free_a_full_etcd";
    let Some(etcdctl) = tools::find_program_or_skip_test(who, "etcdctl", &["version"]) else { return Ok(()) };
    let Some(mut etcd) = EtcdProcess::start(who) else { return Ok(()) };
    etcd.restart_with_flag("--quota-backend-bytes=2097152");
    // This makes etcd as slow to remove a small history as it is with a large one.
    etcd.restart_with_flag("--experimental-compaction-batch-limit=5");
    let run = |commands: &str| -> anyhow::Result<(bool, String)> {
        // The program may not be on the path, so the script gets it as `$0`.
        let script = format!("etcdctl() {{ command \"$0\" \"$@\"; }}\n{commands}");
        let mut shell = Command::new("sh");
        let output = shell.args(["-ec", &script]).arg(&etcdctl).env("ETCDCTL_ENDPOINTS", etcd.endpoint()).output()?;
        Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
    };
    let client = Client::new(&format!("http://{}", etcd.endpoint()));
    // etcd takes keys and values in Base64.
    let version = json!({"key": "AAAA", "value": "AAAA".repeat(1000)});
    let put = async || anyhow::Ok(client.json("v3/kv/put", &version).await?.0 == 200);
    for _ in 0..100_000 {
        if !put().await? {
            break;
        }
    }
    ensure!(run("etcdctl alarm list")?.1.contains("NOSPACE"));

    let runbook = std::fs::read_to_string(cargo_package_dir().join("../docs/runbooks/members.md"))?;
    let mut blocks = runbook.split("```").filter_map(|block| block.strip_prefix("sh,norun"));
    let (is_done, text) = run(blocks.find(|block| block.contains("defrag")).context("the runbook's commands")?)?;
    ensure!(is_done, "{text}");
    let status = client.json("v3/maintenance/status", &json!({})).await?.1;
    let bytes: u64 = status["dbSize"].as_str().with_context(|| status.to_string())?.parse()?;
    ensure!(bytes < 200_000 && put().await?, "{text}: {status}");
    Ok(())
}
