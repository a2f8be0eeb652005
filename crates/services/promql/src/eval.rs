//! Evaluates a validated syntax tree on its samples, for all steps of the query at once. This is CPU-bound, so do not call it on the async
//! threads.

mod aggregate;
mod binary;
mod call;

use flamelake_model::StatusError;

use crate::ast::{Expr, VectorSelector};
use crate::over_time::{Window, Windows};
use crate::plan::Plan;
use crate::values::{Budget, EvaluationTimes, PointRepresentation, Series, SeriesWithSamples, Value, Vector};

/// The samples of each selector of a query, indexed by the selector's id.
#[derive(Debug, Default)]
pub(crate) struct SelectorSamples {
    pub(crate) selectors: Vec<Vec<SeriesWithSamples>>,
}

/// Evaluates expressions by walking the syntax tree.
#[derive(Debug)]
pub(crate) struct Evaluator<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) data: &'a SelectorSamples,
    pub(crate) budget: &'a Budget,
}

/// Which part of a series' newest sample to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SamplePart {
    Value,
    /// The timestamp in seconds.
    Time,
}

impl Evaluator<'_> {
    /// Evaluates an expression that is not a range vector.
    pub(crate) fn evaluate(&self, expr: &Expr, steps: EvaluationTimes) -> Result<Value, StatusError> {
        self.budget.check()?;
        match expr {
            Expr::Number(number) => Ok(Value::Scalar(vec![*number; steps.count])),
            Expr::Text(text) => Ok(Value::Text(text.clone())),
            Expr::Group(inner) => self.evaluate(inner, steps),
            Expr::Instant(selector) => self.newest(selector, steps, SamplePart::Value).map(Value::Vector),
            Expr::Negated(inner) => self.negated(self.evaluate(inner, steps)?),
            Expr::Call(call) => call::call(self, call, steps),
            Expr::Aggregate(aggregate) => aggregate::aggregate(self, aggregate, steps).map(Value::Vector),
            Expr::Binary(binary) => binary::binary(self, binary, steps),
            Expr::Range(..) | Expr::Subquery(_) => Err(StatusError::internal(
                "internal error: a PromQL range vector was evaluated outside a function; please report this",
            )),
        }
    }

    pub(crate) fn vector(&self, expr: &Expr, steps: EvaluationTimes) -> Result<Vector, StatusError> {
        match self.evaluate(expr, steps)? {
            Value::Vector(vector) => Ok(vector),
            _ => Err(StatusError::internal(
                "internal error: the PromQL evaluator expected an instant vector after type checking; please report this",
            )),
        }
    }

    pub(crate) fn scalar(&self, expr: &Expr, steps: EvaluationTimes) -> Result<Vec<f64>, StatusError> {
        match self.evaluate(expr, steps)? {
            Value::Scalar(values) => Ok(values),
            _ => Err(StatusError::internal(
                "internal error: the PromQL evaluator expected a scalar after type checking; please report this",
            )),
        }
    }

    /// Returns the newest sample of each series at each evaluation time, if it is within the lookback window.
    pub(crate) fn newest(
        &self,
        selector: &VectorSelector,
        steps: EvaluationTimes,
        newest: SamplePart,
    ) -> Result<Vector, StatusError> {
        let (Some(plan), Some(data)) = (self.plan.selectors.get(selector.id), self.data.selectors.get(selector.id))
        else {
            return Err(StatusError::internal(
                "internal error: a PromQL selector is missing from the query plan; please report this",
            ));
        };
        let read = |points: &[(i64, f64)]| {
            points.last().map(|(at, value)| match newest {
                SamplePart::Value => *value,
                SamplePart::Time => *at as f64 / 1000.0,
            })
        };
        let mut all = Vec::with_capacity(data.len());
        for series in data {
            self.budget.check()?;
            let mut window = Window::over(series, plan.window_ms);
            let values: Vec<Option<f64>> = if plan.times.count == 1 {
                vec![read(window.at(plan.times.start)); steps.count]
            } else {
                plan.times.iter().map(|at| read(window.at(at))).collect()
            };
            all.push(Series { name: series.name.clone(), labels: series.labels.clone(), values });
        }
        Vector::new(all, self.budget)
    }

    /// Evaluates a range selector or a subquery. Returns its series, and the time windows over which a function will read them.
    pub(crate) fn windows(&self, expr: &Expr) -> Result<Windows, StatusError> {
        match expr.without_parens() {
            Expr::Range(selector, range_ms) => {
                let (Some(plan), Some(data)) =
                    (self.plan.selectors.get(selector.id), self.data.selectors.get(selector.id))
                else {
                    return Err(StatusError::internal(
                        "internal error: a PromQL selector is missing from the query plan; please report this",
                    ));
                };
                Ok(Windows { series: data.clone(), ends: plan.times, range_ms: *range_ms })
            }
            Expr::Subquery(subquery) => {
                let Some(plan) = self.plan.subqueries.get(subquery.id) else {
                    return Err(StatusError::internal(
                        "internal error: a PromQL subquery is missing from the query plan; please report this",
                    ));
                };
                let inner = self.vector(&subquery.expr, plan.inner)?;
                let series = inner.series.iter().map(|series| points(series, plan.inner)).collect();
                Ok(Windows { series, ends: plan.ends, range_ms: subquery.range_ms })
            }
            _ => Err(StatusError::internal(
                "internal error: the PromQL evaluator expected a range vector after type checking; please report this",
            )),
        }
    }

    fn negated(&self, value: Value) -> Result<Value, StatusError> {
        match value {
            Value::Scalar(values) => Ok(Value::Scalar(values.into_iter().map(|value| -value).collect())),
            Value::Vector(vector) => self.map(vector, |value| -value).map(Value::Vector),
            Value::Text(_) => Err(StatusError::internal(
                "internal error: the PromQL evaluator expected a number after type checking; please report this",
            )),
        }
    }

    /// Applies `change` to every value and drops the metric names.
    pub(crate) fn map(&self, vector: Vector, change: impl Fn(f64) -> f64) -> Result<Vector, StatusError> {
        self.map_with_step(vector, |_, value| Some(change(value)))
    }

    /// Applies `change` to every value of the vector, and drops the metric names. `change` gets the index of the evaluation time and the
    /// value. If it returns `None`, the value is removed.
    pub(crate) fn map_with_step(
        &self,
        vector: Vector,
        change: impl Fn(usize, f64) -> Option<f64>,
    ) -> Result<Vector, StatusError> {
        let Vector { mut series, .. } = vector;
        for series in &mut series {
            self.budget.check()?;
            for (at, value) in series.values.iter_mut().enumerate() {
                *value = value.and_then(|value| change(at, value));
            }
        }
        Vector::without_names(series, self.budget)
    }
}

/// Converts a series with one value per evaluation time to a list of timestamped samples.
fn points(series: &Series, steps: EvaluationTimes) -> SeriesWithSamples {
    let points = steps.iter().zip(&series.values).filter_map(|(at, value)| Some((at, (*value)?)));
    SeriesWithSamples {
        name: series.name.clone(),
        labels: series.labels.clone(),
        points: points.collect(),
        layout: PointRepresentation::Samples,
    }
}
