//! What a token allows: its permissions, and the tenants to which they apply.

use std::fmt;

use flamelake_model::{NamePattern, TenantId, TenantSelector};

/// Something a token may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessRight {
    /// Store profiles.
    Push,
    /// Query profiles.
    Query,
    /// Operate the server, if granted for all tenants. If granted only for some tenants, manage the tokens of those tenants.
    Admin,
    /// Delete data.
    Delete,
    /// Write settings, recording rules and uploaded files.
    WriteSettings,
}

impl AccessRight {
    const ALL: [Self; 5] = [Self::Push, Self::Query, Self::Admin, Self::Delete, Self::WriteSettings];

    /// The name of the permission in the tokens file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Query => "query",
            Self::Admin => "admin",
            Self::Delete => "delete",
            Self::WriteSettings => "write-settings",
        }
    }

    /// Whether only operators have this permission on a port that requires no tokens.
    pub(crate) fn is_operator_only(self) -> bool {
        matches!(self, Self::Admin | Self::Delete)
    }
}

/// A set of permissions. It is displayed in the syntax of the tokens file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessRights(u8);

impl AccessRights {
    /// Parses comma-separated names, such as `push,query`. The error is a message for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        text.split(',').try_fold(Self::default(), |Self(rights), name| {
            let right = AccessRight::ALL.into_iter().find(|right| right.name().eq_ignore_ascii_case(name));
            let right = right.ok_or_else(|| {
                format!("permission {name:?} is unknown: use push, query, admin, delete, write-settings")
            })?;
            Ok(Self(rights | 1 << right as u8))
        })
    }

    /// Whether the set contains `right`.
    pub fn has(self, right: AccessRight) -> bool {
        self.0 & (1 << right as u8) != 0
    }
}

impl fmt::Display for AccessRights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> =
            AccessRight::ALL.into_iter().filter(|right| self.has(*right)).map(AccessRight::name).collect();
        f.write_str(&names.join(","))
    }
}

/// The tenants for which a token may act. It is displayed in the syntax of the tokens file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantScope {
    /// Every tenant, written as `*`.
    All,
    /// Only some tenants.
    Some {
        /// The tenants that are listed by name.
        names: Vec<TenantId>,
        /// Patterns for further tenants.
        patterns: Vec<NamePattern>,
        /// Names that now belong to other customers. They are not in `names`, and the patterns do not apply to them.
        lost: Vec<TenantId>,
    },
}

impl TenantScope {
    /// Parses `*`, or comma-separated tenant IDs and patterns. The error is a message for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::All);
        }
        let (names, patterns) = TenantSelector::parse_all(text.split(',')).map_err(|error| {
            format!(
                "invalid tenants {text:?}: {error}; use comma-separated tenant ids and patterns, or * for all tenants"
            )
        })?;
        Ok(Self::Some { names, patterns, lost: Vec::new() })
    }

    /// Whether the scope includes `tenant`.
    pub fn allows(&self, tenant: &TenantId) -> bool {
        match self {
            Self::All => true,
            Self::Some { names, patterns, lost } => {
                let matches = || patterns.iter().any(|pattern| pattern.matches(tenant.as_str()));
                names.contains(tenant) || (matches() && !lost.contains(tenant))
            }
        }
    }

    /// Takes away tenants whose names now belong to other customers. An operator's scope stays whole.
    pub(crate) fn lose(&mut self, tenants: Vec<TenantId>) {
        if let Self::Some { names, lost, .. } = self {
            names.retain(|name| !tenants.contains(name));
            lost.extend(tenants);
        }
    }

    /// The tenants that [`lose`](Self::lose) has taken away.
    pub(crate) fn lost(&self) -> &[TenantId] {
        match self {
            Self::Some { lost, .. } => lost,
            Self::All => &[],
        }
    }

    /// Whether the scope has lost all its tenants.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Some { names, patterns, .. } if names.is_empty() && patterns.is_empty())
    }

    /// Whether the scope has a pattern.
    pub(crate) fn has_patterns(&self) -> bool {
        matches!(self, Self::Some { patterns, .. } if !patterns.is_empty())
    }

    /// Returns a warning for each name that was probably meant as a pattern, and each pattern that was meant as a regular expression.
    pub fn list_warnings(&self) -> Vec<String> {
        match self {
            Self::Some { names, patterns, .. } => {
                let of_names = names.iter().filter_map(TenantSelector::warn_of_star);
                of_names.chain(patterns.iter().filter_map(NamePattern::warn_of_regex)).collect()
            }
            Self::All => Vec::new(),
        }
    }

    /// Returns the tenant if the scope lists exactly one by name. A push without a tenant header goes there.
    pub(crate) fn single_tenant(&self) -> Option<&TenantId> {
        match self {
            Self::Some { names, .. } => names.first().filter(|_| names.len() == 1),
            Self::All => None,
        }
    }
}

impl fmt::Display for TenantScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Some { names, patterns, .. } = self else { return f.write_str("*") };
        let all = names.iter().map(ToString::to_string).chain(patterns.iter().map(ToString::to_string));
        f.write_str(&all.collect::<Vec<_>>().join(","))
    }
}

/// What one token allows: its tenants and its permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenGrant {
    /// The tenants for which the token may act.
    pub tenants: TenantScope,
    /// What the token may do for those tenants.
    pub rights: AccessRights,
}

impl TokenGrant {
    /// Parses the tenants and the permissions of a token or a group. The error is a message for the user.
    pub fn parse(tenants: &str, rights: &str) -> Result<Self, String> {
        let grant = Self { tenants: TenantScope::parse(tenants)?, rights: AccessRights::parse(rights)? };
        // An administrator of some tenants may store a number of tokens per tenant, and a pattern has no limit of tenants.
        if grant.tenants.has_patterns() && grant.rights.has(AccessRight::Admin) {
            return Err(
                "the permission admin cannot be given for a pattern: name the tenants, or use * for an operator"
                    .to_owned(),
            );
        }
        Ok(grant)
    }

    /// Returns the union of the tenants and of the permissions of both grants.
    pub(crate) fn union(self, other: Self) -> Self {
        let mut lost = [self.tenants.lost(), other.tenants.lost()].concat();
        lost.retain(|tenant| !self.tenants.allows(tenant) && !other.tenants.allows(tenant));
        let tenants = match (self.tenants, other.tenants) {
            (
                TenantScope::Some { mut names, mut patterns, .. },
                TenantScope::Some { names: more, patterns: further, .. },
            ) => {
                names.extend(more);
                names.sort();
                names.dedup();
                patterns.extend(further);
                TenantScope::Some { names, patterns, lost }
            }
            _ => TenantScope::All,
        };
        Self { tenants, rights: AccessRights(self.rights.0 | other.rights.0) }
    }
}
