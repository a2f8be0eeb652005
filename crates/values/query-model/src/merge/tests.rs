//! Tests that the layout of the data changes neither results nor errors, and checks each bound.

use std::collections::BTreeSet;

use flamelake_call_tree::table::PackedRows;
use flamelake_call_tree::top_k::TopKDemand;
use flamelake_call_tree::tree::Tree;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::push_summary::PushSummary;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, Label, Labels, ProfileId, TimeRange, TimestampMs, TimestampNs};
use flamelake_pprof::{FunctionToIntern, PprofBuilder};
use flamelake_testkit::seeded_rng;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::*;
use crate::copies::{ListedRows, RowSpan, ServiceHash, SourceRows};
use crate::coverage::{Coverage, GroupTotals, ProcessCoverage};
use crate::function_index::{FunctionOccurrence, FunctionSearchResult};
use crate::function_series::TotalOfAllFunctionsAtTime;
use crate::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapDotKind, HeatmapProfileOrSpanKey};
use crate::heatmap_cells::{CellCounter, CellRules};
use crate::query::{
    AllFunctionsTotalSeries, Exemplar, ExemplarKind, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries,
    Kind, PartialTimeSeries, PartialTimeSeriesPoint, SampleFilter, Selection, kind,
};

/// Returns a profile with one sample.
fn profile(name: &str, value: i64) -> PartialProfile {
    let mut builder = PprofBuilder::new();
    let location = builder.intern_location_for_function(FunctionToIntern { name, ..FunctionToIntern::default() });
    builder.add_sample(&[location], value);
    builder.into()
}

fn selection() -> Selection {
    let range = TimeRange::new(TimestampMs(1), TimestampMs(1000)).unwrap();
    Selection { profile_type: None, selector: Selector::all(), range }
}

/// One query of each kind.
fn queries() -> Vec<Query> {
    let filter = SampleFilter::default();
    let group_by = vec!["pod".to_owned()];
    let step_ms = 10;
    vec![
        Query::new(selection(), kind::LabelNames),
        Query::new(selection(), kind::LabelSets { names: Vec::new() }),
        Query::new(selection(), kind::CallTree::default()).with_filter(filter.clone()),
        Query::new(selection(), kind::Pprof::default()).with_filter(filter.clone()),
        Query::new(
            selection(),
            kind::TimeSeries { group_by: group_by.clone(), step_ms, exemplars: ExemplarKind::Individual },
        )
        .with_filter(filter.clone()),
        Query::new(
            selection(),
            kind::FunctionSeries { functions: FunctionSelector::All, group_by: group_by.clone(), step_ms },
        )
        .with_filter(filter),
        Query::new(selection(), kind::FunctionSearch { functions: FunctionRegex::containing("").unwrap(), limit: 4 }),
        Query::new(selection(), kind::Heatmap { group_by, step_ms, dots: HeatmapDotKind::Profile, labels: true }),
        Query::new(selection(), kind::TimeSpan),
        Query::new(
            selection(),
            kind::Coverage {
                may_pool: true,
                group_by: vec!["pod".to_owned()],
                cell_ms: 20,
                sample_labels: Default::default(),
            },
        ),
        Query::new(selection(), kind::Table { is_by_service: false, functions: FunctionSelector::All }),
        Query::new(selection(), kind::RowList { spans: Vec::new(), with_ids: true }),
        Query::new(
            selection(),
            kind::HeatmapCells {
                dots: kind::Heatmap {
                    group_by: vec!["pod".to_owned()],
                    step_ms: 30,
                    dots: HeatmapDotKind::Span,
                    labels: true,
                },
                rules: CellRules { shared_times: vec![TimestampMs(20).to_ns()], ..CellRules::new(TimestampMs(1)) },
            },
        ),
    ]
}

