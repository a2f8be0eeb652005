//! Evaluates function calls.

use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{Labels, LabelsBuilder, StatusError, label_name};
use flamelake_tenant_rules::relabel::{RelabelConfig, RelabelRules};

use crate::ast::{Call, Expr};
use crate::calendar;
use crate::eval::{Evaluator, SamplePart};
use crate::functions::Body;
use crate::values::{EvaluationTimes, Series, Value, Vector, promql_execution_error};

/// Maximum length of the replacement in `label_replace`. It limits how much one call can enlarge a label value. `SOURCES_MAX` does the same
/// for `label_join`, by limiting its number of source labels.
const REPLACEMENT_BYTES_MAX: usize = 1024;
const SOURCES_MAX: usize = 64;

/// Evaluates a call. The parser has already checked the number and types of its arguments.
pub(crate) fn call(evaluator: &Evaluator<'_>, call: &Call, steps: EvaluationTimes) -> Result<Value, StatusError> {
    let argument = |at: usize| {
        call.arguments.get(at).ok_or_else(|| {
            StatusError::internal(
                "internal error: the PromQL evaluator expected an argument after type checking; please report this",
            )
        })
    };
    let vector = || evaluator.vector(argument(0)?, steps);
    let scalar = |at: usize| evaluator.scalar(argument(at)?, steps);
    let text = |at: usize| match argument(at)?.without_parens() {
        Expr::Text(text) => Ok(text.as_str()),
        _ => Err(StatusError::internal(
            "internal error: the PromQL evaluator expected a string after type checking; please report this",
        )),
    };
    let vector = match call.function.body {
        Body::Math(function) => evaluator.map(vector()?, function)?,
        Body::Calendar(part) => {
            let seconds = if call.arguments.is_empty() { now(evaluator, steps)? } else { vector()? };
            evaluator.map(seconds, |value| calendar::date(value).map_or(f64::NAN, |date| f64::from(part(date))))?
        }
        Body::OverTime(what) => evaluator.windows(argument(0)?)?.over_time(what, steps, evaluator.budget)?,
        Body::Trend(trend) => {
            let ahead = if call.arguments.len() > 1 { scalar(1)? } else { Vec::new() };
            trend.evaluate(&evaluator.windows(argument(0)?)?, &ahead, steps, evaluator.budget)?
        }
        Body::QuantileOverTime => evaluator.windows(argument(1)?)?.quantile(&scalar(0)?, steps, evaluator.budget)?,
        Body::AbsentOverTime => {
            let any = evaluator.windows(argument(0)?)?.any(steps, evaluator.budget)?;
            absent(evaluator, argument(0)?, any)?
        }
        Body::Absent => {
            let series = vector()?.series;
            let any = (0..steps.count).map(|at| series.iter().any(|series| series.values[at].is_some())).collect();
            absent(evaluator, argument(0)?, any)?
        }
        Body::Clamp => {
            let least = scalar(1)?;
            let most = scalar(2)?;
            let clamp =
                |at: usize, value: f64| (least[at] <= most[at]).then(|| maximum(minimum(value, most[at]), least[at]));
            evaluator.map_with_step(vector()?, |at, value| {
                if least[at].is_nan() || most[at].is_nan() { Some(f64::NAN) } else { clamp(at, value) }
            })?
        }
        Body::ClampMax => {
            let most = scalar(1)?;
            evaluator.map_with_step(vector()?, |at, value| Some(minimum(value, most[at])))?
        }
        Body::ClampMin => {
            let least = scalar(1)?;
            evaluator.map_with_step(vector()?, |at, value| Some(maximum(value, least[at])))?
        }
        Body::Round => {
            let to = if call.arguments.len() > 1 { scalar(1)? } else { vec![1.0; steps.count] };
            // To round to a multiple of 0.1, multiply by 10 instead of dividing by 0.1. Such a fraction has no exact floating-point value,
            // but its inverse often has.
            evaluator
                .map_with_step(vector()?, |at, value| Some((value * (1.0 / to[at]) + 0.5).floor() / (1.0 / to[at])))?
        }
        Body::ToVector => single_series(evaluator, scalar(0)?)?,
        Body::Timestamp => match argument(0)?.without_parens() {
            Expr::Instant(selector) => {
                let times = evaluator.newest(selector, steps, SamplePart::Time)?;
                Vector::without_names(times.series, evaluator.budget)?
            }
            _ => evaluator.map_with_step(vector()?, |at, _| Some(steps.at(at) as f64 / 1000.0))?,
        },
        Body::Sort => sort(evaluator, vector()?, false)?,
        Body::SortDescending => sort(evaluator, vector()?, true)?,
        Body::LabelReplace => label_replace(evaluator, vector()?, [text(1)?, text(2)?, text(3)?, text(4)?])?,
        Body::LabelJoin => {
            let sources = (3..call.arguments.len()).map(text).collect::<Result<Vec<_>, _>>()?;
            label_join(evaluator, vector()?, text(1)?, text(2)?, &sources)?
        }
        Body::Time => return Ok(Value::Scalar(steps.iter().map(|at| at as f64 / 1000.0).collect())),
        Body::Pi => return Ok(Value::Scalar(vec![std::f64::consts::PI; steps.count])),
        Body::ToScalar => return Ok(Value::Scalar(to_scalar(&vector()?, steps))),
    };
    Ok(Value::Vector(vector))
}

