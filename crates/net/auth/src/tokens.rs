//! The tokens file. A line `sha256:HASH TENANTS RIGHTS [NAME]` defines a token, and a line `group:NAME TENANTS RIGHTS` defines the
//! permissions of a group of signed-in users. A line `groups:PATTERN TENANTS RIGHTS` does so for [many groups](crate::group_patterns).
//!
//! Only hashes are stored, and tokens are looked up by hash. The duration of a lookup therefore does not reveal how close a guess was.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::digest;
use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use flamelake_config::{Secret, read_text};
use flamelake_model::{ErrorCode, HasErrorCode, NamePattern, TenantId};
use parking_lot::RwLock;

use crate::group_patterns::GroupPatterns;
use crate::{AccessRight, AccessRights, SignedInUser, TenantScope, TokenGrant};

/// Maximum size of the tokens file, which is enough for 100,000 tokens. A larger file is refused without being read.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The prefix of generated access tokens. It makes them recognisable, for example to secret scanners.
const PREFIX: &str = "flk_";
const DELETED_MAX: usize = 10_000;
const TOKEN_ID_DIGITS: usize = 20;
const TOKEN_RANDOM_BYTES: usize = 32;
/// The prefix of a line in the tokens file that grants exactly the permissions that it names. A line without it has the older format, from
/// before the permissions `write-settings` and `delete` existed. On such a line, `query` implies `write-settings`, and `admin` implies
/// `delete`.
const EXACT_PREFIX: &str = "sha256:";

type Hash = [u8; 32];

/// The prefix of a line in the tokens file that defines the permissions of a group of users.
const GROUP_PREFIX: &str = "group:";
/// The prefix of a line for all groups that match a pattern. A group's name can look like a pattern, so the prefix must differ.
const GROUPS_PREFIX: &str = "groups:";

/// The token or user group to which a line of the tokens file applies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Holder {
    Token(Hash),
    Group(String),
    Groups(NamePattern),
}

impl Holder {
    /// Identifies the line with the name `name` in stored records. The next customer of a tenant may have a group of the same name, so the
    /// operator grants a group access again by renaming its line.
    fn to_fingerprint(&self, name: &str) -> String {
        match self {
            Self::Token(hash) => to_fingerprint(&hex::encode(hash)),
            Self::Group(group) => hash_token(format!("{GROUP_PREFIX}{} {name}", escape_group(group)).as_bytes()),
            Self::Groups(pattern) => hash_token(format!("{GROUPS_PREFIX}{pattern}").as_bytes()),
        }
    }
}

/// Why a tokens file is rejected. An error identifies a line by its number and never quotes the token or hash.
#[derive(Debug, thiserror::Error)]
pub enum TokensFileError {
    /// The file cannot be read.
    #[error("cannot read auth.tokens-file {path}")]
    Read {
        /// The tokens file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The file exceeds the size limit.
    #[error("auth.tokens-file {path} is larger than {FILE_BYTES_MAX} bytes")]
    TooLarge {
        /// The tokens file.
        path: PathBuf,
    },
    /// The file had entries before and is now blank.
    #[error(
        "auth.tokens-file {path} is now empty, which may be an accident, so the previous tokens stay valid. To revoke all of them on purpose, write only a comment line such as `# no tokens` to the file"
    )]
    Empty {
        /// The tokens file.
        path: PathBuf,
    },
    /// A line is invalid.
    #[error("auth.tokens-file line {line}: {problem}")]
    Line {
        /// The line number, starting at 1.
        line: usize,
        /// What is wrong with the line.
        problem: String,
    },
}

impl HasErrorCode for TokensFileError {
    fn code(&self) -> ErrorCode {
        ErrorCode::FailedPrecondition
    }
}

/// The name and the permissions of a token, a group or a signed-in user.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) grant: TokenGrant,
    /// The name shown in audit logs.
    pub(crate) name: Arc<str>,
    pub(crate) is_exact: bool,
    pub(crate) source: IdentitySource,
}

/// Where an identity is defined. Customers choose the names of their tokens, so a name alone does not tell who has called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdentitySource {
    File,
    /// An operator has created the token through the admin API.
    Api,
    /// A customer has created the token through the admin API.
    Customer,
    SignOn,
}