/// The result for one random row. The value ranges are small, so that rows often share a group, point or dot.
fn row(query: &Query, rng: &mut StdRng) -> PartialAnswer {
    let mut one_of = |count: u8| rng.random_range(0..count);
    let name = one_of(12);
    let pod = one_of(3);
    let at = one_of(6);
    let id = one_of(9);
    let value = i64::from(one_of(50)) + 1;
    let group = vec![(pod > 0).then(|| format!("p{pod}"))];
    let labels = Labels::from_pairs([("core", (id % 2).to_string()), ("zone", "z".to_owned())]);
    let profile_id = ProfileId([id; 16]);
    let timestamp = TimestampMs(i64::from(at) * 10);
    let result = match &query.kind {
        Kind::LabelNames(_) | Kind::LabelValues(_) => PartialResult::Strings([format!("label{name}")].into()),
        Kind::LabelSets(_) => PartialResult::LabelSets([Labels::from_pairs([("name", name.to_string())])].into()),
        Kind::CallTree(_) => {
            let mut tree = Tree::new();
            tree.add(["main", &format!("f{name}"), "leaf"].into_iter().take(usize::from(pod) + 1), value);
            PartialResult::from(tree)
        }
        Kind::Table(_) => PartialResult::Table(PackedRows::from_iter([(&*format!("f{name}"), [0, value])]).into()),
        Kind::Pprof(_) => PartialResult::Pprof(profile(&format!("f{name}"), value * i64::from(pod))),
        Kind::TimeSeries(_) => {
            let annotations = vec![Label { name: "kept".into(), value: at.to_string().into() }];
            let exemplar = Some(Box::new(Exemplar { timestamp, profile_id, value, labels }));
            let point = PartialTimeSeriesPoint { timestamp, sum: value, profiles: 1, exemplar, annotations };
            PartialResult::TimeSeries(vec![PartialTimeSeries { group, points: vec![point] }])
        }
        Kind::FunctionSeries(_) => {
            let points = vec![FunctionSeriesPoint { timestamp, self_value: 0, total: value }];
            let totals = AllFunctionsTotalSeries {
                group: group.clone(),
                points: vec![TotalOfAllFunctionsAtTime { timestamp, value }],
            };
            let function = FunctionTimeSeries { group, function: format!("f{name}"), points };
            PartialResult::FunctionSeries(FunctionSeriesResult { functions: vec![function], totals: vec![totals] })
        }
        Kind::FunctionSearch(asked) => {
            let first = TimestampNs(value);
            let place = FunctionOccurrence {
                profile_types: [format!("t{id}")].into(),
                files: BTreeSet::new(),
                first,
                last: first,
            };
            let mut index = FunctionSearchResult::new(asked.limit);
            index.record_function_in_service(&format!("f{name}"), &format!("s{at}"), place);
            PartialResult::Functions(index)
        }
        Kind::Heatmap(_) => {
            let key = HeatmapProfileOrSpanKey { time: timestamp.to_ns(), profile_id, span_id: 0, trace_id: [0; 16] };
            PartialResult::Heatmap(vec![HeatmapDotGroup { group, dots: vec![HeatmapDot { key, value, labels }] }])
        }
        Kind::HeatmapCells(asked) => {
            let key = HeatmapProfileOrSpanKey { time: timestamp.to_ns(), profile_id, span_id: 1, trace_id: [0; 16] };
            let list = HeatmapDotGroup { group, dots: vec![HeatmapDot { key, value: value % 4, labels }] };
            CellCounter::new(&asked.rules, asked.dots.step_ms).count_lists(vec![list]).into()
        }
        Kind::Coverage(asked) => {
            let summaries = vec![PushSummary::from_single_profile(timestamp.0, value)];
            let groups = vec![GroupTotals { group, sums: vec![(0, value)] }];
            let processes =
                vec![ProcessCoverage { labels, sender: Default::default(), summaries, groups, members: Vec::new() }];
            PartialResult::Coverage(Coverage { processes, ..Coverage::new(asked.cell_ms) })
        }
        Kind::RowList(_) => {
            let span = RowSpan { service: ServiceHash(name.into()), series: None, range: TimeRange::default() };
            let rows = vec![ListedRows { span, ids: vec![profile_id] }];
            PartialResult::Rows(vec![SourceRows { source: format!("block {pod}"), rows }])
        }
        Kind::TimeSpan(_) => {
            let at = timestamp.to_ns();
            PartialResult::TimeSpan((pod > 0).then_some(TimeRange::covering(at, at)))
        }
    };
    let excluded = if id == 0 { vec![format!("block {name}")] } else { Vec::new() };
    PartialAnswer {
        result,
        stats: QueryStats { samples: 1, profiles: 2, excluded, ring_epoch: u64::from(at), ..QueryStats::default() },
    }
}

