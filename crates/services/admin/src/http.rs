//! The HTTP routes of the admin API. This module only parses requests.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::routing::{get, post, put};
use axum::{Extension, Json, Router};
use flamelake_config::{LimitsSource as _, parse_duration};
use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantSelector};
use flamelake_rpc::{AdminCaller, HttpError, ManageableTenants, TenancyMode};
use flamelake_wire::admin::{
    AccessDenialReport, AccessTokenDetails, AdminChangeList, AdminQueryParameters, AdminRepairResponse, CreatedToken,
    PutTenantOrTokenParameters, RevokeTokenParameters, TenantDetails, TenantList, TenantState, TokenList, UsageReport,
};
use flamelake_wire::billing::{MonthClosing, Plan, PlanList, Quota};
use flamelake_wire::cluster::RingReport;
use http::{HeaderMap, Method};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::members::MemberRequest;
use crate::plans::parse_plan_name;
use crate::put_mode::PutMode;
use crate::service::AdminService;
use crate::tokens::Caller;
use crate::usage::{Grouping, Month, ReportAudience, ReportedTenants, add_up_tenants};

const BODY_BYTES_MAX: usize = 256 << 10;

type Service = State<Arc<AdminService>>;
type Answer<T> = Result<Json<T>, HttpError>;

impl AdminService {
    /// Returns the admin API's routes for operators. The callback `describe_ring` returns the current list of cluster members.
    pub fn admin_api_routes(self: &Arc<Self>, describe_ring: Arc<dyn Fn() -> RingReport + Send + Sync>) -> Router {
        let members = async move |State(admin): Service| Json(admin.describe_members(describe_ring()).await);
        let refused =
            async |State(admin): Service| Json(AccessDenialReport { senders: admin.list_refused_senders().await });
        Router::new()
            .route("/api/v1/admin/tenants", get(list_tenants))
            .route(
                "/api/v1/admin/tenants/{tenant}",
                get(show_tenant).put(put_tenant).patch(put_tenant).delete(remove_tenant),
            )
            .route("/api/v1/admin/tenants/{tenant}/suspend", post(set_suspended::<true>))
            .route("/api/v1/admin/tenants/{tenant}/resume", post(set_suspended::<false>))
            .route("/api/v1/admin/tenants/{tenant}/recount", post(recount))
            .route("/api/v1/admin/tokens", get(list_tokens))
            .route("/api/v1/admin/tokens/{name}", put(create_token).delete(revoke_token))
            .route("/api/v1/admin/plans", get(list_plans))
            .route("/api/v1/admin/plans/{plan}", put(put_plan).patch(put_plan).delete(remove_plan))
            .route("/api/v1/admin/usage", get(usage))
            .route("/api/v1/admin/usage/close", post(close_month))
            .route("/api/v1/admin/refused", get(refused))
            .route("/api/v1/admin/members", get(members))
            .route("/api/v1/admin/changes", get(list_changes))
            .route("/api/v1/admin/repair", post(repair))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .with_state(Arc::clone(self))
    }

    /// The route at which tenants read their own usage and limits.
    pub fn tenant_routes(self: &Arc<Self>, tenancy: TenancyMode) -> Router {
        let own = async move |State(admin): Service,
                              headers: HeaderMap,
                              Query(params): Query<AdminQueryParameters>|
                    -> Answer<UsageReport> {
            let tenants = tenancy.tenants(&headers)?;
            report(&admin, ReportedTenants::Named(tenants.as_slice()), ReportAudience::Tenant, &params).await
        };
        Router::new().route("/api/v1/usage", get(own)).with_state(Arc::clone(self))
    }
}

fn parse_tenant(name: &str) -> Result<TenantId, StatusError> {
    TenantId::parse(name).map_err(|error| StatusError::invalid_argument(error.to_string()))
}

/// Parses the name of an existing tenant. Unknown names are refused, so that a typo does not create a tenant.
async fn find_tenant(admin: &AdminService, name: &str) -> Result<TenantId, StatusError> {
    let tenant = parse_tenant(name)?;
    if admin.deps.directory.find_tenant(&tenant).is_none() {
        admin.deps.directory.refresh().await?;
        admin.show_tenant(&tenant).await?;
    }
    Ok(tenant)
}

fn parse_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, StatusError> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii();
    serde_json::from_slice(if body.is_empty() { b"{}" } else { body })
        .map_err(|error| StatusError::invalid_argument(format!("invalid request body: {error}")))
}

async fn list_tenants(State(admin): Service) -> Answer<TenantList> {
    Ok(Json(TenantList { tenants: admin.list_tenants(None).await? }))
}

async fn show_tenant(State(admin): Service, Path(name): Path<String>) -> Answer<TenantDetails> {
    Ok(Json(admin.show_tenant(&parse_tenant(&name)?).await?))
}

