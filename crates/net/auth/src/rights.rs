//! The permissions of a token: its rights, and the tenants to which they apply.

use std::fmt;

use flamelake_model::TenantId;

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

    /// The name of the right in the tokens file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Query => "query",
            Self::Admin => "admin",
            Self::Delete => "delete",
            Self::WriteSettings => "write-settings",
        }
    }

    /// Whether only operators have this right on a port that requires no tokens.
    pub(crate) fn is_operator_only(self) -> bool {
        matches!(self, Self::Admin | Self::Delete)
    }
}

/// A set of rights. It is displayed in the syntax of the tokens file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessRights(u8);

impl AccessRights {
    /// Parses comma-separated names, such as `push,query`. The error is a message for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        text.split(',').try_fold(Self::default(), |Self(rights), name| {
            let right = AccessRight::ALL.into_iter().find(|right| right.name().eq_ignore_ascii_case(name));
            let right = right
                .ok_or_else(|| format!("right {name:?} is unknown: use push, query, admin, delete, write-settings"))?;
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
    /// Only the listed tenants.
    Some(Vec<TenantId>),
}

impl TenantScope {
    /// Parses `*` or comma-separated tenant IDs. The error is a message for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::All);
        }
        let tenants = text.split(',').map(TenantId::parse).collect::<Result<Vec<_>, _>>();
        tenants.map(Self::Some).map_err(|error| {
            format!("invalid tenants {text:?}: {error}; use comma-separated tenant ids, or * for all tenants")
        })
    }

    /// Whether the scope includes `tenant`.
    pub fn allows(&self, tenant: &TenantId) -> bool {
        match self {
            Self::All => true,
            Self::Some(tenants) => tenants.contains(tenant),
        }
    }

    /// Returns the tenant if the scope lists exactly one. It is the default for requests without a tenant header.
    pub(crate) fn single_tenant(&self) -> Option<&TenantId> {
        match self {
            Self::Some(tenants) => tenants.first().filter(|_| tenants.len() == 1),
            Self::All => None,
        }
    }
}

impl fmt::Display for TenantScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("*"),
            Self::Some(tenants) => f.write_str(&tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join(",")),
        }
    }
}

/// The permissions of one token: its tenants and its rights.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenGrant {
    /// The tenants for which the token may act.
    pub tenants: TenantScope,
    /// What the token may do for those tenants.
    pub rights: AccessRights,
}

impl TokenGrant {
    /// Returns the union of the tenants and of the rights of both grants.
    pub(crate) fn union(self, other: Self) -> Self {
        let tenants = match (self.tenants, other.tenants) {
            (TenantScope::Some(mut tenants), TenantScope::Some(more)) => {
                tenants.extend(more);
                tenants.sort();
                tenants.dedup();
                TenantScope::Some(tenants)
            }
            _ => TenantScope::All,
        };
        Self { tenants, rights: AccessRights(self.rights.0 | other.rights.0) }
    }
}
