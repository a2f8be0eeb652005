//! The sender's rules run before the label chooses, and still apply to every team.

use anyhow::ensure;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::json;

use super::ways_in::{AGENT, VALUE, WAYS, export, send};
use super::{Platform, get};

#[tokio::test]
async fn rules_join_namespaces_but_reach_only_the_tenants_of_the_token() -> anyhow::Result<()> {
    let limits = [
        "pods:",
        "  tenant_from_label: team",
        "  tenant_prefix: ns-",
        "  ingestion_relabeling_rules:",
        "  - {source_labels: [namespace], target_label: team}",
        "  - {source_labels: [namespace], regex: 'pr-.*', target_label: team, replacement: previews}",
        "  - {source_labels: [namespace], regex: 'jobs|inner', target_label: team, replacement: shop}",
        "  - {source_labels: [namespace], regex: thief, target_label: team, replacement: bank}",
        "  - {source_labels: [namespace], regex: vault, action: drop}",
        "ns-previews: {tenant_from_label: team, ingestion_relabeling_rules: [{target_label: team, replacement: ns-shop}]}",
    ];
    let platform = Platform::start(&limits, &[("agent", "pods,ns-shop,ns-previews,ns-thief", "push")]).await?;
    let agent = platform.client("agent", "pods");
    for (rounds, way) in (1..).zip(WAYS) {
        // The samples of each profile have the namespace `inner`, which must not choose.
        for namespace in ["shop", "jobs", "pr-1", "pr-2", "pr-3", "vault", ""] {
            let code = send(&agent, way, namespace).await?;
            ensure!(code == "ok", "{way:?} to {namespace:?}: {code}");
        }
        ensure!(send(&agent, way, "thief").await? == "permission_denied", "{way:?}");
        for (tenant, profiles) in [("ns-shop", 2), ("ns-previews", 3), ("pods", 1), ("ns-bank|ns-thief|ns-vault", 0)] {
            let stored = platform.stored(tenant).await?;
            ensure!(stored == rounds * profiles * VALUE, "{way:?}: {tenant} has {stored}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn what_the_sender_leaves_out_is_left_out_for_every_team() -> anyhow::Result<()> {
    let limits = [
        "pods:",
        "  tenant_from_label: namespace",
        "  tenant_prefix: ns-",
        "  drop_thread_labels: true",
        "  ingestion_relabeling_rules: [{action: labeldrop, regex: email}, {action: keep, source_labels: [route], regex: public}]",
        "  sample_type_relabeling_rules: [{action: drop, source_labels: [service_name, __type__], regex: 'typed;cpu'}]",
        r#"  distributor_usage_groups: {noisy: '{service_name="noisy"}'}"#,
        "  distributor_sampling: {usage_groups: {noisy: {probability: 0}}}",
        "ns-shop: {ingestion_relabeling_rules: [{action: labeldrop, regex: route}]}",
    ];
    let platform = Platform::start(&limits, &[AGENT]).await?;
    let mut profile = ProfileBuilder::cpu().time_ns(now_ns());
    for (route, value) in [("public", 1), ("secret", 10)] {
        profile = profile.add_sample_with_labels("main;work", &[value], |sample| {
            sample.label("route", route).label("email", "ann@example.org").label("thread.id", "7");
        });
    }
    let profile = profile.gzip();
    for service in ["web", "typed", "noisy"] {
        let labels = [("__name__", "process_cpu"), ("service_name", service), ("namespace", "shop")];
        push(&platform.client("agent", "pods"), &push_request(&labels, vec![(profile.clone(), "")])).await??;
    }
    ensure!(platform.stored("ns-shop").await? == 1 && platform.stored("pods").await? == 0);
    for label in ["email", "thread.id", "route"] {
        let values =
            get(&platform.client("operator", "ns-shop"), "/pyroscope/label-values", &[("label", label)]).await?;
        ensure!(values == json!([]), "{label}: {values}");
    }
    Ok(())
}

#[tokio::test]
async fn a_rule_that_reads_the_name_of_the_profile_chooses_on_every_way_in() -> anyhow::Result<()> {
    let limits = [
        "pods:",
        "  tenant_from_label: team",
        "  tenant_prefix: ns-",
        "  ingestion_relabeling_rules:",
        "  - {source_labels: [__name__], target_label: measured}",
        "  - {source_labels: [measured, namespace], regex: 'process_cpu;(.+)', target_label: team}",
    ];
    let platform = Platform::start(&limits, &[("agent", "pods,ns-shop,ns-inner", "push")]).await?;
    let agent = platform.client("agent", "pods");
    for (rounds, way) in (1..).zip(WAYS) {
        ensure!(send(&agent, way, "shop").await? == "ok", "{way:?}");
        ensure!(send(&agent, way, "bank").await? == "permission_denied", "{way:?}");
        ensure!(platform.stored("ns-shop").await? == rounds * VALUE, "{way:?}");
    }
    // The other labels of an uploaded file still do not choose.
    let file = export(&["shop"], now_ns()).to_string().into();
    ensure!(agent.post("/ingest?name=web", &[], file).await?.0 == 200);
    ensure!(platform.stored("pods").await? == VALUE);
    Ok(())
}

#[tokio::test]
async fn text_that_is_no_label_name_is_accepted_with_a_warning() -> anyhow::Result<()> {
    const WARNING: &str = "is unusual in a label name";
    let limits = ["pods: {tenant_from_label: 'namespace,team'}", "nodes: {tenant_from_label: k8s.namespace.name}"];
    let platform = Platform::start(&limits, &[]).await?;
    let log = platform.server.log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains(WARNING)).collect();
    ensure!(matches!(warnings[..], [only] if only.contains("namespace,team")), "{log}");

    let mut command = flamelake_command()?;
    command.args(["admin", "tenants", "create", "jobs", "tenant_from_label=$team"]);
    command.env("FLAMELAKE_URL", platform.server.url()).env("FLAMELAKE_TOKEN", &platform.tokens["operator"]);
    let output = command.output()?;
    ensure!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(WARNING), "{output:?}");
    Ok(())
}
