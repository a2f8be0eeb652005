//! Time series queries, which sum profiles per time bucket. This module defines the query and its partial results, and merges those
//! results.

use std::cmp::{Ordering, Reverse};

use flamelake_model::{Label, Labels, ProfileId, TimestampMs};

use crate::sorted::merge_sorted;

/// Which exemplars a time series carries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ExemplarKind {
    /// No exemplars.
    #[default]
    None,
    /// Each point has one exemplar: the profile with the highest value in the point's time bucket.
    Individual,
}

/// The profile that stands for a point of a time series. All rows that a profile has in one service are read together, so its value is
/// complete in every partial result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exemplar {
    /// When the profile was taken.
    pub timestamp: TimestampMs,
    /// The profile's id.
    pub profile_id: ProfileId,
    /// The sum of the profile's sample values. Only samples with the group-by label values of this time series count.
    pub value: i64,
    /// The profile's labels, without those that the query groups by. If the profile's samples are stored in several series, only the labels
    /// common to all of them are included.
    pub labels: Labels,
}

/// One point of a time series in a partial result, before it is merged with the results of other blocks and servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialTimeSeriesPoint {
    /// The end of the time bucket, inclusive.
    pub timestamp: TimestampMs,
    /// The sum of the totals of all profiles in the time bucket. It wraps on overflow.
    pub sum: i64,
    /// The number of profiles in the sum. A query with the aggregation `AVERAGE` divides the sum by it.
    pub profiles: u64,
    /// The profile with the highest value. `None` unless the query requests exemplars.
    pub exemplar: Option<Box<Exemplar>>,
    /// Annotations that the server added when these profiles were pushed, sorted and distinct. Only the first
    /// [`ANNOTATIONS_MAX`](Self::ANNOTATIONS_MAX) are kept.
    pub annotations: Vec<Label>,
}

impl PartialTimeSeriesPoint {
    /// Maximum number of annotations per point. Keeping the first in sort order makes the result independent of the order of merges.
    pub const ANNOTATIONS_MAX: usize = 64;

    /// Makes a profile the point's exemplar if it ranks before the present one.
    pub fn offer_exemplar(&mut self, exemplar: Box<Exemplar>) {
        if self.exemplar.as_ref().is_none_or(|known| exemplar.rank() < known.rank()) {
            self.exemplar = Some(exemplar);
        }
    }
}

/// The time series for one combination of group-by label values. A time bucket without profiles has no point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialTimeSeries {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: Vec<Option<String>>,
    /// Points in ascending order.
    pub points: Vec<PartialTimeSeriesPoint>,
}

/// Merges partial results into series sorted by group, with ascending points. The order of the parts does not matter.
pub fn merge_time_series(parts: impl IntoIterator<Item = Vec<PartialTimeSeries>>) -> Vec<PartialTimeSeries> {
    let mut all = Vec::new();
    for part in parts {
        add_time_series(&mut all, part);
    }
    all
}

/// Merges one more partial result into a result of [`merge_time_series`].
pub(crate) fn add_time_series(all: &mut Vec<PartialTimeSeries>, part: Vec<PartialTimeSeries>) {
    let by_group = |series: &PartialTimeSeries, other: &PartialTimeSeries| series.group.cmp(&other.group);
    for part in sorted_parts(part) {
        *all = merge_sorted(std::mem::take(all), part, by_group, |series, other| {
            series.points = merge_sorted(std::mem::take(&mut series.points), other.points, by_time, |point, other| {
                merge_point(point, other);
                true
            });
            true
        });
    }
}

fn by_time(left: &PartialTimeSeriesPoint, right: &PartialTimeSeriesPoint) -> Ordering {
    left.timestamp.cmp(&right.timestamp)
}

/// Splits a partial result into sorted pieces, because merging requires sorted input. A partial result is normally sorted already, and is
/// then returned as one piece. Otherwise each point becomes a separate piece.
fn sorted_parts(part: Vec<PartialTimeSeries>) -> Vec<Vec<PartialTimeSeries>> {
    let is_sorted = part.is_sorted_by(|series, next| series.group < next.group)
        && part.iter().all(|series| series.points.is_sorted_by(|point, next| point.timestamp < next.timestamp));
    if is_sorted {
        return vec![part];
    }
    let alone = |PartialTimeSeries { group, points }| {
        points.into_iter().map(move |point| vec![PartialTimeSeries { group: group.clone(), points: vec![point] }])
    };
    part.into_iter().flat_map(alone).collect()
}

