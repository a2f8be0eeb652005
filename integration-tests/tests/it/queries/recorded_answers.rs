//! Replays the recorded answers of all query routes, which are in `testdata/answers`. The README of that folder describes its files.
//!
//! The same profiles must give the same answers wherever they are stored (promise P8 of `ARCHITECTURE.md`). Each request is sent twice, so
//! that the caches answer too.

mod answer;
mod fleet;
mod layouts;
mod recording;
mod two_builds;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::Server;
use flamelake_integration_tests::cluster::Cluster;
use flamelake_testkit::cargo_package_dir;
use serde_json::Value;

use fleet::{Fleet, Half};
use layouts::Layout;
use recording::Recording;

/// The sections of the OpenAPI document whose routes do not query profiles. Every route of any other section needs a recorded answer.
const SECTIONS_WITHOUT_QUERIES: [&str; 16] = [
    "Cardinality",
    "Configuration and profiles of the server",
    "Datadog",
    "Deleting data",
    // These routes list the documents that a background job has stored, so their answers depend on when it ran.
    "Findings and releases",
    "Ingesters",
    "Members of the cluster",
    "Sending profiles",
    "Settings and recording rules",
    "Single files",
    "Source code",
    "Symbols of native programs",
    "Tenants, tokens and usage",
    "The server",
    "Times as people type them",
    "Web UI and sign-in",
];

fn answers_folder() -> PathBuf {
    cargo_package_dir().join("testdata/answers")
}

#[tokio::test]
async fn from_the_head_and_from_blocks() -> anyhow::Result<()> {
    let fleet = Fleet::generate()?;
    let recording = Recording::read_or_renew(&fleet).await?;
    let server = layouts::start_with_all_in_head(&fleet).await?;
    recording.replay(&server.client(), Layout::Head).await?;

    server.flush().await?;
    recording.replay(&server.client(), Layout::Blocks).await
}

#[tokio::test]
async fn from_memory_in_place_of_blocks() -> anyhow::Result<()> {
    let fleet = Fleet::generate()?;
    let recording = Recording::read_or_renew(&fleet).await?;
    let server = Server::start(layouts::options().answering_last_hour()).await?;
    fleet.push(&server.client(), Half::First).await?;
    server.flush().await?;
    fleet.push(&server.client(), Half::Second).await?;
    recording.replay(&server.client(), Layout::HalfAndHalf).await?;
    let answered = server.metric("flamelake_querier_blocks_from_ingesters_total").await?;
    ensure!(answered > 0.0, "the ingester has not answered for any block");
    Ok(())
}

#[tokio::test]
async fn from_both_and_from_sums() -> anyhow::Result<()> {
    let fleet = Fleet::generate()?;
    let recording = Recording::read_or_renew(&fleet).await?;
    let mut server = Server::start(layouts::options()).await?;
    fleet.push(&server.client(), Half::First).await?;
    server.flush().await?;
    fleet.push(&server.client(), Half::Second).await?;
    recording.replay(&server.client(), Layout::HalfAndHalf).await?;

    layouts::compact_server(&mut server, &fleet).await?;
    recording.replay(&server.client(), Layout::Sums).await
}

#[tokio::test]
async fn from_a_cluster() -> anyhow::Result<()> {
    const INGESTERS: [&str; 2] = ["ingester-0", "ingester-1"];
    let processes = [
        (INGESTERS[0], "ingester"),
        (INGESTERS[1], "ingester"),
        ("gateway-0", "store-gateway"),
        ("gateway-1", "store-gateway"),
        ("front", "distributor,querier"),
    ];
    let who = "recorded_answers::from_a_cluster";
    let Some(mut cluster) = Cluster::start(who, layouts::options(), &processes).await? else { return Ok(()) };
    cluster.add_with_flags("small-cache", "querier", &[layouts::SMALL_CACHE]).await?;
    let fleet = Fleet::generate()?;
    let recording = Recording::read_or_renew(&fleet).await?;
    let large_trees = recording.of_large_trees();

    fleet.push(&cluster.client("front"), Half::First).await?;
    cluster.flush(&INGESTERS).await?;
    fleet.push(&cluster.client("front"), Half::Second).await?;
    recording.replay(&cluster.client("front"), Layout::HalfAndHalf).await?;
    large_trees.replay(&cluster.client("small-cache"), Layout::HalfAndHalf).await.context("with a small cache")?;

    cluster.flush(&INGESTERS).await?;
    layouts::compact_cluster(&mut cluster, &fleet).await?;
    recording.replay(&cluster.client("front"), Layout::Sums).await?;
    large_trees.replay(&cluster.client("small-cache"), Layout::Sums).await.context("with a small cache")?;
    let rounds = cluster.server("small-cache").metric("flamelake_querier_tree_rounds_total").await?;
    ensure!(rounds > 0.0, "the querier with the small cache has not searched a tree in rounds");
    cluster.expect_no_errors()
}

#[test]
fn each_query_route_has_one() -> anyhow::Result<()> {
    let text = std::fs::read_to_string(cargo_package_dir().join("../crates/server/flamelake/openapi.json"))?;
    let document: Value = serde_json::from_str(&text)?;
    let recording = Recording::read()?;
    let mut sections = BTreeSet::new();
    let mut missing = Vec::new();
    for (path, operations) in document["paths"].as_object().context("the document has no paths")? {
        for (method, operation) in operations.as_object().context("a path has no operations")? {
            let section = operation["tags"][0].as_str().context("an operation has no section")?;
            sections.insert(section);
            let method = method.to_uppercase();
            if !SECTIONS_WITHOUT_QUERIES.contains(&section) && !recording.has_success(&method, path) {
                missing.push(format!("{method} {path}"));
            }
        }
    }
    ensure!(missing.is_empty(), "these routes have no successful request in testdata/answers: {missing:#?}");
    for section in SECTIONS_WITHOUT_QUERIES {
        ensure!(sections.contains(section), "the OpenAPI document has no section `{section}`");
    }
    Ok(())
}
