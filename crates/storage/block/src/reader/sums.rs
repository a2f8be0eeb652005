//! Reads the [precomputed sums](crate::sums) of a partition, the part of a block that holds one service. This needs the partition's list of
//! series, but not its much longer list of profiles.

use std::ops::Range;

use arrow_array::types::Int64Type;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::rows::SampleBatch;
use flamelake_model::{DAY_MS, TimestampMs, TimestampNs, label_name};

use super::piece_cache::PieceOrigin;
use super::rollups::{ROLLUP_COLUMNS, Rollup, Rollups, as_pieces, as_profiles};
use super::{BlockReader, ReadError};
use crate::sums::{
    BucketedTimeRange, ProfileTotalsRow, ProfileTotalsSectionId, ProfileTotalsSectionKind, SECTIONS, time_range_ms,
};
use crate::table::{PUSH_COLUMNS, Table};

/// Inclusive time ranges that the precomputed sums of a whole service do not cover. They must be read from the individual series.
type TimeRangesWithoutRollups = Vec<(TimestampNs, TimestampNs)>;

impl BlockReader {
    /// Returns one section of the table `pushes`, which holds precomputed totals of profiles per time interval. The rows are sorted by
    /// their fields `series` and `owner`, and then by time. They are decoded once and cached.
    pub async fn read_precomputed_profile_totals(
        &self,
        partition_number: u16,
        section: ProfileTotalsSectionId,
    ) -> Result<&[ProfileTotalsRow], ReadError> {
        let (at, rows) = self.find_section(partition_number, section)?;
        let read = || async {
            let series = 0..self.series_index(partition_number).await?.entries.len() as i64;
            let rows = [rows];
            let read = self.table(Table::Pushes).await?.read(&PUSH_COLUMNS, &rows).await?;
            let columns: Vec<Vec<i64>> =
                PUSH_COLUMNS.iter().map(|name| read.numbers::<Int64Type>(name)).collect::<Result<_, _>>()?;
            let rows =
                (0..read.rows()).map(|row| decode(std::array::from_fn(|at| columns[at][row]), section.kind, &series));
            let rows: Box<[ProfileTotalsRow]> = rows.collect::<Option<_>>().ok_or_else(|| {
                read.damaged("a row refers to a series that does not exist, or has an invalid time or count")
            })?;
            self.count_cached(size_of_val(&*rows));
            Ok(rows)
        };
        Ok(self.kept(partition_number)?.pushes.get_or_init(Box::default)[at]
            .get_or_try_init(|| Box::pin(read()))
            .await?)
    }

    /// Returns the index of a section of the table `pushes`, and the section's rows in the file.
    pub(super) fn find_section(
        &self,
        part: u16,
        section: ProfileTotalsSectionId,
    ) -> Result<(usize, Range<u64>), ReadError> {
        let tables = &self.partition(part)?.tables;
        let at = SECTIONS.iter().position(|known| *known == section);
        let ProfileTotalsSectionId { kind, step_ms } = section;
        let at = at.ok_or_else(|| self.damaged_meta(format!("pushes.parquet has no section ({kind:?}, {step_ms})")))?;
        let first = tables.pushes.first + tables.push_sections[..at].iter().copied().map(u64::from).sum::<u64>();
        Ok((at, first..first + u64::from(tables.push_sections[at])))
    }

    /// Like [`read_samples_using_rollups`](Self::read_samples_using_rollups), but reads sums that were precomputed for the whole service. They include
    /// every series with the same profile type as the given series.
    ///
    /// Returns the time ranges that these sums do not cover. The caller must read those from the individual series.
    pub async fn read_service_rollups(
        &self,
        partition_number: u16,
        series_index: u32,
        range: BucketedTimeRange,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<TimeRangesWithoutRollups, ReadError> {
        let (rollups, gaps) = self.cover_service(partition_number, series_index, range).await?;
        let mut as_series = |batch: SampleBatch<'_>| sink(SampleBatch { series: series_index, ..batch });
        self.emit_pieces(
            PieceOrigin::new(Table::ServiceSamples, partition_number),
            None,
            &as_pieces(&as_profiles(&rollups)),
            &mut as_series,
        )
        .await?;
        Ok(gaps)
    }

    /// Chooses which precomputed sums of the whole service to read for a time range. Also returns the parts of the range that these sums do
    /// not cover.
    pub(super) async fn cover_service(
        &self,
        part: u16,
        series: u32,
        range: BucketedTimeRange,
    ) -> Result<(Vec<(u32, Rollup)>, TimeRangesWithoutRollups), ReadError> {
        let partition = self.partition(part)?;
        if partition.tables.service_step_s == 0 {
            return Ok((Vec::new(), vec![range.intersect_with(i64::MIN..=i64::MAX).into_inner()]));
        }
        let read = || async {
            let rows = [self.rows(part, Table::ServiceRollups)?];
            let columns = self.table(Table::ServiceRollups).await?.read(&ROLLUP_COLUMNS, &rows).await?;
            Rollups::decode(&columns, self.rows(part, Table::ServiceSamples)?)
                .inspect(|cached| self.count_cached(cached.memory_bytes()))
        };
        let all = self.kept(part)?.service_rollups.get_or_try_init(|| Box::pin(read())).await?;
        let entries = &self.series_index(part).await?.entries;
        let type_of =
            |series: u32| entries.get(series as usize).and_then(|entry| entry.labels.get(label_name::PROFILE_TYPE));
        // If the query's range includes the partition's first profile, extend the range by a day into the past. Do the same into the future
        // for the last profile. The added time has no profiles, so the result is unchanged, but sums over longer intervals now fit into the
        // range.
        let (first_ms, last_ms) = time_range_ms(partition);
        let from = TimestampMs(if range.from_ms <= first_ms { first_ms - DAY_MS } else { range.from_ms }).to_ns();
        let to =
            TimestampMs(if range.to_ms >= last_ms { last_ms + DAY_MS } else { range.to_ms }).last_ns_of_millisecond();
        let own = all.series().find(|first| type_of(*first) == type_of(series));
        let mut rollups = own.map(|own| all.cover(own, from.0, to.0).rollups).unwrap_or_default();
        rollups.sort_by_key(|rollup| (rollup.samples().start, rollup.samples().end));
        for rollup in &mut rollups {
            rollup.time_ns = rollup.time_ns.max(partition.min_time_ns);
        }
        let gaps = range.gaps(partition, i64::from(partition.tables.service_step_s) * 1000);
        Ok((
            rollups.into_iter().map(|rollup| (series, rollup)).collect(),
            gaps.into_iter().map(|(first_ms, last_ms)| range.intersect_with(first_ms..=last_ms).into_inner()).collect(),
        ))
    }
}

fn decode(row: [i64; 9], pushers: ProfileTotalsSectionKind, known: &Range<i64>) -> Option<ProfileTotalsRow> {
    let [series, owner, first_ms, spread_ms, tail_ms, pushes, timed_pushes, duration_ns, total] = row;
    let last_ms = first_ms.checked_add(spread_ms)?;
    let pushes = pushes.try_into().ok()?;
    let timed_pushes = timed_pushes.try_into().ok()?;
    let summary =
        PushSummary { first_ms, last_ms, end_ms: last_ms.checked_add(tail_ms)?, pushes, timed_pushes, duration_ns };
    let is_valid = pushes > 0
        && known.contains(&series)
        && known.contains(&owner)
        && (pushers != ProfileTotalsSectionKind::Members || known.contains(&total));
    is_valid.then_some(ProfileTotalsRow { series: series as u32, owner: owner as u32, summary, total })
}
