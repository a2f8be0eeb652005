//! The text form of a stack filter: terms such as `hide=runtime`, separated by spaces.
//!
//! A value with spaces is written in quotes, and a quote within it is doubled. A backslash is an ordinary character, so that a regular
//! expression reads the same with and without quotes.

use std::fmt;

use flamelake_model::StatusError;
use flamelake_model::quotes::split_curly_quoted;

use super::{FOCUS_RULES_MAX, FrameGranularity, FramePattern, StackFilter, StackRuleAction};

const TEXT_BYTES_MAX: usize = 64 << 10;
const RULES_MAX: usize = 100;
/// Maximum number of characters of an invalid term that an error message quotes.
const QUOTED_MAX: usize = 80;

const ACTIONS: [(&str, StackRuleAction); 8] = [
    ("focus", StackRuleAction::Focus),
    ("ignore", StackRuleAction::Ignore),
    ("hide", StackRuleAction::Hide),
    ("show", StackRuleAction::Show),
    ("show_from", StackRuleAction::ShowFrom),
    ("prune_from", StackRuleAction::PruneFrom),
    ("as_own", StackRuleAction::AsOwn),
    ("as_library", StackRuleAction::AsLibrary),
];
const GRANULARITIES: [(&str, FrameGranularity); 5] = [
    ("function", FrameGranularity::Function),
    ("package", FrameGranularity::Package),
    ("file", FrameGranularity::File),
    ("line", FrameGranularity::Line),
    ("address", FrameGranularity::Address),
];

/// Formats one term of a stack filter as `keyword=value`, and quotes the value if necessary.
pub fn format_filter_term(keyword: &str, value: &str) -> String {
    if value.contains(char::is_whitespace) || value.starts_with(['"', '\'']) || split_curly_quoted(value).is_some() {
        return format!("{keyword}=\"{}\"", value.replace('"', "\"\""));
    }
    format!("{keyword}={value}")
}

/// Compares keywords, ignoring case, dashes and underscores: `show_from`, `show-from` and `showFrom` are the same keyword.
fn is_same_word(given: &str, word: &str) -> bool {
    given.replace(['_', '-'], "").eq_ignore_ascii_case(&word.replace('_', ""))
}

/// Reads the quoted or unquoted value at the start of `text`, and returns it with the remaining text.
fn split_value(text: &str) -> Result<(String, &str), String> {
    if let Some((value, rest)) = split_curly_quoted(text) {
        return Ok((value.to_owned(), rest));
    }
    let Some(quote) = text.chars().next().filter(|char| matches!(char, '"' | '\'')) else {
        let (value, rest) = text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()));
        return Ok((value.to_owned(), rest));
    };
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(inside) = rest.strip_prefix(quote) {
        let (part, after) =
            inside.split_once(quote).ok_or("the closing quote is missing from the value of the filter term")?;
        parts.push(part);
        rest = after;
    }
    Ok((parts.join(&quote.to_string()), rest))
}

impl StackFilter {
    /// Whether `candidate` is a keyword with which a filter term can begin.
    pub fn is_filter_syntax_keyword(candidate: &str) -> bool {
        ACTIONS.iter().map(|(word, _)| *word).chain(["own", "granularity"]).any(|word| is_same_word(candidate, word))
    }

