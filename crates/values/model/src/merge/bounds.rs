//! How much one answer may hold (promise P5), `docs/operations/memory.md`: one set of bounds for parts and for the whole.
//!
//! A refusal names the bound and what to change, and never which of several counts was looked at first: that depends on the layout.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::StatusError;
use crate::function_index::FUNCTION_PLACES_MAX;
use crate::function_series::FUNCTION_POINTS_MAX;
use crate::heatmap::{DOTS_MAX, count_dots};
use crate::query::PartialResult;
use crate::time_series::{count_exemplars, count_points};

/// Label names, label values or label sets.
const LABELS_MAX: usize = 1_000_000;
/// Points of time series: as many as PromQL may read.
const POINTS_MAX: usize = 5_000_000;
/// Of these kinds an answer may have one for so many bytes of memory: a seventh of the memory is in the largest then.
const BYTES_EACH: u64 = 512;

/// `memory.limit`, once it is known.
static MEMORY_LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);

/// Tells how much memory the process may use: with little, answers may hold less. Called once, at the start.
pub fn set_memory_limit(bytes: u64) {
    MEMORY_LIMIT.store(bytes, Ordering::Relaxed);
}

/// Most that one answer may hold of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Label names, label values or label sets.
    pub labels: usize,
    /// Points of time series.
    pub points: usize,
    /// Profiles that compete to be exemplars. They travel to the root as dots do.
    pub exemplars: usize,
    /// Dots of a heatmap.
    pub dots: usize,
    /// Points of functions over time.
    pub function_points: usize,
    /// Pairs of function and service.
    pub function_places: usize,
}

impl Bounds {
    /// Those of this process.
    pub fn of_process() -> Self {
        Self::of_memory(MEMORY_LIMIT.load(Ordering::Relaxed))
    }

    /// Those of a process that may use so many bytes. Functions stay as they are: their bounds are a few dozen megabytes.
    pub fn of_memory(limit: u64) -> Self {
        let fitting = usize::try_from(limit / BYTES_EACH).unwrap_or(usize::MAX);
        Self {
            labels: LABELS_MAX.min(fitting),
            points: POINTS_MAX.min(fitting),
            exemplars: DOTS_MAX.min(fitting),
            dots: DOTS_MAX.min(fitting),
            function_points: FUNCTION_POINTS_MAX,
            function_places: FUNCTION_PLACES_MAX,
        }
    }

    /// Judges what may be a part of an answer. `resource_exhausted` if no whole with this part can pass.
    pub fn check_part(&self, result: &PartialResult) -> Result<(), StatusError> {
        match result {
            PartialResult::Strings(all) => self.check_labels(all.len()),
            PartialResult::LabelSets(all) => self.check_labels(all.len()),
            PartialResult::TimeSeries(all) => {
                self.check_points(count_points(all))?;
                self.check_exemplars(count_exemplars(all))
            }
            PartialResult::FunctionSeries(all) => self.check_function_points(all.count_points()),
            PartialResult::Heatmap(all) => self.check_dots(count_dots(all)),
            // Other parts may have names that come before these and leave no room for them.
            PartialResult::Functions(_) => Ok(()),
            // No larger than the symbols that their sources hold in memory anyway.
            PartialResult::Tree(_) | PartialResult::Pprof(_) => Ok(()),
            PartialResult::TimeSpan(_) => Ok(()),
        }
    }

    /// Judges a whole answer.
    pub fn check_whole(&self, result: &PartialResult) -> Result<(), StatusError> {
        match result {
            PartialResult::Functions(all) => self.check_function_places(all.count_places()),
            other => self.check_part(other),
        }
    }

    /// See [`labels`](Self::labels).
    pub fn check_labels(&self, count: usize) -> Result<(), StatusError> {
        let max = self.labels;
        check(count, max, || {
            format!("{max} label names, values or sets: add matchers, shorten the range or ask for fewer label names")
        })
    }

    /// See [`points`](Self::points).
    pub fn check_points(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.points, || self.too_many_points())
    }

    /// See [`exemplars`](Self::exemplars).
    pub fn check_exemplars(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.exemplars, || self.too_many_points())
    }

    /// An answer may have too many of both, and which was counted first must not show.
    fn too_many_points(&self) -> String {
        let Self { points, exemplars, .. } = self;
        format!(
            "{points} points or {exemplars} profiles to choose exemplars from: use a larger step, a shorter range or fewer group-by labels, \
             or ask without exemplars"
        )
    }

    /// See [`dots`](Self::dots).
    pub fn check_dots(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.dots, || format!("{} dots: add matchers or shorten the range", self.dots))
    }

    /// See [`function_points`](Self::function_points).
    pub fn check_function_points(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_points;
        check(count, max, || {
            format!(
                "{max} points of functions: use a larger step, a shorter range, fewer functions or group-by labels, or a narrower selector"
            )
        })
    }

    /// See [`function_places`](Self::function_places). Only of a whole answer.
    fn check_function_places(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_places;
        check(count, max, || {
            format!("{max} functions of services: give more of the name, a smaller limit or a selector of services")
        })
    }
}

fn check(count: usize, max: usize, what: impl FnOnce() -> String) -> Result<(), StatusError> {
    if count <= max {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!("the answer has more than {}", what())))
}
