//! Converts merged time series to the public response: it converts values to doubles, labels the groups, sorts them and applies the limit
//! (docs/compatibility/query.md#time-series).

use std::cmp::Ordering;

use flamelake_api::types::v1;
use flamelake_model::Label;
use flamelake_query_frontend::check::CheckedSeries;
use flamelake_query_model::query::{Exemplar, ExemplarKind, PartialTimeSeries, PartialTimeSeriesPoint};

/// The estimated memory of an exemplar in a response, and of each of its labels. Both include the encoded form.
const EXEMPLAR_BYTES: usize = 256;
const LABEL_BYTES: usize = 160;

/// Estimates the memory that the exemplars take in the response, where each has its own copy of its labels.
pub(crate) fn estimate_exemplar_bytes(parts: &[PartialTimeSeries], checked: &CheckedSeries) -> usize {
    if checked.query.kind.exemplars == ExemplarKind::None {
        return 0;
    }
    let estimate = |part: &PartialTimeSeries| {
        let exemplars = part.points.iter().flat_map(|point| &point.exemplar);
        exemplars.map(|exemplar| EXEMPLAR_BYTES + exemplar.labels.len() * LABEL_BYTES).sum()
    };
    let mut sizes: Vec<usize> = parts.iter().map(estimate).collect();
    sizes.sort_unstable();
    sizes.iter().rev().take(checked.limit.unwrap_or(usize::MAX)).sum()
}

/// Returns the first `limit` series, ordered by the sum of their values (highest first) and then by their labels.
pub(crate) fn render(parts: Vec<PartialTimeSeries>, checked: &CheckedSeries) -> Vec<v1::Series> {
    let mut series: Vec<(f64, _, _)> = parts
        .into_iter()
        .map(|PartialTimeSeries { group, points }| {
            (points.iter().map(|point| value(point, checked)).sum(), labels(group, checked), points)
        })
        .collect();
    series.sort_by(|(left_sum, left, _), (right_sum, right, _)| {
        right_sum.total_cmp(left_sum).then_with(|| compare_labels(left, right))
    });
    series.truncate(checked.limit.unwrap_or(usize::MAX));
    let convert = |points: Vec<PartialTimeSeriesPoint>| points.into_iter().map(|at| point(at, checked)).collect();
    series.into_iter().map(|(_, labels, points)| v1::Series { labels, points: convert(points) }).collect()
}

fn compare_labels(left: &[v1::LabelPair], right: &[v1::LabelPair]) -> Ordering {
    let pair = |pair: &v1::LabelPair| (pair.name.clone(), pair.value.clone());
    left.iter().map(pair).cmp(right.iter().map(pair))
}

fn labels(group: Vec<Option<String>>, checked: &CheckedSeries) -> Vec<v1::LabelPair> {
    let pairs = checked.query.kind.group_by.iter().zip(group);
    pairs.filter_map(|(name, value)| value.map(|value| v1::LabelPair { name: name.clone(), value })).collect()
}

fn value(point: &PartialTimeSeriesPoint, checked: &CheckedSeries) -> f64 {
    let divisor = if checked.average { point.profiles.max(1) } else { 1 };
    point.sum as f64 / divisor as f64
}

fn point(point: PartialTimeSeriesPoint, checked: &CheckedSeries) -> v1::Point {
    v1::Point {
        value: value(&point, checked),
        timestamp: point.timestamp.0 + checked.shift_ms,
        annotations: point.annotations.iter().map(annotation).collect(),
        exemplars: point.exemplar.as_deref().into_iter().map(exemplar).collect(),
    }
}

fn annotation(annotation: &Label) -> v1::ProfileAnnotation {
    v1::ProfileAnnotation { key: annotation.name.as_ref().to_owned(), value: annotation.value.as_ref().to_owned() }
}

fn exemplar(exemplar: &Exemplar) -> v1::Exemplar {
    v1::Exemplar {
        timestamp: exemplar.timestamp.0,
        profile_id: exemplar.profile_id.to_string(),
        value: exemplar.value,
        labels: flamelake_api::labels_to_protobuf_pairs(&exemplar.labels),
        ..v1::Exemplar::default()
    }
}
