//! Tests that estimated stacks preserve self costs, and that they equal the true stacks where the
//! call graph is unambiguous.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::IncomingSeries;
use crate::shown::{own_costs, render};
use crate::tests::{limits, source};
use crate::text_type::SuffixProfileType;

/// Estimates the stacks of a call graph whose functions are named `f0`, `f1` and so on.
fn estimate(own: &[i64], calls: &[(usize, usize, f64)]) -> Vec<IncomingSeries> {
    let texts: Vec<String> = (0..own.len()).map(|at| format!("f{at}")).chain([String::new()]).collect();
    let functions: Vec<Function> =
        (0..own.len()).map(|name| Function { name, file: own.len(), ..Function::default() }).collect();
    let calls = calls.iter().map(|&(caller, callee, weight)| Call { caller, callee, weight }).collect();
    let graph = CallGraph { own: own.to_vec(), outside: vec![0.0; own.len()], calls };
    let stacks = graph.into_stacks(&functions, &texts, limits()).unwrap();
    let tables =
        stacks.into_tables(&SuffixProfileType::split_suffix_or_cpu("s").1.exact_head(&source("s")), 1).unwrap();
    tables.map(|tables| source("s").series_from_tables("s", "c", &[], tables)).into_iter().collect()
}

fn check_own_costs(own: &[i64], calls: &[(usize, usize, f64)]) {
    let seen = own_costs(&estimate(own, calls)).pop_first().unwrap_or_default().1;
    let expected = own.iter().enumerate().filter(|(_, own)| **own > 0).map(|(at, own)| (format!("f{at}"), *own));
    assert_eq!(seen, expected.collect::<BTreeMap<_, _>>());
}

#[test]
fn a_function_is_divided_among_its_callers_by_their_costs() {
    let calls = [(0, 1, 30.0), (0, 2, 10.0), (1, 3, 30.0), (2, 3, 10.0), (3, 4, 20.0)];
    let expected = "s c:cpu:nanoseconds\n  f0;f1;f3 15\n  f0;f1;f3;f4 15\n  f0;f2;f3 5\n  f0;f2;f3;f4 5\n";
    assert_eq!(render(&estimate(&[0, 0, 0, 20, 20], &calls)), expected);
}

#[test]
fn a_circle_is_unrolled_once_and_direct_recursion_never() {
    let calls = [(2, 1, 6.0), (1, 0, 50.0), (0, 1, 45.0), (0, 0, 9.0)];
    assert_eq!(render(&estimate(&[3, 2, 1], &calls)), "s c:cpu:nanoseconds\n  f2 1\n  f2;f1;f0 3\n  f2;f1;f0;f1 2\n");
}

#[test]
fn functions_below_decorators_keep_their_totals() {
    // f1 and f2 decorate f3, f4 and f5, which call each other in this order.
    let calls = [(0, 1, 100.0), (1, 2, 100.0), (2, 3, 100.0), (3, 1, 90.0), (2, 4, 90.0), (4, 1, 70.0), (2, 5, 70.0)];
    let expected =
        "s c:cpu:nanoseconds\n  f0;f1;f2;f3 10\n  f0;f1;f2;f3;f1;f2;f4 20\n  f0;f1;f2;f3;f1;f2;f4;f1;f2;f5 70\n";
    assert_eq!(render(&estimate(&[0, 0, 0, 10, 20, 70], &calls)), expected);
}

#[test]
fn a_graph_with_very_many_paths_stays_small() {
    // Each of 60 layers has two functions that call both of the next, which makes 2⁶⁰ paths.
    let calls: Vec<_> = (0..118).flat_map(|at| [(at, at / 2 * 2 + 2, 1.0), (at, at / 2 * 2 + 3, 1.0)]).collect();
    check_own_costs(&[1_000_000_007; 120], &calls);
}

proptest! {
    #[test]
    fn own_costs_are_exact_in_any_graph(
        own in prop::collection::vec(prop_oneof![Just(0), 0..100_i64, 0..1_i64 << 58], 12),
        calls in prop::collection::vec((0..12_usize, 0..12_usize, prop_oneof![0.0..1e3, any::<f64>()]), 0..60),
    ) {
        check_own_costs(&own, &calls);
    }

    #[test]
    fn a_tree_of_calls_is_restored(nodes in prop::collection::vec((any::<prop::sample::Index>(), 1..1000_i64), 1..20)) {
        let own: Vec<i64> = nodes.iter().map(|(_, own)| *own).collect();
        let calls: Vec<_> = (1..own.len()).map(|at| (nodes[at].0.index(at), at, 1.0)).collect();
        let mut paths = vec!["f0".to_owned()];
        for (caller, callee, _) in &calls {
            paths.push(format!("{};f{callee}", paths[*caller]));
        }
        let mut lines: Vec<String> = paths.iter().zip(&own).map(|(path, own)| format!("\n  {path} {own}")).collect();
        lines.sort();
        prop_assert_eq!(render(&estimate(&own, &calls)), format!("s c:cpu:nanoseconds{}\n", lines.concat()));
    }
}
