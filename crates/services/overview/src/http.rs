//! The HTTP routes that return the overview of a service and the badges of all services, find the samples of a trace, and explain why a query found nothing.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Response;
use axum::routing::get;
use axum::{Json, Router};
use flamelake_detection::incident::changes::ChangeWindow;
use flamelake_detection::overview::{BadgeList, ServiceOverviewResponse};
use flamelake_model::{HOUR_MS, PossiblyIncompleteAnswer, StatusError};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::http::selector::split;
use flamelake_query_frontend::http::{Params, compress_responses, json, time};
use flamelake_query_frontend::notices::{RequestHead, add_header};
use flamelake_query_frontend::owners::NarrowedRequest;
use flamelake_query_frontend::request::Request;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_rpc::{HttpError, TenancyMode};
use flamelake_wire::request_id::{RequestIds, TraceOrSpanId};
use tower_http::compression::CompressionLayer;

use crate::Overviews;
use crate::overview::{SharedBadges, StoredFindings};

#[derive(Clone)]
struct Routes {
    api: Overviews,
    tenancy: TenancyMode,
}

impl Overviews {
    /// Returns the routes of overviews, badges, traces and empty results.
    pub fn http_routes(&self, tenancy: TenancyMode, findings: Arc<dyn StoredFindings>) -> Router {
        let routes = Routes { api: self.clone(), tenancy };
        let searches = Router::new()
            .route("/api/v1/readings/why-empty", get(why_empty))
            .route("/api/v1/overview/changes", get(changes))
            .route("/api/v1/traces", get(trace))
            .route("/api/v1/traces/ids", get(ids));
        let searches = compress_responses(searches).with_state(Arc::new(routes.clone()));
        let overviews = Router::new()
            .route("/api/v1/overview", get(overview))
            .route("/api/v1/overview/marks", get(badges))
            .layer(CompressionLayer::new().gzip(true).no_br().no_deflate().no_zstd())
            .with_state(Arc::new(OverviewRoutes { routes, findings, shared_badges: SharedBadges::default() }));
        searches.merge(overviews).layer(axum::middleware::from_fn(add_header))
    }
}

impl Routes {
    fn request(&self, head: &RequestHead) -> Result<Request, StatusError> {
        self.api.frontend.begin_http_request(self.tenancy, head)
    }
}

struct OverviewRoutes {
    routes: Routes,
    findings: Arc<dyn StoredFindings>,
    shared_badges: SharedBadges,
}

/// The parameters that the routes for overviews, traces and empty results have in common.
struct Scope {
    request: Request,
    kind: String,
    selector: String,
    range: (i64, i64),
}

impl Scope {
    fn new(routes: &Routes, head: &RequestHead, params: &Params) -> Result<Self, StatusError> {
        let request = routes.request(head)?;
        let (kind, selector) = split("query", params.get("query"))?;
        let (from, until) = params.range(["from", "until"], HOUR_MS, routes.api.frontend.now().0)?;
        let request = request.narrow_to_all(&[&selector]);
        Ok(Self { request, kind: kind.unwrap_or_default(), selector, range: (from.0, until.0) })
    }
}

async fn overview(
    State(state): State<Arc<OverviewRoutes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let OverviewRoutes { routes, findings, .. } = &*state;
    let Scope { request, selector, range, .. } = Scope::new(routes, &head, &Params::new(query))?;
    let read = Box::pin(read_overview(&routes.api, &request, &selector, range, &**findings));
    let description = QueryDescription::new("overview", &selector, range);
    let overview = routes.api.frontend.run(&request, description, read).await?;
    json(overview.map(|overview| move || Ok(overview))).await
}

/// Reads the overview in the tenants that have the service.
async fn read_overview(
    api: &Overviews,
    request: &Request,
    selector: &str,
    range: (i64, i64),
    findings: &dyn StoredFindings,
) -> Result<ServiceOverviewResponse, StatusError> {
    let (NarrowedRequest { request, note }, selector) = api.frontend.narrow_overview(request, selector, range).await?;
    let mut overview = Box::pin(api.overview(&request, &selector, range.0, range.1, findings)).await?;
    overview.notes.splice(0..0, note);
    if let [owner] = request.shown_tenants() {
        for finding in &mut overview.findings {
            finding.tenant = owner.tenant.to_string();
        }
        for release in &mut overview.releases {
            release.set_tenant(owner.tenant.as_str());
        }
    }
    Ok(overview)
}

