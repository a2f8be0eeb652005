//! Tests the engine on in-memory sources, with examples and with a property test that results do not depend on how rows are spread over
//! sources.

mod double;
mod exports;
mod coverage;
mod function_index;
mod function_series;
mod whole_profiles;
mod stack_filter;

use flamelake_call_tree::tree::Tree;
use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileId, ProfileType, TimeRange, TimestampMs, label_name};
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapDotKind};
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_query_model::query::{
    ExemplarKind, FunctionSeriesQuery, HeatmapQuery, PartialAnswer, PartialResult, PartialTimeSeries, Query,
    SampleFilter, Selection, TimeSeriesQuery, kind,
};
use futures::executor::block_on;
use proptest::prelude::*;

use self::double::{MemorySource, TestProfile, TestSample};
use crate::{PartialAnswerMerger, QueryCacheHandle, QueryContext, execute_query, execute_query_in_context};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const HEAP: &str = "memory:inuse_space:bytes:space:bytes";

fn labels(service: &str, type_id: &str, more: &[(&str, &str)]) -> Labels {
    let name = type_id.split(':').next().unwrap();
    let own = [(label_name::SERVICE_NAME, service), (label_name::PROFILE_TYPE, type_id), (label_name::NAME, name)];
    Labels::from_pairs(own.iter().chain(more).copied())
}

fn id(number: u8) -> ProfileId {
    ProfileId([number; 16])
}

fn profile(number: u8, time_ms: i64, labels: Labels, samples: &[(&str, i64)]) -> TestProfile {
    let samples = samples.iter().map(|(stack, value)| TestSample::new(stack, *value)).collect();
    TestProfile { labels, time_ns: time_ms * 1_000_000, id: id(number), samples }
}

fn selection(selector: &str, start: i64, end: i64) -> Selection {
    Selection {
        profile_type: Some(ProfileType::parse(CPU).unwrap()),
        selector: Selector::parse(selector).unwrap(),
        range: TimeRange::new(TimestampMs(start), TimestampMs(end)).unwrap(),
    }
}

fn untyped(selector: &str, start: i64, end: i64) -> Selection {
    Selection { profile_type: None, ..selection(selector, start, end) }
}

/// Also runs a query of functions as a background query, which builds its trees in another way and must get the same result.
fn ask(profiles: &[TestProfile], query: &Query) -> PartialAnswer {
    let source = MemorySource::new(profiles);
    let answer = block_on(execute_query(&source, query)).unwrap();
    if let PartialResult::FunctionSeries(series) = &answer.result {
        let context =
            QueryContext { cache: QueryCacheHandle::default().in_background(true), ..QueryContext::default() };
        let other = block_on(execute_query_in_context(&source, query, &context)).unwrap().result;
        assert!(matches!(&other, PartialResult::FunctionSeries(other) if other == series), "{other:?}");
    }
    answer
}

/// Renders a tree result as sorted folded stacks, each with its self value.
fn folded(answer: &PartialAnswer) -> Vec<String> {
    let tree = Tree::try_from(answer.result.clone()).unwrap();
    tree.folded_stacks().into_iter().map(|(stack, value)| format!("{stack} {value}")).collect()
}

/// The fields of a pprof profile that describe its samples.
#[derive(Clone, PartialEq, prost::Message)]
struct Profile {
    #[prost(message, repeated, tag = "2")]
    sample: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    string_table: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location_id: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    value: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, repeated, tag = "4")]
    line: Vec<Line>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function_id: u64,
    #[prost(int64, tag = "2")]
    line: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    name: i64,
}

impl Profile {
    fn location_text(&self, id: u64) -> String {
        let location = self.location.iter().find(|location| location.id == id).unwrap();
        let line = |line: &Line| {
            let function = self.function.iter().find(|function| function.id == line.function_id).unwrap();
            format!("{}:{}", self.string_table[function.name as usize], line.line)
        };
        location.line.iter().map(line).collect::<Vec<_>>().join("+")
    }
}

