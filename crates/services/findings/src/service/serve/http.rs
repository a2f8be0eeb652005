//! The HTTP routes for findings and releases. The handlers only parse the parameters and call the findings service.

use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{DefaultBodyLimit, RawQuery, State};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use flamelake_detection::finding::{Dismissal, Finding, FindingKind, FindingList, FindingState, ReleasesResponse};
use flamelake_detection::incident::changes::AlertExplanation;
use flamelake_model::{DAY_MS, StatusError, TenantId, TimeRange};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{CallerName, HttpError, RequestTenants, TenancyMode, TenantPermit};
use flamelake_wire::alerts::{AlertReceipt, ExplanationParameters};
use flamelake_wire::moment::{parse_future_duration_ms, parse_time_to_unix_ms};
use flamelake_wire::parameters::{FindingsApiParameters, parameters_from_pairs};
use flamelake_wire::receivers::ReceiverTest;
use http::{HeaderMap, StatusCode};

use super::alerts::decode_alerts;
use super::answers::FindingFilter;
use super::dismissal_parameters::{find_id, read_dismissal_parameters};
use super::joined::ListedTenants;
use crate::service::FindingsService;

const LIMIT_DEFAULT: usize = 100;
/// Maximum number of characters of a reason, and of the name of a dismissed service.
const TEXT_CHARS_MAX: usize = 1000;
/// Maximum size of a group of alerts. Alertmanager writes about 800 bytes per alert.
const ALERTS_BYTES_MAX: usize = 32 << 20;

type Routes = State<(FindingsService, TenancyMode)>;
type Caller = Option<Extension<CallerName>>;

impl FindingsService {
    /// The routes on the public port.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        Router::new()
            .route("/api/v1/findings", get(findings))
            .route("/api/v1/findings/refresh", post(refresh))
            .route("/api/v1/findings/dismiss", post(dismiss))
            .route("/api/v1/findings/restore", post(restore))
            .route("/api/v1/findings/dismiss-service", post(dismiss_service))
            .route("/api/v1/findings/restore-service", post(restore_service))
            .route("/api/v1/findings/test-receivers", post(test_receivers))
            .route("/api/v1/findings/alerts", post(alerts).layer(DefaultBodyLimit::max(ALERTS_BYTES_MAX)))
            .route("/api/v1/findings/explanation", get(explanation))
            .route("/api/v1/releases", get(releases))
            .with_state((self.clone(), tenancy))
            .merge(self.receiver_routes(tenancy))
    }
}

/// The tenants of a request, and the parameters of its query string.
struct Request {
    tenants: RequestTenants,
    params: FindingsApiParameters,
}

impl Request {
    fn new(tenancy: TenancyMode, headers: &HeaderMap, RawQuery(query): RawQuery) -> Result<Self, StatusError> {
        let pairs = url::form_urlencoded::parse(query.as_deref().unwrap_or_default().as_bytes()).into_owned();
        let pairs: Vec<_> = pairs.filter(|(_, value)| !value.is_empty()).collect();
        Ok(Self { tenants: tenancy.tenants(headers)?, params: parameters_from_pairs(&pairs) })
    }

    /// For a request that dismisses or restores.
    fn with_body(
        tenancy: TenancyMode,
        headers: &HeaderMap,
        RawQuery(query): RawQuery,
        body: &[u8],
    ) -> Result<Self, StatusError> {
        let tenants = tenancy.tenants(headers)?;
        Ok(Self { tenants, params: read_dismissal_parameters(query.as_deref().unwrap_or_default(), body)? })
    }

    fn tenant(&self) -> Result<&TenantId, StatusError> {
        self.tenants.require_single_tenant("a change of findings")
    }

