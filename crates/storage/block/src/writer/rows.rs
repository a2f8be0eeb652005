//! Converts a partition's series, profiles and samples to columns.

use arrow_array::builder::FixedSizeBinaryBuilder;
use arrow_array::{Int64Array, StringArray, UInt32Array, UInt64Array};
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::{FastDivisorForMultiples, Labels, greatest_common_divisor, label_name};

use super::column::{Column, Run, labels_builder, part_column, push_run, values};
use super::preorder::DROPPED;
use super::pushes::SeriesProfiles;
use super::rollups::RollupWriter;
use super::service_rollups::ServiceRollups;

/// Number of samples that are buffered before they are passed on.
const BATCH_ROWS: usize = 64 * 1024;
/// The same for samples with span ids or trace ids. Their row groups are smaller, and a row group can end only after a batch.
const ID_BATCH_ROWS: usize = 8 * 1024;

/// Collects profiles and series, and passes samples on in batches.
pub(super) struct SeriesWriter {
    part: u16,
    /// Row number in the file of the partition's first sample.
    first_sample: u64,
    /// Expected number of samples in the partition, which is used to size buffers.
    samples_total: u64,
    samples_done: u64,
    samples: Samples,
    profiles: Profiles,
    series: Series,
    service_name: String,
    /// Scratch space for sorting one profile's samples. Each key has the new stack id in its high half and the sample's index in its low
    /// half.
    order: Vec<u64>,
    rollups: Option<RollupWriter>,
    pub(super) service_rollups: Option<ServiceRollups>,
}

#[derive(Default)]
struct Samples {
    series: Vec<Run>,
    profile: Vec<Run>,
    stack: Vec<u32>,
    value: Vec<i64>,
    /// The span id of each sample, where 0 means no span. The vector stays empty until a series has spans.
    span: Vec<u64>,
    /// The trace id of each sample, where all zeros mean no trace. The vector stays empty until a series has traces.
    trace: Vec<[u8; 16]>,
}

#[derive(Default)]
struct Profiles {
    series: Vec<Run>,
    rows: Vec<ProfileRow>,
    first_sample: Vec<u64>,
}

#[derive(Default)]
struct Series {
    labels: Vec<Labels>,
    min_time_ns: Vec<i64>,
    max_time_ns: Vec<i64>,
    first_profile: Vec<u32>,
    profiles: Vec<u32>,
    samples: Vec<u64>,
    total: Vec<i64>,
    scale: Vec<i64>,
}

/// The columns of `profiles`, and the totals for the partition's metadata.
pub(super) struct FinishedProfiles {
    pub(super) columns: Vec<Column>,
    /// The column `received_bytes`, which only some blocks have.
    pub(super) sizes: Column,
    pub(super) count: u64,
    pub(super) samples: u64,
    pub(super) min_time_ns: i64,
    pub(super) max_time_ns: i64,
}

/// The finished columns of the table `series`, with the values for the partition's metadata.
pub(super) struct FinishedSeries {
    pub(super) columns: Vec<Column>,
    pub(super) count: u64,
    pub(super) service_name: String,
}

impl SeriesWriter {
    pub(super) fn new(
        part: u16,
        service_name: String,
        first_sample: u64,
        samples_total: u64,
        rollups: Option<RollupWriter>,
    ) -> Self {
        Self {
            part,
            first_sample,
            samples_total,
            samples_done: 0,
            samples: Samples::new(samples_total, BATCH_ROWS),
            profiles: Profiles::default(),
            series: Series::default(),
            service_name,
            order: Vec::new(),
            rollups,
            service_rollups: None,
        }
    }

    /// Adds a series. `sink` receives columns of `samples` whenever a batch is full.
    pub(super) fn write(
        &mut self,
        mut rows: ProfilesOfOneSeries,
        new_stacks: &[u32],
        sink: &mut dyn FnMut(Vec<Column>),
    ) {
        rows.profiles.sort_by_key(|row| (row.time_ns, row.id));
        let scale = scale(&rows.values);
        self.start_series(&rows, scale.value());
        for row in &rows.profiles {
            self.write_profile(row, &rows, scale, new_stacks);
            let has_ids = !self.samples.span.is_empty() || !self.samples.trace.is_empty();
            let batch_rows = if has_ids { ID_BATCH_ROWS } else { BATCH_ROWS };
            if self.samples.stack.len() >= batch_rows {
                let next = Samples::new(self.samples_total.saturating_sub(self.samples_done), batch_rows);
                sink(std::mem::replace(&mut self.samples, next).into_columns(self.part));
            }
        }
        if let Some(rollups) = &mut self.rollups {
            rollups.end_series(self.series.labels.len() as u32 - 1, scale.value());
        }
    }