async fn put_tenant(
    admin: Service,
    name: Path<String>,
    Extension(by): Extension<AdminCaller>,
    method: Method,
    Query(params): Query<PutTenantOrTokenParameters>,
    body: Bytes,
) -> Answer<TenantDetails> {
    let tenant = if method == Method::PUT { parse_tenant(&name)? } else { find_tenant(&admin, &name).await? };
    admin.put_tenant(&by.0, &tenant, parse_body(&body)?, to_put_mode(&method, &params)).await?;
    show_tenant(admin, name).await
}

fn to_put_mode(method: &Method, params: &PutTenantOrTokenParameters) -> PutMode {
    match *method {
        Method::PUT if params.keep => PutMode::Create,
        Method::PUT => PutMode::Replace,
        _ => PutMode::Patch,
    }
}

async fn list_plans(State(admin): Service) -> Answer<PlanList> {
    Ok(Json(PlanList { plans: admin.list_plans()? }))
}

async fn put_plan(
    State(admin): Service,
    Path(name): Path<String>,
    Extension(by): Extension<AdminCaller>,
    method: Method,
    Query(params): Query<PutTenantOrTokenParameters>,
    body: Bytes,
) -> Answer<Plan> {
    let writing = to_put_mode(&method, &params);
    Ok(Json(admin.put_plan(&by.0, &parse_plan_name(&name)?, parse_body(&body)?, writing).await?))
}

async fn remove_plan(
    admin: Service,
    Path(name): Path<String>,
    Extension(by): Extension<AdminCaller>,
) -> Answer<PlanList> {
    admin.remove_plan(&by.0, &parse_plan_name(&name)?).await?;
    list_plans(admin).await
}

async fn set_suspended<const IS_SUSPENDED: bool>(
    admin: Service,
    name: Path<String>,
    Extension(by): Extension<AdminCaller>,
) -> Answer<TenantDetails> {
    admin.set_suspended(&by.0, &find_tenant(&admin, &name).await?, IS_SUSPENDED).await?;
    show_tenant(admin, name).await
}

async fn remove_tenant(
    admin: Service,
    name: Path<String>,
    Extension(by): Extension<AdminCaller>,
    Query(params): Query<AdminQueryParameters>,
) -> Answer<TenantDetails> {
    let invalid = || StatusError::invalid_argument("parameter `grace` must be a duration, such as 7d or 0s");
    let grace = params.grace.as_deref().map(|text| parse_duration(text).ok_or_else(invalid)).transpose()?;
    admin.remove_tenant(&by.0, &find_tenant(&admin, &name).await?, grace).await?;
    show_tenant(admin, name).await
}

async fn recount(State(admin): Service, Path(name): Path<String>) -> Answer<Value> {
    let tenant = parse_tenant(&name)?;
    if admin.deps.directory.state_of(&tenant)? < TenantState::Erasing {
        admin.recount(&tenant).await?;
    }
    Ok(Json(json!({})))
}

async fn list_tokens(
    State(admin): Service,
    Extension(own): Extension<ManageableTenants>,
    Query(params): Query<AdminQueryParameters>,
) -> Answer<TokenList> {
    Ok(Json(TokenList { tokens: admin.list_tokens(&own, params.tenant.as_deref()).await? }))
}

async fn create_token(
    State(admin): Service,
    Path(name): Path<String>,
    Extension(by): Extension<AdminCaller>,
    Extension(own): Extension<ManageableTenants>,
    Query(params): Query<PutTenantOrTokenParameters>,
    body: Bytes,
) -> Answer<CreatedToken> {
    let caller = Caller { actor: &by.0, tenants: &own };
    Ok(Json(admin.create_token(caller, &name, parse_body(&body)?, params.keep).await?))
}

async fn revoke_token(
    State(admin): Service,
    Path(name): Path<String>,
    Extension(by): Extension<AdminCaller>,
    Extension(own): Extension<ManageableTenants>,
    Query(params): Query<RevokeTokenParameters>,
) -> Answer<AccessTokenDetails> {
    let caller = Caller { actor: &by.0, tenants: &own };
    Ok(Json(admin.revoke_token(caller, &name, params.tenants.as_deref()).await?))
}

/// Returns the tenants that a request of the audit trail or of a customer's usage is about. `None` stands for all tenants.
fn choose_tenants(own: &ManageableTenants, named: Option<&str>) -> Result<Option<Vec<TenantId>>, StatusError> {
    match (own, named.map(parse_tenant).transpose()?) {
        (ManageableTenants::Only(own), None) => Ok(Some(own.clone())),
        (ManageableTenants::Only(own), Some(named)) if !own.contains(&named) => Err(StatusError::new(
            ErrorCode::PermissionDenied,
            "your token has the permission `admin` only for other tenants",
        )),
        (_, named) => Ok(named.map(|tenant| vec![tenant])),
    }
}

