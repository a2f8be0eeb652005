//! Accumulates the result of a function series query: a time series for each function and each combination of `group_by` label values (a
//! group).

use flamelake_call_tree::table::UnpackedRows;
use flamelake_call_tree::top_k::{SelfAndTotal, SelfAndTotalByNameId};
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_model::function_series::{
    AllFunctionsTotalSeries, FUNCTION_SERIES_POINTS_MAX, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries,
    TotalOfAllFunctionsAtTime,
};
use flamelake_symbols::SymbolSource;
use foldhash::{HashMap, HashMapExt};

use super::slices::Cell;
use crate::ProfileSourceError;
use crate::bounds::check_function_points;
use crate::grid::TimeGrid;
use crate::groups::{Groups, NumberBySeries};
use crate::select::SelectedPartition;

/// Placeholder in `function_of_name` for a name that has not been looked up yet in the current tree.
const UNKNOWN: u32 = u32::MAX;
/// Placeholder in `function_of_name` for a function that the query does not select.
const UNWANTED: u32 = u32::MAX - 1;

/// Estimated memory per series, without its name: its entries in the maps, its first allocation of points, and its part of the answer.
const SERIES_BYTES: usize = 320;
/// Estimated memory per point. Vectors grow by doubling, so this is twice the size of a point.
const POINT_BYTES: usize = 48;

/// Collects the time series points of all partitions that have been read so far. It keeps one series per function and combination of
/// `group_by` label values.
pub(super) struct FunctionSeriesBuilder<'a> {
    grid: TimeGrid,
    groups: Groups<'a>,
    functions: HashMap<String, u32>,
    /// Maps each function name id of the current tree to its index in `functions`.
    function_of_name: Vec<u32>,
    /// The `(self, total)` values of each `(group, function)` pair, by time bucket.
    points: HashMap<(u32, u32), Points<(i64, i64)>>,
    /// The sum over all functions, for each group and time bucket.
    totals: Vec<Points<i64>>,
    /// Number of stored points, for the size limit. Points of the same time bucket count separately until they are merged.
    count: usize,
    /// Total length of the names in `functions`.
    name_bytes: usize,
}

/// Pairs of a time bucket and a value, in the order in which the partitions were read. A bucket may occur several times.
type Points<T> = Vec<(u64, T)>;

impl<'a> FunctionSeriesBuilder<'a> {
    pub(super) fn new(grid: TimeGrid, group_by: &'a [String]) -> Self {
        Self {
            grid,
            groups: Groups::new(group_by),
            functions: HashMap::new(),
            function_of_name: Vec::new(),
            points: HashMap::default(),
            totals: Vec::new(),
            count: 0,
            name_bytes: 0,
        }
    }

    /// Estimates the peak memory, which is reached when [`finish`](Self::finish) copies the name of each series into the answer.
    pub(super) fn memory_bytes(&self) -> usize {
        let name_mean = self.name_bytes / self.functions.len().max(1);
        self.name_bytes + self.points.len() * (SERIES_BYTES + name_mean) + self.count * POINT_BYTES
    }

    /// Returns the group of each selected series.
    pub(super) fn resolve_groups(&mut self, partition: &SelectedPartition) -> NumberBySeries {
        let group_of = self.groups.resolve(partition);
        self.totals.resize_with(self.groups.count(), Vec::new);
        group_of
    }

    /// Resets the mapping of name ids before the values of another function tree are added, because each has its own name ids.
    pub(super) fn start_tree(&mut self, symbols: &dyn SymbolSource) {
        self.function_of_name.clear();
        self.function_of_name.resize(symbols.name_count() as usize, UNKNOWN);
    }

    /// Records the sum over all functions, for one time bucket and one combination of `group_by` label values.
    pub(super) fn add_total(&mut self, Cell { bucket, group }: Cell, total: i64) {
        if total != 0 {
            self.totals[group as usize].push((bucket, total));
            self.count += 1;
        }
    }

    /// Records the self and total value of each selected function in `by_name_id`. The values belong to
    /// one time bucket and one combination of `group_by` label values.
    pub(super) fn add_functions(
        &mut self,
        cell: Cell,
        by_name_id: &SelfAndTotalByNameId<'_>,
        symbols: &dyn SymbolSource,
        wanted: &FunctionSelector,
    ) {
        for &name in by_name_id.function_name_ids() {
            self.add_function_values(cell, name, by_name_id.self_and_total_of(name), symbols, wanted);
        }
    }

    /// Records the values of the function with the id `name`, if it is selected.
    pub(super) fn add_function_values(
        &mut self,
        Cell { bucket, group }: Cell,
        name: u32,
        SelfAndTotal { self_value: own, total }: SelfAndTotal,
        symbols: &dyn SymbolSource,
        wanted: &FunctionSelector,
    ) {
        let function = self.function(name, symbols, wanted);
        if function != UNWANTED && (own, total) != (0, 0) {
            self.points.entry((group, function)).or_default().push((bucket, (own, total)));
            self.count += 1;
        }
    }

