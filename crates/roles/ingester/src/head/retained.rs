//! The rows that stay in memory after their commit (docs/design/queries.md#the-last-hour). They answer the queries that were planned just before the
//! commit, and later queries in place of their block.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::BlockMeta;

use super::generation::Generation;
use super::memory::MemoryAccount;
use super::{TenantHead, TenantState};

/// The generations that one flush has committed.
#[derive(Clone, Debug)]
pub(super) struct RetainedFlush {
    pub(super) generations: Vec<Arc<Generation>>,
    /// The id of a block that has exactly these rows, if there is one.
    pub(super) block: Option<String>,
    committed_at: Duration,
}

impl RetainedFlush {
    pub(super) fn raise_watermarks(&self, watermarks: &mut BTreeMap<String, u64>) {
        for generation in &self.generations {
            if watermarks.get(&generation.log).is_none_or(|watermark| *watermark < generation.to) {
                watermarks.insert(generation.log.clone(), generation.to);
            }
        }
    }
}

impl TenantHead {
    /// Records that the generations are in the blocks of catalog version `version`. `block` is given if the rows may answer in its place.
    pub(crate) fn mark_committed(
        &self,
        memory: &MemoryAccount,
        generations: &[Arc<Generation>],
        block: Option<&BlockMeta>,
        version: u64,
        now: Duration,
    ) {
        // A block has some of these rows, and no others. It lacks those that another process has committed.
        let rows: u64 = generations.iter().map(|generation| generation.count_rows()).sum();
        let block = block.filter(|block| block.profile_count() == rows).map(|block| block.ulid.to_string());
        memory.retain(generations.iter().map(|generation| generation.bytes).sum());
        let mut state = self.state.lock();
        state.flushed_version = version;
        state.flushing.retain(|flushing| !generations.iter().any(|done| Arc::ptr_eq(flushing, done)));
        state.retained.push(RetainedFlush { generations: generations.to_vec(), block, committed_at: now });
    }

    /// Removes all state for a write-ahead log that has been deleted completely. The catalog may now also forget how much of that log is in
    /// blocks.
    pub(crate) fn forget_log(&self, memory: &MemoryAccount, log: &str) {
        let mut state = self.state.lock();
        let mut had_rows = state.oldest_watermarks.remove(log).is_some();
        for flush in &mut state.retained {
            for generation in flush.generations.extract_if(.., |generation| generation.log == log) {
                memory.release_retained(generation.bytes);
                flush.block = None;
                had_rows = true;
            }
        }
        state.retained.retain(|flush| !flush.generations.is_empty());
        if had_rows {
            // Nothing records any more which rows of this log have left memory. A query that was planned before the last flush could miss
            // them unnoticed, so refuse such queries from now on.
            state.first_version = state.flushed_version.max(state.first_version);
        }
    }

    /// From now on, refuses the queries whose catalog lacks a commit from before `cutoff`.
    pub(crate) fn refuse_older_plans(&self, cutoff: Duration) {
        let TenantState { retained, oldest_watermarks, .. } = &mut *self.state.lock();
        for flush in retained.iter().take_while(|flush| flush.committed_at <= cutoff) {
            flush.raise_watermarks(oldest_watermarks);
        }
    }

    /// Frees the rows that were committed before `cutoff`.
    pub(crate) fn drop_retained(&self, memory: &MemoryAccount, cutoff: Duration) {
        let mut state = self.state.lock();
        let count = state.retained.iter().take_while(|flush| flush.committed_at <= cutoff).count();
        let dropped: Vec<_> = state.retained.drain(..count).collect();
        for flush in &dropped {
            flush.raise_watermarks(&mut state.oldest_watermarks);
            memory.release_retained(flush.generations.iter().map(|generation| generation.bytes).sum());
        }
        // Freeing the rows takes time, and pushes need the lock.
        drop(state);
    }

    /// Lists when the retained rows were committed, oldest first.
    pub(crate) fn list_commit_times(&self) -> Vec<Duration> {
        self.state.lock().retained.iter().map(|flush| flush.committed_at).collect()
    }
}
