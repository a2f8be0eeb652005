//! The costs of call paths and functions in the baseline and the candidate of a comparison: in total, per time slice and per process. All
//! call trees are mapped onto one shared tree of paths, so function names are matched only once.
//!
//! 1. `side_values` adds up the trees of each side per call path.
//! 2. `functions` decides which names are one function, and `function_trie` adds up the paths of each function.
//! 3. `rows` adds the samples of each time slice and process.
//!
//! In an array of two sides, the baseline comes first. In an array of two costs, the indexes are [`OWN`] and [`TOTAL`].

mod side_values;
mod functions;
mod function_trie;
mod rows;

use std::cell::Cell;
use std::cmp::Reverse;

use flamelake_call_tree::top_k::{CallPathId, SumSet};
use flamelake_query_model::function_series::SelfOrTotal;

use self::function_trie::{FunctionTrie, NumberedPaths};
use self::functions::{FunctionNumbers, list_sides};
pub use self::rows::ComparisonRowScope;
use self::rows::{Row, TestedFunctions};
use self::side_values::SideValues;
use super::observations::ComparisonParameters;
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
/// A callee starts a branch if it has less than this fraction of its caller's cost.
const BRANCH_SHARE: f64 = 0.8;
/// The bits that say on which sides a name occurs.
const IN_BASELINE: u8 = 0b01;
const IN_CANDIDATE: u8 = 0b10;
const IN_BOTH: u8 = IN_BASELINE | IN_CANDIDATE;
/// The index of a function's self cost.
pub(super) const OWN: usize = 0;
/// The index of a function's cost including callees.
pub(super) const TOTAL: usize = 1;

/// One of the two costs of a function: its self cost, or its cost including callees.
#[derive(Debug, Default)]
pub(super) struct FunctionCost {
    /// The function's exact share of the total cost, in the baseline and in the candidate.
    pub(super) shares: [f64; 2],
    /// The function's number of samples in the baseline and in the candidate, without the profiler's overhead. A function that the
    /// candidate renamed or replaced cannot be compared, so its samples are added to its caller's self cost instead.
    pub(super) samples: [f64; 2],
    /// The function's position among the tested functions, or `None` if this cost is not tested.
    tested_at: Option<u32>,
}

/// A function of either side.
#[derive(Debug)]
pub(super) struct ComparedFunction {
    pub(super) name: String,
    pub(super) costs: [FunctionCost; 2],
}