impl IdentitySource {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Api => "api",
            Self::Customer => "customer",
            Self::SignOn => "sign-on",
        }
    }
}

impl Identity {
    /// Whether the identity has `right`. On a line in the older format of the tokens file, `query` also implies `write-settings`, and
    /// `admin` implies `delete`.
    pub(crate) fn has(&self, right: AccessRight) -> bool {
        let implied_by = match right {
            AccessRight::WriteSettings => AccessRight::Query,
            AccessRight::Delete => AccessRight::Admin,
            AccessRight::Push | AccessRight::Query | AccessRight::Admin => right,
        };
        self.grant.rights.has(right) || (!self.is_exact && self.grant.rights.has(implied_by))
    }
}

/// One token of the file.
#[derive(Debug)]
pub struct TokensFileEntry {
    /// The token's name, which need not be unique.
    pub name: Arc<str>,
    /// The hash of the token, in hexadecimal digits.
    pub sha256: String,
    /// What the token allows.
    pub grant: TokenGrant,
}

/// The tokens and groups of a file that can be reloaded while the server runs.
pub struct TokensFile {
    path: PathBuf,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// The file content from which `grants` was parsed, kept to detect changes.
    text: String,
    grants: Arc<HashMap<Holder, Identity>>,
    group_patterns: GroupPatterns,
    /// The tokens whose lines were deleted while this process ran.
    deleted: HashMap<Holder, Identity>,
}

impl TokensFile {
    /// Reads the file at startup. Fails if it is invalid.
    pub fn open(path: &Path) -> Result<Self, TokensFileError> {
        let tokens = Self { path: path.to_owned(), state: RwLock::default() };
        tokens.reload_if_changed()?;
        Ok(tokens)
    }

    /// Reloads the file and returns whether it has changed. On an error, the last valid version stays in use.
    pub fn reload_if_changed(&self) -> Result<bool, TokensFileError> {
        let read = |source| TokensFileError::Read { path: self.path.clone(), source };
        if std::fs::metadata(&self.path).map_err(read)?.len() > FILE_BYTES_MAX {
            return Err(TokensFileError::TooLarge { path: self.path.clone() });
        }
        let text = read_text(&self.path).map_err(read)?;
        if self.state.read().text == text {
            return Ok(false);
        }
        // Reject a blank file, because it may be blank only for a moment while a tool rewrites it. To revoke all tokens on purpose, an
        // operator writes a file that contains only a comment.
        if text.trim().is_empty() && self.token_and_group_count() > 0 {
            return Err(TokensFileError::Empty { path: self.path.clone() });
        }
        let grants = Arc::new(parse(&text)?);
        let of_pattern = |(holder, identity): (&Holder, &Identity)| match holder {
            Holder::Groups(pattern) => Some((pattern.clone(), identity.grant.clone())),
            Holder::Token(_) | Holder::Group(_) => None,
        };
        let group_patterns = GroupPatterns::new(grants.iter().filter_map(of_pattern).collect());
        let mut state = self.state.write();
        let gone = state
            .grants
            .iter()
            .filter(|(holder, _)| !grants.contains_key(holder))
            .map(|(holder, token)| (holder.clone(), token.clone()));
        let deleted = gone.chain(state.deleted.clone()).take(DELETED_MAX).collect();
        *state = State { text, grants, group_patterns, deleted };
        Ok(true)
    }

    /// The number of tokens and groups in the file.
    pub(crate) fn token_and_group_count(&self) -> usize {
        self.state.read().grants.len()
    }

    /// The tokens of the file, sorted by name.
    pub fn list_tokens(&self) -> Vec<TokensFileEntry> {
        let grants = Arc::clone(&self.state.read().grants);
        let mut tokens = Vec::new();
        for (holder, identity) in grants.iter() {
            if let Holder::Token(hash) = holder {
                let name = Arc::clone(&identity.name);
                tokens.push(TokensFileEntry { name, sha256: hex::encode(hash), grant: identity.grant.clone() });
            }
        }
        tokens.sort_by(|left, right| (&left.name, &left.sha256).cmp(&(&right.name, &right.sha256)));
        tokens
    }

