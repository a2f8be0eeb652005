//! The rules for creating and renewing tokens, and for finding a token by its name (docs/design/admin.md#tokens). This module does no I/O.
//!
//! If the caller is a customer, who manages only certain tenants, the rules consider only the tokens of those tenants. The exception is a
//! token's hash, which must be unique among all tokens.

use flamelake_auth::TokensFileEntry;
use flamelake_model::{DAY_MS, ErrorCode, StatusError};
use flamelake_rpc::ManageableTenants;
use flamelake_wire::admin::TenantState;

use crate::directory::{ALL_TENANTS, State};
use crate::records::{Records, Renewals, TokenRecord};
use crate::token_keys::key_for_customer;

const TOKENS_MAX: usize = 200_000;
// Every change to a token stays stored for ever. These two constants therefore limit how many tokens and renewals a customer can add. They
// do not apply to operators.
const TOKENS_PER_TENANT_MAX: usize = 1000;
const RENEWALS_PER_DAY_MAX: u32 = 100;

/// A validated request to create a token, or to change its expiry.
#[derive(Debug)]
pub(crate) struct TokenCreation<'a> {
    pub(crate) name: &'a str,
    /// The record that is stored if the request creates a new token.
    pub(crate) token: TokenRecord,
    /// Whether the caller supplied the hash of the token's secret. If not, the request is treated as a repeat if a token with the same
    /// name, tenants and permissions already exists.
    pub(crate) has_chosen_hash: bool,
    /// If true and the token already exists, the request does not change the token's expiry time.
    pub(crate) keeps_expiry: bool,
}

impl TokenCreation<'_> {
    /// Decides how the request changes the stored tokens, and returns the records to store. `file` has the tokens that are defined in
    /// `auth.tokens-file`.
    pub(crate) fn decide(&self, state: &State, file: &[TokensFileEntry]) -> Result<Records, StatusError> {
        if !self.token.is_valid_at(self.token.created_at_ms) {
            return Err(self.refuse(ErrorCode::InvalidArgument, "it would expire in the past"));
        }
        let namesakes = state.records.list_tokens_named(self.name);
        match namesakes.into_iter().find(|(_, known)| known.tenants == self.token.tenants) {
            Some((key, known)) => Ok(one_token(key, self.renew(known, &state.records)?)),
            None => {
                self.check_name(&state.records, file)?;
                self.check_hash(state, file)?;
                self.check_room(&state.records)?;
                Ok(one_token(&self.to_key(), self.token.clone()))
            }
        }
    }

    fn to_key(&self) -> String {
        if self.token.is_of_operator { self.name.to_owned() } else { key_for_customer(self.name, &self.token.sha256) }
    }

    fn renew(&self, known: &TokenRecord, records: &Records) -> Result<TokenRecord, StatusError> {
        let now_ms = self.token.created_at_ms;
        if !known.is_valid_at(now_ms) {
            let why = "a revoked or expired token has this name, so choose another";
            return Err(self.refuse(ErrorCode::AlreadyExists, why));
        }
        if known.rights != self.token.rights || (self.has_chosen_hash && known.sha256 != self.token.sha256) {
            return Err(self.refuse(ErrorCode::AlreadyExists, "a different token has this name"));
        }
        if self.keeps_expiry || known.expires_at_ms == self.token.expires_at_ms {
            return Ok(known.clone());
        }
        let renewed = TokenRecord { expires_at_ms: self.token.expires_at_ms, ..known.clone() };
        if self.token.is_of_operator {
            return Ok(renewed);
        }
        let day = now_ms.div_euclid(DAY_MS);
        for tenant in &known.tenants {
            let renewals: u32 = list_tokens_of(records, tenant).map(|token| token.count_renewals(day)).sum();
            if renewals >= RENEWALS_PER_DAY_MAX {
                let why = format!(
                    "the expiry of the token {:?} cannot be changed: the limit is {RENEWALS_PER_DAY_MAX} such changes per tenant and day \
                     (UTC). Try again tomorrow, or ask the operator",
                    self.name
                );
                return Err(StatusError::new(ErrorCode::ResourceExhausted, why));
            }
        }
        Ok(TokenRecord { renewals: Some(Renewals { day, count: known.count_renewals(day) + 1 }), ..renewed })
    }

    /// Fails if the name is taken. An operator's token must not share its name with another operator's token or a line of the tokens file.
    /// A customer's token conflicts only with tokens for the same tenants.
    fn check_name(&self, records: &Records, file: &[TokensFileEntry]) -> Result<(), StatusError> {
        if self.token.is_of_operator && records.tokens.contains_key(self.name) {
            return Err(self.refuse(ErrorCode::AlreadyExists, "a different token has this name"));
        }
        let is_in_the_way = |line: &TokensFileEntry| {
            let has_same_tenants = to_sorted_list(&line.grant.tenants) == self.token.tenants;
            *line.name == *self.name && (self.token.is_of_operator || has_same_tenants)
        };
        if file.iter().any(is_in_the_way) {
            return Err(self.refuse(ErrorCode::AlreadyExists, "a token in auth.tokens-file has this name"));
        }
        Ok(())
    }

    /// Fails if another token has the same hash. An operator may reuse a hash from the tokens file, to move that token to the API.
    fn check_hash(&self, state: &State, file: &[TokensFileEntry]) -> Result<(), StatusError> {
        let is_in_file = file.iter().any(|line| line.sha256 == self.token.sha256);
        if state.keys_by_hash.contains_key(&self.token.sha256) || (is_in_file && !self.token.is_of_operator) {
            return Err(self.refuse(ErrorCode::AlreadyExists, "another token has this hash"));
        }
        Ok(())
    }

    fn check_room(&self, records: &Records) -> Result<(), StatusError> {
        for tenant in self.token.tenants.iter().filter(|tenant| *tenant != ALL_TENANTS) {
            if !self.token.is_of_operator && list_tokens_of(records, tenant).count() >= TOKENS_PER_TENANT_MAX {
                let why =
                    "its tenant has reached the limit of 1,000 tokens, including revoked ones, so ask the operator";
                return Err(self.refuse(ErrorCode::ResourceExhausted, why));
            }
            if records.tenants.get(tenant).is_some_and(|record| record.state >= TenantState::Removing) {
                return Err(self.refuse(ErrorCode::FailedPrecondition, "one of its tenants was removed"));
            }
        }
        if records.tokens.len() >= TOKENS_MAX {
            return Err(
                self.refuse(ErrorCode::ResourceExhausted, "the server has reached its maximum number of tokens")
            );
        }
        Ok(())
    }

    fn refuse(&self, code: ErrorCode, why: &str) -> StatusError {
        refuse_creation(self.name, code, why)
    }
}

