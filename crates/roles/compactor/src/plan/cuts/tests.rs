//! Tests the planning of cuts by simulating the merges. The blocks hold one service, and each row is a pair of a minute and an id.

use std::collections::BTreeMap;

use flamelake_block::meta::{RowTimeBounds, Ulid, WriteAheadLogRange};
use proptest::prelude::*;

use super::*;
use crate::plan_sharded_merges;

const MINUTE: i64 = 60_000_000_000;
const DAY: i64 = 1440;

type Rows = BTreeSet<(i64, u8)>;

#[derive(Default)]
struct Store {
    live: BTreeMap<Ulid, (BlockMeta, Rows)>,
    /// Maximum number of rows that one job may read.
    rows_max: u64,
    retention_days: Option<i64>,
    written: u128,
}

impl Store {
    fn add(&mut self, rows: Rows, level: u32, log_ranges: Vec<WriteAheadLogRange>) {
        let Some(((first, _), (last, _))) = rows.first().zip(rows.last()) else { return };
        self.written += 1;
        let ulid = Ulid(self.written);
        let min_time_ns = first * MINUTE;
        let max_time_ns = last * MINUTE;
        let bytes = rows.len() as u64;
        let log_ranges = WriteAheadLogRange::merge_adjacent_or_overlapping(log_ranges).into();
        self.live.insert(
            ulid,
            (BlockMeta { ulid, level, min_time_ns, max_time_ns, bytes, log_ranges, ..BlockMeta::default() }, rows),
        );
    }

    fn flush(&mut self, ingester: u8, minutes: RangeInclusive<i64>, id: u8) {
        self.add(
            minutes.map(|minute| (minute, id)).collect(),
            0,
            vec![WriteAheadLogRange::new(format!("i{ingester}/A"), 0, 1)],
        );
    }

    /// Plans and runs tasks one at a time, as a compactor does, until the plan is empty.
    fn settle(&mut self, minute: i64) {
        let windows_ns = [120 * MINUTE, DAY * MINUTE];
        let bytes_max = self.rows_max;
        let limits = MergePlanLimits {
            windows_ns,
            grace_ns: 30 * MINUTE,
            blocks_max: 8,
            bytes_max,
            services_max: 64,
            may_cut: true,
            retention_ns: self.retention_days.map(|days| days * DAY * MINUTE),
            range_bytes_max: u64::MAX,
        };
        for _ in 0..5000 {
            let tasks = plan_sharded_merges(
                self.live.values().map(|(meta, _)| meta),
                &BTreeSet::new(),
                &limits,
                1,
                minute * MINUTE,
            );
            let taken: Vec<_> = tasks.iter().flat_map(|task| &task.job.blocks).collect();
            assert_eq!(taken.len(), taken.iter().collect::<BTreeSet<_>>().len(), "two tasks share a block");
            let Some(task) = tasks.first() else { return };
            let sources: Vec<_> = task.job.blocks.iter().map(|block| self.live.remove(block).unwrap()).collect();
            assert!(sources.len() == 1 || sources.iter().map(|(meta, _)| meta.bytes).sum::<u64>() <= bytes_max);
            for RowTimeBounds { first_ns, last_ns } in RowTimeBounds::split_timeline_at(&task.cuts) {
                let rows = sources
                    .iter()
                    .flat_map(|(_, rows)| rows)
                    .filter(|row| (first_ns..=last_ns).contains(&(row.0 * MINUTE)));
                let level = if task.ends_in_open_day && last_ns == i64::MAX { 1 } else { task.job.level };
                self.add(
                    rows.copied().collect(),
                    level,
                    sources.iter().flat_map(|(meta, _)| meta.log_ranges.to_vec()).collect(),
                );
            }
        }
        panic!("the planner keeps returning new tasks");
    }

    fn rows(&self) -> Vec<(i64, u8)> {
        let mut rows: Vec<_> = self.live.values().flat_map(|(_, rows)| rows).copied().collect();
        rows.sort_unstable();
        rows
    }
}

#[test]
fn a_small_tenant_pays_one_block_a_day_for_the_cut() {
    let mut store = Store { rows_max: 1 << 20, ..Store::default() };
    for start in (5..3 * DAY).step_by(240) {
        store.flush(0, start..=start + 239, 0);
        store.settle(start + 270);
    }
    assert_eq!((store.written, store.live.len()), (3 * (6 + 1 + 1), 3 + 1));
}

#[test]
fn copies_on_two_ingesters_meet_when_their_own_window_is_complete() {
    for repeated in (300..2 * DAY).step_by(37) {
        let mut store = Store { rows_max: 1 << 20, ..Store::default() };
        store.flush(0, repeated - 200..=repeated, 0);
        store.flush(1, repeated..=repeated + 130, 0);
        store.settle(repeated + 150);
        assert_eq!(store.rows().len(), 331, "minute {repeated}");
    }
}

#[test]
fn a_year_has_a_block_a_week_and_expires_by_the_day() {
    let mut store = Store { rows_max: 1 << 20, retention_days: Some(400), ..Store::default() };
    for day in 0..364 {
        store.flush(0, day * DAY..=day * DAY + 9, 0);
    }
    for (day, blocks) in [(366, 52), (398, 52), (399, 51 + 7), (406, 50 + 14)] {
        store.settle(day * DAY);
        assert_eq!((store.live.len(), store.rows().len()), (blocks, 3640), "day {day}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn late_copies_meet_in_a_week_and_no_week_outlasts_a_retention(
        flushes in proptest::collection::vec((0..15 * DAY, 0..900_i64, proptest::option::of(1..60_i64)), 0..24),
        rows_max in prop_oneof![1000..9000_u64, Just(1 << 20)],
    ) {
        let mut store = Store { rows_max, ..Store::default() };
        let mut all = Rows::new();
        for (day, (start, length, retention_days)) in (18..).zip(flushes) {
            store.flush(0, start..=start + length, 0);
            all.extend(store.rows());
            store.retention_days = retention_days;
            store.settle(day * DAY);
            prop_assert_eq!(store.rows(), all.clone().into_iter().collect::<Vec<_>>());
            let expires = |days: &RangeInclusive<i64>| retention_days.is_some_and(|kept| days.start() + kept <= day);
            prop_assert!(store.live.values().map(|(meta, _)| windows_of(meta, DAY * MINUTE)).filter(expires).all(|days| days.count() == 1));
        }
    }

    #[test]
    fn in_the_end_each_row_is_stored_once_in_its_own_day_however_large_the_service_is(
        flushes in proptest::collection::vec((0..3_u8, 0..3 * DAY, 0..900_i64, 0..3_u8, any::<bool>()), 0..16),
        rows_max in prop_oneof![100..400_u64, Just(1 << 20)],
    ) {
        let mut store = Store { rows_max, ..Store::default() };
        let mut all = Rows::new();
        for (step, (ingester, start, length, id, merges)) in (0..).zip(flushes) {
            store.flush(ingester, start..=start + length, id);
            all.extend(store.rows());
            if merges {
                store.settle(step * 300);
            }
        }
        store.settle(7 * DAY);
        prop_assert_eq!(store.rows(), all.into_iter().collect::<Vec<_>>());
        prop_assert!(store.live.values().all(|(meta, _)| windows_of(meta, DAY * MINUTE).count() == 1));
    }
}