    /// Returns the fingerprint of each line that has `tenant` among its tenants, and these tenants. For a line `groups:`, they are only
    /// `tenant`, because its pattern gives each group a single tenant.
    pub fn list_lines_for(&self, tenant: &TenantId) -> Vec<(String, TenantScope)> {
        let grants = Arc::clone(&self.state.read().grants);
        let describe = |(holder, identity): (&Holder, &Identity)| {
            let tenants = match (holder, &identity.grant.tenants) {
                (Holder::Groups(_), TenantScope::Some { .. }) => {
                    TenantScope::Some { names: vec![tenant.clone()], patterns: Vec::new(), lost: Vec::new() }
                }
                (_, tenants) => tenants.clone(),
            };
            (holder.to_fingerprint(&identity.name), tenants)
        };
        grants.iter().filter(|(_, identity)| identity.grant.tenants.allows(tenant)).map(describe).collect()
    }

    /// Returns a warning for each name or pattern that probably applies to other tenants or groups than its author has meant.
    pub fn list_warnings(&self) -> Vec<String> {
        let grants = Arc::clone(&self.state.read().grants);
        let mut warnings = BTreeSet::new();
        for (holder, identity) in grants.iter() {
            warnings.extend(identity.grant.tenants.list_warnings());
            if let Holder::Groups(pattern) = holder {
                warnings.extend(pattern.warn_of_regex());
            }
        }
        warnings.iter().map(|warning| format!("auth.tokens-file: {warning}")).collect()
    }

    /// Whether the tokens file contains a token with this hexadecimal SHA-256.
    pub fn has_token_with_hash(&self, sha256: &str) -> bool {
        let mut hash = [0; 32];
        hex::decode_to_slice(sha256, &mut hash).is_ok() && self.state.read().grants.contains_key(&Holder::Token(hash))
    }

    pub(crate) fn find_deleted(&self, token: &[u8]) -> Option<Identity> {
        self.state.read().deleted.get(&Holder::Token(hash(token))).cloned()
    }

    pub(crate) fn find(&self, token: &[u8]) -> Option<Identity> {
        let grants = Arc::clone(&self.state.read().grants);
        grants.get(&Holder::Token(hash(token))).cloned()
    }

    /// Returns the groups that have a line in the file, sorted by name.
    pub(crate) fn groups(&self) -> Vec<String> {
        let grants = Arc::clone(&self.state.read().grants);
        let name = |holder: &Holder| match holder {
            Holder::Group(name) => Some(name.clone()),
            Holder::Token(_) | Holder::Groups(_) => None,
        };
        let mut groups: Vec<String> = grants.keys().filter_map(name).collect();
        groups.sort_unstable();
        groups
    }

    /// Returns what a group may do according to the file.
    pub(crate) fn find_group_grant(&self, group: &str) -> Option<TokenGrant> {
        self.find_group_line(group).map(|(_, grant)| grant)
    }

    /// Returns the fingerprint of a group's line, and what it grants. The group's own line wins over a pattern.
    fn find_group_line(&self, group: &str) -> Option<(String, TokenGrant)> {
        let state = self.state.read();
        if let Some((holder, own)) = state.grants.get_key_value(&Holder::Group(group.to_owned())) {
            return Some((holder.to_fingerprint(&own.name), own.grant.clone()));
        }
        let (groups, grant) = state.group_patterns.find_grant(group)?;
        Some((Holder::Groups(groups.clone()).to_fingerprint(""), grant))
    }