impl TokenRecord {
    fn is_valid_at(&self, now_ms: i64) -> bool {
        self.revoked_at_ms.is_none() && self.expires_at_ms.is_none_or(|at_ms| now_ms < at_ms)
    }
}

pub(crate) fn refuse_creation(name: &str, code: ErrorCode, why: &str) -> StatusError {
    StatusError::new(code, format!("the token {name:?} cannot be created: {why}"))
}

/// Finds a token by its name among those that the caller may manage, and returns its key and record. `tenants` selects among tokens with
/// the same name.
pub(crate) fn find_token<'r>(
    records: &'r Records,
    caller: &ManageableTenants,
    name: &str,
    tenants: Option<&[String]>,
) -> Result<(&'r String, &'r TokenRecord), StatusError> {
    let mut namesakes = records.list_tokens_named(name);
    // Hide the tokens of other customers, so that they are reported as not found.
    namesakes.retain(|(_, token)| may_manage(caller, &token.tenants));
    namesakes.retain(|(_, token)| tenants.is_none_or(|tenants| token.tenants == tenants));
    match namesakes[..] {
        [] => {
            let why = format!(
                "no token {name:?} was created through the admin API; to revoke a token in auth.tokens-file, delete its line"
            );
            Err(StatusError::new(ErrorCode::NotFound, why))
        }
        [only] => Ok(only),
        // Prefer the operator's token, so that an operator's command keeps working when a customer picks the same name.
        [(key, token), ..] if key == name => Ok((key, token)),
        _ => {
            let owners: Vec<_> = namesakes.iter().map(|(_, token)| token.tenants.join(",")).collect();
            let why = format!("several tokens have the name {name:?}: add --for with one of {}", owners.join(" "));
            Err(StatusError::new(ErrorCode::FailedPrecondition, why))
        }
    }
}

/// Whether the caller may see, create and revoke a token for these tenants.
pub(crate) fn may_manage(caller: &ManageableTenants, tenants: &[String]) -> bool {
    let ManageableTenants::Only(own) = caller else { return true };
    tenants.iter().all(|name| name != ALL_TENANTS && own.iter().any(|tenant| tenant.as_str() == name))
}

