//! Writes a call graph in Graphviz's language DOT, laid out like the output of `go tool pprof` (docs/compatibility/query.md#plain-routes).
//!
//! Clients may rely only on this: the text starts with `digraph`, names its nodes `N1…`, and contains edges.

use std::fmt::Write as _;

use flamelake_call_tree::tree::Tree;

use super::{CallGraph, CallGraphCall, CallGraphFunction, CallGraphLimits};

/// Draws at most `functions_max` functions of a tree. Returns an empty string if the tree is empty.
///
/// `title` is the graph's name (the profile type), and `unit` is the unit of the values.
pub fn render_dot_graph(tree: &Tree, title: &str, unit: &str, functions_max: usize) -> String {
    if tree.is_empty() {
        return String::new();
    }
    let graph = CallGraph::new(tree, 1.0, CallGraphLimits { functions_max, ..CallGraphLimits::default() });
    let percent = |value: f64| 100.0 * value / graph.total.max(1.0);
    let title = escape(title);
    let mut out = format!("digraph \"{title}\" {{\nnode [style=filled fillcolor=\"#f8f8f8\"]\n");
    let _ = writeln!(
        out,
        "subgraph cluster_L {{ \"{title}\" [shape=box fontsize=16 label=\"{title}\\lShowing {} nodes\\lTotal {}\\l\"] }}",
        graph.functions.len(),
        in_unit(graph.total, unit),
    );
    for (number, CallGraphFunction { function, own, total }) in (1..).zip(&graph.functions) {
        let label = escape(function);
        let flat = in_unit(*own, unit);
        let cumulative = in_unit(*total, unit);
        let size = 8 + (percent(*own).max(0.0).sqrt() * 1.6) as u32;
        let _ = writeln!(
            out,
            "N{number} [label=\"{label}\\n{flat} ({:.2}%)\\nof {cumulative} ({:.2}%)\" id=\"node{number}\" fontsize={size} \
             shape=box tooltip=\"{label} ({cumulative})\"]",
            percent(*own),
            percent(*total),
        );
    }
    for CallGraphCall { caller, callee, value, indirect } in &graph.calls {
        let from = caller + 1;
        let to = callee + 1;
        let label = in_unit(*value, unit);
        let style = if *indirect { " style=\"dotted\"" } else { "" };
        let width = 1 + (percent(*value) / 20.0).max(0.0) as u32;
        let _ = writeln!(out, "N{from} -> N{to} [label=\" {label}\" weight={width} penwidth={width}{style}]");
    }
    out.push_str("}\n");
    out
}

/// Escapes text for a double-quoted DOT string. Labels also interpret HTML entities, and control characters would break the rendered SVG.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, char) in text.char_indices() {
        match char {
            '\\' | '"' => out.extend(['\\', char]),
            '&' if starts_entity(&text[at + 1..]) => out.push_str("&amp;"),
            char if char.is_control() => out.push(' '),
            char => out.push(char),
        }
    }
    out
}

/// Whether the text after an `&` completes an HTML entity, such as `lt;` or `#60;`.
fn starts_entity(rest: &str) -> bool {
    let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '#');
    end.is_some_and(|end| end > 0 && rest[end..].starts_with(';'))
}

fn in_unit(value: f64, unit: &str) -> String {
    let scales: &[(f64, &str)] = match unit {
        "nanoseconds" => &[(3.6e12, "hrs"), (6e10, "mins"), (1e9, "s"), (1e6, "ms"), (1e3, "us"), (1.0, "ns")],
        "bytes" => &[(1099511627776.0, "TB"), (1073741824.0, "GB"), (1048576.0, "MB"), (1024.0, "kB"), (1.0, "B")],
        _ => return value.to_string(),
    };
    let size = value.abs();
    let (scale, name) = scales.iter().find(|(scale, _)| size >= *scale).unwrap_or(&scales[scales.len() - 1]);
    let text = format!("{:.2}", value / scale);
    format!("{}{name}", text.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call_graph::tests::tree_of;

    #[test]
    fn dot_draws_functions_and_calls() {
        let tree = tree_of("main;a;leaf 10\nmain;b \"q\" 30");
        let text = render_dot_graph(&tree, "process_cpu:cpu", "nanoseconds", 100);
        assert!(
            text.starts_with("digraph \"process_cpu:cpu\" {\nnode [style=filled fillcolor=\"#f8f8f8\"]\n"),
            "{text}"
        );
        assert!(text.contains("N1 [label=\"main\\n0ns (0.00%)\\nof 40ns (100.00%)\""), "{text}");
        assert!(text.contains("N1 -> N2 [label=\" 30ns\""), "{text}");
        assert!(text.contains("b \\\"q\\\""), "{text}");
        assert!(text.ends_with("}\n"));
        let small = render_dot_graph(&tree, "t", "count", 2);
        assert!(!small.contains("N3") && !small.contains("leaf"), "{small}");
        assert_eq!(render_dot_graph(&Tree::new(), "t", "count", 9), "");
    }

    #[test]
    fn dot_bridges_what_it_leaves_out() {
        let tree = tree_of("main;thin;fat 10\nfat 90\nmain 20");
        let text = render_dot_graph(&tree, "t", "count", 2);
        assert!(text.contains("N2 -> N1 [label=\" 10\"") && text.contains("style=\"dotted\""), "{text}");
    }

    #[test]
    fn names_are_texts() {
        assert_eq!(escape("a\\N\"b\"\n\x1b<&lt;&> &&f(T&)"), "a\\\\N\\\"b\\\"  <&amp;lt;&> &&f(T&)");
    }
}
