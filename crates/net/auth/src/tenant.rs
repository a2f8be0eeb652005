//! Reads the tenants of a request from its tenant header (docs/compatibility/wire.md#tenants).

use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderName};

/// The header that names the tenant. Queries may name several, separated by `|`.
pub const TENANT_HEADER: HeaderName = HeaderName::from_static("x-scope-orgid");

/// Tells a handler which pattern the access check has replaced with the names in [`TENANT_HEADER`]. A client's own value is removed.
pub const TENANT_PATTERN_HEADER: HeaderName = HeaderName::from_static("x-flamelake-tenant-pattern");

/// Whether requests name their tenant in a header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TenancyMode {
    /// Every request belongs to the tenant `anonymous`; the header is ignored.
    #[default]
    Single,
    /// Every request must have the header.
    Multi,
}

impl TenancyMode {
    /// Returns the tenants of a request. Fails with `unauthenticated` if a valid header is required and missing.
    pub fn tenants(self, headers: &HeaderMap) -> Result<RequestTenants, StatusError> {
        match self {
            Self::Single => Ok(RequestTenants::from_tenant(TenantId::anonymous())),
            Self::Multi => RequestTenants::from_header(headers),
        }
    }
}

/// The tenants of a request, sorted and unique. Empty only for methods that require no tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestTenants {
    names: Vec<TenantId>,
    is_from_pattern: bool,
}

impl RequestTenants {
    /// A list with a single tenant.
    pub fn from_tenant(tenant: TenantId) -> Self {
        Self { names: vec![tenant], is_from_pattern: false }
    }

    /// The empty list, for a method that requires no tenant.
    pub fn none() -> Self {
        Self { names: Vec::new(), is_from_pattern: false }
    }

    fn from_header(headers: &HeaderMap) -> Result<Self, StatusError> {
        let header = headers.get(TENANT_HEADER).map(|value| value.to_str()).transpose();
        let header = header.map_err(|_| unauthenticated("tenant id contains bytes outside of ASCII"))?;
        let ids = header.filter(|ids| !ids.is_empty()).ok_or_else(|| unauthenticated("no org id"))?;
        let names = TenantId::parse_list(ids).map_err(|error| StatusError::from_error_with_code(&error))?;
        Ok(Self { names, is_from_pattern: headers.contains_key(TENANT_PATTERN_HEADER) })
    }

    /// Whether each result must name its tenant. That is also the case for a pattern that matches only one tenant today.
    pub fn may_be_several(&self) -> bool {
        self.is_from_pattern || self.names.len() > 1
    }

    /// Like [`Self::require_single_tenant`], for a list of what belongs to one tenant, such as its settings. Returns `None` for a pattern
    /// of several tenants. Their list is empty instead of an error, because Grafana requests it whenever it starts.
    pub fn find_owner_of_list(&self, operation_name: &str) -> Result<Option<&TenantId>, StatusError> {
        if self.is_from_pattern && self.names.len() > 1 {
            return Ok(None);
        }
        self.require_single_tenant(operation_name).map(Some)
    }

    /// Returns the single tenant of a write. Fails with `unauthenticated` for any other number, as Grafana Pyroscope does.
    pub fn single_tenant_for_write(&self) -> Result<&TenantId, StatusError> {
        match self.names.as_slice() {
            [] => Err(unauthenticated("no org id")),
            [tenant] => Ok(tenant),
            _ => Err(unauthenticated("multiple org IDs present")),
        }
    }

    /// Returns the only tenant of a request, for a query that does not support several tenants. Fails with `invalid_argument` if the
    /// request names more or fewer. That error calls the query `operation_name`.
    pub fn require_single_tenant(&self, operation_name: &str) -> Result<&TenantId, StatusError> {
        match self.names.as_slice() {
            [tenant] => Ok(tenant),
            tenants => Err(StatusError::invalid_argument(format!(
                "{operation_name} takes exactly one tenant, but the request has several: name one of these in the header X-Scope-OrgID: {}",
                TenantId::join_first_names(tenants)
            ))),
        }
    }

    /// The tenants, sorted.
    pub fn as_slice(&self) -> &[TenantId] {
        &self.names
    }

    /// Iterates over the tenants in sorted order.
    pub fn iter(&self) -> std::slice::Iter<'_, TenantId> {
        self.names.iter()
    }
}

impl<'a> IntoIterator for &'a RequestTenants {
    type Item = &'a TenantId;
    type IntoIter = std::slice::Iter<'a, TenantId>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Whether a request has tenant headers that differ. That happens if a proxy adds its header to the client's, instead of replacing it.
pub(crate) fn has_conflicting_tenant_headers(headers: &HeaderMap) -> bool {
    let first = headers.get(TENANT_HEADER);
    headers.get_all(TENANT_HEADER).iter().any(|value| Some(value) != first)
}

pub(crate) fn unauthenticated(message: &str) -> StatusError {
    StatusError::new(ErrorCode::Unauthenticated, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenants(header: Option<&'static str>) -> Result<Vec<String>, String> {
        let mut headers = HeaderMap::new();
        if let Some(header) = header {
            headers.insert(TENANT_HEADER, http::HeaderValue::from_static(header));
        }
        let tenants = TenancyMode::Multi.tenants(&headers).map_err(|error| error.message)?;
        Ok(tenants.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn headers_are_lists() {
        assert_eq!(tenants(Some("b|a|b:region=eu")), Ok(vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!(tenants(None), Err("no org id".to_owned()));
        assert_eq!(tenants(Some("")), Err("no org id".to_owned()));
        assert!(tenants(Some("|")).is_err());
    }

    #[test]
    fn off_means_anonymous_whatever_the_header_says() {
        let mut headers = HeaderMap::new();
        headers.insert(TENANT_HEADER, http::HeaderValue::from_static("a/b"));
        assert_eq!(
            TenancyMode::Single.tenants(&headers).unwrap().single_tenant_for_write().unwrap().as_str(),
            "anonymous"
        );
    }

    #[test]
    fn one_of_two_is_refused() {
        let both = RequestTenants { names: TenantId::parse_list("a|b").unwrap(), is_from_pattern: false };
        assert_eq!(both.single_tenant_for_write().unwrap_err().code, ErrorCode::Unauthenticated);
        assert_eq!(both.require_single_tenant("profile stats").unwrap_err().code, ErrorCode::InvalidArgument);
    }
}
