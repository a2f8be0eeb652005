//! Selects functions by their names, or by a regular expression.

use std::collections::BTreeSet;

use crate::StatusError;
use crate::selector::{MatchOp, Matcher};

/// The functions that a query selects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FunctionSelector {
    /// Every function.
    All,
    /// The functions with exactly these names.
    Names(BTreeSet<String>),
    /// The functions whose whole name matches.
    Regex(FunctionRegex),
}

impl FunctionSelector {
    /// Whether no function is selected, as in a query that needs only the sum over all functions.
    pub fn is_empty_name_set(&self) -> bool {
        matches!(self, Self::Names(names) if names.is_empty())
    }

    /// Whether the function is selected.
    #[inline]
    pub fn matches(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Names(names) => names.contains(name),
            Self::Regex(regex) => regex.is_match(name),
        }
    }
}

/// A regular expression that must match a whole function name. It uses RE2 syntax, like label matchers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FunctionRegex(Matcher);

impl FunctionRegex {
    /// Compiles an expression. Fails with `invalid_argument` if it is invalid or too long.
    pub fn new(text: &str) -> Result<Self, StatusError> {
        Matcher::new("function", MatchOp::Matches, text).map(Self)
    }

    /// Matches the names that contain `substring`, ignoring case.
    pub fn containing(substring: &str) -> Result<Self, StatusError> {
        let mut pattern = "(?i).*".to_owned();
        for char in substring.chars() {
            pattern.extend(char.is_ascii_punctuation().then_some('\\').into_iter().chain([char]));
        }
        pattern.push_str(".*");
        Self::new(&pattern)
    }

    /// The source text of the expression.
    pub fn as_str(&self) -> &str {
        self.0.value()
    }

    /// Whether the whole name matches.
    pub fn is_match(&self, name: &str) -> bool {
        self.0.matches_value(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_match_by_their_whole_names() {
        let names = FunctionSelector::Names(["a.b".to_owned()].into());
        let regex = FunctionSelector::Regex(FunctionRegex::new(r"a\..*").unwrap());
        for (name, by_name, by_regex) in [("a.b", true, true), ("a.bc", false, true), ("xa.b", false, false)] {
            assert_eq!((names.matches(name), regex.matches(name)), (by_name, by_regex), "{name}");
            assert!(FunctionSelector::All.matches(name));
        }
        assert!(!FunctionSelector::Names(BTreeSet::new()).matches(""));
        assert!(FunctionRegex::new("(").is_err());
    }

    #[test]
    fn functions_contain_a_text_in_any_case() {
        let found = |text: &str, name: &str| FunctionRegex::containing(text).unwrap().is_match(name);
        assert!(found("cart.add(", "shop.Cart.Add(int)") && !found("cart.add(", "shop.CartXadd(int)"));
        assert!(found("", "") && found("\\E|_", "a\\e|_b") && found("ÄB", "xäb"));
        assert!(found("a b", "A B") && !found("a b", "ab") && found("\n", "a\nb"));
    }
}
