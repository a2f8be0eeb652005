//! A view of stored profiles without those that the query reads from another source (docs/design/copies.md).
//!
//! Every kind of query works on the view unchanged. Series without copies still use their precomputed sums.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{ProfileId, TimestampNs};
use flamelake_query_model::copies::{ListedRows, SeriesHash, ServiceHash};
use flamelake_query_model::query::Query;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::row_list::find_equal;
use crate::{CacheKey, PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError};

/// A view of a [`ProfileSource`] that hides some rows.
pub(crate) struct CopyFilteredSource<'a> {
    source: &'a dyn ProfileSource,
    partitions: Vec<PartitionInfo>,
    /// The rows to hide, by partition. Partitions without any are left out.
    copies: HashMap<u32, &'a [ListedRows]>,
}

/// The rows to hide, by the index of their series. Series without any are left out.
struct CopiesBySeries<'a>(HashMap<u32, &'a [ListedRows]>);

impl CopiesBySeries<'_> {
    fn contains(&self, series: u32, id: ProfileId) -> bool {
        self.0.get(&series).is_some_and(|lists| lists.iter().any(|rows| rows.ids.binary_search(&id).is_ok()))
    }
}

impl<'a> CopyFilteredSource<'a> {
    /// Returns `None` if the query hides no row of this source.
    pub(crate) fn new(source: &'a dyn ProfileSource, query: &'a Query) -> Option<Self> {
        let all = &query.filter.copies.as_ref()?.copies;
        let name = source.name();
        let own = all.iter().find(|rows| rows.source == name)?;
        let mut partitions = source.partitions();
        let mut copies = HashMap::new();
        for partition in &mut partitions {
            let hidden = find_equal(&own.rows, ServiceHash::new(&partition.service_name), |rows| rows.span.service);
            if !hidden.is_empty() {
                let without_copies = |all| PartitionContentId::WithoutCopies(CacheKey::from_inputs(&(all, hidden)));
                partition.rows_id = partition.rows_id.map(without_copies);
                copies.insert(partition.part, hidden);
            }
        }
        (!copies.is_empty()).then_some(Self { source, partitions, copies })
    }

    async fn find_copies(&self, part: u32, series: &[u32]) -> Result<CopiesBySeries<'a>, ProfileSourceError> {
        let mut by_series = HashMap::new();
        if let Some(copies) = self.copies.get(&part).copied() {
            let entries = self.source.series(part).await?;
            for &one in series {
                let hash = Some(SeriesHash::new(&entries[one as usize].labels));
                let hidden = find_equal(copies, hash, |rows| rows.span.series);
                if !hidden.is_empty() {
                    by_series.insert(one, hidden);
                }
            }
        }
        Ok(CopiesBySeries(by_series))
    }
}

/// Passes one profile of a batch on as a batch of its own.
fn pass_on_alone(batch: &SampleBatch<'_>, row: &ProfileRow, sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send)) {
    let samples = row.samples_start as usize..row.samples_end as usize;
    sink(SampleBatch {
        series: batch.series,
        profiles: &[ProfileRow { samples_start: 0, samples_end: samples.len() as u32, ..*row }],
        stacks: &batch.stacks[samples.clone()],
        values: &batch.values[samples.clone()],
        spans: batch.spans.get(samples.clone()).unwrap_or_default(),
        traces: batch.traces.get(samples).unwrap_or_default(),
    });
}

#[async_trait]
impl ProfileSource for CopyFilteredSource<'_> {
    fn name(&self) -> String {
        self.source.name()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        self.partitions.clone()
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
        let copies = self.find_copies(part, series).await?;
        let mut filter = |series: u32, rows: &[ProfileRow]| {
            for run in rows.split(|row| copies.contains(series, row.id)).filter(|run| !run.is_empty()) {
                sink(series, run);
            }
        };
        self.source.profiles(part, series, from, to, &mut filter).await
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        let copies = self.find_copies(part, series).await?;
        let mut filter = |batch: SampleBatch<'_>| {
            if !batch.profiles.iter().any(|row| copies.contains(batch.series, row.id)) {
                return sink(batch);
            }
            for row in batch.profiles.iter().filter(|row| !copies.contains(batch.series, row.id)) {
                pass_on_alone(&batch, row, sink);
            }
        };
        self.source.samples(part, series, from, to, columns, &mut filter).await
    }

    /// A precomputed sum of a series includes its copies, so such a series is read profile by profile.
    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        let copies = self.find_copies(part, series).await?;
        let (with_copies, others): (Vec<u32>, Vec<u32>) = series.iter().partition(|one| copies.0.contains_key(*one));
        if !others.is_empty() {
            self.source.summed(part, &others, from, to, sink).await?;
        }
        if !with_copies.is_empty() {
            self.samples(part, &with_copies, from, to, OptionalSampleColumns::default(), sink).await?;
        }
        Ok(())
    }

    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        self.source.symbols(part, detail).await
    }

    async fn debug_info_version(&self, part: u32) -> Result<Option<CacheKey>, ProfileSourceError> {
        self.source.debug_info_version(part).await
    }
}
