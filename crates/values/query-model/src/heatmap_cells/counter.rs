//! Sorts dots into cells. The engine counts the dots of its rows with it, and the querier those that were listed.

use std::collections::hash_map::Entry;
use std::mem::take;
use std::ops::RangeInclusive;

use flamelake_model::{Labels, TimestampMs, TimestampNs};
use foldhash::HashMap;

use super::{
    CellDetail, CellRules, CountedGroup, CountsSize, HeatmapCell, HeatmapCounts, HeatmapRows, SpanTime,
    VALUE_CELLS_MAX, ValueRange,
};
use crate::coverage::GroupByValues;
use crate::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapProfileOrSpanKey, sum_by_key};

/// Builds [`HeatmapCounts`] from dots. Groups are identified by numbers from 0 until the end.
#[derive(Debug)]
pub struct CellCounter<'a> {
    rules: &'a CellRules,
    step_ms: i64,
    rows: Option<HeatmapRows>,
    /// The groups have no label values and no cells yet, and their lists are not sorted.
    counts: HeatmapCounts,
    /// The key is the group, the column and the floor.
    cells: HashMap<(u32, TimestampMs, i64), HeatmapCell>,
    size: CountsSize,
    /// The milliseconds of the last dot's column. Most dots are in the same one, which saves a division.
    column_ms: Option<RangeInclusive<i64>>,
    /// The group and the time of the last span of the present service.
    last_span: Option<(u32, TimestampNs)>,
}

impl<'a> CellCounter<'a> {
    /// Creates a counter for columns of `step_ms`.
    pub fn new(rules: &'a CellRules, step_ms: i64) -> Self {
        Self {
            rules,
            step_ms: step_ms.max(1),
            rows: rules.rows.map(HeatmapRows::new),
            counts: HeatmapCounts::new(rules),
            cells: HashMap::default(),
            size: CountsSize::default(),
            column_ms: None,
            last_span: None,
        }
    }

    /// Counts lists of dots.
    pub fn count_lists(mut self, lists: Vec<HeatmapDotGroup>) -> HeatmapCounts {
        let mut groups = Vec::new();
        for (number, list) in (0..).zip(lists) {
            for HeatmapDot { key, value, labels } in list.dots {
                self.add(number, key, value, || labels);
            }
            groups.push(list.group);
        }
        self.finish(groups)
    }

    /// Says that the following dots are of another service, whose spans may continue those before.
    pub fn start_service(&mut self) {
        self.last_span = None;
    }

    /// Adds a dot with its whole value in the present service. The spans of one group and time must follow each other. `labels` is called
    /// only if the dot is kept.
    #[inline]
    pub fn add(&mut self, group: u32, key: HeatmapProfileOrSpanKey, value: i64, labels: impl FnOnce() -> Labels) {
        if self.counts.groups.len() <= group as usize {
            self.counts.groups.resize_with(group as usize + 1, CountedGroup::default);
        }
        if self.rules.shared_times.binary_search(&key.time).is_ok() {
            self.counts.groups[group as usize].dots.push(HeatmapDot { key, value, labels: labels() });
            self.size.dots += 1;
            return;
        }
        if key.span_id != 0 {
            self.record_time(group, key.time);
        }
        let own = ValueRange { min: value, max: value };
        self.counts.values = Some(self.counts.values.map_or(own, |known| known.join(own)));
        if self.counts.detail != CellDetail::Omitted {
            self.add_to_cell(group, key, value, labels);
        }
    }

    #[inline]
    fn record_time(&mut self, group: u32, time: TimestampNs) {
        let continues = self.last_span.replace((group, time)) == Some((group, time));
        let times = &mut self.counts.groups[group as usize].times;
        match times.last_mut().filter(|_| continues) {
            Some(last) => last.dots += 1,
            None => {
                times.push(SpanTime { time, dots: 1, is_shared: false });
                self.size.times += 1;
            }
        }
    }

    #[inline]
    fn add_to_cell(&mut self, group: u32, key: HeatmapProfileOrSpanKey, value: i64, labels: impl FnOnce() -> Labels) {
        let column = self.find_column(key.time.to_ms().0);
        let floor = self.rows.as_ref().map_or(value, |rows| rows.floors[rows.find(value)]);
        let new_cell = || HeatmapCell { column, floor, count: 1, largest: HeatmapDot { key, value, labels: labels() } };
        match self.cells.entry((group, column, floor)) {
            Entry::Occupied(known) => {
                let cell = known.into_mut();
                let cannot_win = value < cell.largest.value || (value == cell.largest.value && key > cell.largest.key);
                if cannot_win {
                    cell.count += 1;
                } else {
                    cell.merge(new_cell());
                }
            }
            Entry::Vacant(new) => _ = new.insert(new_cell()),
        }
        if self.counts.detail == CellDetail::Values && self.cells.len() > VALUE_CELLS_MAX {
            self.counts.detail = CellDetail::Omitted;
            self.cells = HashMap::default();
        }
    }

    /// Returns the end of the column that contains a time. With a step of 10 s, a dot 13 s after the first column is in the column that
    /// ends 20 s after it.
    #[inline]
    fn find_column(&mut self, time_ms: i64) -> TimestampMs {
        if let Some(known) = self.column_ms.as_ref().filter(|known| known.contains(&time_ms)) {
            return TimestampMs(*known.end());
        }
        let first = i128::from(self.rules.first_column.0);
        let step = i128::from(self.step_ms);
        let after_first = i128::from(time_ms) - first;
        let column = if after_first <= 0 { 0 } else { (after_first - 1) / step + 1 };
        let clamp = |wide: i128| wide.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        let end = first + column * step;
        self.column_ms = Some(clamp(end - step + 1)..=clamp(end));
        TimestampMs(clamp(end))
    }

    /// Counts the items that the counter holds.
    pub fn size(&self) -> CountsSize {
        CountsSize { cells: self.cells.len(), ..self.size }
    }

    /// Returns the result. `group_values` has the label values of each group, in the order of their numbers.
    pub fn finish(self, group_values: Vec<GroupByValues>) -> HeatmapCounts {
        let mut counts = self.counts;
        for ((group, ..), cell) in self.cells {
            counts.groups[group as usize].cells.push(cell);
        }
        for (group, values) in counts.groups.iter_mut().zip(group_values) {
            group.group = values;
            group.cells.sort_unstable_by_key(|cell| (cell.column, cell.floor));
            group.dots = sum_by_key(take(&mut group.dots));
            group.times.sort_by_key(|it| it.time);
            group.times.dedup_by(|next, kept| {
                let is_same = next.time == kept.time;
                if is_same {
                    kept.merge(*next);
                }
                is_same
            });
        }
        counts.groups.retain(|group| !group.is_empty());
        counts.groups.sort_by(|left, right| left.group.cmp(&right.group));
        counts
    }
}