/// Renders the samples of a pprof profile as sorted stacks with line numbers. The leaf and the innermost inlined function come first.
fn pprof_meaning(bytes: &[u8]) -> Vec<String> {
    let profile = <Profile as prost::Message>::decode(bytes).unwrap();
    let sample = |sample: &Sample| {
        let stack: Vec<String> = sample.location_id.iter().map(|id| profile.location_text(*id)).collect();
        format!("{} {}", stack.join(";"), sample.value[0])
    };
    let mut lines: Vec<String> = profile.sample.iter().map(sample).collect();
    lines.sort();
    lines
}

fn pprof(filter: SampleFilter, go_pgo: Option<GoPgoOptions>) -> Vec<String> {
    let query = Query::new(selection("{}", 0, 1000), kind::Pprof { go_pgo, shown: None }).with_filter(filter);
    match ask(&fleet(), &query).result {
        PartialResult::Pprof(profile) => pprof_meaning(&profile.encode()),
        other => panic!("unexpected result, expected pprof: {other:?}"),
    }
}

#[test]
fn profiles_keep_locations_with_their_inlined_functions() {
    let all = pprof(SampleFilter::default(), None);
    assert_eq!(all, [" 3", "leaf:1;inlined:1+work:1;main:1 7", "other:1;main:1 11", "work:1;main:1 5"]);
    let call_site = vec!["main".to_owned(), "work".to_owned()];
    let below = pprof(SampleFilter { call_site, ..SampleFilter::default() }, None);
    assert_eq!(below, ["leaf:1;inlined:1+work:1;main:1 7", "work:1;main:1 5"]);
    let none = SampleFilter { call_site: vec!["nope".to_owned()], ..SampleFilter::default() };
    assert_eq!(pprof(none, None), [""; 0]);
}

#[test]
fn pgo_keeps_the_leaf_side_and_ignores_the_call_site() {
    let filter = SampleFilter { call_site: vec!["nope".to_owned()], ..SampleFilter::default() };
    let shaped = pprof(filter, Some(GoPgoOptions { keep_locations: 1, aggregate_callees: true }));
    assert_eq!(shaped, [" 3", "leaf:0 7", "other:0 11", "work:0 5"]);
}

fn tree_query(selector: &str, filter: SampleFilter) -> Query {
    Query::new(selection(selector, 0, 1_000_000), kind::CallTree::default()).with_filter(filter)
}

fn strings(answer: PartialAnswer) -> Vec<String> {
    match answer.result {
        PartialResult::Strings(found) => found.into_iter().collect(),
        PartialResult::LabelSets(found) => found.iter().map(ToString::to_string).collect(),
        other => panic!("expected a result about labels: {other:?}"),
    }
}

fn fleet() -> Vec<TestProfile> {
    vec![
        profile(1, 100, labels("a", CPU, &[("pod", "p1")]), &[("main;work", 5), ("main;idle", 0), ("", 3)]),
        profile(2, 200, labels("a", CPU, &[("pod", "p2")]), &[("main;work+inlined;leaf", 7)]),
        profile(3, 200, labels("b", CPU, &[("zone", "z")]), &[("main;other", 11)]),
        profile(4, 300, labels("a", HEAP, &[("pod", "p1")]), &[("main;alloc", 1000)]),
        profile(5, 200, labels("a", CPU, &[("pod", "p1"), (label_name::TOTALS_ONLY_LABEL, "true")]), &[("main", 999)]),
    ]
}

#[test]
fn trees_hold_positive_values_by_function_name() {
    let all = ask(&fleet(), &tree_query("{}", SampleFilter::default()));
    assert_eq!(folded(&all), ["main;other 11", "main;work 5", "main;work;inlined;leaf 7"]);
    let one = ask(&fleet(), &tree_query("{pod=\"p2\"}", SampleFilter::default()));
    assert_eq!(folded(&one), ["main;work;inlined;leaf 7"]);
    assert_eq!(one.stats.profiles, 1);
}

#[test]
fn call_sites_keep_whole_stacks_and_count_inlined_frames() {
    let site = |names: &[&str]| {
        let call_site = names.iter().map(|name| (*name).to_owned()).collect();
        folded(&ask(&fleet(), &tree_query("{}", SampleFilter { call_site, ..SampleFilter::default() })))
    };
    assert_eq!(site(&["main", "work"]), ["main;work 5", "main;work;inlined;leaf 7"]);
    assert_eq!(site(&["main", "work", "inlined"]), ["main;work;inlined;leaf 7"]);
    assert_eq!(site(&["work"]), [""; 0]);
    assert_eq!(site(&["main", "work", "leaf"]), [""; 0]);
}

