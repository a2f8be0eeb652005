//! Tests promises P1, P2 and P6 of `ARCHITECTURE.md` for a cluster: every acknowledged profile is counted exactly once, whichever process
//! dies, hangs, joins or leaves.
#![expect(clippy::print_stdout, reason = "the account is what a reader of the test wants to see")]
#![expect(clippy::disallowed_methods, reason = "it measures real processes")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::random_duration_around;
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{ServerOptions, wait_until};
use flamelake_testkit::seeded_rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

const INGESTERS: [&str; 3] = ["ingester-0", "ingester-1", "ingester-2"];
/// The name and the roles of each process in the cluster.
pub(crate) const PROCESSES: [(&str, &str); 9] = [
    ("ingester-0", "ingester"),
    ("ingester-1", "ingester"),
    ("ingester-2", "ingester"),
    ("gateway-0", "store-gateway"),
    ("gateway-1", "store-gateway"),
    ("compactor-0", "compactor"),
    ("compactor-1", "compactor"),
    ("front-0", "distributor,querier"),
    ("front-1", "distributor,querier"),
];
/// Long enough for a member to be considered lost: more than `ring.lease-ttl` plus `ring.forget-after`.
pub(crate) const MEMBER_LOSS_DELAY: Duration = Duration::from_secs(5);
const MEAN_PAUSE: Duration = Duration::from_millis(500);

/// Returns options with short intervals, so that blocks are flushed and merged continuously and dead members are soon considered lost.
pub(crate) fn options() -> ServerOptions {
    ServerOptions::new().high_rate_limits().flags([
        "ingester.flush-interval=1s",
        "ingester.retain-after-commit=70m",
        "compactor.compaction-interval=500ms",
        "ring.lease-ttl=2s",
        "ring.forget-after=1s",
    ])
}

/// A cluster under load, with the ledger of the pushes.
pub(crate) struct ClusterUnderLoad {
    pub(crate) cluster: Cluster,
    pushers: BackgroundPushers,
    rng: StdRng,
}

impl ClusterUnderLoad {
    async fn start(who: &str) -> anyhow::Result<Option<Self>> {
        let Some(cluster) = Cluster::start(who, options(), &PROCESSES).await? else { return Ok(None) };
        Ok(Some(Self::with_cluster(who, cluster)))
    }

    /// Starts background pushes to the cluster, which must have the processes `front-0` and `front-1`.
    pub(crate) fn with_cluster(who: &str, cluster: Cluster) -> Self {
        let pushers = BackgroundPushers::start_on(&[cluster.client("front-0"), cluster.client("front-1")], 0).paced();
        Self { cluster, pushers, rng: seeded_rng(who) }
    }

    /// Sleeps for a random time of about half a second, so that faults hit the cluster at varying moments. The clients then push at
    /// full speed for a moment.
    pub(crate) async fn wait_briefly(&mut self) {
        let delay = random_duration_around(&mut self.rng, MEAN_PAUSE);
        self.pushers.wait_before_fault(delay).await;
    }

    /// Like `wait_briefly`, but waits only until the clients push at full speed.
    pub(crate) async fn wait_for_full_load(&self) {
        self.pushers.wait_before_fault(Duration::ZERO).await;
    }

