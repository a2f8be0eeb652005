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

    /// Returns the pattern of the first matching line, and what that line grants to a group. The grant never has a pattern, whatever the
    /// group is called.
    pub(crate) fn find_grant(&self, group: &str) -> Option<(&NamePattern, TokenGrant)> {
        let (groups, own_part, grant) =
            self.0.iter().find_map(|(groups, grant)| Some((groups, groups.capture(group)?, grant)))?;
        let TenantScope::Some { names, patterns, .. } = &grant.tenants else { return Some((groups, grant.clone())) };
        let mut names = names.clone();
        for pattern in patterns {
            names.push(TenantId::parse(&pattern.fill(own_part)).ok()?);
        }
        let tenants = TenantScope::Some { names, patterns: Vec::new(), lost: Vec::new() };
        Some((groups, TokenGrant { tenants, rights: grant.rights }))
    }
}
