//! Runs a parsed query: plans it, loads the samples, evaluates them and converts the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_model::{Labels, StatusError};
use flamelake_runtime::boxed;

use crate::ast::{DurationMsDisplay, Expr, ParsedPromqlQuery};
use crate::document::{PrometheusResponseData, QueryResult};
use crate::eval::{Evaluator, SamplePart};
use crate::kind::Kind;
use crate::plan::{Plan, PlanOptions};
use crate::source::{SeriesSource, load_all};
use crate::values::{Budget, EvaluationTimes, Series, Value};

/// A query and how to evaluate it.
#[derive(Clone, Debug)]
pub struct PromqlEvaluationRequest {
    /// The expression.
    pub query: ParsedPromqlQuery,
    /// The time steps to evaluate.
    pub steps: EvaluationTimes,
    /// True for an instant query, which returns one value per series.
    pub instant: bool,
    /// Maximum age of the sample that an instant selector returns. Default: [`DEFAULT_LOOKBACK_MS`](crate::DEFAULT_LOOKBACK_MS).
    pub lookback_ms: i64,
    /// Maximum number of samples and computed values in memory at a time.
    pub samples_max: usize,
    /// Maximum length of a `[range]` in milliseconds. 0 = no limit.
    pub range_ms_max: i64,
    /// Whether the storage may add up samples before it returns them, where the query would add them up anyway. This changes only
    /// floating-point rounding.
    pub push_down: bool,
}

/// Cancels the evaluation when the caller's future is dropped.
#[derive(Default)]
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// One element of an instant vector.
#[derive(Clone, Debug, PartialEq)]
pub struct InstantSample {
    /// Name of the metric. Computed elements have no name.
    pub name: Option<Arc<str>>,
    /// All labels except the name.
    pub labels: Labels,
    /// The value.
    pub value: f64,
    /// Time of the sample in Unix milliseconds. Computed elements have no time.
    pub time_ms: Option<i64>,
}

/// Evaluates a query and writes the result in the format of Prometheus' HTTP API, with at most `series_max` series.
#[boxed]
pub async fn evaluate_to_json(
    source: &dyn SeriesSource,
    request: PromqlEvaluationRequest,
    series_max: usize,
) -> Result<PrometheusResponseData, StatusError> {
    execute(source, request, move |evaluated| evaluated.document(series_max)).await
}

/// Evaluates an instant query and returns the elements of its result.
#[boxed]
pub async fn evaluate_instant_query(
    source: &dyn SeriesSource,
    request: PromqlEvaluationRequest,
) -> Result<Vec<InstantSample>, StatusError> {
    let kind = request.query.root.kind();
    if kind != Kind::Vector {
        return Err(StatusError::invalid_argument(format!(
            "expected type instant vector, got {}: the expression must return one value per series. If it ends in a range such as [5m], remove the range",
            kind.name()
        )));
    }
    execute_with(source, request, samples_of).await
}

/// Evaluates an instant query. If the query is a plain selector, each element keeps the time of its sample.
fn samples_of(
    evaluator: &Evaluator<'_>,
    query: &ParsedPromqlQuery,
    steps: EvaluationTimes,
) -> Result<Vec<InstantSample>, StatusError> {
    let vector = evaluator.vector(&query.root, steps)?;
    let times = match query.root.without_parens() {
        Expr::Instant(selector) => Some(evaluator.newest(selector, steps, SamplePart::Time)?),
        _ => None,
    };
    let sample = |(at, series): (usize, &Series)| {
        let value = series.values.first().copied().flatten()?;
        let time = times.as_ref().and_then(|times| times.series.get(at)?.values.first().copied().flatten());
        let time_ms = time.map(|seconds| (seconds * 1000.0).round() as i64);
        Some(InstantSample { name: series.name.clone(), labels: series.labels.clone(), value, time_ms })
    };
    Ok(vector.series.iter().enumerate().filter_map(sample).collect())
}

