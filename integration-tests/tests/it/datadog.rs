//! The requests of Datadog's libraries. `scripts/real/datadog-test.py` runs the real ones.

use anyhow::ensure;
use flamelake_integration_tests::{Server, ServerOptions, now_ns};
use flamelake_testkit::ProfileBuilder;
use serde_json::Value;

#[tokio::test]
async fn tags_kinds_spans_and_the_tenant_arrive() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let profile = |types| ProfileBuilder::new(types).time_ns(now_ns() - 60_000_000_000);
    let cpu = profile(&[("cpu-time", "nanoseconds"), ("cpu-samples", "count")]).stack("other", &[30, 1]);
    let locks =
        |delay| profile(&[("contentions", "count"), ("delay", "nanoseconds")]).stack("lock", &[1, delay]).gzip();
    let parts = [
        ("metrics.json", b"[]".to_vec()),
        ("profile.pprof", cpu.sample("work", &[70, 1], |sample| _ = sample.number("span id", -2)).plain()),
        ("delta-block.pprof", locks(5)),
        ("delta-mutex.pprof", locks(6)),
        ("event", br#"{"tags_profiler": "service:shop,version:1:2,profile_seq:7"}"#.to_vec()),
    ];
    let head = |name| format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"x\"\r\n\r\n");
    let body =
        [&parts.map(|(name, part)| [head(name).as_bytes(), &part, b"\r\n"].concat()).concat()[..], b"--cut--"].concat();
    let form = [("content-type", "multipart/form-data; boundary=cut")];
    // The header holds `a:x`.
    for (client, status) in [(server.client(), 401), (server.client().with_authorization("Basic YTp4"), 200)] {
        ensure!(client.post("/profiling/v1/input", &form, body.clone()).await?.0 == status);
    }
    for (query, sum) in [
        (r#"cpu{service_name="shop",version="1:2",profile_seq=""}"#, 100),
        (r#"cpu{span_id="fffffffffffffffe"}"#, 70),
        ("block{}", 5),
        ("mutex{}", 6),
    ] {
        let report: Value =
            serde_json::from_str(&server.tenant("a").get_text(&format!("/api/v1/readings?query={query}")).await?)?;
        ensure!(report["total"]["sum"] == sum, "{query}: {report}");
    }
    ensure!(
        server.client().get_status("/info").await? == 200 && server.client().post_status("/v0.4/traces").await? == 200
    );
    Ok(())
}
