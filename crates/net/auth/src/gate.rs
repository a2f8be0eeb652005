//! Lets the access check of a request look up the tenants and tokens that are managed through the admin API.

use std::fmt::Debug;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId};

use crate::{AccessRight, TenantScope, TokenGrant};

/// Minimum length at which a tenant name is checked for being a token. Clients sometimes send their token as the tenant name by mistake.
/// The check hashes the name, so it is skipped for the short names of usual requests.
const SECRET_BYTES_MIN: usize = 16;

/// Returns the words of a tenant header that are long enough to be a token that the client put there by mistake.
pub fn possible_tokens_in_tenant_header(header: &[u8]) -> impl Iterator<Item = &[u8]> {
    let words = header.split(|byte| b"|: ".contains(byte));
    words.filter(|word| word.len() >= SECRET_BYTES_MIN)
}

/// The record of one request that carried a token or was refused. The admin API shows these records.
#[derive(Debug)]
pub struct AccessAttempt<'a> {
    /// The name of the request's token. Empty if the name is unknown.
    pub token: &'a str,
    /// The hexadecimal SHA-256 of the request's token, or empty without a token. Unlike the name, the hash is unique.
    pub sha256: &'a str,
    /// The client's network address.
    pub address: String,
    /// The value of the request's tenant header. Without that header, it is the token's tenant if the token has exactly one.
    pub tenant: &'a str,
    /// Why the request was refused. `None` if it was admitted.
    pub refusal: Option<&'a str>,
}

/// What the admin API has stored for the hash of a token.
#[derive(Debug)]
pub struct StoredToken {
    /// The token's name in lists and audit logs.
    pub name: Arc<str>,
    /// The token's tenants and permissions, or the error to return if the token is no longer valid.
    pub grant: Result<TokenGrant, StatusError>,
    /// The tenants for which the token was created, even if it is no longer valid. `None` if they cannot be read.
    pub tenants: Option<TenantScope>,
    /// The kind of caller that stored the token.
    pub author: TokenCreatorKind,
}

/// The kind of caller that stored a token through the admin API.
///
/// This matters because a caller can store any hash as a token, even the hash of another tenant's name or token. Only tokens from an
/// operator are therefore trusted to affect the requests of other tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenCreatorKind {
    /// A caller with the permission `admin` for all tenants.
    Operator,
    /// An administrator who has the permission `admin` only for some tenants, and not for all.
    Customer,
    /// The token was stored by a release up to 0.3.0, which did not record the author.
    Unknown,
}

/// Provides the data from the admin API that is needed to admit a request: the stored tokens, and whether tenants are suspended or removed.
/// All methods answer from memory.
pub trait TenantAndTokenDirectory: Debug + Send + Sync {
    /// Returns the token with this hexadecimal SHA-256.
    fn find_token(&self, sha256: &str) -> Option<StoredToken>;
    /// Checks whether the tenant's state, such as suspended or removed, allows a request that needs `right`.
    fn check_tenant(&self, tenant: &TenantId, right: AccessRight) -> Result<(), StatusError>;
    /// Returns a number that tells the current tenant with this name apart from earlier, removed tenants with the same name. Returns `None`
    /// if the tenant's data is being erased or has been erased, and the name has not been reused.
    fn find_life(&self, tenant: &TenantId) -> Option<u64>;
    /// Returns the tenants that the token or line with this fingerprint has lost: it had them when they were erased, and their names are in
    /// use again.
    fn list_lost_tenants(&self, fingerprint: &str) -> Vec<TenantId>;
    /// Returns a value that changes whenever a tenant does.
    fn current_version(&self) -> Option<u64>;
    /// Records the use of a token or a refused request, for display in the admin API.
    fn record_request(&self, record: AccessAttempt<'_>);
}

/// Knows the tenants that have profiles (docs/design/teams.md#which-tenants-exist).
#[async_trait]
pub trait TenantList: Debug + Send + Sync {
    /// Returns the tenants that match one of the patterns.
    async fn find_matching(&self, patterns: &[NamePattern]) -> Result<Vec<TenantId>, StatusError>;
    /// Adds a tenant that is about to get profiles. Returns `false` if it is new, and `max` tenants already begin with `prefix`. A `max` of
    /// 0 means no limit.
    async fn add_within_limit(&self, tenant: &TenantId, prefix: &str, max: usize) -> bool;
}

/// Detects that a tenant was removed while a request was running. A new tenant may be created under the same name, and a slow request must
/// not reach that tenant's data. So this remembers which tenant each name referred to when the request was admitted.
#[derive(Debug, Default)]
pub struct TenantRemovalDetector {
    gate: Option<Arc<dyn TenantAndTokenDirectory>>,
    lives: Vec<(TenantId, Option<u64>)>,
}

impl TenantRemovalDetector {
    pub(crate) fn new(gate: &Arc<dyn TenantAndTokenDirectory>, tenants: Vec<TenantId>) -> Self {
        let with_life = |tenant: TenantId| {
            let life = gate.find_life(&tenant);
            (tenant, life)
        };
        Self { gate: Some(Arc::clone(gate)), lives: tenants.into_iter().map(with_life).collect() }
    }

    /// Runs `work`, and stops it with an error if one of the tenants is removed in the meantime.
    pub fn run_while_tenants_exist<F: Future>(
        &self,
        mut work: Pin<&mut F>,
    ) -> impl Future<Output = Result<F::Output, StatusError>> {
        let mut checked_version = None;
        poll_fn(move |context| {
            // A query of a thousand tenants is polled thousands of times, so they are checked only after a change.
            let version = self.gate.as_ref().map(|gate| gate.current_version());
            if version != checked_version {
                self.check_tenants_still_exist()?;
                checked_version = version;
            }
            work.as_mut().poll(context).map(Ok)
        })
    }

    /// Fails if one of the tenants has been removed since the request was admitted.
    pub fn check_tenants_still_exist(&self) -> Result<(), StatusError> {
        match self
            .gate
            .as_ref()
            .and_then(|gate| self.lives.iter().find(|(tenant, life)| gate.find_life(tenant) != *life))
        {
            Some((tenant, _)) => Err(StatusError::new(
                ErrorCode::PermissionDenied,
                format!("the tenant {tenant} was removed during the request: ask the operator"),
            )),
            None => Ok(()),
        }
    }
}
