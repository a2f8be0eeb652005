//! The costs of call paths and functions on both sides: in all, over time, and in single processes. Trees are added one by one, so only
//! numbers stay in memory.

use flamelake_model::frame_name::FrameName;
use flamelake_model::function_series::FunctionValue;
use flamelake_model::tree::Tree;
use foldhash::HashMap;

use crate::judge::call_paths::{CallPaths, Column, Place};
use crate::judge::names::stable_name;
use crate::weighted_tree::WeightedTree;

/// A side is read in at most this many slices of time.
pub const SLICES_MAX: usize = 32;
/// Only this many of the costliest functions are tested.
const TESTED_MAX: usize = 1_000;
/// The memory of one function with its names.
const FUNCTION_BYTES: usize = 512;
pub(super) const OWN: usize = 0;
pub(super) const TOTAL: usize = 1;

/// Which profiles a tree has. Side 0 is the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// The next slice of the time before the baseline.
    History,
    /// The next slice of a side's time.
    Slice(usize),
    /// One process of a side.
    Process(usize),
}

/// The own or the total cost of a function.
#[derive(Debug, Default)]
pub(super) struct Cost {
    /// Its exact part of each side.
    pub(super) shares: [f64; 2],
    /// Its samples on each side, without the profiler's overhead.
    pub(super) samples: [f64; 2],
    /// Its samples in the baseline by node. A total has only the calls here that are too small for a path of their own.
    pub(super) nodes: Vec<(usize, f64)>,
    /// Its samples in each row, if it is tested.
    pub(super) rows: Option<Vec<f64>>,
}

/// The numbers that a comparison is computed from.
#[derive(Debug)]
pub struct Table {
    pub(super) call_paths: CallPaths,
    pub(super) columns: Vec<Column>,
    /// The samples of each side, with the profiler's overhead.
    pub(super) totals: [f64; 2],
    /// Each with the milliseconds for which its processes ran. None is empty.
    pub(super) rows: Vec<(Row, Column, i64)>,
    pub(super) functions: Vec<(String, [Cost; 2])>,
    /// The number of the function for each stored name.
    numbers: HashMap<String, usize>,
}

pub(super) fn position(by: FunctionValue) -> usize {
    if by == FunctionValue::Own { OWN } else { TOTAL }
}

impl Table {
    /// Begins with the whole sides. `usual_sample` is the stored value that one sample has with most profilers.
    pub fn new(sides: &[WeightedTree; 2], usual_sample: f64) -> Self {
        let trees = sides.each_ref().map(|side| side.parts().0);
        let (functions, numbers) = number_functions(trees);
        let functions = functions.into_iter().map(|name| (name, Default::default())).collect();
        let call_paths = CallPaths::new(usual_sample, trees);
        let mut table =
            Self { call_paths, columns: Vec::new(), totals: [0.0; 2], rows: Vec::new(), functions, numbers };
        sides.iter().enumerate().for_each(|(side, tree)| table.add_side(side, tree));
        for by in [OWN, TOTAL] {
            for at in table.rank(by).into_iter().take(TESTED_MAX) {
                table.functions[at].1[by].rows = Some(Vec::new());
            }
        }
        table
    }

    fn add_side(&mut self, side: usize, tree: &WeightedTree) {
        let (tree, values) = tree.parts();
        let total = tree.iter().map(|(_, _, sum)| sum.max(0) as f64).sum::<f64>() / self.call_paths.sample;
        let whole = values.iter().map(|value| value.max(0.0)).sum::<f64>().max(f64::MIN_POSITIVE);
        let (places, shares) = (self.call_paths.locate(tree), values.iter().map(|value| value.max(0.0) / whole));
        let everywhere = vec![Some((0, true)); places.len()];
        self.visit(tree, &everywhere, shares.clone(), &mut |cost, share, _| cost.shares[side] += share);
        let samples = shares.map(|share| share * total);
        self.visit(tree, &places, samples.clone(), &mut |cost, count, node| {
            cost.samples[side] += count;
            cost.nodes.extend(node.filter(|_| side == 0).map(|node| (node, count)));
        });
        self.columns.push(self.call_paths.add_up(&places, samples));
        self.totals[side] = total;
    }

    /// Adds some of the profiles again, whose processes ran for `process_ms` in all.
    pub fn add(&mut self, row: Row, tree: &Tree, process_ms: i64) {
        let (places, sample) = (self.call_paths.locate(tree), self.call_paths.sample);
        let samples = || tree.iter().map(|(_, _, sum)| sum.max(0) as f64 / sample);
        let (column, at) = (self.call_paths.add_up(&places, samples()), self.rows.len());
        if column.total() > 0.0 {
            self.rows.push((row, column, process_ms));
            self.functions.iter_mut().flat_map(|it| &mut it.1).flat_map(|it| &mut it.rows).for_each(|it| it.push(0.0));
            self.visit(tree, &places, samples(), &mut |cost, count, _| {
                cost.rows.iter_mut().for_each(|it| it[at] += count)
            });
        }
    }

