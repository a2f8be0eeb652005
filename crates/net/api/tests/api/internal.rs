//! Queries and answers between roles survive encoding and decoding, also when an answer is split into chunks.

use std::collections::BTreeSet;

use flamelake_api::flamelake::{ingester, query};
use flamelake_api::roles::{IngesterQuery, WalFlushWatermark};
use flamelake_api::{QueryAnswerChunkAssembler, encode_answer_as_chunks};
use flamelake_call_tree::table::{FunctionTable, PackedRows};
use flamelake_call_tree::top_k::{
    CallTrieHash, KnownTries, PartialTopK, PartialTopKNode, SumSet, TopKDemand, TrieSum, WholeSums,
};
use flamelake_call_tree::tree::Tree;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService};
use flamelake_model::push_summary::PushSummary;
use flamelake_model::row_origin::{LogHash, RowOrigin};
use flamelake_model::selector::Selector;
use flamelake_model::sender::SenderKind;
use flamelake_model::{ErrorCode, Labels, ProfileId, ProfileType, TenantId, TimeRange, TimestampMs, TimestampNs};
use flamelake_query_model::copies::{
    CopyFilter, HeadContents, ListedRows, LogEnd, RowSpan, SeriesHash, ServiceHash, SourceRows,
};
use flamelake_query_model::coverage::{Coverage, GroupTotals, ProcessCoverage};
use flamelake_query_model::function_index::{FunctionOccurrence, FunctionSearchResult};
use flamelake_query_model::function_series::{
    AllFunctionsTotalSeries, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries, TotalOfAllFunctionsAtTime,
};
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapDotKind, HeatmapProfileOrSpanKey};
use flamelake_query_model::heatmap_cells::{CellCounter, CellRules, HeatmapCounts, ValueRange};
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_query_model::query::{
    Exemplar, ExemplarKind, Kind, PartialAnswer, PartialResult, PartialTimeSeries, PartialTimeSeriesPoint, Query,
    QueryStats, SampleFilter, Selection, kind,
};
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use prost::Message as _;

