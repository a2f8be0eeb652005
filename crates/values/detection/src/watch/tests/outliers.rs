//! Tests outlier detection with five pods of different sizes that share the traffic for six hours.

use std::cell::Cell;

use flamelake_call_tree::table::{FunctionTable, PackedRows};
use flamelake_call_tree::top_k::TrieSum;
use flamelake_model::function_selector::FunctionSelector;

use super::*;

/// Returns two cost multipliers for the first pod in a cell: one for all its work, and one for a single function.
type Oddity = fn(i64) -> [f64; 2];

fn simulate(seed: u64, pods: usize, oddity: impl Fn(i64) -> [f64; 2]) -> Storage {
    let mut dice = Dice::new(seed);
    let mut storage = Storage::default();
    let traffic = dice.traffic(6 * CELLS_PER_HOUR);
    for pod in 0..pods {
        let size = dice.factor(0.08);
        for (cell, load) in (0..).zip(&traffic) {
            let [all, one] = if pod == 0 { oddity(cell) } else { [1.0; 2] };
            let stacks =
                [("find;sort.Sort", 0.5), ("find;regexp.MustCompile;regexp.parse", 0.1 * one), ("render", 0.4)];
            let count = |(stack, share)| {
                (format!("main.main;search.{stack}"), dice.count(3e4 * share * load * size * all) * 10_000_000)
            };
            storage.push(
                &[("pod", &format!("search-{pod}")), ("node", &format!("n{}", pod % 2))],
                cell,
                stacks.map(count).into(),
            );
        }
    }
    storage
}

fn read_table(storage: &Storage, part: &ProfileSelection) -> FunctionTable {
    PackedRows::from(&TrieSum::from(&storage.tree(part)).fold_rows(&FunctionSelector::All)).into()
}

fn name_outliers(storage: &Storage, read_table: ReadTableFn<'_>) -> Vec<(String, String)> {
    let outliers = find_cpu_outlier_processes(&storage.fleet(600.0), &|part| storage.tree(part), read_table);
    outliers.into_iter().map(|outlier| (outlier.process, outlier.function)).collect()
}

fn find_outliers(seed: u64, pods: usize, oddity: Oddity) -> Vec<(String, String)> {
    let storage = simulate(seed, pods, oddity);
    name_outliers(&storage, &|part| read_table(&storage, part))
}

#[test]
fn pods_that_are_alike_need_one_table_each_and_no_tree() {
    let storage = simulate(1, 5, |_| [1.0; 2]);
    let tables = Cell::new(0);
    let count_table = |part: &ProfileSelection| {
        tables.set(tables.get() + 1);
        read_table(&storage, part)
    };
    let outliers = find_cpu_outlier_processes(&storage.fleet(600.0), &|_| panic!("a tree was read"), &count_table);
    assert_eq!((outliers.len(), tables.get()), (0, 1 + 5));
}

#[test]
fn tables_rule_out_no_pod_that_trees_would_report() {
    let mut reported = 0;
    for seed in 0..60 {
        let factor = 1.0 + seed as f64 / 15.0;
        let storage = simulate(seed, 3 + seed as usize % 4, |_| [1.0 + (seed % 3) as f64, factor]);
        // An empty table rules out nothing.
        let expected = name_outliers(&storage, &|_| FunctionTable::default());
        assert_eq!(name_outliers(&storage, &|part| read_table(&storage, part)), expected, "seed {seed}");
        reported += expected.len();
    }
    assert!((20..50).contains(&reported), "the cases must lie on both sides of the threshold: {reported}");
}

#[test]
fn a_pod_that_differs_in_a_function_for_an_hour_is_named() {
    let expected = [("search-0".to_owned(), "search.find".to_owned())];
    let seeds =
        seeds_where(20, |seed| find_outliers(seed, 5, |cell| [1.0, if cell > 24 { 11.0 } else { 1.0 }]) != expected);
    assert!(seeds.is_empty(), "missed with the seeds {seeds:?}");
}

#[test]
fn more_traffic_a_burst_or_too_few_peers_raise_no_alarm() {
    let cases: [(&str, usize, Oddity); 4] = [
        ("alike", 5, |_| [1.0; 2]),
        ("more traffic", 5, |_| [2.5, 1.0]),
        ("a burst", 5, |cell| [1.0, if (10..15).contains(&cell) { 20.0 } else { 1.0 }]),
        ("one peer", 2, |_| [1.0, 11.0]),
    ];
    for (name, pods, oddity) in cases {
        let seeds = seeds_where(20, |seed| !find_outliers(seed, pods, oddity).is_empty());
        assert!(seeds.is_empty(), "{name}: false alarms with the seeds {seeds:?}");
    }
}
