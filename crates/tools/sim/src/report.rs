//! The report of a simulation run: its failures, its trace and its statistics.

use std::time::Duration;

use flamelake_catalog::{RemovalReason, StoredCommit};

/// The result of one simulation run.
#[derive(Clone, Debug)]
pub struct SimulationReport {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// The guarantees that were violated. Empty if the run passed.
    pub failures: Vec<String>,
    /// The lines of the trace. Empty unless the run was traced.
    pub trace: Vec<String>,
    /// A hash of the trace, without the log messages of the processes. Identical runs have the same hash.
    pub hash: u64,
    /// The number of trace lines that the hash covers.
    pub lines: u64,
    /// The number of events that were handled.
    pub events: u64,
    /// The duration of the run in simulated time.
    pub took: Duration,
    /// The number of pushed profiles that were acknowledged.
    pub acknowledged: u64,
    /// The number of profiles whose push failed or had an unknown outcome.
    pub refused: u64,
    /// The number of queries that succeeded.
    pub answered: u64,
    /// The number of queries that failed.
    pub unanswered: u64,
    /// How often an ingester answered a query in place of an unreachable ingester, by reading that ingester's write-ahead log.
    pub stand_in_answers: u64,
    /// How often an ingester answered for a block from its memory.
    pub answered_blocks: u64,
    /// Counts of the catalog commits of the run, by kind.
    pub written: CatalogCommitCounts,
}

/// Counts of the catalog commits that the object store has accepted, by kind. Tests use them to check that the simulation really exercises
/// upgrades, splits, deletes and repairs.
#[derive(Clone, Copy, Debug, Default)]
pub struct CatalogCommitCounts {
    /// The number of commits that upgraded a catalog from format 1.
    pub upgrades: u64,
    /// The number of commits that split blocks into shards (blocks that each hold a part of the services).
    pub splits: u64,
    /// The number of commits that split existing shards into smaller ones, because the tenant has grown.
    pub further_splits: u64,
    /// The number of commits in which a delete replaced a block.
    pub rewrites: u64,
    /// The number of catalog repairs. It is found by counting seals, the marker objects with which each repair begins.
    pub repairs: u64,
}

impl CatalogCommitCounts {
    pub(crate) fn count(&mut self, key: &str, bytes: &[u8]) {
        if !key.contains("/catalog/0") {
            return;
        }
        let Ok(stored) = StoredCommit::parse(bytes) else {
            self.repairs += 1;
            return;
        };
        self.rewrites += u64::from(stored.commit.reason == Some(RemovalReason::Deleted));
        self.upgrades += u64::from(stored.commit.is_empty());
        if let Some(first) = stored.commit.add.first().filter(|meta| meta.is_split) {
            self.splits += 1;
            self.further_splits += u64::from(1 << first.shard.hash_prefix_length() > stored.commit.add.len());
        }
    }
}
