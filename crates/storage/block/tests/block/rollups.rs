//! For any time range, sums are the same with and without rollups.

use std::collections::BTreeMap;

use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::{BlockReader, SampleFetchPlanner, SampleGranularity, SampleSelection};
use flamelake_block::writer::{BlockProvenance, BlockWriter, FinishedBlock};
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use proptest::prelude::*;

use crate::support::{Shape, ULID, open, partition, store, tenant, write};

const MINUTE: i64 = 60_000_000_000;

pub(crate) fn with_rollups(rows: Vec<InMemoryPartition>) -> FinishedBlock {
    finish(BlockWriter::new(ULID).unwrap().with_rollups().unwrap(), rows)
}

fn finish(mut writer: BlockWriter, rows: Vec<InMemoryPartition>) -> FinishedBlock {
    for rows in rows {
        writer.write_partition(rows).unwrap();
    }
    let log_ranges = Vec::new();
    let sources = Vec::new();
    writer.finish(BlockProvenance { ulid: ULID, tenant: tenant(), level: 1, log_ranges, sources }).unwrap()
}

/// Returns the sums by series and stack, and the number of rows that were read.
async fn sums(reader: &BlockReader, from: i64, to: i64, rolled: bool) -> (BTreeMap<(u32, u32), i64>, usize) {
    let series: Vec<u32> = (0..reader.read_partition_series(0).await.unwrap().len() as u32).collect();
    let mut sums: BTreeMap<(u32, u32), i64> = BTreeMap::new();
    let mut rows = 0_usize;
    let mut sink = |batch: SampleBatch<'_>| {
        rows += batch.stacks.len();
        for (stack, value) in batch.stacks.iter().zip(batch.values) {
            // Skip values that are not positive, as flame graphs do.
            if *value > 0 {
                let sum = sums.entry((batch.series, *stack)).or_default();
                *sum = sum.wrapping_add(*value);
            }
        }
    };
    let from = TimestampNs(from);
    let to = TimestampNs(to);
    if rolled {
        reader.read_samples_using_rollups(0, &series, from, to, &mut sink).await.unwrap();
    } else {
        reader.read_sample_batches(0, &series, from, to, OptionalSampleColumns::default(), &mut sink).await.unwrap();
    }
    (sums, rows)
}

/// Generates a partition whose profiles span about five hours.
fn rows(seed: u64, shape: Shape, odd: bool) -> InMemoryPartition {
    rows_times(seed, shape, odd, 1)
}