    /// Parses a filter. The error names the term that is wrong.
    pub fn parse(text: &str) -> Result<Self, StatusError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(StatusError::invalid_argument(format!(
                "the stack filter exceeds the limit of {TEXT_BYTES_MAX} bytes: shorten it"
            )));
        }
        let mut filter = Self::default();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let refuse = |why| {
                let term: String = rest.chars().take_while(|char| !char.is_whitespace()).take(QUOTED_MAX).collect();
                StatusError::invalid_argument(format!(
                    "invalid term {term:?} in the filter of stacks: {why}. See docs/filters.md for the syntax"
                ))
            };
            rest = filter.add_first_term(rest).map_err(refuse)?.trim_start();
        }
        Ok(filter)
    }

    /// Parses the first term of `text`, adds it to the filter, and returns the remaining text.
    fn add_first_term<'a>(&mut self, text: &'a str) -> Result<&'a str, String> {
        let (word, rest) =
            text.split_at(text.find(|char: char| char == '=' || char.is_whitespace()).unwrap_or(text.len()));
        let (value, rest) = rest.strip_prefix('=').map_or(Ok((String::new(), rest)), split_value)?;
        let lower = value.to_ascii_lowercase();
        if is_same_word(word, "own") {
            self.is_own_only = match lower.as_str() {
                "" | "1" | "true" => true,
                "0" | "false" => false,
                _ => {
                    return Err(
                        "`own` is a switch: write `own=true` or `own=false`. To count a library as your service's code, write `as_own=package:NAME` instead".to_owned()
                    );
                }
            };
        } else if is_same_word(word, "granularity") {
            // Accept plurals too, because pprof uses them: `functions`, `files`, `lines`.
            let known =
                GRANULARITIES.iter().find(|(name, _)| matches!(lower.strip_prefix(name), Some("" | "s" | "es")));
            self.granularity = known.ok_or("unknown granularity: choose function, package, file, line or address")?.1;
        } else {
            let unknown = || {
                format!(
                    "unknown keyword: use own, or KEYWORD=VALUE with one of granularity, {}",
                    ACTIONS.map(|(word, _)| word).join(", ")
                )
            };
            let (_, action) = ACTIONS.iter().find(|(known, _)| is_same_word(word, known)).ok_or_else(unknown)?;
            self.rules.push((*action, FramePattern::parse(&value)?));
            if self.rules.len() > RULES_MAX
                || self.rules.iter().filter(|rule| rule.0 == StackRuleAction::Focus).count() > FOCUS_RULES_MAX
            {
                return Err(format!(
                    "too many terms: the limits are {RULES_MAX} terms with a pattern and {FOCUS_RULES_MAX} `focus` terms. Remove some"
                ));
            }
        }
        Ok(rest)
    }
}

impl FrameGranularity {
    /// Returns the value that selects this granularity in a filter's text form.
    pub fn keyword(self) -> &'static str {
        GRANULARITIES.iter().find(|(_, known)| *known == self).map_or("line", |(word, _)| word)
    }
}

impl fmt::Display for StackFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut terms: Vec<_> = self.is_own_only.then(|| "own".to_owned()).into_iter().collect();
        for (action, frames) in &self.rules {
            terms.extend(
                ACTIONS
                    .iter()
                    .find(|(_, known)| known == action)
                    .map(|(word, _)| format_filter_term(word, frames.as_str())),
            );
        }
        terms.extend(
            (self.granularity != FrameGranularity::Function)
                .then(|| format_filter_term("granularity", self.granularity.keyword())),
        );
        f.write_str(&terms.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn other_spellings_mean_the_same() {
        let filter =
            StackFilter::parse(" Granularity=Lines\r\nshowFrom='a\\.b c'\tprune-from=file::open OWN=true ").unwrap();
        assert_eq!(filter.to_string(), r#"own show_from="a\.b c" prune_from=file::open granularity=line"#);
    }

    #[test]
    fn a_stack_filter_reads_curly_quotes() {
        assert_eq!(StackFilter::parse("hide=“a b” own").unwrap(), StackFilter::parse("hide='a b' own").unwrap());
    }

    #[test]
    fn a_role_travels_as_its_regular_expression() {
        assert_eq!(StackFilter::parse("ignore=Role:Idle").unwrap().to_string(), "ignore=[(]idle[)]");
    }

    #[test]
    fn a_refusal_names_its_cause() {
        for (text, cause) in [
            ("own focs=a".to_owned(), "\"focs=a\""),
            ("hide".to_owned(), "the value is missing"),
            ("hide=\"a b".to_owned(), "closing quote"),
            ("hide=main.(*Cart).Add".to_owned(), "write name:"),
            (format!("hide={}", "a".repeat(5000)), "4096 bytes"),
            (format!("hide={}", ".{1000}".repeat(20)), "cannot be used"),
            ("focus=a ".repeat(25), "24 `focus` terms"),
        ] {
            let message = StackFilter::parse(&text).unwrap_err().message;
            assert!(message.contains(cause) && message.len() < 400, "{message}");
        }
    }

    proptest! {
        #[test]
        fn any_name_stays_one_value(name in "[a\"' \n\\\\=ä:]{0,8}") {
            let value = format!("name:{name}");
            let filter = StackFilter::parse(&format!("{} own", format_filter_term("hide", &value))).unwrap();
            prop_assert!(filter.is_own_only && filter.rules.len() == 1 && filter.rules[0].1.as_str() == value);
            prop_assert_eq!(StackFilter::parse(&filter.to_string()).unwrap(), filter);
        }
    }
}
