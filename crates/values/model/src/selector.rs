//! Prometheus vector selectors, which choose the series of a query (docs/compatibility/query.md#selectors).

mod parse;
mod regex;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use self::regex::Pattern;
pub use self::regex::{compile_anchored, compile_search};
use crate::{Labels, StatusError};

/// Maximum length of a selector.
const TEXT_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of matchers in a selector.
const MATCHERS_MAX: usize = 512;
/// Maximum number of regular expressions in a selector, because each may take megabytes of memory. Plain alternatives such as `a|b|c` do
/// not count.
const REGEXES_MAX: usize = 64;

/// The comparison operator of a matcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MatchOp {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `=~`
    Matches,
    /// `!~`
    MatchesNot,
}

impl MatchOp {
    /// The operator in selector syntax.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Matches => "=~",
            Self::MatchesNot => "!~",
        }
    }
}

/// One condition on one label. A missing label counts as the empty string.
#[derive(Clone, Debug)]
pub struct Matcher {
    name: Arc<str>,
    op: MatchOp,
    value: Arc<str>,
    /// The compiled regular expression. It is set only for [`MatchOp::Matches`] and [`MatchOp::MatchesNot`].
    pattern: Option<Pattern>,
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, self.op, &self.value) == (&other.name, other.op, &other.value)
    }
}

impl Eq for Matcher {}

impl Hash for Matcher {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.name, self.op, &self.value).hash(state);
    }
}

impl Matcher {
    /// Builds a matcher. Fails with `invalid_argument` if the value is too long, or is an invalid regular expression for `=~` or `!~`.
    pub fn new(name: &str, op: MatchOp, value: &str) -> Result<Self, StatusError> {
        if value.len() > TEXT_BYTES_MAX {
            return Err(StatusError::invalid_argument(format!(
                "the value of a label matcher exceeds the limit of {TEXT_BYTES_MAX} bytes: shorten it"
            )));
        }
        let pattern = match op {
            MatchOp::Matches | MatchOp::MatchesNot => Some(compile(value)?),
            MatchOp::Equal | MatchOp::NotEqual => None,
        };
        Ok(Self { name: name.into(), op, value: value.into(), pattern })
    }

    /// The label's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a matcher with the same operator and value for another label name.
    #[must_use]
    pub fn with_label_name(&self, name: &str) -> Self {
        Self { name: name.into(), ..self.clone() }
    }

    /// The comparison operator.
    pub fn op(&self) -> MatchOp {
        self.op
    }

    /// The text or regular expression that label values are compared with.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Whether a label value matches. Pass the empty string for a missing label.
    pub fn matches_value(&self, value: &str) -> bool {
        match (self.op, &self.pattern) {
            (MatchOp::Equal, _) => *self.value == *value,
            (MatchOp::NotEqual, _) => *self.value != *value,
            (MatchOp::Matches, Some(pattern)) => pattern.is_match(value),
            (MatchOp::MatchesNot, Some(pattern)) => !pattern.is_match(value),
            (MatchOp::Matches | MatchOp::MatchesNot, None) => false,
        }
    }

    /// Whether the matcher needs the regex engine.
    fn is_costly(&self) -> bool {
        matches!(self.pattern, Some(Pattern::Regex(_)))
    }
}

fn compile(pattern: &str) -> Result<Pattern, StatusError> {
    Pattern::compile(pattern)
        .map_err(|error| StatusError::invalid_argument(format!("error parsing regexp {pattern:?}: {error}")))
}

/// A conjunction of label matchers. The default one matches everything. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Selector {
    matchers: Arc<[Matcher]>,
}

impl Selector {
    /// Parses a selector. A syntax error is `invalid_argument` and includes the position.
    pub fn parse(text: &str) -> Result<Self, StatusError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(StatusError::invalid_argument(format!(
                "the label selector exceeds the limit of {TEXT_BYTES_MAX} bytes: shorten it"
            )));
        }
        parse::parse(text).map(Self::from_matchers)
    }

    /// Creates a selector that requires all of these matchers.
    pub fn from_matchers(matchers: Vec<Matcher>) -> Self {
        Self { matchers: matchers.into() }
    }

    /// The selector `{}`, which matches every series.
    pub fn all() -> Self {
        Self::default()
    }

    /// The selector's matchers, in the order in which they were written.
    pub fn matchers(&self) -> &[Matcher] {
        &self.matchers
    }

    /// Whether the selector has no matchers.
    pub fn is_empty(&self) -> bool {
        self.matchers.is_empty()
    }

    /// Combines two selectors, so that both must match.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        if self.is_empty() || other.is_empty() {
            return if self.is_empty() { other } else { self };
        }
        let mut matchers = self.matchers.to_vec();
        for matcher in other.matchers.iter().filter(|matcher| !self.matchers.contains(matcher)) {
            matchers.push(matcher.clone());
        }
        Self::from_matchers(matchers)
    }

    /// Adds the condition that the label `name` equals `value`.
    #[must_use]
    pub fn with_equal(self, name: &str, value: &str) -> Self {
        let name = name.into();
        let value = value.into();
        self.and(Self::from_matchers(vec![Matcher { name, op: MatchOp::Equal, value, pattern: None }]))
    }

    /// Whether a label set matches. A missing label counts as empty.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches_value(labels.value_or_empty(matcher.name())))
    }

    /// Whether a series whose label `name` has this value could match the selector. Queries use it to skip all data of a service that
    /// cannot match.
    pub fn may_match_series_with_label(&self, name: &str, value: &str) -> bool {
        self.matchers.iter().filter(|matcher| matcher.name() == name).all(|matcher| matcher.matches_value(value))
    }

    /// Returns the value that the selector requires of a label, if it has a matcher such as `name="value"`.
    pub fn find_required_value(&self, name: &str) -> Option<&str> {
        self.matchers
            .iter()
            .find(|matcher| matcher.name() == name && matcher.op() == MatchOp::Equal)
            .map(Matcher::value)
    }
}

impl fmt::Display for Selector {
    /// Writes `{a="b",c=~"d"}`, which parses back to an equal selector.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (i, matcher) in self.matchers.iter().enumerate() {
            let comma = if i > 0 { "," } else { "" };
            f.write_str(comma)?;
            if parse::is_plain_name(&matcher.name) {
                f.write_str(&matcher.name)?;
            } else {
                f.write_str(&quote(&matcher.name))?;
            }
            write!(f, "{}{}", matcher.op.as_str(), quote(&matcher.value))?;
        }
        f.write_str("}")
    }
}

/// A quoted string that [`unquote`] has parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedStringLiteral {
    /// The string's value, without the quotes and with escape sequences decoded.
    pub text: String,
    /// The length of the quoted string in the input, including the quotes.
    pub consumed_bytes: usize,
}

/// Parses the Go-style quoted string at the start of `text`.
///
/// # Errors
/// A description of the syntax error.
pub fn unquote(text: &str) -> Result<ParsedStringLiteral, String> {
    parse::string(text).map(|(text, consumed_bytes)| ParsedStringLiteral { text, consumed_bytes })
}

/// Quotes a string so that [`unquote`] can read it back.
pub fn quote(text: &str) -> String {
    let mut quoted = String::from("\"");
    for char in text.chars() {
        match char {
            '"' | '\\' => quoted.extend(['\\', char]),
            '\n' => quoted.push_str("\\n"),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests;
