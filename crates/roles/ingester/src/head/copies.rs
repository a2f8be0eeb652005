//! Keeps a head from holding a profile twice, also after the ingester has forgotten its id. The querier compares a head with other
//! sources, but not with itself (docs/design/copies.md#within-one-source).

use std::sync::Arc;

use flamelake_model::{ProfileId, TimeRange};

use super::generation::Generation;
use super::{TenantHead, TenantState};

impl TenantHead {
    /// Returns true if a profile must not be added, because the unflushed rows have it. `times` are the times that a copy can have.
    ///
    /// A committed copy does not count, because a delete may be removing it. But a query whose catalog lacks that commit would read both
    /// copies from this head, so such queries are refused from now on.
    pub(crate) fn check_for_copy(&self, service: &str, id: ProfileId, times: TimeRange) -> bool {
        let times = times.start_ns().0..=times.end_ns().0;
        let has_copy = |generation: &Generation| {
            let heads = generation.partitions_of(service);
            let heads = heads.filter(|head| head.min_time_ns <= *times.end() && *times.start() <= head.max_time_ns);
            heads.flat_map(|head| head.series.iter()).any(|series| series.contains(id, &times))
        };
        let TenantState { open, flushing, retained, oldest_watermarks, has_skipped_copies, .. } =
            &mut *self.state.lock();
        if open.values().chain(flushing.iter().map(Arc::as_ref)).any(has_copy) {
            *has_skipped_copies = true;
            return true;
        }
        for flush in retained.iter().filter(|flush| flush.generations.iter().map(Arc::as_ref).any(has_copy)) {
            flush.raise_watermarks(oldest_watermarks);
        }
        false
    }

    /// Whether [`check_for_copy`](Self::check_for_copy) has ever returned true.
    pub(crate) fn has_skipped_copies(&self) -> bool {
        self.state.lock().has_skipped_copies
    }
}
