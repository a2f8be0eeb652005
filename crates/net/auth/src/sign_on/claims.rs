//! Reads a person's name and groups from the provider's claims, and explains why a person has no group that gives permissions.
//!
//! Group names are compared exactly. A similar name is only suggested, because `/sales/admins` and `/it/admins` are different groups.

use serde_json::{Map, Value};

/// Messages list at most this many groups or claims.
const LISTED_MAX: usize = 20;
/// Names are cut to this length in messages, logs and cookies.
const NAME_CHARS_MAX: usize = 100;

/// What the provider states about a person, in the ID token and at the userinfo endpoint.
#[derive(Debug)]
pub(super) struct Claims(pub(super) Map<String, Value>);

/// Why a user who signed in belongs to none of the groups in the tokens file. The same message is shown to the user and written to the
/// server logs.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoGroup {
    #[error(
        "the provider sent no claim {claim}, only {sent}: make the OpenID Connect provider add the groups to the ID token, or change \
         auth.oidc.groups-claim. Some providers also omit the claim for a person without groups"
    )]
    MissingClaim { claim: String, sent: String },
    #[error(
        "cannot read the user's groups from the OpenID Connect claim {claim}, because the provider sent a list inside a JSON object instead. To use that nested list, \
         set auth.oidc.groups-claim to {paths}"
    )]
    NestedClaim { claim: String, paths: String },
    #[error(
        "the claim {claim} is neither a string nor a list of strings: change it at the OpenID Connect provider, or change auth.oidc.groups-claim"
    )]
    WrongType { claim: String },
    #[error(
        "the OpenID Connect provider left the claim {claim} out of the ID token, as Entra ID does above 200 groups (groups overage): make it send only the \
         groups that are assigned to the application, or use app roles"
    )]
    Overage { claim: String },
    #[error("the claim {claim} is empty: add the user to a group at the OpenID Connect provider")]
    EmptyClaim { claim: String },
    #[error(
        "the email address {address} cannot be used to grant access, because the OpenID Connect provider has not verified it (`email_verified` is not true). Verify the address at the provider, then sign in again"
    )]
    UnverifiedAddress { address: String },
    #[error(
        "the user has no permissions, because a group name is spelled in two ways. The OpenID Connect provider names the group {sent}, but auth.tokens-file names it {listed}; \
         if they are the same group, write group:{line} in that file"
    )]
    OtherSpelling { sent: String, listed: String, line: String },
    #[error(
        "the user has no permissions, because none of their groups has a line in auth.tokens-file; the claim {claim} contains {groups}. \
         Add a `group:NAME` line for one of these groups to that file, or add the user to a listed group at the OpenID Connect provider"
    )]
    Unlisted { claim: String, groups: String },
}

impl Claims {
    /// Returns the user's display name, for audit logs and the web UI.
    pub(super) fn name(&self) -> String {
        let name = ["preferred_username", "email", "name", "sub"].into_iter().find_map(|claim| self.text(claim));
        shorten(name.unwrap_or_default())
    }

    /// Whether the identity provider's userinfo endpoint must be queried to determine the user's groups. Many providers return the groups
    /// claim only from that endpoint. Some do the same with `email_verified`, which is needed if the user's email address serves as a group
    /// name.
    pub(super) fn is_incomplete(&self, claim: &str) -> bool {
        match find(&self.0, claim) {
            None => !self.is_overage(claim),
            Some(value) => {
                !self.0.contains_key("email_verified") && texts(value).iter().any(|group| self.is_address(group))
            }
        }
    }

    /// Returns all groups that the provider has sent in `claim`, whether or not they count.
    pub(super) fn list_sent_groups(&self, claim: &str) -> Vec<&str> {
        find(&self.0, claim).map(texts).unwrap_or_default()
    }

    /// Returns the user's groups that have a line in the tokens file. `claim` is the name of the claim that holds the user's groups, and
    /// `listed` contains the groups of the file. Fails if no group matches.
    pub(super) fn groups(&self, claim: &str, listed: &[String]) -> Result<Vec<String>, NoGroup> {
        let sent = self.list_sent_groups(claim);
        if sent.is_empty() {
            return Err(self.explain_absence(claim));
        }
        // Ignore a group name that equals the user's unverified email address, because many providers let users enter any address. Do so
        // whichever claim holds the groups, since the address can also appear in other claims, such as the user name.
        let (unverified, sent): (Vec<&str>, Vec<&str>) =
            sent.into_iter().partition(|group| self.is_address(group) && self.is_address_unverified());
        let known: Vec<String> = listed.iter().filter(|group| sent.contains(&group.as_str())).cloned().collect();
        if !known.is_empty() {
            return Ok(known);
        }
        if let Some(address) = unverified.first() {
            return Err(NoGroup::UnverifiedAddress { address: shorten(address) });
        }
        let similar = sent.iter().find_map(|sent| Some((sent, listed.iter().find(|listed| is_similar(sent, listed))?)));
        Err(match similar {
            Some((sent, listed)) => NoGroup::OtherSpelling {
                sent: shorten(sent),
                listed: shorten(listed),
                line: crate::tokens::escape_group(&shorten(sent)),
            },
            None => NoGroup::Unlisted { claim: claim.to_owned(), groups: list(&sent, ", ") },
        })
    }

