//! Converts the cells of a heatmap, and the rules for counting them, to and from `flamelake.query.v1`.

use flamelake_model::{StatusError, TimestampMs, TimestampNs};
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup};
use flamelake_query_model::heatmap_cells::{
    CellDetail, CellRules, CountedGroup, HeatmapCell, HeatmapCounts, SpanTime, ValueRange,
};

use super::heatmap::malformed_columns;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::heatmap_counts::{Detail, Group};

impl From<ValueRange> for v1::ValueRange {
    fn from(ValueRange { min, max }: ValueRange) -> Self {
        Self { min, max }
    }
}

impl From<v1::ValueRange> for ValueRange {
    fn from(v1::ValueRange { min, max }: v1::ValueRange) -> Self {
        Self { min, max }
    }
}

impl From<&CellRules> for v1::partial_query::CellRules {
    fn from(rules: &CellRules) -> Self {
        Self {
            first_column_ms: rules.first_column.0,
            rows: rules.rows.map(Into::into),
            shared_times_ns: rules.shared_times.iter().map(|time| time.0).collect(),
        }
    }
}

impl From<v1::partial_query::CellRules> for CellRules {
    fn from(rules: v1::partial_query::CellRules) -> Self {
        Self {
            first_column: TimestampMs(rules.first_column_ms),
            rows: rules.rows.map(Into::into),
            shared_times: rules.shared_times_ns.into_iter().map(TimestampNs).collect(),
        }
    }
}

impl From<HeatmapCounts> for v1::HeatmapCounts {
    fn from(counts: HeatmapCounts) -> Self {
        let detail = match counts.detail {
            CellDetail::Values => Detail::Unspecified,
            CellDetail::Rows => Detail::Rows,
            CellDetail::Omitted => Detail::Omitted,
        };
        let groups = counts.groups.into_iter().map(encode_group).collect();
        Self { detail: detail.into(), values: counts.values.map(Into::into), groups }
    }
}

impl TryFrom<v1::HeatmapCounts> for HeatmapCounts {
    type Error = StatusError;

    fn try_from(counts: v1::HeatmapCounts) -> Result<Self, StatusError> {
        let detail = match Detail::try_from(counts.detail) {
            Ok(Detail::Unspecified) => CellDetail::Values,
            Ok(Detail::Rows) => CellDetail::Rows,
            Ok(Detail::Omitted) => CellDetail::Omitted,
            Err(_) => return Err(malformed_columns("an unknown kind of cells")),
        };
        let groups = counts.groups.into_iter().map(decode_group).collect::<Result<_, _>>()?;
        Ok(Self { detail, values: counts.values.map(Into::into), groups })
    }
}

fn encode_group(CountedGroup { group, cells, times, dots }: CountedGroup) -> Group {
    let earlier = [0].into_iter().chain(times.iter().map(|it| it.time.0));
    Group {
        group: group.into_iter().map(|value| v1::time_series::Value { value }).collect(),
        columns_ms: cells.iter().map(|cell| cell.column.0).collect(),
        floors: cells.iter().map(|cell| cell.floor).collect(),
        counts: cells.iter().map(|cell| cell.count).collect(),
        largest: encode_dots(cells.into_iter().map(|cell| cell.largest).collect()),
        times_ns: times.iter().zip(earlier).map(|(it, earlier)| it.time.0.wrapping_sub(earlier)).collect(),
        dots_at_times: times.iter().map(|it| it.dots).collect(),
        are_shared: times.iter().map(|it| it.is_shared).collect(),
        dots: encode_dots(dots),
    }
}

fn decode_group(sent: Group) -> Result<CountedGroup, StatusError> {
    let Group { group, columns_ms, floors, counts, largest, times_ns, dots_at_times, are_shared, dots } = sent;
    let largest = decode_dots(largest)?;
    let lengths_fit = [columns_ms.len(), floors.len(), counts.len()] == [largest.len(); 3]
        && [dots_at_times.len(), are_shared.len()] == [times_ns.len(); 2];
    if !lengths_fit {
        return Err(malformed_columns("columns of unequal length"));
    }
    let cell = |(at, largest): (usize, HeatmapDot)| HeatmapCell {
        column: TimestampMs(columns_ms[at]),
        floor: floors[at],
        count: counts[at],
        largest,
    };
    let mut time_ns = 0_i64;
    let time = |at: usize| {
        time_ns = time_ns.wrapping_add(times_ns[at]);
        SpanTime { time: TimestampNs(time_ns), dots: dots_at_times[at], is_shared: are_shared[at] }
    };
    Ok(CountedGroup {
        group: group.into_iter().map(|value| value.value).collect(),
        cells: largest.into_iter().enumerate().map(cell).collect(),
        times: (0..times_ns.len()).map(time).collect(),
        dots: decode_dots(dots)?,
    })
}

fn encode_dots(dots: Vec<HeatmapDot>) -> Option<v1::HeatmapDots> {
    (!dots.is_empty()).then(|| HeatmapDotGroup { group: Vec::new(), dots }.into())
}

fn decode_dots(columns: Option<v1::HeatmapDots>) -> Result<Vec<HeatmapDot>, StatusError> {
    columns.map_or(Ok(Vec::new()), |columns| HeatmapDotGroup::try_from(columns).map(|list| list.dots))
}