    /// Returns the identity of a signed-in user, with the combined permissions and tenants of their groups. If some groups have the
    /// `needed` permission, only those groups are combined. For example, a user may delete in tenant A through one group and only read
    /// tenant B through another. Combining both would allow deletes in B.
    ///
    /// `list_lost` returns the tenants that a line has lost, by the line's fingerprint.
    pub(crate) fn identify_user(
        &self,
        user: &SignedInUser,
        needed: Option<AccessRight>,
        list_lost: impl Fn(&str) -> Vec<TenantId>,
    ) -> Option<Identity> {
        let mut grants = Vec::new();
        for (line, mut grant) in user.groups.iter().filter_map(|group| self.find_group_line(group)) {
            grant.tenants.lose(list_lost(&line));
            grants.push(grant);
        }
        if let Some(right) = needed.filter(|right| grants.iter().any(|grant| grant.rights.has(*right))) {
            grants.retain(|grant| grant.rights.has(right));
        }
        let all = grants.into_iter().reduce(TokenGrant::union)?;
        Some(Identity { grant: all, name: user.name.as_str().into(), is_exact: true, source: IdentitySource::SignOn })
    }
}

impl fmt::Debug for TokensFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("path", &self.path).field("count", &self.token_and_group_count()).finish()
    }
}

/// Whether `text` looks like a generated access token or a session token, judged by its prefix and length. It need not be valid.
pub(crate) fn looks_like_token(text: &[u8]) -> bool {
    text.len() > TOKEN_RANDOM_BYTES
        && [PREFIX, crate::session::SESSION_PREFIX].iter().any(|prefix| text.starts_with(prefix.as_bytes()))
}

/// The SHA-256 of a token, in hexadecimal digits.
pub fn hash_token(token: &[u8]) -> String {
    hex::encode(hash(token))
}

/// Identifies a token in stored records, by its hexadecimal SHA-256. That is hashed again, so that the hashes from the tokens file are never
/// written to the bucket.
pub fn to_fingerprint(sha256: &str) -> String {
    hash_token(sha256.as_bytes())
}

/// Identifies a token in audit lines and lists, by the beginning of its fingerprint.
pub fn to_token_id(sha256: &str) -> String {
    to_fingerprint(sha256)[..TOKEN_ID_DIGITS].to_owned()
}

fn hash(token: &[u8]) -> Hash {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, token).as_ref());
    hash
}

fn parse(text: &str) -> Result<HashMap<Holder, Identity>, TokensFileError> {
    let mut grants = HashMap::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = |problem: String| TokensFileError::Line { line: at + 1, problem };
        let (holder, identity) = parse_line(line).map_err(wrong)?;
        if grants.insert(holder, identity).is_some() {
            return Err(wrong(
                "an earlier line already defines this token or group: list all its tenants and permissions on one line"
                    .to_owned(),
            ));
        }
    }
    Ok(grants)
}

fn parse_line(line: &str) -> Result<(Holder, Identity), String> {
    let mut words = line.split_ascii_whitespace();
    let (Some(digits), Some(tenants), Some(rights)) = (words.next(), words.next(), words.next()) else {
        return Err(
            "expected the SHA-256 hash of a token (or group:NAME), tenants and permissions, separated by spaces. `flamelake token` generates a token and its line for auth.tokens-file"
                .to_owned(),
        );
    };
    let name: Arc<str> = words.collect::<Vec<_>>().join(" ").into();
    let source = IdentitySource::File;
    if let Some(group) = digits.strip_prefix(GROUP_PREFIX) {
        let grant = TokenGrant::parse(tenants, rights)?;
        return Ok((Holder::Group(unescape_group(group)), Identity { grant, name, is_exact: true, source }));
    }
    if let Some(groups) = digits.strip_prefix(GROUPS_PREFIX) {
        let pattern = NamePattern::parse(&unescape_group(groups)).map_err(|error| error.to_string())?;
        // Each group gets one tenant for each pattern of this line, so every permission is allowed.
        let grant = TokenGrant { tenants: TenantScope::parse(tenants)?, rights: AccessRights::parse(rights)? };
        return Ok((Holder::Groups(pattern), Identity { grant, name, is_exact: true, source }));
    }
    let mut hash = [0; 32];
    let exact = digits.strip_prefix(EXACT_PREFIX);
    hex::decode_to_slice(exact.unwrap_or(digits), &mut hash).map_err(|_| {
        "the first word is not a SHA-256 in 64 hexadecimal digits; never put the token itself here".to_owned()
    })?;
    Ok((
        Holder::Token(hash),
        Identity { grant: TokenGrant::parse(tenants, rights)?, name, is_exact: exact.is_some(), source },
    ))
}