    fn any(&mut self, of: &[&'static str]) -> &'static str {
        of.choose(&mut self.rng).expect("a list with members")
    }

    /// Checks that queries find all acknowledged profiles and that pushes succeed. Prints how long each took to recover.
    pub(crate) async fn expect_available(&self, what: &str) -> anyhow::Result<()> {
        self.expect_available_at("front-0", what).await
    }

    /// Like `expect_available`, but sends the queries to the process `front`.
    pub(crate) async fn expect_available_at(&self, front: &str, what: &str) -> anyhow::Result<()> {
        let begun = Instant::now();
        let before = self.pushers.ledger().acknowledged_count();
        wait_until("a first push", async || Ok(self.pushers.ledger().acknowledged_count() > 0)).await?;
        let verified = self.pushers.ledger().verify(&self.cluster.client(front)).await;
        verified.with_context(|| format!("{what}. The log of {front} ends with:\n{}", self.cluster.log_tail(front)))?;
        let query_time = begun.elapsed();
        while self.pushers.ledger().acknowledged_count() == before {
            ensure!(begun.elapsed() < Duration::from_secs(60), "{what}: pushes are refused for a minute");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        println!("{what}: answers after {query_time:?}, pushes after {:?}", begun.elapsed());
        Ok(())
    }

    /// Stops the pushes. Checks that both front-end processes return every acknowledged profile once, and that no catalog needed repair.
    pub(crate) async fn finish(self) -> anyhow::Result<()> {
        let Self { cluster, pushers, .. } = self;
        let ledger = pushers.stop().await?;
        for front in ["front-0", "front-1"] {
            ledger.verify_with_time_series(&cluster.client(front)).await?;
        }
        cluster.expect_no_repairs()
    }
}

#[tokio::test]
async fn survives_the_death_of_everybody() -> anyhow::Result<()> {
    let Some(mut run) = ClusterUnderLoad::start("survives_the_death_of_everybody").await? else { return Ok(()) };
    for (name, _) in PROCESSES {
        run.wait_briefly().await;
        run.cluster.server(name).kill()?;
        run.wait_briefly().await;
        run.cluster.server(name).launch().await?;
        run.expect_available(name).await?;
    }
    // Two ingesters are down at once, for long enough that the third recovers their logs.
    let a = INGESTERS[0];
    let b = INGESTERS[1];
    run.wait_for_full_load().await;
    run.cluster.server(a).kill()?;
    run.cluster.server(b).kill()?;
    run.expect_available("two ingesters lost").await?;
    run.cluster.server(a).launch().await?;
    run.cluster.server(b).launch().await?;
    run.expect_available("two ingesters back").await?;
    run.finish().await
}

#[tokio::test]
async fn survives_sleepers() -> anyhow::Result<()> {
    let Some(mut run) = ClusterUnderLoad::start("survives_sleepers").await? else { return Ok(()) };
    for name in ["ingester-0", "gateway-0", "compactor-0", "front-1", "ingester-1"] {
        run.wait_briefly().await;
        run.cluster.server(name).pause()?;
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        run.cluster.server(name).resume()?;
        run.expect_available(&format!("{name} woke up")).await?;
    }
    run.finish().await
}

#[tokio::test]
async fn survives_the_loss_of_etcd_and_of_the_bucket() -> anyhow::Result<()> {
    let Some(mut run) = ClusterUnderLoad::start("survives_the_loss_of_etcd").await? else { return Ok(()) };
    run.wait_briefly().await;
    run.cluster.etcd().kill();
    tokio::time::sleep(MEMBER_LOSS_DELAY).await;
    run.expect_available("no etcd").await?;
    run.cluster.etcd().restart();
    run.expect_available("etcd back").await?;
    run.cluster.etcd().kill_and_delete_data();
    run.wait_briefly().await;
    run.cluster.etcd().restart();
    run.expect_available("etcd wiped").await?;
    run.wait_briefly().await;
    run.cluster.s3.kill();
    tokio::time::sleep(MEMBER_LOSS_DELAY).await;
    run.cluster.s3.restart_and_check_ready()?;
    run.expect_available("bucket back").await?;
    let victim = run.any(&INGESTERS);
    run.wait_for_full_load().await;
    run.cluster.server(victim).kill_and_restart().await?;
    run.expect_available(victim).await?;
    run.finish().await
}

#[tokio::test]
async fn survives_rolling_restarts_and_scaling() -> anyhow::Result<()> {
    let Some(mut run) = ClusterUnderLoad::start("survives_rolling_restarts").await? else { return Ok(()) };
    for (name, _) in PROCESSES {
        run.wait_for_full_load().await;
        run.cluster.server(name).restart().await?;
        run.expect_available(name).await?;
    }
    run.cluster.add("ingester-3", "ingester").await?;
    run.cluster.add("ingester-4", "ingester").await?;
    run.expect_available("five ingesters").await?;
    for name in ["ingester-4", "ingester-0", "ingester-2"] {
        run.wait_briefly().await;
        let mut server = run.cluster.take(name).expect("it runs");
        let status = server.stop().await?;
        ensure!(status.success(), "{name} ended with {status}");
        run.expect_available(&format!("without {name}")).await?;
    }
    run.finish().await
}