#[test]
fn ids_restrict_profiles_and_samples() {
    let mut fleet = fleet();
    fleet[0].samples[0].span = 42;
    fleet[2].samples[0].trace = [9; 16];
    let ask = |filter| folded(&ask(&fleet, &tree_query("{}", filter)));
    let filter = SampleFilter { profile_ids: vec![id(2), id(77)], ..SampleFilter::default() };
    assert_eq!(ask(filter), ["main;work;inlined;leaf 7"]);
    assert_eq!(ask(SampleFilter { span_ids: vec![7, 42], ..SampleFilter::default() }), ["main;work 5"]);
    assert_eq!(ask(SampleFilter { trace_ids: vec![[9; 16]], ..SampleFilter::default() }), ["main;other 11"]);
    let nothing = SampleFilter { span_ids: vec![0], ..SampleFilter::default() };
    assert_eq!(ask(nothing), [""; 0], "span id 0 must not match the samples that have no span");
    let nothing = SampleFilter { trace_ids: vec![[0; 16]], ..SampleFilter::default() };
    assert_eq!(ask(nothing), [""; 0]);
}

#[test]
fn labels_come_from_metadata() {
    let names = Query::new(untyped("{service_name=\"b\"}", 0, 1000), kind::LabelNames);
    assert_eq!(strings(ask(&fleet(), &names)), ["__name__", "__profile_type__", "service_name", "zone"]);
    let values = |name: &str, selector: &str| {
        strings(ask(&fleet(), &Query::new(untyped(selector, 0, 1000), kind::LabelValues { name: name.to_owned() })))
    };
    assert_eq!(values("pod", "{}"), ["p1", "p2"]);
    assert_eq!(values("pod", "{pod!=\"p1\"}"), ["p2"]);
    assert_eq!(values("service_name", "{}"), ["a", "b"]);
    assert_eq!(values("__profile_type__", "{}"), [HEAP, CPU]);
    assert_eq!(values("__profile_type__", "{service_name=\"b\"}"), [CPU]);
    assert_eq!(values("nope", "{}"), [""; 0]);
}

#[test]
fn summaries_and_series_give_the_same_label_sets() {
    let sets = |selector: &str, names: &[&str]| {
        let label_names = names.iter().map(|name| (*name).to_owned()).collect();
        strings(ask(&fleet(), &Query::new(untyped(selector, 0, 1000), kind::LabelSets { names: label_names })))
    };
    for names in [vec!["service_name", "__profile_type__"], vec!["__name__"], vec!["service_name"]] {
        // The second selector matches the same series, but forces them to be read.
        assert_eq!(sets("{}", &names), sets("{service_name=~\".+\"}", &names), "{names:?}");
    }
    assert_eq!(sets("{}", &["zone", "nope"]), ["{zone=\"z\"}"], "empty sets are left out");
    assert_eq!(sets("{service_name=\"b\"}", &[]).len(), 1);
}

#[test]
fn metadata_outside_the_range_does_not_count() {
    let values = Query::new(untyped("{}", 0, 150), kind::LabelValues { name: "service_name".to_owned() });
    assert_eq!(strings(ask(&fleet(), &values)), ["a"]);
}

fn series_query(start: i64, end: i64, step_ms: i64, group_by: &[&str]) -> TimeSeriesQuery {
    TimeSeriesQuery {
        selection: selection("{}", start, end),
        filter: SampleFilter::default(),
        kind: kind::TimeSeries {
            group_by: group_by.iter().map(|name| (*name).to_owned()).collect(),
            step_ms,
            exemplars: ExemplarKind::Individual,
        },
    }
}

fn series(profiles: &[TestProfile], query: TimeSeriesQuery) -> Vec<PartialTimeSeries> {
    match ask(profiles, &Query::from(query)).result {
        PartialResult::TimeSeries(series) => series,
        other => panic!("unexpected result, expected series: {other:?}"),
    }
}

