//! The values that the evaluator works on. Each series has one value per *step* (an evaluation time of the query), so all steps are
//! computed at once.

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_model::{ErrorCode, Labels, StatusError};

/// The fixed memory overhead of a series. It counts as this many values against the query's limit on samples.
const SERIES_COST: usize = 8;
/// Maximum total size of the labels that a query may create.
const LABEL_BYTES_MAX: usize = 256 << 20;

/// The evaluation times `start`, `start + step` and so on, in milliseconds. There is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EvaluationTimes {
    /// The first evaluation time in Unix milliseconds.
    pub start: i64,
    /// The interval between evaluation times in milliseconds; at least 1.
    pub step: i64,
    /// Number of evaluation times.
    pub count: usize,
}

impl EvaluationTimes {
    /// Creates a single evaluation time, as for an instant query. `time_ms` is in Unix milliseconds.
    pub fn single(time_ms: i64) -> Self {
        Self { start: time_ms, step: 1, count: 1 }
    }

    /// Creates evaluation times that are `step_ms` milliseconds apart, from `start_ms` up to and including `end_ms`.
    pub fn new(start_ms: i64, end_ms: i64, step_ms: i64) -> Self {
        let count = usize::try_from((end_ms - start_ms) / step_ms.max(1)).unwrap_or_default() + 1;
        Self { start: start_ms, step: step_ms.max(1), count }
    }

    pub(crate) fn at(&self, index: usize) -> i64 {
        self.start + index as i64 * self.step
    }

    /// Returns the last evaluation time in Unix milliseconds.
    pub fn last_ms(&self) -> i64 {
        self.at(self.count - 1)
    }

    /// Iterates over all evaluation times, in Unix milliseconds.
    pub fn iter(self) -> impl Iterator<Item = i64> {
        (0..self.count).map(move |index| self.at(index))
    }

    /// Moves all evaluation times back by `ms` milliseconds.
    pub(crate) fn shift_back(self, ms: i64) -> Self {
        Self { start: self.start - ms, ..self }
    }
}

/// The result of an expression at all evaluation times of the query.
#[derive(Debug)]
pub(crate) enum Value {
    /// One number per evaluation time.
    Scalar(Vec<f64>),
    Vector(Vector),
    Text(String),
}

/// A series with an optional value for each evaluation time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Series {
    pub(crate) name: Option<Arc<str>>,
    /// All labels except the name.
    pub(crate) labels: Labels,
    pub(crate) values: Vec<Option<f64>>,
}

/// A set of series, with the memory that is reserved for them in the query's budget. Each series has at least one value, and no two have
/// the same name and labels.
#[derive(Debug)]
pub(crate) struct Vector {
    pub(crate) series: Vec<Series>,
    _charge: Reservation,
}

/// A sample: its time in Unix milliseconds and its value.
pub type TimedValue = (i64, f64);

/// A series with its samples, in order of time.
#[derive(Clone, Debug, PartialEq)]
pub struct SeriesWithSamples {
    /// Name of the metric.
    pub name: Option<Arc<str>>,
    /// All labels except the name.
    pub labels: Labels,
    /// The samples in order of time, at most one per millisecond.
    pub points: Arc<[TimedValue]>,
    /// How the evaluator decides which of the points belong to a time window.
    pub layout: PointRepresentation,
}

/// Which points of a [`SeriesWithSamples`] belong to a time window, such as the 5 minutes of `x[5m]`.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum PointRepresentation {
    /// The points are ordinary samples. A time window contains those after its start, up to and including its end.
    #[default]
    Samples,
    /// Like `Samples`, but the storage has filled gaps with zeros. The [`ObservedTimestamps`] says in which time windows the series
    /// counts as existing.
    Filled(ObservedTimestamps),
    /// Each point is already the total of the whole time window that ends at the point's timestamp. The storage may return such points only
    /// if the selector is the argument of `rate`. See [`SelectorUsage::is_rate`](crate::SelectorUsage::is_rate).
    WindowAmounts,
}