/// The sample counts from which a comparison is computed. They are kept per call path and per function, with one row for each time slice or
/// process.
#[derive(Debug)]
pub struct ComparisonTable {
    /// The tree of the call paths that have a notable cost on either side.
    pub(super) call_paths: CallPaths,
    /// The samples of each side in `call_paths`.
    pub(super) columns: [CostColumn; 2],
    /// The total number of samples in the baseline and in the candidate, including the profiler's overhead.
    pub(super) totals: [f64; 2],
    pub(super) rows: Vec<Row>,
    /// The functions by their numbers. The last entry combines all functions of the garbage collector.
    pub(super) functions: Vec<ComparedFunction>,
    numbers: FunctionNumbers,
    replacements: Replacements,
    paths: StablePaths,
    /// For each call path in `paths`, the matching node of the smaller tree `call_paths`, which omits the very cheap paths.
    places: Vec<NodePlace>,
    trie: FunctionTrie,
    tested: TestedFunctions,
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
        baseline_trees_and_weights: &[(SumSet, f64)],
        candidate_trees_and_weights: &[(SumSet, f64)],
        typical_value_per_sample: f64,
    ) -> Self {
        let trees = [baseline_trees_and_weights, candidate_trees_and_weights];
        Self::build(StablePaths::default(), trees, typical_value_per_sample, false)
    }

    /// Like [`Self::new`], for a comparison with `parameters`. It is faster if `paths` come from [`Self::into_paths`] of a table for similar
    /// trees.
    pub fn with_paths(
        paths: StablePaths,
        trees_and_weights: [&[(SumSet, f64)]; 2],
        parameters: &ComparisonParameters,
    ) -> Self {
        Self::build(paths, trees_and_weights, parameters.typical_value_per_sample(), parameters.compares_waits())
    }

    fn build(
        mut paths: StablePaths,
        trees_and_weights: [&[(SumSet, f64)]; 2],
        typical_value_per_sample: f64,
        are_waits: bool,
    ) -> Self {
        let mut sides = trees_and_weights.map(|trees| SideValues::from_trees(&mut paths.stored, trees));
        // The candidate has added paths that the baseline lacks.
        for side in &mut sides {
            side.sums.resize(paths.stored.count_paths(), 0);
        }
        let sums = sides.each_ref().map(|side| &side.sums[..]);

        let name_sides = list_sides(&paths.stored, sums);
        paths.match_anonymous(|name, side| name_sides[name as usize] & [IN_BASELINE, IN_CANDIDATE][side] != 0);
        let call_paths = CallPaths::from_values(typical_value_per_sample, &mut paths, sums);
        let places = call_paths.locate_paths(&paths);
        let totals = sides.each_ref().map(|side| side.total() / call_paths.sample);
        let columns = [0, 1].map(|side| call_paths.add_up(&places, sides[side].divide(totals[side]), 1.0));
        let path_shares = sides.each_ref().map(|side| side.divide_in_integers(WHOLE));

        let (numbers, names) = FunctionNumbers::new(&mut paths, &name_sides);
        let replacements = Replacements::find(&call_paths, columns.each_ref(), are_waits);
        let numbered = NumberedPaths { paths: &paths, call_paths: &call_paths, places: &places, numbers: &numbers };
        let all: Vec<_> = (0..numbers.count()).collect();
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
            functions: names.into_iter().map(|name| ComparedFunction { name, costs: Default::default() }).collect(),
            numbers,
            replacements,
            paths,
            places,
            trie,
            tested: TestedFunctions::default(),
            path_shares,
            own_code: ApplicationFunctions::default(),
            has_used_own_code: Cell::new(false),
        };
        for side in 0..2 {
            table.fill_function_costs(side, exact.as_ref());
        }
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
        for (ComparedFunction { costs, .. }, (shares, judged)) in
            self.functions.iter_mut().zip(shares.iter().zip(&judged))
        {
            for by in [OWN, TOTAL] {
                costs[by].shares[side] = shares[by] / WHOLE;
                costs[by].samples[side] = judged[by] / WHOLE * self.totals[side];
            }
        }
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

    /// Estimates the memory that the table uses once it has all rows.
    pub fn memory_bytes(&self) -> usize {
        let row = self.call_paths.count_nodes() + 2 * self.tested.numbers.len();
        let stored = &self.paths.stored;
        let indexes = stored.count_paths() * PATH_BYTES + stored.count_calls() * CALL_BYTES;
        let paths = self.paths.memory_bytes() + stored.spare_bytes() + indexes;
        paths + self.functions.len() * FUNCTION_BYTES + 4 * TIME_SLICES_MAX * row * size_of::<f64>()
    }

    /// Returns the indexes of up to `limit` functions that have a cost, costliest first. A function is ranked by its share in the baseline or in the
    /// candidate, whichever is larger. Ties are ordered by name. Also returns how many functions have a cost.
    pub(super) fn rank(&self, by: usize, limit: usize) -> (Vec<usize>, usize) {
        let largest_share = |function: &ComparedFunction| {
            let FunctionCost { shares, samples, .. } = &function.costs[by];
            let judged = [0, 1].map(|side| samples[side] / self.totals[side].max(f64::MIN_POSITIVE));
            shares.iter().copied().chain(judged).fold(0.0, f64::max)
        };
        // Shares are rounded, so that an error of floating-point numbers does not decide a tie.
        let sizes = self.functions.iter().map(|function| (largest_share(function) * 1e12).ceil() as i64);
        let with_cost = sizes.enumerate().filter(|(_, size)| *size > 0);
        let mut ranked: Vec<_> = with_cost.map(|(at, size)| (Reverse(size), at)).collect();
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
    /// The result is 1 plus the number of branches in an average stack.
    pub(super) fn count_branchings(&self) -> f64 {
        let cost = |node: usize| self.columns.iter().map(|it| it.cost_of(&self.call_paths.subtree(node))).sum::<f64>();
        let branches = (1..self.call_paths.count_nodes())
            .filter(|node| cost(*node) < BRANCH_SHARE * cost(self.call_paths.parent(*node)));
        1.0 + branches.map(cost).sum::<f64>() / cost(0).max(f64::MIN_POSITIVE)
    }
}
