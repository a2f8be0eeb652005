//! Lists single profiles or spans, such as those of one trace. Each becomes a dot, which is a time and a value, and the dots are grouped by
//! label values.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_model::{Labels, ProfileId, TimestampNs};
use flamelake_query_model::heatmap::{
    HEATMAP_DOTS_MAX, HeatmapDot, HeatmapDotGroup, HeatmapDotKind, HeatmapProfileOrSpanKey,
};
use flamelake_query_model::query::{Query, QueryStats, kind};
use flamelake_runtime::yield_to_other_tasks;

use crate::bounds::check_dots;
use crate::groups::Groups;
use crate::labels::without_annotations;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::{ProfileSource, ProfileSourceError};

/// Returns one dot per profile or span. The dots are grouped by the values of the query's `group_by` labels, and the groups are sorted.
pub(crate) async fn query_heatmap(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::Heatmap,
    stats: &mut QueryStats,
) -> Result<Vec<HeatmapDotGroup>, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let mut dots = Dots::new(kind);
    for partition in select_series(source, &filter).await? {
        dots.start_partition(&partition);
        match kind.dots {
            HeatmapDotKind::Profile => profiles(source, &partition, &filter, &mut dots, stats).await?,
            HeatmapDotKind::Span => spans(source, &partition, &filter, &mut dots, stats).await?,
        }
    }
    Ok(dots.finish())
}

async fn profiles(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SeriesFilter<'_>,
    dots: &mut Dots<'_>,
    stats: &mut QueryStats,
) -> Result<(), ProfileSourceError> {
    for series in partition.series.chunks(SERIES_PER_CALL) {
        let mut sink = |series: u32, profiles: &[ProfileRow]| {
            stats.profiles += profiles.len() as u64;
            for profile in profiles {
                let key = HeatmapProfileOrSpanKey {
                    time: TimestampNs(profile.time_ns),
                    profile_id: profile.id,
                    span_id: 0,
                    trace_id: [0; 16],
                };
                dots.add(series, key, profile.total);
            }
        };
        source.profiles(partition.part, series, filter.from, filter.to, &mut sink).await?;
        check_dots(dots.count)?;
        yield_to_other_tasks().await;
    }
    Ok(())
}

async fn spans(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SeriesFilter<'_>,
    dots: &mut Dots<'_>,
    stats: &mut QueryStats,
) -> Result<(), ProfileSourceError> {
    let columns = OptionalSampleColumns { spans: true, traces: true };
    for series in partition.series.chunks(SERIES_PER_CALL) {
        let mut sink = |batch: SampleBatch<'_>| {
            for profile in batch.profiles {
                stats.profiles += 1;
                stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
                each_span(&batch, profile, |key, value| dots.add(batch.series, key, value));
            }
        };
        source.samples(partition.part, series, filter.from, filter.to, columns, &mut sink).await?;
        check_dots(dots.count)?;
        yield_to_other_tasks().await;
    }
    Ok(())
}

/// Calls `take` for each sample of a profile that has a span. The span id 0 means no span.
fn each_span(batch: &SampleBatch<'_>, profile: &ProfileRow, mut take: impl FnMut(HeatmapProfileOrSpanKey, i64)) {
    for at in profile.samples_start as usize..profile.samples_end as usize {
        let (Some(&span_id), Some(&value)) = (batch.spans.get(at), batch.values.get(at)) else { return };
        if span_id != 0 {
            let trace_id = batch.traces.get(at).copied().unwrap_or_default();
            let time = TimestampNs(profile.time_ns);
            take(HeatmapProfileOrSpanKey { time, profile_id: ProfileId([0; 16]), span_id, trace_id }, value);
        }
    }
}

/// Collects the heatmap's dots for each combination of `group_by` label values. It also maps the series of the current partition to these
/// groups.
struct Dots<'a> {
    query: &'a kind::Heatmap,
    groups: Groups<'a>,
    dots: Vec<BTreeMap<HeatmapProfileOrSpanKey, HeatmapDot>>,
    count: usize,
    /// For each series of the current partition: the index of its group, and the labels that its heatmap dots are reported with.
    series: HashMap<u32, (usize, Labels)>,
}

impl<'a> Dots<'a> {
    fn new(query: &'a kind::Heatmap) -> Self {
        Self { query, groups: Groups::new(&query.group_by), dots: Vec::new(), count: 0, series: HashMap::new() }
    }

    /// Assigns the partition's series to groups.
    fn start_partition(&mut self, partition: &SelectedPartition) {
        self.series.clear();
        let group_of = self.groups.resolve(partition);
        self.dots.resize_with(self.groups.count(), BTreeMap::new);
        for &series in &partition.series {
            let Some(group) = group_of.get(series) else { continue };
            let labels = &partition.entries[series as usize].labels;
            let of_dots = if self.query.labels {
                without_annotations(&labels.without(&self.query.group_by))
            } else {
                Labels::default()
            };
            self.series.insert(series, (group as usize, of_dots));
        }
    }

    fn add(&mut self, series: u32, key: HeatmapProfileOrSpanKey, value: i64) {
        let Some((group, labels)) = self.series.get(&series) else { return };
        let dot = HeatmapDot { key, value, labels: labels.clone() };
        match self.dots[*group].get_mut(&key) {
            Some(known) => known.merge(&dot),
            // Stop collecting. The count is already above the limit, so the next size check fails the query.
            None if self.count > HEATMAP_DOTS_MAX => {}
            None => {
                self.count += 1;
                self.dots[*group].insert(key, dot);
            }
        }
    }

    fn finish(self) -> Vec<HeatmapDotGroup> {
        let all = self.groups.into_values().into_iter().zip(self.dots).filter(|(_, dots)| !dots.is_empty());
        let mut groups: Vec<_> =
            all.map(|(group, dots)| HeatmapDotGroup { group, dots: dots.into_values().collect() }).collect();
        groups.sort_by(|left, right| left.group.cmp(&right.group));
        groups
    }
}
