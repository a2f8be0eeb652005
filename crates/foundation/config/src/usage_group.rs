//! Usage groups and sampling as configuration values: YAML in a file, or JSON in a flag.

use flamelake_tenant_rules::usage_group::{UsageGroupSamplingRules, UsageGroups};

use crate::ConfigValueType;
use crate::yaml::parse_with_underscores;

impl ConfigValueType for UsageGroups {
    const STRUCTURED: bool = true;
    const KIND: &'static str = "groups";
    const EXPECTED: &'static str = "names and selectors such as {shop: '{service_name=~\"shop.*\"}'}";

    fn from_text(text: &str) -> Option<Self> {
        if text.trim().is_empty() {
            return Some(Self::default());
        }
        Self::new(yaml_serde::from_str(text).ok()?).ok()
    }

    fn to_text(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        serde_json::to_string(&self.selectors_by_name()).expect("strings always serialise to JSON")
    }
}

impl ConfigValueType for UsageGroupSamplingRules {
    const STRUCTURED: bool = true;
    const KIND: &'static str = "sampling";
    const EXPECTED: &'static str =
        "shares between 0 and 1 such as {usage_groups: {shop: {probability: 0.1}}, keep_stripped_profiles: true}";

    fn from_text(text: &str) -> Option<Self> {
        if text.trim().is_empty() {
            return Some(Self::default());
        }
        yaml_serde::from_value(parse_with_underscores(text)?).ok().filter(Self::is_valid)
    }

    fn to_text(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        serde_json::to_string(self).expect("strings and finite numbers always serialise to JSON")
    }
}