fn points(series: &[PartialTimeSeries]) -> Vec<String> {
    let line = |series: &PartialTimeSeries| {
        let group: Vec<&str> = series.group.iter().map(|value| value.as_deref().unwrap_or("-")).collect();
        let points = series.points.iter().map(|point| format!(" {}={}/{}", point.timestamp, point.sum, point.profiles));
        format!("{}:{}", group.join(","), points.collect::<String>())
    };
    series.iter().map(line).collect()
}

#[test]
fn a_profile_of_a_state_counts_once_however_many_series_it_has() {
    let part = |number, service, thread, value| {
        profile(number, 100, labels(service, HEAP, &[("thread", thread)]), &[("main", value)])
    };
    let check = |profiles: &[TestProfile], group_by: &[&str], expected: &[&str]| {
        let mut query = series_query(100, 100, 100, group_by);
        query.selection.profile_type = Some(ProfileType::parse(HEAP).unwrap());
        assert_eq!(points(&series(profiles, query)), expected);
    };
    let two = [part(1, "a", "x", 3), part(1, "a", "y", 5), part(2, "a", "x", 4)];
    check(&two, &[], &[": 100=12/2"]);
    check(&two, &["thread"], &["x: 100=7/2", "y: 100=5/1"]);
    let stored_twice = [part(1, "a", "x", 3), part(1, "a", "y", 5), part(1, "a", "x", 3), part(1, "a", "y", 5)];
    check(&stored_twice, &[], &[": 100=16/2"]);
    // Two services can be on different ingesters, so they must also count separately within one source.
    check(&[part(1, "a", "x", 3), part(1, "b", "x", 5)], &[], &[": 100=8/2"]);
}

#[test]
fn series_sum_profile_totals_into_buckets() {
    assert_eq!(points(&series(&fleet(), series_query(100, 300, 100, &[]))), [": 100=8/1 200=18/2"]);
    let grouped = series(&fleet(), series_query(200, 250, 100, &["pod", "zone"]));
    assert_eq!(
        points(&grouped),
        ["-,z: 200=11/1", "p1,-: 200=8/1", "p2,-: 200=7/1"],
        "profiles up to one step before the start are included"
    );
    assert_eq!(points(&series(&fleet(), series_query(150, 199, 10, &[]))), [""; 0]);
}

#[test]
fn series_below_a_call_site_sum_its_samples() {
    let mut query = series_query(100, 300, 100, &[]);
    query.filter.call_site = vec!["main".to_owned(), "work".to_owned()];
    assert_eq!(points(&series(&fleet(), query)), [": 100=5/1 200=7/1"]);
}

#[test]
fn exemplars_sum_a_profile_over_its_series() {
    let fleet = [
        profile(1, 100, labels("a", CPU, &[("pod", "p"), ("core", "0")]), &[("main", 6)]),
        profile(1, 100, labels("a", CPU, &[("pod", "p"), ("core", "1")]), &[("main", 5)]),
        profile(2, 90, labels("a", CPU, &[("pod", "p"), ("core", "1")]), &[("main", 10)]),
    ];
    let series = series(&fleet, series_query(100, 100, 50, &["pod"]));
    let exemplar = series[0].points[0].exemplar.as_ref().unwrap();
    assert_eq!((exemplar.value, exemplar.profile_id, exemplar.timestamp), (11, id(1), TimestampMs(100)));
    assert_eq!(
        exemplar.labels,
        labels("a", CPU, &[]),
        "an exemplar omits the group's label and labels that differ between its series"
    );
}