fn merged(
    query: &Query,
    bounds: ResultSizeLimits,
    parts: impl IntoIterator<Item = PartialAnswer>,
) -> Result<PartialAnswer, StatusError> {
    let mut merger = QueryResultMerger::with_size_limits(query, bounds);
    for part in parts {
        merger.add(part)?;
    }
    merger.finish()
}

/// Shuffles the rows, distributes them over a random hierarchy of sources, and merges the results.
fn spread(
    query: &Query,
    bounds: ResultSizeLimits,
    rows: &mut [PartialAnswer],
    rng: &mut StdRng,
) -> Result<PartialAnswer, StatusError> {
    rows.shuffle(rng);
    let is_one_source = rows.len() < 2 || rng.random_ratio(1, 3);
    if is_one_source {
        return merged(query, bounds, rows.iter().cloned());
    }
    let mut parts = Vec::new();
    let mut rest = rows;
    while !rest.is_empty() {
        let (source, others) = rest.split_at_mut(rng.random_range(1..=rest.len()));
        parts.push(spread(query, bounds, source, rng)?);
        rest = others;
    }
    // Include the result of a source without rows.
    parts.push(PartialAnswer { result: query.empty_result(), stats: QueryStats::default() });
    merged(query, bounds, parts)
}

/// Renders the result or error as a client sees it, for comparison.
fn outcome(bounds: ResultSizeLimits, answer: Result<PartialAnswer, StatusError>) -> Result<String, StatusError> {
    let PartialAnswer { result, stats } = answer?;
    result.check_size(&bounds, true)?;
    let result = match &result {
        PartialResult::Sums(sums) => format!("{:?}", sums.clone().into_merged_tree().folded_stacks()),
        PartialResult::Pprof(profile) => {
            format!("{:?}", profile.clone().into_builder().unwrap().to_call_tree().folded_stacks())
        }
        PartialResult::Functions(index) => format!("{:?} {}", index.occurrences_by_function(), index.more),
        other => format!("{other:?}"),
    };
    Ok(format!("{result} {stats:?}"))
}

#[test]
fn the_layout_changes_neither_answer_nor_refusal() {
    let mut rng = seeded_rng("the_layout_changes_neither_answer_nor_refusal");
    for query in queries() {
        let mut answers = 0;
        let mut refusals = 0;
        for _ in 0..60 {
            let mut bound = || rng.random_range(1..30);
            let bounds = ResultSizeLimits {
                tree_bytes: usize::MAX,
                labels: bound() / 2,
                points: bound() / 2,
                exemplars: bound(),
                dots: bound(),
                function_points: bound(),
                function_occurrences: bound() / 2,
            };
            let mut rows: Vec<PartialAnswer> = (0..rng.random_range(0..30)).map(|_| row(&query, &mut rng)).collect();
            let expected = outcome(bounds, merged(&query, bounds, rows.iter().cloned()));
            for _ in 0..2 {
                let spread = spread(&query, bounds, &mut rows, &mut rng);
                assert_eq!(outcome(bounds, spread), expected, "{query:?} within {bounds:?}");
            }
            *(if expected.is_ok() { &mut answers } else { &mut refusals }) += 1;
        }
        let has_bound = !matches!(query.kind, Kind::CallTree(_) | Kind::Pprof(_) | Kind::TimeSpan(_));
        assert!(answers > 0 && (refusals > 0) == has_bound, "{answers} answers, {refusals} refusals: {query:?}");
    }
}

/// Builds a result with one series that has `count` points, at the times `from`, `from + 1` and so on.
fn points(from: i64, count: i64) -> PartialAnswer {
    let point = |at| PartialTimeSeriesPoint {
        timestamp: TimestampMs(at),
        sum: 1,
        profiles: 1,
        exemplar: None,
        annotations: Vec::new(),
    };
    let series = PartialTimeSeries { group: vec![None], points: (from..from + count).map(point).collect() };
    PartialAnswer { result: PartialResult::TimeSeries(vec![series]), stats: QueryStats::default() }
}

