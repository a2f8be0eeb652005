//! A fast path that finds the heaviest nodes of a single complete tree, as in a query for one service in one block.
//!
//! A single tree needs no merging by name. A *run*, which is a chain of single children with the same total, can therefore be selected in
//! one step. Runs are not sorted, but only grouped into *bands*, which are narrow ranges of totals. Only the last selected band is sorted,
//! to find the smallest total that is shown.

use std::sync::Arc;

use super::DataSourceCallTree;
use super::lazy_merge::nodes_max;
use super::shown_nodes::{ShownNode, ShownNodes};
use super::source_tree::Branch;

/// Nodes with similar totals are collected in the same bucket, called a *band*. This constant sets how narrow bands are. With 4, the totals
/// from one power of two to the next are divided into 16 bands.
const BAND_BITS: u32 = 4;
/// The initial capacity of each bucket of nodes with similar totals. There are hundreds of buckets, so growing each from zero capacity
/// would be slow.
const BAND_ROOM: usize = 64;

/// A *run*: a chain of consecutive nodes that all have the same total. Each node except the last has exactly one child and no self value.
#[derive(Clone, Copy)]
struct Run {
    top: Branch,
    total: i64,
    /// The number of nodes in this chain. It is unset until the chain is selected as one of the heaviest.
    len: u32,
    /// Each child of this chain's last node starts another chain. This is the index range of those chains. It is unset until this chain is
    /// selected as one of the heaviest.
    children: [u32; 2],
}

impl Run {
    fn new(tree: &DataSourceCallTree, top: Branch) -> Self {
        Self { top, total: tree.total(top), len: 0, children: [0; 2] }
    }
}

/// Returns the `max_nodes` heaviest nodes, and all that tie with the last one. If `SIDES` is 2, as in a diff, both profiles get the values
/// of this tree.
///
/// Returns `None` if a child can be heavier than its parent, if there are too many nodes, or if two siblings have the same name.
pub(super) fn find<const SIDES: usize>(tree: &DataSourceCallTree, max_nodes: usize) -> Option<ShownNodes<SIDES>> {
    if !tree.is_ordered() {
        return None;
    }
    let (runs, cut, count) = take_runs(tree, max_nodes)?;
    copy_shown(tree, &runs, cut, count)
}

/// Selects the `max_nodes` nodes with the largest totals. It selects a whole chain of single children at once if they all have the same
/// total. Returns the chains, the smallest total that is shown, and the number of nodes with at least that total.
fn take_runs(tree: &DataSourceCallTree, max_nodes: usize) -> Option<(Vec<Run>, i64, usize)> {
    let mut bands = vec![Vec::new(); band_of(tree.total(tree.root())) + 1];
    // Reserve generously: capacity that is never written uses no physical memory, whereas growing would copy all runs.
    let mut runs = Vec::with_capacity(max_nodes.saturating_mul(4).min(tree.len()) + 1);
    runs.push(Run::new(tree, tree.root()));
    bands.last_mut()?.push(0_u32);
    // The loop below processes one bucket of chains with similar totals at a time, the heaviest bucket first. `taken` lists `(total, number
    // of nodes)` for each chain in the current bucket. `count` is the number of nodes selected so far. It includes the root, so the target
    // is `max_nodes + 1`.
    let mut taken = Vec::new();
    let mut count = 0;
    let wanted = max_nodes.saturating_add(1);
    let mut wave = Vec::new();
    for band in (0..bands.len()).rev() {
        taken.clear();
        while !bands[band].is_empty() {
            wave.clear();
            std::mem::swap(&mut wave, &mut bands[band]);
            // These chains of nodes are far apart in memory. Prefetching them together lets the CPU overlap the cache misses.
            wave.iter().for_each(|at| tree.touch(runs[*at as usize].top));
            wave.iter().for_each(|at| tree.touch_run(runs[*at as usize].top));
            for &at in &wave {
                let Run { top, total, .. } = runs[at as usize];
                let start = runs.len() as u32;
                // An empty tree has only its root shown. The root is the only node here that can have a total of 0, because children with a
                // total of 0 are never queued.
                let len = if total > 0 { tree.run_len(top) } else { 1 };
                for child in tree.children(tree.skip(top, len - 1)) {
                    let child = Run::new(tree, child);
                    if child.total > 0 {
                        let band = &mut bands[band_of(child.total)];
                        if band.capacity() == 0 {
                            band.reserve(BAND_ROOM);
                        }
                        band.push(runs.len() as u32);
                        runs.push(child);
                    }
                }
                runs[at as usize] = Run { top, total, len, children: [start, runs.len() as u32] };
                taken.push((total, len as usize));
                if runs.len() > nodes_max(max_nodes) {
                    return None;
                }
            }
        }
        let in_band: usize = taken.iter().map(|(_, len)| len).sum();
        if count + in_band < wanted {
            count += in_band;
            continue;
        }
        taken.sort_unstable_by_key(|(total, _)| std::cmp::Reverse(*total));
        for tied in taken.chunk_by(|left, right| left.0 == right.0) {
            count += tied.iter().map(|(_, len)| len).sum::<usize>();
            if count >= wanted {
                return (count <= nodes_max(max_nodes)).then_some((runs, tied[0].0, count));
            }
        }
    }
    Some((runs, 1, count))
}

