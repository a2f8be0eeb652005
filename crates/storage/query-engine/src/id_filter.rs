//! A view of stored profiles that contains only the samples whose span, trace or profile id matches the query's selector (see
//! `flamelake_model::sample_ids`).
//!
//! The totals of profiles are recomputed from the samples that pass, so every kind of query works on the view unchanged.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::sample_ids::{CorrelationIdMatcher, CorrelationIds};
use flamelake_query_model::query::{Query, Reads};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::{CacheKey, PartitionInfo, ProfileSource, ProfileSourceError};

/// The span and trace id columns. The id filter always reads both, regardless of the columns that the query requests.
pub(crate) const ID_COLUMNS: OptionalSampleColumns = OptionalSampleColumns { spans: true, traces: true };

/// A view of a [`ProfileSource`] that has only the samples with a matching span, trace or profile id.
pub(crate) struct IdFilteredSource<'a> {
    source: &'a dyn ProfileSource,
    matchers: Vec<CorrelationIdMatcher>,
    /// If true, a profile without any matching sample is kept, with a total of 0.
    keeps_profiles: bool,
}

impl<'a> IdFilteredSource<'a> {
    /// Wraps `source` in the filter. Returns `None` if the query's selector has no matcher on span, trace or profile ids.
    pub(crate) fn new(source: &'a dyn ProfileSource, query: &Query) -> Option<Self> {
        let matchers = CorrelationIdMatcher::from_selector(&query.selection.selector);
        let keeps_profiles = matches!(query.reads(), Reads::Pushes(_));
        (!matchers.is_empty()).then_some(Self { source, matchers, keeps_profiles })
    }
}

/// The profiles and samples of one batch that match the id filter.
#[derive(Default)]
struct PassingRows {
    profiles: Vec<ProfileRow>,
    stacks: Vec<u32>,
    values: Vec<i64>,
    spans: Vec<u64>,
    traces: Vec<[u8; 16]>,
}

impl PassingRows {
    fn of(batch: &SampleBatch<'_>, matchers: &[&CorrelationIdMatcher], keeps_profiles: bool) -> Self {
        let mut rows = Self::default();
        // Consecutive samples often have the same ids, or no ids. Reuse the previous result to avoid running a regular expression for each
        // sample.
        let mut previous: Option<(CorrelationIds, bool)> = None;
        for profile in batch.profiles {
            let start = rows.stacks.len();
            let mut total = 0_i64;
            for at in profile.samples_start as usize..profile.samples_end as usize {
                let Some((&stack, &value)) = batch.stacks.get(at).zip(batch.values.get(at)) else { break };
                let span = batch.spans.get(at).copied().unwrap_or_default();
                let trace = batch.traces.get(at).copied().unwrap_or_default();
                let ids = CorrelationIds { profile: profile.id, span, trace };
                let known = previous.filter(|(known, _)| *known == ids).map(|(_, passes)| passes);
                let passes = known.unwrap_or_else(|| matchers.iter().all(|matcher| matcher.accepts(&ids)));
                previous = Some((ids, passes));
                if passes {
                    rows.stacks.push(stack);
                    rows.values.push(value);
                    rows.spans.push(span);
                    rows.traces.push(trace);
                    total = total.wrapping_add(value);
                }
            }
            if keeps_profiles || rows.stacks.len() > start {
                let samples_start = start as u32;
                let samples_end = rows.stacks.len() as u32;
                rows.profiles.push(ProfileRow { total, samples_start, samples_end, ..*profile });
            }
        }
        rows
    }
}

#[async_trait]
impl ProfileSource for IdFilteredSource<'_> {
    fn name(&self) -> String {
        self.source.name()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        self.source.partitions()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        self.source.series(part).await
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        let mut totals = |batch: SampleBatch<'_>| sink(batch.series, batch.profiles);
        self.samples(part, series, from, to, ID_COLUMNS, &mut totals).await
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        _columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        let entries = self.source.series(part).await?;
        let mut narrow = |batch: SampleBatch<'_>| {
            let labels = &entries[batch.series as usize].labels;
            let matchers: Vec<&CorrelationIdMatcher> =
                self.matchers.iter().filter(|one| one.needs_per_sample_check(labels)).collect();
            if matchers.is_empty() {
                return sink(batch);
            }
            let PassingRows { profiles, stacks, values, spans, traces } =
                &PassingRows::of(&batch, &matchers, self.keeps_profiles);
            if !profiles.is_empty() {
                sink(SampleBatch { series: batch.series, profiles, stacks, values, spans, traces });
            }
        };
        self.source.samples(part, series, from, to, ID_COLUMNS, &mut narrow).await
    }

    /// Precomputed sums (rollups) have no span, trace or profile ids, so this reads the individual samples instead.
    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.samples(part, series, from, to, ID_COLUMNS, sink).await
    }

    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        self.source.symbols(part, detail).await
    }

    async fn debug_info_version(&self, part: u32) -> Result<Option<CacheKey>, ProfileSourceError> {
        self.source.debug_info_version(part).await
    }
}