/// The smaller value, or NaN if either is NaN.
fn minimum(one: f64, other: f64) -> f64 {
    if one.is_nan() || other.is_nan() { f64::NAN } else { one.min(other) }
}

/// The larger value, or NaN if either is NaN.
fn maximum(one: f64, other: f64) -> f64 {
    if one.is_nan() || other.is_nan() { f64::NAN } else { one.max(other) }
}

/// A vector with a single series that has no labels.
fn single_series(evaluator: &Evaluator<'_>, values: Vec<f64>) -> Result<Vector, StatusError> {
    let values = values.into_iter().map(Some).collect();
    Vector::new(vec![Series { name: None, labels: Labels::default(), values }], evaluator.budget)
}

fn now(evaluator: &Evaluator<'_>, steps: EvaluationTimes) -> Result<Vector, StatusError> {
    single_series(evaluator, steps.iter().map(|at| at as f64 / 1000.0).collect())
}

/// Evaluates `scalar(vector)`. At each evaluation time, the result is the value of the only series that has one. It is NaN if no series or
/// several series have a value.
fn to_scalar(vector: &Vector, steps: EvaluationTimes) -> Vec<f64> {
    let at = |at: usize| {
        let mut present = vector.series.iter().filter_map(|series| series.values[at]);
        match (present.next(), present.next()) {
            (Some(value), None) => value,
            _ => f64::NAN,
        }
    };
    (0..steps.count).map(at).collect()
}

/// Evaluates `absent`: returns 1 at each evaluation time for which `present` is false. The result has the labels from the selector's
/// equality matchers.
fn absent(evaluator: &Evaluator<'_>, expr: &Expr, present: Vec<bool>) -> Result<Vector, StatusError> {
    let labels = match expr.without_parens() {
        Expr::Instant(selector) | Expr::Range(selector, _) => labels_of(&selector.matchers),
        _ => Labels::default(),
    };
    let values: Vec<Option<f64>> = present.into_iter().map(|present| (!present).then_some(1.0)).collect();
    let series = Series { name: None, labels, values };
    Vector::new(vec![series], evaluator.budget)
}

/// Returns the labels for the result of `absent`. A label is included if it has exactly one matcher and that matcher uses `=`. For example,
/// `x{a="1", b=~"2"}` gives `{a="1"}`.
fn labels_of(matchers: &[Matcher]) -> Labels {
    let named = |name: &str| matchers.iter().filter(move |matcher| matcher.name() == name).count();
    let alone = matchers.iter().filter(|matcher| {
        matcher.op() == MatchOp::Equal && matcher.name() != label_name::NAME && named(matcher.name()) == 1
    });
    Labels::from_pairs(alone.map(|matcher| (matcher.name(), matcher.value())))
}

