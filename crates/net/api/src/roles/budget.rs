//! The cores and the memory that all roles of a process share (docs/design/queries.md#the-budget).

use std::sync::Arc;

use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::fair::{FairPermit, FairSemaphore, PermitGatedFuture};
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::{QueryMemoryAccount, QueryMemoryBudget};

/// Who waits for a core. Pushes come first, and among pushes or queries, tenants take turns.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CoreConsumer {
    /// A push of this tenant.
    Push(TenantId),
    /// A query of this tenant.
    Query(TenantId),
}

/// The one pool of cores of a process, and the memory of its queries. Clones share them.
#[derive(Clone, Debug)]
pub struct Budget {
    cores: FairSemaphore<CoreConsumer>,
    memory: Arc<QueryMemoryBudget>,
}

impl Budget {
    /// Creates a budget with all cores that the process may use.
    pub fn new(memory: Arc<QueryMemoryBudget>) -> Self {
        let is_push = |user: &CoreConsumer| matches!(user, CoreConsumer::Push(_));
        Self { cores: FairSemaphore::with_urgent_keys(flamelake_runtime::usable_cpu_cores(), is_push), memory }
    }

    /// Creates a budget in which queries never run short of memory.
    pub fn without_memory_limit() -> Self {
        Self::new(QueryMemoryBudget::new(u64::MAX, MemoryPressure::disabled(), SystemClock::shared()))
    }

    /// Sets how many pushes are decoded at once. The default is the number of cores.
    pub fn set_push_threads(&self, threads: usize) {
        self.cores.set_urgent_permits(threads);
    }

    /// Waits until a push may be decoded. It never waits for a query.
    pub async fn take_core_for_push(&self, tenant: &TenantId) -> FairPermit<CoreConsumer> {
        self.cores.acquire(&CoreConsumer::Push(tenant.clone())).await
    }

    /// Runs a part of a query on the cores that pushes leave. It holds a core only while it computes.
    pub fn compute<F: Future>(&self, tenant: &TenantId, part: F) -> PermitGatedFuture<CoreConsumer, F> {
        self.cores.run_with_permit(CoreConsumer::Query(tenant.clone()), part)
    }

    /// See [`QueryMemoryBudget::is_process_short_of_memory`].
    pub fn is_process_short_of_memory(&self) -> bool {
        self.memory.is_process_short_of_memory()
    }

    /// See [`QueryMemoryBudget::run_query_with_restarts`]. A query that never fits fails with `resource_exhausted`.
    pub async fn run_query<T, F: Future<Output = Result<T, StatusError>>>(
        &self,
        outer: &QueryMemoryAccount,
        start_attempt: impl Fn(QueryMemoryAccount) -> F,
    ) -> Result<T, StatusError> {
        let query = Box::pin(self.memory.run_query_with_restarts(outer, start_attempt));
        query.await.map_err(|error| StatusError::resource_exhausted(error.to_string()))?
    }
}