    /// Explains why `claim` does not name any group.
    fn explain_absence(&self, claim: &str) -> NoGroup {
        let value = find(&self.0, claim);
        let mut paths = Vec::new();
        collect_lists(&self.0, "", &mut paths);
        paths.retain(|path| path.starts_with(&format!("{claim}.")) || path.ends_with(&format!(".{claim}")));
        let claim = claim.to_owned();
        match value {
            None if self.is_overage(&claim) => NoGroup::Overage { claim },
            None | Some(Value::Object(_)) if !paths.is_empty() => {
                NoGroup::NestedClaim { claim, paths: list(&paths, " or ") }
            }
            None => {
                let personal = self.0.keys().filter(|name| !PROTOCOL_CLAIMS.contains(&name.as_str()));
                NoGroup::MissingClaim { claim, sent: list(&personal.collect::<Vec<_>>(), ", ") }
            }
            Some(Value::String(_)) => NoGroup::EmptyClaim { claim },
            Some(Value::Array(items)) if items.is_empty() => NoGroup::EmptyClaim { claim },
            Some(_) => NoGroup::WrongType { claim },
        }
    }

    /// Whether the provider left out the groups because there are too many ("groups overage"). It then points to another source for the
    /// claim (OpenID Connect Core, section 5.6.2), or only states that the person has groups.
    fn is_overage(&self, claim: &str) -> bool {
        self.0.get("_claim_names").is_some_and(|names| names.get(claim).is_some())
            || (claim == "groups" && self.0.contains_key("hasgroups"))
    }

    fn is_address(&self, group: &str) -> bool {
        self.text("email").is_some_and(|address| address.eq_ignore_ascii_case(group))
    }

    /// Whether the provider marks the email address as unverified. Some providers send `email_verified` as a string. Others never send it,
    /// so a missing claim does not count as unverified.
    fn is_address_unverified(&self) -> bool {
        self.0.get("email_verified").is_some_and(|flag| flag != true && flag != "true")
    }

    fn text(&self, claim: &str) -> Option<&str> {
        self.0.get(claim).and_then(Value::as_str).filter(|text| !text.is_empty())
    }
}

/// Standard claims that describe the ID token itself and not the user. They never contain groups.
const PROTOCOL_CLAIMS: [&str; 13] =
    ["iss", "aud", "azp", "exp", "iat", "nbf", "jti", "sid", "typ", "acr", "nonce", "at_hash", "auth_time"];

/// Looks up a claim. Dots lead into nested objects, but names may contain dots too: `https://example.org/groups` is one name.
fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let nested =
        || path.match_indices('.').find_map(|(at, _)| find(claims.get(&path[..at])?.as_object()?, &path[at + 1..]));
    claims.get(path).filter(|value| !value.is_null()).or_else(nested)
}

/// Returns the strings of a claim that is a list or a single string. Empty strings are left out.
fn texts(value: &Value) -> Vec<&str> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(Value::as_str).filter(|text| !text.is_empty()).collect()
}

/// Appends to `paths` the dotted path of each JSON array in `claims`, such as `realm_access.roles`. The recursion is bounded, because the
/// JSON parser limits the nesting depth.
fn collect_lists(claims: &Map<String, Value>, prefix: &str, paths: &mut Vec<String>) {
    for (name, value) in claims {
        match value {
            Value::Array(_) => paths.push(format!("{prefix}{name}")),
            Value::Object(inner) => collect_lists(inner, &format!("{prefix}{name}."), paths),
            _ => {}
        }
    }
}

/// Whether two group names differ only in letter case or in a leading path. For example, Keycloak writes `/parent/group`, and Active
/// Directory writes `DOMAIN\group`.
fn is_similar(one: &str, other: &str) -> bool {
    let last_part = |name: &str| name.rsplit(['/', '\\']).next().unwrap_or_default().to_lowercase();
    last_part(one) == last_part(other)
}

fn list(names: &[impl AsRef<str>], separator: &str) -> String {
    let shown: Vec<String> = names.iter().take(LISTED_MAX).map(|name| shorten(name.as_ref())).collect();
    match names.len() - shown.len() {
        0 => shown.join(separator),
        more => format!("{} and {more} more", shown.join(separator)),
    }
}

fn shorten(name: &str) -> String {
    name.chars().filter(|char| !char.is_control()).take(NAME_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests;