    /// Removes and returns the writer that holds the precomputed sums of all series so far. Returns `None` if no such sums are computed.
    pub(super) fn take_rollups(&mut self) -> Option<RollupWriter> {
        self.rollups.take()
    }

    /// Returns the labels and profiles of each series that has been written.
    pub(super) fn profiles(&self) -> Vec<SeriesProfiles<'_>> {
        let Series { labels, first_profile, profiles, .. } = &self.series;
        let rows = first_profile
            .iter()
            .zip(profiles)
            .map(|(first, count)| &self.profiles.rows[*first as usize..][..*count as usize]);
        labels.iter().zip(rows).collect()
    }

    fn start_series(&mut self, rows: &ProfilesOfOneSeries, scale: i64) {
        let series = &mut self.series;
        if let Some(rollups) = &mut self.service_rollups {
            rollups.start_series(series.labels.len() as u32, &rows.labels);
        }
        series.labels.push(rows.labels.clone());
        series.min_time_ns.push(rows.profiles.first().map_or(0, |row| row.time_ns));
        series.max_time_ns.push(rows.profiles.last().map_or(0, |row| row.time_ns));
        series.first_profile.push(self.profiles.rows.len() as u32);
        series.profiles.push(rows.profiles.len() as u32);
        series.samples.push(rows.profiles.iter().map(|row| u64::from(row.samples_end - row.samples_start)).sum());
        series.total.push(rows.profiles.iter().fold(0, |sum, row| sum.wrapping_add(row.total)));
        series.scale.push(scale);
    }

    fn write_profile(
        &mut self,
        row: &ProfileRow,
        rows: &ProfilesOfOneSeries,
        scale: FastDivisorForMultiples,
        new_stacks: &[u32],
    ) {
        let range = row.samples_start as usize..row.samples_end as usize;
        let series = self.series.labels.len() as u32 - 1;
        let profile = self.profiles.rows.len() as u32;
        self.order.clear();
        self.order.extend(range.clone().map(|at| u64::from(new_stacks[rows.stacks[at] as usize]) << 32 | at as u64));
        debug_assert!(self.order.iter().all(|key| (key >> 32) as u32 != DROPPED), "every stack of a sample was marked");
        // The samples are usually still sorted after their stacks are renumbered, so check before sorting.
        if !self.order.is_sorted() {
            self.order.sort_unstable();
        }
        let samples = &mut self.samples;
        push_run(&mut samples.series, series, range.len());
        push_run(&mut samples.profile, profile, range.len());
        samples.add_spans(&self.order, rows);
        samples.stack.extend(self.order.iter().map(|key| (key >> 32) as u32));
        samples.value.extend(self.order.iter().map(|key| scale.divide_exact(rows.values[*key as u32 as usize])));
        let written = samples.stack.len() - range.len();
        if let Some(rollups) = &mut self.service_rollups {
            rollups.add(row.time_ns, scale.value(), &samples.stack[written..], &samples.value[written..]);
        }
        if let Some(rollups) = &mut self.rollups {
            rollups.add(row.time_ns, scale.value(), &samples.stack[written..], &samples.value[written..]);
        }
        push_run(&mut self.profiles.series, series, 1);
        self.profiles.first_sample.push(self.first_sample + self.samples_done);
        self.profiles.rows.push(*row);
        self.samples_done += range.len() as u64;
    }

    /// Returns the remaining samples, the profiles and the series.
    pub(super) fn finish(self) -> (Vec<Column>, FinishedProfiles, FinishedSeries) {
        let samples = self.samples.into_columns(self.part);
        let profiles = self.profiles.finish(self.part, self.samples_done);
        (samples, profiles, self.series.finish(self.part, self.service_name))
    }
}

impl Samples {
    /// Reserves room for one batch, but not for more than the `remaining` samples, because the columns keep their capacity.
    fn new(remaining: u64, batch_rows: usize) -> Self {
        let rows = remaining.min((batch_rows + batch_rows / 8) as u64) as usize;
        Self { stack: Vec::with_capacity(rows), value: Vec::with_capacity(rows), ..Self::default() }
    }

    /// Appends the span ids and trace ids of a profile's samples. Call this before appending the stacks of the same
    /// samples.
    fn add_spans(&mut self, order: &[u64], rows: &ProfilesOfOneSeries) {
        let before = self.stack.len();
        if !rows.spans.is_empty() || !self.span.is_empty() {
            self.span.resize(before, 0);
            self.span.extend(order.iter().map(|key| rows.spans.get(*key as u32 as usize).copied().unwrap_or_default()));
        }
        if !rows.traces.is_empty() || !self.trace.is_empty() {
            self.trace.resize(before, [0; 16]);
            self.trace
                .extend(order.iter().map(|key| rows.traces.get(*key as u32 as usize).copied().unwrap_or_default()));
        }
    }

