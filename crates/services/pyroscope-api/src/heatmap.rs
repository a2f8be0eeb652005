//! Builds the public response of a heatmap by counting dots into cells. A dot is one profile or one span, with its time and value
//! (docs/compatibility/query.md#heatmaps).
//!
//! Time is divided into slots `(t - step, t]`, counted from the start. Values are divided into 20 rows between the smallest and the largest
//! dot of all series. The work is CPU-bound, so do not run it on the async threads.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flamelake_api::types::v1;
use flamelake_model::{StatusError, TimestampMs};
use flamelake_query_frontend::check::CheckedHeatmap;
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapDotKind};
use flamelake_query_model::query::HeatmapQuery;

/// The number of rows in a heatmap.
const ROWS: usize = 20;
/// The maximum number of heatmap columns (time slots) in one response, over all series. Each column holds a count and a lower bound for
/// each of its 20 rows.
const SLOTS_MAX: usize = 200_000;

/// Returns the series ordered by their labels. If there are more than `limit`, it returns those with the most dots.
pub(crate) fn render(
    groups: &[HeatmapDotGroup],
    checked: &CheckedHeatmap,
) -> Result<Vec<v1::HeatmapSeries>, StatusError> {
    let Some(rows) = Rows::over(groups) else { return Ok(Vec::new()) };
    let mut all: Vec<(Vec<v1::LabelPair>, &HeatmapDotGroup)> =
        groups.iter().map(|group| (labels(group, &checked.query), group)).collect();
    all.sort_by(|(left, _), (right, _)| order(left).cmp(order(right)));
    if let Some(limit) = checked.limit.filter(|limit| *limit < all.len()) {
        // The sort is stable, so ties stay ordered by their labels.
        all.sort_by_key(|(_, group)| Reverse(group.dots.len()));
        all.truncate(limit);
    }
    let mut slots_left = SLOTS_MAX;
    let series = all.into_iter().map(|(labels, group)| {
        let slots = slots(group, checked, &rows);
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

fn labels(group: &HeatmapDotGroup, query: &HeatmapQuery) -> Vec<v1::LabelPair> {
    let pairs = query.kind.group_by.iter().zip(&group.group);
    pairs.filter_map(|(name, value)| value.clone().map(|value| v1::LabelPair { name: name.clone(), value })).collect()
}

fn order(labels: &[v1::LabelPair]) -> impl Iterator<Item = (&str, &str)> {
    labels.iter().map(|pair| (pair.name.as_str(), pair.value.as_str()))
}

/// The evenly spaced lower bounds of the rows.
struct Rows {
    floors: [i64; ROWS],
}

impl Rows {
    /// Computes the value range of each heatmap row, by dividing the range from the smallest to the largest value evenly. Returns `None` if
    /// there are no values.
    fn over(groups: &[HeatmapDotGroup]) -> Option<Self> {
        let values = || groups.iter().flat_map(|group| &group.dots).map(|dot| dot.value);
        let min = i128::from(values().min()?);
        let max = i128::from(values().max()?);
        let height = (max - min).max(1);
        // Each bound lies between two `i64` values, so the conversion cannot fail.
        let floor = |row: usize| i64::try_from(min + row as i128 * height / ROWS as i128).unwrap_or(i64::MAX);
        Some(Self { floors: std::array::from_fn(floor) })
    }

    /// Returns the row of a value. If several rows have the same lower bound, it returns the last of them.
    fn of(&self, value: i64) -> usize {
        self.floors.partition_point(|floor| *floor <= value).saturating_sub(1)
    }
}

/// One column of the heatmap: the cells of one time interval.
#[derive(Default)]
struct Slot<'a> {
    counts: [i32; ROWS],
    /// The dot with the largest value in each cell, which becomes its exemplar.
    best: [Option<&'a HeatmapDot>; ROWS],
}

fn slots(group: &HeatmapDotGroup, checked: &CheckedHeatmap, rows: &Rows) -> Vec<v1::HeatmapSlot> {
    let query = &checked.query;
    let mut slots: BTreeMap<i64, Slot<'_>> = BTreeMap::new();
    for dot in &group.dots {
        let slot = slots.entry(right_edge(dot, query).0).or_default();
        let row = rows.of(dot.value);
        slot.counts[row] = slot.counts[row].saturating_add(1);
        let best = &mut slot.best[row];
        // The profile or span with the largest value becomes the cell's exemplar. The input is sorted and the first one wins a tie, so the
        // choice does not depend on how the data is stored.
        if best.is_none_or(|best| dot.value > best.value) {
            *best = Some(dot);
        }
    }
    let y_min: Vec<f64> = rows.floors.iter().map(|floor| *floor as f64).collect();
    let slot = |(timestamp, slot): (i64, Slot<'_>)| v1::HeatmapSlot {
        timestamp,
        y_min: y_min.clone(),
        counts: slot.counts.to_vec(),
        exemplars: if query.kind.labels {
            slot.best.into_iter().flatten().map(|dot| exemplar(dot, query.kind.dots)).collect()
        } else {
            Vec::new()
        },
    };
    slots.into_iter().map(slot).collect()
}

/// Returns the end of the slot that contains a dot. Dots before the start of the range belong to the first slot.
fn right_edge(dot: &HeatmapDot, query: &HeatmapQuery) -> TimestampMs {
    let start_ms = i128::from(query.selection.range.start().0);
    let step = i128::from(query.kind.step_ms.max(1));
    let after_start = i128::from(dot.key.time.to_ms().0) - start_ms;
    // Round the time up to the end of its slot. With a step of 10 s, a dot 13 s after the start belongs to the slot that ends at 20 s.
    let slot = if after_start <= 0 { 0 } else { (after_start - 1) / step + 1 };
    TimestampMs(i64::try_from(start_ms + slot * i128::from(query.kind.step_ms)).unwrap_or(i64::MAX))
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
