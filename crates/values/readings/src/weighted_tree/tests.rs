//! Tests of weighted flame graphs, callers and callees, on small trees and against a model that looks at each stack.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::report::CallerOrCalleeRow;
use crate::report::tests::cores;

const RECURSIVE: &str = "main;a;f;x 1, main;b;f;x 2, main;b;f;y 4, main;b;f;g;f;x 8, main;b 16, main;c 32";
const ALL: CallTreeLimits = CallTreeLimits { depth: usize::MAX, rows: usize::MAX };

/// Builds a tree from parts, each with folded stacks that are separated by commas, and their weight.
fn weighted(parts: &[(&str, f64)]) -> WeightedCallTree {
    let mut all = WeightedCallTree::default();
    for (stacks, factor) in parts {
        let mut tree = Tree::new();
        for (path, value) in stacks.split(", ").filter_map(|line| line.rsplit_once(' ')) {
            tree.add(path.split(';'), value.parse().unwrap());
        }
        all.add_tree_with_weight(tree, *factor);
    }
    all
}

fn lines(rows: &[CallerOrCalleeRow]) -> Vec<String> {
    let line = |row: &CallerOrCalleeRow| {
        let mark = if row.other { "*" } else { "" };
        format!("{}{}{mark} {}", " ".repeat(row.depth), row.function, row.total.value)
    };
    rows.iter().map(line).collect()
}

fn callers(stacks: &str, function: &str) -> Vec<String> {
    lines(&weighted(&[(stacks, 1.0)]).callers(function, ALL, &cores(1.0)))
}

fn callees(stacks: &str, function: Option<&str>, limits: CallTreeLimits) -> Vec<String> {
    let start = function.map_or(CallTreeStart::Root, CallTreeStart::Function);
    lines(&weighted(&[(stacks, 1.0)]).callees(start, limits, &cores(1.0)))
}

#[test]
fn callers_are_a_tree_from_the_function_up() {
    let stacks = "a;b;c 1, a;b 2, a;d 300, e 4";
    assert_eq!(callers(stacks, "b"), ["b 3", " a 3"]);
    assert_eq!(callers(stacks, "c"), ["c 1", " b 1", "  a 1"]);
    assert_eq!(callers(stacks, "x"), [""; 0]);
}

#[test]
fn a_recursive_function_calls_itself() {
    let stacks = "main;f;g;f 10, main;f 5, main;f;g 2, main;other 1, main;f;f;f 3";
    assert_eq!(callers(stacks, "f"), ["f 20", " g 10", "  f 10", "   main 10", " main 10"]);
    assert_eq!(weighted(&[(stacks, 1.0)]).callers("f", ALL, &cores(1.0))[0].own.sum, 18);
}

#[test]
fn callers_are_a_tree_too() {
    let expected = ["f 15", " g 8", "  f 8", "   b 8", "    main 8", " b 6", "  main 6", " a 1", "  main 1"];
    assert_eq!(callers(RECURSIVE, "f"), expected);
    assert_eq!(callers(RECURSIVE, "main"), ["main 63"]);
}

#[test]
fn a_function_has_one_tree_of_calls() {
    assert_eq!(callees(RECURSIVE, Some("f"), ALL), ["f 15", " x 11", " y 4"]);
    assert_eq!(callees(RECURSIVE, Some("nobody"), ALL), [""; 0]);
    assert_eq!(callees("f;f;g 1, f 2", None, ALL), ["total 3", " f 3", "  f 1", "   g 1"], "the whole tree as it is");
}

#[test]
fn a_cut_changes_no_listed_number() {
    let cut = |depth, rows| callees(RECURSIVE, Some("main"), CallTreeLimits { depth, rows });
    assert_eq!(cut(1, 9), ["main 63", " c 32", " b 30", " a 1"]);
    assert_eq!(cut(9, 3), ["main 63", " c 32", " b 30", "  f 14", "   other* 14", " other* 1"]);
    assert_eq!(cut(0, 9), ["main 63"]);
    let real = callees("f;other 2, f;g 1", Some("f"), CallTreeLimits { depth: 9, rows: 1 });
    assert_eq!(real, ["f 3", " other 2", " other* 1"], "a real function of that name is not the rest");
}

#[test]
fn siblings_of_equal_cost_are_sorted_by_name() {
    let rows = callees("z 1, a 1, b 1, heavy 2, zz 1", None, CallTreeLimits { depth: 1, rows: 4 });
    assert_eq!(rows, ["total 6", " heavy 2", " a 1", " b 1", " z 1", " other* 1"]);
}

