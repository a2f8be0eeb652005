//! A label chooses the tenant on every way in, and one team's refusal costs the others nothing.

use anyhow::{Context as _, ensure};
use flamelake_api::push::v1::PushResponse;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Protocol, Server, ServerOptions, now_ns, push_request, wait_until};
use flamelake_testkit::{EtcdProcess, ProfileBuilder};
use serde_json::{Value, json};

use super::{Platform, SPLIT, get, request, total};
use crate::operations::mistakes::ShiftedClock;
use crate::pushes::otlp::export_json;

pub(super) const AGENT: (&str, &str, &str) = ("agent", "pods,~ns-*", "push");
/// The CPU time of each profile in these tests. It is that of [`export_json`].
pub(super) const VALUE: i64 = 20;

#[derive(Clone, Copy, Debug)]
pub(super) enum Way {
    Push(Protocol),
    Otlp(&'static str),
    Ingest(&'static str),
    Datadog,
}

pub(super) const WAYS: [Way; 9] = [
    Way::Push(Protocol::ConnectProto),
    Way::Push(Protocol::Grpc),
    Way::Push(Protocol::GrpcWeb),
    Way::Otlp("/v1development/profiles"),
    Way::Otlp("/otlp/v1development/profiles"),
    Way::Otlp("/opentelemetry.proto.collector.profiles.v1development.ProfilesService/Export"),
    Way::Ingest("/ingest"),
    Way::Ingest("/pyroscope/ingest"),
    Way::Datadog,
];

/// Builds an OTLP request with one resource for each namespace. Its samples claim to be of the namespace `inner`.
pub(super) fn export(namespaces: &[&str], time_ns: i64) -> Value {
    let mut export = export_json("web");
    export["dictionary"]["stringTable"].as_array_mut().expect("a list").push("namespace".into());
    export["dictionary"]["attributeTable"] = json!([{}, {"keyStrindex": 7, "value": {"stringValue": "inner"}}]);
    let resources = namespaces.iter().map(|namespace| {
        let mut resource = export["resourceProfiles"][0].clone();
        let attribute = json!({"key": "namespace", "value": {"stringValue": namespace}});
        resource["resource"]["attributes"].as_array_mut().expect("a list").push(attribute);
        let profile = &mut resource["scopeProfiles"][0]["profiles"][0];
        profile["timeUnixNano"] = time_ns.to_string().into();
        profile["samples"][0]["attributeIndices"] = json!([1]);
        resource
    });
    let resources: Value = resources.collect();
    export["resourceProfiles"] = resources;
    export
}

/// Sends one profile whose samples claim to be of the namespace `inner`. Returns the error code, or `ok`.
pub(super) async fn send(client: &Client, way: Way, namespace: &str) -> anyhow::Result<String> {
    let profile = ProfileBuilder::cpu().time_ns(now_ns());
    let pprof = profile.add_sample_with_labels("main;work", &[VALUE], |one| _ = one.label("namespace", "inner")).gzip();
    let (status, _, _) = match way {
        Way::Push(protocol) => {
            let labels = [("__name__", "process_cpu"), ("service_name", "web"), ("namespace", namespace)];
            let request = push_request(&labels, vec![(pprof, "")]);
            let answer: Result<PushResponse, _> = client.call(protocol, "push.v1.PusherService/Push", &request).await?;
            return Ok(answer.map_or_else(|error| error.code, |_| "ok".to_owned()));
        }
        Way::Otlp(path) => {
            client
                .post(path, &[("content-type", "application/json")], export(&[namespace], now_ns()).to_string().into())
                .await?
        }
        Way::Ingest(path) => {
            client.post(&format!("{path}?format=pprof&name=web%7Bnamespace%3D{namespace}%7D"), &[], pprof).await?
        }
        Way::Datadog => {
            let head =
                |name| format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"x\"\r\n\r\n");
            let event = json!({"tags_profiler": format!("service:web,namespace:{namespace}")});
            let start = format!("{}{event}\r\n{}", head("event"), head("cpu.pprof"));
            let body = [start.as_bytes(), &pprof, b"\r\n--cut--"].concat();
            client.post("/profiling/v1/input", &[("content-type", "multipart/form-data; boundary=cut")], body).await?
        }
    };
    Ok(match status {
        200 => "ok".to_owned(),
        403 => "permission_denied".to_owned(),
        400 | 422 => "invalid_argument".to_owned(),
        other => other.to_string(),
    })
}

#[tokio::test]
async fn each_way_in_reaches_only_the_tenants_of_its_token() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[("agent", "pods,ns-shop,ns-inner,~ns-pr-*", "push")]).await?;
    let agent = platform.client("agent", "pods");
    for (earlier, way) in (0..).zip(WAYS) {
        for (namespace, expected) in
            [("shop", "ok"), ("pr-1", "ok"), ("", "ok"), ("bank", "permission_denied"), ("a/b", "invalid_argument")]
        {
            let code = send(&agent, way, namespace).await?;
            ensure!(code == expected, "{way:?} to {namespace:?}: {code}");
        }
        for (tenant, profiles) in [("ns-shop", 1), ("ns-pr-1", 1), ("pods", 1), ("ns-bank", 0), ("ns-inner", 0)] {
            let stored = platform.stored(tenant).await?;
            ensure!(stored == (earlier + 1) * profiles * VALUE, "{way:?}: {tenant} has {stored}");
        }
    }
    let refusals: Value =
        serde_json::from_str(&platform.client("operator", "pods").get_text("/api/v1/discarded").await?)?;
    for reason in ["tenant_refused", "invalid_tenant"] {
        let all = refusals["discarded"].as_array().context("refusals")?;
        ensure!(all.iter().filter(|one| one["reason"] == reason).count() == WAYS.len(), "{reason}: {refusals}");
    }

    // The attributes of an uploaded file are inside the profile.
    let file = export(&["shop"], now_ns()).to_string().into();
    ensure!(agent.post("/ingest?name=web", &[], file).await?.0 == 200);
    ensure!(platform.stored("pods").await? == platform.stored("ns-shop").await? + VALUE);
    Ok(())
}

