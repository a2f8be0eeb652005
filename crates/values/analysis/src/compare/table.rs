//! The costs of call paths and functions in the baseline and the candidate of a comparison: in total, per time slice and per process. All
//! call trees are mapped onto one shared tree of paths, so function names are matched only once.

mod function_trie;
mod functions;

use std::cell::Cell;

use flamelake_model::function_series::SelfOrTotal;
use flamelake_model::top_k::{CallPathId, CallPathInterner, CallTreeSet, ROOT_PATH};

use self::function_trie::{FunctionTrie, NumberedPaths};
use self::functions::FunctionNumbers;
use crate::judge::call_paths::{CallPaths, CostColumn, NodePlace};
use crate::judge::own_code::ApplicationFunctions;
use crate::judge::replaced::Replacements;
use crate::judge::stable_paths::StablePaths;

/// Maximum number of time slices into which the baseline's time range is divided. The same limit applies to the candidate's.
pub const TIME_SLICES_MAX: usize = 32;
/// Maximum number of functions that get a statistical test of their change in cost. The costliest functions are chosen.
pub(super) const TESTED_MAX: usize = 1_000;
/// The estimated memory use of one function, including its names.
const FUNCTION_BYTES: usize = 512;
/// The estimated bytes that the table's indexes use for each call path, and for each of its calls.
const PATH_BYTES: usize = 128;
const CALL_BYTES: usize = 16;
/// Shares of the total cost are added up as fixed-point integers. This value represents 100 %.
const WHOLE: f64 = (1_u64 << 60) as f64;
pub(super) const OWN: usize = 0;
pub(super) const TOTAL: usize = 1;

/// Says which profiles one row of a [`ComparisonTable`] covers: one time slice or one process. The number in a variant is 0 for the
/// baseline, and 1 for the candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonRowScope {
    /// One time slice from before the baseline. Such slices show how the service normally varies, and are added oldest first.
    History,
    /// One time slice of the baseline (0) or of the candidate (1). Slices are added oldest first.
    Slice(usize),
    /// One process of the baseline (0) or of the candidate (1).
    Process(usize),
}

/// One of the two costs of a function: its self cost, or its cost including callees.
#[derive(Debug, Default)]
pub(super) struct FunctionCost {
    /// The function's exact share of the total cost, in the baseline and in the candidate.
    pub(super) shares: [f64; 2],
    /// The function's number of samples in the baseline and in the candidate, without the profiler's overhead. A function that the
    /// candidate renamed or replaced cannot be compared, so its samples are added to its caller's self cost instead.
    pub(super) samples: [f64; 2],
    /// The function's position in [`ComparisonTable::tested`], or `None` if this cost is not tested.
    tested_at: Option<u32>,
}

/// The sample counts from which a comparison is computed. They are kept per call path and per function, with one row for each time slice or
/// process.
#[derive(Debug)]
pub struct ComparisonTable {
    pub(super) call_paths: CallPaths,
    pub(super) columns: [CostColumn; 2],
    /// The total number of samples in the baseline and in the candidate, including the profiler's overhead.
    pub(super) totals: [f64; 2],
    /// One entry per time slice or process that has samples. An entry holds which slice or process it is, the sample counts per call path,
    /// and the summed running time of the processes in milliseconds.
    pub(super) rows: Vec<(ComparisonRowScope, CostColumn, i64)>,
    /// The name, the self cost and the cost including callees of each function. The last entry combines all functions of the garbage
    /// collector.
    pub(super) functions: Vec<(String, [FunctionCost; 2])>,
    numbers: FunctionNumbers,
    replacements: Replacements,
    paths: StablePaths,
    /// For each call path in `paths`, the matching node of the smaller tree `call_paths`, which omits the very cheap paths.
    places: Vec<NodePlace>,
    trie: FunctionTrie,
    /// The numbers of the functions that get a t-test of either cost.
    tested: Vec<usize>,
    /// The two costs of each of `tested` in each row, as numbers of samples.
    tested_rows: Vec<[Vec<f64>; 2]>,
    /// A smaller copy of `trie` for the functions in `tested`, which makes adding a row faster. It is built for the first row, and rebuilt
    /// when a row contains new call paths.
    tested_trie: Option<FunctionTrie>,
    /// The self costs of the call paths, in one list for the baseline and one for the candidate. Each entry holds an index in `paths`, and
    /// the path's share of the total cost as a fixed-point number.
    path_shares: [Vec<(CallPathId, i64)>; 2],
    own_code: ApplicationFunctions,
    has_used_own_code: Cell<bool>,
}

