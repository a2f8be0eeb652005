//! Tests stack filters. The `integration-tests` crate also compares them with `go tool pprof`.

use std::sync::Arc;

use flamelake_call_tree::table::{FunctionTable, PackedRows};
use flamelake_call_tree::top_k::TrieSum;
use flamelake_call_tree::tree::Tree;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_model::query::{FunctionSeriesResult, kind};
use flamelake_query_model::stack_filter::StackFilter;

use super::*;

pub(super) fn any_stack_filter() -> impl Strategy<Value = Arc<StackFilter>> {
    let text =
        r"((focus|ignore|hide|show|show_from|prune_from)=[a-d](\|[a-d])? ){0,3}(granularity=(package|file|line))?";
    text.prop_map(|text| Arc::new(StackFilter::parse(&text).unwrap()))
}

#[test]
fn each_rule_leaves_the_stacks_that_the_manual_states() {
    let stacks = [
        ("main.run;runtime.new;runtime.scan", 3),
        ("main.run;cart.Add+runtime.move", 2),
        ("main.run;cart.Add;cart.Load", 4),
        ("main.idle", 1),
    ];
    let fleet = [profile(1, 100, labels("a", CPU, &[]), &stacks)];
    let without_runtime = "main.idle 1, main.run 3, main.run;cart.Add 2, main.run;cart.Add;cart.Load 4";
    for (text, expected) in [
        ("hide=origin:runtime", without_runtime),
        ("own", without_runtime),
        ("own as_library=package:cart as_own=scan", "main.idle 1, main.run 6, main.run;runtime.scan 3"),
        ("hide=name:cart.Add ignore=scan", "main.idle 1, main.run;cart.Load 4, main.run;runtime.move 2"),
        ("ignore=name:cart.Add", "main.idle 1, main.run;runtime.new;runtime.scan 3"),
        ("focus=name:cart.Load", "main.run;cart.Add;cart.Load 4"),
        ("focus=cart focus=runtime own", "main.run;cart.Add 2"),
        ("hide=package:cart focus=cart", "main.run 4, main.run;runtime.move 2"),
        ("show=idle show=Load", "cart.Load 4, main.idle 1"),
        ("show_from=runtime", "runtime.move 2, runtime.new;runtime.scan 3"),
        ("prune_from=Add|new", "main.idle 1, main.run;cart.Add 6, main.run;runtime.new 3"),
        ("granularity=package", "main 1, main;cart 4, main;cart;runtime 2, main;runtime 3"),
        ("granularity=file", "f 10"),
        ("hide=file:f", ""),
    ] {
        let filter = SampleFilter { stacks: Some(StackFilter::parse(text).unwrap().into()), ..SampleFilter::default() };
        assert_eq!(folded(&ask(&fleet, &tree_query("{}", filter))).join(", "), expected, "{text}");
    }
}

#[test]
fn own_code_leaves_out_a_library_that_only_its_stack_reveals() {
    let stacks = [("com/acme/A.f;com/zaxxer/Pool.get;org/tinydb/T.scan", 3), ("org/tinydb/T.scan", 1)];
    let fleet = [profile(1, 100, labels("a", CPU, &[]), &stacks)];
    for (text, expected) in [
        ("own", "com/acme/A.f 3, org/tinydb/T.scan 1"),
        ("own as_own=tinydb", "com/acme/A.f;org/tinydb/T.scan 3, org/tinydb/T.scan 1"),
        ("hide=origin:own", "com/zaxxer/Pool.get;org/tinydb/T.scan 3"),
    ] {
        let filter = SampleFilter { stacks: Some(StackFilter::parse(text).unwrap().into()), ..SampleFilter::default() };
        let graph = ask(&fleet, &tree_query("{}", filter.clone()));
        assert_eq!(folded(&graph).join(", "), expected, "{text}");

        let selection = selection("{}", 0, 2_000);
        let functions = FunctionSelector::All;
        let table =
            ask(&fleet, &Query::new(selection, kind::Table { functions, is_by_service: false }).with_filter(filter));
        let tree = Tree::try_from(graph.result).unwrap();
        let expected = TrieSum::from(&tree).fold_rows(&FunctionSelector::All);
        assert_eq!(FunctionTable::try_from(table.result).unwrap(), PackedRows::from(&expected).into(), "{text}");
    }
}

const JVM_METHODS: [&str; 8] = [
    "com/acme/A.f",
    "com/acme/B.g",
    "org/tinydb/T.scan",
    "net/zip/Z.pack",
    "com/zaxxer/Pool.get",
    "org/apache/catalina/Chain.next",
    "java/util/Map.get",
    "org/tinydb/T.scan+com/zaxxer/Pool.get",
];