#[test]
fn the_sampling_rule_is_returned_as_an_annotation_and_not_as_a_label() {
    let kept = |rule: &str| labels("a", CPU, &[("pod", "p"), (label_name::SAMPLING_RULE_LABEL, rule)]);
    let fleet = [
        profile(1, 100, labels("a", CPU, &[("pod", "p")]), &[("main", 6)]),
        profile(2, 150, kept("half"), &[("main", 5)]),
        profile(3, 160, kept("tenth"), &[("main", 4)]),
        profile(4, 170, kept("half"), &[("main", 9)]),
    ];
    let series = series(&fleet, series_query(100, 200, 100, &["pod"]));
    assert_eq!(points(&series), ["p: 100=6/1 200=18/3"]);
    let noted = |at: usize| {
        let annotations = series[0].points[at].annotations.iter();
        annotations.map(|label| format!("{}={}", label.name, label.value)).collect::<Vec<_>>()
    };
    assert_eq!(noted(0), [""; 0]);
    assert_eq!(noted(1), ["pyroscope.ingest.sampled=half", "pyroscope.ingest.sampled=tenth"]);
    assert_eq!(series[0].points[1].exemplar.as_ref().unwrap().labels, labels("a", CPU, &[]));
    let names = Query::new(untyped("{}", 0, 1000), kind::LabelNames);
    assert_eq!(strings(ask(&fleet, &names)), ["__name__", "__profile_type__", "pod", "service_name"]);
    let name = label_name::SAMPLING_RULE_LABEL.to_owned();
    let values = Query::new(untyped("{}", 0, 1000), kind::LabelValues { name: name.clone() });
    assert_eq!(strings(ask(&fleet, &values)), [""; 0]);
    for label_names in [vec![], vec!["service_name".to_owned(), "pod".to_owned(), name]] {
        let sets = strings(ask(&fleet, &Query::new(untyped("{}", 0, 1000), kind::LabelSets { names: label_names })));
        assert_eq!(sets.len(), 1, "{sets:?}");
    }
}

#[test]
fn of_equal_exemplars_the_smallest_id_wins() {
    for order in [[3, 4], [4, 3]] {
        let fleet = order.map(|number| profile(number, 100, labels("a", CPU, &[]), &[("main", 5)]));
        let series = series(&fleet, series_query(100, 100, 50, &[]));
        assert_eq!(series[0].points[0].exemplar.as_ref().unwrap().profile_id, id(3));
    }
}

fn dots(profiles: &[TestProfile], kind: HeatmapDotKind, group_by: &[&str]) -> Vec<String> {
    let query = Query::from(HeatmapQuery {
        selection: selection("{}", 100, 200),
        filter: SampleFilter::default(),
        kind: kind::Heatmap {
            group_by: group_by.iter().map(|name| (*name).to_owned()).collect(),
            step_ms: 50,
            dots: kind,
            labels: true,
        },
    });
    let PartialResult::Heatmap(groups) = ask(profiles, &query).result else {
        panic!("unexpected result, expected heatmap")
    };
    let dot = |dot: &HeatmapDot| {
        let key = dot.key;
        let pod = dot.labels.get("pod").unwrap_or("-");
        format!(" {}#{}/{}/{}={}{pod}", key.time.to_ms(), key.profile_id.0[15], key.span_id, key.trace_id[0], dot.value)
    };
    let line = |group: &HeatmapDotGroup| {
        let values: Vec<&str> = group.group.iter().map(|value| value.as_deref().unwrap_or("-")).collect();
        format!("{}:{}", values.join(","), group.dots.iter().map(dot).collect::<String>())
    };
    groups.iter().map(line).collect()
}

#[test]
fn heatmaps_have_a_dot_for_each_profile_and_read_one_step_before_the_start() {
    let fleet = [
        profile(1, 49, labels("a", CPU, &[("pod", "p")]), &[("main", 1)]),
        profile(2, 50, labels("a", CPU, &[("pod", "p")]), &[("main", 2)]),
        profile(3, 200, labels("a", CPU, &[("pod", "p"), ("core", "0")]), &[("main", 3)]),
        profile(3, 200, labels("a", CPU, &[("pod", "q"), ("core", "1")]), &[("main", 4)]),
        profile(4, 201, labels("a", CPU, &[("pod", "p")]), &[("main", 5)]),
    ];
    assert_eq!(dots(&fleet, HeatmapDotKind::Profile, &[]), [": 50#2/0/0=2p 200#3/0/0=7-"]);
    assert_eq!(dots(&fleet, HeatmapDotKind::Profile, &["pod"]), ["p: 50#2/0/0=2- 200#3/0/0=3-", "q: 200#3/0/0=4-"]);
    assert_eq!(dots(&fleet, HeatmapDotKind::Span, &[]), [""; 0]);
}

