//! A request: the value that every step of a query is given (docs/design/queries.md#a-request).

use std::sync::Arc;

use flamelake_api::roles::QuerierRequest;
use flamelake_model::TenantId;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_runtime::query_memory::QueryMemoryAccount;

use crate::check::Now;
use crate::limits::RequestLimits;
use crate::notices::Notices;
use crate::waiting_room::Seat;

/// One request, which may run any number of queries. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) tenants: Arc<[TenantId]>,
    pub(crate) limits: Arc<RequestLimits>,
    /// Whether results, notices and errors name their tenant.
    pub(crate) shows_tenant: bool,
    /// The ages in the tenants' limits count from this time, so that all queries of the request read the same profiles.
    pub(crate) began: Now,
    /// Whether the client understands label names with any characters.
    pub(crate) utf8_label_names: bool,
    pub(crate) notices: Notices,
    /// Runs the queries. It holds the deadline, the version of each catalog and the meter.
    pub(crate) querier: Arc<dyn QuerierRequest>,
    /// The account of the attempt that [`QueryApi::in_budget`](crate::QueryApi::in_budget) has started.
    pub(crate) memory: QueryMemoryAccount,
    /// If set, the queries run jointly with those of other services.
    pub(crate) seat: Option<Arc<Seat>>,
    /// What an earlier request has learnt about the senders of the same profiles.
    pub(crate) senders: Option<Arc<KnownSenders>>,
}

/// What a coverage has shown about the senders of some profiles. It saves queries when their next minutes are read.
#[derive(Debug)]
pub(crate) struct KnownSenders {
    pub(crate) sample_labels: SampleLabelNamesByService,
    /// Whether profilers of machines were among them. These then ran before the next minutes began.
    pub(crate) has_machines: bool,
}

impl Request {
    /// See [`Notices::list_excluded`].
    pub(crate) fn list_excluded(&self) -> Vec<String> {
        self.notices.list_excluded()
    }
}
