//! Creates, lists and revokes tokens. The rules are in [`token_rules`](crate::token_rules).

use flamelake_auth::{TokenCreatorKind, TokensFileEntry, generate_token, hash_token, to_fingerprint, to_token_id};
use flamelake_model::{ErrorCode, NamePattern, StatusError};
use flamelake_rpc::ManageableTenants;
use flamelake_wire::admin::{
    AccessTokenDetails, CreateTokenRequest, CreatedToken, ListedToken, TokenLifecycleTimestamps,
};

use crate::audit_trail::show_author;
use crate::directory::{ALL_TENANTS, State, parse_grant};
use crate::records::TokenRecord;
use crate::service::AdminService;
use crate::token_keys::{author_of, name_of};
use crate::token_rules::{TokenCreation, find_token, may_manage, one_token, refuse_creation, to_sorted_list};

const NAME_BYTES_MAX: usize = 200;

/// The sender of a request about tokens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller<'a> {
    /// The caller's name and network address, for the audit trail.
    pub(crate) actor: &'a str,
    pub(crate) tenants: &'a ManageableTenants,
}

impl AdminService {
    /// Creates a token. The response contains the secret only if this call has generated it. If the same token already exists, its expiry
    /// is updated, unless `keeps_expiry` is set.
    pub(crate) async fn create_token(
        &self,
        caller: Caller<'_>,
        name: &str,
        request: CreateTokenRequest,
        keeps_expiry: bool,
    ) -> Result<CreatedToken, StatusError> {
        let Some(token_file) = &self.deps.token_file else {
            let why = "this server requires no tokens, so set auth.tokens-file first";
            return Err(refuse_creation(name, ErrorCode::FailedPrecondition, why));
        };
        let grant = parse_grant(&request.tenants, &request.rights)?;
        let secret = generate_token(&grant, name).map_err(StatusError::invalid_argument)?.token;
        let sha256 = match &request.sha256 {
            Some(chosen) => chosen.to_ascii_lowercase(),
            None => hash_token(secret.expose().as_bytes()),
        };
        let token = TokenRecord {
            sha256,
            tenants: to_sorted_list(&grant.tenants),
            rights: to_sorted_list(&grant.rights),
            created_at_ms: self.now_ms(),
            created_by: caller.actor.to_owned(),
            expires_at_ms: request.expires_at_ms,
            revoked_at_ms: None,
            is_of_operator: matches!(caller.tenants, ManageableTenants::All),
            renewals: None,
        };
        check_request(caller, name, &token)?;

        let order = TokenCreation { name, token, has_chosen_hash: request.sha256.is_some(), keeps_expiry };
        let file = token_file.list_tokens();
        let expiry = request.expires_at_ms.map(flamelake_wire::moment::to_utc_date_time);
        let until = expiry.map(|at| format!(" until {} {} UTC", at.date(), at.time())).unwrap_or_default();
        let action = format!("token {name}: create with {} for {}{until}", grant.rights, grant.tenants);
        self.change(caller.actor, &action, &|state| order.decide(state, &file)).await?;

        let state = self.deps.directory.state.read();
        let (_, stored) = find_token(&state.records, caller.tenants, name, Some(&order.token.tenants))?;
        let is_generated = !order.has_chosen_hash && stored.sha256 == order.token.sha256;
        let token = is_generated.then(|| secret.expose().to_owned());
        Ok(CreatedToken { details: self.show_token(caller.tenants, name, stored), token })
    }

    /// Revokes a token. Its record is kept, so that later requests with the token can be traced. `tenants` selects among tokens with the
    /// same name.
    pub(crate) async fn revoke_token(
        &self,
        caller: Caller<'_>,
        name: &str,
        tenants: Option<&str>,
    ) -> Result<AccessTokenDetails, StatusError> {
        let list = tenants.map(|tenants| to_sorted_list(&tenants));
        let decide = |state: &State| {
            let (key, known) = find_token(&state.records, caller.tenants, name, list.as_deref())?;
            let revoked_at_ms = known.revoked_at_ms.or(Some(self.now_ms()));
            Ok(one_token(key, TokenRecord { revoked_at_ms, ..known.clone() }))
        };
        let owner = tenants.map(|tenants| format!(" for {tenants}")).unwrap_or_default();
        self.change(caller.actor, &format!("token {name}: revoke{owner}"), &decide).await?;

        let state = self.deps.directory.state.read();
        let (_, revoked) = find_token(&state.records, caller.tenants, name, list.as_deref())?;
        Ok(self.show_token(caller.tenants, name, revoked))
    }

