//! The definition of a recording rule: the profiles that it selects, and the metric that it produces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ErrorCode, HasErrorCode, Label, ProfileType, is_gauge_profile_type, label_name};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

const METRIC_NAME_BYTES_MAX: usize = 256;
const MATCHERS_MAX: usize = 64;
const MATCHER_BYTES_MAX: usize = 8 << 10;
const GROUP_BY_MAX: usize = 16;
const LABEL_NAME_BYTES_MAX: usize = 1024;
const EXTERNAL_LABELS_MAX: usize = 32;
const LABEL_VALUE_BYTES_MAX: usize = 2048;
const FUNCTION_BYTES_MAX: usize = 64 << 10;

/// Maximum number of rules in a tenant's configuration.
const STATIC_RULES_MAX: usize = 1000;
/// The prefix of the ids of rules that are defined in the configuration. Other rules have a ULID as their id, and no ULID starts with this
/// prefix.
const STATIC_ID: &str = "static-";

/// The label name of a pseudo-matcher that chooses what a recording rule records, such as a sum or an average. See
/// [`RecordingRuleAggregation`].
///
/// The choice is a matcher and not a field, because older releases and existing clients preserve matchers when they rewrite a rule. An
/// older release treats it as an ordinary matcher, which selects no series. The rule then records nothing, instead of wrongly recording a
/// sum in place of an average.
const RECORD: &str = "__record__";

/// Why a rule is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RecordingRuleError(String);

impl RecordingRuleError {
    /// Returns the error for a rule that averages a profile type whose values add up over time, such as CPU time.
    pub fn average_not_supported(profile_type: &ProfileType) -> Self {
        invalid(format!(
            "cannot record an average of {profile_type}, which is an amount that adds up over time and not a state such as memory in \
             use: remove the matcher on {RECORD}"
        ))
    }
}

impl HasErrorCode for RecordingRuleError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}

/// A recording rule as it was submitted. It may be invalid until [`validate`](Self::validate) has accepted it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordingRuleSpec {
    /// The name of the metric to write.
    pub metric_name: String,
    /// Selectors as they were submitted, all of which must match. Together they must name exactly one profile type.
    pub matchers: Vec<String>,
    /// Labels to group by. Each combination of their values becomes a series.
    #[serde(default)]
    pub group_by: Vec<String>,
    /// Constant labels to add to every series.
    #[serde(default)]
    pub external_labels: BTreeMap<String, String>,
    /// If set, the rule records only the total of this function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
}

/// The profiles that a rule selects, parsed from its matchers.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordingRuleQuery {
    /// The profile type to read.
    pub profile_type: ProfileType,
    /// The matchers that select series. They exclude the matchers for the profile type and for `__record__`, which chooses between a sum
    /// and an average.
    pub selector: Selector,
    /// Whether the rule records a sum or an average for each evaluation interval.
    pub value: RecordingRuleAggregation,
}

/// How a recording rule combines the profiles of one evaluation interval into a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecordingRuleAggregation {
    /// The sum of all profiles.
    #[default]
    Sum,
    /// For snapshots such as memory in use: the average value of a single process.
    Average,
    /// For profiles that are snapshots, such as memory in use: the combined value of all processes. Each process is averaged over time, and
    /// the averages are added up.
    Together,
}

impl RecordingRuleAggregation {
    /// Reads the `__record__` matcher of a rule, which chooses between a sum and an average.
    fn parse(matchers: &[Matcher], profile_type: &ProfileType) -> Result<Self, RecordingRuleError> {
        let mut choices = matchers.iter().filter(|matcher| matcher.name() == RECORD).map(|one| (one.op(), one.value()));
        let value = match (choices.next(), choices.next()) {
            (None | Some((MatchOp::Equal, "sum")), None) => return Ok(Self::Sum),
            (Some((MatchOp::Equal, "average")), None) => Self::Average,
            (Some((MatchOp::Equal, "together")), None) => Self::Together,
            _ => {
                return Err(invalid(format!(
                    "a rule may have one matcher on {RECORD}, with = and the value \"sum\", \"average\" or \"together\""
                )));
            }
        };
        // An average makes sense only for snapshots, such as memory in use. Reject it here for types that certainly add up over time, such
        // as CPU time. Other types must pass for now: a client may declare them to be snapshots, which shows only when the rule is
        // evaluated.
        let is_amount = profile_type.sample_unit == "nanoseconds" || profile_type.sample_type.starts_with("alloc_");
        if is_amount && !is_gauge_profile_type(&profile_type.to_string()) {
            return Err(RecordingRuleError::average_not_supported(profile_type));
        }
        Ok(value)
    }
}

