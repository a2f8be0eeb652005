//! Regular expressions for the names of functions.

use crate::StatusError;
use crate::selector::{MatchOp, Matcher};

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
