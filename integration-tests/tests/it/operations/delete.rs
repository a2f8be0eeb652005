//! A delete ends with a receipt. By then, the deleted data is gone from the data folder, both from blocks and from the log.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::{list_files, none_if_not_found};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, cpu_profile, now_ns, push_cpu, push_request};
use flamelake_testkit::tools;
use serde_json::{Value, json};

/// Flags that shorten the cleanup delays, so that a delete finishes within seconds.
pub(crate) const FLAGS: [&str; 3] =
    ["compactor.cleanup-interval=200ms", "catalog.delete-delay=2s", "catalog.orphan-grace=2s"];

/// Requests the deletion of all profiles that match `selector`, and returns the id of the delete.
pub(crate) async fn delete(client: &Client, selector: &str) -> anyhow::Result<String> {
    let (status, answer) = client.json("api/v1/delete", &json!({ "selector": selector })).await?;
    ensure!(status == 200, "{status}: {answer}");
    Ok(answer["id"].as_str().context("an id")?.to_owned())
}

/// Waits until the delete is done and returns its receipt.
pub(crate) async fn wait_for_receipt(client: &Client, id: &str) -> anyhow::Result<Value> {
    let mut last = String::new();
    for _ in 0..1200 {
        last = client.get_text(&format!("/api/v1/delete/{id}")).await?;
        let delete: Value = serde_json::from_str(&last)?;
        if delete["state"] == "done" {
            return Ok(delete["receipt"].clone());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    anyhow::bail!("not done: {last}")
}

/// Returns the answers about CPU profiles of the routes that return names from profiles, each with its route.
pub(crate) async fn read_answers_with_names(
    client: &Client,
    range: TimeRange,
) -> anyhow::Result<Vec<(String, String)>> {
    let TimeRange { start_ms, end_ms } = range;
    let mut answers = Vec::new();
    for route in [
        "/api/v1/functions?regex=.*".to_owned(),
        "/api/v1/readings?query=cpu&include=tree,functions".to_owned(),
        format!("/api/v1/functions/series?query={CPU}&limit=500"),
        format!("/pyroscope/render?query={CPU}%7B%7D"),
    ] {
        let answer = client.get_bytes(&format!("{route}&from={start_ms}&until={end_ms}")).await?;
        answers.push((route, String::from_utf8(answer)?));
    }
    let request = json!({"profileTypeID": CPU, "labelSelector": "{}", "start": start_ms, "end": end_ms});
    for method in ["SelectMergeStacktraces", "SelectMergeProfile", "Series", "LabelNames"] {
        let (status, answer) = client.json(&format!("querier.v1.QuerierService/{method}"), &request).await?;
        ensure!(status == 200, "{method}: {answer}");
        answers.push((method.to_owned(), answer.to_string()));
    }
    Ok(answers)
}

/// Lists the files that may still hold deleted data: block and log files older than `since`, and files that contain `service` or `text`
/// literally.
fn remains(data: &Path, service: &str, text: &str, since: SystemTime) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for file in list_files(data)? {
        let path = file.display().to_string();
        // The server is still running, so it may rename a temporary file or delete an obsolete one before this loop reads it.
        let Some((metadata, bytes)) =
            none_if_not_found(file.metadata().and_then(|it| Ok((it, std::fs::read(&file)?))))?
        else {
            continue;
        };
        let holds = |text: &str| bytes.windows(text.len()).any(|window| window == text.as_bytes());
        // The delete request is kept as a record, and old catalog commits contain service names.
        let may_name = path.contains("/deletes/") || path.contains("/catalog/");
        let is_old = metadata.modified()? < since && (path.contains("/blocks/") || path.ends_with(".log"));
        if is_old || (!may_name && (holds(service) || holds(text))) {
            found.push(path);
        }
    }
    Ok(found)
}

#[tokio::test]
async fn nothing_is_left_of_what_was_deleted() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flags(FLAGS)).await?;
    let client = server.client();
    push_cpu(&client, "secret-service", "main;secret_function 1", now_ns()).await?;
    push_cpu(&client, "other", "main;other 2", now_ns()).await?;
    server.flush().await?;
    // The service now has one profile in a block, and gets another in the head and the log.
    push_cpu(&client, "secret-service", "main;secret_function 4", now_ns()).await?;
    push_cpu(&client, "other", "main;other 8", now_ns()).await?;
    let id = delete(&client, r#"{service_name="secret-service"}"#).await?;
    push_cpu(&client, "secret-service", "main;later 16", now_ns()).await?;
    let receipt = wait_for_receipt(&client, &id).await?;
    ensure!(receipt["profiles"] == 2 && receipt["samples"] == 2, "{receipt}");
    let tree = query_cpu_tree(&client, "{}", TimeRange::around_now()).await?;
    ensure!(tree.keys().eq(["main", "main;later", "main;other"]), "{tree:?}");
    // Modification times use the real clock even if the test runs with a shifted clock, so subtract the shift.
    let requested = receipt["requested_at_ms"].as_i64().context("a time")? - 1000 * tools::faked_clock_offset_seconds();
    let since = SystemTime::UNIX_EPOCH + Duration::from_millis(requested.try_into()?);
    let left = remains(&server.data_folder(), "no-service", "secret_function", since)?;
    ensure!(left.is_empty(), "{left:?}");
    let (status, answer) = client.json("api/v1/delete", &json!({ "selektor": "{}" })).await?;
    ensure!(status == 400, "{status}: {answer}");
    ensure!(client.get_status("/api/v1/delete/01ARZ3NDEKTSV4RRFFQ69G5FAV").await? == 404);
    ensure!(server.logged_errors().is_empty(), "{:?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn after_the_receipt_no_answer_has_a_deleted_name_although_the_service_goes_on() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flags(FLAGS).answering_last_hour()).await?;
    let client = server.client();
    let list_routes_with_secret = async || {
        let answers = read_answers_with_names(&client, TimeRange::around_now()).await?;
        anyhow::Ok(
            answers.into_iter().filter(|(_, answer)| answer.contains("secret")).map(|it| it.0).collect::<Vec<_>>(),
        )
    };
    let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("secret_label", "a")];
    push(&client, &push_request(&labels, vec![(cpu_profile("main;secret_function 1", now_ns()), "")])).await??;
    server.flush().await?;
    // The ingester will answer for this block from memory, with the symbols of the first one.
    push_cpu(&client, "shop", "main;work 1", now_ns()).await?;
    let routes = list_routes_with_secret().await?;
    ensure!(routes.len() == 8, "only {routes:?} show the names");

    let id = delete(&client, r#"{secret_label="a"}"#).await?;
    push_cpu(&client, "shop", "main;work 1", now_ns()).await?;
    wait_for_receipt(&client, &id).await?;
    for _ in 0..2 {
        push_cpu(&client, "shop", "main;work 1", now_ns()).await?;
        let routes = list_routes_with_secret().await?;
        ensure!(routes.is_empty(), "{routes:?} still show a deleted name");
        server.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn roles_of_a_cluster_delete_everything_of_a_tenant() -> anyhow::Result<()> {
    let roles =
        [("ingester-0", "ingester"), ("ingester-1", "ingester"), ("front-0", "querier,store-gateway,distributor")];
    let options = ServerOptions::new().flags(FLAGS).multitenant();
    let Some(mut cluster) = Cluster::start("roles_delete", options, &roles).await? else { return Ok(()) };
    cluster.add("compactor-0", "compactor").await?;
    let of = |name: &str, tenant: &str| cluster.client(name).with_tenant(tenant);
    for service in 0..8 {
        push_cpu(&of("front-0", "gone"), &format!("s{service}"), "main;a 1", now_ns()).await?;
        push_cpu(&of("front-0", "stays"), &format!("s{service}"), "main;b 1", now_ns()).await?;
    }
    let id = delete(&of("compactor-0", "gone"), "{}").await?;
    let receipt = wait_for_receipt(&of("compactor-0", "gone"), &id).await?;
    ensure!(receipt["profiles"] == 8, "{receipt}");
    ensure!(query_cpu_tree(&of("front-0", "gone"), "{}", TimeRange::around_now()).await?.is_empty());
    ensure!(query_cpu_tree(&of("front-0", "stays"), "{}", TimeRange::around_now()).await?.contains_key("main;b"));
    for (tenant, is_listed) in [("gone", false), ("stays", true)] {
        let costs = of("front-0", tenant).get_text("/api/v1/costs").await?;
        ensure!(costs.contains("s0") == is_listed, "{tenant}: {costs}");
    }
    cluster.expect_no_errors()
}

#[tokio::test]
async fn deletes_that_race_on_two_compactors_are_final() -> anyhow::Result<()> {
    let processes = [("front", "distributor,ingester,querier,store-gateway"), ("fast", "compactor")];
    let options = ServerOptions::new().flags(FLAGS).flags(["catalog.delete-delay=8s", "log.flush-interval=1ms"]);
    let Some(mut cluster) = Cluster::start("deletes_that_race", options, &processes).await? else { return Ok(()) };
    cluster.add_with_flags("slow", "compactor", &["testing.storage-faults=put tenants/ delay:200ms"]).await?;
    let front = cluster.client("front");
    for _ in 0..4 {
        for (service, stack) in [("keep", "main 1"), ("a", "main 100"), ("b", "main 10000")] {
            push_cpu(&front, service, stack, now_ns()).await?;
        }
        cluster.flush(&["front"]).await?;
    }
    let of_a = delete(&cluster.client("slow"), r#"{service_name="a"}"#).await?;
    let of_b = delete(&cluster.client("fast"), r#"{service_name="b"}"#).await?;
    for id in [of_a, of_b] {
        let receipt = wait_for_receipt(&cluster.client("fast"), &id).await?;
        ensure!(receipt["profiles"] == 4, "{receipt}");
    }
    ensure!(tree_total(&query_cpu_tree(&front, "{}", TimeRange::around_now()).await?) == 4);
    cluster.expect_no_repairs()
}

#[tokio::test]
async fn after_the_receipt_the_reports_on_pushes_do_not_name_the_service() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flags(FLAGS)).await?;
    let client = server.client();
    for service in ["secret", "shop"] {
        push_cpu(&client, service, "main;work 1", now_ns()).await?;
        let refused = client.post(&format!("/ingest?name={service}"), &[], b"<html>".to_vec()).await?;
        ensure!(refused.0 == 422);
    }
    let id = delete(&client, r#"{service_name="secret"}"#).await?;
    wait_for_receipt(&client, &id).await?;
    for route in ["/api/v1/costs", "/api/v1/discarded"] {
        let answer = client.get_text(route).await?;
        ensure!(answer.contains("shop") && !answer.contains("secret"), "{route}: {answer}");
    }

    push_cpu(&client, "secret", "main;work 1", now_ns()).await?;
    let costs: Value = serde_json::from_str(&client.get_text("/api/v1/costs").await?)?;
    ensure!(costs["services"][0]["service_name"] == "secret" && costs["services"][0]["profiles"] == 2, "{costs}");
    Ok(())
}