pub(super) fn position(by: SelfOrTotal) -> usize {
    if by == SelfOrTotal::Own { OWN } else { TOTAL }
}

impl ComparisonTable {
    /// Creates a table without rows from the call trees of the baseline and of the candidate. The values of each tree are multiplied by the
    /// weight beside it. `typical_value_per_sample` is the value that most profilers record for one sample, such as 10 ms.
    pub fn new(
        baseline_trees_and_weights: &[(CallTreeSet, f64)],
        candidate_trees_and_weights: &[(CallTreeSet, f64)],
        typical_value_per_sample: f64,
    ) -> Self {
        let trees = [baseline_trees_and_weights, candidate_trees_and_weights];
        Self::with_paths(StablePaths::default(), trees, typical_value_per_sample)
    }

    /// Like [`Self::new`], and with the same result. It is faster if `paths` come from [`Self::into_paths`] of a table for similar trees.
    pub fn with_paths(
        mut paths: StablePaths,
        trees_and_weights: [&[(CallTreeSet, f64)]; 2],
        typical_value_per_sample: f64,
    ) -> Self {
        let [mut before, mut after] = trees_and_weights.map(|trees| add_side(&mut paths.stored, trees));
        before.0.resize(paths.stored.count_paths(), 0);
        after.0.resize(paths.stored.count_paths(), 0);
        let sums = [before.0, after.0];
        let shares = [before.1, after.1].map(to_shares);

        let call_paths = CallPaths::from_values(typical_value_per_sample, &mut paths, [&sums[0], &sums[1]]);
        let (numbers, names) = FunctionNumbers::new(&mut paths, &sums);
        let places = call_paths.locate_paths(&paths);
        let totals = sums.map(|sums| sums.into_iter().map(|sum| sum.max(0) as f64).sum::<f64>() / call_paths.sample);
        let list = |side: usize, whole: f64| shares[side].iter().map(move |(path, share)| (*path, share * whole));
        let columns = [0, 1].map(|side| call_paths.add_up(&places, list(side, totals[side]), 1.0));
        let path_shares =
            [0, 1].map(|side| list(side, WHOLE).map(|it| (it.0, it.1 as i64)).filter(|it| it.1 > 0).collect());

        let replacements = Replacements::find(&call_paths, columns.each_ref());
        let numbered = NumberedPaths { paths: &paths, call_paths: &call_paths, places: &places, numbers: &numbers };
        let all = Vec::from_iter(0..numbers.count());
        let trie = FunctionTrie::new(numbered, &replacements, &all);
        // For the t-tests, the samples of a renamed or replaced function count as its caller's. But the result must show each function's
        // real share of the cost. Those shares therefore come from a second trie, built as if no function had been replaced.
        let exact =
            (!replacements.paths.is_empty()).then(|| FunctionTrie::new(numbered, &Replacements::default(), &all));
        let mut table = Self {
            call_paths,
            columns,
            totals,
            rows: Vec::new(),
            functions: names.into_iter().map(|name| (name, Default::default())).collect(),
            numbers,
            replacements,
            paths,
            places,
            trie,
            tested: Vec::new(),
            tested_rows: Vec::new(),
            tested_trie: None,
            path_shares,
            own_code: ApplicationFunctions::default(),
            has_used_own_code: Cell::new(false),
        };
        (0..2).for_each(|side| table.fill_function_costs(side, exact.as_ref()));
        table.choose_tested_functions();
        table
    }

    /// Returns the call paths, if a later comparison should go on with them.
    pub fn into_paths(self) -> Option<StablePaths> {
        self.paths.keep_if_current()
    }

    /// Sets the shares and samples of all functions on one side. `exact` is the trie without replacements, if there are any.
    fn fill_function_costs(&mut self, side: usize, exact: Option<&FunctionTrie>) {
        let values = &self.path_shares[side];
        let judged = self.add_up(&self.trie, values, |_| true);
        let has_overhead = values.iter().any(|(path, _)| self.places[*path as usize].is_none());
        let exact = exact.or(has_overhead.then_some(&self.trie));
        let mut shares = exact.map_or_else(|| judged.clone(), |trie| trie.add_up(values.iter().copied()));
        // The garbage collector is recognised by its place in `call_paths`, which the profiler's overhead lacks.
        shares[self.numbers.collector()] = judged[self.numbers.collector()];
        for ((_, costs), (shares, judged)) in self.functions.iter_mut().zip(shares.iter().zip(&judged)) {
            for by in [OWN, TOTAL] {
                costs[by].shares[side] = shares[by] / WHOLE;
                costs[by].samples[side] = judged[by] / WHOLE * self.totals[side];
            }
        }
    }