    fn listed_tenants(&self) -> ListedTenants<'_> {
        ListedTenants { names: self.tenants.as_slice(), are_shown: self.tenants.may_be_several() }
    }

    fn limit(&self) -> Result<usize, StatusError> {
        let parse = |text: &str| text.trim().parse().ok().filter(|limit| *limit > 0);
        given(&self.params.limit)
            .map_or(Some(LIMIT_DEFAULT), parse)
            .ok_or_else(|| StatusError::invalid_argument("the parameter limit must be a whole number of at least 1"))
    }

    fn filter(&self) -> Result<FindingFilter<'_>, StatusError> {
        let state = match &*given(&self.params.state).unwrap_or("open").to_ascii_lowercase() {
            "open" => Some(FindingState::Open),
            "resolved" => Some(FindingState::Resolved),
            "dismissed" => Some(FindingState::Dismissed),
            "all" => None,
            other => {
                return Err(StatusError::invalid_argument(format!(
                    "the parameter state must be open, resolved, dismissed or all, not {other:?}"
                )));
            }
        };
        let kind = |text: &str| {
            let invalid = || {
                StatusError::invalid_argument(format!(
                    "the parameter kind must be incident, restarts, regression, leak, outlier or advice, not {text:?}"
                ))
            };
            FindingKind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(text)).ok_or_else(invalid)
        };
        Ok(FindingFilter {
            state,
            kind: given(&self.params.kind).map(kind).transpose()?,
            service: given(&self.params.service),
            id: None,
            key: None,
            active: None,
            limit: self.limit()?,
        })
    }

    /// Returns the filter of `GET /api/v1/findings`, which has more parameters than the lists that follow a change.
    fn list_filter(&self, now_ms: i64) -> Result<FindingFilter<'_>, StatusError> {
        let FindingsApiParameters { id, key, active_from, active_until, .. } = &self.params;
        let active = TimeRange {
            from_ms: parse_time("active_from", active_from, i64::MIN, now_ms)?,
            until_ms: parse_time("active_until", active_until, i64::MAX, now_ms)?,
        };
        Ok(FindingFilter { id: given(id), key: given(key), active: Some(active), ..self.filter()? })
    }

    fn dismissal(&self, caller: Caller, now_ms: i64) -> Result<Dismissal, StatusError> {
        let parse_end = |text: &str| {
            let invalid = |advice| StatusError::invalid_argument(format!("the duration {text:?} is invalid: {advice}"));
            parse_future_duration_ms(text).map(|length_ms| now_ms.saturating_add(length_ms)).map_err(invalid)
        };
        let for_good = match &*self.params.for_good.trim().to_ascii_lowercase() {
            "true" | "1" => true,
            "false" | "0" | "" => false,
            other => {
                let why = format!("the parameter for_good must be true or false, not {other:?}");
                return Err(StatusError::invalid_argument(why));
            }
        };
        if for_good && !self.params.duration.is_empty() {
            return Err(StatusError::invalid_argument("a dismissal has either a duration or for_good: remove one"));
        }
        Ok(Dismissal {
            for_good,
            environment: self.environment()?.to_owned(),
            since_ms: now_ms,
            until_ms: given(check_length("duration", &self.params.duration)?).map(parse_end).transpose()?,
            reason: check_length("reason", self.params.reason.trim())?.to_owned(),
            by: name_of(caller),
            ..Dismissal::default()
        })
    }

    fn environment(&self) -> Result<&str, StatusError> {
        check_length("environment", self.params.environment.trim())
    }

    fn service(&self) -> Result<&str, StatusError> {
        let service = given(check_length("service", &self.params.service)?);
        service.ok_or_else(|| {
            StatusError::invalid_argument("the parameter service is missing: give the name of a service")
        })
    }

    fn id(&self) -> Result<&str, StatusError> {
        given(find_id(&self.params.id)).ok_or_else(|| {
            StatusError::invalid_argument(
                "the parameter id is missing: use the id of a finding from GET /api/v1/findings",
            )
        })
    }
}

fn given(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn check_length<'a>(name: &str, text: &'a str) -> Result<&'a str, StatusError> {
    if text.chars().count() > TEXT_CHARS_MAX {
        return Err(StatusError::invalid_argument(format!(
            "the parameter {name} may have at most {TEXT_CHARS_MAX} characters"
        )));
    }
    Ok(text)
}

fn name_of(caller: Caller) -> String {
    caller.map(|Extension(CallerName(name))| name).unwrap_or_default()
}

fn parse_time(name: &str, text: &str, default_ms: i64, now_ms: i64) -> Result<i64, StatusError> {
    let Some(text) = given(text) else { return Ok(default_ms) };
    let invalid = |cause| StatusError::invalid_argument(format!("the parameter {name} {text:?} {cause}"));
    parse_time_to_unix_ms(text, now_ms).map(|at_ms| at_ms.clamp(0, now_ms)).map_err(invalid)
}

