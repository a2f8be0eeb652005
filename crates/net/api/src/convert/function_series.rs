//! Converts time series of functions to and from `flamelake.query.v1`.
//!
//! There can be millions of points, so they are sent in columns, with delta-encoded timestamps.

use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::{StatusError, TimestampMs};
use flamelake_query_model::function_series::{
    AllFunctionsTotalSeries, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries, TotalOfAllFunctionsAtTime,
};
use flamelake_query_model::query::kind;

use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query::function_series::{Functions, Names};
use crate::flamelake::query::v1::partial_query::{self};
use crate::flamelake::query::v1::partial_result;
use crate::flamelake::query::v1::time_series::Value;

impl From<&kind::FunctionSeries> for partial_query::FunctionSeries {
    fn from(query: &kind::FunctionSeries) -> Self {
        let functions = match &query.functions {
            FunctionSelector::All => None,
            FunctionSelector::Names(names) => Some(Functions::Names(Names { names: names.iter().cloned().collect() })),
            FunctionSelector::Regex(regex) => Some(Functions::Regex(regex.as_str().to_owned())),
        };
        Self { group_by: query.group_by.clone(), step_ms: query.step_ms, functions }
    }
}

/// Decodes which functions a query selects. `None` selects all of them.
pub(super) fn function_match(functions: Option<Functions>) -> Result<FunctionSelector, StatusError> {
    Ok(match functions {
        None => FunctionSelector::All,
        Some(Functions::Names(Names { names })) => FunctionSelector::Names(names.into_iter().collect()),
        Some(Functions::Regex(text)) => FunctionSelector::Regex(FunctionRegex::new(&text)?),
    })
}

impl From<FunctionSeriesResult> for partial_result::FunctionSeries {
    fn from(series: FunctionSeriesResult) -> Self {
        Self {
            functions: series.functions.into_iter().map(v1::FunctionPoints::from).collect(),
            totals: series.totals.into_iter().map(v1::FunctionPoints::from).collect(),
        }
    }
}

impl TryFrom<partial_result::FunctionSeries> for FunctionSeriesResult {
    type Error = StatusError;

    fn try_from(series: partial_result::FunctionSeries) -> Result<Self, StatusError> {
        Ok(Self {
            functions: series.functions.into_iter().map(FunctionTimeSeries::try_from).collect::<Result<_, _>>()?,
            totals: series.totals.into_iter().map(AllFunctionsTotalSeries::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl From<FunctionTimeSeries> for v1::FunctionPoints {
    fn from(FunctionTimeSeries { group, function, points }: FunctionTimeSeries) -> Self {
        Self {
            group: values(group),
            function,
            timestamps_ms: delta_encode(points.iter().map(|point| point.timestamp)),
            self_values: points.iter().map(|point| point.self_value).collect(),
            totals: points.iter().map(|point| point.total).collect(),
        }
    }
}

impl TryFrom<v1::FunctionPoints> for FunctionTimeSeries {
    type Error = StatusError;

    fn try_from(columns: v1::FunctionPoints) -> Result<Self, StatusError> {
        let times = timestamps(&columns)?;
        if columns.self_values.len() != times.len() {
            return Err(malformed_columns());
        }
        let values = columns.self_values.into_iter().zip(columns.totals);
        let point = |(timestamp, (self_value, total))| FunctionSeriesPoint { timestamp, self_value, total };
        Ok(Self {
            group: group(columns.group),
            function: columns.function,
            points: times.into_iter().zip(values).map(point).collect(),
        })
    }
}

impl From<AllFunctionsTotalSeries> for v1::FunctionPoints {
    fn from(AllFunctionsTotalSeries { group, points }: AllFunctionsTotalSeries) -> Self {
        Self {
            group: values(group),
            function: String::new(),
            timestamps_ms: delta_encode(points.iter().map(|point| point.timestamp)),
            self_values: Vec::new(),
            totals: points.iter().map(|point| point.value).collect(),
        }
    }
}

impl TryFrom<v1::FunctionPoints> for AllFunctionsTotalSeries {
    type Error = StatusError;

    fn try_from(columns: v1::FunctionPoints) -> Result<Self, StatusError> {
        let times = timestamps(&columns)?;
        let point = |(timestamp, value)| TotalOfAllFunctionsAtTime { timestamp, value };
        let points = times.into_iter().zip(columns.totals).map(point).collect();
        Ok(Self { group: group(columns.group), points })
    }
}

fn values(group: Vec<Option<String>>) -> Vec<Value> {
    group.into_iter().map(|value| Value { value }).collect()
}

fn group(values: Vec<Value>) -> Vec<Option<String>> {
    values.into_iter().map(|value| value.value).collect()
}

/// Delta-encodes timestamps. The subtraction wraps, because the difference of two extreme timestamps does not fit in an `i64`.
fn delta_encode(times: impl Iterator<Item = TimestampMs>) -> Vec<i64> {
    times.scan(0_i64, |before, at| Some(at.0.wrapping_sub(std::mem::replace(before, at.0)))).collect()
}

/// Decodes the timestamps of a series. They must be strictly increasing, because merging relies on that.
fn timestamps(columns: &v1::FunctionPoints) -> Result<Vec<TimestampMs>, StatusError> {
    let mut at = 0_i64;
    let times: Vec<TimestampMs> = columns
        .timestamps_ms
        .iter()
        .map(|delta| {
            at = at.wrapping_add(*delta);
            TimestampMs(at)
        })
        .collect();
    let fits =
        !times.is_empty() && columns.totals.len() == times.len() && times.is_sorted_by(|left, right| left < right);
    if fits { Ok(times) } else { Err(malformed_columns()) }
}

fn malformed_columns() -> StatusError {
    StatusError::internal(
        "another Flamelake process sent a malformed query result: the timestamps and values of a function's time series are inconsistent. Check that all Flamelake processes run the same release; if they do, report this as a bug",
    )
}