    /// Lists the tokens from the admin API and from the tokens file. With `tenant`, only the tokens that apply to that tenant are listed.
    pub(crate) async fn list_tokens(
        &self,
        own: &ManageableTenants,
        tenant: Option<&str>,
    ) -> Result<Vec<ListedToken>, StatusError> {
        let uses = self.collect_uses().await?;
        let file = self.deps.token_file.as_ref().map(|file| file.list_tokens()).unwrap_or_default();
        let state = self.deps.directory.state.read();
        state.check()?;

        let is_wanted = |tenants: &[String]| {
            let acts_for = |wanted: &str| {
                let matches = |name: &str| NamePattern::parse(name).is_ok_and(|pattern| pattern.matches(wanted));
                tenants.iter().any(|name| name == wanted || name == ALL_TENANTS || matches(name))
            };
            may_manage(own, tenants) && tenant.is_none_or(acts_for)
        };
        let with_use = |details: AccessTokenDetails, sha256: &str, author: TokenCreatorKind| {
            // Releases up to 0.3.0 recorded the last use of each token under its name. Customers' tokens can share a name, so such a
            // record could belong to another tenant. Use it only if the caller is an operator and the token was not created by a customer.
            let sees_names = matches!(own, ManageableTenants::All) && author != TokenCreatorKind::Customer;
            let by_name = uses.get(&details.name).filter(|_| sees_names);
            let last = uses.get(&to_fingerprint(sha256)).or(by_name);
            // Ignore a recorded use from before this token was created. It belongs to an older token with the same name or hash.
            let created_at_ms = details.times.as_ref().map(|times| times.created_at_ms);
            let last = last.filter(|(at_ms, _)| Some(*at_ms) >= created_at_ms);
            let (last_used_at_ms, last_used_from) = last.cloned().unzip();
            let id = if sha256.is_empty() { String::new() } else { to_token_id(sha256) };
            ListedToken { details, id, last_used_at_ms, last_used_from }
        };
        let mut listed = Vec::new();
        for (key, token) in &state.records.tokens {
            let Some(token) = token.as_ref().filter(|token| is_wanted(&token.tenants)) else { continue };
            let author = author_of(key, token);
            // A token in the tokens file takes precedence over a customer's token with the same hash. Requests with that hash then do not
            // count as uses of the customer's token.
            let is_shadowed = author == TokenCreatorKind::Customer && self.is_in_file(&token.sha256);
            let sha256 = if is_shadowed { "" } else { &token.sha256 };
            listed.push(with_use(self.show_token(own, name_of(key), token), sha256, author));
        }
        for line in file.iter().filter(|line| is_wanted(&to_sorted_list(&line.grant.tenants))) {
            listed.push(with_use(show_line(line), &line.sha256, TokenCreatorKind::Operator));
        }
        Ok(listed)
    }

    fn is_in_file(&self, sha256: &str) -> bool {
        self.deps.token_file.as_ref().is_some_and(|file| file.has_token_with_hash(sha256))
    }

    fn show_token(&self, reader: &ManageableTenants, name: &str, token: &TokenRecord) -> AccessTokenDetails {
        let TokenRecord { tenants, rights, created_at_ms, expires_at_ms, revoked_at_ms, .. } = token.clone();
        let state = match expires_at_ms {
            _ if revoked_at_ms.is_some() => "revoked",
            Some(at_ms) if at_ms <= self.now_ms() => "expired",
            _ => "valid",
        };
        let times = Some(TokenLifecycleTimestamps { created_at_ms, expires_at_ms, revoked_at_ms });
        AccessTokenDetails {
            name: name.to_owned(),
            source: "api".to_owned(),
            state: state.to_owned(),
            tenants,
            rights,
            created_by: show_author(&token.created_by, reader),
            times,
        }
    }
}

fn show_line(line: &TokensFileEntry) -> AccessTokenDetails {
    AccessTokenDetails {
        name: line.name.to_string(),
        source: "file".to_owned(),
        state: "valid".to_owned(),
        tenants: to_sorted_list(&line.grant.tenants),
        rights: to_sorted_list(&line.grant.rights),
        created_by: String::new(),
        times: None,
    }
}

/// Validates the parts of a token request that do not depend on the stored tokens.
fn check_request(caller: Caller<'_>, name: &str, token: &TokenRecord) -> Result<(), StatusError> {
    let is_hash = token.sha256.len() == 64 && token.sha256.bytes().all(|digit| digit.is_ascii_hexdigit());
    if name.len() > NAME_BYTES_MAX || !is_hash {
        let why =
            format!("the name must have at most {NAME_BYTES_MAX} bytes, and sha256 must have 64 hexadecimal digits");
        return Err(refuse_creation(name, ErrorCode::InvalidArgument, &why));
    }
    if token.tenants.len() > 1 && token.tenants.iter().any(|tenant| tenant == ALL_TENANTS) {
        let why = "* stands for all tenants, so it cannot be listed with others";
        return Err(refuse_creation(name, ErrorCode::InvalidArgument, why));
    }
    if !may_manage(caller.tenants, &token.tenants) {
        let why = "your token has the permission `admin` only for other tenants";
        return Err(refuse_creation(name, ErrorCode::PermissionDenied, why));
    }
    Ok(())
}
