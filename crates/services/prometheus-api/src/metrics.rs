//! Presents profiles as Prometheus metrics: which metrics exist, and what their labels are called.
//!
//! The stored label `__profile_type__` is exposed as `profile_type`. Other labels that begin with `__` are hidden, except `__tenant_id__`.
//! A stored label whose name is reserved here gets the prefix `exported_`, as a conflicting label does when Prometheus scrapes it.

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{Labels, LabelsBuilder, StatusError, label_name};
use flamelake_promql::promql_execution_error;

/// The label that holds the profile type.
pub(crate) const PROFILE_TYPE: &str = "profile_type";
/// The label that holds the function name.
pub(crate) const FUNCTION: &str = "function";
/// The prefix for a stored label whose name is reserved.
const EXPORTED: &str = "exported_";

/// A metric that PromQL queries can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metric {
    /// `flamelake_profile_value`: the sum of all samples in each profile.
    Profile,
    /// The cost of a function, including its callees.
    Function,
    /// The cost of a function, excluding its callees.
    FunctionSelf,
}

impl Metric {
    pub(crate) const ALL: [Self; 3] = [Self::FunctionSelf, Self::Function, Self::Profile];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Profile => "flamelake_profile_value",
            Self::Function => "flamelake_function_value",
            Self::FunctionSelf => "flamelake_function_self_value",
        }
    }

    pub(crate) fn help(self) -> &'static str {
        match self {
            Self::Profile => "Total of each profile, at its time, in the unit of its type.",
            Self::Function => {
                "What a function cost in each profile, with all that it called. Needs a matcher on function."
            }
            Self::FunctionSelf => "What a function cost in each profile by itself. Needs a matcher on function.",
        }
    }

    pub(crate) fn has_function(self) -> bool {
        self != Self::Profile
    }

    /// Whether an exposed label holds the name of the function, and so is not a stored label.
    pub(crate) fn is_function_label(self, shown: &str) -> bool {
        self.has_function() && shown == FUNCTION
    }

    /// Returns the name under which a stored label is exposed, or `None` if the label is hidden.
    pub(crate) fn exposed_name(self, stored: &str) -> Option<String> {
        match stored {
            label_name::PROFILE_TYPE => Some(PROFILE_TYPE.to_owned()),
            PROFILE_TYPE => Some(format!("{EXPORTED}{stored}")),
            FUNCTION if self.has_function() => Some(format!("{EXPORTED}{stored}")),
            label_name::TENANT_ID => Some(stored.to_owned()),
            name if name.starts_with("__") => None,
            name if self.is_shadowed(name) => None,
            name => Some(name.to_owned()),
        }
    }

    /// Returns the stored name of an exposed label.
    pub(crate) fn stored_name(self, shown: &str) -> &str {
        match shown {
            PROFILE_TYPE => label_name::PROFILE_TYPE,
            name if self.is_shadowed(name) => &name[EXPORTED.len()..],
            name => name,
        }
    }

    /// Whether a stored label's name collides with the name that PromQL gives to another stored label. For example, this is true for
    /// `exported_profile_type`, because PromQL shows the stored label `profile_type` under that name.
    fn is_shadowed(self, name: &str) -> bool {
        match name.strip_prefix(EXPORTED) {
            Some(PROFILE_TYPE) => true,
            Some(FUNCTION) => self.has_function(),
            _ => false,
        }
    }

    /// Converts a stored label set to its exposed form.
    pub(crate) fn exposed_labels(self, stored: &Labels) -> Labels {
        let mut builder = LabelsBuilder::default();
        for label in stored {
            if let Some(name) = self.exposed_name(&label.name) {
                builder.set(&name, &label.value);
            }
        }
        builder.build()
    }
}

/// One metric that a selector matches, with the matchers translated to stored label names.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SelectedMetric {
    pub(crate) metric: Metric,
    pub(crate) selector: Selector,
    /// The matchers on the function name. For metrics with one series per function, they include at least one `=` or `=~` matcher. That
    /// prevents a query from reading all functions.
    pub(crate) function: Vec<Matcher>,
}