#[test]
fn weights_decide_the_order_and_the_widths() {
    let tree = weighted(&[("main;steady 60", 1.0 / 60.0), ("main;scraped 20", 0.1)]);
    let rows = tree.callees(CallTreeStart::Function("main"), ALL, &cores(3.0));
    assert_eq!(lines(&rows), ["main 3", " scraped 2", " steady 1"]);
    assert_eq!(rows.iter().map(|row| row.total.sum).collect::<Vec<_>>(), [80, 20, 60]);
    let IntegerCallTree { tree: scaled, scale } = tree.into_integer_tree();
    let graph = tree_to_flame_graph(&scaled, scale, Some(2)).flamebearer;
    assert_eq!(graph.names, ["total", "main", "other", "scraped"]);
    for (ticks, expected) in [(graph.num_ticks, 3.0), (graph.levels[2][1], 2.0), (graph.levels[2][5], 1.0)] {
        assert!((ticks as f64 * scale - expected).abs() < 1e-9, "{ticks}");
    }
    let IntegerCallTree { tree: sums, scale } =
        weighted(&[("a 3", 0.5), ("", 9.0), ("a 1, b 2", 0.5)]).into_integer_tree();
    assert_eq!((sums.total(), scale), (6, 0.5), "equal weights keep the stored sums");
}

/// Maps the path of each row, from the function on, to its own sum and its total.
fn by_path(rows: &[CallerOrCalleeRow]) -> BTreeMap<Vec<String>, (i64, i64)> {
    let mut path = Vec::new();
    let entry = |row: &CallerOrCalleeRow| {
        path.truncate(row.depth);
        path.push(row.function.clone());
        (path.clone(), (row.own.sum, row.total.sum))
    };
    rows.iter().map(entry).collect()
}

/// The tests of the web UI read the same file, because it computes these tables for uploaded files.
#[test]
fn tables_are_as_in_the_shared_cases() {
    #[derive(serde::Deserialize)]
    struct CallsCase {
        name: String,
        stacks: Vec<String>,
        functions: BTreeMap<String, (i64, i64)>,
        function: String,
        callers: BTreeMap<String, i64>,
        callees: BTreeMap<String, i64>,
    }
    let cases: Vec<CallsCase> = serde_json::from_str(include_str!("../../testdata/calls.json")).unwrap();
    let totals = |rows: Vec<CallerOrCalleeRow>| -> BTreeMap<String, i64> {
        by_path(&rows).into_iter().map(|(path, (_, total))| (path.join(";"), total)).collect()
    };
    assert!(!cases.is_empty());
    for CallsCase { name, stacks, functions, function, callers, callees } in cases {
        let tree = weighted(&[(&stacks.join(", "), 1.0)]);
        let total = cores(1.0);
        assert_eq!(totals(tree.callers(&function, ALL, &total)), callers, "{name}");
        assert_eq!(totals(tree.callees(CallTreeStart::Function(&function), ALL, &total)), callees, "{name}");
        for (function, costs) in functions {
            let row = &tree.callers(&function, ALL, &total)[0];
            assert_eq!((row.own.sum, row.total.sum), costs, "{name}: {function}");
        }
    }
}

proptest! {
    #[test]
    fn rows_agree_with_splitting_each_stack(stacks in prop::collection::vec((prop::collection::vec("[fgh]", 1..7), 1..99_i64), 0..20)) {
        let mut tree = Tree::new();
        let mut up = BTreeMap::new();
        let mut down = BTreeMap::new();
        for (mut stack, value) in stacks {
            tree.add(stack.iter().map(String::as_str), value);
            stack.dedup();
            let Some(call) = stack.iter().rposition(|name| name == "f") else { continue };
            let add = |rows: &mut BTreeMap<Vec<String>, (i64, i64)>, path: Vec<String>, is_own: bool| {
                let (own, total) = rows.entry(path).or_default();
                *own += value * i64::from(is_own);
                *total += value;
            };
            for top in 0..=call {
                add(&mut up, stack[top..=call].iter().rev().cloned().collect(), call + 1 == stack.len());
            }
            for end in call..stack.len() {
                add(&mut down, stack[call..=end].to_vec(), end + 1 == stack.len());
            }
        }
        let mut all = WeightedCallTree::default();
        all.add_tree_with_weight(tree, 1.0);
        prop_assert_eq!(by_path(&all.callers("f", ALL, &cores(1.0))), up);
        prop_assert_eq!(by_path(&all.callees(CallTreeStart::Function("f"), ALL, &cores(1.0))), down);
    }
}

/// In floating point, 0.1 + 0.2 is greater than 0.3, which must not affect the order of the rows.
#[test]
fn equal_sums_are_cut_by_name_in_any_order_of_the_nodes() {
    for stacks in ["x;b;f 1, y;b;f 2, a;f 3", "a;f 3, y;b;f 2, x;b;f 1"] {
        let rows = weighted(&[(stacks, 0.1)]).callers("f", CallTreeLimits { depth: 1, rows: 1 }, &cores(1.0));
        assert_eq!(rows.iter().map(|row| row.function.as_str()).collect::<Vec<_>>(), ["f", "a", "other"]);
        assert_eq!(rows[1].total.value, rows[2].total.value);
    }
}
