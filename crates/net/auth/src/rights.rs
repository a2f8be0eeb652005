//! What a token may do, and for whom.

use std::fmt;

use flamelake_model::TenantId;

/// Something a token may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Store profiles.
    Push,
    /// Ask for them.
    Query,
    /// See and change the process itself: its configuration, the ring, flushes.
    Admin,
    /// Delete data.
    Delete,
    /// Write settings, recording rules and uploaded files.
    WriteSettings,
}

impl Right {
    const ALL: [Self; 5] = [Self::Push, Self::Query, Self::Admin, Self::Delete, Self::WriteSettings];

    /// As the file has it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Query => "query",
            Self::Admin => "admin",
            Self::Delete => "delete",
            Self::WriteSettings => "write-settings",
        }
    }

    /// Where no tokens are asked for, only operators have it.
    pub(crate) fn is_of_operators(self) -> bool {
        matches!(self, Self::Admin | Self::Delete)
    }
}

/// A set of rights; prints as the file has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rights(u8);

impl Rights {
    /// Names with commas: `push,query`. The error says what is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        text.split(',').try_fold(Self::default(), |Self(rights), name| {
            let right = Right::ALL.into_iter().find(|right| right.name().eq_ignore_ascii_case(name));
            let right = right
                .ok_or_else(|| format!("right {name:?} is unknown: use push, query, admin, delete, write-settings"))?;
            Ok(Self(rights | 1 << right as u8))
        })
    }

    /// Is it one of them?
    pub fn has(self, right: Right) -> bool {
        self.0 & (1 << right as u8) != 0
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = Right::ALL.into_iter().filter(|right| self.has(*right)).map(Right::name).collect();
        f.write_str(&names.join(","))
    }
}

/// For whom a token may act; prints as the file has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantScope {
    /// `*`.
    All,
    /// These.
    Some(Vec<TenantId>),
}

impl TenantScope {
    /// `*`, or tenants with commas. The error says what is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::All);
        }
        let tenants = text.split(',').map(TenantId::parse).collect::<Result<Vec<_>, _>>();
        tenants.map(Self::Some).map_err(|error| format!("tenants {text:?}: {error}; use ids with commas, or *"))
    }

    /// May it act for this one?
    pub fn allows(&self, tenant: &TenantId) -> bool {
        match self {
            Self::All => true,
            Self::Some(tenants) => tenants.contains(tenant),
        }
    }

    /// The tenant of a request that names none.
    pub fn only(&self) -> Option<&TenantId> {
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

/// What one token allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenGrant {
    /// For whom.
    pub tenants: TenantScope,
    /// What.
    pub rights: Rights,
}

impl TokenGrant {
    /// The tenants and the rights of both.
    pub(crate) fn and(self, other: Self) -> Self {
        let tenants = match (self.tenants, other.tenants) {
            (TenantScope::Some(mut tenants), TenantScope::Some(more)) => {
                tenants.extend(more);
                tenants.sort();
                tenants.dedup();
                TenantScope::Some(tenants)
            }
            _ => TenantScope::All,
        };
        Self { tenants, rights: Rights(self.rights.0 | other.rights.0) }
    }
}
