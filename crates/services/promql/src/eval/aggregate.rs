//! Aggregations: groups the series, and reduces each group to one value per step.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_model::{Labels, LabelsBuilder, StatusError, label_name};

use crate::ast::{Aggregate, Aggregator, Expr, Grouping};
use crate::document;
use crate::eval::Evaluator;
use crate::over_time::{max_ignoring_nan, mean, min_ignoring_nan, quantile, sum, variance};
use crate::values::{EvaluationTimes, Series, Vector, VectorBuilder, promql_execution_error};

/// The name and labels that the series of a group share.
type Key = (Option<Arc<str>>, Labels);

/// Evaluates an aggregation. The groups of the result are sorted.
pub(crate) fn aggregate(
    evaluator: &Evaluator<'_>,
    aggregate: &Aggregate,
    steps: EvaluationTimes,
) -> Result<Vector, StatusError> {
    let parameter = aggregate.parameter.as_ref();
    let input = evaluator.vector(&aggregate.expr, steps)?;
    let groups = groups(&input.series, &aggregate.grouping);
    match aggregate.op {
        Aggregator::TopK | Aggregator::BottomK => {
            let counts = evaluator.scalar(require_parameter(parameter)?, steps)?;
            if counts.iter().any(|count| count.is_nan()) {
                return Err(promql_execution_error(format!(
                    "Parameter value is NaN: {} takes a number",
                    aggregate.op.name()
                )));
            }
            select_k(evaluator, &input.series, &groups, &counts, aggregate.op, steps)
        }
        Aggregator::Quantile => {
            let quantiles = evaluator.scalar(require_parameter(parameter)?, steps)?;
            reduce_groups(evaluator, &input.series, &groups, steps, |at, values| quantile(quantiles[at], values))
        }
        Aggregator::CountValues => {
            let Expr::Text(label) = require_parameter(parameter)?.without_parens() else {
                return Err(parameter_error());
            };
            count_values(evaluator, &input.series, &groups, label, steps)
        }
        op => reduce_groups(evaluator, &input.series, &groups, steps, |_, values| reduce(op, values)),
    }
}

fn require_parameter(parameter: Option<&Expr>) -> Result<&Expr, StatusError> {
    parameter.ok_or_else(parameter_error)
}

fn parameter_error() -> StatusError {
    StatusError::internal(
        "internal error: the PromQL evaluator expected a parameter after type checking; please report this",
    )
}

/// Groups the series as the `by` or `without` clause of an aggregation says. Returns the groups sorted by name and labels, each with the
/// indices of its series.
fn groups(series: &[Series], grouping: &Grouping) -> Vec<(Key, Vec<usize>)> {
    let mut groups: HashMap<Key, Vec<usize>> = HashMap::new();
    for (at, series) in series.iter().enumerate() {
        groups.entry(key(series, grouping)).or_default().push(at);
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort();
    groups
}

fn key(series: &Series, grouping: &Grouping) -> Key {
    match grouping {
        Grouping::By(names) => {
            let named = names.iter().any(|name| name == label_name::NAME);
            (series.name.clone().filter(|_| named), series.labels.only(names))
        }
        Grouping::Without(names) => (None, series.labels.without(names)),
    }
}

/// Reduces the values of one group at one step. `values` must not be empty.
fn reduce(op: Aggregator, values: &[f64]) -> f64 {
    let each = || values.iter().copied();
    match op {
        Aggregator::Sum => sum(each()),
        Aggregator::Avg => mean(each(), values.len()),
        Aggregator::Min => each().fold(f64::NAN, min_ignoring_nan),
        Aggregator::Max => each().fold(f64::NAN, max_ignoring_nan),
        Aggregator::Count => values.len() as f64,
        Aggregator::StdVar => variance(each(), values.len()),
        Aggregator::StdDev => variance(each(), values.len()).sqrt(),
        _ => 1.0,
    }
}

fn reduce_groups(
    evaluator: &Evaluator<'_>,
    series: &[Series],
    groups: &[(Key, Vec<usize>)],
    steps: EvaluationTimes,
    reduce: impl Fn(usize, &mut [f64]) -> f64,
) -> Result<Vector, StatusError> {
    let mut result = VectorBuilder::new(steps.count, evaluator.budget);
    let mut values = Vec::new();
    for ((name, labels), members) in groups {
        let index = result.index_of(name.clone(), labels.clone())?;
        let values_at = |at: usize| members.iter().filter_map(move |member| series[*member].values[at]);
        for at in 0..steps.count {
            values.clear();
            values.extend(values_at(at));
            if !values.is_empty() {
                result.set(index, at, reduce(at, &mut values));
            }
        }
        evaluator.budget.check()?;
    }
    Ok(result.finish())
}

/// Evaluates `topk` or `bottomk`: keeps the k largest or smallest series of each group at each evaluation time, with their labels. `counts`
/// has one k per evaluation time.
fn select_k(
    evaluator: &Evaluator<'_>,
    series: &[Series],
    groups: &[(Key, Vec<usize>)],
    counts: &[f64],
    op: Aggregator,
    steps: EvaluationTimes,
) -> Result<Vector, StatusError> {
    let mut result = VectorBuilder::new(steps.count, evaluator.budget);
    let mut ranked: Vec<(usize, f64)> = Vec::new();
    for (_, members) in groups {
        for (at, count) in counts.iter().enumerate() {
            // A count below 1 selects no series. A count that is too large selects all of them.
            let count = *count as usize;
            ranked.clear();
            ranked.extend(members.iter().filter_map(|member| Some((*member, series[*member].values[at]?))));
            ranked.sort_by(|(_, one), (_, other)| {
                let order = if op == Aggregator::TopK { other.total_cmp(one) } else { one.total_cmp(other) };
                one.is_nan().cmp(&other.is_nan()).then(order)
            });
            for (member, value) in ranked.iter().take(count) {
                let index = result.index_of(series[*member].name.clone(), series[*member].labels.clone())?;
                result.set(index, at, *value);
            }
        }
        evaluator.budget.check()?;
    }
    Ok(result.finish())
}

/// Counts how often each value occurs, and writes the value into `label`.
fn count_values(
    evaluator: &Evaluator<'_>,
    series: &[Series],
    groups: &[(Key, Vec<usize>)],
    label: &str,
    steps: EvaluationTimes,
) -> Result<Vector, StatusError> {
    if label.is_empty() || label == label_name::NAME {
        return Err(promql_execution_error(format!("invalid label name {label:?} of count_values")));
    }
    let mut result = VectorBuilder::new(steps.count, evaluator.budget);
    for ((name, labels), members) in groups {
        for member in members {
            for (at, value) in series[*member].values.iter().enumerate() {
                let Some(value) = value else { continue };
                let mut builder = LabelsBuilder::from_labels(labels);
                builder.set(label, &document::PlainDecimalFormatter(*value).to_string());
                let index = result.index_of(name.clone(), builder.build())?;
                result.add(index, at, 1.0);
            }
            evaluator.budget.check()?;
        }
    }
    Ok(result.finish())
}