    fn choose_tested_functions(&mut self) {
        let ranked = [OWN, TOTAL].map(|by| self.rank(by, TESTED_MAX).0);
        self.tested = ranked.concat();
        self.tested.sort_unstable();
        self.tested.dedup();
        self.tested_rows
            .resize_with(self.tested.len(), || [OWN, TOTAL].map(|_| Vec::with_capacity(2 * TIME_SLICES_MAX)));
        for by in [OWN, TOTAL] {
            for function in &ranked[by] {
                self.functions[*function].1[by].tested_at =
                    self.tested.binary_search(function).ok().map(|at| at as u32);
            }
        }
    }

    /// Returns a function's number of samples in each row, or `None` if this cost of the function is not tested.
    pub(super) fn samples_in_rows(&self, function: usize, by: usize) -> Option<&[f64]> {
        let at = self.functions[function].1[by].tested_at?;
        Some(&self.tested_rows[at as usize][by])
    }

    /// Sets which functions of the candidate the program's authors wrote, as opposed to libraries and the runtime. Without this call, that
    /// is guessed from function names.
    pub fn set_application_functions(&mut self, functions: ApplicationFunctions) {
        self.own_code = functions;
    }

    /// Whether a comparison on this table has needed to know which functions the program's authors wrote. If not, its result does not
    /// depend on [`Self::set_application_functions`].
    pub fn has_used_application_functions(&self) -> bool {
        self.has_used_own_code.get()
    }

    pub(super) fn read_own_code(&self) -> ApplicationFunctions {
        self.has_used_own_code.set(true);
        self.own_code.clone()
    }

    /// Adds up `values`, the self costs of call paths, in the columns of `trie`. A path is counted only if `is_wanted` returns true for its
    /// node in `call_paths`. The profiler's overhead has no node, so it is never counted.
    fn add_up(
        &self,
        trie: &FunctionTrie,
        values: &[(CallPathId, i64)],
        is_wanted: impl Fn(usize) -> bool,
    ) -> Vec<[f64; 2]> {
        let counts = |&(path, value): &(CallPathId, i64)| {
            value > 0 && self.places[path as usize].is_some_and(|(node, _)| is_wanted(node as usize))
        };
        trie.add_up(values.iter().copied().filter(counts))
    }

    /// Returns each function's samples, without and with its callees, in the baseline (`side` 0) or the candidate (`side` 1). Only the call
    /// tree nodes that `is_wanted` accepts are counted.
    pub(super) fn count_samples_in(&self, side: usize, is_wanted: impl Fn(usize) -> bool) -> Vec<[f64; 2]> {
        let sums = self.add_up(&self.trie, &self.path_shares[side], is_wanted);
        sums.into_iter().map(|sums| sums.map(|sum| sum / WHOLE * self.totals[side])).collect()
    }

    /// Adds a row for one time slice or one process, whose call trees are `call_trees`. `total_process_uptime_ms` is the total running
    /// time of the processes in the row.
    pub fn add_row(&mut self, scope: ComparisonRowScope, call_trees: &[CallTreeSet], total_process_uptime_ms: i64) {
        let mut values = Vec::new();
        call_trees.iter().for_each(|trees| values.append(&mut self.paths.stored.intern_trees(trees)));
        if self.places.len() < self.paths.stored.count_paths() {
            self.paths.stabilise_names();
            self.places = self.call_paths.locate_paths(&self.paths);
            self.tested_trie = None;
        }
        let Self { ref paths, ref call_paths, ref places, ref numbers, .. } = *self;
        let sample = call_paths.sample;
        let column = call_paths.add_up(places, values.iter().map(|it| (it.0, it.1.max(0) as f64)), sample);
        if column.total() <= 0.0 {
            return;
        }
        let numbered = NumberedPaths { paths, call_paths, places, numbers };
        let trie = self.tested_trie.take();
        let trie = trie.unwrap_or_else(|| FunctionTrie::new(numbered, &self.replacements, &self.tested));
        for (sums, rows) in self.add_up(&trie, &values, |_| true).into_iter().zip(&mut self.tested_rows) {
            rows.iter_mut().zip(sums).for_each(|(rows, sum)| rows.push(sum / sample));
        }
        self.rows.push((scope, column, total_process_uptime_ms));
        self.tested_trie = Some(trie);
    }

