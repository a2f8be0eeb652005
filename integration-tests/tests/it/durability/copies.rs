//! Tests promise P2 of `ARCHITECTURE.md` for profiles that are stored twice: every answer counts them once, before any merge
//! (docs/design/copies.md). A calm cluster sends no request for that.

use anyhow::ensure;
use flamelake_api::push::v1::PushRequest;
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::{push, start_of_past_minute_ns};
use flamelake_integration_tests::{Client, Server, ServerOptions, cpu_profile, now_ns, push_request, wait_until};
use serde_json::{Value, json};

use super::retries_elsewhere::total;
use crate::operations::delete::{FLAGS, delete, wait_for_receipt};

const SECOND_NS: i64 = 1_000_000_000;
const FRONT: (&str, &str) = ("front", "distributor,querier,store-gateway");
const OVERLAPS: &str = "flamelake_querier_overlaps_total";

fn options() -> ServerOptions {
    let flags = ["log.flush-interval=1ms", "compactor.compaction-interval=1h", "findings.enabled=false"];
    ServerOptions::new().high_rate_limits().flags(flags)
}

fn request(service: &str, pod: &str, value: i64, time_ns: i64, uuid: &str) -> PushRequest {
    let labels = [("__name__", "process_cpu"), ("service_name", service), ("pod", pod)];
    push_request(&labels, vec![(cpu_profile(&format!("main;work_{value} {value}"), time_ns), uuid)])
}

/// Pushes as an agent does, which retries until it gets an acknowledgement.
async fn push_all(client: &Client, requests: &[PushRequest]) -> anyhow::Result<()> {
    for request in requests {
        wait_until("the push", async || Ok(push(client, request).await?.is_ok())).await?;
    }
    Ok(())
}

/// Returns the answers of every kind of query that reads values, for the five minutes from `start_ns`.
async fn read_answers(client: &Client, start_ns: i64) -> anyhow::Result<Vec<Value>> {
    let [start, end] = [start_ns, start_ns + 300 * SECOND_NS].map(|ns| ns / 1_000_000);
    let request = json!({
        "profileTypeID": CPU, "labelSelector": "{}", "start": start, "end": end, "step": 15,
        "queryType": "HEATMAP_QUERY_TYPE_INDIVIDUAL",
    });
    let mut answers = Vec::new();
    for method in ["SelectMergeStacktraces", "SelectSeries", "SelectHeatmap"] {
        let (status, answer) = client.json(&format!("querier.v1.QuerierService/{method}"), &request).await?;
        ensure!(status == 200, "{method}: {answer}");
        answers.push(answer);
    }
    let (_, pprof) = client.json("querier.v1.QuerierService/SelectMergeProfile", &request).await?;
    let values = pprof["sample"].as_array().into_iter().flatten().map(|sample| sample["value"][0].to_string());
    answers.push(json!(values.collect::<std::collections::BTreeSet<_>>()));
    for route in ["readings?query=cpu&include=tree,functions".to_owned(), format!("functions/series?query={CPU}")] {
        answers
            .push(serde_json::from_str(&client.get_text(&format!("/api/v1/{route}&from={start}&until={end}")).await?)?);
    }
    Ok(answers)
}

#[tokio::test]
async fn every_answer_counts_copies_once_wherever_they_are() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::start("copies_once", options(), &[("first", "ingester"), FRONT]).await? else {
        return Ok(());
    };
    let client = cluster.client("front");
    let start_ns = start_of_past_minute_ns(10);
    let at = |number: i64| start_ns + number * 10 * SECOND_NS;
    let pushes: Vec<_> =
        (1..=6).map(|number| request("shop", "a", 10_i64.pow(number as u32), at(number), "")).collect();
    push_all(&client, &pushes).await?;
    let once = read_answers(&client, start_ns).await?;
    let expect_once = async |place: &str| {
        for (found, expected) in read_answers(&client, start_ns).await?.iter().zip(&once) {
            ensure!(found == expected, "{place}:\n{found}\n{expected}");
        }
        Ok(())
    };

    cluster.add("second", "ingester").await?;
    cluster.server("first").kill()?;
    push_all(&client, &pushes[2..5]).await?;
    expect_once("a stand-in and a head").await?;
    cluster.server("first").launch().await?;
    expect_once("two heads").await?;
    cluster.flush(&["second"]).await?;
    expect_once("a head and a block").await?;
    cluster.flush(&["first"]).await?;
    expect_once("two blocks").await?;

    let compared = cluster.server("front").metric(OVERLAPS).await?;
    expect_once("two blocks again").await?;
    ensure!(cluster.server("front").metric(OVERLAPS).await? == compared, "blocks are compared once");
    Ok(())
}

