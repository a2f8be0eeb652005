//! The client for `/api/v1/findings` and `/api/v1/releases`.

use bytes::Bytes;
use flamelake_config::mask_url_credentials;
use flamelake_detection::finding::{Finding, FindingList, ReleasesResponse};
use flamelake_runtime::boxed;
use flamelake_wire::parameters::{FindingsApiParameters, to_urlencoded_form};
use flamelake_wire::receivers::ReceiverTest;
use reqwest::Method;
use serde::de::DeserializeOwned;

use crate::http::{content_type, has_json_content_type};
use crate::readings::lacks_route;
use crate::{CallError, Client};

/// Maximum number of findings that the server keeps per tenant.
pub const FINDINGS_MAX: usize = 2000;

/// Filters for listing findings. An empty string matches everything.
#[derive(Clone, Debug, Default)]
pub struct FindingsRequest {
    /// The service whose findings to list.
    pub service: String,
    /// The kind of finding to list: `regression`, `leak`, `outlier` or `advice`.
    pub kind: String,
    /// If true, resolved and dismissed findings are included.
    pub all: bool,
    /// The maximum number of findings.
    pub limit: usize,
}

/// How long and why something is dismissed.
#[derive(Clone, Debug, Default)]
pub struct DismissalTerms {
    /// A time such as `2h`. It can be empty.
    pub duration: String,
    /// Whether the dismissal of a finding covers all its later episodes.
    pub for_good: bool,
    /// The user's words.
    pub reason: String,
}

impl DismissalTerms {
    fn into_parameters(self) -> FindingsApiParameters {
        let Self { duration, for_good, reason } = self;
        let for_good = if for_good { "true" } else { "" }.to_owned();
        FindingsApiParameters { duration, for_good, reason, ..Default::default() }
    }
}

/// The name and the value of one parameter in a URL's query string. The value is not percent-encoded.
pub type UrlParameter<'a> = (&'static str, &'a str);

/// Returns the URL parameters that open a finding's evidence in the web UI.
pub fn web_ui_url_parameters(finding: &Finding) -> [UrlParameter<'_>; 3] {
    [("view", "finding"), ("service", &finding.service), ("finding", &finding.id)]
}

/// Returns the URL parameters that choose the tenant in the web UI. `asked` is the client's own tenant or pattern. `owner` is the tenant
/// of the linked result, or empty if the server has not named one. The link then opens that tenant, and leads back to all requested
/// tenants.
pub fn web_ui_tenant_parameters<'a>(asked: Option<&'a str>, owner: &'a str) -> Vec<UrlParameter<'a>> {
    match owner {
        "" => asked.map(|asked| ("tenant", asked)).into_iter().collect::<Vec<_>>(),
        owner => vec![("tenant", owner), ("among", asked.unwrap_or("~*"))],
    }
}

impl Client {
    /// Lists findings.
    #[boxed]
    pub async fn list_findings(&self, request: &FindingsRequest) -> Result<FindingList, CallError> {
        let FindingsRequest { service, kind, all, limit } = request.clone();
        let state = if all { "all" } else { "open" }.to_owned();
        let limit = limit.clamp(1, FINDINGS_MAX).to_string();
        let parameters = FindingsApiParameters { state, service, kind, limit, ..Default::default() };
        self.fetch_findings(Method::GET, "findings", parameters).await
    }

    /// Makes the server analyse the profiles since `from_ms` for findings, and waits until it is done.
    #[boxed]
    pub async fn refresh_findings(&self, service: &str, from_ms: i64) -> Result<FindingList, CallError> {
        // The server recognises a timestamp as milliseconds by its 13 digits. So a smaller `from_ms` is raised to the smallest 13-digit
        // value.
        let service = service.to_owned();
        let from = from_ms.max(1_000_000_000_000).to_string();
        self.fetch_findings(
            Method::POST,
            "findings/refresh",
            FindingsApiParameters { service, from, ..Default::default() },
        )
        .await
    }

    /// Dismisses a finding on these `terms`. Without them, restores it.
    #[boxed]
    pub async fn set_finding_dismissed(&self, id: &str, terms: Option<DismissalTerms>) -> Result<Finding, CallError> {
        let route = if terms.is_some() { "findings/dismiss" } else { "findings/restore" };
        let parameters = FindingsApiParameters { id: id.to_owned(), ..terms.unwrap_or_default().into_parameters() };
        self.fetch_findings(Method::POST, route, parameters).await
    }

    /// Dismisses all findings of a service on these `terms`. Without them, ends that dismissal. An empty `environment` stands for all.
    #[boxed]
    pub async fn set_service_dismissed(
        &self,
        service: &str,
        environment: &str,
        terms: Option<DismissalTerms>,
    ) -> Result<FindingList, CallError> {
        let route = if terms.is_some() { "findings/dismiss-service" } else { "findings/restore-service" };
        let parameters = FindingsApiParameters {
            service: service.to_owned(),
            environment: environment.to_owned(),
            ..terms.unwrap_or_default().into_parameters()
        };
        self.fetch_findings(Method::POST, route, parameters).await
    }

    /// Makes the server send a test message to each receiver of findings.
    #[boxed]
    pub async fn test_receivers(&self) -> Result<ReceiverTest, CallError> {
        self.fetch_findings(Method::POST, "findings/test-receivers", FindingsApiParameters::default()).await
    }

    /// Lists the releases of a service. If `only_version` is given, the list contains only the release with that version.
    #[boxed]
    pub async fn fetch_releases(
        &self,
        service: &str,
        only_version: Option<&str>,
    ) -> Result<ReleasesResponse, CallError> {
        let service = service.to_owned();
        let version = only_version.unwrap_or_default().to_owned();
        self.fetch_findings(Method::GET, "releases", FindingsApiParameters { service, version, ..Default::default() })
            .await
    }

    async fn fetch_findings<T: DeserializeOwned>(
        &self,
        method: Method,
        route: &str,
        parameters: FindingsApiParameters,
    ) -> Result<T, CallError> {
        let response = self
            .send(method, &format!("api/v1/{route}?{}", to_urlencoded_form(&parameters)), &[], Bytes::new())
            .await?;
        if !has_json_content_type(&response) && lacks_route(response.status().as_u16(), content_type(&response)) {
            let server = mask_url_credentials(self.base_url());
            let message = format!(
                "{server} does not serve findings (automatically detected performance problems). Check that the URL points to the public port of a querier"
            );
            return Err(CallError::Refused { code: "unimplemented".to_owned(), message });
        }
        self.decode_json_response(response)
    }
}
