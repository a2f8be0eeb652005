//! Loads the PromQL samples of the metrics that have one series per function. Ingesters and store-gateways apply one matcher on the
//! function name, and the others are applied here.
//!
//! If the query does not need the label `function`, functions with otherwise equal labels are summed into one series.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{LabelsBuilder, StatusError, TimestampMs};
use flamelake_promql::{LabelsToKeep, PointRepresentation, SampleLoadRequest, SeriesWithSamples};
use flamelake_query_frontend::selection::SelfValueOwner;
use flamelake_query_model::function_series::{FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries};
use flamelake_query_model::query::{FunctionSeriesQuery, SampleFilter, Selection, kind};

use super::ProfileSource;
use crate::metrics::{FUNCTION, Metric, SelectedMetric};

impl ProfileSource<'_> {
    /// Loads the series of the selected functions. `names` has the stored and the exposed name of each label to group by.
    pub(super) async fn functions(
        &self,
        selected: &SelectedMetric,
        load: &SampleLoadRequest,
        selection: Selection,
        filter: SampleFilter,
        names: &[(String, String)],
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let first = selection.range.start();
        // Decide which function gets a stack's value as its self value. In goroutine profiles, that is the innermost function outside Go's
        // runtime, as in the function tables of reports. Costs that include callees are still reported for the runtime's functions.
        let owner = match selected.metric {
            Metric::FunctionSelf => SelfValueOwner::OutsideRuntime,
            Metric::Function | Metric::Profile => SelfValueOwner::Innermost,
        };
        let query = FunctionSeriesQuery {
            selection,
            filter,
            kind: kind::FunctionSeries {
                functions: function_match(&selected.function)?,
                group_by: names.iter().map(|(stored, _)| stored.clone()).collect(),
                step_ms: load.bucket_ms,
            },
        };
        let answer = self.api.frontend.read_unweighted_series(&self.request, query, owner).await?;
        Ok(series(selected, &load.labels, names, answer, first))
    }
}

/// Picks one of the matchers on the function name, because ingesters and store-gateways can apply only one. They may therefore return too
/// many functions, and the other matchers are applied afterwards.
fn function_match(matchers: &[Matcher]) -> Result<FunctionSelector, StatusError> {
    let with = |op: MatchOp| matchers.iter().find(|matcher| matcher.op() == op);
    if let Some(matcher) = with(MatchOp::Equal) {
        return Ok(FunctionSelector::Names(BTreeSet::from([matcher.value().to_owned()])));
    }
    match with(MatchOp::Matches) {
        Some(matcher) => FunctionRegex::new(matcher.value()).map(FunctionSelector::Regex),
        None => Ok(FunctionSelector::All),
    }
}

/// Converts the per-function series in `answer` to PromQL series, and adds up those that have equal labels. Points at or before the
/// timestamp `first` are dropped.
fn series(
    selected: &SelectedMetric,
    labels: &LabelsToKeep,
    names: &[(String, String)],
    answer: FunctionSeriesResult,
    first: TimestampMs,
) -> Vec<SeriesWithSamples> {
    let wants_function = match labels {
        LabelsToKeep::All => true,
        LabelsToKeep::Only(names) => names.iter().any(|name| name == FUNCTION),
        LabelsToKeep::AllBut(names) => names.iter().all(|name| name != FUNCTION),
    };
    let metric = selected.metric;
    let value = |point: &FunctionSeriesPoint| if metric == Metric::Function { point.total } else { point.self_value };
    let matching =
        |part: &FunctionTimeSeries| selected.function.iter().all(|matcher| matcher.matches_value(&part.function));
    let mut all: BTreeMap<_, BTreeMap<i64, i64>> = BTreeMap::new();
    for part in answer.functions.into_iter().filter(matching) {
        let mut labels = LabelsBuilder::default();
        for ((_, shown), value) in names.iter().zip(&part.group) {
            labels.set(shown, value.as_deref().unwrap_or_default());
        }
        if wants_function {
            labels.set(FUNCTION, &part.function);
        }
        let sums = all.entry(labels.build()).or_default();
        for point in part.points.iter().filter(|point| point.timestamp > first) {
            let sum = sums.entry(point.timestamp.0).or_default();
            *sum = sum.wrapping_add(value(point));
        }
    }
    all.into_iter()
        .filter(|(_, sums)| !sums.is_empty())
        .map(|(labels, sums)| SeriesWithSamples {
            name: Some(metric.name().into()),
            labels,
            points: sums.into_iter().map(|(at, sum)| (at, sum as f64)).collect(),
            layout: PointRepresentation::Samples,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use flamelake_promql::parse_selector;

    use super::*;
    use crate::metrics::select;

    fn selected(text: &str) -> SelectedMetric {
        select(&parse_selector(text).unwrap()).unwrap().remove(0)
    }

    fn answer() -> FunctionSeriesResult {
        let part = |function: &str, pod: &str, points: &[(i64, i64, i64)]| FunctionTimeSeries {
            group: vec![Some(pod.to_owned()), None],
            function: function.to_owned(),
            points: points
                .iter()
                .map(|&(at, self_value, total)| FunctionSeriesPoint { timestamp: TimestampMs(at), self_value, total })
                .collect(),
        };
        let functions = vec![
            part("main.a", "p", &[(0, 100, 100), (10, 1, 2), (20, 0, 3)]),
            part("main.b", "p", &[(20, 4, 5)]),
            part("main.c", "p", &[(10, 7, 7)]),
        ];
        FunctionSeriesResult { functions, totals: Vec::new() }
    }

    fn check(text: &str, labels: LabelsToKeep, expected: &[(&str, &[(i64, f64)])]) {
        let names = [("pod".to_owned(), "pod".to_owned()), ("x".to_owned(), "x".to_owned())];
        let found = series(&selected(text), &labels, &names, answer(), TimestampMs(0));
        let found: Vec<(String, Vec<(i64, f64)>)> =
            found.iter().map(|series| (series.labels.to_string(), series.points.to_vec())).collect();
        let expected: Vec<(String, Vec<(i64, f64)>)> =
            expected.iter().map(|(labels, points)| ((*labels).to_owned(), points.to_vec())).collect();
        assert_eq!(found, expected, "{text}");
    }

    #[test]
    fn functions_become_series() {
        let text = r#"flamelake_function_value{function=~"main.+",function!="main.c"}"#;
        check(
            text,
            LabelsToKeep::All,
            &[
                (r#"{function="main.a", pod="p"}"#, &[(10, 2.0), (20, 3.0)]),
                (r#"{function="main.b", pod="p"}"#, &[(20, 5.0)]),
            ],
        );
        // Without the label `function`, the functions are summed.
        check(text, LabelsToKeep::Only(vec!["pod".to_owned()]), &[(r#"{pod="p"}"#, &[(10, 2.0), (20, 8.0)])]);
        let own = r#"flamelake_function_self_value{function="main.a"}"#;
        check(own, LabelsToKeep::AllBut(Vec::new()), &[(r#"{function="main.a", pod="p"}"#, &[(10, 1.0), (20, 0.0)])]);
    }

    #[test]
    fn the_narrowest_matcher_goes_to_the_store() {
        let asked = |text: &str| function_match(&selected(text).function).unwrap();
        let one = FunctionSelector::Names(BTreeSet::from(["a".to_owned()]));
        assert_eq!(asked(r#"flamelake_function_value{function=~"a.*",function="a"}"#), one);
        let regex = FunctionSelector::Regex(FunctionRegex::new("a.*").unwrap());
        assert_eq!(asked(r#"flamelake_function_value{function=~"a.*",function!~"ab"}"#), regex);
    }
}
