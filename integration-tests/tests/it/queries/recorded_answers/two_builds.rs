//! Replays the recorded requests on clusters that are in the middle of a rolling upgrade, or of its rollback.
//!
//! A release may change an answer on purpose, for example the wording of a comparison. So each querier must give the answers of a cluster
//! that consists only of its own build. For the build under test, these are the recorded answers.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::server::binary_path;

use super::fleet::{Fleet, Half};
use super::layouts::{self, Layout};
use super::recording::Recording;

const INGESTERS: [&str; 2] = ["ingester-0", "ingester-1"];
const GATEWAYS: [&str; 2] = ["gateway-0", "gateway-1"];

/// The builds of the processes that store and read profiles.
struct Backends<'a> {
    name: &'a str,
    /// The builds of the first ingester and store-gateway, and of the second ones.
    readers: [&'a Path; 2],
    compactor: &'a Path,
}

#[tokio::test]
#[ignore = "requires an earlier release in FLAMELAKE_PREVIOUS"]
async fn give_the_answers_of_the_querier() -> anyhow::Result<()> {
    let old = PathBuf::from(std::env::var_os("FLAMELAKE_PREVIOUS").context("FLAMELAKE_PREVIOUS is not set")?);
    let new = binary_path()?;
    let fleet = Fleet::generate()?;
    let recording = Recording::read()?;
    // The old backends come first, because their old querier provides the answers that the other old queriers must give.
    let all_backends = [
        Backends { name: "old", readers: [&old, &old], compactor: &old },
        Backends { name: "new", readers: [&new, &new], compactor: &new },
        Backends { name: "mixed", readers: [&old, &new], compactor: &new },
    ];
    let mut old_recordings: [Option<Recording>; 2] = [None, None];
    let mut failures = Vec::new();
    for backends in all_backends {
        let mut cluster = start_cluster(&backends, &old, &new).await?;
        fleet.push(&cluster.client("old"), Half::First).await?;
        cluster.flush(&INGESTERS).await?;
        fleet.push(&cluster.client("new"), Half::Second).await?;
        for (layout, old_recording) in [Layout::HalfAndHalf, Layout::Sums].into_iter().zip(&mut old_recordings) {
            if layout == Layout::Sums {
                cluster.flush(&INGESTERS).await?;
                cluster.set_binary(backends.compactor);
                layouts::compact_cluster(&mut cluster, &fleet).await?;
            }
            let old_recording = match old_recording {
                Some(known) => known,
                None => old_recording.insert(recording.with_answers_of(&cluster.client("old"), layout).await?),
            };
            let queriers = [
                ("old", &*old_recording),
                ("old-small", &old_recording.of_large_trees()),
                ("new", &recording),
                ("new-small", &recording.of_large_trees()),
            ];
            for (querier, expected) in queriers {
                if let Err(error) = expected.replay(&cluster.client(querier), layout).await {
                    failures.push(format!("querier {querier} with {} backends: {error:#}", backends.name));
                }
            }
        }
        cluster.expect_no_errors()?;
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n\n\n"));
    Ok(())
}

/// Starts the backends without their compactor. Also starts two queriers of each build, one of which has a small cache.
async fn start_cluster(backends: &Backends<'_>, old: &Path, new: &Path) -> anyhow::Result<Cluster> {
    let cluster = Cluster::prepare("recorded_answers::two_builds", layouts::options())?;
    let mut cluster = cluster.context("this test requires etcd and an S3 server")?;
    for (index, binary) in backends.readers.into_iter().enumerate() {
        cluster.set_binary(binary);
        cluster.add(INGESTERS[index], "ingester").await?;
        cluster.add(GATEWAYS[index], "store-gateway").await?;
    }
    for (name, binary) in [("old", old), ("new", new)] {
        cluster.set_binary(binary);
        cluster.add(name, "distributor,querier").await?;
        cluster.add_with_flags(&format!("{name}-small"), "querier", &[layouts::SMALL_CACHE]).await?;
    }
    Ok(cluster)
}
