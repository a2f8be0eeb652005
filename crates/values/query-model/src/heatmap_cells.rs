//! The cells of a heatmap, which count [dots](crate::heatmap) where the rows are (docs/design/queries.md#heatmaps-and-exemplars).
//!
//! Two things are known only after all partial results are merged, and can make the querier repeat the query:
//!
//! - **The rows** run from the smallest to the largest value. So the first query counts each value apart, as long as there are few.
//! - **A span can have samples in several sources**, if they have profiles of the same nanosecond. So a result lists the times of its
//!   spans. At such a *shared time*, the next query lists the dots, and the querier counts them.

mod counter;

use std::cmp::Reverse;
use std::mem::take;

use flamelake_model::{StatusError, TimestampMs, TimestampNs};

pub use self::counter::CellCounter;
use crate::coverage::GroupByValues;
use crate::heatmap::{HeatmapDot, sum_by_key};
use crate::result_limits::ResultSizeLimits;
use crate::sorted::merge_sorted;

/// The number of rows in a heatmap.
pub const HEATMAP_ROWS: usize = 20;
/// The maximum number of cells that each count one value. CPU times are multiples of the sampling period, and usually stay below it.
pub const VALUE_CELLS_MAX: usize = 1 << 16;

/// Says in which cell a dot is counted.
#[derive(Clone, Debug, Hash)]
pub struct CellRules {
    /// The end of the first column, which also has all earlier dots.
    pub first_column: TimestampMs,
    /// The values that the rows divide. With `None`, each value has a cell of its own.
    pub rows: Option<ValueRange>,
    /// The times at which dots are listed instead of counted, in ascending order.
    pub shared_times: Vec<TimestampNs>,
}

impl CellRules {
    /// Returns the rules for the first query of a heatmap.
    pub fn new(first_column: TimestampMs) -> Self {
        Self { first_column, rows: None, shared_times: Vec::new() }
    }
}

/// The smallest and the largest value of some dots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ValueRange {
    /// The smallest value.
    pub min: i64,
    /// The largest value.
    pub max: i64,
}

impl ValueRange {
    fn join(self, other: Self) -> Self {
        Self { min: self.min.min(other.min), max: self.max.max(other.max) }
    }
}

/// The rows of a heatmap, which divide a range of values evenly.
#[derive(Clone, Copy, Debug)]
pub struct HeatmapRows {
    /// The lowest value of each row.
    pub floors: [i64; HEATMAP_ROWS],
}

impl HeatmapRows {
    /// Divides a range into rows.
    pub fn new(values: ValueRange) -> Self {
        let min = i128::from(values.min);
        let height = (i128::from(values.max) - min).max(1);
        // Each bound lies between two `i64` values, so the conversion cannot fail.
        let floor = |row: usize| i64::try_from(min + row as i128 * height / HEATMAP_ROWS as i128).unwrap_or(i64::MAX);
        Self { floors: std::array::from_fn(floor) }
    }

    /// Returns the row of a value. If several rows have the same lowest value, it returns the last of them.
    pub fn find(&self, value: i64) -> usize {
        self.floors.partition_point(|floor| *floor <= value).saturating_sub(1)
    }
}

/// What the cells of a result stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellDetail {
    /// Each cell counts one value in one column.
    Values,
    /// Each cell counts one row in one column.
    Rows,
    /// There were more than [`VALUE_CELLS_MAX`] cells of values, so the result has none. The query must be repeated with rows.
    Omitted,
}

/// The dots of one column that have one value, or that are in one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatmapCell {
    /// The end of the column, inclusive.
    pub column: TimestampMs,
    /// The value, or the lowest value of the row.
    pub floor: i64,
    /// The number of dots.
    pub count: u64,
    /// The dot with the largest value, which is the cell's exemplar.
    pub largest: HeatmapDot,
}

impl HeatmapCell {
    /// Adds the dots of another cell. Of equal values, the smallest key wins, so the choice does not depend on how the data is stored.
    pub fn merge(&mut self, other: Self) {
        fn rank(dot: &HeatmapDot) -> impl Ord {
            (Reverse(dot.value), dot.key, &dot.labels)
        }
        self.count += other.count;
        if rank(&other.largest) < rank(&self.largest) {
            self.largest = other.largest;
        }
    }
}

