//! Patterns such as `~ns-*`, with which one rule names many tenants or groups (docs/design/teams.md#patterns).
//!
//! A tenant's name may contain `*`, but never `~`. So no text is both a name and a pattern, in this release or an earlier one.

use std::fmt;
use std::sync::Arc;

use crate::{TenantId, TenantIdError};

/// `~` followed by a name with exactly one `*`, which stands for any text.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NamePattern {
    before: Arc<str>,
    after: Arc<str>,
}

impl NamePattern {
    /// The first character of every pattern.
    pub const SIGN: char = '~';

    /// The pattern `~*`.
    pub fn any() -> Self {
        Self { before: Arc::default(), after: Arc::default() }
    }

    /// Parses a pattern for names with any characters. For tenants, use [`TenantSelector::parse`].
    pub fn parse(text: &str) -> Result<Self, TenantSelectorError> {
        match text.strip_prefix(Self::SIGN).and_then(|rest| rest.split_once('*')) {
            Some((before, after)) if !after.contains('*') => Ok(Self { before: before.into(), after: after.into() }),
            _ => Err(TenantSelectorError::Pattern),
        }
    }

    /// Returns the part of `name` for which the `*` stands, or `None` if the pattern does not match.
    pub fn capture<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(&*self.before)?.strip_suffix(&*self.after)
    }

    /// Whether the pattern matches the whole of `name`.
    pub fn matches(&self, name: &str) -> bool {
        self.capture(name).is_some()
    }

    /// Returns the name in which `text` replaces the `*`.
    pub fn fill(&self, text: &str) -> String {
        format!("{}{text}{}", self.before, self.after)
    }

    /// Ranks the patterns that match the same name. The greater value wins: the longer pattern, or else the one with the longer
    /// beginning. The order of lines plays no part, because tools such as Helm sort them.
    pub fn precedence(&self) -> (usize, usize) {
        (self.before.len() + self.after.len(), self.before.len())
    }

    /// Returns a warning if the author has probably meant the pattern as a regular expression, as in `~team-.*`.
    ///
    /// Such a pattern keeps its meaning, because names may contain dots. To read it otherwise would give a token more tenants.
    pub fn warn_of_regex(&self) -> Option<String> {
        let meant = self.remove_regex_syntax();
        (meant != *self).then(|| {
            format!(
                "\"{self}\" is not a regular expression, and every character but * stands for itself, even a dot: for any text, write \"{meant}\""
            )
        })
    }

    /// Removes the anchors, and the dot or the class of characters before the `*`. Only the name of a group can have anchors and classes.
    fn remove_regex_syntax(&self) -> Self {
        let before = self.before.strip_prefix('^').unwrap_or(&self.before);
        let without_class = || Some(before.strip_suffix(']')?.rsplit_once('[')?.0);
        let before = before.strip_suffix('.').or_else(without_class).unwrap_or(before);
        Self { before: before.into(), after: self.after.strip_suffix('$').unwrap_or(&self.after).into() }
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}*{}", Self::SIGN, self.before, self.after)
    }
}

/// How a rule names tenants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantSelector {
    /// The one tenant of this name, even if the name contains `*`.
    Name(TenantId),
    /// All tenants that match.
    Pattern(NamePattern),
}

impl TenantSelector {
    /// Parses a name or a pattern.
    pub fn parse(text: &str) -> Result<Self, TenantSelectorError> {
        let Some(name) = text.strip_prefix(NamePattern::SIGN) else { return Ok(Self::Name(TenantId::parse(text)?)) };
        let pattern = NamePattern::parse(text)?;
        TenantId::parse(name)?;
        Ok(Self::Pattern(pattern))
    }

    /// Parses several names and patterns, and returns each kind in the given order.
    pub fn parse_all<'a>(
        texts: impl IntoIterator<Item = &'a str>,
    ) -> Result<(Vec<TenantId>, Vec<NamePattern>), TenantSelectorError> {
        let (mut names, mut patterns) = (Vec::new(), Vec::new());
        for text in texts {
            match Self::parse(text)? {
                Self::Name(name) => names.push(name),
                Self::Pattern(pattern) => patterns.push(pattern),
            }
        }
        Ok((names, patterns))
    }

    /// Returns a warning if the author of a rule has probably meant `name` as a pattern.
    pub fn warn_of_star(name: &TenantId) -> Option<String> {
        let (before, after) = name.as_str().split_once('*')?;
        let meant = NamePattern { before: before.into(), after: after.into() }.remove_regex_syntax();
        Some(format!(
            "\"{name}\" is not a pattern, and applies only to a tenant of exactly that name: for a pattern, write \"{meant}\""
        ))
    }
}

/// Why a text is neither a tenant's name nor a pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TenantSelectorError {
    /// The text has a character or a length that a tenant's name cannot have.
    #[error(transparent)]
    Name(#[from] TenantIdError),
    /// The text lacks the sign, or does not have exactly one `*`.
    #[error("a pattern must begin with ~ and contain exactly one *, as in ~team-*")]
    Pattern,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text_in_its_place() {
        for (pattern, name, captured) in [
            ("~ns-*", "ns-shop", Some("shop")),
            ("~ns-*", "ns-", Some("")),
            ("~ns-*", "dns-shop", None),
            ("~ns-*", "NS-shop", None),
            ("~*-test", "shop-test", Some("shop")),
            ("~*-test", "shop-tests", None),
            ("~a*a", "a", None),
            ("~a.*", "ab", None),
            ("~*", "*", Some("*")),
        ] {
            let parsed = NamePattern::parse(pattern).unwrap();
            assert_eq!(parsed.capture(name), captured, "{pattern} {name}");
            assert_eq!(parsed.to_string(), pattern);
        }
    }

    #[test]
    fn a_regular_expression_gets_the_pattern_that_was_meant() {
        let warn = |text: &str| NamePattern::parse(text).unwrap().warn_of_regex();
        for (text, meant) in [
            ("~team-.*", "~team-*"),
            ("~.*", "~*"),
            ("~.*-test", "~*-test"),
            ("~^team-.*$", "~team-*"),
            ("~team-[a-z]*", "~team-*"),
        ] {
            assert!(warn(text).unwrap().ends_with(&format!("write \"{meant}\"")), "{text}");
        }
        for text in ["~*", "~team-*", "~*.example.com", "~a.b-*"] {
            assert_eq!(warn(text), None);
        }
        let name = TenantId::parse("team-.*").unwrap();
        assert!(TenantSelector::warn_of_star(&name).unwrap().ends_with("write \"~team-*\""));
    }

    #[test]
    fn no_name_is_a_pattern_and_no_pattern_is_a_name() {
        for name in ["*", "ns-*", "*-*", "(ns-*)", "!ns-*"] {
            assert_eq!(TenantSelector::parse(name), Ok(TenantSelector::Name(TenantId::parse(name).unwrap())));
        }
        for pattern in ["~*", "~ns-*"] {
            assert!(matches!(TenantSelector::parse(pattern), Ok(TenantSelector::Pattern(_))));
            assert!(TenantId::parse(pattern).is_err() && TenantId::parse_list(pattern).is_err());
        }
        for neither in ["~", "~ns", "~*-*", "~~*", "~a/*", "ns~*", "~a *", ""] {
            assert!(TenantSelector::parse(neither).is_err(), "{neither}");
        }
    }
}