async fn badges(
    State(state): State<Arc<OverviewRoutes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let OverviewRoutes { routes, findings, shared_badges } = &*state;
    let Scope { request, selector, range, .. } = Scope::new(routes, &head, &Params::new(query))?;
    let api = &routes.api;
    // If the stored findings cannot be read, the badges can still be computed, so the request goes on.
    let stored = Box::pin(api.read_stored_badges(&request, &selector, range.1, &**findings)).await;
    let (mut badges, unjudged) = stored.unwrap_or_else(|_| (BadgeList::default(), Some(request.clone())));
    let mut excluded = request.list_excluded();
    if let Some(request) = unjudged {
        let lives = api.frontend.list_tenant_lives(&request);
        let result = shared_badges.join(lives, request.shows_tenant, &selector, range, api.frontend.now().0.0);
        // Only the request that searches waits in the queue.
        let search = Box::pin(api.list_badges(&request, &selector, range, &**findings));
        let description = QueryDescription::new("marks", &selector, range);
        let computed = result.get_or_try_init(|| api.frontend.run(&request, description, search)).await?.clone();
        badges = BadgeList::join([badges, computed.value]);
        excluded = computed.excluded;
    }
    json(PossiblyIncompleteAnswer { value: move || Ok(badges), excluded }).await
}

async fn changes(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let params = Params::new(query);
    let api = &routes.api;
    let now = api.frontend.now().0;
    let parse = |name: &str| match params.get(name).trim() {
        "" => Ok(None),
        text => time::parse(name, text, now).map(|at| Some(at.0)),
    };
    let window = ChangeWindow::new(parse("since")?, parse("until")?, now.0)?;
    let range = (window.span().from_ms.max(0), window.until_ms);
    let (_, selector) = split("query", params.get("query"))?;
    let request = routes.request(&head)?.narrow_to_all(&[&selector]);
    let rank = Box::pin(async {
        let (NarrowedRequest { request, note }, selector) =
            api.frontend.narrow_overview(&request, &selector, range).await?;
        let mut ranking = Box::pin(api.rank_changes(&request, &selector, window)).await?;
        ranking.notes.splice(0..0, note);
        Ok(ranking.present())
    });
    let ranking = api.frontend.run(&request, QueryDescription::new("changes", &selector, range), rank).await?;
    json(ranking.map(|ranking| move || Ok(ranking))).await
}

async fn trace(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let params = Params::new(query);
    let Scope { request, selector, range, .. } = Scope::new(&routes, &head, &params)?;
    let readings = TraceOrSpanId::list_readings(params.get("id"))?;
    let find = Box::pin(routes.api.find_trace(&request, &readings, &selector, range));
    let description = QueryDescription::new("trace", &selector, range);
    let mut report = routes.api.frontend.run(&request, description, find).await?;
    let RequestIds { traces, spans } = RequestIds::find(params.get("id"));
    let count = traces.len() + spans.len();
    if count > 1 {
        let used = report.value.describe_id();
        let text = format!(
            "The text has {count} ids. This is the result for {used}. To search for another id, give it alone."
        );
        report.value.notes.push(QueryResultCaveat::new("several_ids", text));
    }
    json(report.map(|report| move || Ok(report))).await
}

async fn ids(RawQuery(query): RawQuery) -> Json<RequestIds> {
    Json(RequestIds::find(Params::new(query).get("text")))
}

async fn why_empty(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let Scope { request, kind, selector, range } = Scope::new(&routes, &head, &Params::new(query))?;
    let explain = Box::pin(routes.api.explain_empty(&request, &kind, &selector, range));
    let description = QueryDescription::new("why-empty", format!("{kind}{selector}"), range);
    let reason = routes.api.frontend.run(&request, description, explain).await?;
    json(reason.map(|reason| move || Ok(reason))).await
}
