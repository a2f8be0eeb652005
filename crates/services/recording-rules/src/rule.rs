//! A recording rule: how it is parsed from a request, stored and returned to clients.

use std::collections::BTreeMap;

use flamelake_api::settings::v1;
use flamelake_api::types::v1::LabelPair;
use flamelake_model::StatusError;
use flamelake_tenant_rules::recording_rule::RecordingRuleSpec;
use serde::{Deserialize, Serialize};

/// A rule in its stored form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) id: String,
    #[serde(flatten)]
    pub(crate) spec: RecordingRuleSpec,
    pub(crate) generation: i64,
    pub(crate) created_at_ms: i64,
    /// True for a rule from the configuration. Such rules are never stored.
    #[serde(skip)]
    pub(crate) provisioned: bool,
}

impl Rule {
    /// Validates a request and converts it to a rule. The caller sets the final id, generation and creation time.
    pub(crate) fn parse(request: v1::UpsertRecordingRuleRequest) -> Result<Self, StatusError> {
        let spec = RecordingRuleSpec {
            metric_name: request.metric_name,
            matchers: request.matchers,
            group_by: request.group_by,
            external_labels: external_labels(request.external_labels)?,
            function: function(request.stacktrace_filter)?,
        };
        spec.validate().map_err(|error| StatusError::from_error_with_code(&error))?;
        Ok(Self { id: request.id, spec, generation: request.generation, created_at_ms: 0, provisioned: false })
    }

    /// Creates a rule from the configuration.
    pub(crate) fn provisioned(id: &str, spec: &RecordingRuleSpec, created_at_ms: i64) -> Self {
        Self { id: id.to_owned(), spec: spec.clone(), generation: 1, created_at_ms, provisioned: true }
    }

    /// Converts the rule to its API message.
    pub(crate) fn to_message(&self) -> v1::RecordingRule {
        let pair = |(name, value): (&String, &String)| LabelPair { name: name.clone(), value: value.clone() };
        let spec = &self.spec;
        v1::RecordingRule {
            id: self.id.clone(),
            metric_name: spec.metric_name.clone(),
            // This cannot fail, because the rule was validated before it was stored.
            profile_type: spec.parse_query().map(|asked| asked.profile_type.to_string()).unwrap_or_default(),
            matchers: spec.matchers.clone(),
            group_by: spec.group_by.clone(),
            external_labels: spec.external_labels.iter().map(pair).collect(),
            generation: self.generation,
            stacktrace_filter: spec.function.clone().map(|function_name| v1::StacktraceFilter {
                function_name: Some(v1::StacktraceFilterFunctionName {
                    function_name,
                    metric_type: v1::MetricType::Total as i32,
                }),
            }),
            provisioned: self.provisioned,
        }
    }
}

fn external_labels(given: Vec<LabelPair>) -> Result<BTreeMap<String, String>, StatusError> {
    let mut labels = BTreeMap::new();
    for LabelPair { name, value } in given {
        if labels.insert(name.clone(), value).is_some() {
            return Err(invalid(format!("external label {name:?} is given twice")));
        }
    }
    Ok(labels)
}

fn function(filter: Option<v1::StacktraceFilter>) -> Result<Option<String>, StatusError> {
    let Some(function) = filter.and_then(|filter| filter.function_name) else { return Ok(None) };
    if function.metric_type != v1::MetricType::Total as i32 {
        return Err(invalid(format!("metric_type {} is not supported: use TOTAL", function.metric_type)));
    }
    Ok(Some(function.function_name))
}

fn invalid(why: String) -> StatusError {
    StatusError::invalid_argument(why)
}

#[cfg(test)]
mod tests {
    use flamelake_model::Label;

    use super::*;

    const CPU: &str = r#"{__profile_type__="process_cpu:cpu:nanoseconds:cpu:nanoseconds"}"#;