fn merge_point(into: &mut PartialTimeSeriesPoint, point: PartialTimeSeriesPoint) {
    into.sum = into.sum.wrapping_add(point.sum);
    into.profiles += point.profiles;
    if let Some(exemplar) = point.exemplar {
        into.offer_exemplar(exemplar);
    }
    merge_annotations(&mut into.annotations, point.annotations);
}

fn merge_annotations(into: &mut Vec<Label>, more: Vec<Label>) {
    if !more.is_empty() {
        into.extend(more);
        into.sort();
        into.dedup();
        into.truncate(PartialTimeSeriesPoint::ANNOTATIONS_MAX);
    }
}

impl Exemplar {
    /// The highest value comes first, and then the smallest id. No two exemplars tie, so the choice does not depend on how the data is
    /// stored.
    pub fn rank(&self) -> impl Ord {
        (Reverse(self.value), self.profile_id, self.timestamp, &self.labels)
    }
}

/// Number of points in a result.
pub fn count_points(parts: &[PartialTimeSeries]) -> usize {
    parts.iter().map(|series| series.points.len()).sum()
}

/// Number of exemplars in a result.
pub(crate) fn count_exemplars(parts: &[PartialTimeSeries]) -> usize {
    parts.iter().flat_map(|series| &series.points).filter(|point| point.exemplar.is_some()).count()
}

#[cfg(test)]
mod tests {
    use flamelake_model::{Labels, ProfileId, TimestampMs};

    use super::*;

    fn series(group: &str, points: &[(i64, i64, u8)]) -> PartialTimeSeries {
        let point = |(at, sum, id): &(i64, i64, u8)| PartialTimeSeriesPoint {
            timestamp: TimestampMs(*at),
            sum: *sum,
            profiles: 1,
            exemplar: Some(Box::new(Exemplar {
                timestamp: TimestampMs(*at),
                profile_id: ProfileId([*id; 16]),
                value: *sum,
                labels: Labels::default(),
            })),
            annotations: Vec::new(),
        };
        PartialTimeSeries { group: vec![Some(group.to_owned())], points: points.iter().map(point).collect() }
    }

    fn text(series: &[PartialTimeSeries]) -> String {
        let point = |point: &PartialTimeSeriesPoint| {
            let (id, value) =
                point.exemplar.as_ref().map_or((0, 0), |exemplar| (exemplar.profile_id.0[0], exemplar.value));
            format!("{}:{}/{}#{id}={value}", point.timestamp, point.sum, point.profiles)
        };
        let line = |series: &PartialTimeSeries| {
            let points: Vec<String> = series.points.iter().map(point).collect();
            format!("{} {}", series.group[0].as_deref().unwrap_or("-"), points.join(" "))
        };
        series.iter().map(line).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn parts_merge_in_any_order() {
        let parts = [
            vec![series("b", &[(10, 1, 1), (30, 5, 9)])],
            vec![series("a", &[(10, 2, 2)]), series("b", &[(20, 3, 3), (30, 5, 4)])],
            vec![series("b", &[(30, 4, 1), (20, 3, 3)])],
            vec![series("b", &[(20, 5, 7)])],
        ];
        let expected = "a 10:2/1#2=2, b 10:1/1#1=1 20:11/3#7=5 30:14/3#4=5";
        for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 3, 2, 0]] {
            assert_eq!(text(&merge_time_series(order.map(|at| parts[at].clone()))), expected);
        }
        let [first, second, third, fourth] = parts;
        let nested = merge_time_series([merge_time_series([third, first]), merge_time_series([fourth, second])]);
        assert_eq!(text(&nested), expected);
    }

    #[test]
    fn annotations_are_told_once_and_bounded() {
        let noted = |values: std::ops::Range<usize>| {
            let mut part = series("a", &[(10, 1, 1)]);
            part.points[0].annotations =
                values.map(|value| Label { name: "k".into(), value: format!("{value:03}").into() }).collect();
            vec![part]
        };
        let values = |parts: [std::ops::Range<usize>; 3]| {
            let merged = merge_time_series(parts.map(noted));
            let annotations = &merged[0].points[0].annotations;
            annotations.iter().map(|label| label.value.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(values([0..2, 1..3, 0..0]), ["000", "001", "002"]);
        let all = values([0..60, 50..90, 10..20]);
        assert_eq!((all.len(), all[63].as_str()), (PartialTimeSeriesPoint::ANNOTATIONS_MAX, "063"));
        assert_eq!(values([10..20, 50..90, 0..60]), all);
    }
}
