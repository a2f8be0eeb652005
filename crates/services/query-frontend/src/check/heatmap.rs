//! Validates heatmap requests, with the checks in the documented order (docs/compatibility/query.md#heatmaps).

use flamelake_model::StatusError;
use flamelake_query_model::heatmap::HeatmapDotKind;
use flamelake_query_model::heatmap_cells::CellRules;
use flamelake_query_model::query::{HeatmapCellsQuery, SampleFilter, kind};

use super::{Checker, parse_type, select, step_ms, unique};
use crate::hourly_sums::HourlySums;

/// A heatmap request, before validation.
#[derive(Clone, Debug, Default)]
pub struct HeatmapInput {
    /// The profile type, as the client wrote it.
    pub profile_type: String,
    /// The selector, as the client wrote it.
    pub label_selector: String,
    /// The start of the range, in Unix milliseconds.
    pub start: i64,
    /// The end of the range, in Unix milliseconds.
    pub end: i64,
    /// The width of one column of the heatmap, in seconds.
    pub step: f64,
    /// The labels by whose values the profiles are grouped.
    pub group_by: Vec<String>,
    /// Whether profiles or spans are counted, as a value of the protobuf enum `querier.v1.HeatmapQueryType`.
    pub query_type: i32,
    /// The requested exemplars, as a value of the protobuf enum `types.v1.ExemplarType`.
    pub exemplar_type: i32,
    /// The requested limit on series. 0 returns all.
    pub limit: i64,
}

/// A validated heatmap request.
#[derive(Clone, Debug)]
pub struct CheckedHeatmap {
    /// The first query for the heatmap's cells. Its field `labels` is true exactly if the request asks for exemplars, which
    /// are references to single profiles or spans.
    pub query: HeatmapCellsQuery,
    /// The maximum number of series to return. `None` returns all.
    pub limit: Option<usize>,
}

impl Checker<'_> {
    /// Validates a heatmap request. The limits must be those for single profiles.
    pub fn heatmap(&self, input: &HeatmapInput) -> Result<Option<CheckedHeatmap>, StatusError> {
        let step_ms = step_ms(input.step)?;
        if input.limit < 0 {
            return Err(StatusError::invalid_argument(
                "limit must not be negative: it is the maximum number of series in the heatmap",
            ));
        }
        if input.start >= input.end {
            return Err(StatusError::invalid_argument("start must be before end in the time range of a heatmap"));
        }
        let checker = Checker { sums: &HourlySums::default(), ..*self };
        let Some(range) = checker.range(input.start, input.end)? else { return Ok(None) };
        let mut selection = select(parse_type(&input.profile_type)?, &input.label_selector, range)?;
        self.sums.exclude(&mut selection);
        let kind = dot_kind(input.query_type)?;
        let labels = wants_exemplars(input.exemplar_type, kind)?;
        let group_by = unique(&input.group_by)?;
        let query = HeatmapCellsQuery {
            selection,
            filter: checker.hide_expired(SampleFilter::default(), range, step_ms),
            kind: kind::HeatmapCells {
                dots: kind::Heatmap { group_by, step_ms, dots: kind, labels },
                rules: CellRules::new(range.start()),
            },
        };
        Ok(Some(CheckedHeatmap { query, limit: usize::try_from(input.limit).ok().filter(|limit| *limit > 0) }))
    }
}

fn dot_kind(number: i32) -> Result<HeatmapDotKind, StatusError> {
    match number {
        1 => Ok(HeatmapDotKind::Profile),
        2 => Ok(HeatmapDotKind::Span),
        0 => Err(StatusError::invalid_argument(
            "query_type is required: individual (a heatmap of single profiles) or span (a heatmap of spans)",
        )),
        other => Err(StatusError::invalid_argument(format!(
            "unknown heatmap query type {other}: set `query_type` to `HEATMAP_QUERY_TYPE_INDIVIDUAL` (a heatmap of single profiles) or `HEATMAP_QUERY_TYPE_SPAN` (a heatmap of spans)"
        ))),
    }
}

fn wants_exemplars(number: i32, kind: HeatmapDotKind) -> Result<bool, StatusError> {
    match (number, kind) {
        (0 | 1, _) => Ok(false),
        (2, HeatmapDotKind::Profile) | (3, HeatmapDotKind::Span) => Ok(true),
        (2, HeatmapDotKind::Span) => Err(StatusError::invalid_argument(
            "individual exemplars are only available with `query_type` `HEATMAP_QUERY_TYPE_INDIVIDUAL`, but this request asks for a heatmap of spans. Change `query_type`, or set `exemplar_type` to `EXEMPLAR_TYPE_SPAN`",
        )),
        (3, HeatmapDotKind::Profile) => Err(StatusError::invalid_argument(
            "span exemplars are only available in a heatmap of spans. Set `exemplar_type` to `EXEMPLAR_TYPE_INDIVIDUAL`, or set `query_type` to `HEATMAP_QUERY_TYPE_SPAN`",
        )),
        (other, _) => Err(StatusError::invalid_argument(format!(
            "unknown exemplar type {other}: set `exemplar_type` to `EXEMPLAR_TYPE_NONE`, `EXEMPLAR_TYPE_INDIVIDUAL` or `EXEMPLAR_TYPE_SPAN`"
        ))),
    }
}