    /// Estimates the memory that the table uses once it has all rows.
    pub fn memory_bytes(&self) -> usize {
        let nodes: usize = self.functions.iter().flat_map(|it| &it.1).map(|cost| cost.nodes.capacity()).sum();
        let row = self.call_paths.count_nodes() + 2 * TESTED_MAX.min(self.functions.len());
        self.functions.len() * FUNCTION_BYTES + (2 * nodes + 4 * SLICES_MAX * row) * size_of::<f64>()
    }

    /// Lists the functions that have any cost, by their larger share. Ties are ordered by name.
    pub(super) fn rank(&self, by: usize) -> Vec<usize> {
        let size = |at: usize| (self.functions[at].1[by].shares.into_iter().fold(0.0, f64::max) * 1e12).ceil() as i64;
        let mut ranked: Vec<usize> = (0..self.functions.len()).filter(|at| size(*at) > 0).collect();
        ranked.sort_by_key(|at| -size(*at));
        ranked
    }

    pub(super) fn positions_of(&self, row: Row) -> impl Iterator<Item = usize> {
        (0..self.rows.len()).filter(move |at| self.rows[*at].0 == row)
    }

    pub(super) fn columns_of(&self, row: Row) -> impl Iterator<Item = (&Column, i64)> {
        self.positions_of(row).map(|at| (&self.rows[at].1, self.rows[at].2))
    }

    /// Gives each own cost to `add`, and the total of each call that is not recursive, with the node for [`Cost::nodes`].
    fn visit(
        &mut self,
        tree: &Tree,
        places: &[Place],
        values: impl Iterator<Item = f64>,
        add: &mut dyn FnMut(&mut Cost, f64, Option<usize>),
    ) {
        let nodes = tree.iter().zip(values).zip(&places[1..]).map(|(((parent, name, _), value), place)| {
            (parent as usize, self.numbers.get(name).copied(), place.map_or(0.0, |_| value))
        });
        let nodes: Vec<(usize, Option<usize>, f64)> = std::iter::once((0, None, 0.0)).chain(nodes).collect();
        let mut totals: Vec<f64> = nodes.iter().map(|node| node.2).collect();
        let (mut children, mut siblings) = (vec![0; nodes.len()], vec![0; nodes.len()]);
        for (at, (parent, ..)) in nodes.iter().enumerate().skip(1).rev() {
            totals[*parent] += totals[at];
            siblings[at] = std::mem::replace(&mut children[*parent], at);
        }
        let (mut depths, mut at) = (vec![0_u32; self.functions.len()], 0);
        while at != 0 || children[0] != 0 {
            if let child @ 1.. = children[at] {
                (children[at], at) = (siblings[child], child);
                nodes[at].1.into_iter().for_each(|function| depths[function] += 1);
                continue;
            }
            if let (_, Some(function), own) = nodes[at] {
                let (costs, (node, is_path)) = (&mut self.functions[function].1, places[at].unwrap_or_default());
                depths[function] -= 1;
                if own > 0.0 {
                    add(&mut costs[OWN], own, Some(node));
                }
                if depths[function] == 0 {
                    add(&mut costs[TOTAL], totals[at], Some(node).filter(|_| !is_path));
                }
            }
            at = nodes[at].0;
        }
    }
}

/// Names that differ only in a line or an address are one function. It keeps its stored name unless one side has several.
fn number_functions(trees: [&Tree; 2]) -> (Vec<String>, HashMap<String, usize>) {
    let sides = trees.map(|tree| tree.iter().map(|(_, name, _)| name).collect::<foldhash::HashSet<_>>());
    let mut all: Vec<_> =
        (0..2).flat_map(|side| sides[side].iter().map(move |it| (stable_name(it), side, *it))).collect();
    all.sort_unstable();
    // Namesakes stay apart if each states its file. Otherwise, the file is known in some profiles only.
    for same in all.chunk_by_mut(|left, right| left.0 == right.0) {
        let files = Vec::from_iter(
            same.iter().map(|it| FrameName::parse(it.2).file.rsplit(['/', '\\']).next().unwrap_or_default()),
        );
        if !files.contains(&"") {
            same.iter_mut().zip(files).for_each(|(it, file)| it.0 = format!("{} ({file})", it.0).into());
            same.sort_unstable();
        }
    }
    let (mut names, mut numbers) = (Vec::new(), HashMap::default());
    for same in all.chunk_by(|left, right| left.0 == right.0) {
        numbers.extend(same.iter().map(|(_, _, name)| ((*name).to_owned(), names.len())));
        names.push(match same {
            [(_, _, name)] | [(_, 0, _), (_, 1, name)] => (*name).to_owned(),
            _ => same[0].0.to_string(),
        });
    }
    (names, numbers)
}
