//! Recording rules as a configuration value: a list in YAML, or JSON in a flag.

use std::collections::BTreeMap;

use flamelake_tenant_rules::recording_rule::{ConfiguredRecordingRules, RecordingRuleSpec};
use serde::{Deserialize, Serialize};

use crate::ConfigValueType;
use crate::yaml::parse_rules;

/// A rule in the configuration's syntax, which rejects unknown fields.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleConfig {
    metric_name: String,
    matchers: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    group_by: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    external_labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    function: Option<String>,
}

impl From<RuleConfig> for RecordingRuleSpec {
    fn from(config: RuleConfig) -> Self {
        let RuleConfig { metric_name, matchers, group_by, external_labels, function } = config;
        Self { metric_name, matchers, group_by, external_labels, function }
    }
}

impl From<&RecordingRuleSpec> for RuleConfig {
    fn from(rule: &RecordingRuleSpec) -> Self {
        let RecordingRuleSpec { metric_name, matchers, group_by, external_labels, function } = rule.clone();
        Self { metric_name, matchers, group_by, external_labels, function }
    }
}

impl ConfigValueType for ConfiguredRecordingRules {
    const STRUCTURED: bool = true;
    const KIND: &'static str = "recording rules";
    const EXPECTED: &'static str = "recording rules such as [{metric_name: profiles_cpu, matchers: \
        ['{__profile_type__=\"process_cpu:cpu:nanoseconds:cpu:nanoseconds\"}'], group_by: [service_name]}]";

    fn from_text(text: &str) -> Option<Self> {
        if text.trim().is_empty() {
            return Some(Self::default());
        }
        let config: Vec<RuleConfig> = yaml_serde::from_value(parse_rules(text, &[])?).ok()?;
        Self::new(config.into_iter().map(RecordingRuleSpec::from)).ok()
    }

    fn to_text(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        let config: Vec<RuleConfig> = self.iter().map(|(_, rule)| RuleConfig::from(rule)).collect();
        serde_json::to_string(&config).expect("recording rules contain only strings, which always serialise to JSON")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: &str = r#"{__profile_type__=\"process_cpu:cpu:nanoseconds:cpu:nanoseconds\"}"#;

    #[test]
    fn rules_are_written_as_they_are_read() {
        let full = format!(
            r#"[{{"metric_name":"m","matchers":["{CPU}"],"group_by":["pod"],"external_labels":{{"team":"a"}},"function":"main.work"}}]"#
        );
        assert_eq!(ConfiguredRecordingRules::from_text(&full).unwrap().to_text(), full);
        let dashed = full.replace("metric_name", "metric-name").replace("group_by", "group-by");
        assert_eq!(ConfiguredRecordingRules::from_text(&dashed).unwrap().to_text(), full);
        let short = format!(r#"[{{metric_name: m, matchers: ["{CPU}"]}}]"#);
        assert_eq!(
            ConfiguredRecordingRules::from_text(&short).unwrap().to_text(),
            format!(r#"[{{"metric_name":"m","matchers":["{CPU}"]}}]"#)
        );
        assert_eq!(ConfiguredRecordingRules::from_text(" ").unwrap().to_text(), "");
        for bad in [
            "x",
            "[{metric_name: m}]",
            &short.replace("metric_name: m", "metric_name: a-b"),
            &short.replace("}]", ", id: x}]"),
        ] {
            assert!(ConfiguredRecordingRules::from_text(bad).is_none(), "{bad}");
        }
    }
}
