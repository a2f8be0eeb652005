//! Relabelling rules as a configuration value: a list in YAML, or JSON in a flag.

use flamelake_tenant_rules::relabel::{RelabelConfig, RelabelRules};
use yaml_serde::Value;

use crate::ConfigValueType;
use crate::yaml::parse_rules;

impl ConfigValueType for RelabelRules {
    const STRUCTURED: bool = true;
    const KIND: &'static str = "rules";
    const EXPECTED: &'static str =
        "Prometheus relabel rules such as [{action: drop, source_labels: [namespace], regex: dev}]";

    fn from_text(text: &str) -> Option<Self> {
        if text.trim().is_empty() {
            return Some(Self::default());
        }
        let mut rules = parse_rules(text, &["modulus"])?;
        // Prometheus accepts actions in any case, and its operator writes `labelDrop`.
        for rule in rules.as_sequence_mut().into_iter().flatten() {
            if let Some(Value::String(action)) = rule.get_mut("action") {
                action.make_ascii_lowercase();
            }
        }
        Self::new(yaml_serde::from_value::<Vec<RelabelConfig>>(rules).ok()?).ok()
    }

    fn to_text(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        serde_json::to_string(&self.configs().collect::<Vec<_>>())
            .expect("strings and numbers always serialise to JSON")
    }
}

/// When the built-in relabelling rules run, relative to a tenant's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BuiltInRelabelRulesPosition {
    /// Before the tenant's rules.
    #[default]
    First,
    /// After the tenant's rules.
    Last,
    /// The built-in rules do not run.
    Disabled,
}

impl ConfigValueType for BuiltInRelabelRulesPosition {
    const KIND: &'static str = "position";
    const EXPECTED: &'static str = "first, last or disabled";

    fn from_text(text: &str) -> Option<Self> {
        match text {
            "first" => Some(Self::First),
            "last" => Some(Self::Last),
            "disabled" => Some(Self::Disabled),
            _ => None,
        }
    }

    fn to_text(&self) -> String {
        match self {
            Self::First => "first",
            Self::Last => "last",
            Self::Disabled => "disabled",
        }
        .to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_written_as_they_are_read() {
        let text = r#"[{"source_labels":["a","b"],"separator":";","regex":"x.*","replacement":"$1","action":"drop"}]"#;
        let rules = RelabelRules::from_text("[{action: drop, source_labels: [a, b], regex: 'x.*'}]").unwrap();
        assert_eq!(rules.to_text(), text);
        assert_eq!(RelabelRules::from_text(text).unwrap(), rules);
        assert_eq!(RelabelRules::from_text("[{action: drop, source-labels: [a, b], regex: 'x.*'}]").unwrap(), rules);
        assert_eq!(RelabelRules::from_text(" ").unwrap().to_text(), "");
        for bad in [
            "[{action: explode}]",
            "[{regex: '('}]",
            "x",
            "[{unknown: 1}]",
            "[{source-labels: [a], source_labels: [b]}]",
        ] {
            assert!(RelabelRules::from_text(bad).is_none(), "{bad}");
        }
    }
}
