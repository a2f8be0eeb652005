//! The keys under which tokens are stored. Each customer has a separate namespace for token names.
//!
//! A token that an operator creates is stored under its name, so all operators share one namespace. A token that a customer creates is
//! stored under its name, a tab and its hash, so it cannot collide with other tokens. A name cannot contain a tab.

use flamelake_auth::TokenCreatorKind;

use crate::records::{Records, TokenRecord};

const SEPARATOR: char = '\t';

pub(crate) fn key_for_customer(name: &str, sha256: &str) -> String {
    format!("{name}{SEPARATOR}{sha256}")
}

pub(crate) fn name_of(key: &str) -> &str {
    key.split_once(SEPARATOR).map_or(key, |(name, _)| name)
}

pub(crate) fn author_of(key: &str, token: &TokenRecord) -> TokenCreatorKind {
    if key.contains(SEPARATOR) {
        TokenCreatorKind::Customer
    } else if token.is_of_operator {
        TokenCreatorKind::Operator
    } else {
        TokenCreatorKind::Unknown
    }
}

/// Returns an unambiguous label for a token, such as `ci@acme` for the token `ci` of the customer `acme`.
pub(crate) fn to_label(key: &str, token: &TokenRecord) -> String {
    match author_of(key, token) {
        TokenCreatorKind::Customer => format!("{}@{}", name_of(key), token.tenants.join(",")),
        TokenCreatorKind::Operator | TokenCreatorKind::Unknown => key.to_owned(),
    }
}

impl Records {
    /// Returns the keys and records of all tokens with this name. An operator's token comes first.
    pub(crate) fn list_tokens_named(&self, name: &str) -> Vec<(&String, &TokenRecord)> {
        // Line feed follows tab in ASCII, so the range contains the plain name and all customers' keys with that name.
        let range = self.tokens.range(name.to_owned()..format!("{name}\n"));
        let named = range.filter(|(key, _)| name_of(key) == name);
        named.filter_map(|(key, token)| Some((key, token.as_ref()?))).collect()
    }
}
