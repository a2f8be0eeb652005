//! The values of functions over time: the partial results, and how they are merged.
//!
//! For each group of series, function and time bucket, a result holds the function's self value and its total. Only positive sample values
//! count, and sums wrap on overflow. If both sums are 0, the entry is omitted from partial and final results alike. The final result
//! therefore does not depend on how the data was divided.

use std::cmp::Ordering;

use flamelake_model::TimestampMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::sorted::merge_sorted;

/// Maximum number of points in the result of a query for function values over time. The points of individual functions count, and so do the
/// points of the totals over all functions.
pub const FUNCTION_SERIES_POINTS_MAX: usize = 2_000_000;

/// Selects a function's self value (the function alone) or its total (including the functions that it calls).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "FunctionValue")]
pub enum SelfOrTotal {
    /// Samples whose innermost frame is the function.
    #[default]
    #[serde(rename = "self")]
    Own,
    /// Samples whose stack has the function.
    Total,
}

impl SelfOrTotal {
    /// Parses `self` or `total`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "self" => Some(Self::Own),
            "total" => Some(Self::Total),
            _ => None,
        }
    }

    /// Returns the point's self value or its total, whichever this variant selects.
    pub fn value_at(self, point: &FunctionSeriesPoint) -> i64 {
        match self {
            Self::Own => point.self_value,
            Self::Total => point.total,
        }
    }
}

/// The self value and the total of one function in one time bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FunctionSeriesPoint {
    /// The end of the time bucket, inclusive.
    pub timestamp: TimestampMs,
    /// Sum of the samples whose innermost frame is the function.
    pub self_value: i64,
    /// Sum of the samples whose stack contains the function. Recursion counts only once per stack.
    pub total: i64,
}

/// The values over time of one function, for one combination of group-by label values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionTimeSeries {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: Vec<Option<String>>,
    /// The function's name.
    pub function: String,
    /// Points in ascending order, never empty. Buckets without the function have no point.
    pub points: Vec<FunctionSeriesPoint>,
}

/// The sum over all functions in one time bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TotalOfAllFunctionsAtTime {
    /// The end of the time bucket, inclusive.
    pub timestamp: TimestampMs,
    /// Sum of all positive samples that pass the filter and whose stack has a named frame.
    pub value: i64,
}

/// A time series of the sum over all functions, for one combination of group-by label values. Divide a function's value by this sum to get
/// the function's share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllFunctionsTotalSeries {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: Vec<Option<String>>,
    /// Points in ascending order, never empty.
    pub points: Vec<TotalOfAllFunctionsAtTime>,
}

/// The result of a query for some or all of the stored profiles. Nothing in it is rounded or truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FunctionSeriesResult {
    /// One time series for each function and combination of group-by label values. Sorted by those label values, and then by function name.
    pub functions: Vec<FunctionTimeSeries>,
    /// For each combination of group-by label values, the time series of the sum over all functions. Sorted by those label values.
    pub totals: Vec<AllFunctionsTotalSeries>,
}

impl FunctionSeriesResult {
    /// Merges another partial result. The order of the parts does not matter.
    pub fn merge(&mut self, part: Self) {
        let of = |series: &FunctionTimeSeries, other: &FunctionTimeSeries| {
            (&series.group, &series.function).cmp(&(&other.group, &other.function))
        };
        self.functions = merge_sorted(std::mem::take(&mut self.functions), part.functions, of, |series, other| {
            series.points = merge_sorted(std::mem::take(&mut series.points), other.points, by_time, |point, other| {
                point.self_value = point.self_value.wrapping_add(other.self_value);
                point.total = point.total.wrapping_add(other.total);
                point.self_value != 0 || point.total != 0
            });
            !series.points.is_empty()
        });
        let of = |totals: &AllFunctionsTotalSeries, other: &AllFunctionsTotalSeries| totals.group.cmp(&other.group);
        self.totals = merge_sorted(std::mem::take(&mut self.totals), part.totals, of, |totals, other| {
            totals.points = merge_sorted(std::mem::take(&mut totals.points), other.points, by_time, |point, other| {
                point.value = point.value.wrapping_add(other.value);
                point.value != 0
            });
            !totals.points.is_empty()
        });
    }

    /// Counts the points of all time series in the result: those of individual functions, and those of the totals over all functions.
    pub fn count_points(&self) -> usize {
        self.functions.iter().map(|series| series.points.len()).sum::<usize>()
            + self.totals.iter().map(|totals| totals.points.len()).sum::<usize>()
    }
}

