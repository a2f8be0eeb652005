//! Adds up the samples of each span within a time slice.

use std::ops::Range;

use flamelake_model::rows::SampleBatch;
use flamelake_model::{Labels, ProfileId, TimestampNs};
use flamelake_query_model::heatmap::HeatmapProfileOrSpanKey;
use flamelake_query_model::heatmap_cells::CellCounter;
use flamelake_query_model::query::kind;
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};

use crate::service_series::{GroupedSeries, find_exemplar_labels};

#[derive(Clone, Copy)]
struct Sample<'a> {
    span_id: u64,
    trace_id: [u8; 16],
    value: i64,
    series: &'a GroupedSeries,
}

/// One profile of one series.
struct Row {
    group: u32,
    time_ns: i64,
    samples: Range<u32>,
}

/// The samples of one time slice that have a span.
pub(super) struct SpanSamples<'a> {
    samples: Vec<Sample<'a>>,
    rows: Vec<Row>,
}

impl<'a> SpanSamples<'a> {
    /// The memory per sample, if each profile has only one.
    pub(super) const SAMPLE_BYTES: usize = size_of::<Sample<'static>>() + size_of::<Row>();

    pub(super) fn with_capacity(samples: usize) -> Self {
        Self { samples: Vec::with_capacity(samples), rows: Vec::new() }
    }

    /// Adds the samples of a batch. The span id 0 means no span.
    pub(super) fn add(&mut self, series: &'a GroupedSeries, batch: &SampleBatch<'_>) {
        for profile in batch.profiles {
            let start = self.samples.len() as u32;
            for at in profile.samples_start as usize..profile.samples_end as usize {
                let Some(&span_id) = batch.spans.get(at) else { break };
                let Some(&value) = batch.values.get(at) else { break };
                if span_id != 0 {
                    let trace_id = batch.traces.get(at).copied().unwrap_or_default();
                    self.samples.push(Sample { span_id, trace_id, value, series });
                }
            }
            let samples = start..self.samples.len() as u32;
            if !samples.is_empty() {
                self.rows.push(Row { group: series.group, time_ns: profile.time_ns, samples });
            }
        }
    }

    /// Passes one dot for each span, group and time to `counter`.
    pub(super) async fn count(mut self, dots: &kind::Heatmap, counter: &mut CellCounter<'_>) {
        self.rows.sort_by_key(|row| (row.group, row.time_ns));
        let mut together = Vec::new();
        let mut since_pause = 0;
        let mut rest = &self.rows[..];
        while let Some(&Row { group, time_ns, .. }) = rest.first() {
            let rows;
            (rows, rest) =
                rest.split_at(rest.iter().take_while(|row| (row.group, row.time_ns) == (group, time_ns)).count());
            together.clear();
            for Row { samples, .. } in rows {
                together.extend_from_slice(&self.samples[samples.start as usize..samples.end as usize]);
            }
            count_at_time(&mut together, group, TimestampNs(time_ns), dots, counter);
            since_pause += together.len();
            if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                yield_to_other_tasks().await;
                since_pause = 0;
            }
        }
    }
}

fn count_at_time(
    samples: &mut [Sample<'_>],
    group: u32,
    time: TimestampNs,
    dots: &kind::Heatmap,
    counter: &mut CellCounter<'_>,
) {
    let span_of = |sample: &Sample<'_>| (sample.span_id, u128::from_le_bytes(sample.trace_id));
    samples.sort_unstable_by_key(span_of);
    for span in samples.chunk_by(|one, next| span_of(one) == span_of(next)) {
        let Sample { span_id, trace_id, .. } = span[0];
        let key = HeatmapProfileOrSpanKey { time, profile_id: ProfileId([0; 16]), span_id, trace_id };
        let value = span.iter().fold(0_i64, |sum, sample| sum.wrapping_add(sample.value));
        let labels = || match dots.labels {
            true => find_exemplar_labels(span.iter().map(|sample| sample.series), &dots.group_by),
            false => Labels::default(),
        };
        counter.add(group, key, value, labels);
    }
}