impl RecordingRuleSpec {
    /// Validates the rule.
    ///
    /// # Errors
    /// The first problem, worded for the rule's author.
    pub fn validate(&self) -> Result<(), RecordingRuleError> {
        if !is_metric_name(&self.metric_name) || self.metric_name.len() > METRIC_NAME_BYTES_MAX {
            return Err(invalid(format!(
                "invalid metric_name {:?}: use at most {METRIC_NAME_BYTES_MAX} letters, digits, underscores and colons, and do not \
                 begin with a digit",
                truncate(&self.metric_name)
            )));
        }
        self.parse_query()?;
        self.check_external_labels()?;
        if let Some(function) = &self.function
            && (function.is_empty() || function.len() > FUNCTION_BYTES_MAX)
        {
            return Err(invalid(format!("function_name is empty, or longer than {FUNCTION_BYTES_MAX} bytes")));
        }
        self.check_group_by()
    }

    fn check_external_labels(&self) -> Result<(), RecordingRuleError> {
        let count = self.external_labels.len();
        if count > EXTERNAL_LABELS_MAX {
            return Err(invalid(format!(
                "the recording rule has {count} external_labels, but at most {EXTERNAL_LABELS_MAX} are allowed"
            )));
        }
        for (name, value) in &self.external_labels {
            if !is_valid_prometheus_label_name(name) || name.len() > LABEL_NAME_BYTES_MAX || name == label_name::NAME {
                return Err(invalid(format!("external label {:?} is not a valid label name", truncate(name))));
            }
            if value.is_empty() || value.len() > LABEL_VALUE_BYTES_MAX {
                return Err(invalid(format!(
                    "external label {name:?} must have a value of 1 to {LABEL_VALUE_BYTES_MAX} bytes"
                )));
            }
        }
        Ok(())
    }

    fn check_group_by(&self) -> Result<(), RecordingRuleError> {
        if self.group_by.len() > GROUP_BY_MAX {
            return Err(invalid(format!(
                "group_by lists {} labels, but at most {GROUP_BY_MAX} are allowed",
                self.group_by.len()
            )));
        }
        let mut written: BTreeSet<String> = self.external_labels.keys().cloned().collect();
        for name in &self.group_by {
            if name.is_empty() || name.len() > LABEL_NAME_BYTES_MAX || name == label_name::NAME {
                return Err(invalid(format!(
                    "invalid group_by label {:?}: it must have 1 to {LABEL_NAME_BYTES_MAX} bytes and must not be __name__",
                    truncate(name)
                )));
            }
            if !written.insert(output_label_name(name)) {
                return Err(invalid(format!(
                    "the metric's label {:?} is defined in two places in group_by and external_labels: remove one of them",
                    output_label_name(name)
                )));
            }
        }
        Ok(())
    }

    /// Parses the matchers into the rule's profile type and a selector for its series.
    pub fn parse_query(&self) -> Result<RecordingRuleQuery, RecordingRuleError> {
        if self.matchers.len() > MATCHERS_MAX {
            return Err(invalid(format!(
                "the recording rule has {} matchers, but at most {MATCHERS_MAX} are allowed",
                self.matchers.len()
            )));
        }
        let all = self.matchers.iter().try_fold(Selector::default(), |all, text| {
            if text.len() > MATCHER_BYTES_MAX {
                return Err(invalid(format!(
                    "a matcher of the recording rule is {} bytes long, but at most {MATCHER_BYTES_MAX} are allowed",
                    text.len()
                )));
            }
            let parsed =
                Selector::parse(text).map_err(|error| invalid(format!("matcher {text:?}: {}", error.message)))?;
            Ok(all.and(parsed))
        })?;
        let is_type = |matcher: &&Matcher| matcher.name() == label_name::PROFILE_TYPE && matcher.op() == MatchOp::Equal;
        let mut types = all.matchers().iter().filter(is_type);
        let (Some(found), None) = (types.next(), types.next()) else {
            let example = format!("{{{}=\"process_cpu:cpu:nanoseconds:cpu:nanoseconds\"}}", label_name::PROFILE_TYPE);
            return Err(invalid(format!("the matchers must name exactly one profile type, for example {example}")));
        };
        let profile_type = ProfileType::parse(found.value()).map_err(|error| invalid(error.to_string()))?;
        let value = RecordingRuleAggregation::parse(all.matchers(), &profile_type)?;
        let rest = all.matchers().iter().filter(|matcher| !is_type(matcher) && matcher.name() != RECORD);
        Ok(RecordingRuleQuery { profile_type, selector: Selector::from_matchers(rest.cloned().collect()), value })
    }

