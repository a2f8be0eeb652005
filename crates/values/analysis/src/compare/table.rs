//! The costs of call paths and functions in the baseline and the candidate of a comparison: in total, per time slice and per process. All
//! call trees are mapped onto one shared tree of paths, so function names are matched only once.

mod function_trie;

use std::borrow::Cow;

use flamelake_model::frame_name::FrameName;
use flamelake_model::function_series::SelfOrTotal;
use flamelake_model::top_k::{CallPathInterner, CallTreeSet};
use flamelake_model::tree::{ROOT_NODE, Tree};

use self::function_trie::{FunctionNumbers, FunctionTrie};
use crate::judge::call_paths::{CallPaths, CostColumn, NodePlace, contains};
use crate::judge::names::stable_name;
use crate::judge::own_code::ApplicationFunctions;
use crate::judge::replaced::Replacements;
use crate::judge::runtime_work::COLLECTOR;

/// Maximum number of time slices into which the baseline's time range is divided. The same limit applies to the candidate's.
pub const TIME_SLICES_MAX: usize = 32;
/// Maximum number of functions that get a statistical test of their change in cost. The costliest functions are chosen.
const TESTED_MAX: usize = 1_000;
/// The estimated memory use of one function, including its names.
const FUNCTION_BYTES: usize = 512;
/// The estimated bytes that the table's indexes use for each call path.
const PATH_BYTES: usize = 56;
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
    /// The function's number of samples in each row (time slice or process) of the table, or `None` if the function is not tested.
    pub(super) rows: Option<Vec<f64>>,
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
    paths: CallPathInterner,
    /// For each call path in `paths`, the matching node of the smaller tree `call_paths`, which omits the very cheap paths.
    places: Vec<NodePlace>,
    trie: FunctionTrie,
    /// A smaller copy of `trie` that makes adding a row faster. It has nodes only for the functions that get a t-test of their cost
    /// including callees. It is built for the first row, and rebuilt when a row contains new call paths.
    tested: Option<FunctionTrie>,
    /// The self costs of the call paths, in one list for the baseline and one for the candidate. Each entry holds an index in `paths`, and
    /// the path's share of the total cost as a fixed-point number.
    path_shares: [Vec<(u32, i64)>; 2],
    pub(super) own_code: ApplicationFunctions,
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
        let baseline_and_candidate = [baseline_trees_and_weights, candidate_trees_and_weights];
        let mut paths = CallPathInterner::default();
        let mut sums = [vec![0_i64], vec![0]];
        let mut shares = [vec![0.0], vec![0.0]];
        for (side, (trees, weight)) in
            (0..2).flat_map(|side| baseline_and_candidate[side].iter().map(move |part| (side, part)))
        {
            let mut values = paths.intern_trees(trees);
            sums.iter_mut().for_each(|sums| sums.resize(paths.as_tree().len() + 1, 0));
            shares.iter_mut().for_each(|shares| shares.resize(paths.as_tree().len() + 1, 0.0));
            // Add up the integer values of each path before weighting them. Otherwise rounding would depend on how the profiles are
            // distributed in storage.
            values.sort_by_key(|(path, _)| *path);
            for same in values.chunk_by(|left, right| left.0 == right.0).filter(|same| same[0].0 != ROOT_NODE) {
                let at = same[0].0 as usize;
                let value = same.iter().fold(0_i64, |sum, it| sum.wrapping_add(it.1));
                sums[side][at] = sums[side][at].wrapping_add(value);
                shares[side][at] += value as f64 * weight;
            }
        }
        let shares = shares.map(|shares| {
            let shares = Vec::from_iter((0_u32..).zip(shares).filter(|(_, value)| *value > 0.0));
            let whole: f64 = shares.iter().map(|(_, value)| value).sum();
            Vec::from_iter(shares.into_iter().map(|(path, value)| (path, value / whole)))
        });
        let stable_names = Vec::from_iter(paths.as_tree().names().map(stable_name));
        let (names, numbers) = number_functions(list_names(paths.as_tree(), &stable_names, &sums));
        let functions: Vec<_> =
            names.into_iter().chain([COLLECTOR.to_owned()]).map(|name| (name, Default::default())).collect();
        let call_paths =
            CallPaths::from_values(typical_value_per_sample, paths.as_tree(), &stable_names, [&sums[0], &sums[1]]);
        let places = call_paths.locate(paths.as_tree());
        let totals = sums.map(|sums| sums.into_iter().map(|sum| sum.max(0) as f64).sum::<f64>() / call_paths.sample);
        let list = |side: usize, whole: f64| shares[side].iter().map(move |(path, share)| (*path, share * whole));
        let columns = [0, 1].map(|side| call_paths.add_up(&places, list(side, totals[side]), 1.0));
        let replacements = Replacements::find(&call_paths, columns.each_ref());
        // For the t-tests, the samples of a renamed or replaced function count as its caller's. But the result must show each function's
        // real share of the cost. Those shares therefore come from a second trie, built as if no function had been replaced.
        let none = Replacements::default();
        let all = vec![true; functions.len()];
        let to_trie = |replacements| FunctionTrie::new(paths.as_tree(), &places, &numbers, replacements, &all);
        let exact = (!replacements.paths.is_empty()).then(|| to_trie(&none));
        let trie = to_trie(&replacements);
        let (rows, tested, path_shares, own_code) = Default::default();
        let mut table = Self {
            call_paths,
            columns,
            totals,
            rows,
            functions,
            numbers,
            replacements,
            paths,
            places,
            trie,
            tested,
            path_shares,
            own_code,
        };
        for side in [0, 1] {
            let values = Vec::from_iter(list(side, WHOLE).map(|it| (it.0, it.1 as i64)).filter(|it| it.1 > 0));
            let judged = table.add_up(&table.trie, &values, |_| true);
            let has_overhead = values.iter().any(|(path, _)| table.places[*path as usize].is_none());
            let exact = exact.as_ref().or(has_overhead.then_some(&table.trie));
            let mut shares = exact.map_or_else(|| judged.clone(), |trie| trie.add_up(&values));
            // The last entry of `shares` is the sum of all garbage collector functions. The trie does not compute that sum, so copy it from
            // `judged`, the shares that the t-tests use.
            shares[judged.len() - 1] = judged[judged.len() - 1];
            for ((_, costs), (shares, judged)) in table.functions.iter_mut().zip(shares.iter().zip(&judged)) {
                for by in [OWN, TOTAL] {
                    costs[by].shares[side] = shares[by] / WHOLE;
                    costs[by].samples[side] = judged[by] / WHOLE * totals[side];
                }
            }
            table.path_shares[side] = values;
        }
        for by in [OWN, TOTAL] {
            for at in table.rank(by).into_iter().take(TESTED_MAX) {
                table.functions[at].1[by].rows = Some(Vec::new());
            }
        }
        table
    }

    /// Sets which functions of the candidate the program's authors wrote, as opposed to libraries and the runtime. Without this call, that
    /// is guessed from function names.
    pub fn set_application_functions(&mut self, functions: ApplicationFunctions) {
        self.own_code = functions;
    }

    /// Adds up `values`, the self costs of call paths, per function. Returns each function's self cost and its cost including callees. A
    /// path is counted only if `is_wanted` returns true for its node in `call_paths`. The profiler's overhead has no node, so it is never
    /// counted.
    fn add_up(&self, trie: &FunctionTrie, values: &[(u32, i64)], is_wanted: impl Fn(usize) -> bool) -> Vec<[f64; 2]> {
        let node_of = |(path, _): &(u32, i64)| self.places[*path as usize].map(|(node, _)| node as usize);
        let wanted =
            Vec::from_iter(values.iter().copied().filter(|it| it.1 > 0 && node_of(it).is_some_and(&is_wanted)));
        let collector = self.call_paths.find(COLLECTOR).filter(|_| !self.numbers.contains_key(COLLECTOR));
        let mut sums = trie.add_up(&wanted);
        if let Some(collector) = collector {
            let collects = |value: &&(u32, i64)| node_of(value).is_some_and(|node| contains(&collector.paths, node));
            sums[self.functions.len() - 1][TOTAL] = wanted.iter().filter(collects).map(|it| it.1 as f64).sum();
        }
        sums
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
        let values = Vec::from_iter(call_trees.iter().flat_map(|trees| self.paths.intern_trees(trees)));
        let paths = self.paths.as_tree();
        let sample = self.call_paths.sample;
        if self.places.len() <= paths.len() {
            self.places = self.call_paths.locate(paths);
            self.tested = None;
        }
        let tested = self.tested.take().unwrap_or_else(|| {
            let wanted = Vec::from_iter(self.functions.iter().map(|(_, costs)| costs[TOTAL].rows.is_some()));
            FunctionTrie::new(paths, &self.places, &self.numbers, &self.replacements, &wanted)
        });
        let column = self.call_paths.add_up(&self.places, values.iter().map(|it| (it.0, it.1.max(0) as f64)), sample);
        if column.total() > 0.0 {
            for (sums, (_, costs)) in self.add_up(&tested, &values, |_| true).into_iter().zip(&mut self.functions) {
                (0..2).for_each(|by| costs[by].rows.iter_mut().for_each(|rows| rows.push(sums[by] / sample)));
            }
            self.rows.push((scope, column, total_process_uptime_ms));
        }
        self.tested = Some(tested);
    }

    /// Estimates the memory that the table uses once it has all rows.
    pub fn memory_bytes(&self) -> usize {
        let row = self.call_paths.count_nodes() + 2 * TESTED_MAX.min(self.functions.len());
        let paths = self.paths.memory_bytes() + self.paths.as_tree().len() * PATH_BYTES;
        paths + self.functions.len() * FUNCTION_BYTES + 4 * TIME_SLICES_MAX * row * size_of::<f64>()
    }

    /// Returns the indexes of all functions that have a cost, costliest first. A function is ranked by its share in the baseline or in the
    /// candidate, whichever is larger. Ties are ordered by name.
    pub(super) fn rank(&self, by: usize) -> Vec<usize> {
        let size = |at: usize| {
            let FunctionCost { shares, samples, .. } = &self.functions[at].1[by];
            let judged = [0, 1].map(|side| samples[side] / self.totals[side].max(f64::MIN_POSITIVE));
            (shares.iter().copied().chain(judged).fold(0.0, f64::max) * 1e12).ceil() as i64
        };
        let mut ranked: Vec<usize> = (0..self.functions.len()).filter(|at| size(*at) > 0).collect();
        ranked.sort_by_cached_key(|at| -size(*at));
        ranked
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

/// A function name as the profiles store it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StoredName<'a> {
    /// The name without the parts that differ between builds. Variants of one function have the same stable name.
    stable: Cow<'a, str>,
    /// A bit mask: 1 if the name occurs in the baseline, plus 2 if it occurs in the candidate.
    sides: u8,
    text: &'a str,
}