#[tokio::test]
async fn copies_without_a_timestamp_count_once() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    let pushes = [request("shop", "a", 1, 0, "6a1c0c0e-52a4-4a53-a8f0-8d3e0a6c0b51")];
    push_all(&server.client(), &pushes).await?;
    server.flush().await?;
    server.restart().await?;
    push_all(&server.client(), &pushes).await?;
    ensure!(total(&server.client()).await? == 1, "a head and a block");
    server.flush().await?;
    ensure!(total(&server.client()).await? == 1, "two blocks");
    Ok(())
}

#[tokio::test]
async fn deleted_profiles_that_are_pushed_again_are_stored() -> anyhow::Result<()> {
    let mut server = Server::start(options().flags(FLAGS)).await?;
    let time_ns = now_ns() - 60 * SECOND_NS;
    let pushes = [request("shop", "a", 1, time_ns, ""), request("shop", "b", 10, time_ns, "")];
    push_all(&server.client(), &pushes).await?;
    for waits_for_receipt in [true, false] {
        let id = delete(&server.client(), r#"{pod="a"}"#).await?;
        if waits_for_receipt {
            wait_for_receipt(&server.client(), &id).await?;
            ensure!(total(&server.client()).await? == 10);
        }
        push_all(&server.client(), &pushes).await?;
        ensure!(total(&server.client()).await? == 11, "the profile that was kept must not count twice");
        server.kill_and_restart().await?;
        wait_for_receipt(&server.client(), &id).await?;
        ensure!(total(&server.client()).await? == 11, "after the delete");
    }
    Ok(())
}

#[tokio::test]
async fn a_calm_cluster_compares_nothing() -> anyhow::Result<()> {
    const INGESTERS: [&str; 2] = ["i0", "i1"];
    let options = options().flags(["distributor.tenant-rate-per-shard=100", "distributor.service-rate-per-shard=100"]);
    let processes = [(INGESTERS[0], "ingester"), (INGESTERS[1], "ingester"), FRONT];
    let Some(mut cluster) = Cluster::start("calm_copies", options, &processes).await? else { return Ok(()) };
    let client = cluster.client("front");
    let mut stored = async |name: &str| cluster.server(name).metric("flamelake_ingester_profiles_total").await;
    let mut pod = 0;
    wait_until("the service uses both ingesters", async || {
        pod += 1;
        push_all(&client, &[request("shop", &format!("early-{pod}"), 1, now_ns(), "")]).await?;
        Ok(stored(INGESTERS[0]).await? > 0.0 && stored(INGESTERS[1]).await? > 0.0)
    })
    .await?;
    cluster.flush(&INGESTERS).await?;

    // All blocks and heads overlap in time, and have the same service.
    let start_ns = now_ns() + 60 * SECOND_NS;
    for round in 0..3 {
        cluster.flush(&INGESTERS).await?;
        let at = |pod: i64| start_ns + (pod + round) * SECOND_NS;
        let pushes: Vec<_> = (0..16).map(|pod| request("shop", &format!("p{pod}"), 1, at(pod), "")).collect();
        push_all(&client, &pushes).await?;
        push_all(&client, &pushes).await?;
        let range = TimeRange { start_ms: start_ns / 1_000_000, end_ms: at(16) / 1_000_000 };
        ensure!(tree_total(&query_cpu_tree(&client, "{}", range).await?) == 16 * (round + 1));
    }
    ensure!(cluster.server("front").metric(OVERLAPS).await? == 0.0);
    Ok(())
}