/// A point with a timestamp.
trait Timestamped {
    fn timestamp(&self) -> TimestampMs;
}

impl Timestamped for FunctionSeriesPoint {
    fn timestamp(&self) -> TimestampMs {
        self.timestamp
    }
}

impl Timestamped for TotalOfAllFunctionsAtTime {
    fn timestamp(&self) -> TimestampMs {
        self.timestamp
    }
}

fn by_time<T: Timestamped>(left: &T, right: &T) -> Ordering {
    left.timestamp().cmp(&right.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(group: &[Option<String>]) -> String {
        group.iter().map(|value| value.as_deref().unwrap_or("-")).collect()
    }

    fn text(series: &FunctionSeriesResult) -> String {
        let of_function = |series: &FunctionTimeSeries| {
            let point =
                |point: &FunctionSeriesPoint| format!(" {}={}/{}", point.timestamp, point.self_value, point.total);
            format!(
                "{}/{}{}",
                name(&series.group),
                series.function,
                series.points.iter().map(point).collect::<String>()
            )
        };
        let of_totals = |totals: &AllFunctionsTotalSeries| {
            let point = |point: &TotalOfAllFunctionsAtTime| format!(" {}={}", point.timestamp, point.value);
            format!("{}{}", name(&totals.group), totals.points.iter().map(point).collect::<String>())
        };
        let lines = series.functions.iter().map(of_function).chain(series.totals.iter().map(of_totals));
        lines.collect::<Vec<_>>().join("; ")
    }

    /// A test series: its group, its function, and its points as `(time, self value, total)`.
    type Function<'a> = (&'a str, &'a str, &'a [(i64, i64, i64)]);

    fn part(functions: &[Function<'_>], totals: &[(&str, &[(i64, i64)])]) -> FunctionSeriesResult {
        let group = |name: &str| vec![(name != "-").then(|| name.to_owned())];
        let function = |(name, function, points): &Function<'_>| FunctionTimeSeries {
            group: group(name),
            function: (*function).to_owned(),
            points: points
                .iter()
                .map(|&(at, self_value, total)| FunctionSeriesPoint { timestamp: TimestampMs(at), self_value, total })
                .collect(),
        };
        let total = |(name, points): &(&str, &[(i64, i64)])| AllFunctionsTotalSeries {
            group: group(name),
            points: points
                .iter()
                .map(|&(at, value)| TotalOfAllFunctionsAtTime { timestamp: TimestampMs(at), value })
                .collect(),
        };
        FunctionSeriesResult {
            functions: functions.iter().map(function).collect(),
            totals: totals.iter().map(total).collect(),
        }
    }

    fn merged(parts: impl IntoIterator<Item = FunctionSeriesResult>) -> FunctionSeriesResult {
        parts.into_iter().fold(FunctionSeriesResult::default(), |mut all, part| {
            all.merge(part);
            all
        })
    }

    #[test]
    fn parts_merge_in_any_order() {
        let parts = [
            part(&[("a", "f", &[(10, 1, 2)]), ("a", "g", &[(10, 0, 2)])], &[("a", &[(10, 2)])]),
            part(&[("-", "f", &[(30, 5, 5)]), ("a", "f", &[(5, 1, 1), (10, 2, 2), (20, 3, 3)])], &[("-", &[(30, 5)])]),
            part(&[("a", "g", &[(10, 0, -2), (20, i64::MAX, i64::MAX)])], &[("a", &[(5, 1), (10, 3)])]),
            part(&[("a", "g", &[(20, 1, 1)]), ("b", "f", &[(1, 1, 1)])], &[("-", &[(30, -5)]), ("b", &[(1, 1)])]),
        ];
        let expected =
            format!("-/f 30=5/5; a/f 5=1/1 10=3/4 20=3/3; a/g 20={0}/{0}; b/f 1=1/1; a 5=1 10=5; b 1=1", i64::MIN);
        for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 3, 0, 2], [2, 0, 3, 1]] {
            assert_eq!(text(&merged(order.map(|at| parts[at].clone()))), expected);
        }
        let [first, second, third, fourth] = parts;
        let nested = merged([merged([third, first]), merged([fourth, second])]);
        assert_eq!(text(&nested), expected, "what sums to 0 is not there");
        assert_eq!(nested.count_points(), 9);
    }
}
