//! Which functions changed between two sets of profiles: three questions a side, and the test over their answers.
//!
//! First which functions cost something at all; then how many profiles there are, which gives a step so fine that a bucket holds one of
//! them or as few as may be; then these functions over time. Buckets lie whole in the range: what was before it, say before a deployment,
//! is in none.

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
use crate::service::{Answer, Caller, joined};

/// Most buckets of a side.
const BUCKETS_MAX: usize = 2_000;
/// Functions that are tested, the costliest: their points and the totals are within the bound of one answer.
const FUNCTIONS_MAX: usize = FUNCTION_POINTS_MAX / BUCKETS_MAX - 1;
/// Steps that are tried on the way to the right one.
const STEPS_MAX: usize = 8;

/// The questions of a side, one for each of its ranges.
type Side = Vec<FunctionSeriesQuery>;

/// With buckets of this step, each whole in its range.
fn in_range(side: &[FunctionSeriesQuery], step_ms: i64) -> Side {
    side.iter().map(|query| query.in_range(step_ms)).collect()
}

impl Querier {
    /// Compares two sides, before and after, each over ranges that do not overlap. What lies before the look-back counts nowhere.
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
        let wholes = futures::try_join!(self.sums_of(caller, &before), self.sums_of(caller, &after))?;
        let (names, left_out) = costliest([&wholes.0.value, &wholes.1.value], options.by, FUNCTIONS_MAX);
        let (before, after) = futures::try_join!(self.stepped(caller, &before), self.stepped(caller, &after))?;
        let named = |side: Side| -> Side {
            let functions = FunctionMatch::Names(names.clone());
            side.into_iter().map(|query| FunctionSeriesQuery { functions: functions.clone(), ..query }).collect()
        };
        let (before, after) =
            futures::try_join!(self.functions_of(caller, named(before)), self.functions_of(caller, named(after)))?;
        let gaps = [wholes.0.set_aside, wholes.1.set_aside, before.set_aside, after.set_aside];
        let set_aside = gaps.into_iter().reduce(joined).unwrap_or_default();
        let value = off_reactor(move || compare(&before.value, &after.value, &options)).await?;
        Ok(Answer { value: Comparison { left_out, ..value }, set_aside })
    }

    /// One range after the other, so that a long side needs no more memory for its work than a short one.
    async fn functions_of(&self, caller: &Caller, side: Side) -> Result<Answer<FunctionSeries>, StatusError> {
        let mut all = Answer::<FunctionSeries>::default();
        for query in side {
            let Answer { value, set_aside } = self.ask_functions(caller, query).await?;
            all.value.merge(value);
            all.set_aside = joined(all.set_aside, set_aside);
            if all.value.count_points() > FUNCTION_POINTS_MAX {
                return Err(StatusError::resource_exhausted(format!(
                    "the comparison has more than {FUNCTION_POINTS_MAX} values: use a shorter range"
                )));
            }
        }
        Ok(all)
    }

    /// Every function with one value for each range.
    async fn sums_of(
        &self,
        caller: &Caller,
        side: &[FunctionSeriesQuery],
    ) -> Result<Answer<FunctionSeries>, StatusError> {
        self.functions_of(caller, in_range(side, i64::MAX)).await
    }

    /// The questions with the finest step that has at most [`BUCKETS_MAX`] buckets, or one so fine that each holds one profile.
    async fn stepped(&self, caller: &Caller, side: &[FunctionSeriesQuery]) -> Result<Side, StatusError> {
        let length = |query: &FunctionSeriesQuery| {
            let range = query.selection.range;
            range.end().0.saturating_sub(range.start().0)
        };
        let whole = side.iter().map(length).fold(0, i64::saturating_add);
        // The last bucket of each range may be a short one.
        let buckets_min = BUCKETS_MAX.saturating_sub(side.len()).max(1) as i64;
        let mut best_ms = whole / buckets_min + 1;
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

    /// Buckets with profiles, and profiles.
    async fn count_buckets(&self, caller: &Caller, query: &FunctionSeriesQuery) -> Result<(usize, u64), StatusError> {
        let question = TimeSeriesQuery {
            selection: query.selection.clone(),
            filter: query.filter.clone(),
            group_by: Vec::new(),
            step_ms: query.step_ms,
            exemplars: ExemplarKind::None,
        };
        let series = self.time_series(caller, question).await?.value;
        let points = || series.iter().flat_map(|series| &series.points);
        Ok((points().count(), points().map(|point| point.profiles).sum()))
    }
}

/// Names of the functions with the highest share on either side, and how many are left out.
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
    // Ties stay in order of names.
    ranked.sort_by(|(_, left), (_, right)| right.total_cmp(left));
    let left_out = ranked.len().saturating_sub(max);
    (ranked.into_iter().take(max).map(|(name, _)| name.to_owned()).collect(), left_out)
}