async fn usage(
    State(admin): Service,
    Extension(own): Extension<ManageableTenants>,
    Query(params): Query<AdminQueryParameters>,
) -> Answer<UsageReport> {
    if matches!(own, ManageableTenants::Only(_)) {
        let tenants = choose_tenants(&own, params.tenant.as_deref())?.unwrap_or_default();
        return report(&admin, ReportedTenants::Named(&tenants), ReportAudience::Tenant, &params).await;
    }
    let reader = ReportAudience::Operator;
    let selector = params.tenant.as_deref().map(TenantSelector::parse).transpose();
    match selector.map_err(|error| StatusError::invalid_argument(error.to_string()))? {
        None => report(&admin, ReportedTenants::Matching(&NamePattern::any()), reader, &params).await,
        Some(TenantSelector::Name(tenant)) => report(&admin, ReportedTenants::Named(&[tenant]), reader, &params).await,
        Some(TenantSelector::Pattern(pattern)) => {
            let Json(mut usage) = report(&admin, ReportedTenants::Matching(&pattern), reader, &params).await?;
            if let Some(warning) = pattern.warn_of_regex().filter(|_| usage.rows.is_empty()) {
                return Err(StatusError::invalid_argument(format!("the pattern matches no tenant: {warning}")).into());
            }
            if !params.by.to_ascii_lowercase().contains("tenant") {
                usage.rows = add_up_tenants(&pattern, usage.rows);
            }
            Ok(Json(usage))
        }
    }
}

/// Builds the usage report of a month.
async fn report(
    admin: &AdminService,
    tenants: ReportedTenants<'_>,
    reader: ReportAudience,
    params: &AdminQueryParameters,
) -> Answer<UsageReport> {
    let month = parse_month(admin, &params.month)?;
    let by = params.by.to_ascii_lowercase();
    if !by.split(',').all(|word| ["", "tenant", "day", "service"].contains(&word.trim())) {
        return Err(StatusError::invalid_argument("parameter `by` must be `day`, `service` or `day,service`").into());
    }
    let grouping = Grouping { by_day: by.contains("day"), by_service: by.contains("service") };
    let mut usage = admin.report_usage(month, tenants, reader, grouping).await?;
    usage.may_recount = reader == ReportAudience::Operator;
    if let Some(tenant) = tenants.only() {
        let directory = &admin.deps.directory;
        usage.limits = Some(admin.show_limits(tenant));
        usage.plan = directory.find_tenant(tenant).and_then(|record| record.plan).map(|plan| plan.name);
        if month == Month::from_day(admin.today()) {
            let used_bytes = usage.rows.iter().filter(|row| !row.is_earlier_life).map(|row| row.work.bytes).sum();
            usage.quota =
                Quota::new(used_bytes, directory.limits.for_tenant(tenant).monthly_quota_bytes.0, month.end_ms());
        }
    }
    Ok(Json(usage))
}

fn parse_month(admin: &AdminService, text: &str) -> Result<Month, StatusError> {
    match &*text.to_ascii_lowercase() {
        "" | "this" => Ok(Month::from_day(admin.today())),
        "last" => Ok(Month::from_day(admin.today()).previous()),
        text => Month::parse(text).ok_or_else(|| {
            StatusError::invalid_argument("parameter `month` must be a month such as `2026-12`, or `this` or `last`")
        }),
    }
}

async fn close_month(
    State(admin): Service,
    Extension(by): Extension<AdminCaller>,
    Query(params): Query<AdminQueryParameters>,
) -> Answer<MonthClosing> {
    if params.tenant.is_some() {
        return Err(
            StatusError::invalid_argument("a month is closed for all tenants at once: do not name a tenant").into()
        );
    }
    Ok(Json(admin.close_month(&by.0, parse_month(&admin, &params.month)?).await?))
}

async fn list_changes(
    State(admin): Service,
    Extension(own): Extension<ManageableTenants>,
    Query(params): Query<AdminQueryParameters>,
) -> Answer<AdminChangeList> {
    let only = choose_tenants(&own, params.tenant.as_deref())?;
    Ok(Json(admin.list_changes(&own, only.as_deref(), params.before).await?))
}

async fn repair(State(admin): Service, Extension(by): Extension<AdminCaller>) -> Answer<AdminRepairResponse> {
    admin.copy_directory().await;
    let damage = admin.deps.directory.repair(&by.0).await?;
    admin.query_members::<()>(MemberRequest::CatchUp(admin.deps.directory.version())).await;
    Ok(Json(AdminRepairResponse { repaired: damage }))
}
