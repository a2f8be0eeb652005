//! Builds the authentication and permission check of the public port and the admin port, from the settings for tokens and single sign-on.

use std::sync::Arc;

use flamelake_auth::{AccessGuard, SingleSignOnService, TokenlessAdminAccess};
use flamelake_rpc::RouterBuilder;

use crate::access::access;
use crate::contribution::Contribution;
use crate::process::Process;
use crate::reload::Reloader;
use crate::sign_on;
use crate::wiring::BuiltRoles;

/// Returns the check that authenticates and authorises requests, and the routes of single sign-on if that is enabled.
pub(crate) fn open(
    process: &Process,
    system: &BuiltRoles,
    reloader: &mut Reloader,
) -> anyhow::Result<(AccessGuard, Contribution)> {
    let Process { settings, clock, registry, .. } = process;
    let tokens = system.tokens.clone();
    if let Some(tokens) = &tokens {
        reloader.watch_tokens(tokens);
    }
    let sign_on = SingleSignOnService::new_if_enabled(&settings.sign_on, tokens.as_ref(), clock)?;
    let operators =
        if settings.auth_open_admin { TokenlessAdminAccess::Everybody } else { TokenlessAdminAccess::Local };
    let guard = match tokens {
        Some(tokens) => AccessGuard::new(tokens, access, registry),
        None => AccessGuard::without_authentication(operators, access, registry),
    };
    let guard = guard
        .with_tenant_and_token_directory(Arc::clone(&system.directory) as _)
        .with_tenant_list(Arc::clone(&system.admin) as _)
        .with_refused_push_listener(system.contribution.refused_pushes.clone())
        .with_session_cipher(sign_on.as_ref().map(SingleSignOnService::session_cipher));
    let public = sign_on
        .map_or_else(RouterBuilder::new, |sign_on| RouterBuilder::new().with_http_routes(sign_on::routes(sign_on)));
    Ok((guard, Contribution { public, ..Contribution::default() }))
}
