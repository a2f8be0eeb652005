//! What all queries of one request share.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use parking_lot::Mutex;

use crate::metering::RequestMeter;
use crate::request_view::RequestView;

/// The state of a request in the querier.
#[derive(Clone, Default)]
pub(crate) struct RequestState {
    pub(crate) tenants: Arc<[TenantId]>,
    /// Whether results and errors name their tenant.
    pub(crate) shows_tenant: bool,
    /// A time on the monotonic clock. `None` if `querier.timeout` is 0.
    pub(crate) deadline: Option<Duration>,
    pub(crate) is_background: bool,
    pub(crate) view: Arc<RequestView>,
    /// `None` for a request of the server itself.
    pub(crate) meter: Option<Arc<RequestMeter>>,
    pub(crate) read: Arc<Mutex<ReadTotals>>,
}

impl RequestState {
    pub(crate) fn is_of_client(&self) -> bool {
        self.meter.is_some()
    }
}

/// What the finished queries of a request have read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadTotals {
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}
