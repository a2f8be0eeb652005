//! Simulates a cluster that mixes the current release with release 0.1.1. In the old release, the catalog does not record which ingesters
//! hold rows of a tenant. Old queriers therefore query all ingesters, and old distributors spread every tenant over all ingesters.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{ClusterMemberClient, IngesterMembershipSnapshot, IngesterQueryApi, QueryIngesterLocator};
use flamelake_config::ByteSize;
use flamelake_distributor::DistributorConfig;
use flamelake_model::StatusError;
use rand::RngExt;

use crate::world::World;

/// The chance that a process starts with the old release, in a run that mixes them.
const OLD_CHANCE: f64 = 0.4;

/// The release that a process runs. It is chosen at random at each start, so a restart can be an upgrade or a rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    WithoutMarks,
    Current,
}

impl Release {
    /// Chooses whether a starting process runs the old or the current release. Only runs with an even seed use the old one. They stop using
    /// it once any catalog has been written in format 2, which rules out a rollback.
    pub(crate) fn choose(world: &World) -> Self {
        let is_old = world.seed().is_multiple_of(2) && world.draw(|rng| rng.random_bool(OLD_CHANCE));
        if is_old && !world.objects.lock().written.has_format_2 { Self::WithoutMarks } else { Self::Current }
    }

    /// Returns the distributor's configuration. The distributor spreads a tenant over more ingesters as its push rate rises. A third of the
    /// runs set a very low rate per ingester, so that the number of ingesters per tenant grows and shrinks during the run.
    pub(crate) fn distributor_config(self, world: &World) -> DistributorConfig {
        let default = DistributorConfig::default();
        let tenant_rate_per_shard = match self {
            Self::WithoutMarks => ByteSize(0),
            Self::Current if world.seed().is_multiple_of(3) => ByteSize(16),
            Self::Current => default.tenant_rate_per_shard,
        };
        DistributorConfig { tenant_rate_per_shard, ..default }
    }

    pub(crate) fn query_targets(self, targets: Arc<dyn QueryIngesterLocator>) -> Arc<dyn QueryIngesterLocator> {
        match self {
            Self::WithoutMarks => Arc::new(IgnoringMarks(targets)),
            Self::Current => targets,
        }
    }
}

struct IgnoringMarks(Arc<dyn QueryIngesterLocator>);

#[async_trait]
impl QueryIngesterLocator for IgnoringMarks {
    fn all(&self) -> IngesterMembershipSnapshot {
        IngesterMembershipSnapshot { marking: BTreeSet::new(), ..self.0.all() }
    }

    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError> {
        self.0.catch_up(epoch).await
    }

    async fn changed(&self, epoch: u64) {
        self.0.changed(epoch).await;
    }

    fn stand_ins(&self, missing: &str) -> Vec<ClusterMemberClient<dyn IngesterQueryApi>> {
        self.0.stand_ins(missing)
    }

    async fn is_reachable(&self, name: &str) -> bool {
        self.0.is_reachable(name).await
    }

    fn is_recoverable(&self, name: &str) -> bool {
        self.0.is_recoverable(name)
    }
}
