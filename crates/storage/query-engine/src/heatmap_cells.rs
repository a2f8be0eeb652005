//! Counts the profiles or spans of a heatmap by time and value (docs/design/queries.md#heatmaps-and-exemplars). Each is first added up over
//! the series of its service, one time slice at a time.

mod bundles;
mod spans;

use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_model::{Labels, TimestampNs};
use flamelake_query_model::heatmap::{HeatmapDotKind, HeatmapProfileOrSpanKey};
use flamelake_query_model::heatmap_cells::{CellCounter, HeatmapCounts};
use flamelake_query_model::query::{Query, QueryStats, kind};
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::{boxed, yield_to_other_tasks};

use self::bundles::{SLICE_SAMPLES_MAX, count_samples, split_into_bundles};
use self::spans::SpanSamples;
use crate::bounds::process_bounds;
use crate::groups::Groups;
use crate::select::{SERIES_PER_CALL, SeriesFilter, select_series};
use crate::service_series::{ServiceSeries, TimeSlice};
use crate::whole_profiles::WholeProfiles;
use crate::{ProfileSource, ProfileSourceError};

/// Returns the cells for each combination of `group_by` label values.
#[boxed]
pub(crate) async fn query_heatmap_cells(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::HeatmapCells,
    memory: &QueryMemoryAccount,
    stats: &mut QueryStats,
) -> Result<HeatmapCounts, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let mut groups = Groups::new(&kind.dots.group_by);
    let mut scan = Scan {
        source,
        filter: &filter,
        dots: &kind.dots,
        counter: CellCounter::new(&kind.rules, kind.dots.step_ms),
        charge: memory.reserve_nothing(),
        stats,
    };
    for service in ServiceSeries::list(select_series(source, &filter).await?, &mut groups) {
        scan.counter.start_service();
        match kind.dots.dots {
            HeatmapDotKind::Profile => scan.count_profiles(&service).await?,
            HeatmapDotKind::Span => {
                for bundle in split_into_bundles(source, &filter, service, memory).await? {
                    scan.count_spans(&bundle).await?;
                }
            }
        }
    }
    Ok(scan.counter.finish(groups.into_values()))
}

/// One query on one source.
struct Scan<'a> {
    source: &'a dyn ProfileSource,
    filter: &'a SeriesFilter<'a>,
    dots: &'a kind::Heatmap,
    counter: CellCounter<'a>,
    charge: MemoryReservation,
    stats: &'a mut QueryStats,
}

impl Scan<'_> {
    async fn count_profiles(&mut self, service: &ServiceSeries) -> Result<(), ProfileSourceError> {
        let Self { source, filter, dots, .. } = *self;
        let rows_max = WholeProfiles::choose_slice_rows(service);
        let mut profiles = WholeProfiles::default();
        for slice in service.plan_slices(source, filter, <[ProfileRow]>::len, rows_max).await? {
            self.reserve(slice.size * WholeProfiles::ROW_BYTES).await?;
            self.stats.profiles += slice.size as u64;
            profiles.start_slice(slice.size);
            for partition in &service.partitions {
                let mut sink = |series: u32, rows: &[ProfileRow]| {
                    if let Some(series) = partition.find(series) {
                        profiles.add(series, rows);
                    }
                };
                partition.read_profiles(source, slice, &mut sink).await?;
            }
            let no_labels = Labels::default();
            for profile in profiles.list() {
                let time = TimestampNs(profile.time_ns);
                let key = HeatmapProfileOrSpanKey { time, profile_id: profile.id, span_id: 0, trace_id: [0; 16] };
                let labels =
                    || if dots.labels { profiles.find_labels(profile, &dots.group_by) } else { no_labels.clone() };
                self.counter.add(profile.group, key, profile.value, labels);
            }
        }
        self.reserve(0).await
    }

    async fn count_spans(&mut self, bundle: &ServiceSeries) -> Result<(), ProfileSourceError> {
        for slice in bundle.plan_slices(self.source, self.filter, count_samples, SLICE_SAMPLES_MAX).await? {
            self.reserve(slice.size * SpanSamples::SAMPLE_BYTES).await?;
            let samples = self.read_spans(bundle, slice).await?;
            samples.count(self.dots, &mut self.counter).await;
        }
        self.reserve(0).await
    }

    async fn read_spans<'s>(
        &mut self,
        bundle: &'s ServiceSeries,
        slice: TimeSlice,
    ) -> Result<SpanSamples<'s>, ProfileSourceError> {
        let Self { source, stats, .. } = self;
        let columns = OptionalSampleColumns { spans: true, traces: true };
        let mut samples = SpanSamples::with_capacity(slice.size);
        for partition in &bundle.partitions {
            for series in partition.selected.series.chunks(SERIES_PER_CALL) {
                let mut sink = |batch: SampleBatch<'_>| {
                    stats.profiles += batch.profiles.len() as u64;
                    stats.samples += count_samples(batch.profiles) as u64;
                    if let Some(series) = partition.find(batch.series) {
                        samples.add(series, &batch);
                    }
                };
                source.samples(partition.selected.part, series, slice.from, slice.to, columns, &mut sink).await?;
                yield_to_other_tasks().await;
            }
        }
        Ok(samples)
    }

    /// Checks the size of the result so far, and reserves its memory and that of the next slice.
    async fn reserve(&mut self, slice_bytes: usize) -> Result<(), ProfileSourceError> {
        let size = self.counter.size();
        size.check(&process_bounds())?;
        self.charge.resize_to_bytes(size.memory_bytes() + slice_bytes).await;
        Ok(())
    }
}
