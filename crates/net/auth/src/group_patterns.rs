//! The lines `groups:PATTERN TENANTS RIGHTS` of the tokens file, which give each of many groups a tenant of its own.
//!
//! With `groups:~team-* ~ns-* query`, the group `team-shop` may query the tenant `ns-shop`, and no other.

use flamelake_model::{NamePattern, TenantId};

use crate::{TenantScope, TokenGrant};

/// All such lines, the one with the highest precedence first.
#[derive(Debug, Default)]
pub(crate) struct GroupPatterns(Vec<(NamePattern, TokenGrant)>);

impl GroupPatterns {
    pub(crate) fn new(mut lines: Vec<(NamePattern, TokenGrant)>) -> Self {
        lines.sort_by_key(|(pattern, _)| std::cmp::Reverse(pattern.precedence()));
        Self(lines)
    }

    /// Returns what the first matching line grants to a group. The result never has a pattern, whatever the group is called.
    pub(crate) fn find_grant(&self, group: &str) -> Option<TokenGrant> {
        let (own_part, grant) = self.0.iter().find_map(|(pattern, grant)| Some((pattern.capture(group)?, grant)))?;
        let TenantScope::Some { names, patterns } = &grant.tenants else { return Some(grant.clone()) };
        let mut names = names.clone();
        for pattern in patterns {
            names.push(TenantId::parse(&pattern.fill(own_part)).ok()?);
        }
        Some(TokenGrant { tenants: TenantScope::Some { names, patterns: Vec::new() }, rights: grant.rights })
    }
}
