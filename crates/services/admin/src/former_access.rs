//! Keeps the tokens and groups of an erased tenant away from the next customer with that name (docs/design/admin.md#lives).
//!
//! The server cannot edit the tokens file, and the file knows a tenant only by its name. So the tenant's record notes who had access when it
//! was removed and erased. Once the name is in use again, every process takes that tenant out of their scopes.

use std::collections::BTreeSet;

use flamelake_auth::{TenantList as _, TenantScope, to_fingerprint};
use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId};
use flamelake_wire::admin::TenantState;

use crate::directory::State;
use crate::members::MemberRequest;
use crate::service::AdminService;

/// The limits that send a tenant's findings somewhere.
const RECEIVER_LIMITS: [&str; 2] = ["findings_webhook_url", "findings_receivers"];

impl AdminService {
    /// Returns the fingerprint and the tenants of each line of this process's tokens file that applies to `tenant`.
    pub(crate) fn list_token_lines(&self, tenant: &TenantId) -> Vec<(String, String)> {
        let lines = self.deps.token_file.iter().flat_map(|file| file.list_lines_for(tenant));
        lines.map(|(fingerprint, tenants)| (fingerprint, tenants.to_string())).collect()
    }

    /// Returns the fingerprints of the tokens and groups that belong to a tenant that is being removed.
    pub(crate) async fn find_former_access(&self, tenant: &TenantId) -> Result<BTreeSet<String>, StatusError> {
        // Without multi-tenancy, the operator's own tokens name this tenant.
        if *tenant == TenantId::anonymous() {
            return Ok(BTreeSet::new());
        }
        let mut holders: BTreeSet<_> = self.list_token_lines(tenant).into_iter().collect();
        let of_members = self.query_members::<Vec<(String, String)>>(MemberRequest::TokenLines(tenant.to_string()));
        holders.extend(of_members.await.into_iter().flatten());
        holders.extend(list_tokens_with_patterns(&self.deps.directory.state.read()));

        let parse = |(fingerprint, text): (String, String)| Some((fingerprint, TenantScope::parse(&text).ok()?));
        let holders: Vec<_> = holders.into_iter().filter_map(parse).filter(|(_, scope)| scope.allows(tenant)).collect();
        let by_pattern =
            |scope: &TenantScope| matches!(scope, TenantScope::Some { names, .. } if !names.contains(tenant));
        let with_profiles = match holders.iter().any(|(_, scope)| by_pattern(scope)) {
            true => self.find_matching(&[NamePattern::any()]).await?,
            false => Vec::new(),
        };
        let state = self.deps.directory.state.read();
        let former =
            holders.into_iter().filter(|(holder, scope)| is_former(&state, &with_profiles, tenant, holder, scope));
        Ok(former.map(|(fingerprint, _)| fingerprint).collect())
    }

    /// Refuses to use a name again while the limits file would send the new customer's findings to the former customer's chat.
    pub(crate) fn check_no_former_receivers(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let limits = self.deps.directory.limits.effective_limits(tenant);
        let mut own = limits.iter().filter(|limit| limit.line.as_deref() == Some(tenant.as_str()));
        match own.find(|limit| RECEIVER_LIMITS.contains(&limit.name) && !limit.value.is_empty()) {
            Some(limit) => Err(StatusError::new(
                ErrorCode::FailedPrecondition,
                format!(
                    "runtime-config.file still has {} of the erased tenant {tenant}, which would get the new tenant's findings: remove it first",
                    limit.name
                ),
            )),
            None => Ok(()),
        }
    }
}

/// The erasure itself takes a tenant's name out of the stored tokens, but not out of their patterns.
fn list_tokens_with_patterns(state: &State) -> Vec<(String, String)> {
    let tokens = state.records.tokens.values().flatten();
    let with_patterns = tokens.filter(|token| token.tenants.iter().any(|name| name.starts_with(NamePattern::SIGN)));
    with_patterns.map(|token| (to_fingerprint(&token.sha256), token.tenants.join(","))).collect()
}

/// Whether a token or group that has `tenant` loses it. It does if it names the tenant. A pattern is meant for future tenants too, as that of
/// a cluster's agents is, so it loses the tenant only if no other tenant is left to the token or group.
fn is_former(state: &State, with_profiles: &[TenantId], tenant: &TenantId, holder: &str, scope: &TenantScope) -> bool {
    let TenantScope::Some { names, patterns, .. } = scope else { return false };
    if names.contains(tenant) {
        return true;
    }
    let records = &state.records.tenants;
    let lost = state.lost_tenants.get(holder).map_or(&[][..], Vec::as_slice);
    let is_left = |other: TenantId| {
        let stays = records.get(other.as_str()).is_none_or(|record| record.state < TenantState::Removing);
        other != *tenant && stays && scope.allows(&other) && !lost.contains(&other)
    };
    let created = records.keys().flat_map(|name| TenantId::parse(name));
    !patterns.contains(&NamePattern::any()) && !names.iter().chain(with_profiles).cloned().chain(created).any(is_left)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::TenantRecord;

    #[test]
    fn a_name_is_always_lost_and_a_pattern_only_with_its_last_tenant() {
        let [erased, other] = ["acme-prod", "shop-prod"].map(|name| TenantId::parse(name).unwrap());
        let mut state = State::default();
        let removing = TenantRecord { state: TenantState::Removing, ..TenantRecord::default() };
        state.records.tenants.insert("acme-dev".to_owned(), removing);
        for (scope, expected) in [
            ("acme-prod", true),
            ("acme-prod,shop-prod", true),
            ("~acme-*", true),
            ("~*-prod", false),
            ("agents,~acme-*", false),
            ("~*", false),
            ("*", false),
        ] {
            let found =
                is_former(&state, std::slice::from_ref(&other), &erased, "", &TenantScope::parse(scope).unwrap());
            assert_eq!(found, expected, "{scope}");
        }
    }
}
