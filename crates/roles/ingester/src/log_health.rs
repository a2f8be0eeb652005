//! Tests whether this ingester can write to its write-ahead log, once a write fails or is late (docs/design/health.md).

use std::sync::Arc;
use std::time::Duration;

use flamelake_journal::JournalEntry;
use flamelake_model::{ErrorCode, HasErrorCode as _, TenantId};
use flamelake_runtime::format_error_chain;

use crate::error::IngesterError;
use crate::shared::IngesterState;

/// A write that takes this long starts the tests.
const WRITE_LATE_AFTER: Duration = Duration::from_secs(1);
/// A test waits for the write before it and for its own, as a push does.
const SLOW_AFTER: Duration = Duration::from_secs(3);

/// Runs until the ingester stops. `flush_interval` is the configured pause between two writes.
pub(crate) async fn watch(shared: Arc<IngesterState>, flush_interval: Duration) {
    let is_late = || shared.journal().map_or(true, |journal| journal.time_in_write() >= WRITE_LATE_AFTER);
    let watch = shared.log_health.watch(&shared.clock, SLOW_AFTER + flush_interval, is_late, || test(&shared));
    shared.stopping.run_until_cancelled(watch).await;
}

async fn test(shared: &IngesterState) -> Result<(), String> {
    let empty = JournalEntry { tenant: TenantId::anonymous(), frames: Vec::new() };
    let write = async { Ok::<_, IngesterError>(shared.journal()?.append(empty).await?) };
    match write.await {
        // A full log refuses each push by itself, with the code that tells agents to slow down.
        Err(error) if error.code() != ErrorCode::ResourceExhausted => Err(format_error_chain(&error)),
        _ => Ok(()),
    }
}
