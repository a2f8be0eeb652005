//! Finds the functions that changed between two sets of profiles. Each side is queried in three stages before the statistical test runs:
//!
//! 1. The total of each function, to find the functions that have any cost.
//! 2. The number of profiles, to choose a step at which each bucket holds one profile, or as few as possible.
//! 3. The time series of those functions at that step.
//!
//! Every bucket lies entirely within the range, so earlier data, such as that from before a deployment, is never included.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_analysis::compare::{CompareOptions, Comparison, compare};
use flamelake_model::StatusError;
use flamelake_model::function_series::{
    FUNCTION_POINTS_MAX, FunctionMatch, FunctionSeries, FunctionSeriesQuery, FunctionValue,
};
use flamelake_model::query::{ExemplarKind, TimeSeriesQuery};

use crate::Querier;
use crate::check::FunctionSeriesInput;
use crate::merge::off_reactor;
use crate::service::{Answer, Caller, merge_set_aside};

/// The maximum number of time buckets per side.
const BUCKETS_MAX: usize = 2_000;
/// Only this number of the costliest functions is tested, so that their points and the totals fit within the limit of one answer.
const FUNCTIONS_MAX: usize = FUNCTION_POINTS_MAX / BUCKETS_MAX - 1;
/// The maximum number of step sizes that are tried in the search for the finest one.
const STEPS_MAX: usize = 8;

/// The queries of one side, with one query per range.
type Side = Vec<FunctionSeriesQuery>;

/// Returns the queries with the given step, and with buckets that lie entirely within their ranges.
fn in_range(side: &[FunctionSeriesQuery], step_ms: i64) -> Side {
    side.iter().map(|query| query.in_range(step_ms)).collect()
}

impl Querier {
    /// Compares the sides before and after. The ranges of a side must not overlap. Data older than the look-back limit is ignored.
    pub(crate) async fn compare(
        &self,
        caller: &Caller,
        sides: [&[FunctionSeriesInput]; 2],
        options: CompareOptions,
    ) -> Result<Answer<Comparison>, StatusError> {
        let (before, after) = self.check(caller, |checker| {
            let checked = |side: &[FunctionSeriesInput]| -> Result<Side, StatusError> {
                side.iter().filter_map(|range| checker.function_series(range).transpose()).collect()
            };
            Ok((checked(sides[0])?, checked(sides[1])?))
        })?;
        let sums = futures::try_join!(self.sum_per_range(caller, &before), self.sum_per_range(caller, &after))?;
        let (names, left_out) = costliest([&sums.0.value, &sums.1.value], options.by, FUNCTIONS_MAX);
        let (before, after) =
            futures::try_join!(self.with_finest_step(caller, &before), self.with_finest_step(caller, &after))?;
        let named = |side: Side| -> Side {
            let functions = FunctionMatch::Names(names.clone());
            side.into_iter().map(|query| FunctionSeriesQuery { functions: functions.clone(), ..query }).collect()
        };
        let (before, after) =
            futures::try_join!(self.query_side(caller, named(before)), self.query_side(caller, named(after)))?;
        let gaps = [sums.0.set_aside, sums.1.set_aside, before.set_aside, after.set_aside];
        let set_aside = gaps.into_iter().reduce(merge_set_aside).unwrap_or_default();
        let value = off_reactor(move || compare(&before.value, &after.value, &options)).await?;
        Ok(Answer { value: Comparison { left_out, ..value }, set_aside })
    }

    /// Queries the ranges one at a time, so that a long side needs no more working memory than a short one.
    async fn query_side(&self, caller: &Caller, side: Side) -> Result<Answer<FunctionSeries>, StatusError> {
        let mut all = Answer::<FunctionSeries>::default();
        for query in side {
            let Answer { value, set_aside } = self.execute_function_series(caller, query).await?;
            all.value.merge(value);
            all.set_aside = merge_set_aside(all.set_aside, set_aside);
            if all.value.count_points() > FUNCTION_POINTS_MAX {
                return Err(StatusError::resource_exhausted(format!(
                    "the comparison has more than {FUNCTION_POINTS_MAX} values: use a shorter range"
                )));
            }
        }
        Ok(all)
    }

    /// Queries every function with a single bucket per range.
    async fn sum_per_range(
        &self,
        caller: &Caller,
        side: &[FunctionSeriesQuery],
    ) -> Result<Answer<FunctionSeries>, StatusError> {
        self.query_side(caller, in_range(side, i64::MAX)).await
    }

    /// Returns the queries with the finest step that gives at most [`BUCKETS_MAX`] non-empty buckets. The search stops early once each
    /// bucket holds a single profile.
    async fn with_finest_step(&self, caller: &Caller, side: &[FunctionSeriesQuery]) -> Result<Side, StatusError> {
        let length = |query: &FunctionSeriesQuery| {
            let range = query.selection.range;
            range.end().0.saturating_sub(range.start().0)
        };
        let total_ms = side.iter().map(length).fold(0, i64::saturating_add);
        // Reserve one bucket per range, because the last bucket of a range may be shorter than the step.
        let buckets_min = BUCKETS_MAX.saturating_sub(side.len()).max(1) as i64;
        let mut best_ms = total_ms / buckets_min + 1;
        let mut tried_ms = best_ms;
        for _ in 0..STEPS_MAX {
            let (mut buckets, mut profiles) = (0, 0);
            for query in in_range(side, tried_ms) {
                let (more_buckets, more_profiles) = self.count_buckets(caller, &query).await?;
                (buckets, profiles) = (buckets + more_buckets, profiles + more_profiles);
            }
            if buckets > BUCKETS_MAX {
                break;
            }
            best_ms = tried_ms;
            let finer = (BUCKETS_MAX / (buckets + 1)) as i64;
            if best_ms == 1 || finer < 2 || profiles <= buckets as u64 {
                break;
            }
            tried_ms = (best_ms / finer).max(1);
        }
        Ok(in_range(side, best_ms))
    }

    /// Returns the number of non-empty buckets and the number of profiles.
    async fn count_buckets(&self, caller: &Caller, query: &FunctionSeriesQuery) -> Result<(usize, u64), StatusError> {
        let series_query = TimeSeriesQuery {
            selection: query.selection.clone(),
            filter: query.filter.clone(),
            group_by: Vec::new(),
            step_ms: query.step_ms,
            exemplars: ExemplarKind::None,
        };
        let series = self.time_series(caller, series_query).await?.value;
        let points = || series.iter().flat_map(|series| &series.points);
        Ok((points().count(), points().map(|point| point.profiles).sum()))
    }
}

/// Returns the `max` functions with the highest share on either side, and the number of functions that were left out.
fn costliest(sides: [&FunctionSeries; 2], by: FunctionValue, max: usize) -> (BTreeSet<String>, usize) {
    let mut shares: BTreeMap<&str, f64> = BTreeMap::new();
    for side in sides {
        let total: f64 = side.totals.iter().flat_map(|totals| &totals.points).map(|point| point.value as f64).sum();
        for series in &side.functions {
            let value: f64 = series.points.iter().map(|point| by.of(point) as f64).sum();
            if value > 0.0 && total > 0.0 {
                let share = shares.entry(&series.function).or_default();
                *share = share.max(value / total);
            }
        }
    }
    let mut ranked: Vec<(&str, f64)> = shares.into_iter().collect();
    // The sort is stable, so ties stay ordered by name.
    ranked.sort_by(|(_, left), (_, right)| right.total_cmp(left));
    let left_out = ranked.len().saturating_sub(max);
    (ranked.into_iter().take(max).map(|(name, _)| name.to_owned()).collect(), left_out)
}
