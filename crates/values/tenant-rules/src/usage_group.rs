//! Usage groups and sampling (docs/ingest.md#usage-groups-and-sampling). A usage group is a named selector that attributes pushed profiles
//! to an owner, such as a team. Sampling decides what share of a group's profiles is kept.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_model::StatusError;
use flamelake_model::selector::Selector;
use serde::{Deserialize, Serialize};

/// Maximum number of usage groups per tenant.
const GROUPS_MAX: usize = 50;
/// The name of the usage group for series that match none of the configured groups.
pub const FALLBACK_USAGE_GROUP_NAME: &str = "other";

/// The usage groups of a tenant: named selectors that attribute pushed profiles to an owner. A name may contain `${labels.NAME}`, which is
/// replaced with the value of that label in the series. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsageGroups {
    groups: Arc<[Group]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Group {
    /// The name as configured, with its placeholders.
    name: String,
    name_parts: Vec<NamePart>,
    selector: Selector,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum NamePart {
    Text(String),
    Label(String),
}

/// A usage group that a series belongs to. A usage group attributes pushed profiles to an owner, such as a team.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageGroup {
    /// The name with its placeholders filled in.
    pub name: String,
    /// The group's name as configured, if it contains placeholders such as `${labels.team}`.
    template: Option<String>,
}

impl UsageGroup {
    /// Whether the name was built from label values.
    pub(crate) fn is_name_built_from_labels(&self) -> bool {
        self.template.is_some()
    }
}

impl UsageGroups {
    /// Parses a map from group names to selectors.
    ///
    /// # Errors
    /// `invalid_argument` for too many groups, an empty or reserved name, an unterminated placeholder, or an invalid selector.
    pub fn new(selectors_by_name: BTreeMap<String, String>) -> Result<Self, StatusError> {
        let count = selectors_by_name.len();
        if count > GROUPS_MAX {
            let why = format!("{count} usage groups are configured, but at most {GROUPS_MAX} are allowed");
            return Err(StatusError::invalid_argument(why));
        }
        let group = |(name, selector): (String, String)| {
            let name = name.trim().to_owned();
            if name.is_empty() || name == FALLBACK_USAGE_GROUP_NAME {
                let why =
                    format!("invalid usage group name {name:?}: it must not be empty or {FALLBACK_USAGE_GROUP_NAME:?}");
                return Err(StatusError::invalid_argument(why));
            }
            Ok(Group { name_parts: name_parts(&name)?, name, selector: Selector::parse(&selector)? })
        };
        Ok(Self { groups: selectors_by_name.into_iter().map(group).collect::<Result<_, _>>()? })
    }

    /// Whether there are no groups.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The groups as they are configured: a map from names to selectors.
    pub fn selectors_by_name(&self) -> BTreeMap<String, String> {
        self.groups.iter().map(|group| (group.name.clone(), group.selector.to_string())).collect()
    }

    /// Returns the usage groups that a series belongs to. A matcher in a group's selector fails if the series lacks the label. Queries
    /// differ, because they treat a missing label as empty.
    pub fn groups_of_series(&self, labels: &[(String, String)]) -> Vec<UsageGroup> {
        let value = |name: &str| labels.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str());
        let belongs = |group: &&Group| {
            group.selector.matchers().iter().all(|one| value(one.name()).is_some_and(|text| one.matches_value(text)))
        };
        let named = |group: &Group| {
            let filled = group.name_parts.iter().map(|piece| match piece {
                NamePart::Text(text) => Some(text.as_str()),
                NamePart::Label(name) => value(name).filter(|value| !value.is_empty()),
            });
            let name = filled.collect::<Option<String>>()?;
            let is_templated = group.name_parts.iter().any(|piece| matches!(piece, NamePart::Label(_)));
            Some(UsageGroup { name, template: is_templated.then(|| group.name.clone()) })
        };
        self.groups.iter().filter(belongs).filter_map(named).collect()
    }
}

fn name_parts(name: &str) -> Result<Vec<NamePart>, StatusError> {
    const START: &str = "${labels.";
    let mut out = Vec::new();
    let mut rest = name;
    while let Some((text, after)) = rest.split_once(START) {
        let ended = after.split_once('}').filter(|(label, _)| !label.is_empty());
        let Some((label, after)) = ended else {
            return Err(StatusError::invalid_argument(format!(
                "invalid placeholder in the usage group name {name:?}: write it as ${{labels.NAME}}"
            )));
        };
        out.extend([NamePart::Text(text.to_owned()), NamePart::Label(label.to_owned())]);
        rest = after;
    }
    out.push(NamePart::Text(rest.to_owned()));
    Ok(out)
}

/// The share of profiles to keep, by usage group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UsageGroupSamplingRules {
    /// The sampling rule of each usage group. The key is the group's name, either as configured or with its placeholders filled in.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub usage_groups: BTreeMap<String, UsageGroupSamplingRule>,
    /// If true, a dropped profile's totals are still stored, without stacks and with the label `__sampled__="true"`.
    pub keep_stripped_profiles: bool,
}

