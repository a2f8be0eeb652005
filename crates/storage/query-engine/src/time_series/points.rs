//! The points of one resulting series of a time series query, that is, of one combination of `group_by` label values.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flamelake_model::rows::ProfileRow;
use flamelake_model::{Label, Labels, ProfileId, TimestampNs};
use flamelake_query_model::query::{ExemplarCandidate, PartialTimeSeriesPoint};

use crate::grid::TimeGrid;
use crate::labels::{common_labels, without_annotations, without_names};

/// The points of one result series of a time series query, by time bucket. It also tracks the profiles that may be returned as examples
/// (exemplars) for these points.
#[derive(Default)]
pub(super) struct GroupPoints {
    sums: BTreeMap<u64, (i64, u64)>,
    candidates: HashMap<(u64, ProfileId), Candidate, foldhash::fast::RandomState>,
    annotations: BTreeMap<u64, BTreeSet<Label>>,
}

/// A profile that may be returned as the exemplar of a time bucket. If the profile is split into several series, `value` is their total,
/// and `labels` are the labels that they have in common.
struct Candidate {
    time_ns: i64,
    value: i64,
    labels: Labels,
}

impl GroupPoints {
    /// Adds `value` to the sum of a time bucket, and `count` to its number of profiles. `count` is 0 if the value belongs to a profile that
    /// was already counted in another series.
    pub(super) fn add(&mut self, bucket: u64, value: i64, count: u64) {
        let (sum, profiles) = self.sums.entry(bucket).or_default();
        *sum = sum.wrapping_add(value);
        *profiles += count;
    }

    pub(super) fn annotate(&mut self, bucket: u64, annotation: &Label) {
        let annotations = self.annotations.entry(bucket).or_default();
        if annotations.insert(annotation.clone()) && annotations.len() > PartialTimeSeriesPoint::ANNOTATIONS_MAX {
            annotations.pop_last();
        }
    }

    pub(super) fn add_exemplar_candidate(&mut self, bucket: u64, profile: &ProfileRow, value: i64, labels: &Labels) {
        self.candidates
            .entry((bucket, profile.id))
            .and_modify(|candidate| {
                candidate.time_ns = candidate.time_ns.min(profile.time_ns);
                candidate.value = candidate.value.wrapping_add(value);
                candidate.labels = common_labels(&candidate.labels, labels);
            })
            .or_insert_with(|| Candidate { time_ns: profile.time_ns, value, labels: labels.clone() });
    }

    /// Returns the number of points.
    pub(super) fn len(&self) -> usize {
        self.sums.len()
    }

    /// Returns the number of profiles that are tracked as possible exemplars.
    pub(super) fn candidate_count(&self) -> usize {
        self.candidates.len()
    }

    /// Returns the points in order of time. The labels of `group_by` are removed from the exemplars.
    pub(super) fn finish(mut self, grid: &TimeGrid, group_by: &[String]) -> Vec<PartialTimeSeriesPoint> {
        let mut exemplars: HashMap<u64, Vec<ExemplarCandidate>> = HashMap::new();
        for ((bucket, profile_id), candidate) in self.candidates {
            let timestamp = TimestampNs(candidate.time_ns).to_ms();
            let labels = without_annotations(&without_names(&candidate.labels, group_by));
            let exemplar = ExemplarCandidate { timestamp, profile_id, value: candidate.value, labels };
            exemplars.entry(bucket).or_default().push(exemplar);
        }
        let mut of = |bucket| {
            let mut exemplars = exemplars.remove(&bucket).unwrap_or_default();
            exemplars.sort_by_key(|exemplar| exemplar.profile_id);
            exemplars
        };
        self.sums
            .into_iter()
            .map(|(bucket, (sum, profiles))| {
                let timestamp = grid.timestamp(bucket);
                let annotations = self.annotations.remove(&bucket).unwrap_or_default().into_iter().collect();
                PartialTimeSeriesPoint { timestamp, sum, profiles, exemplars: of(bucket), annotations }
            })
            .collect()
    }
}
