//! Creates, lists and revokes tokens, and keeps when they were last used.

use flamelake_api::roles::inquiry::{from_json, to_json};
use flamelake_auth::{generate_token, hash_token};
use flamelake_model::{DAY_MS, ErrorCode, StatusError};
use flamelake_object_storage::{ObjectEntry, StorageError};
use flamelake_rpc::OwnTenants;
use flamelake_wire::admin::{CreatedToken, ListedToken, TenantState, Token, TokenRequest, TokenTimes};
use futures::future::join_all;

use crate::changes::{REQUESTS_AT_ONCE, to_status};
use crate::directory::{ALL_TENANTS, State, parse_grant};
use crate::members::MemberRequest;
use crate::records::{Records, TokenRecord};
use crate::service::Admin;
use crate::visits::{Uses, merge_uses};

pub(crate) const USES_FOLDER: &str = "admin/token-uses/";
const TOKENS_MAX: usize = 200_000;
/// Only operators create more, so that no customer can fill the directory.
const TOKENS_PER_TENANT_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 200;

fn one_token(name: &str, record: TokenRecord) -> Records {
    Records { tokens: [(name.to_owned(), Some(record))].into(), ..Records::default() }
}

fn to_list(joined: &impl ToString) -> Vec<String> {
    let mut list = Vec::from_iter(joined.to_string().split(',').map(str::to_owned));
    list.sort_unstable();
    list
}

/// Whether the caller may see, create and revoke a token for these tenants.
fn may_manage(OwnTenants(own): &OwnTenants, tenants: &[String]) -> bool {
    own.as_ref()
        .is_none_or(|own| tenants.iter().all(|name| name != ALL_TENANTS && own.iter().any(|it| it.as_str() == name)))
}