/// A time at which spans were counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanTime {
    /// When the profiles were taken.
    pub time: TimestampNs,
    /// The number of dots that were counted.
    pub dots: u64,
    /// Whether they came from several sources or services. The same span may then have been counted in pieces.
    pub is_shared: bool,
}

impl SpanTime {
    fn merge(&mut self, other: Self) {
        self.dots += other.dots;
        self.is_shared = true;
    }
}

/// The part of a heatmap that has one combination of group-by label values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CountedGroup {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: GroupByValues,
    /// Sorted by column and floor.
    pub cells: Vec<HeatmapCell>,
    /// The times of the counted spans, in ascending order. Empty if the dots are profiles.
    pub times: Vec<SpanTime>,
    /// The dots at the query's shared times, sorted by key. They are in no cell.
    pub dots: Vec<HeatmapDot>,
}

impl CountedGroup {
    fn merge(&mut self, other: Self) {
        let by_place =
            |cell: &HeatmapCell, other: &HeatmapCell| (cell.column, cell.floor).cmp(&(other.column, other.floor));
        self.cells = merge_sorted(take(&mut self.cells), other.cells, by_place, |cell, other| {
            cell.merge(other);
            true
        });
        let by_time = |one: &SpanTime, other: &SpanTime| one.time.cmp(&other.time);
        self.times = merge_sorted(take(&mut self.times), other.times, by_time, |time, other| {
            time.merge(other);
            true
        });
        self.dots.extend(other.dots);
        self.dots = sum_by_key(take(&mut self.dots));
    }

    fn is_empty(&self) -> bool {
        self.cells.is_empty() && self.times.is_empty() && self.dots.is_empty()
    }
}

/// The counts of a heatmap, for some or all of the stored profiles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatmapCounts {
    /// What the cells stand for.
    pub detail: CellDetail,
    /// The range of all counted dots. `None` if the list is empty.
    pub values: Option<ValueRange>,
    /// Sorted by group. No group is empty.
    pub groups: Vec<CountedGroup>,
}

impl HeatmapCounts {
    /// Returns the result for no rows.
    pub fn new(rules: &CellRules) -> Self {
        let detail = if rules.rows.is_some() { CellDetail::Rows } else { CellDetail::Values };
        Self { detail, values: None, groups: Vec::new() }
    }

    /// Merges another partial result. The order of the parts does not matter.
    pub fn merge(&mut self, part: Self) {
        self.values = self.values.into_iter().chain(part.values).reduce(ValueRange::join);
        let by_group = |one: &CountedGroup, other: &CountedGroup| one.group.cmp(&other.group);
        self.groups = merge_sorted(take(&mut self.groups), part.groups, by_group, |group, other| {
            group.merge(other);
            true
        });
        let has_too_many = self.detail == CellDetail::Values && self.size().cells > VALUE_CELLS_MAX;
        if has_too_many || [self.detail, part.detail].contains(&CellDetail::Omitted) {
            self.detail = CellDetail::Omitted;
            for group in &mut self.groups {
                group.cells = Vec::new();
            }
            self.groups.retain(|group| !group.is_empty());
        }
    }

    /// Counts the items of the result.
    pub fn size(&self) -> CountsSize {
        let sum = |count: fn(&CountedGroup) -> usize| self.groups.iter().map(count).sum();
        CountsSize { cells: sum(|it| it.cells.len()), times: sum(|it| it.times.len()), dots: sum(|it| it.dots.len()) }
    }
}

/// The numbers of items in [`HeatmapCounts`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CountsSize {
    /// The number of cells.
    pub cells: usize,
    /// The number of times of spans.
    pub times: usize,
    /// The number of listed dots.
    pub dots: usize,
}

impl CountsSize {
    /// Fails with `resource_exhausted` if there are too many items.
    pub fn check(self, limits: &ResultSizeLimits) -> Result<(), StatusError> {
        limits.check_heatmap_size(self.cells.max(self.dots), self.times)
    }

    /// Estimates the memory of the items. Lists and hash tables grow by doubling.
    pub fn memory_bytes(self) -> usize {
        let Self { cells, times, dots } = self;
        2 * (cells * size_of::<HeatmapCell>() + times * size_of::<SpanTime>() + dots * size_of::<HeatmapDot>())
    }
}
