//! Builds a differential flame graph. It matches the nodes of two complete trees by path, truncates both in the same places, and lays them
//! out together (docs/compatibility/query.md#differences).

use flamelake_model::StatusError;

use crate::flamegraph::NameTable;
use crate::tree::{DrawnNodes, Label, ROOT_NODE, Tree, truncation_threshold};

/// A differential flame graph as rows of bars. Level 0 is the virtual root, named `total`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlameGraphDiff {
    /// The function names, which bars refer to by index.
    pub names: Vec<String>,
    /// Seven numbers per bar: the offset, total and self value in the left (baseline) profile, the same three in the right (comparison)
    /// profile, and the name index.
    pub levels: Vec<Vec<i64>>,
    /// The sum of the totals of the two compared profiles.
    pub total: i64,
    /// The largest self value in either of the two compared profiles.
    pub max_self: i64,
    /// The total of the left (baseline) profile.
    pub left_ticks: i64,
    /// The total of the right (comparison) profile.
    pub right_ticks: i64,
}

/// The total and self value of a bar in one of the two compared profiles.
#[derive(Clone, Copy, Default)]
struct Side {
    total: i64,
    value: i64,
}

struct Bar<'a> {
    name: Label<'a>,
    sides: [Side; 2],
    children: std::ops::Range<usize>,
}

impl FlameGraphDiff {
    /// Aligns both trees by name and lays them out, truncated to `max_nodes` if that is set. Fails with `invalid_argument` if a value is
    /// negative.
    pub fn new(left: &Tree, right: &Tree, max_nodes: Option<usize>) -> Result<Self, StatusError> {
        let mut union = Tree::default();
        let sides = [left, right].map(|side| (union.merge_and_map_node_ids(side), side.values()));
        let values = sides.map(|(own, values)| {
            let mut placed = vec![0; union.len() + 1];
            for (at, value) in own.iter().zip(values) {
                placed[*at as usize] = value;
            }
            placed
        });
        let totals = values.clone().map(|values| union.totals_of(values));
        Self::from_totals(&union, &values, &totals, max_nodes)
    }

    /// Lays out a differential flame graph. `union` has the paths of both compared profiles. `values` and `totals` give each node's self
    /// value and total in each profile. A total may include children that have already been truncated.
    pub(crate) fn from_totals(
        union: &Tree,
        values: &[Vec<i64>; 2],
        totals: &[Vec<i64>; 2],
        max_nodes: Option<usize>,
    ) -> Result<Self, StatusError> {
        if values.iter().flatten().any(|value| *value < 0) {
            return Err(StatusError::invalid_argument(
                "cannot draw a diff flame graph, because a profile has negative values",
            ));
        }
        Ok(draw(&bars(union, values, totals, max_nodes)))
    }
}

/// Lists the bars that survive truncation, in breadth-first order. A node has a total in each of the two compared profiles, and the larger
/// one decides whether it is kept.
fn bars<'a>(union: &'a Tree, values: &[Vec<i64>; 2], totals: &[Vec<i64>; 2], max_nodes: Option<usize>) -> Vec<Bar<'a>> {
    let heavier: Vec<i64> = totals[0].iter().zip(&totals[1]).map(|(left, right)| *left.max(right)).collect();
    let min = truncation_threshold(&heavier, max_nodes);
    let drawn = DrawnNodes::new(union, |node| heavier[node] != 0 && heavier[node] >= min);
    let cuts = [0, 1].map(|side: usize| drawn.cuts(|node| values[side][node], &totals[side]));
    let bar = |at: u32| Bar {
        name: union.label(at),
        sides: [0, 1].map(|side| Side { total: totals[side][at as usize], value: values[side][at as usize] }),
        children: 0..0,
    };
    let mut bars = vec![bar(ROOT_NODE)];
    let mut sources = vec![Some(ROOT_NODE)];
    let mut at = 0;
    while at < bars.len() {
        let start = bars.len();
        if let Some(source) = sources[at] {
            for &child in drawn.children(source) {
                bars.push(bar(child));
                sources.push(Some(child));
            }
            let cut = [0, 1].map(|side: usize| cuts[side][drawn.slot(source)]);
            if cut != [0, 0] {
                bars.push(Bar {
                    name: Label::OTHER,
                    sides: cut.map(|sum| Side { total: sum, value: sum }),
                    children: 0..0,
                });
                sources.push(None);
            }
        }
        bars[at].children = start..bars.len();
        at += 1;
    }
    bars
}

/// Builds the name table, and computes each bar's offset in each of the two compared profiles.
fn draw(bars: &[Bar<'_>]) -> FlameGraphDiff {
    let mut names = NameTable::new();
    let mut indexes = vec![0; bars.len()];
    let mut open = vec![0];
    while let Some(at) = open.pop() {
        let Bar { name, children, .. } = &bars[at];
        indexes[at] = names.index(name.id, || (name.text, name.text.as_bytes()));
        open.extend(children.clone());
    }
    let [left, right] = bars[0].sides.map(|side| side.total);
    let mut graph = FlameGraphDiff {
        names: names.finish(|text| text),
        levels: Vec::new(),
        total: left.wrapping_add(right),
        max_self: 0,
        left_ticks: left,
        right_ticks: right,
    };
    let mut lefts = vec![[0_i64; 2]; bars.len()];
    let mut depths = vec![0_usize; bars.len()];
    let mut rights = Vec::new();
    for (at, bar) in bars.iter().enumerate() {
        let depth = depths[at];
        if depth == graph.levels.len() {
            graph.levels.push(Vec::new());
            rights.push([0_i64; 2]);
        }
        for (side, numbers) in bar.sides.iter().enumerate() {
            let offset = lefts[at][side].wrapping_sub(rights[depth][side]);
            graph.levels[depth].extend([offset, numbers.total, numbers.value]);
            rights[depth][side] = lefts[at][side].wrapping_add(numbers.total);
            graph.max_self = graph.max_self.max(numbers.value);
        }
        graph.levels[depth].push(indexes[at]);
        let mut next = [0, 1].map(|side| lefts[at][side].wrapping_add(bar.sides[side].value));
        for child in bar.children.clone() {
            lefts[child] = next;
            depths[child] = depth + 1;
            next = [0, 1].map(|side| next[side].wrapping_add(bars[child].sides[side].total));
        }
    }
    graph
}