#[test]
fn heatmaps_of_spans_sum_the_samples_of_a_span() {
    let mut profile = profile(1, 100, labels("a", CPU, &[("pod", "p")]), &[("main", 1), ("x", 2), ("y", 4), ("z", 8)]);
    for (sample, (span, trace)) in profile.samples.iter_mut().zip([(0, 0), (7, 1), (7, 1), (7, 2)]) {
        sample.span = span;
        sample.trace = [trace; 16];
    }
    assert_eq!(dots(&[profile], HeatmapDotKind::Span, &[]), [": 100#0/7/1=6p 100#0/7/2=8p"]);
}

#[test]
fn time_spans_are_those_of_partitions() {
    let span = |profiles: &[TestProfile], start, end| match ask(
        profiles,
        &Query::new(untyped("{}", start, end), kind::TimeSpan),
    )
    .result
    {
        PartialResult::TimeSpan(span) => span.map(|span| (span.start().0, span.end().0)),
        other => panic!("unexpected result, expected time span: {other:?}"),
    };
    assert_eq!(span(&[], 1, 1_000), None);
    let fleet = [100, 300].map(|at| profile(1, at, labels("a", CPU, &[]), &[("main", 1)]));
    assert_eq!(span(&fleet, 1, 1_000), Some((100, 300)));
    assert_eq!(span(&fleet, 301, 1_000), None);
}

fn any_stack() -> impl Strategy<Value = String> {
    proptest::collection::vec(prop_oneof!["[a-d]", "[a-d]\\+[a-d]"], 0..5).prop_map(|frames| frames.join(";"))
}

fn any_sample() -> impl Strategy<Value = TestSample> {
    (any_stack(), -2_i64..50, 0_u64..3, 0_u8..3).prop_map(|(stack, value, span, trace)| TestSample {
        span,
        trace: [trace; 16],
        ..TestSample::new(&stack, value)
    })
}

/// Generates one pushed profile with a random id and time, split into one or two series.
fn any_push() -> impl Strategy<Value = Vec<TestProfile>> {
    let samples = || proptest::collection::vec(any_sample(), 1..6);
    let place = (0_u8..3, 0_u8..3, any::<bool>());
    (any::<[u8; 16]>(), 0_i64..2_000, place, samples(), samples(), any::<bool>()).prop_map(
        |(id, time_ms, (service, pod, heap), first, second, both)| {
            let service = format!("s{service}");
            let pod = format!("p{pod}");
            let type_id = if heap { HEAP } else { CPU };
            let one = |core: &str, samples: Vec<TestSample>| TestProfile {
                labels: labels(&service, type_id, &[("pod", &pod), ("core", core)]),
                time_ns: time_ms * 1_000_000,
                id: ProfileId(id),
                samples,
            };
            let mut push = vec![one("0", first)];
            if both {
                push.push(one("1", second));
            }
            push
        },
    )
}

fn any_filter() -> impl Strategy<Value = SampleFilter> {
    let call_site = proptest::collection::vec("[a-d]", 0..3);
    let stacks = proptest::option::of(stack_filter::any_stack_filter());
    (call_site, 0_u64..3, 0_u8..3, stacks).prop_map(|(call_site, span, trace, stacks)| SampleFilter {
        stacks,
        profile_ids: Vec::new(),
        span_ids: if span > 0 { vec![span] } else { Vec::new() },
        trace_ids: if trace > 0 { vec![[trace; 16]] } else { Vec::new() },
        call_site,
        ..SampleFilter::default()
    })
}