/// Returns the metrics that the matchers select. Some metrics have one series per function. They are included only if a `=` or `=~` matcher
/// on the label `function` says which functions to read.
///
/// Fails if the matchers select only such metrics and have no such matcher.
pub(crate) fn select(matchers: &[Matcher]) -> Result<Vec<SelectedMetric>, StatusError> {
    let of = |name: &str| matchers.iter().filter(move |matcher| matcher.name() == name).collect::<Vec<_>>();
    let names = of(label_name::NAME);
    let named = |metric: &Metric| names.iter().all(|matcher| matcher.matches_value(metric.name()));
    let says_which = of(FUNCTION)
        .iter()
        .any(|matcher| matches!(matcher.op(), MatchOp::Equal | MatchOp::Matches) && !matcher.matches_value(""));
    let metrics: Vec<Metric> = Metric::ALL.into_iter().filter(named).collect();
    if let Some(metric) = metrics.first().filter(|_| !says_which && metrics.iter().all(|metric| metric.has_function()))
    {
        return Err(promql_execution_error(format!(
            "{} needs a matcher that says which functions to read, such as {{function=\"main.work\"}} or {{function=~\"main\\\\..+\"}}, \
             because there are too many functions to return all of them",
            metric.name()
        )));
    }
    metrics
        .into_iter()
        .filter(|metric| says_which || !metric.has_function())
        .map(|metric| select_metric(matchers, metric))
        .collect()
}

fn select_metric(matchers: &[Matcher], metric: Metric) -> Result<SelectedMetric, StatusError> {
    let mut stored = Vec::new();
    let mut function = Vec::new();
    for matcher in matchers {
        match matcher.name() {
            label_name::NAME => {}
            FUNCTION if metric.has_function() => function.push(matcher.clone()),
            name => stored.push(matcher.with_label_name(metric.stored_name(name))),
        }
    }
    Ok(SelectedMetric { metric, selector: Selector::from_matchers(stored), function })
}

#[cfg(test)]
mod tests {
    use flamelake_promql::parse_selector;

    use super::*;

    fn selected(text: &str) -> Result<Vec<String>, String> {
        let all = select(&parse_selector(text).unwrap()).map_err(|error| error.message)?;
        Ok(all.iter().map(|one| format!("{} {} {}", one.metric.name(), one.selector, one.function.len())).collect())
    }

    #[test]
    fn selectors_are_told_apart_by_metric() {
        assert_eq!(
            selected(r#"flamelake_profile_value{profile_type="a:b:c:d:e",x!="1"}"#).unwrap(),
            [r#"flamelake_profile_value {__profile_type__="a:b:c:d:e",x!="1"} 0"#]
        );
        assert_eq!(
            selected(r#"{function=~"main.+",service_name="s"}"#).unwrap(),
            [
                r#"flamelake_function_self_value {service_name="s"} 1"#,
                r#"flamelake_function_value {service_name="s"} 1"#,
                r#"flamelake_profile_value {function=~"main.+",service_name="s"} 0"#,
            ]
        );
        assert_eq!(selected(r#"{__name__=~"flamelake_.+"}"#).unwrap(), ["flamelake_profile_value {} 0"]);
        assert_eq!(selected("up").unwrap(), Vec::<String>::new());
        for text in [
            "flamelake_function_value",
            r#"flamelake_function_self_value{function!="x"}"#,
            r#"flamelake_function_value{function=~".*"}"#,
        ] {
            assert!(selected(text).unwrap_err().contains("says which functions"), "{text}");
        }
    }

    #[test]
    fn names_that_are_ours_move_those_that_are_stored() {
        let labels = Labels::from_pairs([
            ("__profile_type__", "t"),
            ("__session_id__", "1"),
            ("profile_type", "own"),
            ("exported_profile_type", "hidden"),
            ("function", "f"),
            ("pod", "p"),
        ]);
        assert_eq!(
            Metric::Profile.exposed_labels(&labels).to_string(),
            r#"{exported_profile_type="own", function="f", pod="p", profile_type="t"}"#
        );
        assert_eq!(
            Metric::Function.exposed_labels(&labels).to_string(),
            r#"{exported_function="f", exported_profile_type="own", pod="p", profile_type="t"}"#
        );
        for (shown, stored) in [("profile_type", "__profile_type__"), ("exported_function", "function"), ("pod", "pod")]
        {
            assert_eq!(Metric::Function.stored_name(shown), stored);
        }
        assert_eq!(Metric::Profile.stored_name("exported_function"), "exported_function");
    }
}