#[tokio::test]
async fn a_refused_team_costs_the_others_nothing() -> anyhow::Result<()> {
    let limits = [SPLIT, "ns-flood: {ingestion_rate_mb: 0.000000001, ingestion_burst_size_mb: 0.000001}"];
    let platform = Platform::start(&limits, &[AGENT]).await?;
    let agent = platform.client("agent", "");
    push(&agent, &request(&[("flood", 1), ("paused", 1), ("gone", 1)], now_ns())).await??;
    platform.admin("operator", "tenants suspend ns-paused")?;
    platform.admin("operator", "tenants remove ns-gone")?;

    // Each request is sent twice, as after a lost answer.
    let time_ns = now_ns();
    let namespaces = ["flood", "shop", "paused", "flood", "gone", "a b", ""];
    for _ in 0..2 {
        let (status, answer) = agent.json("v1development/profiles", &export(&namespaces, time_ns)).await?;
        let partial = &answer["partialSuccess"];
        ensure!(status == 200 && partial["rejectedProfiles"] == "5", "{status} {answer}");
        let message = partial["errorMessage"].as_str().context("a message")?;
        for words in [
            "tenant ns-flood: push rate limit",
            "ns-paused is suspended",
            "ns-gone was removed",
            "unsupported character",
        ] {
            ensure!(message.contains(words), "{words}: {message}");
        }
        let error = push(&agent, &request(&[("shop", 100), ("flood", 1)], time_ns)).await?.err().context("an error")?;
        ensure!(
            error.code == "failed_precondition" && error.message.starts_with("series 1: tenant ns-flood:"),
            "{error}"
        );
        let (status, answer) = agent.json("v1development/profiles", &export(&["flood"], time_ns)).await?;
        ensure!(status == 400, "the Collector must not repeat the request: {status} {answer}");
    }
    ensure!(platform.stored("ns-shop").await? == VALUE + 100 && platform.stored("pods").await? == VALUE);
    ensure!(platform.stored("ns-flood").await? == 1);
    ensure!(platform.client("operator", "ns-flood").get_text("/api/v1/discarded").await?.contains("rate_limited"));
    ensure!(!platform.client("operator", "ns-shop").get_text("/api/v1/discarded").await?.contains("flood"));
    Ok(())
}

#[tokio::test]
async fn a_sender_creates_a_limited_number_of_tenants() -> anyhow::Result<()> {
    let limits = ["pods: {tenant_from_label: namespace, tenant_prefix: ns-, max_tenants_from_label: 2}"];
    let mut platform = Platform::start(&limits, &[AGENT]).await?;
    push(&platform.client("agent", ""), &request(&[("x", 1), ("y", 1)], now_ns())).await??;
    // The tenants are first only in memory, then only in the log, and then in blocks.
    for round in 0..3 {
        let answer = push(&platform.client("agent", ""), &request(&[("new", 1), ("x", 1), ("y", 1)], now_ns())).await?;
        ensure!(answer.as_ref().is_err_and(|error| error.message.contains("limit of 2 tenants")), "{answer:?}");
        ensure!(platform.stored("~ns-*").await? == 2 * (round + 2) && platform.stored("ns-new").await? == 0);
        match round {
            0 => _ = platform.server.kill_and_restart().await?,
            1 => platform.server.restart().await?,
            _ => {}
        }
    }
    platform.admin("operator", "tenants create ns-new")?;
    push(&platform.client("agent", ""), &request(&[("new", 1)], now_ns())).await??;
    Ok(())
}