/// Decodes a group name. A space in it is written as `%20`, because spaces separate the fields of a line.
fn unescape_group(written: &str) -> String {
    written.replace("%20", " ").replace("%25", "%")
}

/// Escapes a group name for the tokens file: `%` becomes `%25`, and a space becomes `%20`.
pub(crate) fn escape_group(name: &str) -> String {
    name.replace('%', "%25").replace(' ', "%20")
}

/// A newly generated token.
#[derive(Debug)]
pub struct NewToken {
    /// The token itself, to be given to the client.
    pub token: Secret,
    /// The line to add to the tokens file.
    pub line: String,
}

/// Generates a token of 256 random bits. The error is a message for the user.
pub fn generate_token(grant: &TokenGrant, name: &str) -> Result<NewToken, String> {
    draw_token::<TOKEN_RANDOM_BYTES>(PREFIX, grant, name)
}

/// Generates a token of 32 hexadecimal digits, the only form of API key that Datadog's profiler for Java sends. Otherwise it works like
/// [`generate_token`].
pub fn generate_datadog_token(grant: &TokenGrant, name: &str) -> Result<NewToken, String> {
    draw_token::<16>("", grant, name)
}

fn draw_token<const BYTES: usize>(prefix: &str, grant: &TokenGrant, name: &str) -> Result<NewToken, String> {
    if name.contains(|char: char| char.is_control()) {
        return Err(format!("the token name {name:?} must not contain line breaks or other control characters"));
    }
    let mut bytes = [0; BYTES];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| "the operating system's random number generator failed".to_owned())?;
    let token = format!("{prefix}{}", hex::encode(bytes));
    let line = format!("{EXACT_PREFIX}{} {} {} {name}", hash_token(token.as_bytes()), grant.tenants, grant.rights);
    Ok(NewToken { token: Secret::new(token), line: line.trim_end().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SHA-256 of `abc`.
    const ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn a_file_is_lines() {
        let text = format!("# tokens\n\n{ABC} team-a,team-b push,query the agents of a and b\n");
        let grants = parse(&text).unwrap();
        let identity = &grants[&Holder::Token(hash(b"abc"))];
        let grant = &identity.grant;
        assert_eq!(&*identity.name, "the agents of a and b");
        assert_eq!(
            (grant.tenants.to_string().as_str(), grant.rights.to_string().as_str()),
            ("team-a,team-b", "push,query")
        );
        assert!(grant.rights.has(AccessRight::Push) && !grant.rights.has(AccessRight::Admin));
        assert_eq!(grant.tenants.single_tenant(), None);
        assert_eq!(TenantScope::parse("a").unwrap().single_tenant(), Some(&TenantId::parse("a").unwrap()));
        assert!(TenantScope::parse("*").unwrap().allows(&TenantId::anonymous()));
        assert!(parse("").unwrap().is_empty());
    }

    #[test]
    fn a_blank_file_keeps_the_last_tokens_and_a_comment_revokes_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("{ABC} a push\n")).unwrap();
        let tokens = TokensFile::open(file.path()).unwrap();
        for blank in ["", "\r\n"] {
            std::fs::write(file.path(), blank).unwrap();
            assert!(matches!(tokens.reload_if_changed(), Err(TokensFileError::Empty { .. })));
            assert_eq!(tokens.token_and_group_count(), 1);
        }
        std::fs::write(file.path(), "# none\n").unwrap();
        assert!(tokens.reload_if_changed().unwrap() && tokens.token_and_group_count() == 0);
    }

    #[test]
    fn people_have_the_rights_of_their_groups() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "group:team%20a a query\ngroup:/b b,c query,delete the b's\ngroup:ops * admin\n";
        std::fs::write(file.path(), text).unwrap();
        let tokens = TokensFile::open(file.path()).unwrap();
        let groups = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        assert_eq!(tokens.groups(), groups(&["/b", "ops", "team a"]));
        let may = |names: &[&str], needed| {
            let identity = tokens.identify_user(
                &SignedInUser { name: "ann".to_owned(), groups: groups(names) },
                needed,
                |_| Vec::new(),
            )?;
            Some(format!("{} {}", identity.grant.tenants, identity.grant.rights))
        };
        assert_eq!(may(&["team a", "/b"], Some(AccessRight::Query)).unwrap(), "a,b,c query,delete");
        // The user may delete only in the tenants b and c.
        assert_eq!(may(&["team a", "/b"], Some(AccessRight::Delete)).unwrap(), "b,c query,delete");
        assert_eq!(may(&["team a", "ops"], Some(AccessRight::Query)).unwrap(), "a query");
        assert_eq!(may(&["team a", "ops"], None).unwrap(), "* query,admin");
        assert_eq!(may(&["team a"], Some(AccessRight::Push)).unwrap(), "a query");
        assert_eq!(may(&["x"], None), None);
    }

    #[test]
    fn groups_lose_an_erased_tenant_until_they_get_a_new_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = "group:acme ns-acme,b query\ngroups:~team-* ~ns-* query\ngroup:wide ~ns-* query\n";
        std::fs::write(&file, lines).unwrap();
        let tokens = TokensFile::open(file.path()).unwrap();
        let erased = TenantId::parse("ns-acme").unwrap();
        let former = tokens.list_lines_for(&erased);
        let list_lost =
            |line: &str| former.iter().find(|it| it.0 == line).map(|_| erased.clone()).into_iter().collect::<Vec<_>>();
        let allows = |groups: &[&str], tenant: &str| {
            let user =
                SignedInUser { name: "ann".to_owned(), groups: groups.iter().map(ToString::to_string).collect() };
            tokens
                .identify_user(&user, None, list_lost)
                .unwrap()
                .grant
                .tenants
                .allows(&TenantId::parse(tenant).unwrap())
        };
        assert!(!allows(&["acme", "team-acme", "wide"], "ns-acme"));
        assert!(allows(&["acme"], "b") && allows(&["team-shop"], "ns-shop") && allows(&["wide"], "ns-shop"));

        std::fs::write(&file, lines.replace(",b query", " query the new customer") + "group:team-acme ns-acme query")
            .unwrap();
        tokens.reload_if_changed().unwrap();
        assert!(allows(&["acme", "wide"], "ns-acme") && allows(&["team-acme"], "ns-acme"));
    }

    #[test]
    fn regular_expressions_of_groups_and_tenants_are_warned_of() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "groups:~^team-.*$ ~ns-.* query\n").unwrap();
        let warnings = TokensFile::open(file.path()).unwrap().list_warnings().concat();
        assert!(warnings.contains("write \"~team-*\"") && warnings.contains("write \"~ns-*\""), "{warnings}");
    }

    #[test]
    fn a_pattern_of_groups_gives_each_group_its_own_tenant() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "groups:~team-* ~ns-* query\ngroups:~team-*-leads ~ns-* query,admin\ngroups:~/sso/* ~*,common query\n\
                    group:team-platform ~ns-* query\ngroup:~old-* old-* query\n";
        std::fs::write(file.path(), text).unwrap();
        let tokens = TokensFile::open(file.path()).unwrap();
        let may =
            |group: &str| tokens.find_group_grant(group).map(|grant| format!("{} {}", grant.tenants, grant.rights));
        assert_eq!(may("team-shop").unwrap(), "ns-shop query");
        assert_eq!(may("team-shop-leads").unwrap(), "ns-shop query,admin");
        assert_eq!(may("/sso/shop").unwrap(), "common,shop query");
        assert_eq!(may("team-platform").unwrap(), "~ns-* query");
        for group in ["shop", "old-shop", "team-a,b", "team-a|b", "/sso/~*", "/sso/", "/sso/.."] {
            assert_eq!(may(group), None, "{group}");
        }
        for group in ["team-*", "/sso/*", "~old-*"] {
            let tenants = tokens.find_group_grant(group).unwrap().tenants;
            assert!(
                ["ns-shop", "old-shop"].iter().all(|name| !tenants.allows(&TenantId::parse(name).unwrap())),
                "{group}"
            );
        }
        assert!(matches!(&tokens.list_warnings()[..], [only] if only.contains("write \"~old-*\"")));
        for line in ["group:a ~ns-* admin", &format!("{ABC} a,~* admin")] {
            assert!(parse(line).unwrap_err().to_string().contains("admin cannot be given for a pattern"));
        }
    }

    #[test]
    fn older_lines_keep_what_their_rights_were() {
        let rights = |line: &str| {
            let grants = parse(line).unwrap();
            let all = [
                AccessRight::Push,
                AccessRight::Query,
                AccessRight::Admin,
                AccessRight::Delete,
                AccessRight::WriteSettings,
            ];
            all.into_iter()
                .filter(|right| grants[&Holder::Token(hash(b"abc"))].has(*right))
                .map(AccessRight::name)
                .collect::<Vec<_>>()
                .join(",")
        };
        for (given, implied_by, exact) in [
            ("push", "push", "push"),
            ("query", "query,write-settings", "query"),
            ("admin", "admin,delete", "admin"),
            ("delete,write-settings", "delete,write-settings", "delete,write-settings"),
        ] {
            assert_eq!(rights(&format!("{ABC} a {given}")), implied_by);
            assert_eq!(rights(&format!("sha256:{ABC} a {given}")), exact);
        }
    }

    #[test]
    fn a_bad_line_is_told_by_its_number_and_not_repeated() {
        let told = |line: &str| parse(&format!("#\n{line}")).unwrap_err().to_string();
        assert!(told("flk_s3cret team-a push").starts_with("auth.tokens-file line 2: the first word is not a SHA-256"));
        assert!(!told("flk_s3cret team-a push").contains("s3cret"));
        assert!(told(ABC).contains("expected the SHA-256 hash of a token"));
        assert!(told(&format!("{ABC} team/a push")).contains("tenants \"team/a\""));
        assert!(told(&format!("{ABC} a read")).contains("permission \"read\" is unknown: use push, query, admin"));
        assert!(
            told(&format!("{ABC} a push\n{ABC} b push")).contains("line 3: an earlier line already defines this token")
        );
    }

    #[test]
    fn the_last_good_file_holds() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("tokens");
        assert!(matches!(TokensFile::open(&path), Err(TokensFileError::Read { .. })));
        std::fs::write(&path, format!("{ABC} a push")).unwrap();
        let tokens = TokensFile::open(&path).unwrap();
        assert!(tokens.find(b"abc").is_some() && tokens.find(b"abd").is_none());
        assert!(!tokens.reload_if_changed().unwrap());
        std::fs::write(&path, "nonsense").unwrap();
        for _ in 0..2 {
            assert!(tokens.reload_if_changed().is_err());
            assert!(tokens.find(b"abc").is_some());
        }
        std::fs::write(&path, "# none").unwrap();
        assert!(tokens.reload_if_changed().unwrap());
        assert!(tokens.find(b"abc").is_none());
    }

    #[test]
    fn what_is_drawn_is_taken() {
        let grant =
            TokenGrant { tenants: TenantScope::parse("a,b").unwrap(), rights: AccessRights::parse("query").unwrap() };
        let drawn = generate_token(&grant, "grafana").unwrap();
        assert!(drawn.line.ends_with(" a,b query grafana") && !drawn.line.contains(drawn.token.expose()));
        assert_eq!(parse(&drawn.line).unwrap()[&Holder::Token(hash(drawn.token.expose().as_bytes()))].grant, grant);
        assert_ne!(generate_token(&grant, "").unwrap().token, drawn.token);
        assert!(generate_token(&grant, "a\nb").is_err());
        assert!(!format!("{drawn:?}").contains(drawn.token.expose()));
    }

    #[test]
    fn fuzz_tokens_file() {
        let corpus = [format!("{ABC} team-a push\n# x\n"), format!("{ABC} * push,query,admin name\n")];
        flamelake_testkit::fuzz::fuzz_with_mutations("fuzz_tokens_file", &corpus.map(String::into_bytes), |input| {
            let _ = parse(&String::from_utf8_lossy(input));
        });
    }
}
