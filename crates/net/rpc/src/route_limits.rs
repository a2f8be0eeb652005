//! Gives each route of a port a queue and a deadline (docs/operations/memory.md#queues-and-deadlines).
//!
//! A route waits in the port's queue unless it is declared to have limits of its own, so a new route cannot lack them. Its memory is
//! limited in any case, by its [`RequestMemoryAccount`](crate::RequestMemoryAccount).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{MatchedPath, Request};
use axum::middleware::Next;
use axum::response::Response;
use flamelake_auth::TENANT_HEADER;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_runtime::admission::{Admission, QueueFull};

use crate::guard::error_response;

/// How many requests of one queue run at once.
const RUNNING_MAX: usize = 128;
/// How many of them may be of one tenant.
const RUNNING_PER_TENANT_MAX: usize = 32;
/// How many requests wait in one queue. A tenant can use half of them.
const WAITING_MAX: usize = 1024;
const SHORT_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const LONG_TIMEOUT: Duration = Duration::from_secs(3600);

/// Which queue and deadline a route has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteKind {
    /// The answer is ready in memory, so there is nothing to wait for. Probes must not wait behind other requests.
    Instant,
    /// The distributor applies its limits on pushes.
    Push,
    /// The querier's queue and `querier.timeout` apply.
    Query,
    /// The port's queue for ordinary requests.
    Short,
    /// The port's queue for transfers and for work on a whole tenant or process. These would hold up the ordinary requests.
    Long,
}

/// The queues of the ports. Clones share them.
#[derive(Clone, Debug)]
pub struct RouteLimits {
    kind_of: fn(&str) -> RouteKind,
    short: Arc<Admission>,
    long: Arc<Admission>,
}

impl RouteLimits {
    /// Creates the queues. `kind_of` gets a route's path as it was registered, such as `/api/v1/delete/{id}`.
    pub fn new(kind_of: fn(&str) -> RouteKind) -> Self {
        let queue = || Arc::new(Admission::new(RUNNING_MAX, WAITING_MAX));
        Self { kind_of, short: queue(), long: queue() }
    }

    /// Returns the kind of a request's route. A path without a route is answered with 404 at once.
    pub(crate) fn find_kind(&self, request: &Request) -> RouteKind {
        let route = request.extensions().get::<MatchedPath>();
        route.map_or(RouteKind::Instant, |route| (self.kind_of)(route.as_str()))
    }

    /// Runs a request once the queue admits it, and within its deadline. The guard must have checked its tenant header.
    pub(crate) async fn run(&self, request: Request, next: Next) -> Response {
        match self.find_kind(&request) {
            RouteKind::Instant | RouteKind::Push | RouteKind::Query => next.run(request).await,
            RouteKind::Short => Box::pin(run_when_admitted(&self.short, SHORT_TIMEOUT, request, next)).await,
            RouteKind::Long => Box::pin(run_when_admitted(&self.long, LONG_TIMEOUT, request, next)).await,
        }
    }
}

async fn run_when_admitted(queue: &Admission, timeout: Duration, request: Request, next: Next) -> Response {
    let party = name_party(&request);
    let method = request.method().clone();
    let headers = request.headers().clone();
    let admitted = async {
        let _permit = queue.enter(&party, RUNNING_PER_TENANT_MAX).await?;
        Ok(next.run(request).await)
    };
    let error = match tokio::time::timeout(timeout, admitted).await {
        Ok(Ok(response)) => return response,
        Ok(Err(QueueFull { waiting, .. })) => StatusError::resource_exhausted(format!(
            "too many requests are waiting, {waiting} of them of this tenant: try again later"
        )),
        Err(_) => StatusError::new(
            ErrorCode::DeadlineExceeded,
            format!("the request took longer than {} minutes: try again", timeout.as_secs() / 60),
        ),
    };
    error_response(error, &method, &headers)
}

/// Returns who takes turns with the others: the request's tenants. Requests without a tenant count by their route, so that a flood of
/// sign-ins does not hold up the operator.
fn name_party(request: &Request) -> String {
    let tenants = request.headers().get(TENANT_HEADER).and_then(|tenants| tenants.to_str().ok());
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    tenants.or(route).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::routing::get;
    use futures::FutureExt as _;
    use http::StatusCode;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_route_has_a_queue_and_a_deadline_and_one_tenant_cannot_fill_the_queue() {
        let limits = RouteLimits::new(|route| if route == "/probe" { RouteKind::Instant } else { RouteKind::Short });
        let router = Router::new()
            .route("/hang", get(std::future::pending::<()>))
            .route("/quick", get(async || "done"))
            .route("/probe", get(async || "ready"))
            .layer(axum::middleware::from_fn(move |request, next| {
                let limits = limits.clone();
                async move { limits.run(request, next).await }
            }));
        let call = |tenant: &str, path: &str| {
            let request = Request::get(path).header(TENANT_HEADER, tenant).body(Body::empty()).unwrap();
            router.clone().oneshot(request).map(|response| response.unwrap().status()).boxed()
        };

        let mut hanging: Vec<_> = (0..RUNNING_PER_TENANT_MAX + WAITING_MAX / 2).map(|_| call("a", "/hang")).collect();
        for request in &mut hanging {
            assert_eq!(tokio::task::unconstrained(request).now_or_never(), None);
        }
        assert_eq!(call("a", "/quick").await, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(call("a", "/probe").await, StatusCode::OK);
        assert_eq!(call("b", "/quick").await, StatusCode::OK);

        let statuses = futures::future::join_all(hanging).await;
        assert!(statuses.iter().all(|status| *status == StatusCode::GATEWAY_TIMEOUT), "{statuses:?}");
        assert_eq!(call("a", "/quick").await, StatusCode::OK);
    }
}