/// Returns the index of the bucket for nodes with this total. The buckets have a logarithmic scale, and a larger total never has a lower
/// index.
fn band_of(total: i64) -> usize {
    let shift = (total | 1).ilog2().saturating_sub(BAND_BITS);
    ((shift << BAND_BITS) as usize) + (total >> shift) as usize
}

fn copy_shown<const SIDES: usize>(
    tree: &DataSourceCallTree,
    runs: &[Run],
    cut: i64,
    count: usize,
) -> Option<ShownNodes<SIDES>> {
    let names = tree.trie().names();
    let node = |branch: Branch, total: i64| ShownNode::new(branch.name(), [0; SIDES], [total; SIDES]);
    let mut nodes = Vec::with_capacity(count);
    let mut open = vec![(0, &runs[0])];
    let mut siblings = Vec::new();
    nodes.push(node(runs[0].top, runs[0].total));
    while let Some((mut at, run)) = open.pop() {
        for step in 1..run.len {
            nodes[at].children = nodes.len() as u32..nodes.len() as u32 + 1;
            at = nodes.len();
            nodes.push(node(tree.skip(run.top, step), run.total));
        }
        nodes[at].values = [tree.value(tree.skip(run.top, run.len - 1)); SIDES];
        for child in &runs[run.children[0] as usize..run.children[1] as usize] {
            if child.total >= cut {
                siblings.push(child);
            }
        }
        siblings.sort_unstable_by(|left, right| names.compare(left.top.name(), right.top.name()));
        if siblings.windows(2).any(|pair| names.compare(pair[0].top.name(), pair[1].top.name()).is_eq()) {
            return None;
        }
        nodes[at].children = nodes.len() as u32..(nodes.len() + siblings.len()) as u32;
        for child in siblings.drain(..) {
            open.push((nodes.len(), child));
            nodes.push(node(child.top, child.total));
        }
    }
    Some(ShownNodes::new(nodes, Arc::clone(names)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bands_rise_with_totals_and_are_narrow() {
        let mut totals: Vec<i64> = (0..100).chain([i64::MAX]).collect();
        totals.extend((6..63).flat_map(|bit| [-1, 0, 1].map(|step| (1 << bit) + step)));
        totals.sort_unstable();
        assert!(totals.is_sorted_by_key(|total| band_of(*total)));
        assert!(totals.iter().all(|total| *total > 1 << 62 || band_of(total + total / 15 + 1) > band_of(*total)));
        assert!(band_of(i64::MAX) < 1000);
    }
}