#[test]
fn one_source_holds_as_much_as_two() {
    let query = &queries()[4];
    let bounds = ResultSizeLimits { points: 24, ..ResultSizeLimits::for_memory_limit(u64::MAX) };
    let outcomes = |count: i64| {
        let layouts = [vec![points(0, 2 * count)], vec![points(0, count), points(count, count)]];
        layouts.map(|parts| merged(query, bounds, parts).map(|answer| format!("{:?}", answer.result)))
    };
    let [one, two] = outcomes(12);
    assert!(one.is_ok() && one == two);
    let [one, two] = outcomes(13);
    assert_eq!(one, two);
    let refusal = one.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::ResourceExhausted);
    assert!(
        refusal.message.starts_with("the query result is too large. It has more than 24 points or 1000000 exemplars"),
        "{refusal}"
    );
}

#[test]
fn with_little_memory_answers_hold_less() {
    let large = ResultSizeLimits::for_memory_limit(u64::MAX);
    assert_eq!((large.labels, large.points, large.exemplars, large.dots), (1_000_000, 5_000_000, 1_000_000, 1_000_000));
    assert_eq!((large.function_points, large.function_occurrences), (2_000_000, 100_000));
    assert_eq!(ResultSizeLimits::for_memory_limit(4 << 30), ResultSizeLimits { tree_bytes: 512 << 20, ..large });
    let small = ResultSizeLimits {
        labels: 524_288,
        points: 524_288,
        exemplars: 524_288,
        dots: 524_288,
        tree_bytes: 32 << 20,
        ..large
    };
    assert_eq!(ResultSizeLimits::for_memory_limit(256 << 20), small);
}

#[test]
fn what_is_no_part_of_the_answer_is_a_fault_of_ours() {
    let queries = queries();
    let strings = PartialAnswer { result: PartialResult::Strings(BTreeSet::new()), stats: QueryStats::default() };
    let error = merged(&queries[2], ResultSizeLimits::for_memory_limit(u64::MAX), [strings]).unwrap_err();
    assert_eq!(
        error,
        StatusError::internal("internal error: a partial result does not match the query; please report this")
    );
    let parts = [profile("a", 1), PartialProfile::Encoded(vec![0xff])];
    let parts = parts.map(|part| PartialAnswer { result: part.into(), stats: QueryStats::default() });
    let error = merged(&queries[3], ResultSizeLimits::for_memory_limit(u64::MAX), parts).unwrap_err();
    assert_eq!(error.code, ErrorCode::Internal);
    assert!(error.message.contains("could not be merged as a pprof profile; please report this. Cause: "), "{error}");
}

#[test]
fn gaps_are_named_once() {
    let mut merger = QueryResultMerger::new(&queries()[0], u64::MAX);
    for note in ["block b", "block a", "block b"] {
        merger.record_unreadable_data(note.to_owned());
    }
    assert_eq!(merger.finish().unwrap().stats.excluded, ["block a", "block b"]);
}

#[test]
fn only_few_small_parts_are_quick_to_merge() {
    let names = |count: usize| PartialAnswer {
        result: PartialResult::Strings((0..count).map(|name| name.to_string()).collect()),
        stats: QueryStats::default(),
    };
    let mut merger = QueryResultMerger::new(&Query::new(selection(), kind::LabelNames), u64::MAX);
    assert!(merger.is_quick_to_merge(&[names(0), names(256)]));
    assert!(!merger.is_quick_to_merge(&[names(0), names(257)]));
    assert!(!merger.is_quick_to_merge(&[1; 5].map(names)));
    merger.add(names(257)).unwrap();
    assert!(!merger.is_quick_to_merge(&[names(1)]));
}

#[test]
fn tree_sets_are_quick_to_merge_while_their_trees_stay_apart() {
    let mut tree = Tree::new();
    tree.add(["a", "b"], 1);
    let mut apart = SumSet::default();
    let mut merged = SumSet::default();
    apart.add((&tree).into());
    merged.add_merged_tree(tree.clone());
    let answer = |result| PartialAnswer { result, stats: QueryStats::default() };
    let [apart, merged] = [apart, merged].map(|sum_set| move || answer(PartialResult::Sums(Box::new(sum_set.clone()))));
    let query = Query::new(selection(), kind::CallTree { demand: TopKDemand::default() });
    let mut merger = QueryResultMerger::new(&query, u64::MAX);
    assert!(merger.is_quick_to_merge(&[apart(), apart()]));
    assert!(
        !merger.is_quick_to_merge(&[apart(), merged()])
            && !merger.is_quick_to_merge(&[apart(), answer(PartialResult::from(tree))])
    );
    merger.add(merged()).unwrap();
    assert!(!merger.is_quick_to_merge(&[apart()]));
}
