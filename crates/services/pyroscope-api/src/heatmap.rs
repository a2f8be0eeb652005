//! Builds the public response of a heatmap from its cells, which count dots. A dot is one profile or one span, with its time and value
//! (docs/compatibility/query.md#heatmaps).
//!
//! Time is divided into slots `(t - step, t]`, counted from the start. Values are divided into 20 rows between the smallest and the largest
//! dot of all series. Rendering is CPU-bound, so do not run it on the async threads.

mod rounds;

use std::cmp::Reverse;

use flamelake_api::types::v1;
use flamelake_model::StatusError;
use flamelake_query_frontend::check::CheckedHeatmap;
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotKind};
use flamelake_query_model::heatmap_cells::{CountedGroup, HEATMAP_ROWS, HeatmapCell, HeatmapCounts, HeatmapRows};
use flamelake_query_model::query::kind;

pub(crate) use self::rounds::count_dots;

/// The maximum number of heatmap columns (time slots) in one response, over all series. Each column holds a count and a lower bound for
/// each of its 20 rows.
const SLOTS_MAX: usize = 200_000;

/// Returns the series ordered by their labels. If there are more than `limit`, it returns those with the most dots.
pub(crate) fn render(counts: &HeatmapCounts, checked: &CheckedHeatmap) -> Result<Vec<v1::HeatmapSeries>, StatusError> {
    let Some(rows) = counts.values.map(HeatmapRows::new) else { return Ok(Vec::new()) };
    let dots = &checked.query.kind.dots;
    let mut all: Vec<(Vec<v1::LabelPair>, &CountedGroup)> =
        counts.groups.iter().map(|group| (labels(group, dots), group)).collect();
    all.sort_by(|(left, _), (right, _)| order(left).cmp(order(right)));
    if let Some(limit) = checked.limit.filter(|limit| *limit < all.len()) {
        // The sort is stable, so ties stay ordered by their labels.
        all.sort_by_cached_key(|(_, group)| Reverse(group.cells.iter().map(|cell| cell.count).sum::<u64>()));
        all.truncate(limit);
    }
    let mut slots_left = SLOTS_MAX;
    let series = all.into_iter().map(|(labels, group)| {
        let columns = group.cells.chunk_by(|one, next| one.column == next.column);
        let slots: Vec<_> = columns.map(|cells| slot(cells, dots, &rows)).collect();
        slots_left = slots_left.checked_sub(slots.len()).ok_or_else(too_many_slots)?;
        Ok(v1::HeatmapSeries { labels, slots })
    });
    series.collect()
}

fn too_many_slots() -> StatusError {
    StatusError::resource_exhausted(format!(
        "the heatmap is too large: its series together exceed the limit of {SLOTS_MAX} time slots; use a larger step, a shorter range, fewer group-by labels or a limit on the number of series"
    ))
}

fn labels(group: &CountedGroup, dots: &kind::Heatmap) -> Vec<v1::LabelPair> {
    let pairs = dots.group_by.iter().zip(&group.group);
    pairs.filter_map(|(name, value)| value.clone().map(|value| v1::LabelPair { name: name.clone(), value })).collect()
}

fn order(labels: &[v1::LabelPair]) -> impl Iterator<Item = (&str, &str)> {
    labels.iter().map(|pair| (pair.name.as_str(), pair.value.as_str()))
}

/// Renders the cells of one column. They are sorted by value, so the last cell of a row has the row's largest dot.
fn slot(cells: &[HeatmapCell], dots: &kind::Heatmap, rows: &HeatmapRows) -> v1::HeatmapSlot {
    let mut counts = [0_i32; HEATMAP_ROWS];
    let mut largest = [None; HEATMAP_ROWS];
    for cell in cells {
        let row = rows.find(cell.floor);
        counts[row] = counts[row].saturating_add(i32::try_from(cell.count).unwrap_or(i32::MAX));
        largest[row] = Some(&cell.largest);
    }
    let exemplars = largest.into_iter().flatten().filter(|_| dots.labels);
    v1::HeatmapSlot {
        timestamp: cells[0].column.0,
        y_min: rows.floors.iter().map(|floor| *floor as f64).collect(),
        counts: counts.to_vec(),
        exemplars: exemplars.map(|dot| exemplar(dot, dots.dots)).collect(),
    }
}

fn exemplar(dot: &HeatmapDot, kind: HeatmapDotKind) -> v1::Exemplar {
    let mut exemplar = v1::Exemplar {
        timestamp: dot.key.time.to_ms().0,
        value: dot.value,
        labels: flamelake_api::labels_to_protobuf_pairs(&dot.labels),
        ..v1::Exemplar::default()
    };
    match kind {
        HeatmapDotKind::Profile => exemplar.profile_id = dot.key.profile_id.to_string(),
        HeatmapDotKind::Span => {
            exemplar.span_id = hex::encode(dot.key.span_id.to_le_bytes());
            if dot.key.trace_id != [0; 16] {
                exemplar.trace_id = hex::encode(dot.key.trace_id);
            }
        }
    }
    exemplar
}

#[cfg(test)]
mod tests;
