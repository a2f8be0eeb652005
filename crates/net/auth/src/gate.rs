//! What the guard needs from the tenants and tokens that operators manage through the admin API.

use std::fmt::Debug;
use std::sync::Arc;

use flamelake_model::{StatusError, TenantId};

use crate::{Right, TokenGrant};

/// A request with a token, or one that was refused.
#[derive(Debug)]
pub struct Visit<'a> {
    /// The name of its token, or empty if that is unknown.
    pub token: &'a str,
    /// Where it came from.
    pub address: String,
    /// The tenant header, or the only tenant of the token.
    pub tenant: &'a str,
    /// Why it was refused.
    pub refusal: Option<&'a str>,
}

/// All methods answer from memory.
pub trait Gate: Debug + Send + Sync {
    /// Returns the name of the token with this hexadecimal SHA-256, and what it allows or why it no longer does.
    fn find_token(&self, sha256: &str) -> Option<(Arc<str>, Result<TokenGrant, StatusError>)>;
    /// Checks whether the state of a tenant allows a request.
    fn check_tenant(&self, tenant: &TenantId, right: Right) -> Result<(), StatusError>;
    /// Records a request.
    fn note(&self, visit: Visit<'_>);
}