/// The timestamps that decide whether a series appears in the result of a time window. They are needed when the storage has filled the gaps
/// of the series with zeros, because the zeros alone must not make it appear.
///
/// The decision depends only on the timestamps inside the window, so instant and range queries give the same result.
#[derive(Clone, Debug, PartialEq)]
pub struct ObservedTimestamps {
    /// The times of the real samples, as opposed to filled-in zeros, in ascending order. The series exists in each window that contains one
    /// of these times.
    pub observed: Arc<[i64]>,
    /// If set, the series also exists in every time window that contains none of these sorted timestamps. The storage sets it to the times
    /// of a process's matching samples, for one default series of that process. A process whose profiles have no matching samples then
    /// shows 0 instead of disappearing.
    pub unless: Option<Arc<[i64]>>,
}

impl ObservedTimestamps {
    /// Whether the series exists in the window `(after_ms, until_ms]`.
    pub fn exists_in_window(&self, after_ms: i64, until_ms: i64) -> bool {
        let any =
            |times: &[i64]| times.get(times.partition_point(|at| *at <= after_ms)).is_some_and(|at| *at <= until_ms);
        any(&self.observed) || self.unless.as_deref().is_some_and(|times| !any(times))
    }
}

impl Vector {
    /// Builds a vector and charges its size to the budget. Series without any value are left out.
    pub(crate) fn new(mut series: Vec<Series>, budget: &Budget) -> Result<Self, StatusError> {
        series.retain(|series| !series.is_empty());
        let values: usize = series.iter().map(|series| series.values.len() + SERIES_COST).sum();
        Ok(Self { _charge: budget.charge(values)?, series })
    }

    /// Builds a vector from the series without their metric names. Series that differed only in name are merged, which fails if two of them
    /// have a value at the same evaluation time.
    pub(crate) fn without_names(series: Vec<Series>, budget: &Budget) -> Result<Self, StatusError> {
        let first = series.first().map(|series| series.name.clone());
        let one_name = series.iter().all(|series| Some(&series.name) == first.as_ref());
        let nameless = series.into_iter().map(|series| Series { name: None, ..series });
        if one_name { Self::new(nameless.collect(), budget) } else { Self::merged(nameless, budget) }
    }

    /// Merges series with the same name and labels. Fails if two of them have a value at the same step.
    pub(crate) fn merged(all: impl IntoIterator<Item = Series>, budget: &Budget) -> Result<Self, StatusError> {
        let mut all = all.into_iter().peekable();
        let count = all.peek().map_or(0, |series| series.values.len());
        let mut builder = VectorBuilder::new(count, budget);
        for series in all {
            let index = builder.index_of(series.name, series.labels)?;
            for (at, value) in series.values.into_iter().enumerate() {
                let Some(value) = value else { continue };
                if builder.set(index, at, value).is_some() {
                    return Err(promql_execution_error(
                        "vector cannot contain metrics with the same labelset: copy the metric name to a label with label_replace(), or aggregate the series",
                    ));
                }
            }
        }
        Ok(builder.finish())
    }
}

/// Builds a vector value by value. Each series is charged to the budget before it is allocated.
#[derive(Debug)]
pub(crate) struct VectorBuilder<'a> {
    count: usize,
    budget: &'a Budget,
    charge: Reservation,
    series: Vec<Series>,
    indices: HashMap<(Option<Arc<str>>, Labels), usize>,
}

impl<'a> VectorBuilder<'a> {
    /// Creates a builder for series with `count` evaluation times.
    pub(crate) fn new(count: usize, budget: &'a Budget) -> Self {
        let charge = Reservation { amount: 0, held: Rc::clone(&budget.held) };
        Self { count, budget, charge, series: Vec::new(), indices: HashMap::new() }
    }

    /// The index of the series with this name and these labels, which is added if it is new.
    pub(crate) fn index_of(&mut self, name: Option<Arc<str>>, labels: Labels) -> Result<usize, StatusError> {
        let next = self.series.len();
        let index = *self.indices.entry((name.clone(), labels.clone())).or_insert(next);
        if index == next {
            self.charge.join(self.budget.charge(self.count + SERIES_COST)?);
            self.series.push(Series { name, labels, values: vec![None; self.count] });
        }
        Ok(index)
    }