/// Like `rows`, with all values scaled by `factor`.
fn rows_times(seed: u64, shape: Shape, odd: bool, factor: i64) -> InMemoryPartition {
    let mut rows = partition("a", seed, shape);
    for series in &mut rows.series {
        let count = series.profiles.len() as i64;
        for (at, profile) in (0..).zip(&mut series.profiles) {
            profile.time_ns += at * 300 * MINUTE / count.max(1);
        }
        if !odd {
            for value in &mut series.values {
                *value = value.unsigned_abs().clamp(1, 1 << 40) as i64;
            }
            if factor > 1 {
                for value in &mut series.values {
                    *value = (*value % 2 + 1).wrapping_mul(factor);
                }
            }
        }
    }
    rows
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(30))]
    #[test]
    fn sums_are_exact(
        seed in any::<u64>(), series in 1..4_usize, profiles in 0..120_usize, samples in 0..20_usize, odd in any::<bool>(),
        bits in 0..63_u32,
        ranges in proptest::collection::vec((0..320_i64, 0..320_i64, 0..3_i64), 1..8),
    ) {
        let block = with_rollups(vec![rows_times(seed, Shape { series, profiles, samples, spans: odd }, odd, 1 << bits)]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let bucket = store(&block.files).await;
            for (from, length, shift) in ranges {
                // Test both a fresh reader and a reader that has already cached decoded data.
                let rolled = open(&bucket).await.unwrap();
                let single = open(&bucket).await.unwrap();
                let to = (from + length) * MINUTE + shift - 1;
        let from = from * MINUTE - shift;
                assert_eq!(sums(&rolled, from, to, true).await.0, sums(&single, from, to, false).await.0);
                assert_eq!(sums(&single, from, to, true).await.0, sums(&single, from, to, false).await.0);
            }
            let reader = open(&bucket).await.unwrap();
            let all = sums(&reader, i64::MIN, i64::MAX, true).await.0;
            assert_eq!(all, sums(&reader, i64::MIN, i64::MAX, false).await.0);
        });
    }

    #[test]
    fn cached_pieces_change_no_sum(
        seed in any::<u64>(), samples in 1..200_usize, odd in any::<bool>(), cache_bits in 10..22_u32,
        ranges in proptest::collection::vec((0..320_i64, 0..200_i64), 10..30),
    ) {
        let block = with_rollups(vec![rows(seed, Shape { series: 3, profiles: 300, samples, spans: false }, odd)]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let bucket = store(&block.files).await;
            let cached = open(&bucket).await.unwrap().with_sample_cache(1 << cache_bits);
            let single = open(&bucket).await.unwrap();
            for (from, length) in ranges {
                let to = (from + length) * MINUTE;
        let from = from * MINUTE;
                // Entries are evicted only during planning.
                let selection = SampleSelection {
                    partition_number: 0,
                    series_indexes: &[0, 1, 2],
                    from: TimestampNs(from),
                    to: TimestampNs(to),
                    rows_with_ids: None,
                };
                let mut planner = SampleFetchPlanner::new(&cached, SampleGranularity::Summed);
                planner.add_samples(selection).await.unwrap();
                let plan = planner.finish();
                if length % 2 == 0 {
                    plan.decode_into_cache(&cached, &[0]).await.unwrap();
                }
                assert_eq!(sums(&cached, from, to, true).await.0, sums(&single, from, to, false).await.0);
            }
        });
    }
}

#[tokio::test]
async fn whole_hours_are_read_from_fewer_rows_and_blocks_without_rollups_as_before() {
    let shape = Shape { series: 2, profiles: 600, samples: 20, spans: false };
    let with = with_rollups(vec![rows(7, shape, false)]);
    let without = write(vec![rows(7, shape, false)]);
    assert_eq!((with.files.len(), without.files.len()), (10, 8));
    let with = store(&with.files).await;
    let without = store(&without.files).await;
    let with = open(&with).await.unwrap();
    let without = open(&without).await.unwrap();
    let from = 60 * MINUTE;
    let to = 240 * MINUTE - 1;
    let (one, few) = sums(&with, from, to, true).await;
    let (other, many) = sums(&without, from, to, true).await;
    assert_eq!(one, other);
    assert!(few * 5 < many, "{few} of {many} rows");
}

#[tokio::test]
async fn days_are_read_from_long_rollups_with_the_same_sums() {
    const HOUR: i64 = 60 * MINUTE;
    let over_two_days = || {
        let mut rows = rows(7, Shape { series: 2, profiles: 1200, samples: 20, spans: false }, false);
        for series in &mut rows.series {
            for (at, profile) in (0..).zip(&mut series.profiles) {
                profile.time_ns = at * HOUR / 25;
            }
        }
        vec![rows]
    };
    let long = finish(
        BlockWriter::new(ULID).unwrap().with_rollups().unwrap().with_daily_and_service_rollups(),
        over_two_days(),
    );
    let long = store(&long.files).await;
    let short = store(&with_rollups(over_two_days()).files).await;
    let long = open(&long).await.unwrap();
    let short = open(&short).await.unwrap();
    for (from, to) in [(0, 24 * HOUR - 1), (1, 48 * HOUR), (5 * HOUR + 7, 37 * HOUR), (i64::MIN, i64::MAX)] {
        let from_long = sums(&long, from, to, true).await;
        let from_short = sums(&short, from, to, true).await;
        assert_eq!(from_long.0, sums(&short, from, to, false).await.0);
        assert!(from_long.1 * 2 < from_short.1, "{} and {} rows from {from} to {to}", from_long.1, from_short.1);
    }
}
