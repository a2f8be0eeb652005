//! Tests that the optimised export paths give the same pprof profile as merging all samples first.

use flamelake_call_tree::top_k::{
    HeaviestCallTreeNodes, HeaviestNodesSearch as _, SumSet, TopKDemand, TopKSearchOutcome,
};
use flamelake_pprof::{
    FlameGraphCutoff, PprofBuilder, PprofMetadata, UnsymbolisedLocationPolicy, try_append_pprof_metadata,
};
use flamelake_query_model::query::kind;

use super::*;

/// The fields of `google.v1.Profile` that hold its metadata.
#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(bytes = "vec", repeated, tag = "1")]
    sample_type: Vec<Vec<u8>>,
    #[prost(string, repeated, tag = "6")]
    string_table: Vec<String>,
    #[prost(int64, tag = "9")]
    time_nanos: i64,
    #[prost(int64, tag = "10")]
    duration_nanos: i64,
    #[prost(bytes = "vec", optional, tag = "11")]
    period_type: Option<Vec<u8>>,
    #[prost(int64, tag = "12")]
    period: i64,
    #[prost(int64, tag = "14")]
    default_sample_type: i64,
}

/// Generates stacks of one to five locations, some with inlined functions. Each stack has a value and is assigned to one of three sources.
fn any_stacks(values: impl Strategy<Value = i64>) -> impl Strategy<Value = Vec<(String, i64, usize)>> {
    let location = proptest::sample::select(vec!["a", "b", "other", "a+b", "b+c+a"]);
    let stack = proptest::collection::vec(location, 1..6).prop_map(|path| path.join(";"));
    proptest::collection::vec((stack, values, 0..3_usize), 1..60)
}

fn sources(stacks: &[(String, i64, usize)]) -> Vec<Vec<TestProfile>> {
    let source = |place: usize| {
        let own = stacks.iter().filter(|stack| stack.2 == place).map(|(stack, value, _)| (stack.as_str(), *value));
        vec![profile(1, 100, labels("a", CPU, &[]), &own.collect::<Vec<_>>())]
    };
    (0..3).map(source).collect()
}

fn export(source: &[TestProfile], filter: &SampleFilter, top_k: Option<&HeaviestCallTreeNodes<1>>) -> Vec<u8> {
    let shown = top_k.map(|top_k| top_k.visible_paths_within_size_limit().unwrap().into());
    let query = Query::new(selection("{}", 0, 1000), kind::Pprof { go_pgo: None, shown }).with_filter(filter.clone());
    match ask(source, &query).result {
        PartialResult::Pprof(profile) => profile.encode(),
        other => panic!("no pprof: {other:?}"),
    }
}

fn sum(parts: impl Iterator<Item = Vec<u8>>) -> PprofBuilder {
    let mut builder = PprofBuilder::new();
    for part in parts {
        builder.merge_encoded(&part).unwrap();
    }
    builder
}

fn top_k(sources: &[Vec<TestProfile>], filter: &SampleFilter, max_nodes: usize) -> HeaviestCallTreeNodes<1> {
    let demand = TopKDemand::for_first_round(max_nodes);
    let query =
        Query::new(selection("{}", 0, 1000), kind::CallTree { demand: demand.clone() }).with_filter(filter.clone());
    let mut merger = PartialAnswerMerger::new(&query, u64::MAX);
    for source in sources {
        merger.add(ask(source, &query)).unwrap();
    }
    match HeaviestCallTreeNodes::search_server_results(
        [*Box::<SumSet>::try_from(merger.finish().unwrap().result).unwrap()],
        max_nodes,
        &demand,
    ) {
        TopKSearchOutcome::Exact(top_k) => top_k,
        other => panic!("complete trees must give an exact result in the first round: {other:?}"),
    }
}

fn expected(top_k: &HeaviestCallTreeNodes<1>) -> FlameGraphCutoff {
    FlameGraphCutoff {
        total: top_k.root_total(),
        threshold: top_k.smallest_visible_node_total(),
        nodes: top_k.node_count(),
    }
}

proptest! {
    /// The first `old` sources ignore the list of kept call paths, which the protocol allows.
    #[test]
    fn stacks_that_sources_have_cut_give_the_truncated_profile(
        stacks in any_stacks(1..4_i64), max_nodes in 1..30_usize, old in 0..3_usize, has_site in any::<bool>(),
    ) {
        let call_site = if has_site { vec!["a".to_owned()] } else { Vec::new() };
        let sources = sources(&stacks);
        let filter = SampleFilter { call_site, ..SampleFilter::default() };
        let top_k = top_k(&sources, &filter, max_nodes);
        let mut whole = sum(sources.iter().map(|source| export(source, &filter, None)));
        whole.truncate(max_nodes);
        let mut cut = sum(sources.iter().enumerate().map(|(at, source)| export(source, &filter, (at >= old).then_some(&top_k))));
        prop_assert!(cut.try_truncate_like_flame_graph(expected(&top_k)).is_ok());
        prop_assert_eq!(pprof_meaning(&cut.encode(None)), pprof_meaning(&whole.encode(None)));
    }

    #[test]
    fn a_cut_of_other_samples_is_refused(mut stacks in any_stacks(1..4_i64), is_negative in any::<bool>()) {
        let before = sources(&stacks);
        let filter = SampleFilter::default();
        stacks.push(("c;c".to_owned(), if is_negative { -1 } else { 1 }, 0));
        let after = sources(&stacks);
        // The export can differ from the flame graph of the first round in two ways: flame graphs omit negative values, and a new sample
        // can arrive between the two rounds.
        let top_k = top_k(if is_negative { &after } else { &before }, &filter, 3);
        prop_assert!(sum(after.iter().map(|source| export(source, &filter, Some(&top_k)))).try_truncate_like_flame_graph(expected(&top_k)).is_err());
    }

    #[test]
    fn appended_metadata_gives_the_profile_that_a_builder_writes(stacks in any_stacks(-1..4_i64), period in 0..2_i64) {
        let mut bytes = sum(sources(&stacks).iter().map(|source| export(source, &SampleFilter::default(), None))).encode(None);
        let meta = PprofMetadata { sample_type: ("cpu".to_owned(), "ns".to_owned()), period, ..PprofMetadata::default() };
        let partial = bytes.clone();
        let built = sum(std::iter::once(bytes.clone())).encode(Some(&meta));
        let decode = |bytes: &[u8]| (<Header as prost::Message>::decode(bytes).unwrap(), pprof_meaning(bytes));
        if try_append_pprof_metadata(&mut bytes, UnsymbolisedLocationPolicy::RequireReencoding, |_| meta.clone()).is_ok() {
            prop_assert_eq!(decode(&bytes), decode(&built));
        } else {
            prop_assert!(partial.is_empty());
            prop_assert_eq!(bytes, partial);
        }
    }
}