    /// Returns the labels of one series that the rule writes. `group_by_values` has an optional value for each name in `group_by`.
    /// `tenant_label` is a label that identifies the tenant, if one is wanted.
    pub fn output_labels(
        &self,
        group_by_values: &[Option<String>],
        tenant_label: Option<&Label>,
    ) -> BTreeMap<String, String> {
        let mut labels = self.external_labels.clone();
        let grouped = self.group_by.iter().zip(group_by_values);
        labels.extend(grouped.filter_map(|(name, value)| Some((output_label_name(name), value.clone()?))));
        labels.extend(tenant_label.map(|label| (label.name.to_string(), label.value.to_string())));
        labels.insert(label_name::NAME.to_owned(), self.metric_name.clone());
        labels
    }
}

fn is_metric_name(name: &str) -> bool {
    is_plain(name, |char| char == '_' || char == ':')
}

/// Whether every version of Prometheus accepts this label name.
pub fn is_valid_prometheus_label_name(name: &str) -> bool {
    is_plain(name, |char| char == '_')
}

fn is_plain(name: &str, other: impl Fn(char) -> bool) -> bool {
    name.chars().all(|char| char.is_ascii_alphanumeric() || other(char))
        && name.chars().next().is_some_and(|first| !first.is_ascii_digit())
}

/// Converts a group-by label to a valid Prometheus label name.
fn output_label_name(name: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() { char } else { '_' };
    let written: String = name.chars().map(plain).collect();
    if written.starts_with(|first: char| first.is_ascii_digit()) { format!("_{written}") } else { written }
}

fn truncate(text: &str) -> String {
    text.chars().take(100).collect()
}

fn invalid(why: String) -> RecordingRuleError {
    RecordingRuleError(why)
}

/// The validated rules from a configuration. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfiguredRecordingRules(Arc<BTreeMap<String, RecordingRuleSpec>>);

impl ConfiguredRecordingRules {
    /// Validates the rules and assigns their ids.
    ///
    /// # Errors
    /// If a rule is invalid or duplicated, or there are too many rules.
    pub fn new(rules: impl IntoIterator<Item = RecordingRuleSpec>) -> Result<Self, RecordingRuleError> {
        let mut by_id = BTreeMap::new();
        for rule in rules {
            rule.validate()?;
            let metric_name = rule.metric_name.clone();
            if by_id.insert(static_id(&rule), rule).is_some() {
                return Err(invalid(format!(
                    "the same recording rule for the metric {metric_name:?} is configured twice"
                )));
            }
        }
        if by_id.len() > STATIC_RULES_MAX {
            return Err(invalid(format!(
                "{} recording rules are configured, but at most {STATIC_RULES_MAX} are allowed",
                by_id.len()
            )));
        }
        Ok(Self(Arc::new(by_id)))
    }

    /// Whether there are no rules.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over ids and rules, sorted by id. An id is a hash of its rule, so it is the same in all processes and changes only with the
    /// rule.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &RecordingRuleSpec)> {
        self.0.iter().map(|(id, rule)| (id.as_str(), rule))
    }
}

fn static_id(rule: &RecordingRuleSpec) -> String {
    let RecordingRuleSpec { metric_name, matchers, group_by, external_labels, function } = rule;
    let mut hash = Xxh3::new();
    // Prefix each string with its length, so that different rules never produce the same input.
    let mut add = |text: &str| {
        hash.update(&(text.len() as u64).to_le_bytes());
        hash.update(text.as_bytes());
    };
    add(metric_name);
    for list in [matchers, group_by] {
        add(&list.len().to_string());
        for text in list {
            add(text);
        }
    }
    add(&external_labels.len().to_string());
    for (name, value) in external_labels {
        add(name);
        add(value);
    }
    add(if function.is_some() { "function" } else { "" });
    add(function.as_deref().unwrap_or_default());
    format!("{STATIC_ID}{:016x}", hash.digest())
}