    /// Sets the value of the series `index` at the evaluation time with the index `at`. Returns the previous value.
    pub(crate) fn set(&mut self, index: usize, at: usize, value: f64) -> Option<f64> {
        self.series.get_mut(index)?.values.get_mut(at)?.replace(value)
    }

    /// Adds `value` to the series `index` at the evaluation time with the index `at`. A missing value counts as 0.
    pub(crate) fn add(&mut self, index: usize, at: usize, value: f64) {
        if let Some(slot) = self.series.get_mut(index).and_then(|series| series.values.get_mut(at)) {
            *slot = Some(slot.unwrap_or_default() + value);
        }
    }

    /// Returns the series in insertion order, except those that have no value.
    pub(crate) fn finish(mut self) -> Vector {
        self.series.retain(|series| !series.is_empty());
        Vector { series: self.series, _charge: self.charge }
    }
}

impl Series {
    /// Whether the series has no value at any step.
    pub(crate) fn is_empty(&self) -> bool {
        self.values.iter().all(Option::is_none)
    }
}

/// Limits the samples and values that a query holds at one time, and carries its cancellation flag.
#[derive(Debug)]
pub(crate) struct Budget {
    max: usize,
    held: Rc<Cell<usize>>,
    /// The total size of the labels that the query has created.
    written: Cell<usize>,
    stop: Arc<AtomicBool>,
}

/// An amount of memory, counted in values, that is reserved in a query's budget. It is released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    amount: usize,
    held: Rc<Cell<usize>>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.held.set(self.held.get() - self.amount);
    }
}

impl Reservation {
    /// Takes over the memory that `other` has reserved, so that both reservations are released together.
    fn join(&mut self, mut other: Self) {
        self.amount += std::mem::take(&mut other.amount);
    }
}

impl Budget {
    /// Creates a budget of `max` values. `held` is the number of samples that are already loaded. Evaluation ends early once `stop` is set.
    pub(crate) fn new(max: usize, held: usize, stop: Arc<AtomicBool>) -> Self {
        Self { max, held: Rc::new(Cell::new(held)), written: Cell::new(0), stop }
    }

    /// Reserves room for `amount` values, or fails with advice on narrowing the query.
    pub(crate) fn charge(&self, amount: usize) -> Result<Reservation, StatusError> {
        self.check()?;
        check_sample_limit(self.held.get().saturating_add(amount), self.max)?;
        self.held.set(self.held.get() + amount);
        Ok(Reservation { amount, held: Rc::clone(&self.held) })
    }

    /// Counts newly created labels against [`LABEL_BYTES_MAX`].
    pub(crate) fn charge_label_bytes(&self, bytes: usize) -> Result<(), StatusError> {
        self.written.set(self.written.get().saturating_add(bytes));
        if self.written.get() <= LABEL_BYTES_MAX {
            return Ok(());
        }
        Err(StatusError::resource_exhausted(format!(
            "the query creates more than {LABEL_BYTES_MAX} bytes of labels, which is the limit: aggregate before label_replace() or label_join()"
        )))
    }

    /// Fails if the query has been cancelled.
    pub(crate) fn check(&self) -> Result<(), StatusError> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(StatusError::new(
                ErrorCode::Canceled,
                "the query was cancelled, because the client disconnected or the query timed out",
            ));
        }
        Ok(())
    }
}

/// Fails with `resource_exhausted` if `sample_count` exceeds `samples_max`, the value of `querier.promql-samples-max`.
pub fn check_sample_limit(sample_count: usize, samples_max: usize) -> Result<(), StatusError> {
    if sample_count <= samples_max {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!(
        "query processing would load too many samples into memory (the setting querier.promql-samples-max allows {samples_max}). \
         Add label filters, shorten the time range, use a larger step or sum by fewer labels"
    )))
}

/// The error for a well-formed query that cannot be evaluated on this data. Prometheus calls it an execution error.
pub fn promql_execution_error(message: impl Into<String>) -> StatusError {
    StatusError::new(ErrorCode::FailedPrecondition, message)
}
