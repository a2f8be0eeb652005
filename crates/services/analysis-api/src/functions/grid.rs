//! Evenly spaced timestamps, for responses that have a value at every step.

use flamelake_model::{StatusError, TimestampMs};
use flamelake_query_model::query::FunctionSeriesQuery;

/// The maximum number of timestamps in one time series of a response.
const POINTS_MAX: i128 = 11_000;
/// The maximum number of values in one response, counted as series times points. The self cost and the total cost of a point together count
/// as one value.
const VALUES_MAX: usize = 2_000_000;

/// The evenly spaced timestamps of a time series response: `start`, `start + step`, and so on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grid {
    start: i64,
    step_ms: i64,
    points: usize,
}

impl Grid {
    /// Builds the grid of a query. Fails with `resource_exhausted` if it has too many points.
    pub(crate) fn for_query(query: &FunctionSeriesQuery) -> Result<Self, StatusError> {
        let start = query.selection.range.start().0;
        let step_ms = query.kind.step_ms.max(1);
        let points = (i128::from(query.last_point_time().0) - i128::from(start)) / i128::from(step_ms) + 1;
        check_points(points)?;
        Ok(Self { start, step_ms, points: points as usize })
    }

    /// Fails with `resource_exhausted` if `rows` series on this grid would have too many values.
    pub(crate) fn check(&self, rows: usize) -> Result<(), StatusError> {
        check_values(rows, "functions", self.points)
    }

    /// Returns the timestamp of each point, in Unix milliseconds.
    pub(crate) fn timestamps(&self) -> Vec<i64> {
        (0..self.points as i64).map(|at| self.start + at * self.step_ms).collect()
    }

    /// Returns one value for each timestamp of the grid, taken from `points`. Timestamps without a point get 0, and points outside the grid
    /// are dropped.
    pub(crate) fn dense(&self, points: impl Iterator<Item = (TimestampMs, i64)>) -> Vec<i64> {
        let mut values = vec![0_i64; self.points];
        for (at, value) in points {
            let place = at.0.checked_sub(self.start).map(|after| after / self.step_ms);
            if let Some(slot) = place.and_then(|place| values.get_mut(usize::try_from(place).ok()?)) {
                *slot = slot.wrapping_add(value);
            }
        }
        values
    }
}

/// Fails with `resource_exhausted` if a response would have too many points in time.
pub(crate) fn check_points(points: i128) -> Result<(), StatusError> {
    if points <= POINTS_MAX {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!(
        "the time range has {points} steps, but at most {POINTS_MAX} are allowed: use a larger step or a shorter range"
    )))
}

/// Fails with `resource_exhausted` if `count` series of `points` points each would exceed the limit on values. `rows` is the plural noun
/// for the error message, such as "functions".
pub(crate) fn check_values(count: usize, rows: &str, points: usize) -> Result<(), StatusError> {
    if count.saturating_mul(points) <= VALUES_MAX {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!(
        "the response is too large: {count} {rows} with {points} points each exceed the limit of {VALUES_MAX} values; use a larger step, a smaller limit or a shorter range"
    )))
}

#[cfg(test)]
mod tests {
    use flamelake_model::TimeRange;
    use flamelake_model::function_selector::FunctionSelector;
    use flamelake_model::selector::Selector;
    use flamelake_query_model::query::{SampleFilter, Selection, kind};

    use super::*;

    fn grid(start: i64, end: i64, step_ms: i64) -> Result<Grid, StatusError> {
        let range = TimeRange::new(TimestampMs(start), TimestampMs(end)).unwrap();
        Grid::for_query(&FunctionSeriesQuery {
            selection: Selection { profile_type: None, selector: Selector::all(), range },
            filter: SampleFilter::default(),
            kind: kind::FunctionSeries { functions: FunctionSelector::All, group_by: Vec::new(), step_ms },
        })
    }

    #[test]
    fn values_lie_on_their_points() {
        let grid = grid(100, 135, 10).unwrap();
        assert_eq!(grid.timestamps(), [100, 110, 120, 130]);
        let points = [(90, 1), (100, 2), (130, 4), (130, 8), (140, 16)];
        let points = points.map(|(at, value)| (TimestampMs(at), value));
        assert_eq!(grid.dense(points.into_iter()), [2, 0, 0, 12]);
    }

    #[test]
    fn grids_are_bounded() {
        assert!(grid(1, 11_000, 1).is_ok());
        assert!(grid(1, 11_001, 1).is_err());
        assert!(grid(i64::MIN, i64::MAX, 1).is_err());
        assert_eq!(grid(i64::MIN, i64::MAX, i64::MAX).unwrap().timestamps().len(), 3);
        let day = grid(1, 10_000, 1).unwrap();
        assert!(day.check(200).is_ok() && day.check(201).is_err());
    }
}
