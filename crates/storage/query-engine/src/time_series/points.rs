//! The points of one resulting series of a time series query, that is, of one combination of `group_by` label values.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::{Label, Labels, TimestampNs};
use flamelake_query_model::query::{Exemplar, PartialTimeSeriesPoint};
use foldhash::HashMap;

use crate::grid::TimeGrid;
use crate::whole_profiles::WholeProfile;

/// The points of one result series of a time series query, by time bucket.
#[derive(Default)]
pub(super) struct GroupPoints {
    sums: HashMap<u64, Sum>,
    annotations: BTreeMap<u64, BTreeSet<Label>>,
}

#[derive(Default)]
struct Sum {
    value: i64,
    profiles: u64,
    exemplar: Option<Box<Exemplar>>,
}

impl GroupPoints {
    /// Adds `value` to the sum of a time bucket, and `count` to its number of profiles. `count` leaves out the profiles that were already
    /// counted in another series.
    pub(super) fn add(&mut self, bucket: u64, value: i64, count: u64) {
        let sum = self.sums.entry(bucket).or_default();
        sum.value = sum.value.wrapping_add(value);
        sum.profiles += count;
    }

    pub(super) fn annotate(&mut self, bucket: u64, annotation: &Label) {
        let annotations = self.annotations.entry(bucket).or_default();
        if annotations.insert(annotation.clone()) && annotations.len() > PartialTimeSeriesPoint::ANNOTATIONS_MAX {
            annotations.pop_last();
        }
    }

    /// Makes a profile the exemplar of a bucket if it ranks before the present one. Returns whether the bucket had none.
    pub(super) fn offer_exemplar(
        &mut self,
        bucket: u64,
        profile: &WholeProfile,
        labels: impl FnOnce() -> Labels,
    ) -> bool {
        let Some(Sum { exemplar: best, .. }) = self.sums.get_mut(&bucket) else { return false };
        // Most profiles lose before their labels are needed.
        if best
            .as_ref()
            .is_some_and(|best| (Reverse(best.value), best.profile_id) < (Reverse(profile.value), profile.id))
        {
            return false;
        }
        let timestamp = TimestampNs(profile.time_ns).to_ms();
        let offered = Exemplar { timestamp, profile_id: profile.id, value: profile.value, labels: labels() };
        let Some(best) = best else {
            *best = Some(Box::new(offered));
            return true;
        };
        if offered.rank() < best.rank() {
            **best = offered;
        }
        false
    }

    /// Returns the number of points.
    pub(super) fn len(&self) -> usize {
        self.sums.len()
    }

    /// Returns the points in order of time.
    pub(super) fn finish(mut self, grid: &TimeGrid) -> Vec<PartialTimeSeriesPoint> {
        let point = |(bucket, Sum { value, profiles, exemplar }): (u64, Sum)| {
            let annotations = self.annotations.remove(&bucket).unwrap_or_default().into_iter().collect();
            PartialTimeSeriesPoint { timestamp: grid.timestamp(bucket), sum: value, profiles, exemplar, annotations }
        };
        let mut points: Vec<_> = self.sums.into_iter().map(point).collect();
        points.sort_unstable_by_key(|point| point.timestamp);
        points
    }
}