#[tokio::test]
async fn ended_namespaces_do_not_count_after_a_restart() -> anyhow::Result<()> {
    const DAYS_AGO: i64 = 20;
    let who = "ended_namespaces_do_not_count_after_a_restart";
    let Some(clock) = ShiftedClock::new(who)? else { return Ok(()) };
    let Some(etcd) = EtcdProcess::start(who) else { return Ok(()) };
    clock.shift(-DAYS_AGO)?;
    let limits = ["pods: {tenant_from_label: namespace, tenant_prefix: ns-, max_tenants_from_label: 2}"];
    let options = clock.options().flags(["retention-period=2d", "compactor.retention-grace=0s"]);
    let mut platform = Platform::start_with(options, &limits, &[AGENT]).await?;
    let old_ns = now_ns() - DAYS_AGO * 86_400 * 1_000_000_000;
    push(&platform.client("agent", ""), &request(&[("pr-1", 1), ("pr-2", 1)], old_ns)).await??;
    platform.server.stop().await?;

    clock.shift(0)?;
    platform.server.launch().await?;
    let expired = "flamelake_compactor_blocks_expired_total";
    wait_until("the blocks to expire", async || Ok(platform.server.metric(expired).await? >= 2.0)).await?;

    // Without a compactor, the server stays as it is right after a restart: no cleanup has visited the tenants.
    platform.server.set_flags(&[
        "target=distributor,ingester,querier,store-gateway".to_owned(),
        format!("ring.etcd.endpoints={}", etcd.endpoint()),
        "ring.instance-addr=127.0.0.1".to_owned(),
    ]);
    platform.server.restart().await?;
    push(&platform.client("agent", ""), &request(&[("shop", 1), ("bank", 1)], now_ns())).await??;
    ensure!(platform.stored("~ns-*").await? == 2);
    Ok(())
}

#[tokio::test]
async fn agents_with_a_wrong_token_are_listed_and_can_fire_the_alert() -> anyhow::Result<()> {
    let platform = Platform::start(&[SPLIT], &[("old-agents", "pods", "push")]).await?;
    for way in WAYS {
        ensure!(send(&platform.client("old-agents", "pods"), way, "shop").await? == "permission_denied");
    }
    let operator = platform.client("operator", "");
    let refused = get(&operator, "/api/v1/admin/refused", &[]).await?;
    let sender = &refused["senders"][0];
    ensure!(sender["token"] == "old-agents" && sender["requests"] == WAYS.len(), "{refused}");
    let metrics = operator.get_text("/metrics").await?;
    ensure!(metrics.contains(r#"flamelake_distributor_received_profiles_total{tenant="pods"} 0"#));
    Ok(())
}

#[tokio::test]
async fn nothing_is_split_without_the_limit_or_without_tenants() -> anyhow::Result<()> {
    // As a default, the limit is refused without multi-tenancy.
    let limits = tempfile::NamedTempFile::new()?;
    std::fs::write(&limits, "overrides: {anonymous: {tenant_from_label: namespace}}")?;
    let label = format!("runtime-config.file={}", limits.path().display());
    for options in [ServerOptions::new().multitenant(), ServerOptions::new().flag(&label)] {
        let server = Server::start(options).await?;
        push(&server.tenant("pods"), &request(&[("shop", 1), ("a/b", 2)], now_ns())).await??;
        ensure!(total(&server.tenant("pods")).await? == 3);
    }
    Ok(())
}

#[tokio::test]
async fn a_hundred_tenants_wait_for_the_log_together() -> anyhow::Result<()> {
    // In a bucket, each write to the log is one segment.
    let flags = ["distributor.tenant-from-label=namespace", "log.url=bucket", "log.flush-interval=1s"];
    let server = Server::start(ServerOptions::new().multitenant().flags(flags)).await?;
    let names: Vec<_> = (0..100).map(|number| format!("n{number}")).collect();
    let profiles: Vec<_> = names.iter().map(|name| (name.as_str(), 1)).collect();
    // The first push of a tenant also reads its catalog.
    push(&server.tenant("pods"), &request(&profiles, now_ns())).await??;
    let before = server.metric("flamelake_journal_segments_total").await?;
    push(&server.tenant("pods"), &request(&profiles, now_ns())).await??;
    let segments = server.metric("flamelake_journal_segments_total").await? - before;
    // An idle log may write the first part at once.
    ensure!((1.0..=2.0).contains(&segments), "{segments} segments");
    ensure!(total(&server.tenant("~n*")).await? == 200 && total(&server.tenant("n7")).await? == 2);
    Ok(())
}

#[tokio::test]
async fn an_agent_with_the_first_version_of_otlp_is_told_to_upgrade() -> anyhow::Result<()> {
    const ADVICE: &str = "sends v1development";
    let platform = Platform::start(&[SPLIT], &[AGENT]).await?;
    let agent = platform.client("agent", "pods");
    for path in ["v1experimental/profiles", "otlp/v1experimental/profiles"] {
        let (status, answer) = agent.json(path, &json!({})).await?;
        ensure!(status == 404 && answer.to_string().contains(ADVICE), "{path}: {status} {answer}");
    }
    let method = "opentelemetry.proto.collector.profiles.v1experimental.ProfilesService/Export";
    let answer: Result<PushResponse, _> = agent.call(Protocol::Grpc, method, &request(&[], 0)).await?;
    let error = answer.err().context("an error")?;
    ensure!(error.code == "unimplemented" && error.message.contains(ADVICE), "{error:?}");
    Ok(())
}
