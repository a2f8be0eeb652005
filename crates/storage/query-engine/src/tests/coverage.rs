//! Tests coverage queries: sample labels, series that are missing from a push, empty profiles, and filters by process.

use std::sync::Arc;

use flamelake_model::empty_profile;
use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService, fingerprint_process};
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::query::kind;

use super::*;

/// Pod a pushes at 10, 20 and 30 ms; only the first push has `export`, and the last is empty. Pod b pushes at 10 ms.
fn pushes() -> Vec<TestProfile> {
    let series = |pod, handler| labels("shop", CPU, &[("pod", pod), ("handler", handler)]);
    vec![
        profile(1, 10, series("a", "cart"), &[("main;cart", 1)]),
        profile(1, 10, series("a", "export"), &[("main;export", 2)]),
        profile(2, 20, series("a", "cart"), &[("main;cart", 4)]),
        profile(3, 30, empty_profile::with_empty_profile_marker(&series("a", "")), &[]),
        profile(4, 10, series("b", "cart"), &[("main;cart", 8)]),
        profile(5, 10, labels("shop", HEAP, &[("pod", "c")]), &[("main", 16)]),
    ]
}

fn coverage(profiles: &[TestProfile], selector: &str, sample_labels: &SampleLabelNamesByService) -> Coverage {
    let query = Query {
        selection: selection(selector, 0, 100),
        filter: SampleFilter::default(),
        kind: kind::Coverage {
            may_pool: true,
            group_by: vec!["handler".to_owned()],
            cell_ms: 1000,
            sample_labels: sample_labels.clone(),
        },
    };
    let PartialResult::Coverage(found) = ask(profiles, &Query::from(query)).result else { panic!("no coverage") };
    found
}

fn describe(coverage: &Coverage) -> Vec<String> {
    let line = |process: &flamelake_query_model::coverage::ProcessCoverage| {
        let sums = process
            .groups
            .iter()
            .map(|sums| format!(" {}={}", sums.group[0].as_deref().unwrap_or("-"), sums.sums[0].1));
        format!("{} {}x{}", process.labels.value_or_empty("pod"), process.summaries[0].pushes, sums.collect::<String>())
    };
    coverage.processes.iter().map(line).collect()
}

fn handler() -> SampleLabelNamesByService {
    let mut labels = SampleLabelNamesByService::default();
    labels.insert("shop", "handler");
    labels
}

#[test]
fn a_label_that_differs_within_a_push_is_reported_even_if_the_selector_hides_it() {
    for selector in ["{}", r#"{handler="export"}"#] {
        let found = coverage(&pushes(), selector, &SampleLabelNamesByService::default());
        assert_eq!((found.new_sample_labels, found.processes), (handler(), Vec::new()), "{selector}");
    }
    assert_eq!(describe(&coverage(&pushes(), r#"{pod="b"}"#, &SampleLabelNamesByService::default())), ["b 1x cart=8"]);
}

#[test]
fn every_push_of_a_process_counts_once_whichever_series_it_has() {
    assert_eq!(describe(&coverage(&pushes(), "{}", &handler())), ["a 3x -=0 cart=5 export=2", "b 1x cart=8"]);
    assert_eq!(describe(&coverage(&pushes(), r#"{handler="export"}"#, &handler())), ["a 3x export=2", "b 1x"]);
    assert_eq!(describe(&coverage(&pushes()[3..4], "{}", &handler())), ["a 1x -=0"]);
}

#[test]
fn a_filter_by_process_selects_pushes_by_time() {
    let process = |pod: &str| fingerprint_process(&Labels::from_pairs([("service_name", "shop"), ("pod", pod)]));
    let tree = |ranges: &[(&str, i64, i64)]| {
        let ranges = ranges.iter().map(|&(pod, from, to)| (process(pod), vec![(from, to)])).collect();
        let processes = Some(Arc::new(ProcessFilter { sample_labels: handler(), ranges }));
        let filter = SampleFilter { processes, ..SampleFilter::default() };
        folded(&ask(&pushes(), &Query::new(selection("{}", 0, 100), kind::CallTree::default()).with_filter(filter)))
    };
    assert_eq!(tree(&[("a", i64::MIN, 19)]), ["main;cart 1", "main;export 2"]);
    assert_eq!(tree(&[("a", 20, i64::MAX), ("b", 10, 10)]), ["main;cart 12"]);
}

#[test]
fn a_query_by_service_pools_the_processes_of_a_machine_in_one_round() {
    let sampled = |pod, span| {
        labels("shop", CPU, &[("pyroscope_spy", "ebpf"), ("pod", pod), ("thread.id", "1"), ("span_name", span)])
    };
    let profiles = [
        profile(1, 10, sampled("a", "cart"), &[("main;cart", 1)]),
        profile(1, 10, sampled("a", "export"), &[("main;export", 2)]),
        profile(2, 70, sampled("a", "export"), &[("main;export", 4)]),
        profile(3, 20, sampled("b", "cart"), &[("main;cart", 8)]),
        profile(4, 20, labels("shop", CPU, &[("pod", "sdk")]), &[("main", 16)]),
    ];
    let group_by = vec!["service_name".to_owned()];
    let kind = kind::Coverage { may_pool: true, group_by, cell_ms: 50, sample_labels: Default::default() };
    let PartialResult::Coverage(found) = ask(&profiles, &Query::new(selection("{}", 0, 100), kind)).result else {
        panic!("no coverage")
    };
    let [pool, sdk] = &found.processes[..] else { panic!("{found:?}") };
    assert_eq!((sdk.labels.get("pod"), sdk.members.len(), &sdk.groups[0].sums[..]), (Some("sdk"), 0, &[(0, 16)][..]));
    assert_eq!(pool.summaries.iter().map(|summary| summary.pushes).collect::<Vec<_>>(), [2, 1]);
    assert_eq!(pool.groups[0].sums, [(0, 11), (1, 4)]);
    let mut members: Vec<_> =
        pool.members.iter().map(|it| (it.summary.first_ms, it.summary.last_ms, it.summary.pushes)).collect();
    members.sort_unstable();
    assert_eq!(members, [(10, 70, 2), (20, 20, 1)]);
}
