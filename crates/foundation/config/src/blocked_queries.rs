//! The rules by which a tenant's queries are blocked, as a configuration value: a list in YAML, or JSON in a flag.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::selector::{MatchOp, Matcher};
use serde::{Deserialize, Serialize};

use crate::yaml::parse_rules;
use crate::{ConfigValueType, parse_duration};

/// Every query is compared with every rule of its tenants.
const RULES_MAX: usize = 100;

/// The value of the limit `blocked_queries`. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockedQueries(Arc<[Rule]>);

/// A rule as the operator has written it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RuleConfig {
    #[serde(skip_serializing_if = "String::is_empty")]
    pattern: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    regex: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    longer_than: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Rule {
    config: RuleConfig,
    pattern: Pattern,
    longer_than: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pattern {
    /// A part of the selector, after [`normalise`].
    Text(String),
    Regex(Matcher),
}

impl BlockedQueries {
    /// Returns the reason of the first rule that blocks a query, or `None` if the query may run. The reason can be empty.
    pub fn find_reason(&self, selector: &str, range: Duration) -> Option<&str> {
        if self.0.is_empty() {
            return None;
        }
        let normalised = normalise(selector);
        let has_pattern = |rule: &&Rule| match &rule.pattern {
            Pattern::Text(text) => normalised.contains(text),
            Pattern::Regex(regex) => regex.matches_value(selector),
        };
        let is_long_enough = |rule: &&Rule| rule.longer_than.is_none_or(|length| range > length);
        self.0.iter().filter(is_long_enough).find(has_pattern).map(|rule| rule.config.reason.as_str())
    }
}

/// Removes what clients spell differently in the same selector: spaces, and the kind of quotes.
fn normalise(selector: &str) -> String {
    selector.chars().filter(|char| !char.is_whitespace() && !matches!(char, '"' | '\'' | '`')).collect()
}

impl Rule {
    fn compile(config: RuleConfig) -> Result<Self, String> {
        let longer_than = match config.longer_than.as_str() {
            "" => None,
            text => Some(parse_duration(text).ok_or("longer_than must be a duration such as 7d")?),
        };
        if normalise(&config.pattern).is_empty() && longer_than.is_none() {
            return Err("it requires a pattern or longer_than".to_owned());
        }
        let pattern = match config.regex {
            true => Pattern::Regex(compile_search(&config.pattern)?),
            false => Pattern::Text(normalise(&config.pattern)),
        };
        Ok(Self { config, pattern, longer_than })
    }
}

fn compile_search(pattern: &str) -> Result<Matcher, String> {
    let compile = |regex: &str| Matcher::new("selector", MatchOp::Matches, regex).map_err(|error| error.message);
    // It must be valid alone, so that an error quotes what was written, and so that `a)|(b` cannot leave the group.
    compile(pattern)?;
    compile(&format!(".*(?:{pattern}).*"))
}

fn parse(text: &str) -> Result<BlockedQueries, String> {
    if text.trim().is_empty() {
        return Ok(BlockedQueries::default());
    }
    let list = parse_rules(text, &["regex"]).ok_or("the text is not valid YAML or JSON")?;
    let configs: Vec<RuleConfig> = yaml_serde::from_value(list).map_err(|error| error.to_string())?;
    if configs.len() > RULES_MAX {
        return Err(format!("the list has more than {RULES_MAX} rules"));
    }
    let compile = |(number, config)| Rule::compile(config).map_err(|why| format!("see rule number {number}: {why}"));
    (1usize..).zip(configs).map(compile).collect::<Result<_, _>>().map(BlockedQueries)
}

impl ConfigValueType for BlockedQueries {
    const STRUCTURED: bool = true;
    const KIND: &'static str = "rules";
    const EXPECTED: &'static str =
        "a list such as [{pattern: 'service_name=\"shop\"', regex: false, longer_than: 7d, reason: 'too expensive'}]";

    fn from_text(text: &str) -> Option<Self> {
        parse(text).ok()
    }

    fn locate_mistake(text: &str) -> Option<String> {
        parse(text).err()
    }

    fn to_text(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        let configs: Vec<_> = self.0.iter().map(|rule| &rule.config).collect();
        serde_json::to_string(&configs).expect("strings always serialise to JSON")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn the_first_rule_whose_conditions_all_hold_gives_the_reason() {
        let rules = parse(
            r#"[{pattern: '{pod=~".*"}', reason: pods}, {pattern: '^memory:.*shop', regex: true, longer-than: 1h, reason: 2},
                {longer_than: 1d}]"#,
        )
        .unwrap();
        assert_eq!(BlockedQueries::from_text(&rules.to_text()).as_ref(), Some(&rules));
        for (selector, hours, expected) in [
            (r#"cpu{pod=~".*"}"#, 0, Some("pods")),
            ("cpu{ pod =~ '.*' }", 48, Some("pods")),
            (r#"cpu{pod=~"a.*"}"#, 24, None),
            ("memory:inuse{\nservice_name=\"shop\"}", 2, Some("2")),
            (r#"memory:inuse{service_name="shop"}"#, 1, None),
            (r#"cpu{a="memory:shop"}"#, 2, None),
            ("", 25, Some("")),
        ] {
            assert_eq!(rules.find_reason(selector, HOUR * hours), expected, "{selector}");
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, expected) in [
            ("[{pattern: a}, {reason: all}]", "rule number 2: it requires a pattern"),
            ("[{pattern: ' '}]", "it requires a pattern"),
            ("[{pattern: 'a)|(b', regex: true}]", "a)|(b"),
            ("[{longer_than: week}]", "such as 7d"),
            ("[{patern: a}]", "patern"),
            (&format!("[{}]", "{pattern: a},".repeat(RULES_MAX + 1)), "more than 100 rules"),
        ] {
            let mistake = parse(text).unwrap_err();
            assert!(mistake.contains(expected), "{mistake}");
        }
    }
}
