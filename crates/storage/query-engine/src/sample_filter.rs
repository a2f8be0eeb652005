//! Filters rows: profiles by their id, and samples by their span and trace ids.

use flamelake_model::ProfileId;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_query_model::query::SampleFilter;

/// The profile, span and trace ids of a [`SampleFilter`], sorted for binary search. The filter's condition on the call path is not part of
/// this type, and is tested per stack.
pub(crate) struct RowFilter {
    profiles: Vec<ProfileId>,
    spans: Vec<u64>,
    traces: Vec<[u8; 16]>,
}

impl RowFilter {
    pub(crate) fn new(filter: &SampleFilter) -> Self {
        Self {
            profiles: sorted(&filter.profile_ids),
            spans: sorted(&filter.span_ids),
            traces: sorted(&filter.trace_ids),
        }
    }

    /// Returns the optional columns that the filter needs.
    pub(crate) fn columns(&self) -> OptionalSampleColumns {
        OptionalSampleColumns { spans: !self.spans.is_empty(), traces: !self.traces.is_empty() }
    }

    /// Whether the profile passes the filter.
    pub(crate) fn accepts_profile(&self, profile: &ProfileRow) -> bool {
        self.profiles.is_empty() || self.profiles.binary_search(&profile.id).is_ok()
    }

    /// Whether every profile and sample passes.
    pub(crate) fn accepts_all(&self) -> bool {
        self.profiles.is_empty() && self.accepts_every_sample()
    }

    fn accepts_every_sample(&self) -> bool {
        self.spans.is_empty() && self.traces.is_empty()
    }

    /// Whether a sample passes. An absent column or a zero id means that the sample has no such id, so it never matches an id filter.
    fn accepts_sample(&self, batch: &SampleBatch<'_>, at: usize) -> bool {
        let span = self.spans.is_empty()
            || batch.spans.get(at).is_some_and(|id| *id != 0 && self.spans.binary_search(id).is_ok());
        span && (self.traces.is_empty()
            || batch.traces.get(at).is_some_and(|id| *id != [0; 16] && self.traces.binary_search(id).is_ok()))
    }

    /// Returns all stack ids and values of a profile, if the filter accepts every sample. Returns `None` if the samples have to be filtered
    /// one by one.
    pub(crate) fn unfiltered_samples<'b>(
        &self,
        batch: &SampleBatch<'b>,
        profile: &ProfileRow,
    ) -> Option<(&'b [u32], &'b [i64])> {
        let rows = profile.samples_start as usize..profile.samples_end as usize;
        let samples = batch.stacks.get(rows.clone()).zip(batch.values.get(rows));
        samples.filter(|_| self.accepts_every_sample())
    }

    /// Calls `take(stack, value)` for the samples of a profile that pass.
    pub(crate) fn for_each_sample(
        &self,
        batch: &SampleBatch<'_>,
        profile: &ProfileRow,
        mut take: impl FnMut(u32, i64),
    ) {
        let start = profile.samples_start as usize;
        let end = profile.samples_end as usize;
        let (Some(stacks), Some(values)) = (batch.stacks.get(start..end), batch.values.get(start..end)) else {
            debug_assert!(false, "a profile's sample range exceeds its batch");
            return;
        };
        let rows = (start..).zip(stacks.iter().zip(values));
        if self.accepts_every_sample() {
            for (_, (&stack, &value)) in rows {
                take(stack, value);
            }
        } else {
            for (_, (&stack, &value)) in rows.filter(|(at, _)| self.accepts_sample(batch, *at)) {
                take(stack, value);
            }
        }
    }
}

fn sorted<T: Ord + Copy>(ids: &[T]) -> Vec<T> {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids.dedup();
    ids
}