pub(crate) fn one_token(key: &str, record: TokenRecord) -> Records {
    Records { tokens: [(key.to_owned(), Some(record))].into(), ..Records::default() }
}

/// Splits a comma-separated list of tenants or permissions, and sorts it, so that two lists can be compared.
pub(crate) fn to_sorted_list(joined: &impl ToString) -> Vec<String> {
    let mut list: Vec<_> = joined.to_string().split(',').map(str::to_owned).collect();
    list.sort_unstable();
    list.dedup();
    list
}

fn list_tokens_of<'r>(records: &'r Records, tenant: &'r String) -> impl Iterator<Item = &'r TokenRecord> {
    records.tokens.values().flatten().filter(move |token| token.tenants.contains(tenant))
}

#[cfg(test)]
mod tests {
    use flamelake_model::TenantId;

    use super::*;

    fn order<'a>(name: &'a str, tenant: &str, is_of_operator: bool) -> TokenCreation<'a> {
        let token = TokenRecord {
            sha256: format!("hash of {name} for {tenant}"),
            tenants: vec![tenant.to_owned()],
            rights: vec!["push".to_owned()],
            created_at_ms: 0,
            created_by: String::new(),
            expires_at_ms: None,
            revoked_at_ms: None,
            is_of_operator,
            renewals: None,
        };
        TokenCreation { name, token, has_chosen_hash: false, keeps_expiry: false }
    }

    fn apply(state: &mut State, order: &TokenCreation<'_>) -> Result<(), ErrorCode> {
        let changed = order.decide(state, &[]).map_err(|error| error.code)?;
        state.records.tokens.extend(changed.tokens);
        Ok(())
    }

    #[test]
    fn a_customers_name_is_free_for_all_others() {
        let mut state = State::default();
        for (tenant, is_of_operator) in [("acme", false), ("globex", false)] {
            apply(&mut state, &order("ci", tenant, is_of_operator)).unwrap();
        }
        let owner = |state: &State, caller: Option<&str>, tenants: Option<&[String]>| {
            let own_tenants = caller.map(|name| vec![TenantId::parse(name).unwrap()]);
            let caller = own_tenants.map_or(ManageableTenants::All, ManageableTenants::Only);
            let found = find_token(&state.records, &caller, "ci", tenants);
            found.map(|(_, token)| token.tenants[0].clone()).map_err(|error| error.code)
        };
        assert_eq!(owner(&state, Some("globex"), None).unwrap(), "globex");
        assert_eq!(owner(&state, Some("initech"), None), Err(ErrorCode::NotFound));
        assert_eq!(owner(&state, None, None), Err(ErrorCode::FailedPrecondition));

        apply(&mut state, &order("ci", "initech", true)).unwrap();
        assert_eq!(owner(&state, None, None).unwrap(), "initech");
        assert_eq!(owner(&state, None, Some(&["acme".to_owned()])).unwrap(), "acme");
        assert_eq!(apply(&mut state, &order("ci", "umbrella", true)), Err(ErrorCode::AlreadyExists));
        assert_eq!(apply(&mut state, &order("ci", "umbrella", false)), Ok(()));
    }

    #[test]
    fn a_tenant_has_a_hundred_renewals_per_day() {
        let mut state = State::default();
        let mut renew = |name: &str, tenant: &str, now_ms: i64, is_of_operator: bool| {
            let mut order = order(name, tenant, is_of_operator);
            order.token.created_at_ms = now_ms;
            order.token.expires_at_ms = Some(now_ms + 9 * DAY_MS);
            apply(&mut state, &order)
        };
        // The first request for each name creates its token.
        for now_ms in 0..51 {
            renew("one", "acme", now_ms, false).unwrap();
            renew("two", "acme", now_ms, false).unwrap();
            renew("one", "globex", now_ms, false).unwrap();
        }
        assert_eq!(renew("one", "acme", 60, false), Err(ErrorCode::ResourceExhausted));
        assert_eq!(renew("one", "acme", 50, false), Ok(()), "the same expiry again is not a change");
        assert_eq!(renew("one", "globex", 60, false), Ok(()));
        assert_eq!(renew("one", "acme", 61, true), Ok(()));
        assert_eq!(renew("one", "acme", DAY_MS, false), Ok(()));
    }
}
