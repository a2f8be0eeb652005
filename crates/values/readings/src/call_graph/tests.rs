//! Compares call graphs with those of `go tool pprof`. Its outputs for `docs/examples/shop.pb.gz` are in `testdata/pprof`:
//!
//! ```text
//! go tool pprof -sample_index=samples -traces shop.pb.gz
//! go tool pprof -sample_index=samples -dot shop.pb.gz
//! go tool pprof -sample_index=samples -dot -nodecount=1000 -nodefraction=0.03 -edgefraction=0.01 shop.pb.gz
//! ```

use std::collections::BTreeSet;
use std::io::read_to_string;

use flate2::read::GzDecoder;

use super::*;

pub(crate) fn tree_of(folded: &str) -> Tree {
    let mut tree = Tree::new();
    for line in folded.lines() {
        let (stack, value) = line.rsplit_once(' ').unwrap();
        tree.add(stack.split(';'), value.parse().unwrap());
    }
    tree
}

fn unzip(bytes: &[u8]) -> String {
    read_to_string(GzDecoder::new(bytes)).unwrap()
}

/// Returns each stack with its innermost frame first, and its value.
pub(crate) fn read_pprof_traces() -> Vec<(Vec<String>, i64)> {
    let text = unzip(include_bytes!("../../testdata/pprof/shop.traces.gz"));
    let mut traces: Vec<(Vec<String>, i64)> = Vec::new();
    let below_the_header = text.lines().skip_while(|line| !line.starts_with("---"));
    for line in below_the_header.filter(|line| !line.starts_with("---")) {
        // Only the first line of a trace has a value.
        let (value, frame) = line.split_at(13);
        if let Ok(value) = value.trim().parse() {
            traces.push((Vec::new(), value));
        }
        if value.trim().is_empty() || value.trim().parse::<i64>().is_ok() {
            traces.last_mut().unwrap().0.push(frame.trim_end_matches(" (inline)").to_owned());
        }
    }
    traces
}

fn assert_same_as_pprof(zipped_dot: &[u8], limits: CallGraphLimits) {
    let mut tree = Tree::new();
    for (innermost_first, value) in read_pprof_traces() {
        tree.add(innermost_first.iter().rev().map(String::as_str), value);
    }
    let graph = CallGraph::new(&tree, 1.0, limits);

    let dot = unzip(zipped_dot);
    let (arrows, boxes): (Vec<&str>, Vec<&str>) =
        dot.lines().filter(|line| line.starts_with('N')).partition(|line| line.contains(" -> N"));
    assert!(boxes.len().min(arrows.len()) > 50);
    let attribute = |line: &str, name: &str| {
        let (_, rest) = line.split_once(&format!("{name}=\"")).unwrap();
        rest.split('"').next().unwrap().to_owned()
    };

    let describe_box = |line: &&str| {
        // The label ends with `0 of 9 (1%)`, `9 (1%)` or `4 (1%)\nof 9 (2%)`.
        let label = attribute(line, "label");
        let own_line = label.rsplit("\\n").find(|line| !line.starts_with("of ")).unwrap();
        format!("{} {}", attribute(line, " tooltip"), own_line.split(' ').next().unwrap())
    };
    let our_boxes = graph.functions.iter().map(|row| format!("{} ({}) {}", row.function, row.total, row.own));
    assert_eq!(our_boxes.into_iter().collect::<Vec<_>>(), boxes.iter().map(describe_box).collect::<Vec<_>>());

    let expected_arrows = arrows.iter().map(|line| attribute(line, " tooltip"));
    assert_eq!(
        describe_calls(&graph).into_iter().collect::<BTreeSet<_>>(),
        expected_arrows.into_iter().collect::<BTreeSet<_>>()
    );
}

/// Writes the calls as pprof does in its tooltips.
fn describe_calls(graph: &CallGraph) -> Vec<String> {
    let describe = |call: &CallGraphCall| {
        let caller = &graph.functions[call.caller].function;
        let callee = &graph.functions[call.callee].function;
        let arrow = if call.indirect { "..." } else { "->" };
        format!("{caller} {arrow} {callee} ({})", call.value)
    };
    graph.calls.iter().map(describe).collect()
}

#[test]
fn small_functions_and_calls_are_dropped_as_by_pprof() {
    let limits = CallGraphLimits { functions_max: 1000, function_share_min: 0.03, call_share_min: 0.01 };
    assert_same_as_pprof(include_bytes!("../../testdata/pprof/shop.dot.gz"), limits);
}

#[test]
fn eighty_functions_are_chosen_as_by_pprof() {
    assert_same_as_pprof(include_bytes!("../../testdata/pprof/shop-defaults.dot.gz"), CallGraphLimits::default());
}

#[test]
fn a_recursive_stack_counts_once() {
    let graph = CallGraph::new(&tree_of("a;b;a;b;b 4"), 0.5, CallGraphLimits::default());
    let costs = graph.functions.iter().map(|row| (row.function.as_str(), row.own, row.total));
    assert_eq!(costs.into_iter().collect::<Vec<_>>(), [("b", 2.0, 2.0), ("a", 0.0, 2.0)]);
    assert_eq!(describe_calls(&graph), ["b -> a (2)", "a -> b (2)"]);
}

#[test]
fn an_empty_tree_has_an_empty_graph() {
    assert_eq!(CallGraph::new(&Tree::new(), 1.0, CallGraphLimits::default()), CallGraph::default());
}
