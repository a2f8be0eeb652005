//! Finds the tenants of a request that leaves them open, because it has a pattern or names no tenant. Handlers then see only names
//! (docs/design/teams.md#the-tenants-of-a-request).
//!
//! Reads and changes find the same tenants. A read gets them all, and a change is refused unless there is exactly one. The
//! exception is a change of settings without a tenant, which goes to the only tenant that the caller lists by name.

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantSelector};
use http::{HeaderMap, HeaderValue};

use crate::tenant::unauthenticated;
use crate::{AccessRight, TENANT_HEADER, TenantAndTokenDirectory, TenantList, TenantScope};

/// The pattern that means the same as a request without a tenant.
const ALL_OF_THE_CALLER: HeaderValue = HeaderValue::from_static("~*");

/// What a request says about its tenants, if that is not a plain list of names.
#[derive(Debug)]
pub(crate) struct OpenTenants {
    /// The tenants that the header names besides the patterns.
    pub(crate) names: Vec<TenantId>,
    patterns: Vec<NamePattern>,
    /// `None` if the request names no tenant.
    header: Option<HeaderValue>,
    caller: CallerScopes,
}

/// The tenants that a caller can mean, and those on which it may act.
#[derive(Debug)]
pub(crate) struct CallerScopes {
    /// The permission that the request requires.
    pub(crate) right: AccessRight,
    /// The tenants for which the caller has that permission.
    pub(crate) allowed: TenantScope,
    /// For a change, this includes the tenants that the caller may only read. A user can have different permissions in each group.
    pub(crate) seen: TenantScope,
}

/// Returns the names and the patterns of a tenant header, or `None` if it has no pattern.
pub(crate) fn parse_patterns(headers: &HeaderMap) -> Result<Option<NamesAndPatterns>, StatusError> {
    let header = headers.get(TENANT_HEADER).and_then(|value| value.to_str().ok());
    let Some(header) = header.filter(|header| header.contains(NamePattern::SIGN)) else { return Ok(None) };
    let parsed = TenantSelector::parse_all(TenantId::split_list(header));
    let (names, patterns) = parsed.map_err(|error| unauthenticated(&error.to_string()))?;
    Ok((!patterns.is_empty()).then_some((names, patterns)))
}

type NamesAndPatterns = (Vec<TenantId>, Vec<NamePattern>);

impl OpenTenants {
    /// Returns `None` if the header has no pattern.
    pub(crate) fn from_header(headers: &HeaderMap, caller: CallerScopes) -> Result<Option<Self>, StatusError> {
        let header = headers.get(TENANT_HEADER).cloned();
        Ok(parse_patterns(headers)?.map(|(names, patterns)| Self { names, patterns, header, caller }))
    }

    /// For a request that names no tenant. Returns `None` if the caller means only one.
    pub(crate) fn all_of(caller: CallerScopes) -> Option<Self> {
        // Scripts rely on changing the settings of the named tenant. A delete cannot be undone, so it must be as wide as the read before it.
        let patterns_count = caller.seen.has_patterns() && caller.right != AccessRight::WriteSettings;
        let has_one = caller.seen.single_tenant().is_some() && !patterns_count;
        (!has_one).then(|| Self { names: Vec::new(), patterns: vec![NamePattern::any()], header: None, caller })
    }

    /// Returns a tenant header that asks for the same tenants.
    pub(crate) fn to_header(&self) -> HeaderValue {
        self.header.clone().unwrap_or(ALL_OF_THE_CALLER)
    }

    /// Returns the tenants of the request, sorted.
    pub(crate) async fn resolve(
        &self,
        list: &dyn TenantList,
        gate: &dyn TenantAndTokenDirectory,
    ) -> Result<Vec<TenantId>, StatusError> {
        let tenants = self.list_meant(list, gate).await?;
        // An operator's token on an empty server can still call the routes that need no tenant.
        if tenants.is_empty() && self.means_whole_server() {
            return Ok(tenants);
        }
        self.check_matches(&tenants)?;
        if self.caller.right != AccessRight::Query {
            self.check_change(&tenants)?;
        }
        Ok(tenants)
    }

    fn means_whole_server(&self) -> bool {
        self.header.is_none() && self.caller.seen == TenantScope::All
    }

    /// A pattern skips the tenants that the caller may not use, and does not reveal them.
    async fn list_meant(
        &self,
        list: &dyn TenantList,
        gate: &dyn TenantAndTokenDirectory,
    ) -> Result<Vec<TenantId>, StatusError> {
        let seen = &self.caller.seen;
        let mut candidates = Vec::new();
        if let TenantScope::Some { names, .. } = seen {
            candidates.extend(names.iter().filter(|name| self.matches(name)).cloned());
        }
        if *seen == TenantScope::All || seen.has_patterns() {
            let matching = list.find_matching(&self.patterns).await?;
            candidates.extend(matching.into_iter().filter(|tenant| seen.allows(tenant)));
        }
        let mut meant = self.names.clone();
        for tenant in candidates {
            match gate.check_tenant(&tenant, self.caller.right) {
                Ok(()) => meant.push(tenant),
                Err(error) if error.code == ErrorCode::PermissionDenied => {}
                Err(error) => return Err(error),
            }
        }
        meant.sort();
        meant.dedup();
        Ok(meant)
    }

    fn matches(&self, tenant: &TenantId) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(tenant.as_str()))
    }

    fn check_matches(&self, tenants: &[TenantId]) -> Result<(), StatusError> {
        if !tenants.is_empty() {
            return Ok(());
        }
        let patterns = self.patterns.iter().map(ToString::to_string).collect::<Vec<_>>().join("|");
        let warning = self.patterns.iter().find_map(NamePattern::warn_of_regex);
        let advice = warning.as_deref().unwrap_or("check the pattern, or push a profile");
        let why = format!("none of the tenants that you may query matches {patterns} and has profiles: {advice}");
        Err(StatusError::new(ErrorCode::FailedPrecondition, why))
    }

    fn check_change(&self, tenants: &[TenantId]) -> Result<(), StatusError> {
        // An operator may mean a tenant that has no profiles yet, so it must always name one.
        let ([tenant], false) = (tenants, self.means_whole_server()) else {
            return Err(ask_for_one_tenant(&TenantId::join_first_names(tenants)));
        };
        if !self.caller.allowed.allows(tenant) {
            let why = format!("you lack the permission {} for the tenant {tenant}", self.caller.right.name());
            return Err(StatusError::new(ErrorCode::PermissionDenied, why));
        }
        Ok(())
    }
}

/// The error for a request that needs one tenant, and could mean any of `choices`.
pub(crate) fn ask_for_one_tenant(choices: &str) -> StatusError {
    unauthenticated(&format!(
        "no org id: this request needs one tenant, so name one of these in the header X-Scope-OrgID: {choices}"
    ))
}
