//! The rows of a comparison's table: the samples of one time slice or one process. They show how much the costs vary.

use flamelake_call_tree::top_k::SumSet;

use super::function_trie::{FunctionTrie, NumberedPaths};
use super::{ComparisonTable, OWN, TESTED_MAX, TIME_SLICES_MAX, TOTAL};
use crate::judge::call_paths::CostColumn;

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

/// One time slice or process that has samples.
#[derive(Debug)]
pub(in crate::compare) struct Row {
    pub(in crate::compare) scope: ComparisonRowScope,
    /// The sample counts per call path.
    pub(in crate::compare) column: CostColumn,
    /// The summed running time of the processes.
    process_ms: i64,
}

/// The functions that get a t-test of either cost, with their samples in each row.
#[derive(Debug, Default)]
pub(super) struct TestedFunctions {
    /// The numbers of the functions, in ascending order.
    pub(super) numbers: Vec<usize>,
    /// For each of `numbers`, its self cost and its cost including callees in each row.
    samples: Vec<[Vec<f64>; 2]>,
    /// A trie of these functions alone, which makes adding a row faster. It is built for the first row, and rebuilt when a row contains new
    /// call paths.
    trie: Option<FunctionTrie>,
}

impl ComparisonTable {
    pub(super) fn choose_tested_functions(&mut self) {
        let ranked = [OWN, TOTAL].map(|by| self.rank(by, TESTED_MAX).0);
        let mut numbers = ranked.concat();
        numbers.sort_unstable();
        numbers.dedup();
        for by in [OWN, TOTAL] {
            for function in &ranked[by] {
                let position = numbers.binary_search(function).ok();
                self.functions[*function].costs[by].tested_at = position.map(|at| at as u32);
            }
        }
        let reserve_rows = |_| [OWN, TOTAL].map(|_| Vec::with_capacity(2 * TIME_SLICES_MAX));
        let samples = (0..numbers.len()).map(reserve_rows).collect();
        self.tested = TestedFunctions { numbers, samples, trie: None };
    }

    /// Adds a row for one time slice or one process, whose call trees are `call_trees`. `total_process_uptime_ms` is the total running
    /// time of the processes in the row.
    pub fn add_row(&mut self, scope: ComparisonRowScope, call_trees: &[SumSet], total_process_uptime_ms: i64) {
        let mut values = Vec::new();
        for trees in call_trees {
            values.append(&mut self.paths.stored.intern_trees(trees));
        }
        self.locate_new_paths();
        let sample = self.call_paths.sample;
        let positive_values = values.iter().map(|&(path, value)| (path, value.max(0) as f64));
        let column = self.call_paths.add_up(&self.places, positive_values, sample);
        if column.total() <= 0.0 {
            return;
        }
        self.rows.push(Row { scope, column, process_ms: total_process_uptime_ms });

        let trie = self.tested.trie.take().unwrap_or_else(|| self.build_tested_trie());
        let sums_by_function = self.add_up(&trie, &values, |_| true);
        for (samples, sums) in self.tested.samples.iter_mut().zip(sums_by_function) {
            samples[OWN].push(sums[OWN] / sample);
            samples[TOTAL].push(sums[TOTAL] / sample);
        }
        self.tested.trie = Some(trie);
    }

    /// Finds the places of the call paths that a row has brought, and that neither side's whole tree has.
    fn locate_new_paths(&mut self) {
        if self.places.len() < self.paths.stored.count_paths() {
            self.paths.stabilise_names();
            self.places = self.call_paths.locate_paths(&self.paths);
            self.tested.trie = None;
        }
    }

    fn build_tested_trie(&self) -> FunctionTrie {
        let Self { paths, call_paths, places, numbers, .. } = self;
        let numbered = NumberedPaths { paths, call_paths, places, numbers };
        FunctionTrie::new(numbered, &self.replacements, &self.tested.numbers)
    }

    /// Returns a function's number of samples in each row, or `None` if this cost of the function is not tested.
    pub(in crate::compare) fn samples_in_rows(&self, function: usize, by: usize) -> Option<&[f64]> {
        let at = self.functions[function].costs[by].tested_at?;
        Some(&self.tested.samples[at as usize][by])
    }

    /// Lists the indexes of the rows of a scope.
    pub(in crate::compare) fn positions_of(&self, scope: ComparisonRowScope) -> impl Iterator<Item = usize> {
        (0..self.rows.len()).filter(move |at| self.rows[*at].scope == scope)
    }

    /// Lists the sample counts of the rows of a scope, each with the running time of its processes in milliseconds.
    pub(in crate::compare) fn columns_of(&self, scope: ComparisonRowScope) -> impl Iterator<Item = (&CostColumn, i64)> {
        self.rows.iter().filter(move |row| row.scope == scope).map(|row| (&row.column, row.process_ms))
    }
}