impl Admin {
    /// The answer has the token itself only if this call has generated it. If the same token exists, it gets the requested expiry, unless
    /// it is to be kept.
    pub(crate) async fn create_token(
        &self,
        (by, own): (&str, &OwnTenants),
        name: &str,
        request: TokenRequest,
        keeps_existing: bool,
    ) -> Result<CreatedToken, StatusError> {
        let refuse = |code, why: &str| StatusError::new(code, format!("the token {name:?} cannot be created: {why}"));
        let no_file =
            || refuse(ErrorCode::FailedPrecondition, "this server requires no tokens, so set auth.tokens-file first");
        let token_file = self.deps.token_file.as_ref().ok_or_else(no_file)?;
        let (file, grant) = (token_file.list(), parse_grant(&request.tenants, &request.rights)?);
        let secret = generate_token(&grant, name).map_err(StatusError::invalid_argument)?.token;
        let sha256 = request
            .sha256
            .as_ref()
            .map_or_else(|| hash_token(secret.expose().as_bytes()), |given| given.to_ascii_lowercase());
        if name.len() > NAME_BYTES_MAX || sha256.len() != 64 || !sha256.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(refuse(
                ErrorCode::InvalidArgument,
                &format!("a name has at most {NAME_BYTES_MAX} bytes, and sha256 has 64 hexadecimal digits"),
            ));
        }
        let (tenants, rights, expires_at_ms) = (to_list(&grant.tenants), to_list(&grant.rights), request.expires_at_ms);
        if tenants.len() > 1 && tenants.iter().any(|tenant| tenant == ALL_TENANTS) {
            return Err(refuse(
                ErrorCode::InvalidArgument,
                "* stands for all tenants, so it cannot be listed with others",
            ));
        }
        if !may_manage(own, &tenants) {
            return Err(refuse(ErrorCode::PermissionDenied, "your token has the right admin only for other tenants"));
        }
        let is_customer = own.0.is_some();
        let new =
            TokenRecord { sha256, tenants, rights, created_at_ms: self.now_ms(), expires_at_ms, revoked_at_ms: None };
        let decide = |State { records, names_by_hash, .. }: &State| {
            let is_removed = |tenant: &String| {
                tenant != ALL_TENANTS && records.tenants.get(tenant).is_some_and(|it| it.state >= TenantState::Removing)
            };
            let has_too_many = |tenant: &String| {
                records.tokens.values().flatten().filter(|it| it.tenants.contains(tenant)).count()
                    >= TOKENS_PER_TENANT_MAX
            };
            let (code, why) = match records.tokens.get(name).and_then(Option::as_ref) {
                _ if self.state_of(&new) != "valid" => (ErrorCode::InvalidArgument, "it would expire in the past"),
                Some(known) if !may_manage(own, &known.tenants) => {
                    (ErrorCode::AlreadyExists, "this name is taken, so choose another")
                }
                Some(known) if self.state_of(known) != "valid" => {
                    (ErrorCode::AlreadyExists, "a revoked or expired token has this name, so choose another")
                }
                Some(known)
                    if (&known.tenants, &known.rights) == (&new.tenants, &new.rights)
                        && (request.sha256.is_none() || known.sha256 == new.sha256) =>
                {
                    let expires_at_ms = if keeps_existing { known.expires_at_ms } else { new.expires_at_ms };
                    return Ok(one_token(name, TokenRecord { expires_at_ms, ..known.clone() }));
                }
                Some(_) => (ErrorCode::AlreadyExists, "a different token has this name"),
                // A token of the API wins over one of the file, which only an operator may replace.
                None if names_by_hash.contains_key(&new.sha256)
                    || (is_customer && token_file.has_hash(&new.sha256)) =>
                {
                    (ErrorCode::AlreadyExists, "another token has this hash")
                }
                None if file.iter().any(|(known, _)| **known == *name) => {
                    (ErrorCode::AlreadyExists, "a token in auth.tokens-file has this name")
                }
                None if is_customer && new.tenants.iter().any(has_too_many) => {
                    (ErrorCode::ResourceExhausted, "its tenant has had 1,000 tokens, so ask the operator")
                }
                None if new.tenants.iter().any(is_removed) => {
                    (ErrorCode::FailedPrecondition, "one of its tenants was removed")
                }
                None if records.tokens.len() >= TOKENS_MAX => (ErrorCode::ResourceExhausted, "the directory is full"),
                None => return Ok(one_token(name, new.clone())),
            };
            Err(refuse(code, why))
        };
        let until = expires_at_ms
            .and_then(chrono::DateTime::from_timestamp_millis)
            .map(|at| format!(" until {at}"))
            .unwrap_or_default();
        self.change(by, &format!("token {name}: create with {} for {}{until}", grant.rights, grant.tenants), &decide)
            .await?;
        let stored = find_token(&self.deps.directory.state.read(), own, name)?;
        let token = (request.sha256.is_none() && stored.sha256 == new.sha256).then(|| secret.expose().to_owned());
        Ok(CreatedToken { details: self.show_token(name, &stored), token })
    }

    /// The record stays, so that requests with the token can be traced.
    pub(crate) async fn revoke_token(&self, (by, own): (&str, &OwnTenants), name: &str) -> Result<Token, StatusError> {
        let decide = |state: &State| {
            let known = find_token(state, own, name)?;
            Ok(one_token(name, TokenRecord { revoked_at_ms: known.revoked_at_ms.or(Some(self.now_ms())), ..known }))
        };
        self.change(by, &format!("token {name}: revoke"), &decide).await?;
        Ok(self.show_token(name, &find_token(&self.deps.directory.state.read(), own, name)?))
    }

    fn state_of(&self, token: &TokenRecord) -> &'static str {
        match token.expires_at_ms {
            _ if token.revoked_at_ms.is_some() => "revoked",
            Some(at_ms) if at_ms <= self.now_ms() => "expired",
            _ => "valid",
        }
    }

    fn show_token(&self, name: &str, token: &TokenRecord) -> Token {
        let (name, source, state) = (name.to_owned(), "api".to_owned(), self.state_of(token).to_owned());
        let TokenRecord { tenants, rights, created_at_ms, expires_at_ms, revoked_at_ms, .. } = token.clone();
        let times = Some(TokenTimes { created_at_ms, expires_at_ms, revoked_at_ms });
        Token { name, source, state, tenants, rights, times }
    }

    /// Lists the tokens of the API and of the file, or those that may act for one tenant.
    pub(crate) async fn list_tokens(
        &self,
        own: &OwnTenants,
        tenant: Option<&str>,
    ) -> Result<Vec<ListedToken>, StatusError> {
        let mut uses = self.read_uses(&self.bucket.list(USES_FOLDER).await.map_err(to_status)?).await?;
        self.ask(MemberRequest::TokenUses).await.into_iter().for_each(|more| merge_uses(&mut uses, more));
        let state = self.deps.directory.state.read();
        state.check()?;
        let is_wanted = |tenants: &[String]| {
            may_manage(own, tenants)
                && tenant.is_none_or(|wanted| tenants.iter().any(|it| it == wanted || it == ALL_TENANTS))
        };
        let stored = state
            .records
            .tokens
            .iter()
            .filter_map(|(name, it)| Some(self.show_token(name, it.as_ref().filter(|it| is_wanted(&it.tenants))?)));
        let of_file = self
            .deps
            .token_file
            .iter()
            .flat_map(|file| file.list())
            .filter(|(_, grant)| is_wanted(&to_list(&grant.tenants)));
        let of_file = of_file.map(|(name, grant)| {
            let (name, source, state) = (name.to_string(), "file".to_owned(), "valid".to_owned());
            Token { name, source, state, tenants: to_list(&grant.tenants), rights: to_list(&grant.rights), times: None }
        });
        let with_use = |details: Token| {
            // An earlier use was that of another token with this name.
            let created_at_ms = details.times.as_ref().map(|times| times.created_at_ms);
            let last = uses.get(&details.name).filter(|last| Some(last.0) >= created_at_ms);
            let (last_used_at_ms, last_used_from) = last.cloned().unzip();
            ListedToken { details, last_used_at_ms, last_used_from }
        };
        Ok(stored.chain(of_file).map(with_use).collect())
    }

    async fn read_uses(&self, entries: &[ObjectEntry]) -> Result<Uses, StatusError> {
        let mut uses = Uses::new();
        for some in entries.chunks(REQUESTS_AT_ONCE) {
            let read = join_all(some.iter().map(|entry| self.bucket.get(&entry.key))).await;
            for bytes in read.into_iter().filter(|read| !matches!(read, Err(StorageError::NotFound { .. }))) {
                merge_uses(&mut uses, from_json(&bytes.map_err(to_status)?).unwrap_or_default());
            }
        }
        Ok(uses)
    }

    /// Replaces the objects of processes that have ended by one.
    pub(crate) async fn join_old_uses(&self) -> Result<(), StatusError> {
        let mut old = self.bucket.list(USES_FOLDER).await.map_err(to_status)?;
        old.retain(|entry| entry.last_modified_ms < self.now_ms() - DAY_MS);
        if old.len() > 1 {
            let key = format!("{USES_FOLDER}{:032x}.json", self.deps.directory.clock.random());
            self.bucket.put(&key, to_json(&self.read_uses(&old).await?).into()).await.map_err(to_status)?;
            self.bucket.delete_all(&Vec::from_iter(old.into_iter().map(|entry| entry.key))).await.map_err(to_status)?;
        }
        Ok(())
    }
}

/// The tokens of other customers look like missing ones.
fn find_token(state: &State, own: &OwnTenants, name: &str) -> Result<TokenRecord, StatusError> {
    let unknown =
        || format!("the API has not created a token {name:?}; to revoke one of auth.tokens-file, delete its line");
    state
        .records
        .tokens
        .get(name)
        .cloned()
        .flatten()
        .filter(|token| may_manage(own, &token.tenants))
        .ok_or_else(|| StatusError::new(ErrorCode::NotFound, unknown()))
}
