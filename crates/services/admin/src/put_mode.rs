//! The ways in which a request can write a tenant or a plan.

/// How a request combines the given values with the existing record of a tenant or plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PutMode {
    /// Changes only the settings that the request contains, so that two operators do not overwrite each other's changes.
    Patch,
    /// Creates the tenant if it does not exist. Settings that the request omits stay unchanged.
    Create,
    /// Creates the tenant if it does not exist. Settings that the request omits are reset.
    Replace,
}

impl PutMode {
    /// The word for the audit trail.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Patch => "set",
            Self::Create => "create",
            Self::Replace => "create or replace",
        }
    }
}