/// Loads the samples, then evaluates the query and passes the result to `finish` on a blocking thread.
pub(crate) async fn execute<T: Send + 'static>(
    source: &dyn SeriesSource,
    question: PromqlEvaluationRequest,
    finish: impl FnOnce(QueryResult) -> T + Send + 'static,
) -> Result<T, StatusError> {
    let instant = question.instant;
    execute_with(source, question, move |evaluator, query, steps| {
        evaluate(evaluator, &query.root, steps, instant).map(finish)
    })
    .await
}

/// Plans the query and loads its samples, then runs `work` on a blocking thread.
async fn execute_with<T: Send + 'static>(
    source: &dyn SeriesSource,
    question: PromqlEvaluationRequest,
    work: impl FnOnce(&Evaluator<'_>, &ParsedPromqlQuery, EvaluationTimes) -> Result<T, StatusError> + Send + 'static,
) -> Result<T, StatusError> {
    let PromqlEvaluationRequest { query, steps, instant, lookback_ms, samples_max, range_ms_max, push_down } = question;
    check_kind(&query.root, instant)?;
    let scope = PlanOptions { steps, lookback_ms, push_down };
    let plan = Plan::new(&query, scope)?;
    check_ranges(&plan, range_ms_max)?;
    let (data, samples) = load_all(source, &plan, samples_max).await?;
    let guard = StopOnDrop::default();
    let stop = Arc::clone(&guard.0);
    let evaluated = flamelake_runtime::spawn_blocking(move || {
        let budget = Budget::new(samples_max, samples, stop);
        let evaluator = Evaluator { plan: &plan, data: &data, budget: &budget };
        work(&evaluator, &query, steps)
    });
    let value = evaluated
        .await
        .map_err(|error| StatusError::internal(format!("the PromQL evaluation stopped unexpectedly: {error}")))??;
    drop(guard);
    Ok(value)
}

fn check_kind(root: &Expr, instant: bool) -> Result<(), StatusError> {
    let kind = root.kind();
    if instant || matches!(kind, Kind::Scalar | Kind::Vector) {
        return Ok(());
    }
    Err(StatusError::invalid_argument(format!(
        "invalid expression type {:?} for range query, must be Scalar or instant Vector",
        kind.name()
    )))
}

/// Applies the limit on query length to windows and subqueries too, because a long `[range]` would otherwise bypass it.
fn check_ranges(plan: &Plan, range_ms_max: i64) -> Result<(), StatusError> {
    let windows = plan.selectors.iter().map(|selector| selector.window_ms);
    let subqueries = plan.subqueries.iter().map(|subquery| subquery.range_ms);
    let longest = windows.chain(subqueries).max().unwrap_or_default();
    if range_ms_max == 0 || longest <= range_ms_max {
        return Ok(());
    }
    Err(StatusError::invalid_argument(format!(
        "the query has a range of {} in square brackets, but the limit `max_query_length` allows at most {}. Shorten that range",
        DurationMsDisplay(longest),
        DurationMsDisplay(range_ms_max)
    )))
}

fn evaluate(
    evaluator: &Evaluator<'_>,
    root: &Expr,
    steps: EvaluationTimes,
    instant: bool,
) -> Result<QueryResult, StatusError> {
    if root.kind() == Kind::Range {
        return evaluator.windows(root).map(|windows| QueryResult::Samples(windows.last()));
    }
    let at = steps.start;
    Ok(match evaluator.evaluate(root, steps)? {
        Value::Scalar(values) if instant => QueryResult::Scalar(at, values.first().copied().unwrap_or(f64::NAN)),
        Value::Scalar(values) => QueryResult::Numbers(steps, values),
        Value::Text(text) => QueryResult::Text(at, text),
        Value::Vector(vector) if instant => QueryResult::Vector(at, vector),
        Value::Vector(mut vector) => {
            vector.series.sort_by(|one, other| (&one.name, &one.labels).cmp(&(&other.name, &other.labels)));
            QueryResult::Matrix(steps, vector)
        }
    })
}
