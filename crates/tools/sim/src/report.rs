//! What a run reports.

use std::time::Duration;

use flamelake_catalog::{RemovalReason, StoredCommit};

/// The result of one simulation run.
#[derive(Clone, Debug)]
pub struct Report {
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
    /// The number of frames that were acknowledged.
    pub acknowledged: u64,
    /// The number of frames whose push failed or had an unknown outcome.
    pub refused: u64,
    /// The number of queries that succeeded.
    pub answered: u64,
    /// The number of queries that failed.
    pub unanswered: u64,
    /// The number of partial answers that one ingester served from the log of an unreachable ingester.
    pub stand_in_answers: u64,
    /// What the commits of the run have done.
    pub written: Written,
}

/// Counts of the commits that the object store has accepted. They show that runs reach the states that they are meant to test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    /// Whether any commit had format 2.
    pub has_format_2: bool,
    /// Commits that moved a catalog from format 1.
    pub upgrades: u64,
    /// Commits that divided blocks among shards.
    pub splits: u64,
    /// The splits whose sources were shards already, because the tenant has grown.
    pub further_splits: u64,
    /// Commits of deletes.
    pub rewrites: u64,
    /// Seals, with which repairs begin.
    pub repairs: u64,
}

impl Written {
    pub(crate) fn count(&mut self, key: &str, bytes: &[u8]) {
        if !key.contains("/catalog/0") {
            return;
        }
        let Ok(stored) = StoredCommit::parse(bytes) else {
            self.repairs += 1;
            return;
        };
        self.rewrites += u64::from(stored.commit.reason == Some(RemovalReason::Deleted));
        self.has_format_2 |= stored.format >= 2;
        self.upgrades += u64::from(stored.commit.is_empty());
        if let Some(first) = stored.commit.add.first().filter(|meta| meta.is_split) {
            self.splits += 1;
            self.further_splits += u64::from(1 << first.shard.bits() > stored.commit.add.len());
        }
    }
}