async fn findings(
    State((findings, tenancy)): Routes,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<Json<FindingList>, HttpError> {
    let request = Request::new(tenancy, &headers, query)?;
    let filter = request.list_filter(findings.now_ms())?;
    let mut list = findings.list_findings_of_all(request.listed_tenants(), filter).await?;
    if let Some(service) = filter.service.filter(|_| list.total == 0) {
        list.notes.extend(findings.note_unknown_service(request.tenants.as_slice(), service).await);
    }
    Ok(Json(list))
}

async fn refresh(
    State((findings, tenancy)): Routes,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<Json<FindingList>, HttpError> {
    let request = Request::new(tenancy, &headers, query)?;
    let now_ms = findings.now_ms();
    let filter = request.filter()?;
    let until_ms = parse_time("until", &request.params.until, now_ms, now_ms)?;
    let span = TimeRange::half_open(parse_time("from", &request.params.from, until_ms - DAY_MS, now_ms)?, until_ms);
    if span.length_ms() == 0 {
        let why = "cannot analyse an empty time range: set the parameter `from` to a past time before `until`";
        return Err(StatusError::invalid_argument(why).into());
    }
    Box::pin(findings.refresh(request.tenant()?, filter.service, span)).await?;
    if request.params.incidents == "true" {
        Box::pin(findings.check_for_incidents_now(request.tenant()?)).await?;
    }
    Ok(Json(findings.list_findings(request.tenant()?, filter).await?))
}

async fn dismiss(
    State((findings, tenancy)): Routes,
    caller: Caller,
    headers: HeaderMap,
    query: RawQuery,
    body: Bytes,
) -> Result<Json<Finding>, HttpError> {
    let request = Request::with_body(tenancy, &headers, query, &body)?;
    let dismissal = request.dismissal(caller, findings.now_ms())?;
    if !dismissal.environment.is_empty() {
        let why = "the parameter environment is only for the dismissal of a service, because a finding has its own: remove it";
        return Err(StatusError::invalid_argument(why).into());
    }
    Ok(Json(findings.dismiss(request.tenant()?, request.id()?, &dismissal).await?))
}

async fn restore(
    State((findings, tenancy)): Routes,
    caller: Caller,
    headers: HeaderMap,
    query: RawQuery,
    body: Bytes,
) -> Result<Json<Finding>, HttpError> {
    let request = Request::with_body(tenancy, &headers, query, &body)?;
    Ok(Json(findings.restore(request.tenant()?, request.id()?, &name_of(caller)).await?))
}

async fn dismiss_service(
    State((findings, tenancy)): Routes,
    caller: Caller,
    headers: HeaderMap,
    query: RawQuery,
    body: Bytes,
) -> Result<Json<FindingList>, HttpError> {
    let request = Request::with_body(tenancy, &headers, query, &body)?;
    let dismissal = request.dismissal(caller, findings.now_ms())?;
    let filter = FindingFilter { state: Some(FindingState::Dismissed), ..request.filter()? };
    let note = findings.dismiss_service(request.tenant()?, request.service()?, &dismissal).await?;
    let mut list = findings.list_findings(request.tenant()?, filter).await?;
    list.notes.extend(note);
    Ok(Json(list))
}

async fn restore_service(
    State((findings, tenancy)): Routes,
    caller: Caller,
    headers: HeaderMap,
    query: RawQuery,
    body: Bytes,
) -> Result<Json<FindingList>, HttpError> {
    let request = Request::with_body(tenancy, &headers, query, &body)?;
    let filter = request.filter()?;
    findings.restore_service(request.tenant()?, request.service()?, request.environment()?, &name_of(caller)).await?;
    Ok(Json(findings.list_findings(request.tenant()?, filter).await?))
}

async fn test_receivers(
    State((findings, tenancy)): Routes,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<Json<ReceiverTest>, HttpError> {
    let request = Request::new(tenancy, &headers, query)?;
    Ok(Json(findings.test_receivers(request.tenants.require_single_tenant("a test message")?).await?))
}

async fn alerts(
    State((findings, tenancy)): Routes,
    permit: Option<Extension<TenantPermit>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<AlertReceipt>, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let sender = tenants.require_single_tenant("an alert")?;
    let body = body.map_err(|rejection| match rejection.status() {
        StatusCode::PAYLOAD_TOO_LARGE => StatusError::invalid_argument(format!(
            "a group of alerts may have at most {} MiB: make the groups smaller with group_by in the route",
            ALERTS_BYTES_MAX >> 20
        )),
        _ => StatusError::invalid_argument(rejection.body_text()),
    })?;
    let alerts = run_blocking(move || decode_alerts(&body)).await??;
    Ok(Json(Box::pin(findings.take_alerts(sender, permit.as_deref(), alerts)).await?))
}

async fn explanation(
    State((findings, tenancy)): Routes,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> Result<Json<AlertExplanation>, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let listed = ListedTenants { names: tenants.as_slice(), are_shown: tenants.may_be_several() };
    let pairs: Vec<_> = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes()).into_owned().collect();
    let ExplanationParameters { labels, since } = parameters_from_pairs(&pairs);
    let since_ms = given(since.trim()).map(|text| parse_time_to_unix_ms(text, findings.now_ms())).transpose();
    let since_ms = since_ms.map_err(|cause| StatusError::invalid_argument(format!("parameter since {cause}")))?;
    Ok(Json(Box::pin(findings.explain_alert(listed, &labels, since_ms)).await?))
}

async fn releases(
    State((findings, tenancy)): Routes,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<Json<ReleasesResponse>, HttpError> {
    let request = Request::new(tenancy, &headers, query)?;
    let service = given(&request.params.service);
    let version = given(&request.params.version);
    // A CI job must not get the verdict on another tenant's release, so a request for one version of a service must name exactly one
    // tenant.
    if version.is_some() {
        request.tenants.require_single_tenant("the verdict on a version")?;
    }
    Ok(Json(findings.list_releases_of_all(request.listed_tenants(), service, version, request.limit()?).await?))
}
