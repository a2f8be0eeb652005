//! Authentication and authorisation: tenants, tokens, permissions, sessions and sign-on (`docs/security.md`, `docs/sign-on.md`).
//!
//! This crate decides from the headers of a request. It opens no port and defines no routes: `flamelake-rpc` applies the [`AccessGuard`] to
//! every request, and the server binds the steps of [`SingleSignOnService`] to paths.

mod tenant;
mod rights;
mod visible_tenants;
mod pkce;
mod cipher;
mod session;
mod credentials;
mod tokens;
mod group_patterns;
mod gate;
mod open_tenants;
mod tenant_permit;
mod guard;
mod config;
mod sign_on;

pub use cipher::CookieCipher;
pub use config::SignOnConfig;
pub use credentials::{find_cookie, normalise_datadog_auth_headers};
pub use gate::{
    AccessAttempt, StoredToken, TenantAndTokenDirectory, TenantList, TenantRemovalDetector, TokenCreatorKind,
    possible_tokens_in_tenant_header,
};
pub use guard::{
    AccessGuard, AuthorisedAccess, RefusedPushListener, RequestTransportInfo, RequiredAccess, TokenlessAdminAccess,
};
pub use pkce::{pkce_challenge, random_url_safe_text};
pub use rights::{AccessRight, AccessRights, TenantScope, TokenGrant};
pub use session::{ExpiringCookieCipher, SignedInUser};
pub use sign_on::{CallbackParams, LoginParams, SingleSignOnService};
pub use tenant::{RequestTenants, TENANT_HEADER, TENANT_PATTERN_HEADER, TenancyMode};
pub use tenant_permit::TenantPermit;
pub use tokens::{
    NewToken, TokensFile, TokensFileEntry, TokensFileError, generate_datadog_token, generate_token, hash_token,
    to_fingerprint, to_token_id,
};
pub use visible_tenants::VisibleTenants;
