//! What all queries of one request share.

use std::time::Duration;

use flamelake_model::TenantId;

use crate::metering::RequestMeter;
use crate::request_view::RequestView;

/// The state of a request in the querier.
#[derive(Default)]
pub(crate) struct RequestState {
    pub(crate) tenants: Vec<TenantId>,
    /// A time on the monotonic clock. `None` if `querier.timeout` is 0.
    pub(crate) deadline: Option<Duration>,
    pub(crate) view: RequestView,
    /// `None` for a request of the server itself.
    pub(crate) meter: Option<RequestMeter>,
}