    fn request() -> v1::UpsertRecordingRuleRequest {
        v1::UpsertRecordingRuleRequest {
            metric_name: "profiles_recorded_cpu".to_owned(),
            matchers: vec![r#"{ service_name="x", }"#.to_owned(), CPU.to_owned()],
            group_by: vec!["k8s.pod".to_owned(), "region".to_owned()],
            external_labels: vec![LabelPair { name: "team".to_owned(), value: "a".to_owned() }],
            ..v1::UpsertRecordingRuleRequest::default()
        }
    }

    #[test]
    fn a_rule_queries_what_the_request_specified() {
        let rule = Rule::parse(request()).unwrap();
        let asked = rule.spec.parse_query().unwrap();
        assert_eq!(asked.profile_type.to_string(), "process_cpu:cpu:nanoseconds:cpu:nanoseconds");
        assert_eq!(asked.selector.to_string(), r#"{service_name="x"}"#);
        let tenant_label = Label { name: "tenant".into(), value: "t".into() };
        let labels = rule.spec.output_labels(&[Some("p".to_owned()), None], Some(&tenant_label));
        let pairs: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(pairs, ["__name__=profiles_recorded_cpu", "k8s_pod=p", "team=a", "tenant=t"]);
        let message = rule.to_message();
        assert_eq!(message.matchers, request().matchers);
        assert_eq!(message.profile_type, "process_cpu:cpu:nanoseconds:cpu:nanoseconds");
        assert_eq!(message.stacktrace_filter, None);
    }

    #[test]
    fn invalid_rules_are_refused() {
        let label = |name: &str, value: &str| LabelPair { name: name.to_owned(), value: value.to_owned() };
        let filter = |name: &str, metric_type| v1::StacktraceFilter {
            function_name: Some(v1::StacktraceFilterFunctionName { function_name: name.to_owned(), metric_type }),
        };
        type Change = Box<dyn Fn(&mut v1::UpsertRecordingRuleRequest)>;
        let invalid: Vec<(&str, Change)> = vec![
            ("metric_name", Box::new(|r| r.metric_name = String::new())),
            ("metric_name", Box::new(|r| r.metric_name = "1a".to_owned())),
            ("metric_name", Box::new(|r| r.metric_name = "a-b".to_owned())),
            ("metric_name", Box::new(|r| r.metric_name = "a".repeat(257))),
            ("profile type", Box::new(|r| r.matchers.clear())),
            ("profile type", Box::new(|r| r.matchers.push("{__profile_type__=\"a:b:c:d:e\"}".to_owned()))),
            ("profile-type", Box::new(|r| r.matchers = vec!["{__profile_type__=\"a\"}".to_owned()])),
            ("profile type", Box::new(|r| r.matchers = vec!["{__profile_type__=~\"a.*\"}".to_owned()])),
            ("matcher", Box::new(|r| r.matchers.push("{a=".to_owned()))),
            ("matchers", Box::new(|r| r.matchers = vec![CPU.to_owned(); 65])),
            ("group_by", Box::new(|r| r.group_by = vec![String::new()])),
            ("group_by", Box::new(|r| r.group_by = vec!["__name__".to_owned()])),
            ("two places", Box::new(|r| r.group_by = vec!["a.b".to_owned(), "a_b".to_owned()])),
            ("two places", Box::new(|r| r.group_by = vec!["team".to_owned()])),
            ("group_by", Box::new(|r| r.group_by = (0..17).map(|n| format!("l{n}")).collect())),
            ("external", Box::new(move |r| r.external_labels.push(label("a.b", "x")))),
            ("external", Box::new(move |r| r.external_labels.push(label("__name__", "x")))),
            ("external", Box::new(move |r| r.external_labels.push(label("a", "")))),
            ("twice", Box::new(move |r| r.external_labels.push(label("team", "b")))),
            ("function_name", Box::new(move |r| r.stacktrace_filter = Some(filter("", 0)))),
            ("metric_type", Box::new(move |r| r.stacktrace_filter = Some(filter("f", 1)))),
        ];
        for (number, (part, change)) in invalid.into_iter().enumerate() {
            let mut request = request();
            change(&mut request);
            let error = Rule::parse(request).unwrap_err();
            assert!(error.message.contains(part), "{number}: {error}");
        }
    }
}
