//! A view of stored profiles that has only the pushes of the processes that a [`ProcessFilter`] accepts.
//!
//! The view restricts each read to the series and time ranges of those processes. Every kind of query therefore works on it unchanged, and
//! can still use precomputed sums.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::process::ProcessFilter;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{TimestampMs, TimestampNs};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::{CacheKey, PartitionInfo, ProfileSource, ProfileSourceError};

/// A view of a [`ProfileSource`] that is restricted to some profiled processes, each within its own time ranges.
pub(crate) struct ProcessFilteredSource<'a> {
    pub(crate) source: &'a dyn ProfileSource,
    pub(crate) filter: &'a ProcessFilter,
}

/// The reads that a query needs from one partition. Each key is a time range (both ends included), and its value lists the series to read
/// in that range.
type Reads = BTreeMap<(TimestampNs, TimestampNs), Vec<u32>>;

impl ProcessFilteredSource<'_> {
    pub(crate) async fn plan(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
    ) -> Result<Reads, ProfileSourceError> {
        let entries = self.source.series(part).await?;
        let mut reads = Reads::new();
        for &one in series {
            for &(first_ms, last_ms) in self.filter.time_ranges_to_include(&entries[one as usize].labels) {
                let from = from.max(TimestampMs(first_ms).to_ns());
                let to = to.min(TimestampMs(last_ms).last_ns_of_millisecond());
                if from <= to {
                    reads.entry((from, to)).or_default().push(one);
                }
            }
        }
        Ok(reads)
    }
}

#[async_trait]
impl ProfileSource for ProcessFilteredSource<'_> {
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
        for ((from, to), series) in self.plan(part, series, from, to).await? {
            self.source.profiles(part, &series, from, to, sink).await?;
        }
        Ok(())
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
        for ((from, to), series) in self.plan(part, series, from, to).await? {
            self.source.samples(part, &series, from, to, columns, sink).await?;
        }
        Ok(())
    }

    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        for ((from, to), series) in self.plan(part, series, from, to).await? {
            self.source.summed(part, &series, from, to, sink).await?;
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