/// Whether an id belongs to a rule that is, or once was, in the configuration.
pub fn is_static_rule_id(id: &str) -> bool {
    id.starts_with(STATIC_ID)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(metric_name: &str) -> RecordingRuleSpec {
        let matchers = vec![r#"{__profile_type__="process_cpu:cpu:nanoseconds:cpu:nanoseconds"}"#.to_owned()];
        RecordingRuleSpec { metric_name: metric_name.to_owned(), matchers, ..RecordingRuleSpec::default() }
    }

    #[test]
    fn static_rules_are_told_apart_by_what_they_say() {
        let grouped = |name: &str| RecordingRuleSpec { group_by: vec![name.to_owned()], ..rule("m") };
        let labelled =
            RecordingRuleSpec { external_labels: BTreeMap::from([("a".to_owned(), "b".to_owned())]), ..rule("m") };
        let of_function = RecordingRuleSpec { function: Some("f".to_owned()), ..rule("m") };
        let all = [rule("m"), rule("n"), grouped("a"), grouped("b"), labelled, of_function];
        let rules = ConfiguredRecordingRules::new(all.clone()).unwrap();
        assert_eq!((rules.iter().count(), rules.iter().all(|(id, _)| is_static_rule_id(id))), (6, true));
        let turned = ConfiguredRecordingRules::new(all.into_iter().rev()).unwrap();
        assert_eq!(turned, rules);
        // The id is stored in the bucket, so it must never change.
        assert_eq!(
            ConfiguredRecordingRules::new([rule("m")]).unwrap().iter().next().unwrap().0,
            "static-e32c0312e323e43b"
        );
    }

    #[test]
    fn a_matcher_chooses_what_is_recorded() {
        let query = |kind: &str, more: &str| {
            let matchers = vec![format!(r#"{{__profile_type__="memory:{kind}:bytes:space:bytes",pod="a"{more}}}"#)];
            let query = RecordingRuleSpec { matchers, ..rule("m") }.parse_query().map_err(|error| error.to_string())?;
            assert_eq!(query.selector.to_string(), r#"{pod="a"}"#);
            Ok::<_, String>(query.value)
        };
        assert_eq!(query("inuse_space", ""), Ok(RecordingRuleAggregation::Sum));
        assert_eq!(query("alloc_space", r#",__record__="sum""#), Ok(RecordingRuleAggregation::Sum));
        assert_eq!(query("inuse_space", r#",__record__="average""#), Ok(RecordingRuleAggregation::Average));
        assert_eq!(query("declared", r#",__record__="together""#), Ok(RecordingRuleAggregation::Together));
        assert!(query("alloc_space", r#",__record__="average""#).unwrap_err().contains("is an amount"));
        for bad in [r#",__record__="mean""#, r#",__record__=~"average""#, r#",__record__="sum",__record__="average""#] {
            assert!(query("inuse_space", bad).unwrap_err().contains("one matcher on __record__"), "{bad}");
        }
    }

    #[test]
    fn what_a_configuration_must_not_hold_is_refused() {
        let error = |rules: Vec<RecordingRuleSpec>| ConfiguredRecordingRules::new(rules).unwrap_err().to_string();
        assert!(error(vec![rule("m"), rule("m")]).contains("twice"));
        assert!(error(vec![rule("a-b")]).contains("metric_name"));
        assert!(error((0..1001).map(|n| rule(&format!("m{n}"))).collect()).contains("at most 1000"));
        let labels = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        for (name, value) in [("a.b", "x"), ("__name__", "x"), ("a", "")] {
            let rule = RecordingRuleSpec { external_labels: labels(name, value), ..rule("m") };
            assert!(error(vec![rule]).contains("external"), "{name}");
        }
        assert!(
            error(vec![RecordingRuleSpec { function: Some(String::new()), ..rule("m") }]).contains("function_name")
        );
    }
}