    fn into_columns(self, part: u16) -> Vec<Column> {
        let rows = self.stack.len();
        let spans = if self.span.is_empty() {
            Column::Nulls(rows)
        } else {
            values(self.span.iter().map(|span| (*span != 0).then_some(*span)).collect::<UInt64Array>())
        };
        vec![
            part_column(part, rows),
            Column::Runs(self.series),
            Column::Runs(self.profile),
            values(UInt32Array::from(self.stack)),
            values(Int64Array::from(self.value)),
            spans,
            trace_column(&self.trace, rows),
        ]
    }
}

fn trace_column(traces: &[[u8; 16]], rows: usize) -> Column {
    if traces.is_empty() {
        return Column::Nulls(rows);
    }
    let mut builder = FixedSizeBinaryBuilder::with_capacity(rows, 16);
    for trace in traces {
        if *trace == [0; 16] {
            builder.append_null();
        } else {
            builder.append_value(trace).expect("16 bytes");
        }
    }
    values(builder.finish())
}

impl Profiles {
    fn finish(self, part: u16, samples: u64) -> FinishedProfiles {
        let rows = &self.rows;
        let number =
            |field: fn(&ProfileRow) -> i64| -> Column { values(Int64Array::from_iter_values(rows.iter().map(field))) };
        let mut ids = FixedSizeBinaryBuilder::with_capacity(rows.len(), 16);
        for row in rows {
            ids.append_value(row.id.0).expect("16 bytes");
        }
        let columns: Vec<Column> = vec![
            part_column(part, rows.len()),
            Column::Runs(self.series),
            values(UInt32Array::from_iter_values(0..rows.len() as u32)),
            number(|row| row.time_ns),
            values(ids.finish()),
            number(|row| row.duration_ns),
            number(|row| row.period),
            number(|row| row.total),
            values(UInt64Array::from(self.first_sample)),
            values(UInt32Array::from_iter_values(rows.iter().map(|row| row.samples_end - row.samples_start))),
        ];
        FinishedProfiles {
            columns,
            sizes: values(UInt32Array::from_iter_values(rows.iter().map(|row| row.received_bytes))),
            count: rows.len() as u64,
            samples,
            min_time_ns: rows.iter().map(|row| row.time_ns).min().unwrap_or_default(),
            max_time_ns: rows.iter().map(|row| row.time_ns).max().unwrap_or_default(),
        }
    }
}

impl Series {
    fn finish(self, part: u16, service_name: String) -> FinishedSeries {
        let count = self.labels.len();
        let types = self.labels.iter().map(|labels| labels.value_or_empty(label_name::PROFILE_TYPE));
        let columns: Vec<Column> = vec![
            part_column(part, count),
            values(UInt32Array::from_iter_values(0..count as u32)),
            values(StringArray::from_iter_values(std::iter::repeat_n(&service_name, count))),
            values(StringArray::from_iter_values(types)),
            labels_column(&self.labels),
            values(Int64Array::from(self.min_time_ns)),
            values(Int64Array::from(self.max_time_ns)),
            values(UInt32Array::from(self.first_profile)),
            values(UInt32Array::from(self.profiles)),
            values(UInt64Array::from(self.samples)),
            values(Int64Array::from(self.total)),
            values(Int64Array::from(self.scale)),
        ];
        FinishedSeries { columns, count: count as u64, service_name }
    }
}

fn labels_column(series: &[Labels]) -> Column {
    let mut builder = labels_builder();
    for labels in series {
        for label in labels {
            builder.keys().append_value(&label.name);
            builder.values().append_value(&label.value);
        }
        builder.append(true).expect("as many keys as values");
    }
    values(builder.finish())
}

/// Returns the greatest common divisor of all values, at least 1. Values are stored divided by it, which makes them smaller without loss.
fn scale(values: &[i64]) -> FastDivisorForMultiples {
    FastDivisorForMultiples::new(greatest_common_divisor(values.iter().copied()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_share_a_scale() {
        for (values, expected) in [
            (&[][..], 1),
            (&[0, 0], 1),
            (&[20, 30, 0], 10),
            (&[7, 3], 1),
            (&[i64::MIN], 1),
            (&[-6, 9], 3),
            (&[i64::MAX], i64::MAX),
        ] {
            assert_eq!(scale(values).value(), expected, "{values:?}");
        }
    }
}