proptest! {
    #[test]
    fn a_table_finds_the_same_unlisted_libraries_as_the_filtered_tree(
        stacks in proptest::collection::vec((proptest::collection::vec(0..JVM_METHODS.len(), 1..8), 1..9_i64), 1..12),
        has_inlined: bool,
        rules in "own|own as_own=tinydb|own as_library=B|hide=origin:own|show=origin:library",
    ) {
        let methods = &JVM_METHODS[..JVM_METHODS.len() - usize::from(!has_inlined)];
        let to_text = |calls: &[usize]| calls.iter().map(|at| methods[at % methods.len()]).collect::<Vec<_>>().join(";");
        let texts: Vec<_> = stacks.iter().map(|(calls, value)| (to_text(calls), *value)).collect();
        let stacks: Vec<_> = texts.iter().map(|(text, value)| (text.as_str(), *value)).collect();
        let fleet = [profile(1, 100, labels("a", CPU, &[]), &stacks)];
        let filter = SampleFilter { stacks: Some(StackFilter::parse(&rules).unwrap().into()), ..SampleFilter::default() };
        let tree = Tree::try_from(ask(&fleet, &tree_query("{}", filter.clone())).result).unwrap();
        let kind = kind::Table { functions: FunctionSelector::All, is_by_service: false };
        let table = ask(&fleet, &Query::new(selection("{}", 0, 2_000), kind).with_filter(filter));
        let expected = TrieSum::from(&tree).fold_rows(&FunctionSelector::All);
        prop_assert_eq!(FunctionTable::try_from(table.result).unwrap(), PackedRows::from(&expected).into());
    }

    #[test]
    fn a_table_without_hidden_functions_equals_that_of_the_filtered_tree(pushes in proptest::collection::vec(any_push(), 1..12), rules in r"((hide|show)=[a-d](\|[a-d])? ){1,3}") {
        let fleet = pushes.concat();
        let selection = selection("{}", 0, 2_000);
        let filter = SampleFilter { stacks: Some(StackFilter::parse(&rules).unwrap().into()), ..SampleFilter::default() };
        let graph = ask(&fleet, &Query::new(selection.clone(), kind::CallTree::default()).with_filter(filter.clone()));
        let table = ask(&fleet, &Query::new(selection, kind::Table { functions: FunctionSelector::All, is_by_service: false }).with_filter(filter));
        let tree = Tree::try_from(graph.result).unwrap();
        let expected = TrieSum::from(&tree).fold_rows(&FunctionSelector::All);
        prop_assert_eq!((FunctionTable::try_from(table.result).unwrap(), table.stats), (PackedRows::from(&expected).into(), graph.stats));
    }

    #[test]
    fn a_table_by_service_equals_the_series_by_service(pushes in proptest::collection::vec(any_push(), 1..12), stacks in any_stack_filter()) {
        let fleet = pushes.concat();
        let selection = selection("{}", 0, 2_000);
        let filter = SampleFilter { stacks: Some(stacks), ..SampleFilter::default() };
        let group_by = vec![label_name::SERVICE_NAME.to_owned()];
        let series = FunctionSeriesQuery { selection: selection.clone(), filter: filter.clone(), kind: kind::FunctionSeries { functions: FunctionSelector::All, group_by, step_ms: 1 } };
        let series = ask(&fleet, &Query::from(series.with_one_step_covering_range()));
        let table = ask(&fleet, &Query::new(selection, kind::Table { functions: FunctionSelector::All, is_by_service: true }).with_filter(filter));
        let mut expected = FunctionTable::default();
        for line in FunctionSeriesResult::try_from(series.result).unwrap().functions {
            let rows = line.points.iter().map(|point| (line.function.as_str(), [point.self_value, point.total]));
            expected.add_rows(line.group[0].as_deref().map(Into::into), rows.collect());
        }
        prop_assert_eq!(FunctionTable::try_from(table.result).unwrap(), expected);
    }

    #[test]
    fn flame_graph_table_chart_and_export_have_one_total(pushes in proptest::collection::vec(any_push(), 1..12), stacks in any_stack_filter()) {
        let mut fleet = pushes.concat();
        // Remove empty stacks and values that are not positive, because flame graphs omit them even without a filter.
        for profile in fleet.iter_mut() {
            profile.samples.retain(|sample| sample.value > 0 && !sample.stack.is_empty());
        }
        let selection = selection("{}", 0, 2_000);
        let filter = SampleFilter { stacks: Some(stacks), ..SampleFilter::default() };
        let total = |query: Query| -> i64 {
            match ask(&fleet, &query).result {
                PartialResult::Sums(sums) => sums.into_merged_tree().folded_stacks().values().sum(),
                PartialResult::Pprof(profile) => <Profile as prost::Message>::decode(&profile.encode()[..]).unwrap().sample.iter().map(|it| it.value[0]).sum(),
                PartialResult::TimeSeries(series) => series.iter().flat_map(|it| &it.points).map(|it| it.sum).sum(),
                PartialResult::FunctionSeries(table) if table.functions.is_empty() => table.totals.iter().flat_map(|it| &it.points).map(|it| it.value).sum(),
                PartialResult::FunctionSeries(table) => table.functions.iter().flat_map(|it| &it.points).map(|it| it.self_value).sum(),
                other => panic!("{other:?}"),
            }
        };
        let chart = TimeSeriesQuery { filter: filter.clone(), ..series_query(0, 2_000, 500, &[]) };
        let export = Query::new(selection.clone(), kind::Pprof::default()).with_filter(filter.clone());
        let graph = total(Query::new(selection.clone(), kind::CallTree::default()).with_filter(filter.clone()));
        let table = FunctionSeriesQuery { selection, filter, kind: kind::FunctionSeries { functions: FunctionSelector::All, group_by: Vec::new(), step_ms: 500 } };
        let totals = Query::from(FunctionSeriesQuery { kind: kind::FunctionSeries { functions: FunctionSelector::Names(Default::default()), ..table.kind.clone() }, ..table.clone() });
        prop_assert_eq!([Query::from(chart), export, Query::from(table), totals].map(total), [graph; 4]);
    }
}