/// Lists the function names that occur in stacks with a non-zero cost. `stable_names` holds each name of `paths` without the parts that
/// differ between builds.
fn list_names<'a>(
    paths: &'a Tree,
    stable_names: &'a [Cow<'a, str>],
    [before, after]: &[Vec<i64>; 2],
) -> Vec<StoredName<'a>> {
    let mut of_nodes =
        Vec::from_iter(before.iter().zip(after).map(|it| u8::from(*it.0 != 0) | u8::from(*it.1 != 0) << 1));
    let mut of_names = vec![0; paths.names().len()];
    for (at, (parent, name, _)) in (1..before.len()).zip(paths.iter_with_name_ids()).rev() {
        of_nodes[parent as usize] |= of_nodes[at];
        of_names[name as usize] |= of_nodes[at];
    }
    let all = paths.names().zip(stable_names).zip(of_names);
    let all = all.map(|((text, stable), sides)| StoredName { stable: Cow::Borrowed(stable), sides, text });
    all.filter(|name| name.sides != 0).collect()
}

/// Numbers the functions. Returns the display name for each number, and a map from stored names to numbers.
///
/// Stored names that differ only in a line number or an address get the same number. If the baseline or the candidate has several such
/// names for one function, its display name omits the line number or address.
fn number_functions(mut all: Vec<StoredName<'_>>) -> (Vec<String>, FunctionNumbers) {
    all.sort_unstable();
    // Distinguish functions of the same name by their source files, but only if all of them have a file. Otherwise they may be a single
    // function whose file is missing in some profiles.
    for same in all.chunk_by_mut(|left, right| left.stable == right.stable).filter(|same| same.len() > 1) {
        let files = Vec::from_iter(
            same.iter().map(|name| FrameName::parse(name.text).file.rsplit(['/', '\\']).next().unwrap_or_default()),
        );
        if !files.contains(&"") {
            same.iter_mut()
                .zip(files)
                .for_each(|(name, file)| name.stable = format!("{} ({file})", name.stable).into());
            same.sort_unstable();
        }
    }
    let mut names = Vec::new();
    let mut numbers = FunctionNumbers::default();
    numbers.reserve(all.len());
    for same in all.chunk_by(|left, right| left.stable == right.stable) {
        let is_shared = same.iter().fold(0, |sides, name| sides | name.sides) == 0b11;
        numbers.extend(same.iter().map(|name| (name.text.to_owned(), (names.len(), is_shared))));
        names.push(match same {
            [name] | [StoredName { sides: 0b01, .. }, name @ StoredName { sides: 0b10, .. }] => name.text.to_owned(),
            _ => same[0].stable.to_string(),
        });
    }
    (names, numbers)
}