    /// Estimates the memory that the table uses once it has all rows.
    pub fn memory_bytes(&self) -> usize {
        let row = self.call_paths.count_nodes() + 2 * self.tested.len();
        let stored = &self.paths.stored;
        let indexes = stored.count_paths() * PATH_BYTES + stored.count_calls() * CALL_BYTES;
        let paths = self.paths.memory_bytes() + stored.spare_bytes() + indexes;
        paths + self.functions.len() * FUNCTION_BYTES + 4 * TIME_SLICES_MAX * row * size_of::<f64>()
    }

    /// Returns the indexes of up to `limit` functions that have a cost, costliest first. A function is ranked by its share in the baseline or in the
    /// candidate, whichever is larger. Ties are ordered by name. Also returns how many functions have a cost.
    pub(super) fn rank(&self, by: usize, limit: usize) -> (Vec<usize>, usize) {
        let size = |at: usize| {
            let FunctionCost { shares, samples, .. } = &self.functions[at].1[by];
            let judged = [0, 1].map(|side| samples[side] / self.totals[side].max(f64::MIN_POSITIVE));
            (shares.iter().copied().chain(judged).fold(0.0, f64::max) * 1e12).ceil() as i64
        };
        let mut ranked = Vec::from_iter((0..self.functions.len()).map(|at| (-size(at), at)).filter(|it| it.0 < 0));
        let found = ranked.len();
        if limit < found {
            ranked.select_nth_unstable(limit);
            ranked.truncate(limit);
        }
        ranked.sort_unstable();
        (ranked.into_iter().map(|(_, at)| at).collect(), found)
    }

    /// Estimates how many independent t-tests the functions of an average stack amount to. Functions in a call chain without branches have
    /// nearly the same samples, so they count as one test.
    ///
    /// The result is 1 plus the number of branches in an average stack. A callee starts a branch if it has less than 80 % of its caller's
    /// cost.
    pub(super) fn count_branchings(&self) -> f64 {
        let cost = |node: usize| self.columns.iter().map(|it| it.cost_of(&self.call_paths.subtree(node))).sum::<f64>();
        let branches =
            (1..self.call_paths.count_nodes()).filter(|node| cost(*node) < 0.8 * cost(self.call_paths.parent(*node)));
        1.0 + branches.map(cost).sum::<f64>() / cost(0).max(f64::MIN_POSITIVE)
    }

    pub(super) fn positions_of(&self, row: ComparisonRowScope) -> impl Iterator<Item = usize> {
        (0..self.rows.len()).filter(move |at| self.rows[*at].0 == row)
    }

    pub(super) fn columns_of(&self, row: ComparisonRowScope) -> impl Iterator<Item = (&CostColumn, i64)> {
        self.positions_of(row).map(|at| (&self.rows[at].1, self.rows[at].2))
    }
}

/// Adds the trees of one side to `paths`. Returns the plain and the weighted self value of each path.
fn add_side(paths: &mut CallPathInterner, trees_and_weights: &[(CallTreeSet, f64)]) -> (Vec<i64>, Vec<f64>) {
    let mut sums = Vec::new();
    let mut weighted = Vec::new();
    let mut of_part = Vec::new();
    for (trees, weight) in trees_and_weights {
        let mut values = paths.intern_trees(trees);
        values.retain(|(path, _)| *path != ROOT_PATH);
        sums.resize(paths.count_paths(), 0_i64);
        weighted.resize(paths.count_paths(), 0.0);
        of_part.resize(paths.count_paths(), 0_i64);
        // Add up the integer values of each path before weighting them. Otherwise rounding would depend on how the profiles are distributed
        // in storage.
        for &(path, value) in &values {
            of_part[path as usize] = of_part[path as usize].wrapping_add(value);
        }
        for path in values.into_iter().map(|(path, _)| path as usize) {
            let value = std::mem::take(&mut of_part[path]);
            sums[path] = sums[path].wrapping_add(value);
            weighted[path] += value as f64 * weight;
        }
    }
    (sums, weighted)
}

/// Returns the share of the total that each path with a positive value has.
fn to_shares(values: Vec<f64>) -> Vec<(CallPathId, f64)> {
    let positive = Vec::from_iter((0..).zip(values).filter(|(_, value)| *value > 0.0));
    let whole: f64 = positive.iter().map(|(_, value)| value).sum();
    positive.into_iter().map(|(path, value)| (path, value / whole)).collect()
}