/// The sampling rule of one usage group.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UsageGroupSamplingRule {
    /// Share of the profiles that is kept, from 0 to 1.
    pub probability: f64,
}

/// The sampling rule that applies to a series, chosen among the rules of its usage groups.
#[derive(Clone, Copy, Debug)]
pub struct ApplicableSamplingRule<'a> {
    /// The usage group whose rule was chosen.
    pub group: &'a UsageGroup,
    /// Share of the profiles that is kept, from 0 to 1.
    pub probability: f64,
}

impl UsageGroupSamplingRules {
    /// Whether all probabilities are between 0 and 1.
    pub fn is_valid(&self) -> bool {
        self.usage_groups.values().all(|group| (0.0..=1.0).contains(&group.probability))
    }

    /// Whether there are no rules, so that every profile is kept.
    pub fn is_empty(&self) -> bool {
        self.usage_groups.is_empty()
    }

    /// Returns the probability of keeping a profile of a series in these usage groups, and the group whose rule sets it. `None` if no rule
    /// applies.
    ///
    /// The lowest probability wins. Groups whose names are built from label values are considered only if no group with a fixed name has a
    /// rule.
    pub fn applicable_rule<'a>(&self, groups: &'a [UsageGroup]) -> Option<ApplicableSamplingRule<'a>> {
        let of = |group: &'a UsageGroup| {
            let known = self.usage_groups.get(&group.name);
            let rule = known.or_else(|| self.usage_groups.get(group.template.as_ref()?))?;
            Some(ApplicableSamplingRule { group, probability: rule.probability })
        };
        let lowest = |templated: bool| {
            let rules = groups.iter().filter(|group| group.is_name_built_from_labels() == templated).filter_map(of);
            rules.min_by(|left, right| left.probability.total_cmp(&right.probability))
        };
        lowest(false).or_else(|| lowest(true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(rules: &[(&str, &str)]) -> Result<UsageGroups, StatusError> {
        UsageGroups::new(rules.iter().map(|(name, selector)| ((*name).to_owned(), (*selector).to_owned())).collect())
    }

    fn labels(text: &str) -> Vec<(String, String)> {
        let pair = |pair: &str| pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).unwrap();
        text.split_whitespace().map(pair).collect()
    }

    #[test]
    fn series_belong_to_groups() {
        let groups = groups(&[
            ("shop", r#"{service_name=~"shop.*"}"#),
            ("not dev", r#"{env!="dev"}"#),
            ("team ${labels.team}", "{}"),
        ])
        .unwrap();
        let names = |text: &str| {
            groups.groups_of_series(&labels(text)).into_iter().map(|group| group.name).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(names("service_name=shop-web"), "shop");
        assert_eq!(names("service_name=x env=prod team=a"), "not dev, team a");
        assert_eq!(names("service_name=x env=dev"), "");
        assert_eq!(names("service_name=x"), "", "a label that is absent matches nothing, not even !=");
    }

    #[test]
    fn what_is_no_group_is_refused() {
        for (name, selector) in [("", "{}"), ("other", "{}"), ("a", "{"), ("${labels.}", "{}"), ("${labels.a", "{}")] {
            assert!(groups(&[(name, selector)]).is_err(), "{name} {selector}");
        }
        let many: BTreeMap<String, String> = (0..51).map(|at| (format!("g{at}"), "{}".to_owned())).collect();
        assert!(UsageGroups::new(many).is_err());
    }

    #[test]
    fn the_lowest_share_counts_and_plain_names_come_first() {
        let groups = groups(&[("a", "{}"), ("b", "{}"), ("t ${labels.team}", "{}")]).unwrap();
        let of = |rules: &[(&str, f64)]| {
            let rule = |(name, probability): &(&str, f64)| {
                ((*name).to_owned(), UsageGroupSamplingRule { probability: *probability })
            };
            let sampling = UsageGroupSamplingRules {
                usage_groups: rules.iter().map(rule).collect(),
                ..UsageGroupSamplingRules::default()
            };
            let groups = groups.groups_of_series(&labels("team=x"));
            sampling.applicable_rule(&groups).map(|found| (found.group.name.clone(), found.probability))
        };
        let rule = |name: &str, probability| Some((name.to_owned(), probability));
        assert_eq!(of(&[]), None);
        assert_eq!(of(&[("a", 0.5), ("b", 0.25), ("t x", 0.1)]), rule("b", 0.25));
        assert_eq!(of(&[("t x", 0.1), ("t ${labels.team}", 0.9)]), rule("t x", 0.1));
        assert_eq!(of(&[("t ${labels.team}", 0.9), ("nobody", 0.0)]), rule("t x", 0.9));
    }
}