fn selection() -> Selection {
    Selection {
        profile_type: Some(ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap()),
        selector: Selector::parse(r#"{a="b", c!="d", e=~"f.*", g!~"h|i"}"#).unwrap(),
        range: TimeRange::new(TimestampMs(-5), TimestampMs(7)).unwrap(),
    }
}

fn filter() -> SampleFilter {
    let mut stacks = StackFilter::parse("own hide='name:a b' focus=c").unwrap();
    stacks.corrections.insert("shop".to_owned(), StackFilter::parse("as_own=package:lib").unwrap());
    SampleFilter {
        stacks: Some(
            StackFilter { granularity: FrameGranularity::Position, labels: vec!["pod".to_owned()], ..stacks }.into(),
        ),
        profile_ids: vec![ProfileId([7; 16])],
        span_ids: vec![1, u64::MAX],
        trace_ids: vec![[9; 16]],
        call_site: vec!["main".to_owned(), "work".to_owned()],
        within: Some(TimeRange::new(TimestampMs(-3), TimestampMs(6)).unwrap()),
        through: Some("f".to_owned()),
        joins_addresses: true,
        copies: Some(CopyFilter { head_ends: head_contents().ends, copies: source_rows() }.into()),
        leaf_skips: vec![flamelake_model::function_selector::FunctionRegex::new("run.*").unwrap()],
        processes: Some(std::sync::Arc::new(ProcessFilter {
            sample_labels: sample_labels(),
            ranges: [(u64::MAX, vec![(i64::MIN, 4), (9, i64::MAX)])].into(),
        })),
    }
}

fn row_span(series: Option<SeriesHash>) -> RowSpan {
    RowSpan { service: ServiceHash(u32::MAX), series, range: TimeRange::half_open(-3, 6) }
}

fn source_rows() -> Vec<SourceRows> {
    let rows = ListedRows { span: row_span(Some(SeriesHash(0))), ids: vec![ProfileId([1; 16]), ProfileId([2; 16])] };
    vec![SourceRows { source: "head".to_owned(), rows: vec![rows] }]
}

fn head_contents() -> HeadContents {
    let log = LogHash::new("one/e");
    let late = RowOrigin { margin_ms: 9, ..RowOrigin::unknown(TimeRange::half_open(-3, 6)) };
    let new = RowOrigin { log: Some(log), routes: 5, ..RowOrigin::unknown(TimeRange::half_open(7, 8)) };
    let origins = vec![(ServiceHash(1), new), (ServiceHash(2), new), (ServiceHash(1), late)];
    HeadContents { ends: vec![LogEnd { log, segment: 3 }], origins }
}

fn sample_labels() -> SampleLabelNamesByService {
    let mut labels = SampleLabelNamesByService::default();
    labels.insert("shop", "handler");
    labels
}

fn coverage() -> Coverage {
    let summary = PushSummary { first_ms: -5, last_ms: 7, end_ms: 9, pushes: 3, timed_pushes: 2, duration_ns: 11 };
    let groups = vec![GroupTotals { group: vec![None, Some("a".to_owned())], sums: vec![(0, -8)] }];
    let processes = vec![ProcessCoverage {
        labels: Labels::from_pairs([("pod", "a")]),
        sender: SenderKind::Machine,
        summaries: vec![summary],
        groups,
        members: vec![flamelake_query_model::coverage::PoolMember { process: u64::MAX, summary }],
    }];
    Coverage { cell_ms: 15, new_sample_labels: sample_labels(), has_states: true, processes }
}

fn functions(functions: FunctionSelector) -> Query {
    Query::new(selection(), kind::FunctionSeries { functions, group_by: vec!["pod".to_owned()], step_ms: 15_000 })
        .with_filter(filter())
}

fn partial_top_k() -> PartialTopK {
    let node = |parent, name, value, rest| PartialTopKNode { parent, name, value, rest };
    let nodes = vec![node(0, 0, 0, 30), node(0, 1, 60, 0), node(1, 0, 90, 120), node(0, 0, 30, 0)];
    PartialTopK::new(vec!["a".to_owned(), "b".to_owned()], nodes, 30).unwrap()
}

fn whole_trees() -> WholeSums {
    WholeSums {
        bytes_max: 1 << 20,
        known: KnownTries::from_hashes([CallTrieHash([1; 16]), CallTrieHash([2; 16])]).into(),
    }
}

fn table_query(is_by_service: bool) -> Query {
    let filter = SampleFilter { within: None, ..filter() };
    let functions = FunctionSelector::Names(["a".to_owned()].into());
    Query::new(selection(), kind::Table { functions, is_by_service }).with_filter(filter)
}

fn queries() -> Vec<Query> {
    vec![
        Query::new(Selection { profile_type: None, ..selection() }, kind::LabelNames),
        Query::new(selection(), kind::LabelValues { name: "pod".to_owned() }),
        Query::new(selection(), kind::LabelSets { names: vec!["a".to_owned()] }),
        Query::new(selection(), kind::CallTree::default()).with_filter(filter()),
        Query::new(selection(), kind::CallTree { demand: TopKDemand::for_first_round(5) }).with_filter(filter()),
        Query::new(
            selection(),
            kind::CallTree {
                demand: TopKDemand {
                    heaviest: 3,
                    floor: 9,
                    listed: Some(partial_top_k().into()),
                    whole: Some(whole_trees()),
                },
            },
        )
        .with_filter(filter()),
        Query::new(
            selection(),
            kind::CallTree { demand: TopKDemand { whole: Some(whole_trees()), ..TopKDemand::default() } },
        )
        .with_filter(filter()),
        table_query(false),
        table_query(true),
        Query::new(selection(), kind::RowList { spans: vec![row_span(None)], with_ids: true }),
        Query::new(
            selection(),
            kind::Pprof {
                go_pgo: Some(GoPgoOptions { keep_locations: 5, aggregate_callees: true }),
                shown: Some(partial_top_k().into()),
            },
        ),
        Query::new(selection(), kind::Pprof::default()).with_filter(filter()),
        Query::new(
            selection(),
            kind::TimeSeries { group_by: vec!["pod".to_owned()], step_ms: 15_000, exemplars: ExemplarKind::Individual },
        )
        .with_filter(filter()),
        functions(FunctionSelector::All),
        functions(FunctionSelector::Names(BTreeSet::new())),
        functions(FunctionSelector::Names(BTreeSet::from(["a.b".to_owned(), "main".to_owned()]))),
        functions(FunctionSelector::Regex(FunctionRegex::new("a|b.*").unwrap())),
        Query::new(
            Selection { profile_type: None, ..selection() },
            kind::FunctionSearch { functions: FunctionRegex::containing("a.b").unwrap(), limit: 7 },
        ),
        Query::new(
            selection(),
            kind::Heatmap {
                group_by: vec!["pod".to_owned()],
                step_ms: 15_000,
                dots: HeatmapDotKind::Span,
                labels: true,
            },
        ),
        Query::new(
            selection(),
            kind::Coverage {
                may_pool: true,
                group_by: vec!["pod".to_owned()],
                cell_ms: 15_000,
                sample_labels: sample_labels(),
            },
        )
        .with_filter(SampleFilter { profile_ids: vec![ProfileId([7; 16])], ..SampleFilter::default() }),
        Query::new(Selection { profile_type: None, ..selection() }, kind::TimeSpan),
        Query::new(selection(), cells_of_spans()),
    ]
}

#[test]
fn queries_survive() {
    for query in queries() {
        let request = IngesterQuery {
            tenant: TenantId::parse("t").unwrap(),
            catalog_version: 12,
            watermarks: vec![WalFlushWatermark { log: "one/X".to_owned(), through: 3 }],
            offered_blocks: vec![flamelake_api::roles::FlushedBlock {
                id: "01JD00000000000000000000AA".to_owned(),
                log: "one/e".to_owned(),
            }],
            query,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        let bytes = ingester::v1::QueryRequest::from(&request).encode_to_vec();
        let read: IngesterQuery = ingester::v1::QueryRequest::decode(&bytes[..]).unwrap().try_into().unwrap();
        assert_eq!(format!("{read:?}"), format!("{request:?}"));
    }
}

fn results() -> Vec<PartialResult> {
    let labels = Labels::from_pairs([("a", "1"), ("b", "2")]);
    let mut tree = Tree::default();
    tree.add(["main", "work"], -3);
    let point = PartialTimeSeriesPoint {
        timestamp: TimestampMs(1),
        sum: -4,
        profiles: 2,
        exemplar: Some(Box::new(Exemplar {
            timestamp: TimestampMs(2),
            profile_id: ProfileId([3; 16]),
            value: 9,
            labels: labels.clone(),
        })),
        annotations: labels.iter().cloned().collect(),
    };
    let series =
        PartialTimeSeries { group: vec![Some(String::new()), None, Some("x".to_owned())], points: vec![point] };
    vec![
        PartialResult::Strings(BTreeSet::from(["a".to_owned(), "b".to_owned()])),
        PartialResult::LabelSets(BTreeSet::from([labels])),
        PartialResult::from(tree),
        PartialResult::Pprof(kind::PartialProfile::Encoded((0..3_000_000u32).map(|at| at as u8).collect())),
        PartialResult::Pprof(kind::PartialProfile::default()),
        PartialResult::TimeSeries(vec![series]),
        PartialResult::FunctionSeries(function_series()),
        function_table(),
        PartialResult::Functions(function_index()),
        PartialResult::Heatmap(vec![dots(true), dots(false)]),
        PartialResult::HeatmapCells(counted_spans()),
        PartialResult::Coverage(coverage()),
        PartialResult::Rows(source_rows()),
        PartialResult::TimeSpan(None),
        PartialResult::TimeSpan(Some(TimeRange::covering(TimestampNs(-1), TimestampNs(1)))),
    ]
}

fn function_table() -> PartialResult {
    let rows = PackedRows::from_iter([("", [1, 1]), ("größe", [0, -7]), ("grün", [2, 3])]);
    let mut table = FunctionTable::default();
    for service in ["", "1:ä", "shop"] {
        table.add_rows(Some(service.into()), rows.clone());
    }
    table.into()
}

fn function_index() -> FunctionSearchResult {
    let mut index = FunctionSearchResult::new(2);
    for (name, service, at) in [("main", "shop", -1), ("main", "bank", 2), ("a", "shop", 3), ("z", "shop", 3)] {
        let place = FunctionOccurrence {
            profile_types: BTreeSet::from(["a:b:c:d:e".to_owned()]),
            files: BTreeSet::from(["main.go".to_owned()]),
            first: TimestampNs(at),
            last: TimestampNs(at + 1),
        };
        index.record_function_in_service(name, service, place);
    }
    index
}

fn function_series() -> FunctionSeriesResult {
    let point = |(at, self_value, total)| FunctionSeriesPoint { timestamp: TimestampMs(at), self_value, total };
    let group = vec![None, Some("p".to_owned())];
    let points = [(i64::MIN, 1, i64::MIN), (-1, 0, 3), (i64::MAX, 2, 2)].map(point).to_vec();
    let total =
        |point: &FunctionSeriesPoint| TotalOfAllFunctionsAtTime { timestamp: point.timestamp, value: point.total };
    FunctionSeriesResult {
        totals: vec![AllFunctionsTotalSeries { group: group.clone(), points: points.iter().map(total).collect() }],
        functions: vec![FunctionTimeSeries { group, function: "main".to_owned(), points }],
    }
}

#[test]
fn columns_of_functions_must_fit_each_other() {
    use query::v1::partial_result;
    let good = partial_result::FunctionSeries::from(function_series());
    let changes: [fn(&mut partial_result::FunctionSeries); 5] = [
        |series| series.functions[0].self_values.truncate(1),
        |series| series.functions[0].totals.push(1),
        |series| series.functions[0].timestamps_ms[1] = 0,
        |series| series.totals[0].totals.truncate(1),
        |series| series.totals[0] = query::v1::FunctionPoints::default(),
    ];
    for change in changes {
        let mut series = good.clone();
        change(&mut series);
        assert_eq!(FunctionSeriesResult::try_from(series).unwrap_err().code, ErrorCode::Internal);
    }
}

fn dots(profiles: bool) -> HeatmapDotGroup {
    let dot = |number: u8| HeatmapDot {
        key: HeatmapProfileOrSpanKey {
            time: TimestampNs(number.into()),
            profile_id: ProfileId([if profiles { number } else { 0 }; 16]),
            span_id: if profiles { 0 } else { number.into() },
            trace_id: [if profiles { 0 } else { number / 2 }; 16],
        },
        value: -i64::from(number),
        labels: if profiles { Labels::from_pairs([("pod", (number % 2).to_string())]) } else { Labels::default() },
    };
    HeatmapDotGroup { group: vec![None, Some("p".to_owned())], dots: (1..5).map(dot).collect() }
}

#[test]
fn columns_of_dots_must_fit_each_other() {
    let good = query::v1::HeatmapDots::from(dots(true));
    let changes: [fn(&mut query::v1::HeatmapDots); 6] = [
        |columns| columns.times_ns.push(1),
        |columns| columns.values.clear(),
        |columns| columns.profile_ids = columns.profile_ids.slice(1..),
        |columns| columns.span_ids = vec![1],
        |columns| columns.labels[0] = 9,
        |columns| *columns = query::v1::HeatmapDots::default(),
    ];
    for change in changes {
        let mut columns = good.clone();
        change(&mut columns);
        assert_eq!(HeatmapDotGroup::try_from(columns).unwrap_err().code, ErrorCode::Internal);
    }
}

fn cells_of_spans() -> kind::HeatmapCells {
    let rows = Some(ValueRange { min: -4, max: 30 });
    kind::HeatmapCells {
        dots: kind::Heatmap { group_by: Vec::new(), step_ms: 10, dots: HeatmapDotKind::Span, labels: true },
        rules: CellRules { first_column: TimestampMs(-3), rows, shared_times: vec![TimestampNs(2)] },
    }
}

fn counted_spans() -> HeatmapCounts {
    let kind = cells_of_spans();
    CellCounter::new(&kind.rules, kind.dots.step_ms).count_lists(vec![dots(false)])
}

#[test]
fn columns_of_cells_must_fit_each_other() {
    let changes: [fn(&mut query::v1::HeatmapCounts); 4] = [
        |counts| counts.detail = 9,
        |counts| counts.groups[0].floors.push(1),
        |counts| counts.groups[0].largest = None,
        |counts| counts.groups[0].are_shared.clear(),
    ];
    for change in changes {
        let mut counts = query::v1::HeatmapCounts::from(counted_spans());
        change(&mut counts);
        assert_eq!(HeatmapCounts::try_from(counts).unwrap_err().code, ErrorCode::Internal);
    }
}

// Remove in 0.10.0: a member of 0.8.0 lists the dots that it was asked to count.
#[test]
fn listed_dots_are_counted_on_arrival() {
    let mut assembler = QueryAnswerChunkAssembler::new(&Query::new(selection(), cells_of_spans()), 1 << 20);
    for chunk in encode_answer_as_chunks(answer(PartialResult::Heatmap(vec![dots(false)]))) {
        assembler.add_chunk(chunk).unwrap();
    }
    assert_eq!(HeatmapCounts::try_from(assembler.finish().unwrap().result).unwrap(), counted_spans());
}

fn answer(result: PartialResult) -> PartialAnswer {
    PartialAnswer {
        result,
        stats: QueryStats {
            samples: 1,
            profiles: 2,
            block_bytes: 3,
            excluded: vec!["X: cut".to_owned()],
            ring_epoch: 7,
            head: Some(head_contents()),
            head_start: Some(flamelake_model::TimestampNs(-5)),
            time_since_delete: Some(std::time::Duration::from_millis(7)),
            answered_blocks: vec!["01JD00000000000000000000AA".to_owned()],
        },
    }
}

/// Formats an answer for comparison. Trees are compared by their encoded nodes.
fn text(answer: &PartialAnswer) -> String {
    match &answer.result {
        PartialResult::Sums(sums) => {
            format!("{:?} {:?}", sums.clone().into_merged_tree().folded_stacks(), answer.stats)
        }
        _ => format!("{answer:?}"),
    }
}

#[test]
fn answers_survive_in_pieces() {
    for result in results() {
        let sent = answer(result);
        let mut assembler = QueryAnswerChunkAssembler::new(&table_query(false), 16 << 20);
        for chunk in encode_answer_as_chunks(sent.clone()) {
            assert!(chunk.encoded_len() < 2 << 20);
            assembler.add_chunk(chunk).unwrap();
        }
        assert_eq!(text(&assembler.finish().unwrap()), text(&sent));
    }
}

#[test]
fn a_partial_top_k_survives() {
    let sent = query::v1::Treetop::from(&partial_top_k());
    assert_eq!(PartialTopK::try_from(sent).unwrap(), partial_top_k());
}

#[test]
fn a_call_trie_is_sent_only_to_a_querier_that_lacks_it() {
    let mut tree = Tree::default();
    for at in 0..100 {
        tree.add(["main", &format!("a_function_with_a_long_name_{at}")], 10 * (at + 1));
    }
    let source = TrieSum::from(&tree);
    let asking = |known: KnownTries| {
        let demand = TopKDemand {
            whole: Some(WholeSums { known: known.into(), ..whole_trees() }),
            ..TopKDemand::for_first_round(50)
        };
        Query::new(selection(), kind::CallTree { demand }).with_filter(filter())
    };
    let send = |asked: &Query, assembled_for: &Query| {
        let received = Query::try_from(query::v1::PartialQuery::from(asked)).unwrap();
        let Kind::CallTree(kind::CallTree { demand }) = received.kind else { panic!("{received:?}") };
        let mut trees = SumSet::new(demand);
        let mut assembler = QueryAnswerChunkAssembler::new(assembled_for, 1 << 20);
        trees.add(source.clone());
        let chunk = encode_answer_as_chunks(answer(PartialResult::Sums(Box::new(trees)))).next().unwrap();
        let bytes = chunk.data.len();
        assembler.add_chunk(chunk).unwrap();
        (bytes, assembler.finish().map(|answer| *Box::<SumSet>::try_from(answer.result).unwrap()))
    };
    let first = asking(KnownTries::default());
    let (whole_bytes, trees) = send(&first, &first);
    let second = asking(KnownTries::from_tries(trees.as_ref().unwrap().call_tries().cloned()));
    let (value_bytes, again) = send(&second, &second);
    assert!(whole_bytes > 3000 && value_bytes < 300, "{whole_bytes} and {value_bytes} bytes");
    assert_eq!([trees, again].map(|trees| trees.unwrap().into_merged_tree()), [tree.clone(), tree]);
    assert_eq!(send(&second, &first).1.unwrap_err().code, ErrorCode::Internal);
}

#[test]
fn a_query_for_a_table_from_release_0_8_is_read_as_the_same_query() {
    // Remove in 0.10.0: that release sends a function series before the table, and repeats the range in the filter.
    use query::v1::partial_query::{FunctionSeries, Kind as Sent};
    let mut asked = table_query(true);
    asked.filter.stacks = None;
    let repeated = SampleFilter { within: Some(asked.selection.range), ..asked.filter.clone() };
    let series = Sent::FunctionSeries(FunctionSeries { step_ms: 1, ..FunctionSeries::default() });
    let mut bytes = query::v1::PartialQuery { kind: Some(series), ..Default::default() }.encode_to_vec();
    bytes.extend(query::v1::PartialQuery::from(&asked.clone().with_filter(repeated)).encode_to_vec());

    let received = Query::try_from(query::v1::PartialQuery::decode(bytes.as_slice()).unwrap()).unwrap();
    assert_eq!(format!("{received:?}"), format!("{asked:?}"));
}

#[test]
fn a_querier_that_wants_all_nodes_and_no_sums_gets_a_plain_tree() {
    let mut tree = Tree::default();
    tree.add(["main", "work"], 3);
    let mut sums = SumSet::new(TopKDemand::default());
    sums.add((&tree).into());
    let chunk = encode_answer_as_chunks(answer(Box::new(sums).into())).next().unwrap();
    let sent = query::v1::PartialResult::decode(chunk.data).unwrap().result;
    assert!(matches!(sent, Some(query::v1::partial_result::Result::Tree(_))), "{sent:?}");
}

#[test]
fn an_answer_counts_only_whole() {
    let chunks: Vec<_> = encode_answer_as_chunks(answer(results().remove(3))).collect();
    assert_eq!(chunks.len(), 3);
    for missing in 0..3 {
        let mut assembler = QueryAnswerChunkAssembler::new(&table_query(false), 16 << 20);
        let mut kept = chunks.clone();
        kept.remove(missing);
        for chunk in kept {
            assembler.add_chunk(chunk).unwrap();
        }
        assert_eq!(assembler.finish().unwrap_err().code, ErrorCode::Unavailable);
    }
    let mut small = QueryAnswerChunkAssembler::new(&table_query(false), 2 << 20);
    let error = chunks.into_iter().find_map(|chunk| small.add_chunk(chunk).err()).unwrap();
    assert_eq!(error.code, ErrorCode::ResourceExhausted);
}

#[test]
fn malformed_queries_are_refused() {
    let filter = SampleFilter { stacks: None, ..filter() };
    let good = query::v1::PartialQuery::from(&Query::new(selection(), kind::CallTree::default()).with_filter(filter));
    let refused = |change: fn(&mut query::v1::PartialQuery)| {
        let mut bad = good.clone();
        change(&mut bad);
        Query::try_from(bad).unwrap_err().code
    };
    let codes = [
        refused(|bad| bad.selection = None),
        refused(|bad| bad.kind = None),
        refused(|bad| bad.filter.as_mut().unwrap().trace_ids[0].truncate(3)),
        refused(|bad| bad.selection.as_mut().unwrap().matchers[0].op = 77),
        refused(|bad| bad.selection.as_mut().unwrap().matchers[2].value = "(".to_owned()),
        refused(|bad| bad.selection.as_mut().unwrap().end_ms = -100),
        refused(|bad| bad.selection.as_mut().unwrap().profile_type = "a:b".to_owned()),
    ];
    assert_eq!(codes, [ErrorCode::InvalidArgument; 7]);
}
