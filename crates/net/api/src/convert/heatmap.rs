//! Converts the dots of a heatmap, each of which is one profile or span, to and from their columnar form in `flamelake.query.v1`.

use std::collections::HashMap;

use flamelake_model::{Labels, ProfileId, StatusError, TimestampNs};
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapProfileOrSpanKey};

use crate::flamelake::query::v1;

impl From<HeatmapDotGroup> for v1::HeatmapDots {
    fn from(HeatmapDotGroup { group, dots }: HeatmapDotGroup) -> Self {
        let value = |value: Option<String>| v1::time_series::Value { value };
        let mut labels = Vec::new();
        let mut label_sets = Vec::new();
        if dots.iter().any(|dot| !dot.labels.is_empty()) {
            (labels, label_sets) = label_columns(&dots);
        }
        let keys = || dots.iter().map(|dot| dot.key);
        let of_profiles = keys().any(|key| key.profile_id.0 != [0; 16]);
        let of_spans = keys().any(|key| key.span_id != 0 || key.trace_id != [0; 16]);
        Self {
            group: group.into_iter().map(value).collect(),
            times_ns: keys().map(|key| key.time.0).collect(),
            values: dots.iter().map(|dot| dot.value).collect(),
            profile_ids: keys().filter(|_| of_profiles).flat_map(|key| key.profile_id.0).collect::<Vec<u8>>().into(),
            span_ids: keys().filter(|_| of_spans).map(|key| key.span_id).collect(),
            trace_ids: keys().filter(|_| of_spans).flat_map(|key| key.trace_id).collect::<Vec<u8>>().into(),
            labels,
            label_sets,
        }
    }
}

/// Dictionary-encodes the labels of a heatmap's dots (profiles or spans). Returns one index per dot, and the distinct label sets that the
/// indexes refer to.
fn label_columns(dots: &[HeatmapDot]) -> (Vec<u32>, Vec<v1::LabelSet>) {
    let mut numbers = HashMap::<&Labels, u32>::new();
    let mut sets = Vec::new();
    let labels = dots.iter().map(|dot| {
        *numbers.entry(&dot.labels).or_insert_with(|| {
            sets.push(v1::LabelSet::from(&dot.labels));
            (sets.len() - 1) as u32
        })
    });
    (labels.collect(), sets)
}

impl TryFrom<v1::HeatmapDots> for HeatmapDotGroup {
    type Error = StatusError;

    fn try_from(columns: v1::HeatmapDots) -> Result<Self, StatusError> {
        let count = columns.times_ns.len();
        let fits = |length: usize, each: usize| length == 0 || length == count * each;
        let lengths_fit = columns.values.len() == count
            && fits(columns.profile_ids.len(), 16)
            && fits(columns.span_ids.len(), 1)
            && fits(columns.trace_ids.len(), 16)
            && fits(columns.labels.len(), 1);
        if !lengths_fit || count == 0 {
            return Err(malformed_columns("columns of unequal length"));
        }
        let sets: Vec<Labels> = columns.label_sets.iter().map(Labels::from).collect();
        let labels_at = |at: usize| match columns.labels.get(at) {
            None => Ok(Labels::default()),
            Some(&set) => sets
                .get(set as usize)
                .cloned()
                .ok_or_else(|| malformed_columns("an index of a label set that does not exist")),
        };
        let dot = |at: usize| {
            let key = HeatmapProfileOrSpanKey {
                time: TimestampNs(columns.times_ns[at]),
                profile_id: ProfileId(id_at(&columns.profile_ids, at)),
                span_id: columns.span_ids.get(at).copied().unwrap_or_default(),
                trace_id: id_at(&columns.trace_ids, at),
            };
            Ok(HeatmapDot { key, value: columns.values[at], labels: labels_at(at)? })
        };
        let dots = (0..count).map(dot).collect::<Result<Vec<_>, StatusError>>()?;
        Ok(Self { group: columns.group.into_iter().map(|value| value.value).collect(), dots })
    }
}

/// Returns the ID at index `at` of a column of concatenated 16-byte IDs, or all zeros if the message omits that column.
fn id_at(column: &[u8], at: usize) -> [u8; 16] {
    column.as_chunks().0.get(at).copied().unwrap_or_default()
}

pub(super) fn malformed_columns(what: &str) -> StatusError {
    StatusError::internal(format!(
        "another Flamelake process sent a malformed heatmap, which has {what}. Check that all Flamelake processes run the same release; if they do, report this as a bug"
    ))
}