    /// Records the self and total value of every function in `table`, for one time bucket and one combination of `group_by` label values.
    pub(super) fn add_table(&mut self, Cell { bucket, group }: Cell, table: &UnpackedRows) {
        for (name, [own, total]) in table.iter() {
            let function = self.functions.get(name).copied().unwrap_or_else(|| self.add_function(name));
            self.points.entry((group, function)).or_default().push((bucket, (own, total)));
            self.count += 1;
        }
    }

    /// Fails with `resource_exhausted` if there are too many points.
    pub(super) fn check_size(&mut self) -> Result<(), ProfileSourceError> {
        if self.count > 2 * FUNCTION_SERIES_POINTS_MAX {
            self.merge_buckets();
            check_function_points(self.count)?;
        }
        Ok(())
    }

    fn function(&mut self, name: u32, symbols: &dyn SymbolSource, wanted: &FunctionSelector) -> u32 {
        if self.function_of_name[name as usize] == UNKNOWN {
            let text = symbols.name(name);
            self.function_of_name[name as usize] = match self.functions.get(text) {
                Some(function) => *function,
                None if !wanted.matches(text) => UNWANTED,
                None => self.add_function(text),
            };
        }
        self.function_of_name[name as usize]
    }

    fn add_function(&mut self, name: &str) -> u32 {
        let function = self.functions.len() as u32;
        self.name_bytes += name.len();
        self.functions.insert(name.to_owned(), function);
        function
    }

    /// Merges points that belong to the same bucket.
    fn merge_buckets(&mut self) {
        for points in self.points.values_mut() {
            merge_buckets(points, |left, right| {
                left.0 = left.0.wrapping_add(right.0);
                left.1 = left.1.wrapping_add(right.1);
            });
        }
        for points in &mut self.totals {
            merge_buckets(points, |left, right| *left = left.wrapping_add(*right));
        }
        self.count =
            self.points.values().map(Vec::len).sum::<usize>() + self.totals.iter().map(Vec::len).sum::<usize>();
    }

    /// Builds the answer. Fails with `resource_exhausted` if there are too many points.
    pub(super) fn finish(mut self) -> Result<FunctionSeriesResult, ProfileSourceError> {
        self.merge_buckets();
        check_function_points(self.count)?;
        let Self { grid, groups, functions, points, totals, .. } = self;
        let groups = groups.into_values();
        let names = by_number(functions);
        let of_function = |((group, function), points): ((u32, u32), Points<(i64, i64)>)| FunctionTimeSeries {
            group: groups[group as usize].clone(),
            function: names[function as usize].clone(),
            points: points
                .into_iter()
                .map(|(bucket, (self_value, total))| FunctionSeriesPoint {
                    timestamp: grid.timestamp(bucket),
                    self_value,
                    total,
                })
                .collect(),
        };
        let of_totals = |(group, points): (&Vec<Option<String>>, Points<i64>)| AllFunctionsTotalSeries {
            group: group.clone(),
            points: points
                .into_iter()
                .map(|(bucket, value)| TotalOfAllFunctionsAtTime { timestamp: grid.timestamp(bucket), value })
                .collect(),
        };
        // Many series share a group or a name, so their texts are compared only once.
        let (group_ranks, name_ranks) = (rank(&groups), rank(&names));
        let mut points: Vec<_> = points.into_iter().filter(|(_, points)| !points.is_empty()).collect();
        points.sort_unstable_by_key(|((group, function), _)| {
            (group_ranks[*group as usize], name_ranks[*function as usize])
        });
        let totals = groups.iter().zip(totals).filter(|(_, points)| !points.is_empty());
        let mut answer = FunctionSeriesResult {
            functions: points.into_iter().map(of_function).collect(),
            totals: totals.map(of_totals).collect(),
        };
        answer.totals.sort_by(|left, right| left.group.cmp(&right.group));
        Ok(answer)
    }
}

/// Sorts points by bucket, merges those of the same bucket, and drops those that sum to 0.
fn merge_buckets<T: Copy + Default + PartialEq>(points: &mut Points<T>, mut add: impl FnMut(&mut T, &T)) {
    points.sort_by_key(|(bucket, _)| *bucket);
    points.dedup_by(|(bucket, value), (kept, sum)| {
        let same = bucket == kept;
        if same {
            add(sum, value);
        }
        same
    });
    points.retain(|(_, value)| *value != T::default());
}

/// Returns the position that each value would have after sorting.
fn rank<T: Ord>(values: &[T]) -> Vec<usize> {
    let mut order: Vec<_> = (0..values.len()).collect();
    order.sort_unstable_by_key(|at| &values[*at]);
    let mut ranks = vec![0; values.len()];
    for (rank, at) in order.into_iter().enumerate() {
        ranks[at] = rank;
    }
    ranks
}

fn by_number<T>(numbers: HashMap<T, u32>) -> Vec<T> {
    let mut all: Vec<(u32, T)> = numbers.into_iter().map(|(text, number)| (number, text)).collect();
    all.sort_unstable_by_key(|(number, _)| *number);
    all.into_iter().map(|(_, text)| text).collect()
}
