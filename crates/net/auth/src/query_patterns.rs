//! Replaces the patterns in the tenant header of a query with tenants, so that no handler sees a pattern (docs/design/teams.md#queries).

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantSelector};
use http::HeaderMap;

use crate::tenant::unauthenticated;
use crate::{AccessRight, TENANT_HEADER, TenantAndTokenDirectory, TenantList, TenantScope};

/// Maximum number of tenants for which the patterns of one query may stand.
const TENANTS_MAX: usize = 1000;

/// The tenants that a query with patterns asks for.
#[derive(Debug)]
pub(crate) struct QueryPatterns {
    /// The tenants that the header names besides the patterns.
    pub(crate) names: Vec<TenantId>,
    patterns: Vec<NamePattern>,
    /// The tenants that the caller may query.
    scope: TenantScope,
}

impl QueryPatterns {
    /// Returns `None` if the request has no patterns. If `scope` has a pattern, a request without a tenant asks for all of the scope.
    pub(crate) fn from_request(headers: &HeaderMap, scope: &TenantScope) -> Result<Option<Self>, StatusError> {
        let header = headers.get(TENANT_HEADER).map_or(Ok(""), |value| value.to_str());
        let (names, patterns) = match header {
            Ok("") if scope.has_patterns() => (Vec::new(), vec![NamePattern::any()]),
            Ok(header) if header.contains(NamePattern::SIGN) => TenantSelector::parse_all(TenantId::split_list(header))
                .map_err(|error| unauthenticated(&error.to_string()))?,
            _ => return Ok(None),
        };
        Ok((!patterns.is_empty()).then(|| Self { names, patterns, scope: scope.clone() }))
    }

    /// Returns all tenants of the query, sorted. A pattern skips the tenants that the caller may not query, and does not reveal them.
    pub(crate) async fn expand(
        self,
        list: &dyn TenantList,
        gate: &dyn TenantAndTokenDirectory,
    ) -> Result<Vec<TenantId>, StatusError> {
        let mut tenants = list.find_matching(&self.patterns).await?;
        tenants.retain(|tenant| self.scope.allows(tenant));
        let mut readable = self.names;
        for tenant in tenants {
            match gate.check_tenant(&tenant, AccessRight::Query) {
                Ok(()) => readable.push(tenant),
                Err(error) if error.code == ErrorCode::PermissionDenied => {}
                Err(error) => return Err(error),
            }
        }
        readable.sort();
        readable.dedup();
        // Other entries of the header may match, so the answer would lack the tenants of such a pattern without any sign.
        let is_unmatched = |pattern: &&NamePattern| !readable.iter().any(|tenant| pattern.matches(tenant.as_str()));
        if let Some(warning) = self.patterns.iter().filter(is_unmatched).find_map(NamePattern::warn_of_regex) {
            let why = format!("a pattern matches none of the tenants that you may query: {warning}");
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let patterns = Vec::from_iter(self.patterns.iter().map(ToString::to_string)).join("|");
        let why = match readable.len() {
            0 => format!(
                "none of the tenants that you may query matches {patterns} and has profiles: check the pattern, or push a profile"
            ),
            1..=TENANTS_MAX => return Ok(readable),
            count => format!(
                "{patterns} matches {count} tenants, but a query can read at most {TENANTS_MAX}: use a narrower pattern"
            ),
        };
        Err(StatusError::new(ErrorCode::FailedPrecondition, why))
    }
}
