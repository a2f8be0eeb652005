//! The permit of a push to use one of the cores that decode.
//!
//! A report of a node is decoded in many small steps. If each step queued for a permit of its own, the report would leave the CPU's cache
//! between them. So the small steps of such a request share a permit, until it is used up or the request has to wait for anything.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;

use flamelake_api::roles::{Budget, CoreConsumer};
use flamelake_model::TenantId;
use flamelake_runtime::fair::FairPermit;

/// How much uncompressed input the steps that share a permit may have together. That takes up to 3 ms as pprof.
pub(crate) const PERMIT_BYTES: u64 = 512 << 10;
/// Each step has a fixed cost too, so it counts as at least this much.
const STEP_BYTES_MIN: u64 = 8 << 10;

tokio::task_local! {
    /// The unused rest of the permit of the request's previous step.
    static LEFT_OVER: Cell<Option<CorePermit>>;
}

/// The permission to use a core. It ends when it is dropped.
pub(crate) struct CorePermit {
    _permit: FairPermit<CoreConsumer>,
    used_bytes: u64,
}

impl CorePermit {
    /// Waits for a permit for a step with `bytes` of input, unless the last step has left enough of its own.
    pub(crate) async fn take(budget: &Budget, tenant: &TenantId, bytes: u64) -> Self {
        let bytes = bytes.max(STEP_BYTES_MIN);
        let left_over = LEFT_OVER.try_with(Cell::take).ok().flatten();
        match left_over.filter(|permit| permit.used_bytes.saturating_add(bytes) <= PERMIT_BYTES) {
            Some(permit) => Self { used_bytes: permit.used_bytes + bytes, ..permit },
            None => Self { _permit: budget.take_core_for_push(tenant).await, used_bytes: bytes },
        }
    }

    /// Leaves the permit to the next step. Outside of [`share_permits`], it ends.
    pub(crate) fn pass_on(self) {
        LEFT_OVER.try_with(|left_over| left_over.set(Some(self))).ok();
    }
}

/// Runs a request whose steps share their permits. It holds none of them while it waits.
pub(crate) async fn share_permits<F: Future>(mut request: Pin<Box<F>>) -> F::Output {
    poll_fn(|context| LEFT_OVER.sync_scope(Cell::new(None), || request.as_mut().poll(context))).await
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use futures::poll;

    use super::*;

    /// Returns whether another tenant, which queues during a request's first step, gets the only core before the second step ends.
    async fn gives_way(second_bytes: u64, waits: bool) -> bool {
        let budget = Budget::without_memory_limit();
        budget.set_push_threads(1);
        let [own, other] = ["own", "other"].map(|name| TenantId::parse(name).unwrap());
        let first = CorePermit::take(&budget, &own, PERMIT_BYTES / 2).await;
        let mut queued = pin!(CorePermit::take(&budget, &other, 1));
        assert!(poll!(&mut queued).is_pending());
        let mut request = pin!(share_permits(Box::pin(async {
            first.pass_on();
            if waits {
                pending::<()>().await;
            }
            let _second = CorePermit::take(&budget, &own, second_bytes).await;
            pending::<()>().await;
        })));
        assert!(poll!(&mut request).is_pending());
        poll!(&mut queued).is_ready()
    }

    #[tokio::test]
    async fn a_turn_lasts_until_it_is_used_up_or_its_request_waits() {
        assert!(!gives_way(PERMIT_BYTES / 2, false).await);
        assert!(gives_way(PERMIT_BYTES / 2 + 1, false).await);
        assert!(gives_way(1, true).await);
    }
}