fn any_query() -> impl Strategy<Value = Query> {
    let selector = prop_oneof![
        Just("{}"),
        Just("{service_name=\"s1\"}"),
        Just("{pod!=\"p0\"}"),
        Just("{core=\"1\",service_name=~\"s[01]\"}")
    ];
    let range = (0_i64..1_500, 0_i64..1_000);
    (selector, any_filter(), range, 0_u8..15, 1_i64..400, any::<bool>(), function_series::any_functions()).prop_map(
        |(selector, filter, (start, length), kind, step_ms, flag, functions)| {
            let typed = selection(selector, start, start + length);
            // The results of label queries depend on the time span of each series, which changes when rows are spread over sources. Query
            // the whole time range to avoid that.
            let all = untyped(selector, 0, 10_000);
            match kind {
                0 => Query::new(all, kind::LabelNames),
                1 => Query::new(all, kind::LabelValues { name: if flag { "pod" } else { "service_name" }.to_owned() }),
                2 => Query::new(
                    all,
                    kind::LabelSets {
                        names: if flag { Vec::new() } else { vec!["service_name".to_owned(), "pod".to_owned()] },
                    },
                ),
                3 => Query::new(typed, kind::CallTree::default()).with_filter(filter),
                4 => Query::new(typed, kind::Pprof::default()).with_filter(filter),
                5 => {
                    let go_pgo = Some(GoPgoOptions { keep_locations: 2, aggregate_callees: flag });
                    Query::new(typed, kind::Pprof { go_pgo, shown: None }).with_filter(filter)
                }
                6 => Query::new(all, kind::TimeSpan),
                7 | 8 => Query::from(HeatmapQuery {
                    selection: typed,
                    filter: SampleFilter::default(),
                    kind: kind::Heatmap {
                        group_by: vec!["pod".to_owned()],
                        step_ms,
                        dots: if kind == 7 { HeatmapDotKind::Profile } else { HeatmapDotKind::Span },
                        labels: flag,
                    },
                }),
                9 | 10 => Query::from(FunctionSeriesQuery {
                    selection: typed,
                    filter,
                    kind: kind::FunctionSeries {
                        functions,
                        group_by: if flag { vec!["pod".to_owned()] } else { Vec::new() },
                        step_ms,
                    },
                }),
                // Functions are found per partition. With a selector on other labels, the result could depend on how rows are spread over
                // sources, so select only by service.
                11 => Query::from(Query {
                    selection: untyped("{service_name=~\"s[01]\"}", 0, 10_000),
                    filter: SampleFilter::default(),
                    kind: kind::FunctionSearch {
                        functions: FunctionRegex::containing(if flag { "" } else { "B" }).unwrap(),
                        limit: step_ms as usize % 4 + 1,
                    },
                }),
                12 | 13 => {
                    let mut sample_labels = flamelake_model::process::SampleLabelNamesByService::default();
                    for at in 0..if kind == 12 { 3 } else { 1 } {
                        sample_labels.insert(&format!("s{at}"), "core");
                    }
                    let group_by = vec![if flag { "pod" } else { "core" }.to_owned()];
                    Query::new(typed, kind::Coverage { may_pool: true, group_by, cell_ms: step_ms, sample_labels })
                }
                _ => Query::from(TimeSeriesQuery {
                    selection: typed,
                    filter: SampleFilter { call_site: filter.call_site, ..SampleFilter::default() },
                    kind: kind::TimeSeries {
                        group_by: vec!["pod".to_owned()],
                        step_ms,
                        exemplars: if flag { ExemplarKind::Individual } else { ExemplarKind::None },
                    },
                }),
            }
        },
    )
}

/// Renders an answer as canonical text, for comparisons.
fn meaning(answer: &PartialAnswer) -> String {
    match &answer.result {
        PartialResult::Sums(_) => folded(answer).join("\n"),
        PartialResult::Pprof(profile) => pprof_meaning(&profile.clone().encode()).join("\n"),
        // Leave out types and times, which depend on the partitions that contain a function.
        PartialResult::Functions(index) => {
            let places =
                index.occurrences_by_function().iter().map(|(name, places)| (name, places.keys().collect::<Vec<_>>()));
            format!("{:?} {}", places.collect::<Vec<_>>(), index.more)
        }
        other => format!("{other:?}"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn the_answer_does_not_depend_on_the_layout(
        pushes in proptest::collection::vec((any_push(), 0_usize..4), 1..20),
        query in any_query(),
    ) {
        let whole: Vec<TestProfile> = pushes.iter().flat_map(|(push, _)| push.clone()).collect();
        let expected = ask(&whole, &query);
        let mut merger = PartialAnswerMerger::new(&query, u64::MAX);
        for place in 0..4 {
            let part: Vec<TestProfile> =
                pushes.iter().filter(|(_, at)| *at == place).flat_map(|(push, _)| push.clone()).collect();
            merger.add(ask(&part, &query)).unwrap();
        }
        let merged = merger.finish().unwrap();
        prop_assert_eq!(meaning(&merged), meaning(&expected));
    }
}