/// Sorts the series by their value at the first evaluation time. That is enough, because only the result of an instant query has an order.
/// NaN sorts last.
fn sort(evaluator: &Evaluator<'_>, vector: Vector, descending: bool) -> Result<Vector, StatusError> {
    let Vector { mut series, .. } = vector;
    let key = |series: &Series| series.values.first().copied().flatten().unwrap_or(f64::NAN);
    series.sort_by(|one, other| {
        let one = key(one);
        let other = key(other);
        let order = if descending { other.total_cmp(&one) } else { one.total_cmp(&other) };
        one.is_nan().cmp(&other.is_nan()).then(order)
    });
    Vector::new(series, evaluator.budget)
}

/// Evaluates `label_replace`. It is implemented with a relabelling rule, which has the same regular expression syntax.
fn label_replace(
    evaluator: &Evaluator<'_>,
    vector: Vector,
    [target, replacement, source, regex]: [&str; 4],
) -> Result<Vector, StatusError> {
    if target.is_empty() {
        return Err(promql_execution_error("invalid destination label name in label_replace(): it is empty"));
    }
    if replacement.len() > REPLACEMENT_BYTES_MAX {
        return Err(promql_execution_error(format!(
            "the replacement of label_replace() is longer than {REPLACEMENT_BYTES_MAX} bytes"
        )));
    }
    let rule = RelabelConfig {
        source_labels: vec![source.to_owned()],
        regex: regex.to_owned(),
        // Escape `$`, because a relabelling rule expands capture groups in its target label, but `label_replace` must not.
        target_label: target.replace('$', "$$"),
        replacement: replacement.to_owned(),
        ..RelabelConfig::default()
    };
    let rules = RelabelRules::new([rule]).map_err(|error| {
        promql_execution_error(format!("invalid regular expression in label_replace(): {}", error.reason))
    })?;
    relabel(evaluator, vector, |labels| {
        rules.apply(labels);
    })
}

fn label_join(
    evaluator: &Evaluator<'_>,
    vector: Vector,
    target: &str,
    separator: &str,
    sources: &[&str],
) -> Result<Vector, StatusError> {
    if target.is_empty() || sources.iter().any(|source| source.is_empty()) {
        return Err(promql_execution_error("invalid label name in label_join(): it is empty"));
    }
    if sources.len() > SOURCES_MAX {
        return Err(promql_execution_error(format!("label_join() takes at most {SOURCES_MAX} labels")));
    }
    relabel(evaluator, vector, |labels| {
        let value = |name: &&str| labels.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value).to_owned();
        let joined = sources.iter().map(value).collect::<Vec<_>>().join(separator);
        labels.retain(|(name, _)| name != target);
        labels.push((target.to_owned(), joined));
    })
}

/// Applies `change` to the labels of each series, including its name. An empty value removes a label.
fn relabel(
    evaluator: &Evaluator<'_>,
    vector: Vector,
    change: impl Fn(&mut Vec<(String, String)>),
) -> Result<Vector, StatusError> {
    let relabel_one = |series: Series| {
        let own = series.labels.iter().map(|label| (label.name.to_string(), label.value.to_string()));
        let name = series.name.iter().map(|name| (label_name::NAME.to_owned(), name.to_string()));
        let mut labels: Vec<(String, String)> = own.chain(name).collect();
        change(&mut labels);
        evaluator.budget.charge_label_bytes(labels.iter().map(|(name, value)| name.len() + value.len()).sum())?;
        let mut builder = LabelsBuilder::default();
        for (name, value) in &labels {
            builder.set(name, value);
        }
        let name = builder.remove(label_name::NAME);
        Ok(Series { name, labels: builder.build(), values: series.values })
    };
    let relabelled = vector.series.into_iter().map(relabel_one).collect::<Result<Vec<_>, StatusError>>()?;
    Vector::merged(relabelled, evaluator.budget)
}
