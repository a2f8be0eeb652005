//! A request: the value that every step of a query is given (docs/design/queries.md#a-request).

use std::sync::Arc;

use flamelake_api::roles::QuerierRequest;
use flamelake_model::TenantId;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_runtime::query_memory::QueryMemoryAccount;

use crate::batcher::BatcherHandle;
use crate::check::Now;
use crate::limits::RequestLimits;
use crate::notices::Notices;

/// One request, which may run any number of queries. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Request {
    /// The tenants whose profiles are read.
    pub tenants: Arc<[TenantId]>,
    /// Who has sent the request, for its log line. Empty for a request of the server itself.
    pub caller: Arc<str>,
    /// The limits of these tenants.
    pub limits: Arc<RequestLimits>,
    /// Whether results, notices and errors name their tenant.
    pub shows_tenant: bool,
    /// The ages in the tenants' limits count from this time, so that all queries of the request read the same profiles.
    pub began: Now,
    /// Whether the client understands label names with any characters.
    pub utf8_label_names: bool,
    /// What the response must say besides its result.
    pub notices: Notices,
    /// Runs the queries. It holds the deadline, the version of each catalog and the meter.
    pub querier: Arc<dyn QuerierRequest>,
    /// The account of the attempt that [`QueryFrontend::in_budget`](crate::QueryFrontend::in_budget) has started.
    pub memory: QueryMemoryAccount,
    /// If set, the queries run jointly with those of other services.
    pub batcher: Option<Arc<BatcherHandle<BatchOwner>>>,
    /// What an earlier request has learnt about the senders of the same profiles.
    pub senders: Option<Arc<KnownSenders>>,
}

/// On whose behalf the queries of a batch run.
#[derive(Debug)]
pub enum BatchOwner {
    /// The background check of this tenant.
    Check(TenantId),
    /// A request that has left the queue. It has no batcher itself.
    Request(Box<Request>),
}

/// What a coverage has shown about the senders of some profiles. It saves queries when their next minutes are read.
#[derive(Debug)]
pub struct KnownSenders {
    /// The labels that differ between the samples of one push.
    pub sample_labels: SampleLabelNamesByService,
    /// Whether profilers of machines were among them. These then ran before the next minutes began.
    pub has_machines: bool,
}

impl Request {
    /// Returns how many of `wanted` independent queries may run at once, so that they wait for the bucket together. A request that is short
    /// of memory runs one at a time, and so does a detector in a batch, whose batcher expects one query.
    pub fn limit_concurrency(&self, wanted: usize) -> usize {
        if self.batcher.is_some() || self.memory.should_minimise_memory_use() { 1 } else { wanted }
    }

    /// See [`Notices::list_excluded`].
    pub fn list_excluded(&self) -> Vec<String> {
        self.notices.list_excluded()
    }
}
